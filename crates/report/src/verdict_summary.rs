//! The rows that summarize a verdict in the terminal report and on the HTML page.

use std::collections::{BTreeMap, BTreeSet};

use checkers::{
    ANOMALIES, ApplicationLedger, CheckStatus, Durability, TransactionLedger, Validity, Visibility,
};
use checkers::{DECISIONS_COMPLETE, OBLIGATIONS_PLAN, Verdict, counted};
use history::OMITTED_PREFIX;

use crate::permissions::permission_rows;
use crate::plain_text::sanitized;

/// The state of a record that is neither verified nor a violation.
const PERMITTED_LOSS: &str = "permitted to be lost";

/// Returns a label and a text for each guarantee, the ledger, each anomaly class, and the checks.
pub fn summary_rows(verdict: &Verdict) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    rows.extend(verdict.durability.as_ref().map(|it| ("durability", durability(it))));
    rows.extend(verdict.visibility.as_ref().map(|it| ("visibility", visibility(it))));
    let gap = |id, result| {
        let reason = verdict.checks.get(id)?.reason.as_ref()?;
        Some(format!("{result}: {}", sanitized(&reason.to_string())))
    };
    rows.extend(gap(DECISIONS_COMPLETE, "only sampled").map(|it| ("elections", it)));
    rows.extend((!verdict.episodes.is_empty()).then(|| ("episodes", episodes(&verdict.episodes))));
    let application = verdict.ledger.as_ref().and_then(|ledger| ledger.application.as_ref());
    rows.extend(application.into_iter().flat_map(application_rows));
    rows.extend(verdict.client.clone().map(|client| ("client", client)));
    if let Some(ledger) = &verdict.ledger {
        let (acknowledged, exposed) = (ledger.acknowledged, ledger.exposed_to_faults);
        let writes = if exposed == 0 && verdict.stats.fault_windows.is_empty() {
            format!("{acknowledged} acknowledged")
        } else {
            format!("{acknowledged} acknowledged, {exposed} exposed to faults")
        };
        let origin = if application.is_some() { " (inputs and the rig's workload)" } else { "" };
        rows.push(("writes", writes + origin));
        let states = format!(
            "{} read back, {} removed on purpose, {} lost, {} unverified{}",
            ledger.read_back,
            ledger.removed,
            ledger.lost,
            ledger.unverified,
            if_any(ledger.excused, PERMITTED_LOSS)
        );
        rows.push(("final state", states));
        rows.extend(ledger.transactions.map(|counts| ("transactions", transactions(&counts))));
    }
    rows.extend(permission_rows(&verdict.permissions).into_iter().map(|row| ("permitted", row)));
    rows.extend(gap(OBLIGATIONS_PLAN, "taken as it is").map(|it| ("evidence", it)));
    for (class, valid) in &verdict.classes {
        let is_allowed = |name: &str| verdict.allowed.contains(name);
        let mut found = verdict.anomalies.iter().filter(|(_, anomaly)| anomaly.class == *class);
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
    let omitted = verdict.checks.keys().filter_map(|id| id.strip_prefix(OMITTED_PREFIX));
    for (label, names) in [("not checked", skipped), ("omitted", omitted.collect())] {
        rows.extend((!names.is_empty()).then(|| (label, sanitized(&names.join(", ")))));
    }
    rows
}

fn episodes(completed: &BTreeMap<String, bool>) -> String {
    let omitted: Vec<_> = completed.iter().filter(|it| !*it.1).map(|it| it.0.as_str()).collect();
    let count = format!("{} of {} completed", completed.len() - omitted.len(), completed.len());
    if omitted.is_empty() {
        return count;
    }
    format!("{count}; omitted: {}", sanitized(&omitted.join(", ")))
}

/// Continues a list with `count`, unless it is zero.
fn if_any(count: u64, state: &str) -> String {
    if count == 0 { String::new() } else { format!(", {count} {state}") }
}

fn durability(durability: &Durability) -> String {
    let &Durability { valid, acknowledged, verified, lost, excused, .. } = durability;
    let excused = if_any(excused, PERMITTED_LOSS);
    let counts = format!("{verified} of {acknowledged} acknowledged writes accounted for{excused}");
    match valid {
        Validity::True => format!("holds: {counts}"),
        Validity::False => format!("violated: {lost} lost; {counts}"),
        Validity::Unknown if acknowledged == 0 => {
            "not observed: no acknowledged write was recorded".to_owned()
        }
        Validity::Unknown => format!("inconclusive: {counts}"),
    }
}

fn visibility(Visibility { valid, anomalies, reason, evidence, .. }: &Visibility) -> String {
    let counts = [
        (evidence.polls, "read"),
        (evidence.acknowledgements, "ack"),
        (evidence.high_watermarks, "high watermark"),
    ];
    let [reads, acks, watermarks] = counts.map(|(count, noun)| counted(count, noun));
    let excused = if_any(evidence.excused, "permitted to be wrong");
    let uncompared = if_any(evidence.uncompared, "not compared");
    let unprobed = if_any(evidence.unprobed, "on partitions without probes");
    let counts = format!("{reads}, {acks} and {watermarks} checked{excused}{uncompared}{unprobed}");
    match valid {
        Validity::True if evidence.log_ends == 0 => {
            format!("holds: {counts}; replicas not observed")
        }
        Validity::True => format!("holds: {counts}"),
        Validity::False => format!("violated ({}): {counts}", anomalies.join(", ")),
        Validity::Unknown => format!("not observed: {}", reason.clone().unwrap_or_default()),
    }
}

/// Accounts for every id of an application. Omits the states that no id has, except for the usual
/// three.
fn application_rows(ledger: &ApplicationLedger) -> Vec<(&'static str, String)> {
    let list = |counts: &[(u64, &str)]| -> Vec<String> {
        let present = counts.iter().filter(|(count, _)| *count > 0);
        present.map(|(count, state)| format!("{count} {state}")).collect()
    };
    let usual = [
        format!("{} ids: {} delivered once", ledger.ids, ledger.delivered),
        format!("{} repeated", ledger.repeated),
        format!("{} lost", ledger.lost_by_application),
    ];
    let others = list(&[
        (ledger.lost_by_cluster, "lost by the cluster"),
        (ledger.lost_by_either, "lost by it or by the cluster"),
        (ledger.unmirrored, "unmirrored"),
        (ledger.pending, "not reached"),
        (ledger.filtered, "filtered or aggregated"),
        (ledger.aborted, "aborted"),
        (ledger.aborted_but_processed, "aborted but processed"),
        (ledger.unacknowledged, "not acknowledged"),
        (ledger.unverified, "unverified"),
    ]);
    let mut rows = vec![("application", [&usual[..], &others].concat().join(", "))];
    if ledger.outputs.len() > 1 {
        let counts =
            ledger.outputs.iter().map(|(name, ids)| format!("{ids} in {}", sanitized(name)));
        let rule = if ledger.require_all { "all" } else { "any" };
        rows.push((
            "outputs",
            format!("{} (require = \"{rule}\")", counts.collect::<Vec<_>>().join(", ")),
        ));
    }
    if ledger.incidents > 0 {
        let (met, all) = (ledger.incidents_while_working, ledger.incidents);
        rows.push(("episodes", format!("{met} of {all} met a working application")));
    }
    // A source keeps writing after the last id that the rig waits for.
    let foreign = if ledger.mode == "source" { 0 } else { ledger.foreign_outputs };
    let ignored = list(&[
        (ledger.stored_twice, "inputs that the cluster stored twice"),
        (ledger.outputs_without_id, "outputs without an id"),
        (foreign, "outputs with an unknown id"),
    ]);
    rows.extend((!ignored.is_empty()).then(|| ("also found", ignored.join(", "))));
    if let Some(failover) = ledger.failover {
        let seconds = failover.lost_ms as f64 / 1e3;
        let text = format!("{} records lost, the last {seconds:.2} s of writes", ledger.unmirrored);
        rows.push(("failover", text));
        if failover.group_partitions > 0 {
            let text = format!(
                "translated for {} of {} partitions: {} records skipped, {} read again",
                failover.translated_partitions,
                failover.group_partitions,
                failover.skipped,
                failover.reread
            );
            rows.push(("offsets", text));
        }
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
        "{} committed, {} aborted{read}, {} unknown ({committed} committed), {} unverified",
        counts.committed,
        counts.aborted,
        committed + aborted,
        counts.unverified
    )
}
