//! Generates reduced candidates of a scenario for `shrink`.

use std::collections::BTreeSet;

use nemesis::{FaultStep, HealStep, HealTarget};
use rig::internal::scenario::{LoadShape, Scenario};

/// The options that select the software and the host of every candidate.
pub(super) const HOST_OPTIONS: [&str; 10] = [
    "system",
    "backend",
    "kafka-home",
    "kafka-image",
    "node-log",
    "program",
    "upgrade-to",
    "client",
    "ready-limit",
    "seed",
];
/// The options that decide how a run is observed and checked, not what happens in it.
const CHECKING_OPTIONS: [&str; 5] =
    ["allow", "slo", "recovery-limit", "probe-interval", "probe-jitter"];

fn is_reducible(option: &str) -> bool {
    !HOST_OPTIONS.contains(&option) && !CHECKING_OPTIONS.contains(&option)
}

/// Strips the `then` and `try` prefixes from a step.
fn plain(line: &str) -> &str {
    let line = line.trim();
    let line = line.strip_prefix("then ").unwrap_or(line);
    line.strip_prefix("try ").unwrap_or(line)
}

/// Returns the fault that a step injects, if any.
fn fault(line: &str) -> Option<FaultStep> {
    plain(line).to_owned().try_into().ok()
}

/// Returns true if the step on `line` heals exactly `fault`.
fn heals(line: &str, fault: &FaultStep) -> bool {
    HealStep::try_from(plain(line).to_owned()).is_ok_and(|heal| match &heal.what {
        HealTarget::Label(label) => label == fault.label(),
        HealTarget::Nodes(_) => fault.heal().as_ref() == Some(&heal),
        HealTarget::All(_) => false,
    })
}

/// Returns true if a step injects a fault or reassigns a partition.
pub fn is_fault(line: &str) -> bool {
    fault(line).is_some() || plain(line).starts_with("reassign ")
}

/// Groups step indices into units of removal. A fault and its heal form one unit.
fn units(lines: &[&str]) -> Vec<Vec<usize>> {
    let mut taken = BTreeSet::new();
    let mut units = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        // Skip `let` bindings, which are removed once they are unused, and `load on`, without which
        // no anomaly can occur.
        if taken.contains(&index) || plain(line).starts_with("let ") || plain(line) == "load on" {
            continue;
        }
        let mut unit = vec![index];
        if let Some(fault) = fault(line) {
            let healing = (index + 1..lines.len())
                .find(|later| !taken.contains(later) && heals(lines[*later], &fault));
            unit.extend(healing);
        }
        taken.extend(unit.iter().copied());
        units.push(unit);
    }
    units
}

/// Removes the steps at the indices in `removed`, and any `let` bindings that become unused.
fn without(lines: &[&str], removed: &BTreeSet<usize>) -> String {
    let mut kept: Vec<&str> = lines
        .iter()
        .enumerate()
        .filter(|(index, _)| !removed.contains(index))
        .map(|(_, line)| *line)
        .collect();
    while let Some(unused) = (0..kept.len()).rev().find(|index| {
        let Some((names, _)) =
            plain(kept[*index]).strip_prefix("let ").and_then(|rest| rest.split_once('='))
        else {
            return false;
        };
        let used = |name: &str| {
            kept[index + 1..].iter().any(|later| {
                later.split(|one: char| !one.is_alphanumeric()).any(|word| word == name)
            })
        };
        !names.split(',').any(|name| used(name.trim()))
    }) {
        kept.remove(unused);
    }
    kept.join("\n")
}

/// Returns reduced candidates, largest step removals first, each with a description of what was
/// removed.
pub(crate) fn reductions(scenario: &Scenario) -> Vec<(String, Scenario)> {
    let lines: Vec<&str> = scenario.steps.lines().filter(|line| !line.trim().is_empty()).collect();
    let units = units(&lines);
    let mut found: Vec<(String, Scenario)> = Vec::new();
    let mut size = units.len() / 2;
    while size > 0 {
        for part in units.chunks(size) {
            let removed: BTreeSet<usize> = part.iter().flatten().copied().collect();
            let steps = without(&lines, &removed);
            if steps.lines().any(|line| !plain(line).starts_with("let ")) {
                let description = if size == 1 {
                    format!("`{}`", plain(lines[part[0][0]]))
                } else {
                    format!("{} steps from `{}`", removed.len(), plain(lines[part[0][0]]))
                };
                found.push((description, Scenario { steps, ..scenario.clone() }));
            }
        }
        size /= 2;
    }
    let mut add = |description: String, change: &dyn Fn(&mut Scenario)| {
        let mut one = scenario.clone();
        change(&mut one);
        if one != *scenario {
            found.push((description, one));
        }
    };
    let defaults = LoadShape::default();
    add("the additional clients".into(), &|one| {
        one.load.producers = 1;
        one.load.consumers = one.load.consumers.min(defaults.consumers);
    });
    add("partitions that the steps do not name".into(), &|one| {
        let named = |key: &str| one.steps.contains(key);
        let topics: Vec<String> =
            one.topic.names.iter().filter(|name| named(&format!("{name}-"))).cloned().collect();
        let highest = (0..one.topic.partitions)
            .rev()
            .find(|number| topics.iter().any(|name| named(&format!("{name}-{number}"))));
        if let Some(highest) = highest {
            one.topic.names = topics;
            one.topic.partitions = highest + 1;
        }
    });
    if scenario.steps.contains("load on") {
        add("90% of the load".into(), &|one| {
            one.load.rate = (one.load.rate / 10.0).max(20.0).min(one.load.rate);
        });
        add("half of the load".into(), &|one| {
            one.load.rate = (one.load.rate / 2.0).max(20.0).min(one.load.rate);
        });
    }
    // Try removing all config overrides at once, which saves many trials if they are irrelevant.
    add("the config overrides".into(), &|one| {
        one.cluster.settings.retain(|name, _| name == "seeded.bugs");
        one.topic.settings.clear();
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
    for name in scenario.cluster.settings.keys().filter(|name| *name != "seeded.bugs") {
        add(format!("the node config {name}"), &|one| drop(one.cluster.settings.remove(name)));
    }
    for name in scenario.topic.settings.keys() {
        add(format!("the topic config {name}"), &|one| drop(one.topic.settings.remove(name)));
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
    use super::super::fixtures::scenario;
    use super::*;

    const STEPS: &str = "let A = leader of t-0\nlet B,C = followers of t-0\nload on\nwait 1000ms\ntry kill C\ntry await isr of t-0 lacks C within 10s\n\
        try slow B to 20kbit\ntry start C\ntry hurry B\ntry kill A\nwait 500ms";

    #[test]
    fn heal_steps_and_unused_bindings_are_removed_with_their_fault() {
        let lines: Vec<&str> = STEPS.lines().collect();
        assert_eq!(units(&lines), [vec![3], vec![4, 7], vec![5], vec![6, 8], vec![9], vec![10]]);
        let left = without(&lines, &BTreeSet::from([4, 5, 6, 7, 8]));
        assert_eq!(left, "let A = leader of t-0\nload on\nwait 1000ms\ntry kill A\nwait 500ms");
    }

    #[test]
    fn every_candidate_parses_and_differs_from_the_original() {
        let original = scenario(STEPS);
        let found = reductions(&original);
        assert!(found.len() > 6, "{found:?}");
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

    /// Simulates an anomaly that needs only the second kill.
    #[test]
    fn repeated_reduction_removes_all_irrelevant_steps() {
        let mut best = scenario(STEPS);
        let reproduces =
            |one: &Scenario| one.steps.contains("load on") && one.steps.contains("kill A");
        while let Some((_, next)) = reductions(&best).into_iter().find(|(_, one)| reproduces(one)) {
            best = next;
        }
        assert_eq!(best.steps, "let A = leader of t-0\nload on\ntry kill A");
    }
}
