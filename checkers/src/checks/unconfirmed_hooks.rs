//! Finds hooks that never worked. A run whose hooks are broken has not tested their faults.

use std::collections::{BTreeMap, BTreeSet};

use history::History;

/// Returns a reason for each kind of hook fault that was attempted but never verified.
pub(super) fn unconfirmed_hooks(history: &History) -> Vec<String> {
    let (mut installed, mut unconfirmed) = (BTreeSet::new(), BTreeMap::new());
    for note in history.nemesis.iter().filter(|note| note.value["hook"] == true) {
        match note.value["outcome"].as_str() {
            Some("installed") => drop(installed.insert(&note.function)),
            Some(_) => drop(unconfirmed.insert(&note.function, note)),
            None => {}
        }
    }
    unconfirmed.retain(|fault, _| !installed.contains(fault));
    let reasons = unconfirmed.into_iter().map(|(fault, note)| {
        let mut problems = note.value["problems"].as_object().into_iter().flatten();
        let problem = problems.find_map(|(_, problem)| problem.as_str()).unwrap_or_default();
        format!(
            "the {fault} hook never injected a verified fault (index {}): {problem}",
            note.index
        )
    });
    reasons.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn hook_must_be_verified_at_least_once() {
        for (outcomes, is_reported) in
            [(["skipped", "indeterminate"], true), (["installed", "indeterminate"], false)]
        {
            let lines = outcomes.iter().enumerate().map(|(index, outcome)| {
                let value =
                    json!({ "id": index, "phase": "done", "hook": true, "outcome": outcome });
                let event = json!({
                    "index": index, "time": 0, "process": "nemesis", "type": "info", "f": "kill",
                    "value": value,
                });
                event.to_string() + "\n"
            });
            let reasons = crate::check(lines.collect::<String>().as_bytes()).unwrap().reasons();
            assert_eq!(reasons.iter().any(|it| it.contains("kill hook")), is_reported);
        }
    }
}
