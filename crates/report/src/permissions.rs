//! Summarizes the permissions that a verdict relies on. `verdict.json` lists each with its limits.

use std::collections::{BTreeMap, BTreeSet};

use checkers::UsedPermission;

use crate::plain_text::sanitized;

/// Maximum number of scopes named in one row.
const MAX_SCOPES: usize = 3;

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
        waived.iter().map(|(what, count)| format!("{what} x {count}")).collect();
    let scopes: BTreeSet<&str> = used.iter().flat_map(|it| it.scope.split(", ")).collect();
    let mut text = scopes.iter().copied().take(MAX_SCOPES).collect::<Vec<_>>().join(", ");
    if let more @ 1.. = scopes.len().saturating_sub(MAX_SCOPES) {
        text = format!("{text} and {more} more");
    }
    let from_ns = used.iter().map(|it| it.from_ns).min().filter(|ns| (1..u64::MAX).contains(ns));
    let from = from_ns.map(|ns| format!(" from {:.1} s", ns as f64 / 1e9)).unwrap_or_default();
    format!("{cause} on {text}{from}: {}", waived.join(", "))
}
