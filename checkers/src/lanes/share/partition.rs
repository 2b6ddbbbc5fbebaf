//! The delivery state of each record in one partition of a share group.

use std::collections::BTreeMap;

use history::lane::{AckType, AcquiredRecord, ShareDelivery};

use crate::lanes::log::{Log, Origin, Topic};
use crate::lanes::rules::broken::{Now, Subject};
use crate::lanes::rules::conditions::Conditions;
use crate::lanes::rules::rule::Rule;
use crate::lanes::topic::cleanup_configs::CleanupConfigs;
use crate::lanes::transactions::{Transactions, TxnState};
use crate::model::permissions::{Act, Size};

/// The members that use a client library, whose fetches the history does not show.
#[derive(Default)]
pub(super) struct Library {
    pub(super) members: u8,
    pub(super) closes_ns: Vec<u64>,
}

/// The isolation levels that a group may have had.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    Either,
}

/// Everything besides its own events that determines what a partition may do.
pub(super) struct Terms<'a> {
    pub(super) partition: i32,
    pub(super) log: Option<&'a Log>,
    pub(super) configs: CleanupConfigs,
    pub(super) transactions: &'a Transactions,
    pub(super) conditions: Conditions<'a>,
    pub(super) library: &'a Library,
    /// The lowest and highest delivery limit, and the shortest lock, that may have applied.
    pub(super) limits: (i64, i64),
    pub(super) lock_ms: i64,
    /// The initial start offset, if the configs determine it.
    pub(super) first: Option<i64>,
    pub(super) isolation: Isolation,
    /// A reset may take effect at any time.
    pub(super) is_uncertain: bool,
    /// No permission, reassignment or error suggests that the leader or a coordinator has moved.
    pub(super) is_calm: bool,
}

impl Terms<'_> {
    fn origin(&self, offset: i64, id: u32, now: &Now) -> Option<Origin> {
        let topic = Topic { configs: &self.configs, transactions: self.transactions };
        self.log?.origin((offset, id), topic, now)
    }

    fn describe(&self, offset: i64, problem: &str) -> String {
        format!("the record at offset {offset} of partition {} {problem}", self.partition)
    }

    /// Returns how often libraries may have acquired a record without returning it. Each member may
    /// have it in its buffer, and may lose one response to each rebalance and others by permission.
    fn hidden_deliveries(&self, origin: Origin, now: &Now) -> i64 {
        if self.library.members == 0 {
            return 0;
        }
        let age_ms = now.wall_ms.abs_diff(origin.wall_ms);
        let since_ns = now.time_ns.saturating_sub(age_ms.saturating_mul(1_000_000));
        let mut occasions = 1 + self.library.closes_ns.iter().filter(|it| **it >= since_ns).count();
        for permission in self.conditions.permitting(Act::LoseResponse, since_ns, now.time_ns) {
            let responses = if permission.size == Size::OneResponse { 1 } else { usize::MAX };
            occasions = occasions.saturating_add(responses);
        }
        i64::from(i32::try_from(occasions).unwrap_or(i32::MAX)) * i64::from(self.library.members)
    }
}

/// A delivery of a record whose lock had not expired.
pub(super) struct Conflict {
    pub(super) index: u64,
    pub(super) text: String,
}

#[derive(Clone, Copy)]
struct Lock {
    session: u32,
    leader_epoch: i32,
    /// The earliest time of the acquisition or renewal.
    since_ns: u64,
    count: i16,
    index: u64,
}

#[derive(Clone, Copy, Default)]
struct Record {
    id: u32,
    max_count: i16,
    /// A member has tried to accept or reject it.
    may_be_done: bool,
    /// The time and index at which a broker confirmed that.
    done: Option<(u64, u64)>,
    /// The delivery count and index of the last confirmed release.
    released: Option<(i16, u64)>,
}

#[derive(Default)]
pub(super) struct SharePartition {
    records: BTreeMap<i64, Record>,
    locks: BTreeMap<i64, Lock>,
    /// For each fetch that may have acquired records without returning them, the index of its
    /// response, or `u64::MAX` if it had none.
    lost_fetches: Vec<u64>,
    /// For each leader epoch, the index of the last Produce request that it is known to have served.
    epochs: BTreeMap<i32, u64>,
    was_reset: bool,
    /// The offset and index of the reset that is in effect, and of the highest start offset.
    altered: Option<(i64, u64)>,
    start: Option<(i64, u64)>,
    /// The offset from which the group must deliver every record.
    first: Option<i64>,
}

impl SharePartition {
    /// Returns the conflicts, each with the session that held the lock.
    pub(super) fn deliver(
        &mut self,
        delivery: &ShareDelivery,
        terms: &Terms<'_>,
        now: &mut Now,
    ) -> Vec<(u32, Conflict)> {
        let mut conflicts = Vec::new();
        for &record in &delivery.records {
            let AcquiredRecord { offset, id, count, .. } = record;
            let Some(origin) = check_content(record, delivery, terms, now) else { continue };
            let latest = self.epochs.entry(record.epoch).or_default();
            *latest = origin.index.max(*latest);
            if !terms.is_uncertain {
                self.check_state(record, origin, delivery, terms, now);
                conflicts.extend(self.lock(record, delivery, terms, now));
            }
            let state = self.records.entry(offset).or_insert(Record { id, ..Record::default() });
            state.max_count = count.max(state.max_count);
        }
        conflicts
    }

    fn check_state(
        &self,
        AcquiredRecord { offset, epoch, count, .. }: AcquiredRecord,
        origin: Origin,
        &ShareDelivery { sent_ns, leader, .. }: &ShareDelivery,
        terms: &Terms<'_>,
        now: &mut Now,
    ) {
        let state = self.records.get(&offset).copied().unwrap_or_default();
        let is_wire = terms.library.members == 0;
        // A library may fetch from a deposed leader. None that has the record can have missed its
        // acknowledgement if the leader that wrote it was still accepting writes afterwards. Only
        // the lane's own fetches have a `leader`.
        let is_fresh = is_wire || leader.is_some() || terms.is_calm;
        let is_current = |index| is_fresh || self.epochs.get(&epoch) > Some(&index);
        let max_count = i64::from(state.max_count) + self.lost_deliveries(origin) + 1;
        // A record that one replica has removed is acquired there as a gap.
        let has_jumped = is_wire && !origin.may_be_removed && i64::from(count) > max_count;
        let (rule, earlier, problem) = match (state.done, self.altered, state.released) {
            (Some((done_ns, index)), ..) if done_ns <= sent_ns && is_current(index) => {
                (Rule::ShareRedelivered, Some(index), "after its acknowledgement".to_owned())
            }
            // A leader keeps the state from before a reset while any old connection is open.
            (_, Some((start, index)), _) if offset < start && terms.is_calm => {
                (Rule::ShareStartRegressed, Some(index), format!("after a reset to {start}"))
            }
            (.., Some((last, index))) if count <= last => {
                (Rule::ShareCountRegressed, Some(index), format!("after a release at count {last}"))
            }
            _ if i64::from(count) > terms.limits.1 => {
                (Rule::ShareWrongCount, None, format!("despite a limit of {}", terms.limits.1))
            }
            _ if count < 1 || has_jumped => {
                (Rule::ShareWrongCount, None, format!("instead of 1 to {max_count}"))
            }
            _ => return,
        };
        let problem = format!("was delivered to the share group with count {count} {problem}");
        now.report_on(origin.subject, rule, earlier, terms.describe(offset, &problem));
    }

    fn lock(
        &mut self,
        AcquiredRecord { offset, count, .. }: AcquiredRecord,
        delivery: &ShareDelivery,
        terms: &Terms<'_>,
        now: &Now,
    ) -> Option<(u32, Conflict)> {
        let &ShareDelivery { session, sent_ns: since_ns, leader, .. } = delivery;
        let held = self.locks.remove(&offset);
        let (leader_epoch, index) = (leader?.0, now.index);
        self.locks.insert(offset, Lock { session, leader_epoch, since_ns, count, index });
        let held = held.filter(|it| it.leader_epoch == leader_epoch)?;
        let age_ms = now.time_ns.saturating_sub(held.since_ns) / 1_000_000;
        let may_expire =
            now.may_have_elapsed(now.wall_ms.saturating_sub_unsigned(age_ms), terms.lock_ms);
        // A leader that the share coordinator has fenced reloads its state, without the locks.
        let may_reload = count <= held.count && (self.was_reset || !terms.is_calm);
        (!may_expire && !may_reload).then(|| {
            let problem = format!(
                "was delivered to the share group again at index {index}, {age_ms} ms into a lock of {} ms",
                terms.lock_ms
            );
            (held.session, Conflict { index: held.index, text: terms.describe(offset, &problem) })
        })
    }

    /// The fetch may have acquired the records that were sent before the index `acquires_until`.
    pub(super) fn fail_fetch(&mut self, acquires_until: Option<u64>) {
        self.lost_fetches.extend(acquires_until);
        self.locks.clear();
    }

    fn lost_deliveries(&self, origin: Origin) -> i64 {
        self.lost_fetches.iter().map(|until| i64::from(origin.index < *until)).sum()
    }

    pub(super) fn acknowledge(
        &mut self,
        (session, sent_ns): (u32, u64),
        offsets: &[(i64, AckType)],
        is_confirmed: bool,
        terms: &Terms<'_>,
        now: &Now,
    ) {
        for &(offset, kind) in offsets {
            let Some(mut state) = self.records.get(&offset).copied() else { continue };
            // A leader confirms anything below its start offset, which it may never store.
            let may_be_passed = |it| self.may_skip(state, it, terms, now);
            let is_durable = is_confirmed
                && (terms.is_calm
                    || !terms.origin(offset, state.id, now).is_none_or(may_be_passed));
            let lock = self.locks.get_mut(&offset).filter(|it| it.session == session);
            let is_holder = lock.is_some();
            match (kind, lock) {
                (AckType::Accept | AckType::Reject, _) => {
                    state.may_be_done = true;
                    state.done = state.done.or(is_durable.then_some((now.time_ns, now.index)));
                }
                (AckType::Release, Some(lock)) if is_durable => {
                    state.released = Some((lock.count, now.index));
                }
                (AckType::Renew, Some(lock)) => lock.since_ns = sent_ns,
                _ => {}
            }
            if is_holder && kind != AckType::Renew {
                self.locks.remove(&offset);
            }
            self.records.insert(offset, state);
        }
        if !is_confirmed {
            self.locks.clear();
        }
    }

    /// Returns true if the start offset may pass a record that no member has acknowledged.
    fn may_skip(&self, state: Record, origin: Origin, terms: &Terms<'_>, now: &Now) -> bool {
        let unseen = self.lost_deliveries(origin) + terms.hidden_deliveries(origin, now);
        let may_filter = terms.isolation != Isolation::ReadUncommitted;
        origin.may_be_removed
            || (may_filter && origin.txn != Some(TxnState::Committed))
            || i64::from(state.max_count) + unseen >= terms.limits.0
    }

    /// Discards all state but the delivery counts, which a leader may still have in its cache.
    pub(super) fn reset(&mut self, start: Option<(i64, u64)>) {
        for state in self.records.values_mut() {
            (state.may_be_done, state.done, state.released) = (false, None, None);
        }
        self.locks.clear();
        (self.altered, self.start, self.first) = (start, start, start.map(|it| it.0));
        self.was_reset = true;
    }

    pub(super) fn check_start(&mut self, start: i64, terms: &Terms<'_>, now: &mut Now) {
        let committed = || terms.log.into_iter().flat_map(Log::committed_ids);
        for (offset, id) in committed() {
            if let Some(received) = self.records.get(&offset).filter(|it| it.id != id) {
                let text = terms.describe(offset, "is not the one that the share group received");
                now.report_on(
                    Subject::record(received.id, offset),
                    Rule::VanishedRecord,
                    None,
                    text,
                );
            }
        }
        // A deposed share coordinator returns an old offset, which may even predate a reset.
        let is_current = terms.is_calm || now.is_closing;
        if terms.is_uncertain || (self.was_reset && !is_current) {
            return;
        }
        if let Some((known, index)) = self.start.filter(|it| is_current && start < it.0) {
            let text = format!(
                "the share group's start offset of partition {} fell from {known} to {start}",
                terms.partition
            );
            now.report(Rule::ShareStartRegressed, Some(index), text);
        }
        if start < 0 {
            return;
        }
        self.start = self.start.max(Some((start, now.index)));
        let first = *self.first.get_or_insert(terms.first.unwrap_or(start));
        for (offset, id) in committed().filter(|it| (first..start).contains(&it.0)) {
            let state = self.records.get(&offset).copied().unwrap_or_default();
            if !state.may_be_done
                && let Some(origin) = terms.origin(offset, id, now)
                && !self.may_skip(state, origin, terms, now)
            {
                let problem = format!(
                    "is below the share group's start offset {start}, although no member accepted \
                     or rejected it, and its delivery count is {} of {}",
                    state.max_count, terms.limits.0
                );
                now.report_on(
                    origin.subject,
                    Rule::ShareSkipped,
                    Some(origin.index),
                    terms.describe(offset, &problem),
                );
            }
        }
    }
}

/// Checks that a record was sent and may be visible.
fn check_content(
    AcquiredRecord { offset, id, digest, .. }: AcquiredRecord,
    delivery: &ShareDelivery,
    terms: &Terms<'_>,
    now: &mut Now,
) -> Option<Origin> {
    let origin = terms.origin(offset, id, now);
    let (rule, problem) = match origin {
        None => (Rule::ForeignRecord, "was never sent to that log"),
        Some(it) if it.digest != digest => (Rule::AlteredRecord, "differs from what was sent"),
        _ if delivery.leader.is_some_and(|(_, end)| offset >= end) => {
            (Rule::AboveHighWatermark, "is not below the high watermark")
        }
        Some(Origin { txn: Some(TxnState::Open | TxnState::Aborted), .. })
            if terms.isolation == Isolation::ReadCommitted =>
        {
            (Rule::UncommittedRecord, "its transaction did not commit")
        }
        _ => return origin,
    };
    let text = terms.describe(offset, &format!("was delivered to the share group, but {problem}"));
    let subject = origin.map_or_else(Subject::default, |it| it.subject);
    let subject = subject.inexcusable_if(rule != Rule::UncommittedRecord);
    now.report_on(subject, rule, origin.map(|it| it.index), text);
    origin
}
