//! Reconstructs a leader change from samples of replica state.

use std::collections::{BTreeMap, BTreeSet};

use history::internal::PartitionName;
use history::{History, Probe};

use super::failover::{Failover, Replication};
use super::losses::Loss;

/// Maps the name that clients record for a partition of a recreated topic, such as `t.2-0`, to the
/// name that brokers use, such as `t-0`.
pub(in crate::diagnosis) fn recreated_name(history: &History, partition: &str) -> Option<String> {
    let name = PartitionName::parse(partition)?.original()?.to_string();
    history.deleted.contains(&name).then_some(name)
}

/// Returns the samples of `partition`, without those of a deleted topic with the same name.
pub fn probes_of<'a>(history: &'a History, partition: &str) -> Vec<&'a Probe> {
    let recreated = recreated_name(history, partition);
    let name = history.probed.find(recreated.as_deref().unwrap_or(partition));
    let mut probes: Vec<_> = history.probes.iter().filter(|it| Some(it.key) == name).collect();
    if let Some(topic_id) = recreated.and(probes.last()).map(|last| last.topic_id) {
        probes.retain(|probe| probe.topic_id == topic_id);
    }
    probes
}

pub(in crate::diagnosis) fn contains(probe: &Probe, offset: i64) -> bool {
    (probe.state.log_start..probe.state.log_end).contains(&offset)
}

/// Looks up the leader epoch of `offset` in the sampled replica's epoch cache.
pub(in crate::diagnosis) fn epoch_at(probe: &Probe, offset: i64) -> Option<i32> {
    epoch_in(&probe.epochs, offset).filter(|_| contains(probe, offset))
}

/// Looks up the leader epoch of `offset` in a list of epochs and their start offsets.
pub fn epoch_in(epochs: &[(i32, i64)], offset: i64) -> Option<i32> {
    epochs.iter().take_while(|(_, start)| *start <= offset).last().map(|(epoch, _)| *epoch)
}

/// Returns the leader epoch in which the lost record at `offset` was written.
fn written_epoch(probes: &[&Probe], loss: &Loss, offset: i64) -> Option<i32> {
    let default_ns = if loss.may_be_unsampled { loss.first_acked_ns } else { u64::MAX };
    let until_ns = loss.reused_by.map_or(default_ns, |send| send.invoked_ns);
    let earlier = probes.iter().filter(|probe| probe.answered_ns < loss.first_acked_ns);
    let current = earlier.map(|probe| probe.state.leader_epoch).max();
    let holders = probes.iter().filter(|probe| {
        (loss.first_sent_ns..until_ns).contains(&probe.answered_ns) && contains(probe, offset)
    });
    // The first holder may have had an attempt that was never acknowledged. A later epoch has then
    // committed the retry at the same offset, and lost it in turn.
    let is_dropped = |epoch: &i32| {
        let mut epochs = probes.iter().flat_map(|probe| &probe.epochs);
        epochs.any(|(later, start)| later > epoch && *start <= offset)
    };
    let committers = holders.clone().filter(|it| it.leads && it.state.high_watermark > offset);
    let committed = committers.filter_map(|probe| epoch_at(probe, offset)).find(is_dropped);
    let holder = holders.min_by_key(|probe| (!probe.leads, probe.index));
    let first = holder.and_then(|probe| epoch_at(probe, offset)).or(current);
    // Without a send that reused the offset, the committed record could be the successor's.
    committed.filter(|_| loss.reused_by.is_some()).or(first)
}

/// Finds the leader epoch that started without the lost records.
pub(in crate::diagnosis) fn failover(
    history: &History,
    probes: &[&Probe],
    loss: &Loss,
) -> Option<Failover> {
    let (offset, last) = loss.offsets?;
    let written = written_epoch(probes, loss, offset)?;
    let epochs = probes.iter().flat_map(|probe| probe.epochs.iter().copied());
    let leaderless = leaderless_epochs(probes);
    let successors = epochs.filter(|(epoch, start)| {
        *epoch > written && *start <= offset && !leaderless.contains(epoch)
    });
    let all = probes.iter().copied();
    // A leader that never truncated an older record at the offset starts its epoch above it.
    // Without a lost write, the divergence itself is the better diagnosis.
    let diverged = all
        .clone()
        .filter(|it| loss.anomaly == "lost-write" && it.leads && it.state.leader_epoch > written);
    let mut diverged = diverged.filter(|it| epoch_at(it, offset).is_some_and(|own| own < written));
    let (epoch, start) =
        successors.min_by_key(|(epoch, start)| (offset.abs_diff(*start), *epoch)).or_else(
            || diverged.find_map(|it| it.epochs.last().copied().filter(|it| it.0 > written)),
        )?;
    let leader_of =
        |epoch| all.clone().filter(move |it| it.leads && it.state.leader_epoch == epoch);
    let (old, new) = (leader_of(written).next_back(), leader_of(epoch).next());
    let before = all.clone().filter(|probe| probe.state.leader_epoch < epoch);
    // Include follower samples, in case the previous leader was never sampled. Followers learn the
    // ISR from the controller. Not every sample of a partition epoch has its ELR.
    let latest = before
        .clone()
        .filter(|probe| new.is_none_or(|new| probe.index < new.index))
        .max_by_key(|probe| {
            let epochs = (probe.state.leader_epoch, probe.state.partition_epoch);
            (epochs, probe.state.elr.is_some(), probe.leads, probe.index)
        });
    let mut holders = before.filter(|probe| epoch_at(probe, offset) == Some(written));
    let committed = holders.clone().find(|probe| probe.state.high_watermark > offset);
    let stalled =
        old.filter(|old| old.asked_ns >= loss.first_acked_ns && old.state.high_watermark <= offset);
    let latest_epoch = holders.clone().filter_map(|probe| epoch_in(&probe.epochs, last)).max();
    // Without a sample of the record, `written` is only the last epoch that was seen before it. It is
    // certain if no replica was behind it, and no epoch lies between it and the new one.
    let had_reached = |node| {
        let mut own = all.clone().filter(|it| it.node == node);
        own.any(|it| it.answered_ns < loss.first_sent_ns && it.state.leader_epoch == written)
    };
    let nodes: BTreeSet<_> = all.clone().map(|it| it.node).collect();
    let only_epoch =
        (epoch - 1 == written && nodes.into_iter().all(had_reached)).then_some(written);
    let name = |probe: &Probe| history.probed.get(probe.node).to_owned();
    Some(Failover {
        old_leader: old.map(name),
        new_leader: new.map(name),
        epoch: Some((epoch, start)),
        written: latest_epoch.or(only_epoch).map(|latest| (written, latest)),
        diverged_at: first_missed_epoch(probes, epoch),
        seen_ns: all.clone().find(|it| it.state.leader_epoch >= epoch).map(|it| it.answered_ns),
        isr: latest.map(|probe| probe.state.isr.clone()),
        elr: latest.and_then(|probe| probe.state.elr.clone()).unwrap_or_default(),
        replication: match (committed, stalled) {
            (Some(_), _) => Replication::Committed,
            (None, Some(old)) => Replication::StalledAt(old.state.high_watermark),
            (None, None) => Replication::Unknown,
        },
        last_held: all.clone().rfind(|it| epoch_at(it, offset) == Some(written)).map(|it| it.index),
        had_records: new.is_some_and(|new| holders.any(|probe| probe.node == new.node)),
        events: [committed.or(old), latest, new].into_iter().flatten().map(|it| it.index).collect(),
        ..Failover::default()
    })
}

/// Returns the first sample of the leader after the records of `loss` were acknowledged, if that was
/// elected before they were sent.
pub(in crate::diagnosis) fn unchanged_leader<'a>(
    probes: &[&'a Probe],
    loss: &Loss,
) -> Option<&'a Probe> {
    let earlier = probes.iter().filter(|it| it.answered_ns < loss.first_sent_ns);
    let epoch = earlier.map(|it| it.state.leader_epoch).max()?;
    let mut later = probes.iter().copied().filter(|it| it.asked_ns >= loss.first_acked_ns);
    later.find(|it| it.leads && it.state.leader_epoch == epoch)
}

/// Returns the start of the first earlier epoch that the leader of `epoch` never followed. It has not
/// truncated its log for that epoch, so its election replaces the records from there on.
fn first_missed_epoch(probes: &[&Probe], epoch: i32) -> Option<i64> {
    let new = probes.iter().find(|it| it.leads && it.state.leader_epoch == epoch)?;
    let (followed, _) = new.epochs.iter().rfind(|(it, _)| *it < epoch)?;
    let old = probes.iter().rfind(|it| it.leads && it.state.leader_epoch < epoch)?;
    old.epochs.iter().find(|(it, _)| it > followed).map(|(_, start)| *start)
}

/// Returns the epochs without a leader. Probes can still list them, because `OffsetForLeaderEpoch` echoes
/// any epoch below a replica's first.
///
/// Such an epoch was sampled without an ISR, or an empty follower of a later leader began to list it,
/// although no leader ever did. The second kind passes while no broker can be sampled.
pub(in crate::diagnosis) fn leaderless_epochs(probes: &[&Probe]) -> BTreeSet<i32> {
    let epochs = |is_wanted: fn(&Probe) -> bool| -> BTreeSet<i32> {
        probes.iter().filter(|it| is_wanted(it)).map(|it| it.state.leader_epoch).collect()
    };
    let listed = |probe: &Probe| probe.epochs.iter().map(|it| it.0).collect::<BTreeSet<_>>();
    let (led, mut previous) = (epochs(|it| it.leads), BTreeMap::new());
    let mut echoed = BTreeSet::new();
    for probe in probes {
        let current = probe.state.leader_epoch;
        let before =
            previous.insert(probe.node, *probe).filter(|it| it.state.leader_epoch == current);
        if before.is_some_and(|it| it.epochs.is_empty()) && led.contains(&current) {
            echoed.extend(listed(probe).into_iter().filter(|it| *it < current));
        }
    }
    let of_leaders = probes
        .iter()
        .filter(|it| it.leads && !echoed.is_empty())
        .flat_map(|it| listed(it))
        .collect();
    &(&epochs(|it| it.state.isr.is_empty()) | &(&echoed - &of_leaders)) - &led
}
