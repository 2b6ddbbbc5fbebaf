//! One-line progress messages for faults. The history and `nemesis.log` have the details.
//!
//! A message names resolved nodes, never a step's aliases, so a heal reads like its injection.

use std::collections::BTreeSet;

use history::fault::{FaultTargets, Link, LinkEnd, MessageAction, MessageRule, MessageSide};

use crate::fault::outcome::{Outcome, Status, format_problems};
use crate::faults::FaultKind;

/// Maximum number of nodes or links to list before "and N more".
const MAX_NAMES: usize = 4;

/// Formats the outcome of an injection or heal, given the fault's [`summary`].
pub(crate) fn progress(fault: &str, outcome: &Outcome) -> String {
    let problems = format_problems(&outcome.problems);
    match outcome.status {
        Status::Installed if problems.is_empty() => fault.to_owned(),
        Status::Installed => format!("{fault} partly failed: {problems}"),
        Status::Healed => format!("healed: {fault}"),
        Status::Failed => format!("heal failed: {fault}: {problems}"),
        Status::Skipped => format!("{fault} was skipped: {problems}"),
        Status::Indeterminate => format!("{fault} was not confirmed: {problems}"),
    }
}

/// Describes a fault and its targets, abbreviated to fit on one line.
pub(crate) fn summary(kind: FaultKind, targets: &FaultTargets) -> String {
    if let Some(rule) = &targets.rule {
        return format_rule(rule);
    }
    let nodes = targets.nodes.as_ref().filter(|nodes| !nodes.is_empty()).map(format_names);
    let parts = [
        Some(kind.to_string()),
        nodes.or_else(|| targets.links.as_deref().map(format_links)),
        targets.key.clone(),
        targets.messages.as_ref().or(targets.by.as_ref()).map(|detail| format!("({detail})")),
    ];
    parts.into_iter().flatten().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Describes the messages or links that a fault acts on, as its progress messages do.
pub fn describe_traffic(targets: &FaultTargets) -> Option<String> {
    targets.rule.as_ref().map(format_rule).or_else(|| targets.links.as_deref().map(format_links))
}

fn format_rule(MessageRule { action, side, api, from, to, .. }: &MessageRule) -> String {
    let (verb, detail) = match action {
        MessageAction::Hold => ("hold", String::new()),
        MessageAction::Detach => ("detach", String::new()),
        MessageAction::Drop => ("drop", String::new()),
        MessageAction::Observe => ("observe", String::new()),
        MessageAction::Delay { delay_ms } => ("delay", format!(" by {delay_ms} ms")),
        MessageAction::Reject { error } => ("reject", format!(" with {error}")),
    };
    let side = if *side == MessageSide::Requests { "requests" } else { "responses" };
    let [from, to] = [from, to].map(|ends| format_names(ends.iter().map(LinkEnd::as_str)));
    format!("{verb} {api} {side} from {from} to {to}{detail}")
}

/// Joins the two directions of a link, and names a common listener once.
fn format_links(links: &[Link]) -> String {
    let listener = links.first().and_then(|link| link.listener.as_ref());
    if links.iter().any(|link| link.listener.as_ref() != listener) {
        return format_names(links);
    }
    let ends: BTreeSet<_> = links.iter().map(|it| (it.from.as_str(), it.to.as_str())).collect();
    let names = ends.iter().filter_map(|&(from, to)| {
        if ends.contains(&(to, from)) {
            (from <= to).then(|| format!("{from}<->{to}"))
        } else {
            Some(format!("{from}->{to}"))
        }
    });
    format_names(names) + &listener.map_or_default(|name| format!(" on {name}"))
}

fn format_names(names: impl IntoIterator<Item: ToString>) -> String {
    let names = FaultTargets::names(names);
    match names.len().saturating_sub(MAX_NAMES) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names[..MAX_NAMES].join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use cluster::{BackendError, NodeName};
    use serde_json::{from_value, json};

    use super::*;
    use crate::fault::outcome::TargetResults;

    #[test]
    fn summary_names_the_resolved_targets() {
        let links = ["n1->n2:brokers", "n2->n1:brokers", "n3->n1:brokers"];
        let rule = json!({ "action": "hold", "side": "responses", "api": "Fetch", "from": ["n1"], "to": ["n2"] });
        for (kind, targets, expected) in [
            ("pause", json!({ "nodes": [] }), "pause"),
            (
                "kill",
                json!({ "nodes": ["n1", "n2", "n3", "n4", "n5"] }),
                "kill n1, n2, n3, n4 and 1 more",
            ),
            ("partition", json!({ "links": links }), "partition n1<->n2, n3->n1 on brokers"),
            (
                "partition",
                json!({ "links": [links[0], "n2->n1"] }),
                "partition n1->n2:brokers, n2->n1",
            ),
            ("intercept", json!({ "rule": rule }), "hold Fetch responses from n1 to n2"),
        ] {
            assert_eq!(summary(kind.parse().unwrap(), &from_value(targets).unwrap()), expected);
        }
    }

    #[test]
    fn partial_injection_names_each_failed_node_once() {
        let (mut results, node) = (TargetResults::default(), NodeName::new(2));
        results.add(&"n1", Ok::<_, String>(json!({})));
        results
            .add(&node, Err(BackendError::State { node, action: "kill", reason: "gone".into() }));
        results.add(&"n3", Err("timed out"));
        assert_eq!(
            progress("kill", &Outcome::of_injection(results, true)),
            "kill partly failed: n2: cannot kill: gone; n3: timed out"
        );
    }
}
