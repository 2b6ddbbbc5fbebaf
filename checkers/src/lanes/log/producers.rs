//! The producer state of one partition, and when a leader may lack it.
//!
//! A replica knows the producers whose batches it has seen, until they expire. A leader may thus have
//! forgotten a producer only while that producer's last batch may be below a log start offset, or is
//! older than `producer.id.expiration.ms`. Its next acknowledged batch ends that. A retry that can
//! have arrived meanwhile may be appended again, and no other may.
//!
//! Retention configs only allow a deletion. The next read can show that there was none ([`NextRead`]).

use std::collections::BTreeSet;

use history::lane::{Batch, LogRead, Producer, ReadRecord, Write};

use super::{Log, Sent, Topic};
use crate::lanes::rules::broken::{Now, Record, Subject};
use crate::lanes::rules::exemptions::{Cause, Exemption, UNCHECKED_RETRIES};
use crate::lanes::rules::rule::Rule;
use crate::model::permissions::Act;

/// The newest acknowledged record of a producer.
#[derive(Clone, Copy, Debug)]
struct LastWrite {
    epoch: i16,
    sequence: i32,
    index: u64,
    record: Record,
}

impl LastWrite {
    fn subject(self) -> Subject {
        Subject::record(self.record.id, self.record.offset).since(self.index)
    }
}

/// What the next read of a leader shows about earlier log start offsets.
///
/// A follower adopts its leader's log start offset with the records that it fetches, so the offset falls
/// only when a replica restarts from a checkpoint. The segments that it deleted itself never return.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NextRead {
    pub(crate) log_start: i64,
    /// True if it reads the broker of the current event.
    pub(crate) is_same_broker: bool,
    /// True if its broker may have restarted since the current event.
    pub(crate) has_restarted: bool,
}

impl NextRead {
    /// Returns true if retention cannot have deleted `offset` by the current event.
    const fn retains(self, offset: i64) -> bool {
        self.log_start <= offset && (self.is_same_broker || !self.has_restarted)
    }
}

/// A batch that may be the last of its producer in the log.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    /// Its first record, with a lower bound if the offset is unknown.
    first: Record,
    earliest_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct ProducerState {
    last: Option<LastWrite>,
    /// The last acknowledged batch, and the later indeterminate ones.
    candidates: Vec<Candidate>,
}

impl Log {
    /// Returns why the leader may not know `producer` now.
    pub(super) fn forgetting(&self, producer: i64, topic: Topic<'_>, now: &Now) -> Option<Cause> {
        // The log start offset cannot pass a record that must stay.
        let may_be_gone = |(&offset, entry): (&i64, &super::Entry)| {
            self.sent.get(&entry.id).is_none_or(|it| {
                self.may_delete(offset, it, topic, now) || self.may_compact(offset, it, topic, now)
            })
        };
        self.producers.get(&producer)?.candidates.iter().find_map(|it| {
            let Record { id, offset } = it.first;
            let sent = self.sent.get(&id)?;
            if now.may_have_elapsed(it.earliest_ms, topic.cleanup(sent).producer_expiration_ms) {
                return Some(Cause { name: "producer.id.expiration.ms", index: sent.index });
            }
            let is_retained = self.next_read.is_some_and(|read| read.retains(offset));
            let expiry = self.expiry(offset, sent, topic, now).filter(|_| !is_retained);
            let deletion = expiry.or_else(|| self.deletions.covering(offset, sent))?;
            self.committed.range(..offset).rev().all(may_be_gone).then_some(deletion)
        })
    }

    /// Lets the retries that may arrive now be appended again, if their producer may be forgotten.
    /// `arrived` is the batch of the current event.
    pub(super) fn permit_repeats(
        &mut self,
        arrived: Option<&Batch>,
        topic: Topic<'_>,
        now: &mut Now,
    ) {
        let arrived = arrived.into_iter().flat_map(|it| &it.records).map(|it| it.id);
        for id in arrived.chain(self.in_flight.iter().copied()).collect::<Vec<_>>() {
            let retried = self.sent.get(&id).filter(|it| it.attempts > 1 && !it.may_repeat);
            let producer = retried.and_then(|it| it.producer);
            let cause = producer.and_then(|it| self.forgetting(it, topic, now));
            if let Some((cause, sent)) = cause.zip(self.sent.get_mut(&id)) {
                sent.may_repeat = true;
                let (act, what) = (Act::ForgetProducer, UNCHECKED_RETRIES);
                now.exempt(Exemption { act, cause, what, record: Some(id) });
            }
        }
    }

    /// Checks that the leader accepted or rejected an idempotent batch as its producer's state demands.
    pub(super) fn check_sequence(
        &self,
        (batch, write): (&Batch, &Write),
        topic: Topic<'_>,
        now: &mut Now,
    ) {
        let Some((Producer { id, epoch }, _)) = batch.sequence else { return };
        let (last, partition) = (self.producers.get(&id).and_then(|it| it.last), batch.partition);
        let newer = last.filter(|it| it.epoch > epoch && write.outcome.is_ok());
        let (rule, earlier, text) = if let Some(newer) = newer {
            let text = format!(
                "partition {partition} accepted epoch {epoch} of producer {id} after {}",
                newer.epoch
            );
            (Rule::FencedBatch, Some(newer.index), text)
        } else if write.outcome.is_error(&["OUT_OF_ORDER_SEQUENCE_NUMBER"]) && !write.late {
            let text = format!("partition {partition} rejected a producer's next sequence number");
            (Rule::RejectedSequence, None, text)
        } else {
            return;
        };
        if !is_exempt(rule, self.forgetting(id, topic, now), now) {
            now.report_on(last.map_or_default(LastWrite::subject), rule, earlier, text);
        }
    }

    /// Notes an attempt that was not rejected, with the offset that its response had.
    pub(super) fn advance_producer(&mut self, batch: &Batch, base: Option<i64>, now: &Now) {
        let (Some((Producer { id, epoch }, first)), [head, ..]) =
            (batch.sequence, &batch.records[..])
        else {
            return;
        };
        let sent = batch.records.iter().filter_map(|it| self.sent.get(&it.id));
        let earliest_ms = sent.map(Sent::earliest_ms).min().unwrap_or(0);
        let offset = base.or(self.unplaced.get(&head.id).map(|it| it.start)).unwrap_or(0);
        let candidate = Candidate { first: Record { id: head.id, offset }, earliest_ms };
        let state = self.producers.entry(id).or_default();
        let (delta, tail) = (0_i32..).zip(&batch.records).last().unwrap_or((0, head));
        let sequence = first.saturating_add(delta);
        if state.last.is_some_and(|it| (it.epoch, it.sequence) > (epoch, sequence)) {
            return;
        }
        if let Some(base) = base {
            let record = Record { id: tail.id, offset: base.saturating_add(delta.into()) };
            if state.last.is_none_or(|it| it.record != record) {
                // A leader that appends the last batch again has forgotten the later ones too.
                let is_repeated = state.last.is_some_and(|it| it.record.id == record.id);
                state.candidates.retain(|it| is_repeated && it.first.id != head.id);
                state.candidates.push(candidate);
            }
            state.last = Some(LastWrite { epoch, sequence, index: now.index, record });
        } else if state.candidates.iter().all(|it| it.first.id != head.id) {
            state.candidates.push(candidate);
        }
    }

    pub(super) fn check_producers(&self, read: &LogRead, topic: Topic<'_>, now: &mut Now) {
        let mut ids = BTreeSet::new();
        for &ReadRecord { id, offset, .. } in read.records.iter().filter(|it| !ids.insert(it.id)) {
            if let Some(sent) = self.sent.get(&id).filter(|it| it.is_unique()) {
                let text =
                    format!("one read of partition {} has record {id} twice", read.partition);
                let subject = Subject::record(id, offset).inexcusable_if(true);
                now.report_on(subject, Rule::DuplicateRecord, Some(sent.index), text);
            }
        }
        let Some(found) = &read.producers else { return };
        for (&id, last) in self.producers.iter().filter_map(|(id, it)| Some((id, it.last?))) {
            let (known, rule) = ((last.epoch, last.sequence), Rule::ForgottenProducer);
            if !found.iter().any(|(it, sequence)| it.id == id && (it.epoch, *sequence) >= known)
                && !is_exempt(rule, self.forgetting(id, topic, now), now)
            {
                let text = format!(
                    "the leader of partition {} has forgotten sequence {} of producer {id}",
                    read.partition, last.sequence
                );
                now.report_on(last.subject(), rule, Some(last.index), text);
            }
        }
    }
}

/// Returns true, and counts the occurrence of `rule`, if there is a `cause` to forget the producer.
fn is_exempt(rule: Rule, cause: Option<Cause>, now: &mut Now) -> bool {
    let (act, what) = (Act::ForgetProducer, rule.anomaly().name());
    cause.map(|cause| now.exempt(Exemption { act, cause, what, record: None })).is_some()
}
