//! Makes liveness unknown unless the workload's client library worked on the healed cluster.
//!
//! With `--client` or a `system.toml`, another client makes the closing writes and final reads, so
//! they say nothing about the library. It therefore repeats both, and a `library-closing` event has
//! the result of each. A failure is no anomaly, because the history does not show whether the library
//! or the cluster is at fault.
//!
//! Earlier releases did not record those events, and their workloads may have ended at any lag. For
//! them, `model/stalls.rs` must show that the library had stopped making progress.

use history::client::ClientValue;
use history::{At, History};
use history::{ClientRole, LibraryClosingValue};

use super::client_driver::{client_name, has_failed};
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::stalls::stalls;
use crate::verdict::class::Class;
use crate::verdict::ledger::counted;
use crate::verdict::names::{LIBRARY_READS, LIBRARY_WRITES};
use crate::verdict::sentence::Sentence;

/// The feature that a `discovery` event lists as turned off if the rig's own client runs the workload.
pub const LIBRDKAFKA_FEATURE: &str = "librdkafka and consumer groups";

pub(crate) const CHECKER: Checker = overall("libraries", &[], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    // The ledger reports a run that stopped before its final reads, and `client-driver` a crash.
    if history.closing.is_empty() || has_failed(history) {
        return;
    }
    for role in [ClientRole::Producer, ClientRole::Consumer] {
        match history.library_closings.iter().find(|it| it.value.role == role) {
            Some(closing) => check_closing(history, closing, findings),
            None if history.library_closings.is_empty() => check_stalls(history, role, findings),
            None => {
                let library = &history.library_closings[0].value.library;
                let summary = format!("{library} was not tested after recovery");
                let reason = Sentence::summarized(summary, "the run ended first");
                findings.inconclusive(check_id(role), Class::Liveness, reason);
            }
        }
    }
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

fn check_stalls(history: &History, role: ClientRole, findings: &mut Findings) {
    let Some(library) = separate_library(history, role) else { return };
    let stalls = stalls(history, role);
    let Some(first) = stalls.first() else { return };
    let missing = match role {
        ClientRole::Producer => "no send was acknowledged",
        ClientRole::Consumer => "its consumers received no record",
    };
    let summary = summary(&library, role, first.partition, stalls.len() - 1);
    let reason = Sentence::summarized(summary, format!("{missing} from the send at "))
        .cite(first.send.invoked)
        .then(format!(" until the workload ended {} ms later", first.duration_ns / 1_000_000));
    findings.inconclusive(check_id(role), Class::Liveness, reason);
}

/// Returns the workload's library for `role`, unless it also made the closing writes and final reads.
fn separate_library(history: &History, role: ClientRole) -> Option<String> {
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

const fn check_id(role: ClientRole) -> &'static str {
    match role {
        ClientRole::Producer => LIBRARY_WRITES,
        ClientRole::Consumer => LIBRARY_READS,
    }
}

/// Returns the start of a reason, which the headline quotes.
fn summary(library: &str, role: ClientRole, partition: &str, others: usize) -> String {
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
