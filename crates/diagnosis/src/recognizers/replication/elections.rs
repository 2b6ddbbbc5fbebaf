//! Finds the first broken rule on the way of a record that an election dropped.
//!
//! The controller's record shows whether the new leader was a member. Samples show that only if
//! their partition epochs leave no room for an expansion of the ISR, or if they are newer than the
//! commit.

use checkers::model::decisions::state::ElectionKind;
use history::broker::Election;
use history::{Effect, Probe};

use super::crashes::SurvivableCrash;
use super::exposure::{Exposed, Exposure, blame_controller, uncommitted_ns};
use super::members::{Lack, Member};
use crate::causes::Cause;
use crate::evidence::case::{Acks, Case};
use crate::evidence::course::Dropped;
use crate::evidence::failover::Replication;
use crate::evidence::faults::{DISK_DAMAGE, broker_on, reassignments};
use crate::evidence::probes::epoch_in;
use crate::finding::facts::Standing;
use crate::finding::{Basis, Conclusion, node_list};

/// Whether the first leader without the record came from the ISR or the ELR.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Eligibility {
    Member,
    Outsider,
    /// It was down, the last sample since the send excludes it, or it became the only member. But
    /// it may have joined unseen.
    LikelyOutsider,
    Unknown,
}

fn eligibility(case: &Case, dropped: &Dropped<'_>) -> Eligibility {
    let Case { failover, loss, .. } = case;
    if dropped.election().is_some() {
        let is_unclean = failover.election == Some(Election::Unclean);
        return if is_unclean { Eligibility::Outsider } else { Eligibility::Member };
    }
    let (sample, changes) = (dropped.last_sample(), dropped.changes_since_sample());
    let is_excluded = failover.was_ineligible();
    let has_elr = |it: &Probe| it.state.elr.is_some();
    // If an acks=all write succeeded while the new leader was down, it had left the ISR.
    let was_down = || {
        let effects = &[Effect::Crash, Effect::Shutdown, Effect::Pause];
        let mut faults = case.faults_on(failover.new_leader.as_deref(), effects);
        failover.new_leader.is_some()
            && case.acks() == Acks::All
            && !failover.was_in_elr()
            && faults.any(|it| {
                it.injected().time_ns < loss.last_acked_ns
                    && !it.affects(failover.old_leader.as_deref())
            })
    };
    let leads_alone = dropped.by.probe.is_some_and(|it| {
        it.state.isr == [it.id] && it.state.elr.as_ref().is_none_or(Vec::is_empty)
    });
    match changes {
        Some(_)
            if is_excluded
                && (sample.is_some_and(has_elr) || !case.probes.iter().copied().any(has_elr)) =>
        {
            Eligibility::Outsider
        }
        Some(1) if failover.was_in_isr() == Some(true) || failover.was_in_elr() => {
            Eligibility::Member
        }
        _ if (is_excluded && sample.is_some_and(|it| it.asked_ns >= loss.first_sent_ns))
            || was_down()
            || leads_alone =>
        {
            Eligibility::LikelyOutsider
        }
        _ => Eligibility::Unknown,
    }
}

/// Returns true if the config allowed an unclean election, and the evidence does not show a clean
/// one.
pub(crate) fn may_be_unclean(case: &Case, dropped: &Dropped<'_>) -> bool {
    // After unclean elections, several leaders can acknowledge records at the same offset.
    let is_placed = dropped.is_placed
        && (dropped.by.decided.is_some() || case.failover.replication == Replication::Committed);
    case.allows_unclean_election() == Some(true)
        && (eligibility(case, dropped) != Eligibility::Member || !is_placed)
}

/// Matches if the config allowed the election of a replica that was no member.
pub(crate) fn unclean_election(case: &Case) -> Option<Conclusion> {
    let dropped = case.dropped().filter(|it| may_be_unclean(case, it))?;
    if !case.was_committed() && case.acks() == Acks::One {
        return None;
    }
    let (basis, text) = match eligibility(case, dropped) {
        Eligibility::Outsider => {
            (Basis::Observed, "unclean.leader.election.enable=true permitted an unclean election.")
        }
        Eligibility::LikelyOutsider if !dropped.had_record() => (
            Basis::Inferred,
            "With unclean.leader.election.enable=true, the election appears to have been unclean.",
        ),
        _ => return None,
    };
    let conclusion = Conclusion::new(Cause::UncleanElection, basis, text);
    let earlier = dropped.election().filter(|(term, _)| term.epoch != dropped.by.epoch);
    let conclusion = if let Some((term, _)) = earlier {
        let leader = term.leader.as_deref().unwrap_or_default();
        let text = format!("{leader} was no member when it was elected in epoch {}.", term.epoch);
        let inferred = Conclusion { basis: Basis::Inferred, ..conclusion };
        inferred.adding(&text).citing(term.decided.map(|it| it.1.at.index))
    } else {
        let isr = case.failover.isr.clone().filter(|_| case.failover.was_in_isr() == Some(false));
        conclusion.stating(case.lacked(Standing::OutsideIsr(isr)))
    };
    let acks = if case.acks() == Acks::One { "The producer used acks=1." } else { "" };
    Some(conclusion.adding(acks).stating(case.outcome()))
}

/// Returns the most specific cause that the timeline supports.
pub(crate) fn first_broken_rule(case: &Case) -> Option<Conclusion> {
    let dropped = case.dropped()?;
    let exposure = exposure(case, dropped)?;
    let (node, records) = (case.new_leader(), case.records());
    let conclusion = if may_be_unclean(case, dropped) {
        let text = format!(
            "A leader lacked {records}. Unclean elections were enabled, and the evidence does not show \
             whether this was one."
        );
        Conclusion::new(Cause::LeaderLackedRecords, Basis::Observed, text)
    } else {
        let found = of_member(case, dropped, &exposure).or_else(|| outside_isr(case, dropped));
        found.unwrap_or_else(|| {
            let subject = match case.failover.new_leader {
                Some(_) => format!("{node} was elected without"),
                None => "A leader lacked".to_owned(),
            };
            let text = format!(
                "{subject} {records}, which had been {}. The evidence does not show which rule was \
                 broken, or whether it was in the ISR.",
                exposure.kind.verb()
            );
            let is_clean = case.allows_unclean_election() == Some(false) && !case.has_disk_damage();
            let cause =
                if is_clean { Cause::ReplicationLostRecords } else { Cause::LeaderLackedRecords };
            Conclusion::new(cause, Basis::Observed, text)
        })
    };
    Some(conclusion.stating(case.outcome()))
}

/// Returns true if a leader broke a rule, without which a damaged disk would have lost nothing.
pub(crate) fn precedes_disk(case: &Case) -> bool {
    let cause = first_broken_rule(case).and_then(|it| it.cause);
    let rules =
        [Cause::LeaderDidNotWait, Cause::IsrJoinedWithoutRecords, Cause::FollowerNotTruncated];
    cause.is_some_and(|it| rules.iter().any(|rule| it.is_within(*rule)))
}

fn exposure<'t>(case: &Case, dropped: &Dropped<'t>) -> Option<Exposure<'t>> {
    let (Dropped { timeline, offset, written, by, .. }, loss) = (*dropped, case.loss);
    let kind = match case.acks() {
        _ if loss.anomaly == "read-uncommitted-hw" => Exposed::Served,
        Acks::All if loss.count > 0 => Exposed::Acknowledged,
        _ if case.was_committed() => Exposed::Committed,
        _ => return None,
    };
    let mut exposure = Exposure {
        timeline,
        offset,
        records: case.records(),
        epochs: written.epoch..by.epoch,
        kind,
        since_ns: loss.first_sent_ns,
        time_ns: loss.first_acked_ns,
    };
    if kind == Exposed::Committed {
        exposure = match exposure.confirmation() {
            Some(claim) => Exposure { time_ns: claim.time_ns, ..exposure },
            // Only a follower shows the commit, so any earlier leader can have made it.
            None => Exposure { epochs: 0..by.epoch, since_ns: 0, time_ns: by.seen_ns, ..exposure },
        };
    }
    exposure.since_ns = exposure.since_ns.max(uncommitted_ns(timeline, offset, exposure.time_ns));
    Some(exposure)
}

/// Matches if the new leader was required to have the record.
fn of_member(case: &Case, dropped: &Dropped<'_>, exposure: &Exposure<'_>) -> Option<Conclusion> {
    let Dropped { timeline, by, .. } = dropped;
    // An earlier leader from outside the ISR can have made the new one truncate.
    let follows_outsider = dropped.election().is_some_and(|it| it.0.epoch != by.epoch);
    if follows_outsider || !dropped.is_placed {
        return None;
    }
    if let Some(conclusion) = exposure.early() {
        return Some(conclusion);
    }
    // It may have followed a leader that no source shows.
    if !dropped.is_first() && dropped.truncation(case.loss.first_sent).is_some() {
        return None;
    }
    let node = by.leader.as_deref()?;
    let id = broker_on(timeline.history, node)?;
    let lack =
        Lack { from_ns: by.not_before_ns, to_ns: by.seen_ns, followed: by.epoch - 1, index: None };
    let decided = Member { exposure, node, id, lack }.explain();
    // A replica may lose records outside the ISR, as long as it does not join without them.
    let has_rejoined =
        decided.as_ref().is_some_and(|it| it.cause == Some(Cause::IsrJoinedWithoutRecords));
    let is_open = decided.as_ref().is_none_or(|it| it.cause == Some(Cause::IsrMemberLackedRecords));
    let crash = SurvivableCrash::of(case).filter(|_| is_open);
    if let Some(conclusion) = crash.and_then(|it| it.kept_member(case, dropped)) {
        return Some(conclusion);
    }
    if dropped.had_record() && !has_rejoined {
        return lost_again(case, dropped, node);
    }
    let conclusion = decided.or_else(|| sampled_member(case, dropped, exposure, id))?;
    let kept = epoch_in(by.epochs, dropped.offset).filter(|it| *it < dropped.written.epoch);
    if case.failover.epoch.is_some_and(|(_, start)| start <= dropped.offset) {
        return Some(conclusion);
    }
    // It has another record at the offset, so its leader may have taken it for caught up.
    Some(kept.and_then(|it| untruncated(case, dropped, id, it)).unwrap_or_else(|| {
        let general =
            Conclusion { cause: Some(Cause::IsrMemberLackedRecords), node: None, ..conclusion };
        general.adding(&format!("{node} had other records at those offsets."))
    }))
}

/// Matches unless a reassignment or a fault on its disk can have removed the record.
fn lost_again(case: &Case, dropped: &Dropped<'_>, node: &str) -> Option<Conclusion> {
    let had = dropped.holders().rfind(|it| case.history.probed.get(it.node) == node);
    let truncation = dropped.truncation(had.map_or(case.loss.first_sent, |it| it.index));
    // What it had may be a record of its own that an unseen leader replaced.
    let is_alone = case
        .probes
        .iter()
        .all(|it| case.history.probed.get(it.node) == node && it.state.isr.len() <= 1);
    let is_same_record =
        dropped.is_first() || is_alone || case.failover.replication == Replication::Committed;
    let moves = reassignments(case.history, case.loss.partition);
    let was_removed = moves
        .iter()
        .any(|it| it.time_ns < case.lost_by_ns() && it.value.iter().all(|it| it != node));
    if !is_same_record || was_removed || case.faults_on(Some(node), DISK_DAMAGE).next().is_some() {
        return None;
    }
    let them = case.records().pronoun();
    let how = match truncation.and_then(|it| it.value.offset) {
        Some(target) => {
            format!("truncated its log to offset {target}, although no leader had lacked {them}")
        }
        None => format!("lost {them}, although no fault had damaged its disk"),
    };
    let text = format!("{node} had {}, and then {how}.", case.records());
    let conclusion =
        Conclusion::new(Cause::IsrMemberLostRecords, Basis::Observed, text).blaming(node);
    Some(conclusion.citing(had.map(|it| it.index)).citing(truncation.map(|it| it.index)))
}

/// Matches if a leader accepted fetches of the replica beyond its divergent records of epoch
/// `kept`: it appended records of a later epoch to them, or joined the ISR with them.
fn untruncated(case: &Case, dropped: &Dropped<'_>, id: i32, kept: i32) -> Option<Conclusion> {
    let Dropped { timeline, written, by, .. } = dropped;
    let epochs = written.epoch..by.epoch;
    let appended = by.epochs.iter().find(|it| epochs.contains(&it.0));
    let appended = appended.and_then(|it| timeline.term(it.0)?.leader.clone());
    let joined = || {
        let memberships = timeline.decided?.memberships(id);
        let joined = memberships
            .iter()
            .find(|it| it.is_in_isr && epochs.contains(&it.joined.value.leader_epoch))?;
        Some(timeline.history.brokers.name(joined.joined.value.leader?))
    };
    let (has_appended, node) = (appended.is_some(), case.new_leader());
    let leader = appended.or_else(joined)?;
    let text = format!(
        "{node} kept its divergent records of epoch {kept} in place of {}, and leader {leader} counted it \
         as in sync without a truncation.",
        case.records()
    );
    // Until the follower appends, each of its fetches shows the divergence to the leader.
    let blamed = if has_appended { node } else { &leader };
    Some(Conclusion::new(Cause::FollowerNotTruncated, Basis::Observed, text).blaming(blamed))
}

/// Matches if a sample lists broker `id` as a member of a state that is not older than the commit.
fn sampled_member(
    case: &Case,
    dropped: &Dropped<'_>,
    exposure: &Exposure<'_>,
    id: i32,
) -> Option<Conclusion> {
    let Dropped { timeline, offset, written, held, by, .. } = *dropped;
    if by.decided.is_some() {
        return None;
    }
    let lists = |it: &&Probe| {
        it.state.isr.contains(&id) || it.state.elr.iter().flatten().any(|it| *it == id)
    };
    let committed = dropped.holders().find(|it| it.leads && it.state.high_watermark > offset);
    let is_current = |it: &&Probe| {
        let epoch = it.state.leader_epoch;
        let follows_commit = committed.is_some_and(|first| {
            (it.leads && first.index <= it.index)
                || first.state.partition_epoch < it.state.partition_epoch
        });
        (written.epoch..by.epoch).contains(&epoch)
            && (epoch <= held.epoch || timeline.leaderless.contains(&epoch))
            && (follows_commit || written.epoch < epoch)
    };
    let last = dropped.last_sample().filter(|_| eligibility(case, dropped) == Eligibility::Member);
    let probe =
        last.or_else(|| timeline.log.probes.iter().copied().filter(lists).rfind(is_current))?;
    let standing = if probe.state.isr.contains(&id) {
        Standing::InIsr(probe.state.isr.clone())
    } else if last.is_some() {
        Standing::InElr
    } else {
        Standing::OnceInElr
    };
    let basis = if dropped.is_first() { Basis::Observed } else { Basis::Inferred };
    let conclusion =
        Conclusion::new(Cause::IsrMemberLackedRecords, basis, "").stating(case.lacked(standing));
    Some(
        conclusion
            .adding(&format!("They had been {}.", exposure.kind.verb()))
            .citing([probe.index]),
    )
}

fn outside_isr(case: &Case, dropped: &Dropped<'_>) -> Option<Conclusion> {
    let had_no_candidate = |isr: &[i32]| isr.is_empty() && case.failover.elr.is_empty();
    let decided = dropped.election();
    let is_last_resort = match decided {
        Some((_, kind)) => kind == ElectionKind::LastKnownLeader,
        None => {
            dropped.changes_since_sample() == Some(1)
                && case.failover.isr.as_deref().is_some_and(had_no_candidate)
        }
    };
    if is_last_resort {
        let conclusion = Conclusion::new(Cause::ElectionNoEligibleReplica, Basis::Observed, "");
        return Some(conclusion.stating(case.lacked(Standing::NoCandidate)));
    }
    if eligibility(case, dropped) != Eligibility::Outsider
        || (decided.is_none() && !dropped.is_first())
    {
        return None;
    }
    let conclusion = Conclusion::new(Cause::ElectionOutsideIsr, Basis::Observed, "");
    let conclusion = match decided.and_then(|(term, _)| term.leader.as_ref().zip(term.decided)) {
        Some((leader, (before, after))) => {
            let (isr, elr) = (node_list(&before.value.isr), &before.value.elr);
            let elr = if elr.is_empty() {
                String::new()
            } else {
                format!(" and the ELR {}", node_list(elr))
            };
            let predicate = format!(
                "elected {leader} from outside the ISR {isr}{elr}, although it lacked {}",
                case.records()
            );
            blame_controller(dropped.timeline, after.at.index, conclusion, &predicate)
        }
        None => conclusion.stating(case.lacked(Standing::OutsideIsr(case.failover.isr.clone()))),
    };
    Some(case.with_unclean_config(conclusion))
}
