//! Queries over samples of replica state.

use std::collections::{BTreeMap, BTreeSet};

use history::PartitionName;
use history::{History, Probe};

use super::losses::Loss;

/// Maps the name that clients record for a partition of a recreated topic, such as `t.2-0`, to the
/// name that brokers use, such as `t-0`.
pub(crate) fn recreated_name(history: &History, partition: &str) -> Option<String> {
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

pub(crate) fn contains(probe: &Probe, offset: i64) -> bool {
    (probe.state.log_start..probe.state.log_end).contains(&offset)
}

/// Looks up the leader epoch of `offset` in the sampled replica's epoch cache.
pub(crate) fn epoch_at(probe: &Probe, offset: i64) -> Option<i32> {
    epoch_in(&probe.epochs, offset).filter(|_| contains(probe, offset))
}

/// Looks up the leader epoch of `offset` in a list of epochs and their start offsets.
pub fn epoch_in(epochs: &[(i32, i64)], offset: i64) -> Option<i32> {
    epochs.iter().take_while(|(_, start)| *start <= offset).last().map(|(epoch, _)| *epoch)
}

/// Returns the first sample of the leader after the records of `loss` were acknowledged, if that was
/// elected before they were sent.
pub(crate) fn unchanged_leader<'a>(probes: &[&'a Probe], loss: &Loss) -> Option<&'a Probe> {
    let earlier = probes.iter().filter(|it| it.answered_ns < loss.first_sent_ns);
    let epoch = earlier.map(|it| it.state.leader_epoch).max()?;
    let mut later = probes.iter().copied().filter(|it| it.asked_ns >= loss.first_acked_ns);
    later.find(|it| it.leads && it.state.leader_epoch == epoch)
}

/// Returns the epochs without a leader. Probes can still list them, because `OffsetForLeaderEpoch` echoes
/// any epoch below a replica's first.
///
/// Such an epoch was sampled without an ISR, or an empty follower of a later leader began to list it,
/// although no leader ever did. The second kind passes while no broker can be sampled.
pub(crate) fn leaderless_epochs(probes: &[&Probe]) -> BTreeSet<i32> {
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
