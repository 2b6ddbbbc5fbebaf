//! Generates the lanes of a comparison, in which no timer may change a response.
//!
//! They are ordinary lanes without the steps and values that start a timer: retention, compaction,
//! segment rolls by time, and the timeouts of transactions and members. A group has one member,
//! because the protocol leaves open which of several gets a partition.

use history::lane::{ConsumerConfig, ConsumerStep, LanePlan, Step};

use super::generator::generate_lanes;
use super::values::MAX_TXN_TIMEOUT_MS;

/// The oldest record that the default retention and roll time leave alone.
const MAX_AGE_MS: i32 = 7_200_000;
/// No run lasts this long, and no log gets this large.
const UNREACHED: i64 = 100_000_000;

/// Generates `count` lanes with two phases, between which the cluster can restart.
pub fn generate_compared_lanes(seed: u64, count: usize) -> Vec<LanePlan> {
    let lanes = generate_lanes(seed, count, 3).into_iter().map(|lane| {
        let mut restriction = Restriction::of(&lane);
        let mut phases = lane.phases.into_iter().map(|mut steps| {
            steps.retain_mut(|step| restriction.apply(step));
            steps
        });
        let mut before: Vec<Step> = phases.by_ref().take(2).flatten().collect();
        before.push(Step::Inspect);
        let mut after: Vec<Step> = phases.flatten().chain([Step::Inspect]).collect();
        // What the restart did to the topic must show before its consequences do.
        let has_no_topic = matches!(before[..], [.., Step::Delete, _]);
        after.insert(0, Step::Inspect);
        after.splice(2..2, has_no_topic.then_some(Step::Inspect));
        LanePlan { name: lane.name, compared: true, phases: vec![before, after] }
    });
    lanes.collect()
}

struct Restriction {
    is_compacted: bool,
    /// The config of the only member.
    member: Option<ConsumerConfig>,
}

impl Restriction {
    fn of(lane: &LanePlan) -> Self {
        let mut configs = lane.phases.iter().flatten().flat_map(Step::configs);
        let is_compacted =
            configs.any(|(name, value)| name == "cleanup.policy" && value.contains("compact"));
        Self { is_compacted, member: None }
    }

    fn allows(&self, name: &str, value: &str) -> bool {
        match name {
            "retention.ms" | "retention.bytes" | "segment.ms" | "max.compaction.lag.ms" => {
                value.parse().is_ok_and(|limit: i64| !(0..UNREACHED).contains(&limit))
            }
            // The cleaner never touches the active segment.
            "segment.bytes" | "segment.index.bytes" => !self.is_compacted,
            _ => true,
        }
    }

    /// Adapts `step`. Returns false if it must be omitted.
    fn apply(&mut self, step: &mut Step) -> bool {
        match step {
            Step::Create { configs, .. } | Step::ReplaceConfigs { configs } => {
                configs.retain(|name, value| self.allows(name, value));
            }
            Step::Configure { name, value: Some(value) } => return self.allows(name, value),
            Step::Produce { records, .. } => {
                for record in records {
                    record.age_ms = record.age_ms.min(MAX_AGE_MS);
                }
            }
            Step::InitTransactions { timeout_ms, .. } => {
                *timeout_ms = (*timeout_ms).max(MAX_TXN_TIMEOUT_MS / 2);
            }
            Step::Consumer(step) => return self.apply_to_member(step),
            Step::Sleep { .. } => return false,
            _ => {}
        }
        true
    }

    fn apply_to_member(&mut self, step: &mut ConsumerStep) -> bool {
        if let ConsumerStep::Start { subscription, .. }
        | ConsumerStep::Subscribe { subscription, .. } = step
        {
            // A coordinator may resolve a pattern in the background.
            subscription.names.append(&mut subscription.pattern);
        }
        match step {
            ConsumerStep::Start { member, config, .. } => {
                config.rebalance_timeout_ms = ConsumerConfig::default().rebalance_timeout_ms;
                (*member, *config) = (0, self.member.get_or_insert_with(|| config.clone()).clone());
            }
            // An ID whose response is lost is a second member until its session ends.
            ConsumerStep::Poll { lost, .. } => {
                *lost &= self.member.as_ref().is_some_and(|it| !it.is_classic());
            }
            ConsumerStep::Crash { .. } => return false,
            _ => {}
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compared_lanes_start_no_timer_but_keep_other_configs() {
        let lanes = generate_compared_lanes(1, 100);
        let steps = || lanes.iter().flat_map(|lane| lane.phases.iter().flatten());
        let has = |config| steps().flat_map(Step::configs).any(|it| it == config);
        assert!(has(("retention.ms", "-1")) && has(("cleanup.policy", "compact")));
        assert!(!has(("retention.ms", "3600000")) && !has(("segment.ms", "1")));
        let members = steps().filter_map(|step| match step {
            Step::Consumer(ConsumerStep::Start { member, .. }) => Some(*member),
            _ => None,
        });
        assert_eq!(members.max(), Some(0));
        assert!(lanes.iter().all(|lane| lane.compared && lane.phases[1][0] == Step::Inspect));
    }
}
