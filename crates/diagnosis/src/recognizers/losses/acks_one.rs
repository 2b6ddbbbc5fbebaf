//! Recognizes the loss of records that were acknowledged before they were replicated.

use checkers::model::survival::expected_loss::ACKS_ONE;
use history::Effect;
use history::broker::Election;

use crate::causes::Cause;
use crate::evidence::case::{Acks, Case};
use crate::evidence::failover::Replication;
use crate::evidence::faults::{DISK_DAMAGE, Fault, STOPPING};
use crate::finding::{Basis, Conclusion};

/// Healthy followers fetch a record well within this time.
const MAX_RACE_NS: u64 = 1_000_000_000;
const NETWORK: &[Effect] =
    &[Effect::NetworkPartition, Effect::DegradedNetwork, Effect::InterceptedRequests];

pub(crate) fn unreplicated(case: &Case) -> Option<Conclusion> {
    let Case { loss, failover, .. } = case;
    // In a recorded run the ledger decides, so that the headline and the causes agree.
    let is_expected = loss.expected_with == Some(ACKS_ONE);
    if !is_expected && (case.was_committed() || case.history.run_config.is_some()) {
        return None;
    }
    if kept_its_leader(case) {
        return None;
    }
    let mechanism = mechanism(case);
    let has_fault = !mechanism.events.is_empty();
    let (basis, opening, caveat) = match case.acks() {
        Acks::One
            if is_expected || failover.epoch.is_some() || loss.reused_by.is_some() || has_fault =>
        {
            (case.basis(), "The producer used acks=1", String::new())
        }
        Acks::Unknown => {
            let reason = reason_to_infer(case, has_fault)?;
            let caveat = format!("The input does not state acks; acks=1 is inferred {reason}.");
            (Basis::Inferred, "The producer appears to have used acks=1", caveat)
        }
        _ => return None,
    };
    let leader = failover
        .old_leader
        .as_ref()
        .map_or("the leader".to_owned(), |node| format!("leader {node}"));
    // The circumstances depend on both leaders.
    let is_vague =
        !case.probes.is_empty() && (failover.old_leader.is_none() || failover.new_leader.is_none());
    let cause = if is_vague { Some(Cause::AcksOneUnreplicatedWrites) } else { mechanism.cause };
    let text = format!("{opening}: {leader} acknowledged {} {}.", case.records(), mechanism.text);
    Some(Conclusion { cause, basis, text, ..mechanism }.stating(case.outcome()).adding(&caveat))
}

/// Returns true if the samples rule out a failover: the leader epoch in which the records were sent
/// was also the last one, and its log still covered their offsets.
fn kept_its_leader(case: &Case) -> bool {
    let Case { loss, probes, .. } = case;
    let before = probes.iter().rfind(|it| it.leads && it.answered_ns <= loss.first_sent_ns);
    let latest = probes.iter().max_by_key(|it| (it.state.leader_epoch, it.leads, it.index));
    loss.reused_by.is_none()
        && before.zip(latest).zip(loss.offsets).is_some_and(|((before, latest), (_, last))| {
            before.state.leader_epoch == latest.state.leader_epoch
                && last < latest.state.high_watermark
        })
}

/// Returns the grounds for assuming acks=1, or `None` if acks=all fits the evidence equally well.
fn reason_to_infer(case: &Case, has_fault: bool) -> Option<String> {
    let failover = &case.failover;
    if let Replication::StalledAt(offset) = failover.replication {
        return Some(format!("because the leader's high watermark stayed at {offset}"));
    }
    if failover.was_ineligible()
        || failover.election == Some(Election::LastKnownLeader)
        || failover.damage.is_any()
        || case.faults_on(failover.new_leader.as_deref(), DISK_DAMAGE).next().is_some()
    {
        None
    } else if failover.was_in_elr() && failover.unlogged.is_some() {
        Some(format!("because {} appears to have been in the ELR", case.new_leader()))
    } else if failover.was_in_isr() == Some(true) {
        Some(format!("because {} was in the ISR without the records", case.new_leader()))
    } else {
        (has_fault && case.loss.reused_by.is_some()).then(|| {
            "from the timing of the fault, and because no consumer received the records. \
             Broker logs are needed to rule out other causes"
                .to_owned()
        })
    }
}

/// Determines why the followers did not have the records.
fn mechanism(case: &Case) -> Conclusion {
    let Case { loss, failover, .. } = case;
    let (old, new) = (failover.old_leader.as_deref(), failover.new_leader.as_deref());
    let conclude = |cause, text: String, fault: Option<&Fault>| {
        Conclusion::new(cause, Basis::Observed, text)
            .citing(fault.map(|fault| fault.injected().index))
    };
    let isolated = |text, fault| conclude(Cause::AcksOneIsolatedLeader, text, fault);
    let during_writes = |fault: &&Fault| fault.overlaps(loss.first_acked_ns, loss.last_acked_ns);
    if let Some(fault) = case.faults_on(old, NETWORK).find(during_writes) {
        let text = if fault.has_any(&[Effect::NetworkPartition]) {
            "while a network partition cut it off from its followers".to_owned()
        } else {
            format!("while the `{}` fault obstructed replication", fault.name)
        };
        return isolated(text, Some(fault));
    }
    let unavailable = [Effect::Crash, Effect::Shutdown, Effect::Pause];
    let follower_fault =
        case.faults_on(new, &unavailable).filter(during_writes).find(|it| !it.affects(old));
    if let Some(fault) = follower_fault.filter(|_| new.is_some()) {
        let text = format!("while {} was not fetching (`{}`)", case.new_leader(), fault.name);
        return isolated(text, Some(fault));
    }
    if let Some(fault) = case.faults_on(old, &[Effect::Pause]).next() {
        let text = "without replicating them, just before or after it was paused".to_owned();
        return conclude(Cause::AcksOnePausedLeader, text, Some(fault));
    }
    let span_ns = loss.last_acked_ns - loss.first_acked_ns;
    if span_ns > MAX_RACE_NS {
        let seconds = span_ns as f64 / 1e9;
        let text = format!(
            "over {seconds:.1} s, during which {} replicated none of them",
            case.new_leader()
        );
        return isolated(text, None);
    }
    let text = "and lost leadership before replication caught up".to_owned();
    conclude(Cause::AcksOneFailoverRace, text, case.faults_on(old, STOPPING).next())
}
