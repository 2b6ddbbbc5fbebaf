//! Finds when a partition has recovered from the loss of a replica's data.
//!
//! A loss can spread only until every replica has the log of one leader again. That is certain once
//! all of them, in one leader epoch, have committed a record that was appended after the heal: a
//! follower truncates before it fetches in an epoch, and its high watermark is within its own log.

use std::collections::{BTreeMap, BTreeSet};

use history::{History, NameId, Probe};

/// Maps each partition and each time in `heals_ns` to the time by which the partition's `replicas`
/// had converged afterwards. Omits what the probes do not show.
pub(super) fn times<'a>(
    history: &'a History,
    replicas: &BTreeMap<&str, BTreeSet<&str>>,
    heals_ns: &BTreeSet<u64>,
) -> BTreeMap<&'a str, BTreeMap<u64, u64>> {
    let mut partitions: BTreeMap<NameId, Vec<&Probe>> = BTreeMap::new();
    for probe in history.probes.iter().filter(|_| !heals_ns.is_empty()) {
        partitions.entry(probe.key).or_default().push(probe);
    }
    let times = partitions.into_iter().filter_map(|(key, probes)| {
        let key = history.probed.get(key);
        let count = replicas.get(key).filter(|_| !history.deleted.contains(key))?.len();
        // A partition that did not converge after one heal did not after a later one.
        let times = heals_ns.iter().map_while(|ns| Some((*ns, converged_ns(&probes, count, *ns)?)));
        Some((key, times.collect()))
    });
    times.collect()
}

fn converged_ns(probes: &[&Probe], replicas: usize, healed_ns: u64) -> Option<u64> {
    // For each leader epoch, the leader's first log end offset and the nodes that have passed it.
    let mut epochs: BTreeMap<i32, (i64, BTreeSet<NameId>)> = BTreeMap::new();
    let later = &probes[probes.partition_point(|probe| probe.answered_ns < healed_ns)..];
    for probe in later.iter().filter(|probe| probe.asked_ns >= healed_ns) {
        let state = &probe.state;
        if probe.leads {
            epochs.entry(state.leader_epoch).or_insert_with(|| (state.log_end, BTreeSet::new()));
        }
        let Some((log_end, nodes)) = epochs.get_mut(&state.leader_epoch) else { continue };
        // A follower that has not truncated yet still has the high watermark of another log.
        let has_epoch = probe.epochs.last().is_some_and(|(epoch, _)| *epoch == state.leader_epoch);
        if has_epoch && state.high_watermark > *log_end {
            nodes.insert(probe.node);
        }
        if nodes.len() == replicas {
            return Some(probe.answered_ns);
        }
    }
    None
}
