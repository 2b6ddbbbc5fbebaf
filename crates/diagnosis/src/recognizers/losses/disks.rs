//! Attributes a loss to the disk of the new leader, or to its log recovery.

use history::Effect;
use history::METADATA_PARTITION;

use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::course::{Course, Dropped};
use crate::evidence::faults::{DISK_DAMAGE, broker_on};
use crate::finding::{Basis, Conclusion};
use crate::recognizers::replication::crashes::SurvivableCrash;
use crate::recognizers::replication::elections::{may_be_unclean, precedes_disk};

/// Returns false if the timeline shows that the records survived or never reached the new leader,
/// if an unclean election would explain their loss as well, or if the cluster may have had to
/// survive the fault.
fn is_left_to_disk(case: &Case) -> bool {
    match &case.course {
        Course::Kept => false,
        _ if SurvivableCrash::of(case).is_some() => false,
        Course::Dropped(dropped) => {
            !may_be_unclean(case, dropped)
                && !precedes_disk(case)
                && (dropped.by.decided.is_some() || needed_no_join(case, dropped))
        }
        Course::Unknown => case.probes.is_empty() || case.allows_unclean_election() != Some(true),
    }
}

/// Returns false if the new leader can have joined the ISR with its damaged log, for all that the
/// samples show.
fn needed_no_join(case: &Case, dropped: &Dropped<'_>) -> bool {
    let Case { history, probes, failover, .. } = case;
    let damage = |node| case.faults_on(Some(node), DISK_DAMAGE).last();
    let was_member = || {
        let node = failover.new_leader.as_deref()?;
        let (id, damaged) = (broker_on(history, node)?, damage(node)?);
        dropped.holders().find(|it| {
            it.leads
                && it.index < damaged.heal_requested.map_or(u64::MAX, |it| it.index)
                && it.state.high_watermark > dropped.offset
                && it.state.isr.contains(&id)
        })
    };
    (failover.new_leader.is_some() && failover.new_leader == dropped.held.leader)
        || probes.iter().all(|it| damage(history.probed.get(it.node)).is_some())
        || was_member().is_some()
}

pub(super) fn disk_lost_records(loss_case: &Case) -> Option<Conclusion> {
    let node = loss_case.failover.new_leader.as_deref();
    let fault = loss_case
        .faults_on(node, DISK_DAMAGE)
        .last()
        .filter(|_| loss_case.must_have_had_records() && is_left_to_disk(loss_case))?;
    let cause = if fault.has_any(&[Effect::UnsyncedDataLoss]) {
        Cause::DiskUnsyncedDataLost
    } else {
        Cause::DiskReplacedOrCorrupted
    };
    let (basis, verb) = if loss_case.failover.had_records {
        (Basis::Observed, "removed")
    } else {
        (Basis::Inferred, "appears to have removed")
    };
    let text = format!(
        "The `{}` fault {verb} {} from the disk of {}{}.",
        fault.name,
        loss_case.records(),
        loss_case.new_leader(),
        if loss_case.failover.was_in_isr() == Some(true) {
            ", which was in the last known ISR"
        } else {
            ""
        },
    );
    let conclusion = Conclusion::new(cause, basis, text).stating(loss_case.outcome());
    Some(conclusion.citing([fault.injected().index]))
}

/// Attributes the election of a replica that never had the records to a voter that forgot the ISR.
pub(super) fn damaged_metadata_log(loss_case: &Case) -> Option<Conclusion> {
    let Case { faults, failover, loss, .. } = loss_case;
    failover.epoch.filter(|_| !failover.had_records)?;
    let fault = faults.iter().find(|it| {
        it.has_any(&[Effect::ReplicaCorruption])
            && it.targets.key.as_deref() == Some(METADATA_PARTITION)
            && (loss.first_sent_ns..loss_case.lost_by_ns()).contains(&it.injected().time_ns)
    })?;
    let text = format!(
        "A fault damaged the metadata log of {}, so the quorum appears to have forgotten that {} \
         lacked {}.",
        fault.nodes().join(", "),
        loss_case.new_leader(),
        loss_case.records(),
    );
    let conclusion = Conclusion::new(Cause::QuorumDamagedLog, Basis::Inferred, text);
    Some(conclusion.stating(loss_case.outcome()).citing([fault.injected().index]))
}

/// Attributes the loss to the disk of an eligible leader that logged a crash or an empty replica.
pub(crate) fn damaged_log(loss_case: &Case) -> Option<Conclusion> {
    let failover = &loss_case.failover;
    let is_torn = failover.damage.recovery.is_some();
    let is_empty = failover.damage.empty_log.is_some() && matches!(failover.epoch, Some((_, 0)));
    let is_implicated =
        loss_case.must_have_had_records() || ((is_torn || is_empty) && loss_case.loss.count == 0);
    if failover.was_ineligible() || !is_implicated {
        return None;
    }
    let (node, records, outcome) =
        (loss_case.new_leader(), loss_case.records(), loss_case.outcome());
    let (cause, index, event, reason) = match (failover.damage.empty_log, failover.damage.crash) {
        (Some(index), _) => (
            Cause::DiskReplacedOrCorrupted,
            index,
            "restarted without its replica",
            "Its disk appears to have been replaced or emptied",
        ),
        (None, crash) => (
            Cause::DiskUnsyncedDataLost,
            crash?,
            "recovered from an unclean shutdown",
            "Its host appears to have lost the data that was not yet flushed, as in a power loss",
        ),
    };
    let torn = if is_torn { " Log recovery found a corrupt segment." } else { "" };
    let text = format!("{node} {event} and was elected without {records}.{torn} {reason}.");
    Some(
        Conclusion::new(cause, Basis::Inferred, text)
            .stating(outcome)
            .citing([index])
            .citing(failover.damage.recovery),
    )
}

pub(crate) fn truncated_by_recovery(loss_case: &Case) -> Option<Conclusion> {
    let (records, outcome) = (loss_case.records(), loss_case.outcome());
    let node =
        loss_case.failover.new_leader.as_deref().filter(|_| loss_case.must_have_had_records())?;
    if let Some(index) = loss_case.failover.damage.recovery {
        let text = format!("Log recovery on {node} discarded {records}.");
        let conclusion = Conclusion::new(Cause::RecoveryTruncatedLog, Basis::Observed, text);
        return Some(conclusion.stating(outcome).citing([index]));
    }
    let fault =
        loss_case.faults_on(Some(node), &[Effect::DiskFull, Effect::DiskError]).find(|disk| {
            loss_case.faults_on(Some(node), &[Effect::Crash]).any(|crash| {
                // Recovery runs when the node starts, so the disk must still be failing then.
                let start = crash.heal_requested.unwrap_or_else(|| crash.end());
                let mut boots = loss_case.history.faults().boots();
                // A fault that waits for a call starts a crashed node itself.
                let call = disk.injection.iter().filter(|it| {
                    it.evidence.get(node).is_some_and(|it| it.at.is_some() && it.late_ms.is_none())
                });
                disk.overlaps(start.time_ns, crash.end().time_ns)
                    || call.map(|it| it.at.time_ns).any(|ns| crash.overlaps(ns, ns))
                    || boots.any(|boot| {
                        [crash, disk].iter().all(|it| it.overlaps(boot.time_ns, boot.time_ns))
                    })
            })
        })?;
    let text = format!(
        "{node} had crashed and its disk was failing (`{}`), so log recovery appears to have \
         discarded {records}.",
        fault.name
    );
    Some(
        Conclusion::new(Cause::RecoveryTruncatedAfterIoError, Basis::Inferred, text)
            .stating(outcome)
            .citing([fault.injected().index]),
    )
}
