//! Finds the configs that allow an unclean election, for a history without the controller's record.

use std::collections::{BTreeMap, BTreeSet};

use history::fault::Moment;
use history::{COORDINATOR_TOPICS, History};

use super::permission::{Act, Draft, Loss, Permission, Scope, Size};
use super::topic_of;
use crate::model::replicas::ReplicatedLog;
use crate::model::replicas::lane_topics::UNCLEAN;

/// What the history states about unclean leader elections.
pub(super) struct Configs<'a> {
    /// The topics with a recorded guarantee, and when each first enabled such elections. Disabling
    /// them is ignored, because no event shows when the controller applies that.
    unclean: BTreeMap<&'a str, Option<Moment>>,
    is_enabled_anywhere: bool,
    client_topics: BTreeSet<&'a str>,
}

impl<'a> Configs<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let mut unclean: BTreeMap<&str, Option<Moment>> = BTreeMap::new();
        for event in &history.promises {
            let at = Moment { index: event.index, time_ns: event.time_ns };
            for (topic, promise) in &event.value.topics {
                let first = unclean.entry(topic).or_default();
                *first = first.or(promise.unclean.then_some(at));
            }
        }
        let is_enabled_anywhere = unclean.values().any(Option::is_some)
            || history.plan.as_ref().is_some_and(|plan| {
                let configs = [&plan["topic_config"], &plan["cluster"]["system_config"]];
                configs.iter().any(|configs| configs[UNCLEAN] == "true")
            });
        let client_topics = history.names.iter().map(topic_of).collect();
        Self { unclean, is_enabled_anywhere, client_topics }
    }

    /// Returns false for a topic that a workload may reassign and reconfigure without an event.
    pub(super) fn is_recorded(&self, topic: &str) -> bool {
        self.unclean.contains_key(topic)
            || self.client_topics.contains(topic)
            || COORDINATOR_TOPICS.contains(&topic)
    }

    /// Iterates over the topics with a recorded guarantee.
    pub(super) fn topics(&self) -> impl Iterator<Item = &'a str> {
        self.unclean.keys().copied()
    }

    /// Returns the permission of a topic for which the run enabled unclean elections.
    pub(super) fn enabled(&self, topic: &str, scope: Scope) -> Option<Draft> {
        let cause = format!("{UNCLEAN}=true");
        let draft = Permission::draft(Act::Lose(Loss::Committed), cause, scope, Size::Unbounded);
        match self.unclean.get(topic) {
            Some(first) => first.map(|at| draft.since(at.index, at.time_ns)),
            None => self.is_enabled_anywhere.then_some(draft),
        }
    }

    /// Returns the permission that an unclean election grants, unless the config rules one out.
    pub(super) fn unclean_election(&self, log: &ReplicatedLog<'_>) -> Option<Draft> {
        let (topic, scope) = (topic_of(log.name), Scope::Replicas(log.name.to_owned()));
        let is_unknown = match &log.lane {
            Some(lane) if lane.topic.may_enable_unclean_elections() => {
                let cause = format!("{UNCLEAN}=true");
                return Some(Permission::draft(
                    Act::Lose(Loss::Committed),
                    cause,
                    scope,
                    Size::Unbounded,
                ));
            }
            Some(lane) => !lane.topic.has_clean_elections(),
            None => self.unclean.is_empty() || !self.is_recorded(topic),
        };
        self.enabled(topic, scope.clone()).or_else(|| {
            let cause = format!("an election with an unknown {UNCLEAN}");
            let draft =
                Permission::draft(Act::Lose(Loss::Committed), cause, scope, Size::Unbounded);
            is_unknown.then(|| draft.doubted(Some("no event shows that config")))
        })
    }
}
