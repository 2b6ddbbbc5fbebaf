//! Reads from the lanes of the `mix` workload what may happen to the replicas of their topics.
//!
//! Such a lane records the brokers' defaults and each of its reassignments, and never enables unclean
//! elections. Its replicas can therefore be checked like those of the queue's topics.

use std::collections::BTreeMap;

use history::History;
use history::internal::fault::Moment;
use history::internal::lane::{AdminRequest, LaneEvent, MIX, Request};

#[derive(Default)]
pub(super) struct MixTopic {
    /// True if the brokers' default forbids unclean elections.
    pub(super) has_clean_elections: bool,
    /// The lane's first reassignment, whatever its outcome.
    pub(super) first_move: Option<Moment>,
}

pub(super) fn mix_topics<'a>(
    history: &'a History,
    unclean_config: &str,
) -> BTreeMap<&'a str, MixTopic> {
    let mut by_lane: BTreeMap<&str, (&str, MixTopic)> = BTreeMap::new();
    for event in &history.lanes {
        let lane = event.value.lane.as_str();
        match (&event.value.event, by_lane.get_mut(lane)) {
            (LaneEvent::Started { topic, preset: Some(preset), .. }, _) if preset == MIX => {
                by_lane.insert(lane, (topic, MixTopic::default()));
            }
            (LaneEvent::Defaults(configs), Some((_, topic))) => {
                topic.has_clean_elections =
                    configs.get(unclean_config).is_some_and(|it| it == "false");
            }
            (LaneEvent::Write(write), Some((_, topic)))
                if matches!(write.request, Request::Admin(AdminRequest::Reassign { .. })) =>
            {
                topic
                    .first_move
                    .get_or_insert(Moment { index: event.index, time_ns: write.sent_ns });
            }
            _ => {}
        }
    }
    by_lane.into_values().collect()
}
