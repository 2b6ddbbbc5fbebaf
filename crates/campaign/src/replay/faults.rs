//! Converts the fault events of a history to timed steps.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::internal::fault::{Fault, FaultTargets, Link};
use nemesis::internal::Action;
use nemesis::{FaultKind, FaultStep, Selector, Step, StepAction};

use super::aliases::Aliases;

/// The injections and heals of a history.
#[derive(Default)]
pub(super) struct Timeline {
    /// Each step with its time in the history.
    pub(super) steps: Vec<(u64, Action)>,
    /// The names of the faults that no step can repeat.
    pub(super) unsupported: BTreeSet<String>,
}

impl Timeline {
    /// Returns the steps as a nemesis script whose time starts at `start_ns`.
    pub(super) fn script(&self, start_ns: u64) -> Vec<Step> {
        let steps = self.steps.iter().zip(1..).filter_map(|((time_ns, action), id)| {
            let action = match action.clone() {
                Action::FaultStep(step) => StepAction::FaultStep(step),
                Action::HealStep(step) => StepAction::HealStep(step),
                _ => return None,
            };
            Some(Step { at_ms: time_ns.saturating_sub(start_ns) / 1_000_000, id, action })
        });
        steps.collect()
    }
}

/// Returns the time of the first client operation. Before it, the cluster was starting.
pub(super) fn workload_start_ns(history: &History) -> u64 {
    history.operations.iter().map(|op| op.invoked_ns).min().unwrap_or(0)
}

/// Yields the numbers of the nodes that the history's faults refer to.
pub(super) fn fault_nodes(history: &History) -> impl Iterator<Item = u32> {
    let targets = history.faults().attempts.iter().map(|fault| &fault.targets);
    let names = targets.flat_map(|targets| {
        let ends = targets.links.iter().flatten().flat_map(Link::nodes);
        targets.nodes.iter().flatten().map(String::as_str).chain(ends)
    });
    names.filter_map(|name| name.strip_prefix('n')?.parse().ok())
}

/// Converts the faults of `history`, except those that were skipped.
pub(super) fn timeline(history: &History, aliases: &Aliases) -> Timeline {
    let mut timeline = Timeline::default();
    let mut all = Vec::new();
    for fault in history.all_faults().possible() {
        let steps = fault.id.and_then(|_| convert(fault, aliases)).unwrap_or_default();
        if steps.is_empty() {
            timeline.unsupported.insert(fault.name.clone());
        }
        for step in steps {
            // A fault that ends by itself, such as a rolling restart, has no heal step.
            let heal = fault.heal_requested.zip(step.heal().map(Action::HealStep));
            all.extend([(fault.requested, Action::FaultStep(step))].into_iter().chain(heal));
        }
    }
    all.sort_by_key(|(moment, _)| *moment);
    timeline.steps = all.into_iter().map(|(moment, step)| (moment.time_ns, step)).collect();
    timeline
}

/// Returns the steps that inject a recorded fault, or `None` if no step can repeat a part of it.
fn convert(fault: &Fault, aliases: &Aliases) -> Option<Vec<FaultStep>> {
    let targets = &fault.targets;
    let on_nodes = |verb, words: &[(&str, &str)]| {
        FaultStep::checked(verb, vec![aliases.all(fault.nodes())?], words)
    };
    let step = match fault.name.as_str() {
        "partition" => return on_links(targets, aliases, ["partition", "partition-one-way"]),
        "impair" => return on_links(targets, aliases, ["impair", "impair-one-way"]),
        "intercept-clients" => {
            let rule = FaultStep::try_from(targets.messages.clone()?).ok()?;
            Some(rule.map_selectors(|selector| match selector {
                Selector::Node(node) => aliases.of(&node.to_string()).unwrap_or(selector.clone()),
                other => other.clone(),
            }))
        }
        "slow" => on_nodes("throttle", &[("RATE", &format!("{}kbit", targets.kbit_per_s?))]),
        "clock" => on_nodes("set-clock", &[("OFFSET", &format!("{:+}ms", targets.offset_ms?))]),
        "crash-at" => on_nodes("kill", &[]),
        "disk-full" => on_nodes("fill-disk", &[]),
        "disk-error" => on_nodes("fail-disk", &[]),
        name => name.parse::<FaultKind>().ok().and_then(|_| on_nodes(name, &[])),
    };
    Some(vec![step?])
}

/// Returns the steps for a fault's links, given its verbs for both directions and for one.
fn on_links(
    targets: &FaultTargets,
    aliases: &Aliases,
    [two_way, one_way]: [&str; 2],
) -> Option<Vec<FaultStep>> {
    let mut by_listener: BTreeMap<Option<&str>, BTreeSet<(&str, &str)>> = BTreeMap::new();
    for Link { from, to, listener } in targets.links.iter().flatten() {
        by_listener.entry(listener.as_deref()).or_default().insert((from.as_str(), to.as_str()));
    }
    let mut steps = Vec::new();
    for (listener, mut links) in by_listener {
        let words = [("LISTENER", listener), ("HOW", targets.by.as_deref())];
        let words: Vec<_> = words.iter().filter_map(|(name, it)| Some((*name, (*it)?))).collect();
        while let Some((is_two_way, from, others)) = take_widest(&mut links) {
            let ends = vec![aliases.all([from])?, aliases.all(others)?];
            steps.push(FaultStep::checked(
                if is_two_way { two_way } else { one_way },
                ends,
                &words,
            )?);
        }
    }
    Some(steps)
}

/// Removes the most directed links that one step can cover, preferring those with a reverse link.
/// Returns whether they had one, their common source and their destinations.
fn take_widest<'a>(
    links: &mut BTreeSet<(&'a str, &'a str)>,
) -> Option<(bool, &'a str, Vec<&'a str>)> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for &(from, to) in &*links {
        groups.entry((links.contains(&(to, from)), from)).or_default().push(to);
    }
    let ((is_two_way, from), others) =
        groups.into_iter().max_by_key(|((is_two_way, _), others)| (*is_two_way, others.len()))?;
    for to in &others {
        links.remove(&(from, to));
        links.remove(&(to, from));
    }
    Some((is_two_way, from, others))
}
