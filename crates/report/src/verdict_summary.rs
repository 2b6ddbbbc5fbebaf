//! The rows that summarize a verdict in the terminal report and on the HTML page.

use std::collections::BTreeSet;

use checkers::{ANOMALIES, CheckStatus, TransactionLedger, Validity, Verdict};

use crate::permissions::permission_rows;

/// Returns a label and a text for the ledger, for each anomaly class, and for the checks.
pub fn summary_rows(verdict: &Verdict) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    rows.extend(verdict.client.clone().map(|client| ("client", client)));
    if let Some(ledger) = &verdict.ledger {
        let (acknowledged, exposed) = (ledger.acknowledged, ledger.exposed_to_faults);
        let writes = if exposed == 0 && verdict.stats.fault_windows.is_empty() {
            format!("{acknowledged} acknowledged")
        } else {
            format!("{acknowledged} acknowledged, {exposed} exposed to faults")
        };
        rows.push(("writes", writes));
        let states = format!(
            "{} read back, {} removed on purpose, {} lost, {} unverified",
            ledger.read_back, ledger.removed, ledger.lost, ledger.unverified
        );
        rows.push(("ledger", states));
        rows.extend(ledger.transactions.map(|counts| ("transactions", transactions(&counts))));
    }
    rows.extend(permission_rows(&verdict.permissions).into_iter().map(|row| ("permitted", row)));
    for (class, valid) in &verdict.classes {
        let is_allowed = |name: &str| verdict.allowed.contains(name);
        let mut found =
            verdict.anomalies.iter().filter(|(_, anomaly)| anomaly.class == Some(*class));
        let result = match valid {
            Validity::False => "violated",
            Validity::Unknown => "inconclusive",
            Validity::True if is_allowed(class.name()) => "not enforced (--allow)",
            Validity::True if found.any(|(name, _)| is_allowed(name)) => {
                "violations accepted (--allow)"
            }
            Validity::True => "no violations",
        };
        rows.push((class.name(), result.to_owned()));
    }
    if !verdict.checks.is_empty() {
        let statuses = [
            CheckStatus::Passed,
            CheckStatus::Failed,
            CheckStatus::Inconclusive,
            CheckStatus::Skipped,
        ];
        let counts = statuses.map(|status| {
            let count = verdict.checks.values().filter(|check| check.status == status).count();
            format!("{count} {status}")
        });
        rows.push(("checks", counts.join(", ")));
    }
    let is_skipped = |name: &&str| {
        verdict.checks.get(*name).is_some_and(|check| check.status == CheckStatus::Skipped)
    };
    let names = verdict.checkers.keys().map(String::as_str).chain(ANOMALIES.iter().copied());
    let skipped = Vec::from_iter(names.filter(is_skipped).collect::<BTreeSet<_>>());
    if !skipped.is_empty() {
        rows.push(("not checked", skipped.join(", ")));
    }
    rows
}

fn transactions(counts: &TransactionLedger) -> String {
    let (committed, aborted) = (counts.indeterminate_committed, counts.indeterminate_aborted);
    let read = match counts.aborted_but_read {
        0 => String::new(),
        count => format!(", {count} aborted but read"),
    };
    format!(
        "{} committed, {} aborted{read}, {} indeterminate ({committed} committed), {} unverified",
        counts.committed,
        counts.aborted,
        committed + aborted,
        counts.unverified
    )
}
