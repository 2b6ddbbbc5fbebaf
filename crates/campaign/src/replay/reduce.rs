//! Generates the candidates of `shrink` other than removals of steps.

use std::time::Duration;

use history::Key;
use nemesis::Selector;
use nemesis::{Action, Program, Step};
use rig::scenario::{LoadShape, Scenario, partitions_of, selectors_of};

use super::removal::is_fault;
use super::starts::is_constructed;
use crate::runner::SEEDED_BUGS;

/// The options that select the software and the host of every candidate.
pub(super) const HOST_OPTIONS: [&str; 11] = [
    "system",
    "backend",
    "kafka-home",
    "kafka-image",
    "node-log",
    "program",
    "upgrade-to",
    "client",
    "app",
    "ready-limit",
    "seed",
];
/// The options that decide how a run is observed and checked, or which nodes its steps mean.
const CHECKING_OPTIONS: [&str; 6] =
    ["allow", "slo", "recovery-limit", "probe-interval", "probe-jitter", "fixed-placement"];
/// The node configs for which the timeouts of the steps were chosen.
pub(super) const TIMING_CONFIGS: [&str; 3] =
    ["broker.heartbeat.interval.ms", "broker.session.timeout.ms", "replica.lag.time.max.ms"];

/// The time for which an application runs before and after its only fault. The first exceeds the
/// default `auto.commit.interval.ms`. It is not a round number, because the load starts just after
/// an output, and a periodic flush would leave nothing to lose at a multiple of its period.
const WAITS_AROUND_FAULT: [Duration; 2] = [Duration::from_millis(6_700), Duration::from_secs(2)];

fn is_reducible(option: &str) -> bool {
    !HOST_OPTIONS.contains(&option) && !CHECKING_OPTIONS.contains(&option)
}

fn is_reducible_config(name: &str) -> bool {
    name != SEEDED_BUGS && !TIMING_CONFIGS.contains(&name)
}

/// Returns a scenario for each distinct fault on an instance or a service, with only that fault.
///
/// A run with an application is slow, and one crash exposes most of their bugs. Trying these first
/// saves most attempts. The end of the run heals the fault.
pub(super) fn single_application_faults(scenario: &Scenario) -> Vec<(String, Scenario)> {
    let is_auxiliary = |it: Selector| matches!(it, Selector::Node(node) if node.is_auxiliary());
    let [before, after] = WAITS_AROUND_FAULT.map(|time| Step::from(Action::Wait(time)));
    let (all, mut found) = (scenario.parsed_steps().unwrap_or_default(), Vec::new());
    for step in all.iter().filter(|it| is_fault(it) && selectors_of(it).any(is_auxiliary)) {
        let fault = step.action.clone().may_fail();
        let steps = vec![Action::Load(true).into(), before.clone(), fault, after.clone()];
        let is_smaller = steps.len() < all.len();
        let single = Scenario { steps: Program { steps }.to_string(), ..scenario.clone() };
        let is_valid = single.validate().is_ok();
        let candidate = (format!("all faults but `{}`", step.action), single);
        if is_smaller && is_valid && !found.contains(&candidate) {
            found.push(candidate);
        }
    }
    found
}

/// Returns the candidates with less load or fewer configs, each with a description of what was
/// removed.
pub(crate) fn reductions(scenario: &Scenario) -> Vec<(String, Scenario)> {
    let program = Program { steps: scenario.parsed_steps().unwrap_or_default() };
    let mut found: Vec<(String, Scenario)> = Vec::new();
    let mut add = |description: String, change: &dyn Fn(&mut Scenario)| {
        let mut one = scenario.clone();
        change(&mut one);
        if one != *scenario {
            found.push((description, one));
        }
    };
    let defaults = LoadShape::default();
    add("the copies of the lane".into(), &|one| one.lane_copies = None);
    if program.has_load() || scenario.lane.is_empty() {
        add("the additional clients".into(), &|one| {
            one.load.producers = 1;
            one.load.consumers = one.load.consumers.min(defaults.consumers);
        });
    }
    add("partitions that the steps do not name".into(), &|one| {
        let keys: Vec<_> = program.steps.iter().flat_map(partitions_of).collect();
        let named = || keys.iter().filter_map(Key::split);
        if let Some(highest) = named().filter_map(|(_, number)| u32::try_from(number).ok()).max() {
            one.topic.names.retain(|name| named().any(|(topic, _)| topic == name));
            one.topic.partitions = one.topic.partitions.min(highest + 1);
        }
    });
    // A slice has little load already, and less would only make it unreliable.
    if program.has_load() && !is_constructed(scenario) {
        add("90% of the load".into(), &|one| {
            one.load.rate = (one.load.rate / 10.0).max(20.0).min(one.load.rate);
        });
        add("half of the load".into(), &|one| {
            one.load.rate = (one.load.rate / 2.0).max(20.0).min(one.load.rate);
        });
    }
    // Try removing all config overrides at once, which saves many trials if they are irrelevant.
    add("the config overrides".into(), &|one| {
        one.cluster.config.retain(|name, _| !is_reducible_config(name));
        one.topic.config.clear();
        one.producer.retain(|name, _| name == "acks");
        one.consumer.clear();
    });
    let retain = |one: &mut Scenario, keep: &dyn Fn(&str) -> bool| {
        one.options = one.options.clone().filtered(|name, _| keep(name) || !is_reducible(name));
    };
    add("the options".into(), &|one| retain(one, &|name| name == "acks"));
    for option in scenario.options.entries().keys() {
        add(format!("the option {option}"), &|one| retain(one, &|name| name != option));
    }
    for name in scenario.cluster.config.keys().filter(|name| is_reducible_config(name)) {
        add(format!("the node config {name}"), &|one| drop(one.cluster.config.remove(name)));
    }
    for name in scenario.topic.config.keys() {
        add(format!("the topic config {name}"), &|one| drop(one.topic.config.remove(name)));
    }
    for name in scenario.producer.keys() {
        add(format!("the producer config {name}"), &|one| drop(one.producer.remove(name)));
    }
    for name in scenario.consumer.keys() {
        add(format!("the consumer config {name}"), &|one| drop(one.consumer.remove(name)));
    }
    found.retain(|(_, candidate)| candidate.validate().is_ok());
    found
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::fixtures::scenario;
    use super::*;

    const STEPS: &str = "let A = leader of t-0\nlet B,C = followers of t-0\nload on\nsleep 1000ms\ntry kill C\ntry await isr of t-0 lacks C within 10s\n\
        try throttle B to 20kbit\ntry start C\ntry unthrottle B\ntry kill A\nsleep 500ms";

    #[test]
    fn each_fault_of_an_application_is_first_tried_alone() {
        let steps = "load on\nkill n1\npause app2\nresume app2\nkill app1\nstart app1\nkill app1";
        let found = single_application_faults(&scenario(steps));
        let steps: Vec<&str> = found.iter().map(|(_, one)| one.steps.as_str()).collect();
        let alone = |fault| format!("load on\nsleep 6700ms\ntry {fault}\nsleep 2s");
        assert_eq!(steps, ["pause app2", "kill app1"].map(alone));
        assert!(single_application_faults(&found[1].1).is_empty());
    }

    #[test]
    fn partitions_above_the_highest_named_one_are_removed() {
        let mut original = scenario("load on\nkill leader of b-1\nread b-0");
        (original.topic.names, original.topic.partitions) = (vec!["ab".into(), "b".into()], 12);
        let found = reductions(&original).into_iter().find(|(_, it)| it.topic != original.topic);
        let topic = found.unwrap().1.topic;
        assert_eq!((topic.names, topic.partitions), (vec!["b".to_owned()], 2));
    }

    #[test]
    fn every_candidate_parses_and_differs_from_the_original() {
        let original = scenario(STEPS);
        let found = reductions(&original);
        assert!(found.len() > 1, "{found:?}");
        for (description, one) in found {
            assert!(one.parsed_steps().is_ok(), "{description}: {}", one.steps);
            assert_ne!(one, original, "{description}");
        }
    }

    #[test]
    fn options_are_removed_one_by_one_except_the_system() {
        let options = super::super::fixtures::patch("--system kafka --acks 1 --final-restart");
        let found = reductions(&Scenario { options, ..scenario(STEPS) });
        let left =
            found.iter().map(|(_, one)| one.options.entries().keys().cloned().collect::<Vec<_>>());
        let left: BTreeSet<String> = left.map(|names| names.join(" ")).collect();
        assert_eq!(
            Vec::from_iter(left),
            ["acks final-restart system", "acks system", "final-restart system"]
        );
    }
}
