//! Derives a candidate scenario from a diagnosis and from broker logs.
//!
//! Logs record the effects of faults and not the faults, so the result is only a hypothesis.

use history::History;
use history::broker::BrokerChange;
use rig::internal::plan::Plan;

use super::outages::outage_steps;

/// A sequence of faults that may have caused the incident.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hypothesis {
    IsolatedLeader,
    /// An out-of-sync replica is elected after the step `stop` takes the leader down.
    UncleanElection {
        stop: &'static str,
    },
    /// The steps that repeat the outages in the broker logs.
    Outages(Vec<String>),
}

impl Hypothesis {
    /// Returns the hypothesis for the diagnosed `cause` in `partition`, if there is one.
    pub fn new(history: &History, partition: &str, cause: &str) -> Option<Self> {
        let has_crash =
            history.broker_events.iter().any(|at| at.value.change == BrokerChange::UncleanStart);
        let outages = outage_steps(history, partition);
        let has_shutdown = outages.iter().flatten().any(|step| step.starts_with("stop "));
        match cause {
            "acks-1.isolated-leader" => Some(Self::IsolatedLeader),
            "unclean-election" => Some(Self::UncleanElection {
                stop: if has_shutdown && !has_crash { "stop" } else { "kill" },
            }),
            // These losses need the leader to fail before replicating a write. Isolate the leader,
            // so that this does not depend on chance.
            _ if cause.starts_with("acks-1.") && history.nemesis.is_empty() => {
                Some(Self::IsolatedLeader)
            }
            _ => outages.map(Self::Outages),
        }
    }

    pub const fn description(&self) -> &'static str {
        match self {
            Self::IsolatedLeader => "an isolated leader acknowledges writes and is then replaced",
            Self::UncleanElection { .. } => {
                "the last in-sync replica fails and an out-of-sync replica is elected"
            }
            Self::Outages(_) => "the outages in the broker logs cause the anomaly",
        }
    }

    /// Adapts the cluster and topics of `plan` to the steps.
    pub fn prepare(&self, plan: &mut Plan, partition: &str) {
        // Use a dedicated controller, so that taking replicas down does not break the controller
        // quorum.
        plan.cluster.controllers = 1;
        if matches!(self, Self::Outages(_)) {
            return;
        }
        if let Some((topic, _)) = partition.rsplit_once('-') {
            plan.queue.topics = vec![topic.to_owned()];
        }
        plan.queue.partitions_per_topic = 1;
        plan.cluster.brokers = plan.replication_factor;
    }

    /// Returns the steps for a prepared plan.
    pub fn steps(&self, plan: &Plan, partition: &str) -> String {
        let acks = plan.queue.producer.clone().settled().acks.as_str();
        let write = format!("attempt 20 to {partition} acks={acks} within 3s");
        match self {
            Self::IsolatedLeader => format!(
                "send 10 to {partition} acks=all\n\
                 let L = leader of {partition}\n\
                 block L from followers of {partition}, controllers\n\
                 {write}\n\
                 await leader of {partition} is not L"
            ),
            Self::UncleanElection { stop } => {
                let min_isr = plan.topic_config.get("min.insync.replicas");
                let min_isr = min_isr.or(plan.cluster.system_config.get("min.insync.replicas"));
                // Make one follower lag. Keep the others in sync if `min.insync.replicas` may
                // require them.
                let followers = (1..plan.replication_factor).map(|number| format!("F{number}"));
                let followers: Vec<String> = followers.collect();
                let (names, lagging, in_sync) = match followers.split_first() {
                    Some((first, rest @ [_, ..])) if min_isr.is_none_or(|min| min != "1") => {
                        (followers.join(","), first.as_str(), format!("L,{}", rest.join(",")))
                    }
                    _ => ("F".to_owned(), "F", "L".to_owned()),
                };
                format!(
                    "send 10 to {partition} acks=all\n\
                     let L = leader of {partition}\n\
                     let {names} = followers of {partition}\n\
                     {stop} {lagging}\n\
                     await isr of {partition} lacks {lagging} within 60s\n\
                     {write}\n\
                     {stop} {in_sync}\n\
                     start {lagging}\n\
                     await {lagging} respond within 60s\n\
                     try await leader of {partition} is {lagging}"
                )
            }
            Self::Outages(steps) => steps.join("\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::convert::to_scenario;
    use super::*;

    #[test]
    fn hypotheses_are_valid_scenarios_for_any_replication_factor() {
        for cause in ["acks-1.isolated-leader", "unclean-election"] {
            for replication_factor in 2..=5 {
                let hypothesis = Hypothesis::new(&History::default(), "a-b-7", cause).unwrap();
                let mut plan = Plan::default();
                plan.replication_factor = replication_factor;
                hypothesis.prepare(&mut plan, "a-b-7");
                let steps = hypothesis.steps(&plan, "a-b-0");
                assert_eq!(to_scenario(&plan, &steps).validate(), Ok(()), "{steps}");
            }
        }
    }

    #[test]
    fn unclean_election_keeps_enough_replicas_to_acknowledge_the_write() {
        let (hypothesis, mut plan) =
            (Hypothesis::UncleanElection { stop: "kill" }, Plan::default());
        assert!(hypothesis.steps(&plan, "t-0").contains("kill L,F2\nstart F1\n"));
        plan.topic_config.insert("min.insync.replicas".into(), "1".into());
        assert!(hypothesis.steps(&plan, "t-0").contains("kill L\nstart F\n"));
    }

    #[test]
    fn unexplained_loss_without_broker_logs_has_no_hypothesis() {
        assert_eq!(Hypothesis::new(&History::default(), "t-0", "lost-write.unexplained"), None);
    }
}
