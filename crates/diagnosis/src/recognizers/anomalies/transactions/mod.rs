//! Determines the causes of transactional anomalies from the markers in the final logs and from
//! samples of the last stable offset (LSO).

mod interrupted_loads;
pub(crate) mod markers;

use std::collections::BTreeSet;

use checkers::model::held_requests::{Api, HeldRequests};
use history::{History, OpId, Outcome};
use markers::{ended_by_delayed_request, skipped_marker};

use super::client::stale_assignment;
use super::patterns::{Symptom, inferred};
use super::storage::logged_causes::is_about;
use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::transaction_log::{Logged, is_transaction, logged_at, samples};
use crate::finding::{Basis, Conclusion};

/// A record of a transaction, as the final log holds it.
struct Write<'a> {
    op: OpId,
    partition: &'a str,
    offset: i64,
    logged: Logged,
}

impl Write<'_> {
    fn conclude(&self, cause: Cause, basis: Basis, text: &str) -> Conclusion {
        self.introduce(Conclusion::new(cause, basis, text))
    }

    /// Starts `conclusion` with the record and its marker.
    fn introduce(&self, conclusion: Conclusion) -> Conclusion {
        let Self { partition, offset, logged, .. } = self;
        let (marker, text) = (logged.describe_marker(), &conclusion.text);
        let text = format!("Offset {offset} of {partition} is followed by {marker}. {text}");
        Conclusion { text, ..conclusion }.citing([logged.index])
    }
}

fn writes(history: &History, op: OpId) -> Vec<Write<'_>> {
    let partitions = history.names.iter().zip(&history.logs);
    let writes = partitions.flat_map(|(partition, log)| {
        let start = log.sends.partition_point(|sent| sent.op < op);
        log.sends[start..].iter().take_while(move |sent| sent.op == op).filter_map(move |sent| {
            let offset = sent.offset()?;
            Some(Write { op, partition, offset, logged: logged_at(history, partition, offset)? })
        })
    });
    writes.collect()
}

/// Returns the operation that wrote `offset`.
fn sender(history: &History, partition: &str, offset: i64) -> Option<OpId> {
    let log = history.logs.get(history.names.find(partition)? as usize)?;
    Some(log.sends.iter().find(|sent| sent.offset() == Some(offset))?.op)
}

/// Returns the transactions that own one of `events`, in completion order.
fn cited_transactions(history: &History, events: &[u64]) -> BTreeSet<OpId> {
    let completed = events.iter().filter_map(|index| {
        let op = history.operations.binary_search_by_key(index, |op| op.completed.into());
        OpId::try_from(op.ok()?).ok()
    });
    let offsets = history.transactions.offsets.iter().filter(|(_, it)| events.contains(&it.index));
    completed.chain(offsets.map(|(op, _)| *op)).filter(|op| is_transaction(history, *op)).collect()
}

/// Explains a loss of records that are still in the log.
pub(crate) fn hidden_records(case: &Case) -> Option<Conclusion> {
    let Case { history, loss, .. } = case;
    let (low, high) = loss.offsets.filter(|_| loss.reused_by.is_none())?;
    let is_lost =
        |write: &Write| write.partition == loss.partition && (low..=high).contains(&write.offset);
    cited_transactions(history, &loss.events).into_iter().find_map(|op| {
        let writes = writes(history, op);
        let hidden = writes.iter().find(|write| is_lost(write))?;
        wrong_marker(history, &writes).or_else(|| {
            let text = "The record is committed, but read_committed consumers skipped it.";
            hidden.logged.is_committed()?.then(|| {
                hidden.conclude(Cause::TransactionCommittedRecordsSkipped, Basis::Observed, text)
            })
        })
    })
}

/// Finds a marker that contradicts the outcome of its transaction, or another of its markers.
fn wrong_marker(history: &History, writes: &[Write]) -> Option<Conclusion> {
    let has = |commit| writes.iter().any(|write| write.logged.is_committed() == Some(commit));
    let is_mixed = has(true) && has(false);
    let outcome = history.op(writes.first()?.op).outcome;
    let wrong = writes.iter().filter(|write| match (outcome, write.logged.is_committed()) {
        (_, None) => false,
        (Outcome::Ok, Some(commit)) => !commit,
        (Outcome::Fail, Some(commit)) => commit,
        (Outcome::Info | Outcome::Open, Some(_)) => is_mixed,
    });
    let text = match outcome {
        Outcome::Ok => "The commit of its transaction succeeded.",
        Outcome::Fail => "Its producer never requested a commit.",
        Outcome::Info | Outcome::Open => {
            "Other records of its transaction have the opposite marker."
        }
    };
    let explain =
        |write| delayed_end_txn(history, write).or_else(|| marker_skipped_after(history, write));
    wrong.clone().find_map(explain).or_else(|| {
        Some(wrong.clone().next()?.conclude(Cause::TransactionWrongMarker, Basis::Observed, text))
    })
}

/// Looks for a skipped marker after the transaction can have ended, and before its producer
/// committed the next one.
fn marker_skipped_after(history: &History, write: &Write) -> Option<Conclusion> {
    let own = history.op(write.op);
    // Only the commit of a transaction that did not time out is known to have ended it.
    let commit = history.transactions.end(write.op).filter(|_| own.outcome == Outcome::Ok);
    let mut later = history.transactions.ends.iter().filter(|it| it.op > write.op && it.commit);
    let next = later.find_map(|end| {
        Some(history.op(end.op)).filter(|it| it.process == own.process && it.outcome == Outcome::Ok)
    });
    let period = commit.map_or(own.invoked_ns, |it| it.time_ns)
        ..=next.map_or(u64::MAX, |it| it.completed_ns);
    skipped_marker(history, period, is_about(write.partition)).map(|it| write.introduce(it))
}

/// Attributes an unrequested marker to KAFKA-17754. That needs transaction version 1, in which a
/// marker has the epoch of its records, and an earlier request for such a marker that was held,
/// was retried, and could arrive during this transaction.
fn delayed_end_txn(history: &History, write: &Write) -> Option<Conclusion> {
    let Logged { batch, marker, .. } = write.logged;
    marker.filter(|marker| marker.producer_epoch == batch.producer_epoch)?;
    let (ended, held) = (history.op(write.op), HeldRequests::new(history, Api::EndTxn));
    let mut candidates = history.transactions.ends.iter().rev().filter(|end| {
        end.op < write.op
            && history.op(end.op).process == ended.process
            && Some(end.commit) == write.logged.is_committed()
    });
    let (earlier, open) = candidates.find_map(|end| {
        let mut attempts = held.retried(end.time_ns..=history.op(end.op).completed_ns);
        let open = attempts
            .find(|it| it.earliest_ns <= ended.completed_ns && ended.invoked_ns <= it.latest_ns)?;
        Some((end, open))
    })?;
    let conclusion = write.introduce(ended_by_delayed_request());
    Some(conclusion.citing([earlier.index.into(), open.fault.injected().index]))
}

impl Symptom<'_> {
    /// Determines the cause of an anomaly that may involve transactions.
    pub(crate) fn conclude_transactional(&self, anomaly: &str) -> Option<Conclusion> {
        let Self { history, example, .. } = *self;
        let txns: Vec<OpId> = cited_transactions(history, &example.ops).into_iter().collect();
        let writes: Vec<Vec<Write>> = txns.iter().map(|op| writes(history, *op)).collect();
        let subject = writes.iter().flatten().find(|write| {
            example.key.as_deref() == Some(write.partition)
                && example.offsets.first() == Some(&write.offset)
        });
        let by_marker = |commit, cause, text| {
            let write = subject.filter(|write| write.logged.is_committed() == Some(commit))?;
            Some(write.conclude(cause, Basis::Observed, text))
        };
        let wrong_marker = || writes.iter().find_map(|all| wrong_marker(history, all));
        match anomaly {
            "hanging-txn" => self.hanging(),
            "lso-regression" => self.regression(),
            "read-beyond-lso" | "lso-violation" => self.passed_open_transaction(subject, &writes),
            "zombie-write" => by_marker(
                true,
                Cause::TransactionZombieCommitted,
                "The takeover neither aborted the transaction nor fenced its producer.",
            ),
            "G1a" => wrong_marker().or_else(|| {
                let text = "The broker or the client did not filter out the aborted record.";
                by_marker(false, Cause::TransactionAbortedRecordsServed, text)
            }),
            "duplicate-output" => wrong_marker()
                .or_else(|| stale_assignment(history, example.key.as_deref()?, &txns))
                .or_else(|| duplicate_output(history, &txns)),
            "missing-output" => wrong_marker().or_else(|| {
                let text = "the group's offsets advanced although their transaction was aborted";
                (history.op(*txns.first()?).outcome != Outcome::Ok)
                    .then(|| inferred(Cause::TransactionAbortedOffsetsApplied, text))
            }),
            "torn-txn" | "offset-commit-lost" => wrong_marker(),
            _ => None,
        }
    }

    fn hanging(&self) -> Option<Conclusion> {
        let (partition, offset) = (self.example.key.as_deref()?, *self.example.offsets.first()?);
        let mut waits = self.history.transactions.lso_waits.iter();
        let target = waits.find(|wait| self.example.ops.contains(&wait.index))?.value.target?;
        let logged = logged_at(self.history, partition, offset)?;
        if logged.marker.is_none()
            && let Some(op) = sender(self.history, partition, offset)
            && let Some(skipped) =
                marker_skipped_after(self.history, &Write { op, partition, offset, logged })
        {
            return Some(skipped);
        }
        let (cause, text) = match logged.marker {
            None => (Cause::TransactionMissingMarker, "The coordinator never ended it there."),
            Some(marker) if marker.first < target => {
                (Cause::LsoMarkerIgnored, "The leader did not advance its LSO.")
            }
            Some(_) => return None,
        };
        let text = format!("The log has {}. {text}", logged.describe());
        Some(Conclusion::new(cause, Basis::Observed, text).citing([logged.index]))
    }

    fn regression(&self) -> Option<Conclusion> {
        let samples = samples(self.history, self.example.key.as_deref()?);
        let mut cited = samples.filter(|sample| self.example.ops.contains(&sample.index));
        let (before, after) = cited.next().zip(cited.next())?;
        let text =
            "the new leader responded to ListOffsets before its high watermark had caught up";
        (before.value.leader_epoch < after.value.leader_epoch
            && after.value.high_watermark < before.value.high_watermark)
            .then(|| inferred(Cause::LsoStaleAfterElection, text))
    }

    fn passed_open_transaction(
        &self,
        subject: Option<&Write>,
        writes: &[Vec<Write>],
    ) -> Option<Conclusion> {
        let Self { history, example, .. } = *self;
        let offset = *example.offsets.first()?;
        let samples = samples(history, example.key.as_deref()?);
        let requested = subject.and_then(|write| history.transactions.end(write.op));
        let while_open = samples.clone().find(|sample| {
            sample.value.last_stable > offset
                && requested.is_some_and(|end| sample.index < u64::from(end.index))
        });
        if let Some((write, marker)) = subject.and_then(|write| Some((write, write.logged.marker?)))
        {
            let is_early = while_open.is_some_and(|it| it.value.high_watermark > marker.first)
                || (writes.iter().flatten())
                    .any(|other| other.partition == write.partition && other.offset > marker.first);
            if is_early {
                let text = "The marker was written before the producer requested a commit.";
                // A timeout or a new producer aborts a transaction at any time.
                let is_wrong = write.logged.is_committed() == Some(true)
                    || history.op(write.op).outcome == Outcome::Ok;
                return delayed_end_txn(history, write).or_else(|| {
                    is_wrong.then(|| {
                        write.conclude(Cause::TransactionWrongMarker, Basis::Observed, text)
                    })
                });
            }
        }
        if let Some(sample) = while_open {
            let text = "the leader lost track of the open transaction";
            return Some(inferred(Cause::LsoOpenTransactionIgnored, text).citing([sample.index]));
        }
        let poll = history.operations.iter().find(|op| {
            example.ops.contains(&op.completed.into())
                && history.functions.get(op.function) == "poll"
        })?;
        let mut later = samples.filter(|sample| sample.value.requested_ns > poll.completed_ns);
        let sample = later.next().filter(|sample| sample.value.last_stable <= offset)?;
        let text = "the LSO was correct, but Fetch returned records beyond it";
        Some(inferred(Cause::FetchLsoIgnored, text).citing([sample.index]))
    }
}

fn duplicate_output(history: &History, txns: &[OpId]) -> Option<Conclusion> {
    let [first, second] = txns.first_chunk()?.map(|op| history.op(op));
    Some(if second.invoked < first.completed {
        let text = "two group members processed the partition at once, and neither was fenced";
        inferred(Cause::TransactionMemberNotFenced, text)
    } else {
        let text = "the group resumed without the offsets that the first transaction committed";
        inferred(Cause::TransactionOffsetsNotApplied, text)
    })
}
