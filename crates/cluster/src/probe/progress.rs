//! Detects whether a recovering cluster is making progress.
//!
//! A sample counts as progress only if it is better than every earlier one, and offsets are capped
//! at the first log end offset that the leader reported. Neither a flapping ISR nor continued
//! writes can therefore extend a wait forever.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use history::Key;

use super::offsets::{LeaderEnds, LogOffset, Offsets, offsets};
use super::view::View;
use crate::nodes::node::{NodeName, NodeSpec};

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Measure {
    Responded(NodeName),
    HasLeader(Key),
    IsrSize(Key),
    HighWatermark(Key),
    LogEnd(Key, NodeName),
}

/// The best state observed during one wait.
#[derive(Debug, Default)]
pub(super) struct Progress {
    best: BTreeMap<Measure, i64>,
    targets: BTreeMap<Key, i64>,
}

impl Progress {
    /// Adds a sample. Returns true if any measure is better than in all earlier samples.
    pub(super) fn update(
        &mut self,
        view: &View,
        leaders: &BTreeMap<Key, LeaderEnds>,
        followers: &BTreeMap<NodeName, Offsets>,
    ) -> bool {
        let responded = view.answers.iter().filter(|(_, response)| response.is_ok());
        let mut sample: Vec<_> =
            responded.map(|(node, _)| (Measure::Responded(*node), 1)).collect();
        for (key, partition) in &view.keys {
            let isr_size = i64::try_from(partition.isr.len()).unwrap_or(i64::MAX);
            sample.push((Measure::IsrSize(key.clone()), isr_size));
            sample.push((Measure::HasLeader(key.clone()), partition.leader.is_some().into()));
        }
        for (key, ends) in leaders {
            let Some(log_end) = ends.log_end else { continue };
            let target = *self.targets.entry(key.clone()).or_insert(log_end);
            let high_watermark = ends.high_watermark.unwrap_or(0);
            sample.push((Measure::HighWatermark(key.clone()), high_watermark.min(target)));
            for (node, log_ends) in followers {
                if let Some(Ok(log_end)) = log_ends.get(key) {
                    sample.push((Measure::LogEnd(key.clone(), *node), target.min(*log_end)));
                }
            }
        }
        sample.retain(|(measure, value)| value > self.best.get(measure).unwrap_or(&0));
        let improved = !sample.is_empty();
        self.best.extend(sample);
        improved
    }
}

/// Returns the log end offsets of the out-of-sync replicas on responsive brokers.
pub(super) async fn lagging_log_ends(
    nodes: &[NodeSpec],
    view: &View,
) -> BTreeMap<NodeName, Offsets> {
    let mut requests = Vec::new();
    for node in nodes.iter().filter(|node| view.answers.get(&node.name).is_some_and(Result::is_ok))
    {
        let lagging = view.keys.iter().filter(|(_, partition)| {
            partition.replicas.contains(&node.name) && !partition.isr.contains(&node.name)
        });
        let keys: Vec<&Key> = lagging.map(|(key, _)| key).collect();
        requests.push(async move {
            (node.name, offsets(node, keys, LogOffset::End).await.unwrap_or_default())
        });
    }
    join_all(requests).await.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::PartitionView;

    #[test]
    fn isr_growth_counts_as_progress_only_above_its_previous_maximum() {
        let mut progress = Progress::default();
        let samples: [&[u32]; 6] = [&[1], &[1, 2], &[], &[2], &[2, 3], &[1, 2, 3]];
        let improved = samples.map(|isr| {
            let partition = PartitionView {
                leader: isr.first().copied().map(NodeName::new),
                isr: isr.iter().copied().map(NodeName::new).collect(),
                ..PartitionView::default()
            };
            let view = View { keys: [(Key::from("t-0"), partition)].into(), ..View::default() };
            progress.update(&view, &BTreeMap::new(), &BTreeMap::new())
        });
        assert_eq!(improved, [true, true, false, false, false, true]);
    }

    #[test]
    fn follower_offset_counts_as_progress_only_up_to_initial_leader_log_end() {
        let (mut progress, key) = (Progress::default(), Key::from("t-0"));
        let samples = [(100, 10), (110, 60), (120, 60), (130, 130), (140, 140)];
        let improved = samples.map(|(leader, follower)| {
            let ends = LeaderEnds { log_end: Some(leader), high_watermark: Some(leader) };
            let followers = [(NodeName::new(2), [(key.clone(), Ok(follower))].into())].into();
            progress.update(&View::default(), &[(key.clone(), ends)].into(), &followers)
        });
        assert_eq!(improved, [true, true, false, true, false]);
    }
}
