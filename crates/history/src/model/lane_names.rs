//! Derives the names of the partitions and nodes that lanes know only by their numbers.

use std::collections::{BTreeMap, BTreeSet};

use super::brokers::Brokers;
use crate::History;
use crate::lane::{AdminRequest, LaneEvent, Request};

impl History {
    /// Sets [`History::brokers`] and [`History::lane_partitions`].
    pub(crate) fn derive_names(&mut self) {
        let (mut topics, mut partitions) = (BTreeMap::new(), BTreeSet::new());
        let mut ids = BTreeSet::<&i32>::new();
        for event in &self.lanes {
            let lane = event.value.lane.as_str();
            let mut add = |it: i32| partitions.extend(topics.get(lane).map(|topic| (*topic, it)));
            match &event.value.event {
                LaneEvent::Started { topic, brokers, .. } => {
                    topics.insert(lane, topic.as_str());
                    ids.extend(brokers);
                }
                LaneEvent::Log(read) => add(read.partition),
                LaneEvent::Write(write) => match &write.request {
                    Request::Produce(batch) => add(batch.partition),
                    Request::Admin(AdminRequest::Reassign { replicas, .. }) => {
                        ids.extend(replicas.iter().flatten());
                    }
                    _ => {}
                },
                _ => {}
            }
        }
        let names = partitions.into_iter().map(|(topic, number)| format!("{topic}-{number}"));
        self.lane_partitions = names.collect();
        self.brokers = Brokers::new(self.discovery.as_ref(), ids.into_iter().copied());
    }
}
