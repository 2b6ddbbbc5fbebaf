//! Converts the fault events of a history to timed steps.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::internal::fault::{Fault, FaultTargets};
use nemesis::{FaultKind, FaultStep, HealStep, Step, StepAction};

/// The replicas of one partition, starting with its initial leader. Steps call them A, B, C and so
/// on, because another cluster may give the roles to other nodes.
#[derive(Default)]
pub(super) struct Aliases(Vec<String>);

impl Aliases {
    pub(super) fn new<'a>(leader: &'a str, replicas: impl IntoIterator<Item = &'a str>) -> Self {
        let followers: BTreeSet<_> = replicas.into_iter().filter(|node| *node != leader).collect();
        Self([leader].into_iter().chain(followers).map(str::to_owned).collect())
    }

    /// Returns the alias of `node`, or else its name.
    pub(super) fn of(&self, node: &str) -> String {
        let alias = self.0.iter().zip('A'..='Z').find(|(replica, _)| *replica == node);
        alias.map_or_else(|| node.to_owned(), |(_, alias)| alias.to_string())
    }

    /// Prefixes `steps` with `load on` and the `let` bindings of the aliases, and appends a wait so
    /// that the workload continues after the last step.
    pub(super) fn under_load(&self, partition: &str, steps: Vec<String>) -> Vec<String> {
        let mut all = vec!["load on".to_owned()];
        let aliases: Vec<String> = self.0.iter().map(|node| self.of(node)).collect();
        if let Some((leader, followers)) = aliases.split_first() {
            all.push(format!("let {leader} = leader of {partition}"));
            if !followers.is_empty() {
                all.push(format!("let {} = followers of {partition}", followers.join(",")));
            }
        }
        all.extend(steps);
        all.push("sleep 2s".to_owned());
        all
    }
}

/// The injections and heals of a history.
#[derive(Default)]
pub(super) struct Timeline {
    /// Each step with its time in the history.
    pub(super) steps: Vec<(u64, String)>,
    /// The names of the faults that no step can repeat.
    pub(super) unsupported: BTreeSet<String>,
}

impl Timeline {
    /// Returns the steps as a nemesis script whose time starts at `start_ns`.
    pub(super) fn script(&self, start_ns: u64) -> Vec<Step> {
        let steps = self.steps.iter().zip(1..).filter_map(|((time_ns, text), id)| {
            let at_ms = time_ns.saturating_sub(start_ns) / 1_000_000;
            Some(Step { at_ms, id, action: parse(text)? })
        });
        steps.collect()
    }
}

fn parse(step: &str) -> Option<StepAction> {
    let fault = FaultStep::try_from(step.to_owned()).map(StepAction::FaultStep);
    let action = fault.or_else(|_| HealStep::try_from(step.to_owned()).map(StepAction::HealStep));
    action.ok().filter(|_| !step.contains(char::is_control))
}

/// Returns the time of the first client operation. Before it, the cluster was starting.
pub(super) fn workload_start_ns(history: &History) -> u64 {
    history.operations.iter().map(|op| op.invoked_ns).min().unwrap_or(0)
}

/// Yields the numbers of the nodes that the history's faults refer to.
pub(super) fn fault_nodes(history: &History) -> impl Iterator<Item = u32> {
    let targets = history.faults().attempts.iter().map(|fault| &fault.targets);
    let texts = targets.flat_map(|targets| targets.nodes.iter().chain(&targets.links).flatten());
    let names = texts.flat_map(|text| text.split(['-', '>', ':']));
    names.filter_map(|name| name.strip_prefix('n')?.parse().ok())
}

/// Converts the faults of `history`, except those that were skipped.
pub(super) fn timeline(history: &History, aliases: &Aliases) -> Timeline {
    let mut timeline = Timeline::default();
    let mut all = Vec::new();
    for fault in history.faults().possible() {
        let (steps, heals): (Vec<_>, Vec<_>) = convert(fault, aliases).into_iter().unzip();
        if fault.id.is_none() || steps.is_empty() || steps.iter().any(|it| parse(it).is_none()) {
            timeline.unsupported.insert(fault.name.clone());
            continue;
        }
        all.extend(steps.into_iter().map(|step| (fault.requested, step)));
        // A fault that ends by itself, such as a rolling restart, has no heal step.
        let heals = heals.into_iter().filter(|step| parse(step).is_some());
        all.extend(heals.filter_map(|step| Some((fault.heal_requested?, step))));
    }
    all.sort_by_key(|(moment, _)| *moment);
    timeline.steps = all.into_iter().map(|(moment, step)| (moment.time_ns, step)).collect();
    timeline
}

/// Returns the steps that inject a recorded fault, each paired with the step that heals it.
fn convert(fault: &Fault, aliases: &Aliases) -> Vec<(String, String)> {
    let value = &fault.targets;
    let nodes: Vec<String> = fault.nodes().iter().map(|node| aliases.of(node)).collect();
    let nodes = nodes.join(",");
    let step = match fault.name.as_str() {
        "partition" => return cuts(value, aliases),
        "impair" => {
            let by = value.by.as_deref().unwrap_or_default();
            let impair = |(cut, heal): (String, String)| {
                let step = cut.replacen("block", "impair", 1);
                let heal = heal.replacen("unblock", "repair", 1);
                (format!("{step} by {by}"), format!("{heal} by {by}"))
            };
            return cuts(value, aliases).into_iter().map(impair).collect();
        }
        "intercept-clients" => return interception(value, aliases).into_iter().collect(),
        "slow" => format!("throttle {nodes} to {}kbit", value.kbit_per_s.unwrap_or_default()),
        "clock" => match value.offset_ms {
            Some(offset_ms) => format!("set-clock {nodes} by {offset_ms:+}ms"),
            None => return Vec::new(),
        },
        "crash-at" => format!("kill {nodes}"),
        "disk-full" => format!("fill-disk {nodes}"),
        "disk-error" => format!("fail-disk {nodes}"),
        name => format!("{name} {nodes}"),
    };
    let fault = FaultStep::try_from(step).ok().filter(|_| fault.name.parse::<FaultKind>().is_ok());
    fault.into_iter().map(|fault| with_heal(&fault)).collect()
}

/// Returns `fault` and its heal step, which is empty if the fault ends by itself.
fn with_heal(fault: &FaultStep) -> (String, String) {
    (fault.to_string(), fault.heal().map(|heal| heal.to_string()).unwrap_or_default())
}

/// Returns the step that recreates an interception rule, paired with its `release` step.
fn interception(value: &FaultTargets, aliases: &Aliases) -> Option<(String, String)> {
    let rule = nemesis::spaced(value.messages.as_deref()?);
    let step = rule.split_whitespace().map(|word| aliases.of(word)).collect::<Vec<_>>().join(" ");
    FaultStep::try_from(step).ok().as_ref().map(with_heal)
}

/// Returns the steps that recreate a network partition, each paired with its `unblock` step.
fn cuts(value: &FaultTargets, aliases: &Aliases) -> Vec<(String, String)> {
    let links = value.links.iter().flatten();
    let mut by_listener: BTreeMap<Option<&str>, BTreeSet<(String, String)>> = BTreeMap::new();
    for (from, to) in links.filter_map(|link| link.split_once("->")) {
        // `n2:brokers` means the traffic to one listener of n2.
        let (to, listener) = to.split_once(':').map_or((to, None), |(to, of)| (to, Some(of)));
        by_listener.entry(listener).or_default().insert((aliases.of(from), aliases.of(to)));
    }
    let steps = by_listener.into_iter().flat_map(|(listener, links)| {
        let on = listener.map_or_else(String::new, |listener| format!(" on {listener}"));
        cover_links(links)
            .into_iter()
            .map(move |(verb, ends)| (format!("{verb} {ends}{on}"), format!("unblock {ends}{on}")))
    });
    steps.collect()
}

/// Greedily covers the directed links with few steps, each returned as a verb and its endpoints.
fn cover_links(mut remaining: BTreeSet<(String, String)>) -> Vec<(&'static str, String)> {
    let mut steps = Vec::new();
    while !remaining.is_empty() {
        let both = |from: &str| -> Vec<String> {
            let others = remaining
                .iter()
                .filter(|(one, to)| one == from && remaining.contains(&(to.clone(), one.clone())));
            others.map(|(_, to)| to.clone()).collect()
        };
        let sources: BTreeSet<String> = remaining.iter().map(|(from, _)| from.clone()).collect();
        let widest = sources
            .iter()
            .map(|from| (both(from), from.clone()))
            .max_by_key(|(others, _)| others.len());
        let (verb, from, others) = match widest {
            Some((others, from)) if !others.is_empty() => ("block", from, others),
            _ => {
                let Some(from) = sources.first().cloned() else { break };
                let others = remaining
                    .iter()
                    .filter(|(one, _)| *one == from)
                    .map(|(_, to)| to.clone())
                    .collect();
                ("block-one-way", from, others)
            }
        };
        for other in &others {
            remaining.remove(&(from.clone(), other.clone()));
            if verb == "block" {
                remaining.remove(&(other.clone(), from.clone()));
            }
        }
        steps.push((verb, format!("{from} from {}", others.join(","))));
    }
    steps
}
