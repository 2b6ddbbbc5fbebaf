//! Randomizes background work, follower reads, fault triggers and the flags that some faults need.
//! Each choice has its own random stream, so that it does not change a seed's other choices.

use history::Effect;
use nemesis::FaultKind;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use workloads::rng::stream;

use super::{Draw, background, has_flag};
use crate::plan::fault_schedule::TRIGGERS;
use crate::plan::flag::GivenFlag;
use crate::systems::SystemFlag;

/// The effects of faults that need a flag, with that flag, its value, and the value that rules the
/// faults out.
const PREREQUISITES: [(Effect, &str, &str, &str); 2] =
    [(Effect::DiskLoss, "controllers", "3", "0"), (Effect::LogDirFailure, "log-dirs", "2", "1")];

fn values<'a>(flags: &'a [GivenFlag], name: &'a str) -> impl Iterator<Item = &'a str> {
    let values = flags.iter().filter(move |flag| flag.name == name).flat_map(|flag| &flag.values);
    values.flat_map(|value| value.split(','))
}

impl Draw {
    /// Shortens no interval, a few or all of them. Compaction needs three at once.
    pub(super) fn background_work(&mut self, seed: u64) {
        let mut rng = stream(seed, "swarm, background work");
        let share = *[0.0, 0.2, 1.0].choose(&mut rng).unwrap_or(&0.0);
        for (name, values) in background::configs(self.tuning.background_configs) {
            let mut rng = stream(seed, &format!("swarm, {name}"));
            if let Some(value) = values.choose(&mut rng)
                && rng.random_bool(share)
            {
                self.settings(&[&format!("{name}={value}")]);
            }
        }
    }

    /// Omits the faults that the given flags rule out. Disks are replaced only in runs that have
    /// dedicated controllers anyway, because those cost three more nodes.
    pub(super) fn possible_faults(
        &self,
        available: &[FaultKind],
        given: &[GivenFlag],
    ) -> Vec<FaultKind> {
        let has_controllers =
            has_flag(&self.drawn, "controllers") || has_flag(given, "controllers");
        let has_controllers =
            has_controllers && self.system.definition().topology().has_controllers;
        let is_ruled_out = |fault: &FaultKind| {
            let mut needed = PREREQUISITES.iter().filter(|(effect, ..)| fault.has_effect(*effect));
            needed.any(|(_, flag, _, without)| values(given, flag).any(|value| value == *without))
                || (fault.has_effect(Effect::DiskLoss) && !has_controllers)
        };
        available.iter().copied().filter(|fault| !is_ruled_out(fault)).collect()
    }

    pub(super) fn features(
        &mut self,
        seed: u64,
        incidents: bool,
        faults: &[String],
        given: &[GivenFlag],
    ) {
        let mut names: Vec<&str> = values(given, "nemesis").collect();
        if names.is_empty() {
            names.extend(faults.iter().map(String::as_str));
        }
        for (effect, flag, value, _) in PREREQUISITES {
            let is_needed = names
                .iter()
                .flat_map(|name| name.parse())
                .any(|it: FaultKind| it.has_effect(effect));
            if is_needed && !has_flag(&self.drawn, flag) {
                self.flag(flag, value);
            }
        }
        if stream(seed, "swarm, follower reads").random_bool(0.3)
            && self.system.accepts(SystemFlag::FollowerReads)
        {
            self.flag("follower-reads", "true");
        }
        let mut rhythms = values(given, "nemesis-rhythm");
        if rhythms.next().map_or(incidents, |rhythm| rhythm == "incidents")
            || has_flag(given, "nemesis-script")
        {
            return;
        }
        let mut rng = stream(seed, "swarm, triggers");
        if let Some(event) = TRIGGERS.choose(&mut rng).filter(|_| rng.random_bool(0.5)) {
            self.flag("nemesis-trigger", event);
        }
        if rng.random_bool(0.3) {
            self.flag("pause-writes", "true");
        }
    }
}
