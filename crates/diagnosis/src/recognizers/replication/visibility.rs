//! Finds the broken rule behind a violation that has lost no record.
//!
//! Such an occurrence cites a claim that an offset is committed, and a later sample that
//! contradicts it: a leader's lower high watermark, or a replica's shorter log. The rules for
//! losses apply to the first offset that this replica lacked.

use checkers::AnomalyKind;
use checkers::ControllerRule as Rule;
use checkers::Example;
use checkers::model::replicas::Sample;
use checkers::model::timeline::{Claim, Source};
use history::{Effect, IsrChangeValue, Probe};

use super::exposure::{Exposed, Exposure, blame_controller, uncommitted_ns};
use super::members::{Lack, Member, is_below_min_isr};
use crate::causes::Cause;
use crate::evidence::timeline::Timeline;
use crate::finding::facts::Records;
use crate::finding::{Basis, Conclusion, node_list};

pub(crate) fn broken_rule<'t>(
    timeline: &'t Timeline<'t>,
    anomaly: AnomalyKind,
    example: &Example,
) -> Option<Conclusion> {
    use AnomalyKind::{
        AckUnderReplicated, HwViolation, IllegalDecision, IsrInvalid, MissingLeaderEpoch,
        UncheckedIsrChange,
    };
    match anomaly {
        AckUnderReplicated | HwViolation | IsrInvalid if !timeline.has_false_offsets => {
            contradicted_claim(timeline, anomaly, example)
        }
        IllegalDecision => illegal_decision(timeline, example),
        MissingLeaderEpoch => unreported_epoch(timeline, example),
        UncheckedIsrChange => accepted_request(timeline, example),
        _ => None,
    }
}

/// Gives a decision the cause that it would have after a loss. The other rules keep their check
/// IDs.
fn illegal_decision(timeline: &Timeline<'_>, example: &Example) -> Option<Conclusion> {
    let index = *example.ops.last()?;
    if example.check.as_deref() == Some(Rule::ElrRetained.id()) {
        return erased_in_move(timeline, index);
    }
    let rules = [
        (
            Rule::ElrCleared,
            Cause::ElrMemberLackedRecords,
            "kept a replica in the ELR although the ISR was large enough to commit without it",
        ),
        (
            Rule::UncleanShutdown,
            Cause::ElrCrashedMemberKept,
            "kept a replica in the ELR although its broker had crashed and registered again",
        ),
        (
            Rule::Election,
            Cause::ElectionOutsideIsr,
            "elected a leader from outside the ISR and the ELR",
        ),
    ];
    let (_, cause, predicate) =
        rules.into_iter().find(|it| example.check.as_deref() == Some(it.0.id()))?;
    Some(blame_controller(timeline, index, Conclusion::new(cause, Basis::Observed, ""), predicate))
}

fn accepted_request(timeline: &Timeline<'_>, example: &Example) -> Option<Conclusion> {
    let change = timeline.history.isr_changes.iter().find(|it| example.ops.contains(&it.index))?;
    let IsrChangeValue { by, controller, isr, .. } = &change.value;
    let text = format!(
        "Controller {controller} changed the ISR to {} at an outdated request of leader {by}.",
        node_list(&isr.iter().map(|it| it.0).collect::<Vec<_>>())
    );
    Some(
        Conclusion::new(Cause::IsrOutdatedRequestAccepted, Basis::Observed, text)
            .blaming(controller),
    )
}

/// Matches if the decision at `index` only empties the ELR, while a replica changes its directory.
fn erased_in_move(timeline: &Timeline<'_>, index: u64) -> Option<Conclusion> {
    let (before, after) = timeline.decided?.transitions().find(|it| it.1.at.index == index)?;
    let (old, new) = (before.value, after.value);
    let is_only_change = new.elr.is_empty()
        && (old.leader_epoch, &old.isr, &old.replicas)
            == (new.leader_epoch, &new.isr, &new.replicas);
    let fault = timeline.history.all_faults().attempts.iter().find(|it| {
        it.has_any(&[Effect::LogDirMove])
            && it.overlaps(after.at.earliest_ns, after.at.latest_ns)
            && new.replicas.iter().any(|id| it.affects(Some(&format!("n{id}"))))
    })?;
    let conclusion = Conclusion::new(Cause::ElrErasedByLogDirMove, Basis::Inferred, "");
    let predicate = "erased the ELR while a replica moved to another log directory";
    is_only_change.then(|| {
        blame_controller(timeline, index, conclusion.citing([fault.requested.index]), predicate)
    })
}

/// Matches if the leader did start its epoch, so that only its responses lack it.
fn unreported_epoch(timeline: &Timeline<'_>, example: &Example) -> Option<Conclusion> {
    let probe = timeline.log.probes.iter().find(|it| example.ops.contains(&it.index))?;
    let (conflict, node) = (timeline.conflict.clone()?, timeline.history.probed.get(probe.node));
    let text = format!(
        "Leader {node} does not report where its epochs end, so a follower cannot find its divergent records."
    );
    let conclusion = Conclusion::new(Cause::FollowerNotTruncated, Basis::Inferred, text);
    Some(conclusion.blaming(node).stating(conflict))
}

fn contradicted_claim<'t>(
    timeline: &'t Timeline<'t>,
    anomaly: AnomalyKind,
    example: &Example,
) -> Option<Conclusion> {
    let is_cited = |index: u64| example.ops.contains(&index);
    let claims: Vec<_> = timeline.claims.iter().filter(|it| is_cited(it.index)).collect();
    let samples: Vec<_> = timeline.log.samples.iter().filter(|it| is_cited(it.index)).collect();
    let mut pairs = claims.iter().flat_map(|claim| samples.iter().map(move |it| (*claim, *it)));
    let is_later = |(claim, it): &(&Claim<'_>, &Sample<'_>)| claim.time_ns <= it.requested_ns;
    let lacking = pairs.clone().filter(is_later).filter_map(|(claim, sample)| {
        let probe = timeline.probes_of(sample.node).find(|it| it.index == sample.index)?;
        (probe.state.log_end < claim.end && is_of_leader(claim)).then_some((claim, probe))
    });
    let mut of_members =
        lacking.clone().filter_map(|(claim, probe)| of_member(timeline, anomaly, claim, probe));
    let early = || {
        let (claim, sample) = pairs
            .find(|pair| is_later(pair) && pair.1.leads && pair.1.high_watermark < pair.0.end)?;
        let term =
            timeline.term(sample.epoch).filter(|it| it.start.is_some_and(|it| it < claim.end))?;
        Exposure { epochs: term.epoch..term.epoch + 1, ..exposure(timeline, claim, claim.last()) }
            .contradicted_by(sample)
    };
    let conclusion =
        (anomaly == AnomalyKind::HwViolation && lacking.count() == 0).then(early).flatten();
    let conclusion = conclusion.or_else(|| of_members.next());
    conclusion.or_else(|| below_min_isr(timeline, claims.iter().rfind(|it| is_of_leader(it))?))
}

/// A follower's high watermark can stem from a damaged checkpoint.
const fn is_of_leader(claim: &Claim<'_>) -> bool {
    !matches!(claim.source, Source::Replica(Sample { leads: false, .. }))
}

/// Returns the first exposure of `offset` that led to `claim`.
fn exposure<'t>(timeline: &'t Timeline<'t>, claim: &Claim<'_>, offset: i64) -> Exposure<'t> {
    let since_ns = uncommitted_ns(timeline, offset, claim.time_ns);
    let mut claims = timeline.claims.iter().filter(|it| is_of_leader(it));
    let first = claims
        .find(|it| it.end > offset && it.time_ns > since_ns)
        .filter(|_| offset < claim.last());
    let (kind, time_ns) =
        first.map_or((Exposed::by(claim), claim.time_ns), |it| (Exposed::by(it), it.time_ns));
    let mut begun = timeline
        .terms
        .iter()
        .filter(|it| it.not_before_ns < time_ns && claim.epoch.is_none_or(|last| it.epoch <= last));
    let written =
        begun.rfind(|it| it.start.is_some_and(|it| it <= offset)).map_or(0, |it| it.epoch);
    let mut later = timeline.after(written).iter();
    let end =
        later.find(|it| it.start.is_some_and(|it| it <= offset)).map_or(i32::MAX, |it| it.epoch);
    let records = Records { first: Some(offset), last: Some(claim.last()), epochs: None };
    // A claim is not older than the send of its last record.
    let is_sent = offset == claim.last() && claim.source.is_acknowledgement();
    let since_ns = if is_sent { since_ns.max(claim.since_ns) } else { since_ns };
    Exposure { timeline, offset, records, epochs: written..end, kind, since_ns, time_ns }
}

fn of_member<'t>(
    timeline: &'t Timeline<'t>,
    anomaly: AnomalyKind,
    claim: &Claim<'_>,
    probe: &Probe,
) -> Option<Conclusion> {
    let (node, offset) = (timeline.history.probed.get(probe.node), probe.state.log_end);
    let exposure = exposure(timeline, claim, offset);
    // The probe may be from after an election that dropped the record, whose cause applies instead.
    if probe.state.leader_epoch >= exposure.epochs.end {
        return None;
    }
    let mut earlier = timeline
        .probes_of(node)
        .filter(|it| it.index < probe.index && it.asked_ns > exposure.since_ns);
    if let Some(had) =
        earlier.find(|it| timeline.epoch_at(it, offset) == Some(exposure.epochs.start))
    {
        let text =
            format!("{node} had offset {offset}, and then dropped it although it was committed.");
        let conclusion = Conclusion::new(Cause::IsrMemberLostRecords, Basis::Observed, text);
        return Some(conclusion.blaming(node).citing([had.index]));
    }
    let member = Member { exposure: &exposure, node, id: probe.id, lack: Lack::in_probe(probe) };
    let early = self::exposure(timeline, claim, claim.last()).early();
    early.or_else(|| member.explain()).or_else(|| {
        // That anomaly is itself the proof of its membership.
        let text = format!("{node} was a member without {}.", exposure.records);
        (anomaly == AnomalyKind::IsrInvalid)
            .then(|| Conclusion::new(Cause::IsrMemberLackedRecords, Basis::Observed, text))
    })
}

/// Matches if the ISR was too small during all the time in which the last offset of `claim` can
/// have been committed.
fn below_min_isr<'t>(timeline: &'t Timeline<'t>, claim: &Claim<'_>) -> Option<Conclusion> {
    let exposure = exposure(timeline, claim, claim.last());
    if let Some(conclusion) = exposure.early() {
        return Some(conclusion);
    }
    let is_small =
        |time_ns| exposure.states_until(time_ns).filter(|it| it.iter().all(is_below_min_isr));
    let state = is_small(exposure.time_ns)?.iter().rfind(|it| it.value.leader.is_some())?;
    let (cause, verb) = match exposure.confirmation().and_then(|it| is_small(it.time_ns)) {
        Some(_) => (Cause::LeaderCommittedBelowMinIsr, "committed"),
        None => (Cause::LeaderDidNotWait, exposure.kind.verb()),
    };
    let leader = timeline.history.brokers.name(state.value.leader?);
    let text = format!(
        "Leader {leader} {verb} {} while the ISR {} was smaller than min.insync.replicas={}.",
        exposure.records,
        node_list(&state.value.isr),
        state.configs.highest_min_isr
    );
    Some(Conclusion::new(cause, Basis::Observed, text).blaming(&leader).citing([state.at.index]))
}
