//! Finds the offset at which replicas differ.

use std::collections::BTreeMap;

use history::{BatchMark, History, Probe};

use crate::causes::Cause;
use crate::evidence::probes::epoch_at;
use crate::finding::{Basis, Conclusion, Diagnosis};

/// Finds the first ISR member whose epoch at `offset` differs from the leader's.
///
/// Only offsets below the leader's high watermark count. Above it, a follower that has just learned
/// of the new leader may not have truncated yet.
pub(crate) fn untruncated_follower(
    history: &History,
    probes: &[&Probe],
    offset: i64,
) -> Option<Conclusion> {
    let mut leader: Option<&Probe> = None;
    probes.iter().find_map(|probe| {
        if probe.leads {
            leader = Some(*probe).filter(|it| it.state.high_watermark > offset).or(leader);
            return None;
        }
        let leader = leader.filter(|leader| {
            probe.asked_ns >= leader.answered_ns
                && probe.state.leader_epoch == leader.state.leader_epoch
                && leader.state.isr.contains(&probe.id)
        })?;
        let expected = epoch_at(leader, offset)?;
        let actual = epoch_at(probe, offset).filter(|epoch| *epoch != expected)?;
        let text = format!(
            "{} did not truncate its log: it was in the ISR with offset {offset} from epoch \
             {actual}, where leader {} had committed a record from epoch {expected}.",
            history.probed.get(probe.node),
            history.probed.get(leader.node),
        );
        Some(
            Conclusion::new(Cause::FollowerNotTruncated, Basis::Observed, text)
                .citing([leader.index, probe.index]),
        )
    })
}

/// A batch and the index of the event that lists it.
pub(crate) type Listed = (BatchMark, u64);
/// The sorted batches of each replica.
type Replicas<'a> = BTreeMap<&'a str, Vec<Listed>>;

/// Returns the pairs of replicas whose offset ranges overlap.
fn overlapping<'a>(replicas: &'a Replicas) -> impl Iterator<Item = (&'a [Listed], &'a [Listed])> {
    let lists = replicas.values().map(Vec::as_slice);
    let pairs = lists
        .clone()
        .enumerate()
        .flat_map(move |(position, a)| lists.clone().skip(position + 1).map(move |b| (a, b)));
    let starts_before_end = |a: &[Listed], b: &[Listed]| {
        a.first().zip(b.last()).is_some_and(|(a, b)| a.0.first <= b.0.last)
    };
    pairs.filter(move |(a, b)| starts_before_end(a, b) && starts_before_end(b, a))
}

/// Returns true if any offset can be compared between two replicas.
pub(crate) fn share_offsets(replicas: &Replicas) -> bool {
    overlapping(replicas).any(|(a, b)| shared(a, b).next().is_some())
}

/// Compares the imported segments of one partition.
pub(crate) fn diverged_segments(
    partition: &str,
    replicas: &Replicas,
    is_compacted: bool,
) -> Option<Diagnosis> {
    let pairs = overlapping(replicas).flat_map(|(a, b)| shared(a, b));
    let conflicts: Vec<_> =
        pairs.filter(|(a, b)| if is_compacted { a.epoch != b.epoch } else { a != b }).collect();
    // Compaction changes checksums but never epochs, so differing epochs are the stronger evidence.
    let by_epoch = conflicts.iter().any(|(a, b)| a.epoch != b.epoch);
    let conflicts = conflicts.iter().filter(|(a, b)| !by_epoch || a.epoch != b.epoch);
    let first = conflicts.clone().map(|(a, b)| a.first.max(b.first)).min()?;
    let last = conflicts.map(|(a, b)| a.last.min(b.last)).max()?;
    let (versions, cited): (Vec<String>, Vec<u64>) = replicas
        .iter()
        .filter_map(|(node, batches)| {
            let (batch, index) = batch_at(batches, first)?;
            let version = match batch.epoch {
                ..0 => format!("checksum {}", batch.crc),
                epoch if by_epoch => format!("leader epoch {epoch}"),
                epoch => format!("leader epoch {epoch} and CRC {}", batch.crc),
            };
            Some((format!("{node} has {version}"), *index))
        })
        .unzip();
    let caveat = if by_epoch {
        "Segments do not show which records were committed."
    } else {
        "Compaction also changes checksums, so this is expected in a compacted topic."
    };
    let text =
        format!("The replicas differ from offset {first}: {}. {caveat}", versions.join(", "));
    let conclusion = Conclusion::new(Cause::ReplicasDiverged, Basis::Observed, text).citing(cited);
    let diagnosis = conclusion.into_diagnosis("replica-divergence", Some(partition));
    Some(Diagnosis { offsets: Some((first, last)), ..diagnosis })
}

fn batch_at(batches: &[Listed], offset: i64) -> Option<&Listed> {
    let position = batches.partition_point(|(batch, _)| batch.last < offset);
    batches.get(position).filter(|(batch, _)| batch.first <= offset)
}

/// Returns the pairs of batches that share an offset. A dump of single records has neither the
/// epochs nor the CRCs of their batches, so it can be compared only with another such dump.
fn shared<'a>(a: &'a [Listed], b: &'a [Listed]) -> impl Iterator<Item = (BatchMark, BatchMark)> {
    [(a, b), (b, a)].into_iter().flat_map(|(own, other)| {
        let pairs = own.iter().filter_map(move |(it, _)| Some((*it, batch_at(other, it.first)?.0)));
        pairs.filter(|(own, other)| (own.epoch < 0) == (other.epoch < 0))
    })
}
