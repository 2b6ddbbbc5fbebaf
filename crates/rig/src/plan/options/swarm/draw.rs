//! The choices that a seed has made so far.

use std::mem::discriminant;

use history::Capability;
use nemesis::Rhythm;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use workloads::rng::{Stream, stream};

use super::Environment;
use super::choice::{Choice, Setting};
use crate::plan::options::patch::PlanPatch;
use crate::plan::syntax::scope::Scope;
use crate::systems::{SystemKind, Tuning};

pub(super) struct Draw<'a> {
    seed: u64,
    pub(super) environment: &'a Environment,
    pub(super) system: SystemKind,
    pub(super) tuning: Tuning,
    /// The options that the user has set.
    pub(super) given: &'a PlanPatch,
    /// The stream that the oldest choices share.
    pub(super) rng: Stream,
    /// In the order in which reports list them.
    pub(super) choices: Vec<Choice>,
}

impl<'a> Draw<'a> {
    pub(super) fn new(seed: u64, environment: &'a Environment, given: &'a PlanPatch) -> Self {
        let (system, rng) = (environment.system, stream(seed, "swarm"));
        Self { seed, environment, system, tuning: system.tuning(), given, rng, choices: Vec::new() }
    }

    /// Returns a random stream that is independent of all other choices.
    pub(super) fn stream(&self, name: &str) -> Stream {
        stream(self.seed, &format!("swarm, {name}"))
    }

    pub(super) fn happens(&self, name: &str, probability: f64) -> bool {
        self.stream(name).random_bool(probability)
    }

    /// Picks one of `values` from the shared stream, or `None` to keep the default.
    pub(super) fn maybe<T: Clone>(&mut self, probability: f64, values: &[T]) -> Option<T> {
        let is_drawn = self.rng.random_bool(probability);
        values.choose(&mut self.rng).filter(|_| is_drawn).cloned()
    }

    pub(super) fn add(&mut self, choice: Choice) {
        self.choices.push(choice);
    }

    /// Adds `choice`, unless its option or config already has a value.
    pub(super) fn add_default(&mut self, choice: Choice) {
        let is_chosen = self.has(|other| match &choice {
            Choice::Config(_, (name, _)) => other.is_config(&[name]),
            _ => discriminant(other) == discriminant(&choice),
        });
        if !is_chosen {
            self.add(choice);
        }
    }

    pub(super) fn add_broker_config(&mut self, setting: Setting) {
        self.add_default(Choice::Config(Scope::System, setting));
    }

    pub(super) fn has(&self, matches: impl Fn(&Choice) -> bool) -> bool {
        self.choices.iter().any(matches)
    }

    pub(super) fn remove(&mut self, matches: impl Fn(&Choice) -> bool) {
        self.choices.retain(|choice| !matches(choice));
    }

    /// Returns true if the user or the seed chose episodes, even if the user's rhythm replaces them.
    pub(super) fn chose_episodes(&self) -> bool {
        self.given.nemesis.nemesis_rhythm == Some(Rhythm::Incidents)
            || self.choices.contains(&Choice::Rhythm(Rhythm::Incidents))
    }

    pub(super) fn runs_episodes(&self) -> bool {
        let given = self.given.nemesis.nemesis_rhythm;
        given.map_or_else(|| self.chose_episodes(), |rhythm| rhythm == Rhythm::Incidents)
    }

    /// Returns true if the name of one of the user's configs contains one of `parts`.
    pub(super) fn is_given_config_like(&self, parts: &[&str]) -> bool {
        let mut configs = Scope::ALL.into_iter().flat_map(|scope| self.given.configs(scope));
        configs.any(|config| parts.iter().any(|part| config.name().contains(part)))
    }

    pub(super) fn release_supports(&self, capability: Capability) -> bool {
        self.system.definition().capabilities_of(&self.environment.version).contains(&capability)
    }
}
