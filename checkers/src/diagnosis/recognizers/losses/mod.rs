//! The rules that determine the cause of a loss.

pub(in crate::diagnosis) mod acks_one;
pub(in crate::diagnosis) mod clean_shutdowns;
pub(in crate::diagnosis) mod delayed_metadata;
pub(in crate::diagnosis) mod early_deletions;
pub(in crate::diagnosis) mod emptied_logs;
pub(in crate::diagnosis) mod holes;
pub(in crate::diagnosis) mod lane_losses;

use history::broker::{BrokerChange, Election};
use history::internal::{METADATA_PARTITION, original_topic, topic_of};
use history::{Effect, RetentionValue};

use self::acks_one::unreplicated;
use self::clean_shutdowns::{elected_without_log, interrupted_start};
use self::delayed_metadata::{delayed_expansion, unseen_min_isr};
use self::early_deletions::logged_deletion;
use self::emptied_logs::truncated_when_empty;
use self::holes::kept_by_recovery;
use super::anomalies::client::early_ack;
use super::anomalies::logged_causes::undated_segment;
use super::anomalies::transactions::hidden_records;
use crate::diagnosis::causes::Cause;
use crate::diagnosis::evidence::case::{Acks, Case, UNCLEAN_CONFIG};
use crate::diagnosis::evidence::failover::{Failover, Replication};
use crate::diagnosis::evidence::faults::{DISK_DAMAGE, Fault, STOPPING, broker_id, reassignments};
use crate::diagnosis::evidence::probes::recreated_name;
use crate::diagnosis::finding::facts::{Standing, Statement};
use crate::diagnosis::finding::{Basis, Conclusion};

/// The way in which lost records disappeared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::diagnosis) enum Mechanism {
    /// They are in the log, but consumers skip them.
    Skipped,
    /// The log start offset passed them.
    Deleted,
    /// One replica lacks them but has later offsets.
    Hole,
    /// They were replaced before the high watermark passed them.
    Uncommitted,
    /// A leader lacked them although they were committed, or the mechanism is unknown.
    Truncated,
    /// As `Truncated`, by a leader from outside the ISR.
    ElectedOutOfSync,
}

type Rule = fn(&Case) -> Option<Conclusion>;

/// The first rule that applies determines the cause.
const RULES: &[(Rule, Mechanism)] = &[
    (hidden_records, Mechanism::Skipped),
    (log_start_advanced, Mechanism::Deleted),
    (kept_by_recovery, Mechanism::Hole),
    (truncated_when_empty, Mechanism::Truncated),
    (early_ack, Mechanism::Truncated),
    (unclean_election, Mechanism::ElectedOutOfSync),
    (elected_without_log, Mechanism::Truncated),
    (interrupted_start, Mechanism::Truncated),
    (disk_lost_records, Mechanism::Truncated),
    (damaged_log, Mechanism::Truncated),
    (truncated_by_recovery, Mechanism::Truncated),
    (unreplicated, Mechanism::Uncommitted),
    (damaged_metadata_log, Mechanism::ElectedOutOfSync),
    (unseen_min_isr, Mechanism::ElectedOutOfSync),
    (delayed_expansion, Mechanism::ElectedOutOfSync),
    (exposed_early, Mechanism::Truncated),
    (lost_by_only_replica, Mechanism::Truncated),
    (elected_from_elr, Mechanism::ElectedOutOfSync),
    (elected_outside_isr, Mechanism::ElectedOutOfSync),
    (elected_from_isr, Mechanism::Truncated),
];

pub(in crate::diagnosis) fn conclude(loss_case: &Case) -> (Conclusion, Mechanism) {
    let found = RULES.iter().find_map(|(rule, mechanism)| Some((rule(loss_case)?, *mechanism)));
    let (conclusion, mechanism) =
        found.unwrap_or_else(|| (unexplained(loss_case), Mechanism::Truncated));
    let events = loss_case.loss.events.iter().chain(&loss_case.failover.events).copied();
    let conclusion = qualified(conclusion, &loss_case.failover).citing(events);
    // The cause follows the plan, so that a build with another default is not excused by it.
    let differing = loss_case.history.reported_configs.iter().filter(|it| it.value.differs());
    let facts = differing.map(|it| Statement::Config(it.value.clone()).citing([it.index]));
    (facts.fold(conclusion, Conclusion::stating), mechanism)
}

/// Marks an observed cause as inferred if a step of the leader change has no line in the logs.
pub(in crate::diagnosis) fn qualified(conclusion: Conclusion, failover: &Failover) -> Conclusion {
    match failover.unlogged {
        Some(step) if conclusion.basis == Basis::Observed => {
            let inferred = Conclusion { basis: Basis::Inferred, ..conclusion };
            inferred.adding(&format!("No line shows {step}."))
        }
        _ => conclusion,
    }
}

fn log_start_advanced(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, loss, .. } = loss_case;
    let (_, last) =
        loss.offsets.filter(|_| loss_case.failover.epoch.is_none() && loss.reused_by.is_none())?;
    let sampled = loss_case.probes.iter().map(|probe| (probe.index, probe.state.log_start));
    let bounds = history.log_bounds.iter().filter(|it| it.value.partition == loss.partition);
    let logged =
        loss_case.logs.of(loss.partition).iter().filter_map(|event| match event.value.change {
            BrokerChange::LogStart { offset, .. } => Some((event.index, offset)),
            _ => None,
        });
    let mut starts = sampled.chain(bounds.map(|it| (it.index, it.value.log_start))).chain(logged);
    let (index, start) = starts.find(|(_, start)| *start > last)?;
    if let Some(conclusion) = undated_segment(loss_case, last) {
        return Some(conclusion.citing([index]));
    }
    if let Some(conclusion) = logged_deletion(loss_case.logs, loss.partition, last) {
        return Some(conclusion.citing([index]));
    }
    let restart = restart_with_inherited_retention(loss_case, index);
    let cause = restart.map_or(Cause::LogStartOffsetAdvanced, |_| Cause::TopicInheritedConfigs);
    let advanced = Statement::LogStart { start, records: loss_case.records() }.citing([index]);
    let conclusion = Conclusion::new(cause, Basis::Inferred, "").stating(advanced);
    let Some(restart) = restart else { return Some(conclusion) };
    let text = "A deleted topic with the same name had a retention override, which the brokers \
                appear to have applied to the new topic after they restarted.";
    Some(conclusion.adding(text).citing([restart.injected().index]))
}

/// Returns a restart before event `index` that could apply the retention of a deleted topic with
/// the same name, if that retention was short enough to remove the records by then.
fn restart_with_inherited_retention<'a>(loss_case: &Case<'a>, index: u64) -> Option<&'a Fault> {
    let Case { history, loss, faults, probes, .. } = loss_case;
    let name = recreated_name(history, loss.partition)?;
    let (own, original) = (topic_of(loss.partition), topic_of(&name));
    let seen = probes.iter().find(|probe| probe.index >= index);
    let age_ms =
        seen.map_or(u64::MAX, |it| it.answered_ns.saturating_sub(loss.first_sent_ns)) / 1_000_000;
    let mut changes = history.retention.iter().zip(&history.retention_requests);
    let (_, changed) = changes.find(|(RetentionValue { topic, retention }, at)| {
        topic != own
            && (topic == original || original_topic(topic) == Some(original))
            && at.time_ns < loss.first_sent_ns
            && (retention.bytes.is_some() || retention.ms.is_some_and(|ms| ms <= age_ms))
    })?;
    let mut restarts = faults.iter().copied().filter(|fault| fault.has_any(STOPPING));
    restarts.rfind(|fault| *changed < fault.end() && fault.injected().index < index)
}

/// Attributes the loss to an unclean election if a broker logged one, or if the config allowed one
/// and the new leader was out of sync.
pub(in crate::diagnosis) fn unclean_election(loss_case: &Case) -> Option<Conclusion> {
    let failover = &loss_case.failover;
    let is_possible = failover.election.is_none()
        && loss_case.allows_unclean_election() == Some(true)
        && (loss_case.was_committed() || loss_case.acks() != Acks::One);
    // The samples can miss a brief ISR shrink. If an acks=all write succeeded while the new leader
    // was down, infer that it had left the ISR.
    let was_down = loss_case.acks() == Acks::All
        && failover.new_leader.is_some()
        && !failover.was_in_elr()
        && loss_case
            .faults_on(
                failover.new_leader.as_deref(),
                &[Effect::Crash, Effect::Shutdown, Effect::Pause],
            )
            .any(|it| {
                it.injected().time_ns < loss_case.loss.last_acked_ns
                    && !it.affects(failover.old_leader.as_deref())
            });
    let (basis, evidence) = if failover.election == Some(Election::Unclean) {
        (Basis::Observed, "The broker logs record an unclean election")
    } else if is_possible && failover.was_ineligible() {
        (Basis::Observed, "unclean.leader.election.enable=true permitted an unclean election")
    } else if is_possible && was_down {
        (
            Basis::Inferred,
            "From unclean.leader.election.enable=true and the faults, an unclean election is inferred",
        )
    } else {
        return None;
    };
    let isr = failover.isr.clone().filter(|_| failover.was_in_isr() == Some(false));
    let acks = if loss_case.acks() == Acks::One { "The producer used acks=1." } else { "" };
    let conclusion = Conclusion::new(Cause::UncleanElection, basis, format!("{evidence}."));
    let lacked = loss_case.lacked(Standing::OutsideIsr(isr));
    Some(conclusion.stating(lacked).adding(acks).stating(loss_case.outcome()))
}

/// Returns true if the new leader had the records, or was required to have them.
fn must_have_had_records(loss_case: &Case) -> bool {
    let failover = &loss_case.failover;
    let was_reelected = failover.new_leader.is_some() && failover.new_leader == failover.old_leader;
    failover.had_records
        || was_reelected
        || loss_case.was_committed()
        // Broker logs alone do not show that the records were acknowledged.
        || (loss_case.acks() == Acks::All && loss_case.loss.count > 0)
}

fn disk_lost_records(loss_case: &Case) -> Option<Conclusion> {
    let node = loss_case.failover.new_leader.as_deref();
    let fault = loss_case
        .faults_on(node, DISK_DAMAGE)
        .last()
        .filter(|_| must_have_had_records(loss_case))?;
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

/// A single replica must be elected again, and must have had what it acknowledged. Which states of its
/// ISR and ELR the probes happened to see in between says nothing about the cause.
fn lost_by_only_replica(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, probes, failover, loss, .. } = loss_case;
    let first = probes.first().filter(|_| failover.epoch.is_some() && loss.count > 0)?;
    let is_alone = probes.iter().all(|it| it.node == first.node && it.state.isr.len() <= 1);
    is_alone.then(|| {
        let (node, records) = (history.probed.get(first.node), loss_case.records());
        let text =
            format!("{node} is the only replica, and lost {records} after acknowledging them.");
        Conclusion::new(Cause::IsrMemberLostRecords, Basis::Observed, text)
            .stating(loss_case.outcome())
    })
}

/// Attributes the election of a replica that never had the records to a voter that forgot the ISR.
fn damaged_metadata_log(loss_case: &Case) -> Option<Conclusion> {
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
pub(in crate::diagnosis) fn damaged_log(loss_case: &Case) -> Option<Conclusion> {
    let failover = &loss_case.failover;
    let is_torn = failover.damage.recovery.is_some();
    let is_empty = failover.damage.empty_log.is_some() && matches!(failover.epoch, Some((_, 0)));
    let is_implicated =
        must_have_had_records(loss_case) || ((is_torn || is_empty) && loss_case.loss.count == 0);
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

pub(in crate::diagnosis) fn truncated_by_recovery(loss_case: &Case) -> Option<Conclusion> {
    let (records, outcome) = (loss_case.records(), loss_case.outcome());
    let node =
        loss_case.failover.new_leader.as_deref().filter(|_| must_have_had_records(loss_case))?;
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

/// Does not blame an eligible leader for records that its predecessor never committed.
fn exposed_early(loss_case: &Case) -> Option<Conclusion> {
    let Case { loss, failover, probes, .. } = loss_case;
    let Replication::StalledAt(high_watermark) = failover.replication else { return None };
    let was_served = loss.anomaly == "read-uncommitted-hw";
    let was_acknowledged =
        loss_case.acks() == Acks::All && loss.anomaly == "lost-write" && !loss.was_read;
    if !(was_served || was_acknowledged)
        || probes.is_empty()
        || failover.was_ineligible()
        || lasting_removal(loss_case).is_some()
    {
        return None;
    }
    let (leader, records) = (failover.old_leader.clone()?, loss_case.records());
    let exposed = Statement::Uncommitted { leader, high_watermark, records, was_served };
    let cause = if was_served { Cause::FetchAboveHighWatermark } else { Cause::AckNotCommitted };
    let conclusion = Conclusion::new(cause, Basis::Observed, "");
    Some(conclusion.stating(exposed.citing(failover.events.clone())).stating(loss_case.outcome()))
}

pub(in crate::diagnosis) fn elected_from_elr(loss_case: &Case) -> Option<Conclusion> {
    loss_case.failover.epoch.filter(|_| loss_case.failover.was_in_elr())?;
    let removal = lasting_removal(loss_case).or(loss_case.failover.damage.deletion);
    let (cause, reason) = match removal {
        Some(_) => (Cause::ElrReassignedReplicaElected, "A reassignment had deleted its replica."),
        None => (Cause::ElrMemberLackedRecords, ""),
    };
    let conclusion = Conclusion::new(cause, Basis::Observed, "").citing(removal);
    let lacked = conclusion.stating(loss_case.lacked(Standing::InElr));
    Some(lacked.adding(reason).stating(loss_case.outcome()))
}

/// Returns the reassignment that removed the new leader's replica, unless the replica was in the
/// ISR again before its election, and so had rebuilt its log.
fn lasting_removal(loss_case: &Case) -> Option<u64> {
    let (node, (epoch, _)) = (loss_case.new_leader(), loss_case.failover.epoch?);
    let id = broker_id(node)?;
    let mut requests = reassignments(loss_case.history, loss_case.loss.partition);
    requests.retain(|request| request.time_ns < loss_case.lost_by_ns());
    let position = requests.iter().rposition(|it| it.value.iter().all(|other| other != node))?;
    let removal = &requests[position];
    // The heal of a reassignment restores the earlier replicas.
    let fault = loss_case.faults.iter().find(|it| it.requested.index == removal.index);
    let healed_ns = fault.and_then(|it| it.heal_requested).map(|heal| heal.time_ns);
    let added_ns = healed_ns.or(requests.get(position + 1).map(|it| it.time_ns));
    let leaders = loss_case.probes.iter().filter(|it| {
        it.leads && it.id != id && it.state.leader_epoch < epoch && it.asked_ns >= removal.time_ns
    });
    let mut since = leaders
        .skip_while(|it| it.state.isr.contains(&id) && added_ns.is_none_or(|ns| it.asked_ns < ns));
    since.all(|it| !it.state.isr.contains(&id)).then_some(removal.index)
}

pub(in crate::diagnosis) fn elected_outside_isr(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, failover, .. } = loss_case;
    let conclude = |cause, standing| {
        let conclusion = Conclusion::new(cause, Basis::Observed, "");
        conclusion.stating(loss_case.lacked(standing)).stating(loss_case.outcome())
    };
    let had_no_candidate =
        failover.isr.as_ref().is_some_and(Vec::is_empty) && failover.elr.is_empty();
    if had_no_candidate || failover.election == Some(Election::LastKnownLeader) {
        return Some(conclude(Cause::ElectionNoEligibleReplica, Standing::NoCandidate));
    }
    let isr = failover.isr.clone().filter(|_| failover.was_ineligible())?;
    let conclusion = conclude(Cause::ElectionOutsideIsr, Standing::OutsideIsr(Some(isr)));
    let mut reported = history.reported_configs.iter().filter(|it| it.value.name == UNCLEAN_CONFIG);
    let has_difference = reported.clone().any(|it| it.value.differs());
    let reported = reported.find(|it| it.value.value == "false");
    Some(match (loss_case.allows_unclean_election(), reported) {
        // Every loss states the differences.
        _ if has_difference => conclusion,
        (Some(true), _) => conclusion.adding("The config allowed unclean elections."),
        (_, Some(it)) => conclusion.stating(Statement::Config(it.value.clone()).citing([it.index])),
        // The broker may have run with another value.
        (Some(false), None) => {
            conclusion.adding("The stated config has unclean.leader.election.enable=false.")
        }
        (None, None) => conclusion
            .adding("The input does not show why it was eligible; check the controller's log."),
    })
}

pub(in crate::diagnosis) fn elected_from_isr(loss_case: &Case) -> Option<Conclusion> {
    let failover = &loss_case.failover;
    let isr = failover.isr.as_ref().filter(|_| failover.was_in_isr() == Some(true))?;
    let spoof = loss_case.faults.iter().find(|fault| {
        fault.has_any(&[Effect::ForgedFetches])
            && loss_case.is_target_of(fault)
            && fault.overlaps(loss_case.loss.first_sent_ns, loss_case.loss.last_acked_ns)
    });
    let (cause, reason) = if spoof.is_some() {
        let reason = "Fetch requests forged in its name had advanced the high watermark past them.";
        (Cause::IsrSpoofedFetch, reason)
    } else if failover.had_records {
        (Cause::IsrMemberLostRecords, "It had them earlier.")
    } else if must_have_had_records(loss_case) {
        let reason = match failover.replication {
            Replication::Committed => "They had been committed.",
            _ if loss_case.loss.anomaly == "read-uncommitted-hw" => "A consumer had received them.",
            _ if loss_case.loss.count > 0 => "They had been acknowledged.",
            _ if loss_case.was_committed() => "They had been committed.",
            _ => "",
        };
        (Cause::IsrMemberLackedRecords, reason)
    } else {
        return None;
    };
    let conclusion = Conclusion::new(cause, Basis::Observed, "");
    let lacked = conclusion.stating(loss_case.lacked(Standing::InIsr(isr.clone()))).adding(reason);
    Some(lacked.stating(loss_case.outcome()).citing(spoof.map(|fault| fault.injected().index)))
}

fn unexplained(loss_case: &Case) -> Conclusion {
    let missing =
        if loss_case.probes.is_empty() && loss_case.logs.of(loss_case.loss.partition).is_empty() {
            "the input has no broker logs or replica samples for this partition"
        } else {
            "the recorded replica state does not show why the records are missing"
        };
    let unknown = format!("Root cause unknown: {missing}.");
    if loss_case.failover.epoch.is_none() && loss_case.loss.reused_by.is_none() {
        return Conclusion::unexplained(unknown);
    }
    let conclusion = if loss_case.failover.epoch.is_some() || loss_case.may_have_failed_over() {
        Conclusion::new(Cause::FailoverOffsetsReused, Basis::Unknown, "")
    } else {
        Conclusion::unexplained("")
    };
    conclusion.stating(loss_case.outcome()).adding(&unknown)
}
