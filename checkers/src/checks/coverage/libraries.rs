//! Makes liveness unknown unless the workload's client library worked on the healed cluster.
//!
//! With `--client` or a `system.toml`, another client makes the closing writes and final reads, so
//! they say nothing about the library. It therefore repeats both, and a `library-closing` event has
//! the result of each. A failure is no anomaly, because the history does not show whether the library
//! or the cluster is at fault.

use history::client::ClientValue;
use history::{At, History, Unrecorded};
use history::{ClientRole, LibraryClosingValue};

use super::client_driver::{client_name, has_failed};
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::ledger::counted;
use crate::verdict::names::{LIBRARY_READS, LIBRARY_WRITES};
use crate::verdict::sentence::Sentence;

/// The feature that a `discovery` event lists as turned off if the rig's own client runs the workload.
pub const LIBRDKAFKA_FEATURE: &str = "librdkafka and consumer groups";
/// The feature that it lists if librdkafka has to make the final reads.
pub const DIRECT_READS_FEATURE: &str = "the rig's own client for the final reads";

pub(crate) const CHECKER: Checker = overall("libraries", &[], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    if !is_finished(history) || history.omits(Unrecorded::LibraryClosings) {
        return;
    }
    for role in [ClientRole::Producer, ClientRole::Consumer] {
        if let Some(closing) = history.library_closings.iter().find(|it| it.value.role == role) {
            check_closing(history, closing, findings);
        } else if let Some((library, origin)) = untested_library(history, role) {
            let summary = format!("{library} was not tested after recovery");
            let reason = Sentence::summarized(summary, "the run ended first");
            findings.inconclusive_due_to(origin, check_id(role), Class::Liveness, reason);
        }
    }
}

/// Returns false if the run stopped before its final reads, which the ledger reports, or if its
/// driver crashed, which `client-driver` does.
pub(crate) fn is_finished(history: &History) -> bool {
    !history.closing.is_empty() && !has_failed(history)
}

/// Returns the library that owes the missing attempt for `role`, with the origin of that gap.
fn untested_library(history: &History, role: ClientRole) -> Option<(String, GapOrigin)> {
    if let Some(other) = history.library_closings.first() {
        return Some((other.value.library.clone(), GapOrigin::Unexplained));
    }
    let has_read_back = history.client.is_empty()
        && history.discovery.iter().any(|it| it.turned_off.contains_key(DIRECT_READS_FEATURE));
    // A run omits both attempts once its verdict is certain.
    separate_library(history, role).filter(|_| !has_read_back).map(|it| (it, GapOrigin::Test))
}

fn check_closing(history: &History, closing: &At<LibraryClosingValue>, findings: &mut Findings) {
    let LibraryClosingValue { library, role, partitions, errors, waited_ms } = &closing.value;
    if *partitions == 0 {
        let reason = "the rig's own client left no partition to try".to_owned();
        return findings.skipped(check_id(*role), Class::Liveness, reason);
    }
    let index = closing.index;
    let is_required =
        |partition: &str| *role == ClientRole::Producer || !is_empty(history, partition);
    let mut failed = errors.iter().filter(|(partition, _)| is_required(partition));
    let Some((partition, error)) = failed.next() else {
        return findings.passed(check_id(*role), Class::Liveness);
    };
    let summary = summary(library, *role, partition, failed.count());
    let reason = Sentence::summarized(summary, format!("{error} ("))
        .cite(index)
        .then(format!(", after {waited_ms} ms), although the rig's own client succeeded"));
    findings.inconclusive(check_id(*role), Class::Liveness, reason);
}

/// Returns true if retention has left nothing to read.
fn is_empty(history: &History, partition: &str) -> bool {
    let last = history.log_bounds.iter().rfind(|it| it.value.partition == partition);
    last.is_some_and(|it| it.value.log_start >= it.value.high_watermark)
}

/// Returns the workload's library for `role`, unless it also made the closing writes and final reads.
pub(crate) fn separate_library(history: &History, role: ClientRole) -> Option<String> {
    let has_driver = history.client.iter().any(|event| match (&event.value, role) {
        (ClientValue::Stopped(counts), ClientRole::Producer) => counts.sends > 0,
        (ClientValue::Stopped(counts), ClientRole::Consumer) => counts.consumers > 0,
        _ => false,
    });
    if has_driver {
        return client_name(history);
    }
    let is_replaced = history.discovery.as_ref()?.turned_off.contains_key(LIBRDKAFKA_FEATURE);
    (!is_replaced).then(|| "librdkafka".to_owned())
}

pub(crate) const fn check_id(role: ClientRole) -> &'static str {
    match role {
        ClientRole::Producer => LIBRARY_WRITES,
        ClientRole::Consumer => LIBRARY_READS,
    }
}

/// Returns the start of a reason, which the headline quotes.
pub(crate) fn summary(library: &str, role: ClientRole, partition: &str, others: usize) -> String {
    let action = match role {
        ClientRole::Producer => "write to",
        ClientRole::Consumer => "read to the end of",
    };
    let others = match others {
        0 => String::new(),
        count => format!(" and {}", counted(count as u64, "other partition")),
    };
    format!("{} could not {action} {partition}{others}", library.replace(char::is_control, " "))
}

#[cfg(test)]
mod tests {
    use history::DiscoveryValue;

    use super::*;
    use crate::verdict::Validity::{True, Unknown};

    #[test]
    fn missing_attempts_are_a_gap_only_if_another_client_made_the_final_reads() {
        let case =
            include_bytes!("../../../tests/cases/coverage/valid-library-writes-and-reads.jsonl");
        for (turned_off, expected) in
            [("transactions", Unknown), (LIBRDKAFKA_FEATURE, True), (DIRECT_READS_FEATURE, True)]
        {
            let mut history = History::read(&case[..]).unwrap();
            history.library_closings.clear();
            history.client.clear();
            let turned_off = [(turned_off.to_owned(), String::new())].into();
            history.discovery = Some(DiscoveryValue { turned_off, ..DiscoveryValue::default() });
            let mut findings = Findings::default();
            check(&Orders::new(&history), &history, &mut findings);
            assert_eq!(findings.valid(), expected, "{:?}", history.discovery);
        }
    }
}
