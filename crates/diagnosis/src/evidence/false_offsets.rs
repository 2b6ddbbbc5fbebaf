//! Finds a Produce response whose offset cannot be that of its record.
//!
//! The course of a lost record is traced by its offset. A broker that reports wrong offsets would
//! make each of them look like a record that the next election dropped.
//!
//! Two things show that, whatever the elections were:
//!
//! - An offset was acknowledged for more records than there were leader epochs.
//! - In the first epoch, a record's offset is not between the log ends of the probes before its
//!   send and after its response. No deposed leader can have acknowledged it then.

use checkers::model::replicas::ReplicatedLog;
use history::{History, KeyLog, Outcome};
use rustc_hash::FxHashMap;

pub(super) fn has_false_offset(history: &History, log: &ReplicatedLog<'_>) -> bool {
    let id = log.client_name.and_then(|name| history.names.find(name));
    id.and_then(|id| history.logs.get(id as usize)).is_some_and(|operations| {
        is_assigned_too_often(history, log, operations) || is_outside_log(history, log, operations)
    })
}

fn is_assigned_too_often(history: &History, log: &ReplicatedLog<'_>, operations: &KeyLog) -> bool {
    let Some(last_epoch) = log.probes.iter().map(|it| it.state.leader_epoch).max() else {
        return false;
    };
    let mut counts = FxHashMap::<i64, i32>::default();
    let acknowledged =
        operations.sends.iter().filter(|it| history.op(it.op).outcome == Outcome::Ok);
    acknowledged.filter_map(history::Sent::offset).any(|offset| {
        let count = counts.entry(offset).or_default();
        *count += 1;
        *count - 1 > last_epoch
    })
}

fn is_outside_log(history: &History, log: &ReplicatedLog<'_>, operations: &KeyLog) -> bool {
    let Some(first) = log.probes.iter().find(|it| it.leads) else { return false };
    let is_first = |epoch| epoch == first.state.leader_epoch;
    let own = log.probes.iter().filter(|it| it.node == first.node).skip_while(|it| !it.leads);
    let own: Vec<_> = own.take_while(|it| it.leads && is_first(it.state.leader_epoch)).collect();
    operations.sends.iter().any(|sent| {
        let op = history.op(sent.op);
        let before = own[..own.partition_point(|it| it.answered_ns < op.invoked_ns)].last();
        let after = own.get(own.partition_point(|it| it.asked_ns <= op.completed_ns));
        let offset = sent.offset().filter(|_| op.outcome == Outcome::Ok);
        offset.zip(after).is_some_and(|(offset, after)| {
            let lowest = before.map_or(0, |it| it.state.log_end);
            !(lowest..after.state.log_end).contains(&offset)
                && log.leadership.latest_at(op.completed_ns).is_some_and(is_first)
        })
    })
}
