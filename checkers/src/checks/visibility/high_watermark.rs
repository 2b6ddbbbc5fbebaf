//! Checks claims against the high watermarks that leaders reported later.
//!
//! A leader's high watermark never decreases within its epoch (R18), so a later sample bounds all
//! that the leader had committed. A lower sample is correct in two cases, and the claim is then
//! compared with the next one:
//!
//! - The leader may be deposed: a later epoch can have committed the offset.
//! - The leader is new, and inherited the offset with an outdated high watermark. It must reject
//!   `ListOffsets` until it has caught up (KIP-207), so this excuses only probes and fetches.
//!
//! Another broker does not show where its epochs start. It has not inherited a record that was sent
//! after it was seen to lead, unless a fault on it let a peer replace it without a new epoch (`fail-over`).
//!
//! The first sample that confirms a claim is a claim itself, so only the samples that were requested
//! before its response need a comparison too. A claim counts as checked only if its very next sample
//! decides it: after a lower sample, a later one cannot show that the offset was already committed when
//! the claim was made.

use std::collections::BTreeSet;

use super::{Partition, describe};
use crate::checks::findings::Findings;
use crate::model::permissions::{Act, Missing, Subject};
use crate::model::replicas::leadership::Term;
use crate::model::replicas::{Response, Sample};
use crate::model::timeline::{Claim, Source, requested_from};
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind::{self, HwRegression, HwViolation};
use crate::verdict::class::Class;
use crate::verdict::guarantees::VisibilityEvidence;

pub(super) const FOLLOWER_CHECK: &str = "followers.serve-committed";
/// The number of inconclusive samples after which a claim is left uncompared, to keep time linear.
const MAX_SAMPLES: usize = 256;

enum Comparison {
    Confirmed,
    Contradicted(AnomalyKind),
    /// Contradicted in a way that another rule reports.
    ReportedElsewhere,
}

/// The first sample that confirms or contradicts a claim.
struct Decision<'a> {
    claim: Claim<'a>,
    sample: &'a Sample<'a>,
    /// True if no inconclusive sample precedes it.
    is_next: bool,
    comparison: Comparison,
}

pub(super) fn check(partition: &Partition<'_>, findings: &mut Findings) {
    let timeline = &partition.timeline;
    if timeline.log.samples.is_empty() {
        findings.visibility.unprobed += timeline.claims.len() as u64;
        return;
    }
    for samples in timeline.terms.values() {
        check_monotonic(partition, samples, findings);
        check_served(partition, samples, findings);
    }
    let periodic = timeline.leaders.iter().filter(|it| !matches!(it.response, Response::Bounds(_)));
    findings.visibility.leader_samples += periodic.count() as u64;
    let mut reported = BTreeSet::new();
    for decision in decide(partition, &mut findings.visibility) {
        let Decision { claim, sample, is_next, comparison } = decision;
        let is_excused = match comparison {
            Comparison::Confirmed if is_next && is_follower_fetch(&claim) => {
                findings.passed(FOLLOWER_CHECK, Class::Safety);
                false
            }
            Comparison::Contradicted(anomaly) => {
                report(partition, (&claim, sample), anomaly, &mut reported, findings)
            }
            _ => false,
        };
        let evidence = &mut findings.visibility;
        *match claim.source {
            _ if is_excused => &mut evidence.excused,
            _ if !is_next => &mut evidence.uncompared,
            Source::Poll { .. } | Source::LaneRead => &mut evidence.polls,
            Source::Acknowledgement { .. } | Source::LaneAcknowledgement => {
                &mut evidence.acknowledgements
            }
            Source::Replica(_) | Source::Response => &mut evidence.high_watermarks,
        } += claim.count;
    }
}

/// Compares each claim with the later samples, and counts in `evidence` those that none decides.
fn decide<'a>(partition: &Partition<'a>, evidence: &mut VisibilityEvidence) -> Vec<Decision<'a>> {
    let timeline = &partition.timeline;
    // A poll is the most direct evidence, so examples prefer it.
    let mut claims: Vec<_> = timeline.claims.iter().collect();
    claims.sort_by_key(|claim| !matches!(claim.source, Source::Poll { .. }));
    let mut decisions = Vec::new();
    for &claim in claims {
        let later = requested_from(&timeline.leaders, claim.time_ns).iter().take(MAX_SAMPLES);
        let decide = |(skipped, &sample): (usize, &&'a Sample<'a>)| {
            let comparison = compare(partition, &claim, sample)?;
            Some(Decision { claim, sample, is_next: skipped == 0, comparison })
        };
        let mut later = later.enumerate();
        let mut decision = later.find_map(decide);
        if let Some(first @ Decision { comparison: Comparison::Confirmed, .. }) = &mut decision {
            // The leader may have served a concurrent request first.
            let concurrent = later.take_while(|(_, it)| it.requested_ns < first.sample.received_ns);
            let mut others = concurrent.filter_map(decide);
            if let Some(it) = others.find(|it| matches!(it.comparison, Comparison::Contradicted(_)))
            {
                *first = Decision { is_next: first.is_next, ..it };
            }
        }
        evidence.uncompared += if decision.is_none() { claim.count } else { 0 };
        decisions.extend(decision);
    }
    decisions
}

/// Returns `None` if `sample` neither confirms nor contradicts the earlier `claim`.
fn compare(
    partition: &Partition<'_>,
    claim: &Claim<'_>,
    sample: &Sample<'_>,
) -> Option<Comparison> {
    if claim.end <= sample.high_watermark {
        return Some(Comparison::Confirmed);
    }
    let epoch = claim.epoch.filter(|epoch| *epoch <= sample.epoch)?;
    // Some systems let any broker serve a partition, without changing its epoch.
    let term = partition.timeline.log.leadership.terms.get(&sample.epoch);
    let term = term.filter(|term| term.leaders.len() == 1)?;
    let is_new = term.start.is_some_and(|(start, _)| start < claim.end);
    let is_missing = sample.log_end().is_some_and(|log_end| log_end < claim.end);
    let is_own = epoch == sample.epoch && matches!(claim.source, Source::Replica(it) if it.leads);
    if is_own
        || (is_new && epoch < sample.epoch)
        || (is_missing && partition.is_left_to_ledger(claim, sample.received_ns))
    {
        Some(Comparison::ReportedElsewhere)
    } else if is_missing || matches!(sample.response, Response::Bounds(_)) {
        Some(Comparison::Contradicted(HwRegression))
    } else if is_new || (epoch == sample.epoch && is_sent_to(term, claim)) {
        Some(Comparison::Contradicted(HwViolation))
    } else {
        matches!(sample.response, Response::LatestOffset)
            .then_some(Comparison::Contradicted(HwRegression))
    }
}

/// Returns true if the record of a client's `claim` was sent after `term` was seen to have a leader.
fn is_sent_to(term: &Term<'_>, claim: &Claim<'_>) -> bool {
    matches!(claim.source, Source::Acknowledgement { .. } | Source::Poll { .. })
        && term.led_ns.is_some_and(|led_ns| led_ns <= claim.since_ns)
}

/// Reports one contradicted claim for each epoch and high watermark. Returns true instead if it is
/// permitted.
fn report(
    partition: &Partition<'_>,
    (claim, sample): (&Claim<'_>, &Sample<'_>),
    anomaly: AnomalyKind,
    reported: &mut BTreeSet<(i32, i64, bool)>,
    findings: &mut Findings,
) -> bool {
    let Sample { node, epoch, high_watermark, index, received_ns, .. } = *sample;
    let Partition { permissions, timeline, .. } = partition;
    // A follower keeps a high watermark that its leader forgot in an earlier restart.
    let first = timeline.terms.get(&(epoch, node)).and_then(|samples| samples.first());
    let first = first.filter(|_| matches!(claim.source, Source::Replica(_)));
    let since_ns = first.map_or(claim.since_ns, |first| first.requested_ns.min(claim.since_ns));
    let term = timeline.log.leadership.terms.get(&epoch);
    let since_ns = match term {
        // The record is of this epoch, so no restart before the election can have forgotten it.
        Some(term) if anomaly == HwViolation && !matches!(claim.source, Source::Replica(_)) => {
            since_ns.max(term.not_before_ns.min(claim.time_ns))
        }
        _ => since_ns,
    };
    let lowest = claim.last().min(sample.log_end().unwrap_or(i64::MAX));
    let missing = Missing { missed_in: Some(epoch), ..claim.missing(lowest, received_ns) };
    let permission = (partition.losses.of_partition(missing))
        .or_else(|| {
            let restart = permissions.find(
                Act::RestoreCheckpoint,
                Subject::Node(node),
                since_ns..=received_ns,
            );
            restart.filter(|_| sample.log_end().is_none_or(|log_end| claim.end <= log_end))
        })
        .or_else(|| {
            let term = term?;
            let failover =
                permissions.find(Act::ReplaceLeader, Subject::Node(node), since_ns..=received_ns);
            failover.filter(|_| {
                matches!(sample.response, Response::Fetch(_)) && is_sent_to(term, claim)
            })
        });
    if !reported.insert((epoch, high_watermark, permission.is_some())) {
        return permission.is_some();
    }
    let example = || {
        let text = format!(
            "{}, but leader {node} later returned high watermark {high_watermark} (index {index}), \
             which excludes that offset",
            describe(claim)
        );
        partition.example(&text, [claim.index, index]).offsets([claim.last()])
    };
    match permission {
        Some(permission) => findings.waive(permission, anomaly),
        None if is_follower_fetch(claim) => {
            findings.failed(FOLLOWER_CHECK, Class::Safety, anomaly, example);
        }
        None => findings.add(anomaly, Validity::False, example),
    }
    permission.is_some()
}

const fn is_follower_fetch(claim: &Claim<'_>) -> bool {
    matches!(
        claim.source,
        Source::Replica(Sample { leads: false, response: Response::Fetch(_), .. })
    )
}

/// Returns each sample of one leader and epoch whose high watermark is below that of an earlier
/// one, after that earlier one.
fn decreases<'a>(samples: &[&'a Sample<'a>]) -> Vec<(&'a Sample<'a>, &'a Sample<'a>)> {
    let mut received = samples.to_vec();
    received.sort_by_key(|sample| sample.received_ns);
    let mut received = received.into_iter().peekable();
    let (mut highest, mut found) = (None::<&Sample<'_>>, Vec::new());
    for &sample in samples {
        let precedes =
            |it: &&Sample<'_>| it.received_ns <= sample.requested_ns && it.index < sample.index;
        while let Some(earlier) = received.next_if(precedes) {
            highest =
                highest.filter(|it| it.high_watermark >= earlier.high_watermark).or(Some(earlier));
        }
        let before = highest.take_if(|it| it.high_watermark > sample.high_watermark);
        found.extend(before.map(|before| (before, sample)));
    }
    found
}

/// Checks that the high watermark of one leader and epoch never decreases, unless the node
/// restarts. Without KRaft, a leader can resume its epoch from an older checkpoint.
fn check_monotonic(partition: &Partition<'_>, samples: &[&Sample<'_>], findings: &mut Findings) {
    for (before, sample) in decreases(samples) {
        let (node, between) =
            (Subject::Node(sample.node), before.requested_ns..=sample.received_ns);
        if let Some(restart) = partition.permissions.find(Act::RestoreCheckpoint, node, between) {
            findings.waive(restart, HwRegression);
            continue;
        }
        findings.add(HwRegression, Validity::False, || {
            let text = format!(
                "the high watermark of {}, leader in epoch {}, decreased from {} to {}",
                sample.node, sample.epoch, before.high_watermark, sample.high_watermark
            );
            partition.example(&text, [before.index, sample.index])
        });
    }
}

/// Checks the records and the last stable offset in each Fetch response of one leader and epoch.
/// Kafka reads its high watermark before the records, so only the next sample bounds them.
fn check_served(partition: &Partition<'_>, samples: &[&Sample<'_>], findings: &mut Findings) {
    for sample in samples {
        let Response::Fetch(fetch) = sample.response else { continue };
        let mut later = requested_from(samples, sample.received_ns).iter();
        let Some(next) = later.find(|next| next.index > sample.index) else { continue };
        let bound = sample.high_watermark.max(next.high_watermark);
        let what = match fetch.batches.iter().find(|batch| batch.last >= bound) {
            Some(batch) => format!("served offsets {} to {} with", batch.first, batch.last),
            None if fetch.last_stable > bound => {
                format!("reported last stable offset {} above", fetch.last_stable)
            }
            None => continue,
        };
        findings.add(HwViolation, Validity::False, || {
            let text = format!(
                "{} {what} high watermark {} ({} in its next response)",
                sample.node, sample.high_watermark, next.high_watermark
            );
            partition.example(&text, [sample.index, next.index])
        });
    }
}
