//! Requires each kind of a lane's traffic to succeed on the healed cluster.
//!
//! A closing lane repeats each kind, and lists them. A kind counts once a request of it succeeded
//! after the last fault, in a transaction only if that committed, or once a config of the topic
//! explained its rejection. A lane lacks the list only if it has no topic or an unmet goal, or if the
//! history omits such lists. A lane of the mix must then have had a success at any time, for each
//! kind that it sent often.

use std::collections::{BTreeMap, BTreeSet};

use history::lane::{Batch, LogRead, Request, Traffic, Write};
use history::{History, Unrecorded};

use super::rules::broken::Now;
use super::rules::rule::Rule;
use super::topic::metadata::Metadata;
use super::transactions::{Transactions, TxnState};

/// The number of different requests that must have failed if a lane did not repeat its traffic.
const MIN_FAILURES: usize = 5;
/// A limit on a batch or a segment that no record of a lane reaches.
const AMPLE_BYTES: i64 = 1 << 17;

#[derive(Debug, Default)]
struct Evidence<'a> {
    /// The number of different requests, and the last one.
    requests: usize,
    last: Option<&'a Write>,
    /// The transaction of each success, and whether it followed the last fault.
    successes: BTreeSet<(Option<u32>, bool)>,
}

#[derive(Debug, Default)]
pub(super) struct TrafficEvidence<'a> {
    pub(super) is_mixed: bool,
    pub(super) repeated: Option<&'a [Traffic]>,
    pub(super) has_unmet_goal: bool,
    has_final_read: bool,
    kinds: BTreeMap<Traffic, Evidence<'a>>,
}

impl<'a> TrafficEvidence<'a> {
    pub(super) fn write(&mut self, write: &'a Write, metadata: &Metadata<'_>, now: &mut Now) {
        if let Request::Produce(batch) = &write.request
            && write.outcome.is_error(&["CORRUPT_MESSAGE"])
            && is_intact(batch)
        {
            let text = format!(
                "broker {} rejected an intact batch for partition {} with CORRUPT_MESSAGE",
                write.broker, batch.partition
            );
            now.report(Rule::RejectedBatch, None, text);
        }
        for kind in write.request.traffic().into_iter().filter(|_| !write.late) {
            let evidence = self.kinds.entry(kind).or_default();
            let previous = evidence.last.replace(write);
            evidence.requests += usize::from(previous.is_none_or(|it| it.request != write.request));
            if write.outcome.is_ok() {
                let txn = write.request.txn().map(|it| it.number);
                evidence.successes.insert((txn, now.is_closing));
            } else if is_rejected_by_config(write, metadata, now) {
                evidence.successes.insert((None, now.is_closing));
            }
        }
    }

    pub(super) fn read(&mut self, read: &LogRead, now: &Now) {
        self.has_final_read |= now.is_closing;
        if read.bounds.is_none() {
            self.kinds
                .entry(Traffic::FollowerRead)
                .or_default()
                .successes
                .insert((None, now.is_closing));
        }
    }

    /// Returns true if the lane has repeated its traffic, but the list is missing.
    pub(super) fn lacks_list(&self, history: &History) -> bool {
        let has_repeated = self.has_final_read && !self.has_unmet_goal;
        has_repeated && self.repeated.is_none() && !history.omits(Unrecorded::RepeatedTraffic)
    }

    /// Describes the first kind without a success.
    pub(super) fn gap(&self, transactions: &Transactions) -> Option<String> {
        let has_succeeded = |kind: &Traffic, is_final: bool| {
            let mut successes = self.kinds.get(kind).into_iter().flat_map(|it| &it.successes);
            successes.any(|&(txn, is_closing)| {
                (is_closing || !is_final) && transactions.state(txn) == TxnState::Committed
            })
        };
        let (kind, when) = if let Some(repeated) = self.repeated {
            (repeated.iter().find(|it| !has_succeeded(it, true))?, " after the last fault")
        } else {
            let often =
                self.kinds.iter().filter(|it| self.is_mixed && it.1.requests >= MIN_FAILURES);
            let is_failing = |(_, it): &(_, &Evidence<'_>)| it.successes.is_empty();
            (often.into_iter().find(is_failing)?.0, "")
        };
        let last = self.kinds.get(kind).and_then(|it| it.last).filter(|it| !it.outcome.is_ok());
        let last = last.map_or_default(|it| format!("; the last one got {}", it.outcome));
        Some(format!("no {kind} succeeded{when}{last}"))
    }
}

/// Returns true if no broker has a reason to call `batch` corrupt. Before KIP-467, that was also the
/// error for a record without a key in a compacted topic.
fn is_intact(batch: &Batch) -> bool {
    batch.max_time_ms.is_none()
        && !batch.records.is_empty()
        && batch.records.iter().all(|it| it.key.is_some())
}

fn is_rejected_by_config(write: &Write, metadata: &Metadata<'_>, now: &Now) -> bool {
    let is_small = |name| metadata.lowest(name).is_some_and(|it| it < AMPLE_BYTES);
    let has_error = |name| write.outcome.is_error(&[name]);
    (has_error("MESSAGE_TOO_LARGE") && is_small("max.message.bytes"))
        || (has_error("RECORD_LIST_TOO_LARGE") && is_small("segment.bytes"))
        || (has_error("POLICY_VIOLATION") && metadata.cleanup().tombstone_ms.is_some())
        || (has_error("INVALID_TIMESTAMP") && now.skew_ms > 0)
}
