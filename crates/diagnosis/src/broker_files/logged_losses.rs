//! Finds the records that leader changes discarded, from broker logs alone.
//!
//! Each leader epoch yields at most one finding. Its evidence is a truncation to the epoch's start
//! offset, a start below an earlier log end or high watermark, or an election of a replica that may
//! lack records. Broker logs do not show what was acknowledged, so no finding is a violation.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::broker::{BrokerChange as Change, Election};

use super::offsets::{Table, Tail};
use crate::causes::Cause;
use crate::evidence::broker_logs::BrokerLogs;
use crate::evidence::case::{Acks, Case};
use crate::evidence::course::Course;
use crate::evidence::epochs::{Epochs, Term, Truncation};
use crate::evidence::failover::{Failover, Replication};
use crate::evidence::faults::broker_id;
use crate::evidence::losses::Loss;
use crate::finding::{Basis, Conclusion, Diagnosis, Risk, Severity, node_list, offset_range};
use crate::recognizers::losses::disks::{damaged_log, truncated_by_recovery};
use crate::recognizers::losses::logged_elections::{
    elected_from_elr, elected_from_isr, elected_outside_isr, unclean_election,
};
use crate::recognizers::losses::qualified;

/// The evidence that a leader change discarded records.
struct Discard<'a> {
    failover: Failover,
    first: i64,
    /// The offset after the last record that is known to have existed.
    end: Option<i64>,
    truncation: Option<&'a Truncation<'a>>,
    term: Option<&'a Term<'a>>,
    /// The longest log that had the records.
    tail: Option<Tail<'a>>,
}

pub(crate) fn discarded_records<'a>(
    history: &History,
    logs: &BrokerLogs,
    partition: &str,
    (epochs, table): (&'a Epochs<'a>, &Table<'a>),
) -> Vec<Risk> {
    let truncated: BTreeSet<_> =
        epochs.truncations.iter().map(|it| (&it.event.value.node, it.offset, it.log_end)).collect();
    let conclude = |discard: Discard| {
        let Discard { first, end, truncation, term, tail, .. } = discard;
        let previous = term.and_then(|it| epochs.terms.range(..it.epoch).next_back());
        let rolled =
            previous.and_then(|(_, it)| it.rolled).filter(|it| it.0 > end.unwrap_or(first));
        let end = rolled.map(|(offset, _)| offset).or(end);
        // Only the old leader is known to have had every record, and only it logs where they ended.
        let old_leader = discard.failover.old_leader.as_ref();
        let is_lower_bound = end.is_some()
            && !(truncation.is_some_and(|it| {
                old_leader.is_none() && it.log_end == end && it.follower.is_none()
            }) || tail.is_some_and(|it| it.is_final && Some(it.log_end) == end)
                || old_leader.is_some_and(|node| truncated.contains(&(node, first, end))));
        let offsets = end.map(|end| (first, end - 1));
        let loss = Loss { partition, offsets, ..Loss::default() };
        let failover = discard.failover;
        let case = Case {
            is_compacted: false,
            history,
            logs,
            faults: &[],
            loss: &loss,
            probes: Vec::new(),
            failover,
            course: Course::Unknown,
        };
        let longer = tail.map(|it| it.event.index).filter(|_| truncation.is_none());
        let cited = rolled.map(|(_, index)| index).into_iter().chain(longer);
        let mut conclusion = cause(&case, truncation, term, tail.is_some()).citing(cited);
        if is_lower_bound {
            conclusion.text.push_str(" Later offsets may be affected too.");
        }
        let severity = match conclusion.cause {
            Some(Cause::FollowerHwAdoptedBeforeTruncation) => Severity::AtRisk,
            Some(Cause::UncleanElection | Cause::ElectionOutsideIsr) if end.is_some() => {
                Severity::Lost
            }
            _ if case.was_committed()
                || (truncation.is_none() && tail.is_none() && end.is_some()) =>
            {
                Severity::Lost
            }
            Some(Cause::LogTruncated) if conclusion.basis == Basis::Inferred => Severity::Changed,
            // Any planned leader change under load discards a few unreplicated records.
            Some(Cause::AcksOneUnreplicatedWrites)
                if case.acks() == Acks::Unknown && term.is_some_and(|it| is_planned(&case, it)) =>
            {
                Severity::Changed
            }
            _ => Severity::AtRisk,
        };
        let anomaly = if truncation.is_some() { "truncation" } else { "election" };
        let conclusion = conclusion.citing(truncation.map(|it| it.event.index));
        let diagnosis = Diagnosis {
            offsets,
            is_lower_bound,
            old_leader: case.failover.old_leader,
            new_leader: case.failover.new_leader,
            ..conclusion.citing(case.failover.events).into_diagnosis(anomaly, Some(partition))
        };
        Risk { severity, first: Some(first), diagnosis }
    };
    discards(logs, epochs, table).into_iter().map(conclude).collect()
}

/// Returns true if `term` began with a controlled shutdown or a preferred leader election.
fn is_planned(case: &Case, term: &Term) -> bool {
    case.failover.old_leader.as_deref().is_some_and(|old| {
        case.logs.is_shutting_down(old, term.event.index)
            || term.isr.zip(broker_id(old)).is_some_and(|(isr, id)| isr.contains(&id))
    })
}

fn discards<'a>(logs: &BrokerLogs, epochs: &'a Epochs<'a>, table: &Table<'a>) -> Vec<Discard<'a>> {
    let mut by_epoch: BTreeMap<(i32, i64), Discard> = BTreeMap::new();
    let mut others = Vec::new();
    for truncation in &epochs.truncations {
        let mut failover = epochs.before(logs, truncation).unwrap_or_default();
        if truncation.high_watermark.is_some() {
            failover.replication = Replication::Committed;
        }
        let (key, first) = (failover.epoch, truncation.offset);
        let term =
            key.and_then(|(epoch, _)| epochs.terms.get(&epoch)).filter(|it| it.start == first);
        let committed = term.and_then(|term| Some(term.committed?.0));
        let end = truncation.log_end.max(truncation.high_watermark).max(committed);
        let end = end.filter(|end| *end > first);
        let discard =
            Discard { failover, first, end, truncation: Some(truncation), term, tail: None };
        let Some(key) = key else {
            others.push(discard);
            continue;
        };
        // Several replicas may discard the same records. Keep the strongest evidence.
        let rank = |it: &Discard| (it.failover.replication == Replication::Committed, it.end);
        let previous = by_epoch.remove(&key);
        let end = previous.as_ref().and_then(|it| it.end).max(end);
        let best = previous.filter(|it| rank(it) >= rank(&discard)).unwrap_or(discard);
        by_epoch.insert(key, Discard { end, ..best });
    }
    let truncated_to: BTreeSet<i64> =
        by_epoch.keys().map(|it| it.1).chain(others.iter().map(|it| it.first)).collect();
    let tails = table.discarded();
    for term in epochs.terms.values().filter(|term| term.epoch > 0) {
        let (failover, key) = (epochs.starting(logs, term), (term.epoch, term.start));
        // Of several epochs with this start, the truncation has been assigned to one.
        let is_own = by_epoch.contains_key(&key) || !truncated_to.contains(&term.start);
        let tail = tails.get(&term.epoch).map(|it| it.1).filter(|_| is_own);
        if term.committed.is_some() || tail.is_some() || may_lack_records(logs, term, &failover) {
            let (first, end) = (term.start, term.committed.map(|(offset, _)| offset));
            let new = Discard { failover, first, end, truncation: None, term: Some(term), tail };
            let discard = by_epoch.entry(key).or_insert(new);
            (discard.end, discard.tail) = (discard.end.max(tail.map(|it| it.log_end)), tail);
            if discard.truncation.is_none() && tail.and_then(|it| it.high_watermark) > Some(first) {
                discard.failover.replication = Replication::Committed;
            }
        }
    }
    by_epoch.into_values().chain(others).collect()
}

/// Returns true if the election of `term` can have dropped committed records that no line shows.
fn may_lack_records(logs: &BrokerLogs, term: &Term, failover: &Failover) -> bool {
    let was_reelected = failover.new_leader == failover.old_leader;
    let is_alone =
        term.isr.map_or(was_reelected || failover.was_ineligible(), |isr| isr.len() == 1);
    // Later releases log RECOVERING after an unclean election.
    let is_silent = logs.release_line(term.event.index) < Some((3, 2));
    is_alone
        && (term.recovering.is_some()
            || failover.election == Some(Election::Unclean)
            || term.damage.is_any()
            || (is_silent && failover.was_ineligible()))
}

/// Returns the unclean elections that only a controller logged.
pub(crate) fn unclean_elections(partition: &str, epochs: &Epochs, found: &[Risk]) -> Vec<Risk> {
    let cited: BTreeSet<u64> =
        found.iter().flat_map(|risk| risk.diagnosis.events.iter().copied()).collect();
    let uncited = epochs.elections.values().filter(|event| !cited.contains(&event.index));
    let risks = uncited.filter_map(|event| {
        let Change::Elected { leader, epoch, election, ref previous_isr } = event.value.change
        else {
            return None;
        };
        let (cause, how) = match election {
            Election::Unclean => (Cause::UncleanElection, "in an unclean election"),
            Election::LastKnownLeader if !epochs.terms.contains_key(&epoch) => (
                Cause::ElectionNoEligibleReplica,
                "as the last known leader, after an unclean shutdown",
            ),
            _ => return None,
        };
        let isr = previous_isr.as_deref().filter(|it| !it.is_empty());
        let isr =
            isr.map_or_else(String::new, |it| format!(", from outside the ISR {}", node_list(it)));
        let text = format!(
            "The controller elected n{leader} for epoch {epoch} {how}{isr}. Any committed records \
             that it lacked are lost. The state-change.log of n{leader} shows from which offset."
        );
        let conclusion = Conclusion::new(cause, Basis::Observed, text);
        let diagnosis = Diagnosis {
            new_leader: Some(format!("n{leader}")),
            ..conclusion.citing([event.index]).into_diagnosis("election", Some(partition))
        };
        Some(Risk { severity: Severity::AtRisk, first: None, diagnosis })
    });
    risks.collect()
}

/// Returns the followers that were ahead of their leader, unless `found` has those offsets.
pub(crate) fn ahead_of_leader(partition: &str, table: &Table, found: &[Risk]) -> Vec<Risk> {
    let mut reported: BTreeSet<i64> = found.iter().filter_map(|it| it.first).collect();
    let risks = table.ahead.iter().filter_map(|event| {
        let Change::AheadOfLeader { log_end, leader_end } = event.value.change else { return None };
        let offsets = (leader_end < log_end && reported.insert(leader_end))
            .then(|| (leader_end, log_end - 1))?;
        let (node, range) = (&event.value.node, offset_range(offsets));
        let text =
            format!("The leader of {partition} lacks {range}, which its follower {node} has.");
        let conclusion = Conclusion::new(Cause::LogAheadOfLeader, Basis::Observed, text);
        let diagnosis =
            conclusion.citing([event.index]).into_diagnosis("truncation", Some(partition));
        let diagnosis = Diagnosis { offsets: Some(offsets), ..diagnosis };
        Some(Risk { severity: Severity::AtRisk, first: Some(leader_end), diagnosis })
    });
    risks.collect()
}

/// `has_tail` is true if a replica's log is known to have had the records.
fn cause(
    case: &Case,
    truncation: Option<&Truncation>,
    term: Option<&Term>,
    has_tail: bool,
) -> Conclusion {
    let is_evident = truncation.is_some() || case.was_committed() || case.loss.offsets.is_some();
    let damage = case.failover.damage;
    let found = unclean_election(case)
        .or_else(|| {
            damaged_log(case)
                .filter(|_| is_evident || damage.empty_log.or(damage.recovery).is_some())
        })
        .or_else(|| truncated_by_recovery(case))
        .or_else(|| adopted_high_watermark(case, truncation?, term?))
        .or_else(|| uncommitted_tail(case).filter(|_| truncation.is_some() || has_tail))
        .or_else(|| recovering_leader(case, term?))
        .or_else(|| crashed_leader(case))
        .or_else(|| elected_from_elr(case))
        .or_else(|| elected_outside_isr(case))
        .or_else(|| elected_from_isr(case).filter(|_| is_evident));
    found.map_or_else(|| unexplained(case, truncation), |found| qualified(found, &case.failover))
}

/// Matches if the high watermark passed the truncation offset only after the node began to follow.
fn adopted_high_watermark(case: &Case, truncation: &Truncation, term: &Term) -> Option<Conclusion> {
    let Change::Follower { high_watermark: Some(before), .. } = truncation.follower?.value.change
    else {
        return None;
    };
    let after = truncation.high_watermark.filter(|_| {
        before <= truncation.offset
            && term.committed.is_none()
            && case.failover.was_in_isr() == Some(true)
    })?;
    let text = format!(
        "{} began to follow with high watermark {before}, but truncated below high watermark \
         {after}, which it appears to have taken from the new leader. {}",
        truncation.event.value.node,
        case.outcome()
    );
    Some(Conclusion::new(Cause::FollowerHwAdoptedBeforeTruncation, Basis::Inferred, text))
}

/// Matches if an intact, eligible replica took over, so that the records cannot have been committed.
fn uncommitted_tail(case: &Case) -> Option<Conclusion> {
    let failover = &case.failover;
    let was_eligible = failover.was_in_isr() == Some(true) || failover.was_in_elr();
    let is_stalled = matches!(failover.replication, Replication::StalledAt(_));
    if case.was_committed()
        || !(is_stalled || (was_eligible && !failover.damage.is_any()))
        || (failover.new_leader.is_some() && failover.new_leader == failover.old_leader)
    {
        return None;
    }
    let leader = failover.old_leader.as_deref().unwrap_or("The old leader");
    let (cause, reason) = match failover.isolation {
        Some(_) => (Cause::AcksOneIsolatedLeader, "while its followers were not fetching"),
        None => {
            (Cause::AcksOneUnreplicatedWrites, "and lost leadership before they were replicated")
        }
    };
    let (cause, meaning) = match case.acks() {
        Acks::All => (Cause::LogTruncated, "With acks=all they were never acknowledged."),
        Acks::One | Acks::Zero => (cause, "The producers did not use acks=all, so they are lost."),
        Acks::Unknown => (
            cause,
            "They are lost if a producer used acks=1 or acks=0, which broker logs do not show. \
             With acks=all they were never acknowledged.",
        ),
    };
    let text =
        format!("{leader} appended {} {reason}. {} {meaning}", case.records(), case.outcome());
    Some(Conclusion::new(cause, Basis::Inferred, text).citing(failover.isolation))
}

/// Matches a leader in the `RECOVERING` state whose predecessor's log is missing.
fn recovering_leader(case: &Case, term: &Term) -> Option<Conclusion> {
    let failover = &case.failover;
    let index =
        term.recovering.filter(|_| failover.isr.is_none() && failover.election.is_none())?;
    let text = format!(
        "{} took over in the RECOVERING state, which follows an unclean election, and lacked {}. {}",
        case.new_leader(),
        case.records(),
        case.outcome()
    );
    Some(Conclusion::new(Cause::UncleanElection, Basis::Inferred, text).citing([index]))
}

/// Matches a leader that had crashed, if no line shows that it lacks committed records.
fn crashed_leader(case: &Case) -> Option<Conclusion> {
    let failover = &case.failover;
    let crash = failover.damage.crash.filter(|_| !failover.was_ineligible());
    // A controller falls back to the last known leader only after unclean shutdowns.
    if crash.is_none()
        && (case.was_committed() || failover.election != Some(Election::LastKnownLeader))
    {
        return None;
    }
    let text = format!(
        "{} was elected after an unclean shutdown, before it had caught up with any other replica. \
         {} If its host lost power, it lacks the later records that it had not flushed \
         (disk.unsynced-data-lost). If only the process died, it lost nothing. The logs do not \
         show which.",
        case.new_leader(),
        case.outcome()
    );
    Some(Conclusion::new(Cause::FailoverLeaderCrashed, Basis::Unknown, text).citing(crash))
}

fn unexplained(case: &Case, truncation: Option<&Truncation>) -> Conclusion {
    let own = truncation
        .map(|it| format!("{} truncated its log to offset {}.", it.event.value.node, it.offset));
    let action = case.failover.election_fact().map(|it| it.to_string()).or(own).unwrap_or_default();
    let committed =
        truncation.and_then(|it| Some((it.offset, it.high_watermark?.saturating_sub(1))));
    let (cause, basis) = match truncation {
        Some(_) => (Cause::LogTruncated, Basis::Observed),
        None => (Cause::FailoverOffsetsReused, Basis::Unknown),
    };
    let meaning = if case.was_committed() {
        let offsets = committed.map_or_else(|| case.records().to_string(), offset_range);
        format!("That is below the high watermark: the committed {offsets} were discarded.")
    } else {
        format!("The logs do not show whether {} had been acknowledged.", case.records())
    };
    let text = format!(
        "{action} {meaning} Add the other nodes' server.log and state-change.log to see why."
    );
    Conclusion::new(cause, basis, text)
}
