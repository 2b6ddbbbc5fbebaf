//! Reports `false-out-of-range` for a consumer that lost a position inside the log.
//!
//! Every position comes from a record that was read, a committed offset or a broker's lookup, so it
//! was inside the log once. It can leave the log only if the log start offset passes it, the topic
//! is deleted, or committed records are lost. Each of those needs a permission. So does a deposed
//! leader, which only a client that has not yet read from its successor can mistake for the leader.
//!
//! The exception is offset 0, where a group without a committed offset starts. It is out of range in
//! an existing topic whose log started later before the run wrote to it.
//!
//! Without a permission, the error is a violation if the leader later reported offsets around every
//! position, and no fault was recent. Otherwise the verdict is unknown, unless the probes show that an
//! election has just dropped committed offsets below the position. That explains the error, and
//! `visibility` reports the election.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::client_error::ErrorCode;
use history::{At, History, LogBoundsValue, NameId, Sent};

use super::positions::FailedPoll;
use crate::checks::findings::Findings;
use crate::model::capabilities::is_unmanaged;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Permission};
use crate::model::removal::Removal;
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind::FalseOutOfRange;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::sentence::Sentence;

/// The time after a fault in which a client may still be served from outdated metadata.
const RECENT_NS: u64 = 30_000_000_000;

pub(super) fn check(
    orders: &Orders<'_>,
    history: &History,
    polls: &[FailedPoll<'_>],
    findings: &mut Findings,
) {
    if polls.is_empty() {
        return;
    }
    let mut removals: BTreeMap<NameId, Removal> = BTreeMap::new();
    let last_bounds: BTreeMap<&str, _> =
        history.log_bounds.iter().map(|event| (event.value.partition.as_str(), event)).collect();
    let started_later: BTreeSet<&str> = (last_bounds.iter())
        .filter(|(name, bounds)| predates_run(history, name, bounds.value.log_start))
        .map(|(name, _)| *name)
        .collect();
    let elections = dropping_elections(history);
    for poll in polls {
        if poll.positions.iter().any(|(partition, position)| {
            position.unwrap_or(0) == 0 && started_later.contains(history.key(*partition))
        }) {
            continue;
        }
        for partition in poll.positions.keys() {
            if let Some(log) = history.logs.get(*partition as usize) {
                let name = history.key(*partition);
                removals.entry(*partition).or_insert_with(|| orders.removal(name, log));
            }
        }
        if let Some(permission) = permission(orders, history, &removals, poll) {
            findings.waive(permission, FalseOutOfRange);
            continue;
        }
        let now_ns = poll.op.completed_ns;
        // A position may be above every sample of the old leader.
        let was_dropped = |(key, position): (&NameId, &Option<i64>)| {
            elections.get(history.key(*key)).into_iter().flatten().any(|(seen_ns, start)| {
                seen_ns.abs_diff(now_ns) <= RECENT_NS && position.is_none_or(|it| *start < it)
            })
        };
        if poll.positions.iter().any(was_dropped) {
            continue;
        }
        let mut faults = history.faults().possible();
        let recent = faults.find(|fault| fault.overlaps(now_ns.saturating_sub(RECENT_NS), now_ns));
        // Without its message, this code may also mean that the consumer failed to find its start.
        let may_lack_start =
            poll.code == Some(ErrorCode::PositionLost) && poll.has_unknown_position();
        if may_lack_start && recent.is_some() && poll.positions.values().all(Option::is_none) {
            continue;
        }
        let doubt = match (recent, bounds_around(history, &last_bounds, poll)) {
            _ if may_lack_start => "it may have failed to look up its first offset".into(),
            _ if is_unmanaged(history) => "the history does not show all faults".into(),
            (Some(fault), _) => Sentence::new(format!("it follows the {} fault at ", fault.name))
                .cite(fault.requested.index),
            (None, None) => "no later log offsets are known to surround it".into(),
            (None, Some(bounds)) => {
                findings.add(FalseOutOfRange, Validity::False, || {
                    let offsets = poll.positions.values().flatten().copied();
                    poll.example("lost a position inside the log").offsets(offsets).lines(bounds)
                });
                continue;
            }
        };
        let origin = if recent.is_some() { GapOrigin::Test } else { GapOrigin::Unexplained };
        let reason = poll.describe("lost its position, although no record may have been removed");
        findings.inconclusive_due_to(
            origin,
            "consumers.keep-position",
            Class::Safety,
            reason.then("; ").then(doubt),
        );
    }
}

/// Returns, by partition, when each leader was first seen that started its epoch below the high
/// watermark of its predecessor, and that start.
fn dropping_elections(history: &History) -> BTreeMap<&str, Vec<(u64, i64)>> {
    let (mut leaders, mut found) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for new in history.probes.iter().filter(|it| it.leads) {
        let Some(old) = leaders.insert(new.key, new) else { continue };
        if let Some(&(epoch, start)) = new.epochs.last()
            && new.topic_id == old.topic_id
            && epoch == new.state.leader_epoch
            && epoch > old.state.leader_epoch
            && start < old.state.high_watermark
        {
            found.entry(history.probed.get(new.key)).or_default().push((new.answered_ns, start));
        }
    }
    found
}

/// Returns true if `log_start` is above 0, although every record that the run wrote is still there.
fn predates_run(history: &History, partition: &str, log_start: i64) -> bool {
    let log = history.names.find(partition).and_then(|id| history.logs.get(id as usize));
    let offsets = log.into_iter().flat_map(|log| &log.sends).filter_map(Sent::offset);
    log_start > 0 && offsets.min().is_some_and(|first| first >= log_start)
}

/// Returns the permission under which one of the poll's positions may have been out of range.
fn permission<'a>(
    orders: &'a Orders<'_>,
    history: &History,
    removals: &'a BTreeMap<NameId, Removal>,
    poll: &FailedPoll<'_>,
) -> Option<&'a Arc<Permission>> {
    let now_ns = poll.op.completed_ns;
    let removed = poll.positions.iter().find_map(|(partition, position)| {
        let removal = removals.get(partition)?;
        let prefix = || removal.permission(position.unwrap_or(0), None, now_ns);
        removal.topic_deletion.as_ref().or_else(prefix)
    });
    // A config that allows unclean elections causes none by itself.
    let follows_fault = history.faults().possible().any(|fault| fault.overlaps(0, now_ns));
    let truncated = || poll.truncation(orders).filter(|_| follows_fault);
    let deposed =
        || poll.permission(orders, Act::LeadWhileDeposed).filter(|_| poll.has_unknown_position());
    removed.or_else(truncated).or_else(deposed)
}

/// Returns the indices of later `log-bounds` events whose offsets surround all of the poll's
/// positions. An unknown position may be as low as 0.
fn bounds_around(
    history: &History,
    last_bounds: &BTreeMap<&str, &At<LogBoundsValue>>,
    poll: &FailedPoll<'_>,
) -> Option<Vec<u32>> {
    let surrounding = poll.positions.iter().map(|(partition, position)| {
        let At { index, value: bounds, .. } = last_bounds.get(history.key(*partition))?;
        let is_inside = (bounds.log_start..=bounds.high_watermark).contains(&position.unwrap_or(0));
        u32::try_from(*index)
            .ok()
            .filter(|_| is_inside && bounds.requested_ns > poll.op.completed_ns)
    });
    surrounding.collect::<Option<Vec<_>>>().filter(|indices| !indices.is_empty())
}
