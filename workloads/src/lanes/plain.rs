//! Restricts lanes to what a broker without Kafka's replication can be expected to do.
//!
//! A plain lane has one topic with default configs for its whole life, and refers to it by name. Its
//! events have the nil topic ID, which tells the checkers that the brokers choose the replicas.

use history::lane::{LanePlan, Step};

/// Keeps the steps of producers, readers and classic groups, and the first creation of the topic.
pub fn make_plain(plan: &mut LanePlan) {
    let mut has_topic = false;
    for phase in &mut plan.phases {
        phase.retain_mut(|step| match step {
            Step::Create { configs, .. } => {
                configs.clear();
                !std::mem::replace(&mut has_topic, true)
            }
            Step::InitTransactions { v2, .. } => {
                *v2 = false;
                true
            }
            // A store may limit the length of the keys that it derives from a topic's name.
            Step::Name { longest, .. } => {
                *longest = false;
                true
            }
            Step::Keep
            | Step::Produce { .. }
            | Step::ProduceAll { .. }
            | Step::Resend { .. }
            | Step::BumpEpoch
            | Step::NewProducer
            | Step::DeleteRecords { .. }
            | Step::Read { .. }
            | Step::EndTransaction { .. }
            | Step::Commit { .. }
            | Step::DeleteOffset { .. }
            | Step::DeleteGroup
            | Step::Join { .. }
            | Step::Leave
            | Step::Describe
            | Step::Inspect
            | Step::Delay { .. }
            | Step::Deliver
            | Step::Overlap { .. }
            | Step::Sleep { .. } => true,
            Step::Delete
            | Step::AddPartition
            | Step::Configure { .. }
            | Step::ReplaceConfigs { .. }
            | Step::Reassign { .. }
            | Step::CancelReassignment { .. }
            | Step::Elect { .. }
            | Step::Lead { .. }
            | Step::ReadReplica { .. }
            | Step::MoveReplica { .. }
            | Step::Offload { .. }
            | Step::SetUser { .. }
            | Step::Lookup { .. }
            | Step::Consumer(_)
            | Step::Share(_) => false,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lanes::generator::generate_lanes;

    #[test]
    fn plain_lane_creates_one_topic_and_keeps_its_writes() {
        let count = |plan: &LanePlan, is_counted: fn(&Step) -> bool| {
            plan.phases.iter().flatten().filter(|step| is_counted(step)).count()
        };
        let is_write = |step: &Step| matches!(step, Step::Produce { .. });
        let is_replacement = |step: &Step| matches!(step, Step::Create { .. } | Step::Delete);
        let lanes = generate_lanes(1, 40, 4);
        let is_longest = |step: &Step| matches!(step, Step::Name { longest: true, .. });
        assert!(lanes.iter().any(|lane| count(lane, is_replacement) > 1));
        assert!(lanes.iter().any(|lane| count(lane, is_longest) > 0));
        for lane in lanes {
            let mut plain = lane.clone();
            make_plain(&mut plain);
            assert!(count(&plain, is_replacement) <= 1);
            assert_eq!(count(&plain, is_longest), 0);
            assert_eq!(count(&plain, is_write), count(&lane, is_write));
        }
    }
}
