//! Makes liveness unknown if the workload's clients had stopped, and were not just lagging.
//!
//! Earlier releases recorded no `library-closing` events, and their workloads may have ended at any
//! lag.
//!
//! The *blocked send* of a partition is the first that its producers or consumers never got past:
//! neither it nor a later send was acknowledged, or neither it nor a later record was consumed. It
//! shows a stall if the workload went on for [`MIN_STALL_NS`], and the clients kept trying for some
//! time of a *calm* period, which has no fault:
//!
//! - for [`MIN_WAIT_NS`] if they were working in that period, or no fault preceded it;
//! - otherwise for [`MIN_RECOVERY_NS`], because they may have been reconnecting.
//!
//! A consumer was trying if it had the partition for that long while further sends to it were
//! acknowledged, and then polled without receiving any record. One that has a backlog does not count.
//!
//! Scenarios may expect sends to fail, an open transaction blocks consumers, and `acks=0` has no
//! acknowledgements. Such runs have no stalls.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::{Change, History, KeyLog, NameId, Operation, Outcome};
use history::{ClientRole, Unrecorded};

use crate::checks::checker::{Checker, overall};
use crate::checks::coverage::libraries::{check_id, is_finished, separate_library, summary};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::SETTLE_NS;
use crate::model::starvation;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

const SECOND_NS: u64 = 1_000_000_000;
/// Longer than a rebalance or a request timeout interrupts a working client.
const MIN_STALL_NS: u64 = 5 * SECOND_NS;
/// Longer than a working client lingers, waits for a fetch or backs off.
const MIN_WAIT_NS: u64 = SECOND_NS;
const MIN_RECOVERY_NS: u64 = SETTLE_NS;

pub(crate) const CHECKER: Checker = overall("libraries", &[], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    if is_finished(history) && history.omits(Unrecorded::LibraryClosings) {
        check_stalls(history, ClientRole::Producer, findings);
        check_stalls(history, ClientRole::Consumer, findings);
    }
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

struct Stall<'a> {
    partition: &'a str,
    /// The blocked send.
    send: &'a Operation,
    /// The time from that send to the end of the workload.
    duration_ns: u64,
}

/// Returns the stalls of the clients with `role`, by partition name.
fn stalls(history: &History, role: ClientRole) -> Vec<Stall<'_>> {
    let Some(workload) = Workload::of(history) else { return Vec::new() };
    let logs = (0..).zip(&history.logs);
    let logs = logs.filter(|(key, _)| !history.deleted.contains(history.key(*key)));
    let blocked: BTreeMap<NameId, &Operation> = match role {
        ClientRole::Producer => {
            logs.filter_map(|(key, log)| Some((key, workload.unacknowledged(log)?))).collect()
        }
        ClientRole::Consumer => workload
            .awaited(&logs.filter_map(|(key, log)| Some((key, workload.backlog(log)?))).collect()),
    };
    let stalls = blocked.into_iter().map(|(key, send)| Stall {
        partition: history.key(key),
        send,
        duration_ns: workload.end_ns.saturating_sub(send.invoked_ns),
    });
    let mut stalls: Vec<_> = stalls.collect();
    stalls.sort_by_key(|stall| stall.partition);
    stalls
}

/// The acknowledged records of a partition beyond all that its consumers received.
struct Backlog<'a> {
    /// In the order of their acknowledgements. Not empty.
    sends: Vec<&'a Operation>,
    /// When a consumer last received a record that none had received before.
    progress_ns: Option<u64>,
}

struct Workload<'a> {
    history: &'a History,
    /// The time of its last scheduled operation. The rig's own client starts later.
    end_ns: u64,
    /// In order.
    calm: Vec<Range<u64>>,
}

impl<'a> Workload<'a> {
    fn of(history: &'a History) -> Option<Self> {
        if !history.plan.as_ref()?["scenario"].is_null()
            || history.transactions.is_recorded()
            || history.run_config.as_ref()?.acks == "0"
        {
            return None;
        }
        let scheduled = history.operations.iter().filter(|op| op.wanted_ns < op.invoked_ns);
        let end_ns = scheduled.map(|op| op.invoked_ns).max()?;
        let (mut calm, mut since_ns) = (Vec::new(), 0);
        for fault in history.faults().possible() {
            calm.push(since_ns..fault.requested.time_ns.min(end_ns));
            since_ns = since_ns.max(fault.end().time_ns);
        }
        calm.push(since_ns..end_ns);
        calm.retain(|period| !period.is_empty());
        Some(Self { history, end_ns, calm })
    }

    fn calm_at(&self, time_ns: u64) -> Option<&Range<u64>> {
        let period = self.calm.get(self.calm.partition_point(|it| it.end <= time_ns))?;
        period.contains(&time_ns).then_some(period)
    }

    /// Returns true if `waiting`, within the calm `period`, is too long for a working client.
    fn is_overdue(
        &self,
        waiting: Range<u64>,
        period: &Range<u64>,
        progress_ns: Option<u64>,
    ) -> bool {
        let was_working = progress_ns.unwrap_or(0) >= period.start;
        let min_ns = if was_working { MIN_WAIT_NS } else { MIN_RECOVERY_NS };
        waiting.end.saturating_sub(waiting.start) >= min_ns
            && !starvation::stalled(self.history, &waiting)
    }

    fn outlasts(&self, send: &Operation) -> bool {
        self.end_ns.saturating_sub(send.invoked_ns) >= MIN_STALL_NS
    }

    /// Iterates over the workload's sends to `log` with their offsets, in completion order.
    fn sends(&self, log: &'a KeyLog) -> impl Iterator<Item = (Option<i64>, &'a Operation)> {
        let sends = log.sends.iter().map(|sent| (sent.offset(), self.history.op(sent.op)));
        sends.filter(|(_, op)| op.invoked_ns <= self.end_ns)
    }

    /// Returns the producers' blocked send, if it shows a stall.
    fn unacknowledged(&self, log: &'a KeyLog) -> Option<&'a Operation> {
        let sends = || self.sends(log).map(|(_, op)| op);
        let progress_ns =
            sends().filter(|op| op.outcome == Outcome::Ok).map(|op| op.completed_ns).max();
        let later = || sends().filter(|op| Some(op.invoked_ns) > progress_ns);
        let first = later().min_by_key(|op| op.invoked).filter(|first| self.outlasts(first))?;
        let is_overdue = later().any(|send| {
            self.calm_at(send.invoked_ns).is_some_and(|period| {
                let waiting = first.invoked_ns.max(period.start)..send.invoked_ns;
                self.is_overdue(waiting, period, progress_ns)
            })
        });
        is_overdue.then_some(first)
    }

    fn backlog(&self, log: &'a KeyLog) -> Option<Backlog<'a>> {
        let (mut highest, mut progress_ns) = (None, None);
        for batch in &log.batches {
            let poll = self.history.op(batch.op);
            let last = log.id_ranges(batch).last().map(|run| log.records[run.end as usize - 1].0);
            if poll.invoked_ns <= self.end_ns && last > highest {
                (highest, progress_ns) = (last, Some(poll.completed_ns));
            }
        }
        let unread =
            self.sends(log).filter(|(offset, op)| op.outcome == Outcome::Ok && *offset > highest);
        let sends: Vec<_> = unread.map(|(_, op)| op).collect();
        self.outlasts(sends.first()?).then_some(Backlog { sends, progress_ns })
    }

    /// Returns the blocked send of each of the `backlogs` that shows a stall.
    fn awaited(&self, backlogs: &BTreeMap<NameId, Backlog<'a>>) -> BTreeMap<NameId, &'a Operation> {
        let (history, mut blocked) = (self.history, BTreeMap::new());
        let Some(poll) = history.functions.find("poll").filter(|_| !backlogs.is_empty()) else {
            return blocked;
        };
        let batches = history.logs.iter().flat_map(|log| &log.batches);
        let with_records: BTreeSet<_> = batches.map(|batch| batch.op).collect();
        // For each process: its remaining assignment changes, and since when it has each partition.
        let setups = history.setups.iter();
        let mut consumers: BTreeMap<_, _> = setups
            .map(|(process, all)| (*process, (all.iter().peekable(), BTreeMap::new())))
            .collect();
        for (id, op) in (0..).zip(&history.operations) {
            let Some((setups, owned)) = consumers.get_mut(&op.process) else { continue };
            while let Some(setup) = setups.next_if(|setup| setup.op <= id) {
                reassign(owned, &setup.change, op.completed_ns);
            }
            if op.function != poll || op.outcome != Outcome::Ok || with_records.contains(&id) {
                continue;
            }
            let Some(period) = self.calm_at(op.invoked_ns) else { continue };
            for (key, owned_ns) in &*owned {
                let Some(Backlog { sends, progress_ns }) = backlogs.get(key) else { continue };
                let position = |time_ns| sends.partition_point(|it| it.completed_ns < time_ns);
                let meanwhile = position(period.start.max(*owned_ns))..position(op.invoked_ns);
                if let Some([first, .., last]) = sends.get(meanwhile)
                    && self.is_overdue(first.completed_ns..last.completed_ns, period, *progress_ns)
                {
                    blocked.insert(*key, sends[0]);
                }
            }
        }
        blocked
    }
}

/// Updates the partitions that a consumer has, each with the time of its assignment.
fn reassign(owned: &mut BTreeMap<NameId, u64>, change: &Change, time_ns: u64) {
    match change {
        Change::Assign { keys, .. } => *owned = keys.iter().map(|key| (*key, time_ns)).collect(),
        // A partition is listed once per assignment or revocation.
        Change::Rebalance { keys } => {
            for key in keys {
                if owned.remove(key).is_none() {
                    owned.insert(*key, time_ns);
                }
            }
        }
        Change::Subscribe { .. } => owned.values_mut().for_each(|since_ns| *since_ns = time_ns),
        Change::Crash => owned.clear(),
    }
}
