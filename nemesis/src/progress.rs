//! One-line progress messages for nemesis events. The history and `nemesis.log` have the details.

use std::fmt::Write as _;

use history::internal::fault::{FaultOutcome, FaultTargets, FaultValue};

use crate::catalog::display_name;
use crate::outcome::format_problems;

/// Maximum number of nodes or links to list before "and N more".
const MAX_NAMES: usize = 4;

/// Formats the outcome of an injection or heal. Returns `None` for other events.
pub(crate) fn progress(name: &str, value: &FaultValue) -> Option<String> {
    let problems = format_problems(&value.problems);
    let healed = value.of.as_deref().unwrap_or(name);
    let name = display_name(name);
    Some(match value.outcome? {
        FaultOutcome::Installed if problems.is_empty() => {
            format!("{name} {}", format_targets(value))
        }
        FaultOutcome::Installed => {
            format!("{name} {} partly failed: {problems}", format_targets(value))
        }
        FaultOutcome::Healed => format!("healed: {}", shorten(healed)),
        FaultOutcome::Failed => format!("heal failed: {healed}: {problems}"),
        FaultOutcome::Skipped => {
            format!("{name} {} was skipped: {problems}", format_targets(value))
        }
        FaultOutcome::Indeterminate => {
            format!("{name} {} was not confirmed: {problems}", format_targets(value))
        }
    })
}

/// Shortens the description of a healed fault: `kill minority: n1 n3` becomes `kill n1, n3`.
fn shorten(of: &str) -> String {
    match of.split_once(": ") {
        Some((fault, nodes)) => {
            let verb = fault.split(' ').next().unwrap_or(fault);
            format!("{verb} {}", nodes.split(' ').collect::<Vec<_>>().join(", "))
        }
        None => of.to_owned(),
    }
}

/// Formats a fault's targets, abbreviated to fit on one line.
fn format_targets(value: &FaultValue) -> String {
    let FaultTargets { messages, by, .. } = &value.targets;
    let mut targets = value.targets.listed().unwrap_or_default();
    let more = targets.len().saturating_sub(MAX_NAMES);
    targets.truncate(MAX_NAMES);
    let mut text = targets.join(", ");
    if more > 0 {
        let _ = write!(text, " and {more} more");
    }
    for (field, before) in
        [(messages, ""), (by, "by "), (&value.partition, ""), (&value.target, "")]
    {
        if let Some(word) = field {
            let word = word.replacen("leader:", "leader of ", 1).replacen(
                "followers:",
                "followers of ",
                1,
            );
            text = if text.is_empty() {
                format!("{before}{word}")
            } else {
                format!("{text} ({before}{word})")
            };
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    #[test]
    fn only_completed_injections_and_heals_produce_messages() {
        let message = |name, value: Json| progress(name, &serde_json::from_value(value).unwrap());
        let kill =
            json!({ "id": 2, "nodes": ["n3"], "phase": "asked", "target": "leader:orders-0" });
        assert_eq!(message("kill", kill.clone()), None);
        let mut done = kill;
        done["phase"] = json!("done");
        done["outcome"] = json!("installed");
        assert_eq!(message("kill", done).unwrap(), "kill n3 (leader of orders-0)");
        let links = ["n1->n2", "n2->n1", "n2->n3", "n3->n2", "n1->n3"];
        let cut = json!({ "links": links, "partition": "halves", "phase": "done", "outcome": "installed" });
        assert_eq!(
            message("partition", cut).unwrap(),
            "partition n1->n2, n2->n1, n2->n3, n3->n2 and 1 more (halves)"
        );
        let healed = json!({ "of": "kill random: n1 n3", "phase": "done", "outcome": "healed" });
        assert_eq!(message("start", healed).unwrap(), "healed: kill n1, n3");
        let skipped = json!({ "nodes": [], "phase": "done", "outcome": "skipped", "problems": { "n1": "it is down" } });
        assert_eq!(message("pause", skipped).unwrap(), "pause  was skipped: n1: it is down");
    }

    #[test]
    fn injection_reports_the_targets_that_failed() {
        let value = json!({ "nodes": ["n1", "n2"], "outcome": "installed", "problems": { "n2": "it is down" } });
        let message = progress("pause", &serde_json::from_value(value).unwrap());
        assert_eq!(message.unwrap(), "pause n1, n2 partly failed: n2: it is down");
    }
}
