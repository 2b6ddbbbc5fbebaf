//! Summarizes the permissions that a verdict relies on. `verdict.json` lists each with its limits.

use std::collections::{BTreeMap, BTreeSet};

use checkers::counted;
use checkers::{Anomaly, Example, UsedPermission, Validity};
use diagnosis::history_lines::cited_by_line;

use crate::plain_text::sanitized;

/// Maximum number of scopes named in one row.
const MAX_SCOPES: usize = 3;

/// Returns the occurrences of `anomaly`. A check may only count those that a permission excuses, so
/// the rows of the permissions can have more than an allowed anomaly does.
pub(super) fn occurrences(name: &str, anomaly: &Anomaly, permissions: &[UsedPermission]) -> u64 {
    let waived = permissions.iter().filter_map(|it| it.waived.get(name));
    if anomaly.valid == Validity::True { anomaly.count.max(waived.sum()) } else { anomaly.count }
}

/// Returns the text of `example` with line numbers, also for the permission that it may cite.
pub(super) fn example_text(example: &Example, permissions: &[UsedPermission]) -> String {
    let causes = permissions.iter().filter_map(|it| it.evidence);
    cited_by_line(&example.text, &causes.chain(example.ops.iter().copied()).collect::<Vec<_>>())
}

/// Describes an entry of [`UsedPermission::waived`].
fn describe_waived(what: &str, count: u64) -> String {
    match what {
        // The summary keeps "lost" for violations.
        "lost-write" => format!("{} discarded", counted(count, "write")),
        "uncompared-probes" => format!("{} not compared", counted(count, "replica sample")),
        "uncompared-fetches" => format!("{} not compared", counted(count, "Fetch response")),
        "uncompared-disks" => format!("{} not compared", counted(count, "on-disk log")),
        "sequence-gaps" => format!("{} in producer sequence numbers", counted(count, "gap")),
        _ => format!("{what} x {count}"),
    }
}

/// Returns one row for each cause.
pub(super) fn permission_rows(permissions: &[UsedPermission]) -> Vec<String> {
    let mut by_cause: BTreeMap<&str, Vec<&UsedPermission>> = BTreeMap::new();
    for permission in permissions {
        by_cause.entry(&permission.cause).or_default().push(permission);
    }
    by_cause.into_iter().map(|(cause, used)| sanitized(&row(cause, &used))).collect()
}

fn row(cause: &str, used: &[&UsedPermission]) -> String {
    let mut waived: BTreeMap<&str, u64> = BTreeMap::new();
    for (what, count) in used.iter().flat_map(|permission| &permission.waived) {
        *waived.entry(what).or_default() += count;
    }
    let waived: Vec<String> =
        waived.iter().map(|(what, count)| describe_waived(what, *count)).collect();
    let scopes: BTreeSet<&str> = used.iter().flat_map(|it| it.scope.split(", ")).collect();
    let mut text = scopes.iter().copied().take(MAX_SCOPES).collect::<Vec<_>>().join(", ");
    if let more @ 1.. = scopes.len().saturating_sub(MAX_SCOPES) {
        text = format!("{text} and {more} more");
    }
    let from_ns = used.iter().map(|it| it.from_ns).min().filter(|ns| (1..u64::MAX).contains(ns));
    let from = from_ns.map_or_default(|ns| format!(" from {:.1} s", ns as f64 / 1e9));
    format!("{cause} on {text}{from}: {}", waived.join(", "))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn permissions() -> Vec<UsedPermission> {
        let used = json!([{
            "permits": "lose-committed", "cause": "a fault", "evidence": 4, "scope": "t-0", "from_ns": 0,
            "waived": { "truncation-below-hw": 3, "uncompared-fetches": 2 },
        }]);
        from_value(used).unwrap()
    }

    #[test]
    fn allowed_anomaly_has_the_count_of_its_permission_and_a_violation_its_own() {
        let row = "a fault on t-0: truncation-below-hw x 3, 2 Fetch responses not compared";
        assert_eq!(permission_rows(&permissions()), [row]);
        assert_eq!(describe_waived("lost-write", 11), "11 writes discarded");
        for (valid, expected) in [(true, 3), (false, 2)] {
            let anomaly = json!({ "count": 2, "class": "safety", "valid": valid, "examples": [] });
            let anomaly = from_value(anomaly).unwrap();
            assert_eq!(occurrences("truncation-below-hw", &anomaly, &permissions()), expected);
        }
    }

    #[test]
    fn example_cites_its_permission_by_line() {
        let text = "end index 70 (index 9); allowed because of a fault at index 4.";
        let example = from_value(json!({ "ops": [9], "text": text })).unwrap();
        let expected = "end index 70 (line 10); allowed because of a fault at line 5.";
        assert_eq!(example_text(&example, &permissions()), expected);
    }
}
