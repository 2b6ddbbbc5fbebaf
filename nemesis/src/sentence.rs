//! One-line progress messages for nemesis events. The history and `nemesis.log` have the details.

use std::fmt::Write as _;

use serde_json::Value as Json;

/// Maximum number of nodes or links to list before "and N more".
const MOST_NAMES: usize = 4;

/// Formats the outcome of an injection or heal. Returns `None` for other events.
pub(crate) fn sentence(name: &str, value: &Json) -> Option<String> {
    let word = |field: &str| value.get(field).and_then(Json::as_str);
    let problems = || {
        let problems = value["problems"].as_object().into_iter().flatten();
        let told =
            problems.map(|(whom, why)| format!("{whom}: {}", why.as_str().unwrap_or_default()));
        told.collect::<Vec<_>>().join("; ")
    };
    match (word("phase")?, word("outcome")) {
        ("done", Some("installed")) => Some(format!("{name} {}", struck(value))),
        ("done", Some("healed")) => Some(format!("healed: {}", over(word("of").unwrap_or(name)))),
        ("done", Some("failed")) => {
            Some(format!("heal failed: {}: {}", word("of").unwrap_or(name), problems()))
        }
        ("done", Some(_)) => {
            Some(format!("{name} {} was not confirmed: {}", struck(value), problems()))
        }
        _ => None,
    }
}

/// Shortens the description of a healed fault: `kill minority: n1 n3` becomes `kill n1, n3`.
fn over(of: &str) -> String {
    match of.split_once(": ") {
        Some((fault, nodes)) => {
            let words = fault.trim_start_matches("try ");
            let verb = words.split(' ').next().unwrap_or(words);
            format!("{verb} {}", nodes.split(' ').collect::<Vec<_>>().join(", "))
        }
        None => of.to_owned(),
    }
}

/// Formats a fault's targets, abbreviated to fit on one line.
fn struck(value: &Json) -> String {
    let names = |field: &str| {
        let names = value[field].as_array().into_iter().flatten().filter_map(Json::as_str);
        names.map(str::to_owned).collect::<Vec<String>>()
    };
    let mut whom = names("nodes");
    if whom.is_empty() {
        whom = names("links");
    }
    let more = whom.len().saturating_sub(MOST_NAMES);
    whom.truncate(MOST_NAMES);
    let mut text = whom.join(", ");
    if more > 0 {
        let _ = write!(text, " and {more} more");
    }
    for (field, before) in [("messages", ""), ("by", "by "), ("partition", ""), ("target", "")] {
        if let Some(word) = value[field].as_str() {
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
    use serde_json::json;

    use super::*;

    #[test]
    fn only_completed_injections_and_heals_produce_messages() {
        let told = |name, value: Json| sentence(name, &value);
        let kill =
            json!({ "id": 2, "nodes": ["n3"], "phase": "asked", "target": "leader:orders-0" });
        assert_eq!(told("kill", kill.clone()), None);
        let mut done = kill;
        done["phase"] = json!("done");
        done["outcome"] = json!("installed");
        assert_eq!(told("kill", done).unwrap(), "kill n3 (leader of orders-0)");
        let links = ["n1->n2", "n2->n1", "n2->n3", "n3->n2", "n1->n3"];
        let cut = json!({ "links": links, "partition": "halves", "phase": "done", "outcome": "installed" });
        assert_eq!(
            told("partition", cut).unwrap(),
            "partition n1->n2, n2->n1, n2->n3, n3->n2 and 1 more (halves)"
        );
        let healed = json!({ "of": "kill random: n1 n3", "phase": "done", "outcome": "healed" });
        assert_eq!(told("start", healed).unwrap(), "healed: kill n1, n3");
        let skipped = json!({ "nodes": [], "phase": "done", "outcome": "skipped", "problems": { "n1": "it is down" } });
        assert_eq!(told("pause", skipped).unwrap(), "pause  was not confirmed: n1: it is down");
    }
}
