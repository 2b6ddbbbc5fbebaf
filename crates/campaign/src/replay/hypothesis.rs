//! Derives a candidate scenario from a diagnosis and from broker logs.
//!
//! Logs record the effects of faults and not the faults, so the result is only a hypothesis.

use std::time::Duration;

use history::broker::BrokerChange;
use history::{History, Key};
use nemesis::internal::{Acks, Action, Condition, DEFAULT_TIMEOUT, Program, Step};
use nemesis::{FaultStep, Selector};
use rig::internal::plan::Plan;

use super::convert::step_acks;
use super::outages::outage_steps;

/// Timeout for the writes that may be lost.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a stopped follower to leave the ISR, or to respond after its restart.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(60);

/// A sequence of faults that may have caused the incident.
#[derive(Clone, Debug, PartialEq)]
pub enum Hypothesis {
    IsolatedLeader,
    /// An out-of-sync replica is elected after the step `stop` takes the leader down.
    UncleanElection {
        stop: &'static str,
    },
    /// The steps that repeat the outages in the broker logs.
    Outages(Program),
}

impl Hypothesis {
    /// Returns the hypothesis for the diagnosed `cause` in `partition`, if there is one.
    pub fn new(history: &History, partition: &Key, cause: &str) -> Option<Self> {
        let has_crash =
            history.broker_events.iter().any(|at| at.value.change == BrokerChange::UncleanStart);
        let outages = outage_steps(history, partition);
        let has_shutdown = outages
            .iter()
            .flat_map(|it| &it.steps)
            .filter_map(Step::fault)
            .any(|it| it.spec().name == "stop");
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
    pub fn prepare(&self, plan: &mut Plan, partition: &Key) {
        // Use a dedicated controller, so that taking replicas down does not break the controller
        // quorum.
        plan.cluster.controllers = 1;
        if matches!(self, Self::Outages(_)) {
            return;
        }
        if let Some((topic, _)) = partition.split() {
            plan.queue.topics = vec![topic.to_owned()];
        }
        plan.queue.partitions_per_topic = 1;
        plan.cluster.brokers = plan.replication_factor;
    }

    /// Returns the steps for a prepared plan.
    pub fn program(&self, plan: &Plan, partition: &Key) -> Program {
        let key = || partition.clone();
        let send = |count, acks, limit, must| {
            Step::from(Action::Send { count, key: key(), acks, limit, must, record_key: None })
        };
        let write = send(20, step_acks(plan), WRITE_TIMEOUT, false);
        let leader = vec![Selector::Named("L".to_owned())];
        let mut steps = vec![
            send(10, Acks::All, DEFAULT_TIMEOUT, true),
            Action::Let(vec!["L".to_owned()], vec![Selector::Leader(key())]).into(),
        ];
        match self {
            Self::IsolatedLeader => {
                let others = vec![Selector::Followers(key()), Selector::Controllers];
                steps.extend([
                    Action::FaultStep(FaultStep::new("block", vec![leader.clone(), others], &[]))
                        .into(),
                    write,
                    Action::Await(Condition::LeaderIsNot(key(), leader), DEFAULT_TIMEOUT).into(),
                ]);
            }
            Self::UncleanElection { stop } => {
                let min_isr = plan.topic_config.get("min.insync.replicas");
                let min_isr = min_isr.or(plan.cluster.system_config.get("min.insync.replicas"));
                // Make one follower lag, and keep the others in sync, if `min.insync.replicas` may
                // require them. Otherwise one name stands for all followers.
                let names = if plan.replication_factor > 2 && min_isr.is_none_or(|min| min != "1") {
                    (1..plan.replication_factor).map(|number| format!("F{number}")).collect()
                } else {
                    vec!["F".to_owned()]
                };
                let mut lagging: Vec<_> = names.iter().cloned().map(Selector::Named).collect();
                let in_sync = [leader, lagging.split_off(1)].concat();
                let down = |nodes| FaultStep::new(stop, vec![nodes], &[]);
                let wait = |condition| Action::Await(condition, FOLLOWER_TIMEOUT).into();
                let outage = down(lagging.clone());
                steps.extend([
                    Action::Let(names, vec![Selector::Followers(key())]).into(),
                    Action::FaultStep(outage.clone()).into(),
                    wait(Condition::IsrLacks(key(), lagging.clone())),
                    write,
                    Action::FaultStep(down(in_sync)).into(),
                ]);
                steps.extend(outage.heal().map(|start| Action::HealStep(start).into()));
                steps.extend([
                    wait(Condition::Respond(lagging.clone())),
                    Action::Await(Condition::LeaderIs(key(), lagging), DEFAULT_TIMEOUT).may_fail(),
                ]);
            }
            Self::Outages(program) => return program.clone(),
        }
        Program { steps }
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
                let hypothesis =
                    Hypothesis::new(&History::default(), &Key::from("a-b-7"), cause).unwrap();
                let mut plan = Plan::default();
                plan.replication_factor = replication_factor;
                hypothesis.prepare(&mut plan, &Key::from("a-b-7"));
                let steps = hypothesis.program(&plan, &Key::from("a-b-0"));
                assert_eq!(to_scenario(&plan, &steps).validate(), Ok(()), "{steps}");
            }
        }
    }

    #[test]
    fn unclean_election_keeps_enough_replicas_to_acknowledge_the_write() {
        let (hypothesis, mut plan) =
            (Hypothesis::UncleanElection { stop: "kill" }, Plan::default());
        assert!(
            hypothesis
                .program(&plan, &Key::from("t-0"))
                .to_string()
                .contains("kill L,F2\nstart F1\n")
        );
        plan.topic_config.insert("min.insync.replicas".into(), "1".into());
        assert!(
            hypothesis.program(&plan, &Key::from("t-0")).to_string().contains("kill L\nstart F\n")
        );
    }

    #[test]
    fn unexplained_loss_without_broker_logs_has_no_hypothesis() {
        assert_eq!(
            Hypothesis::new(&History::default(), &Key::from("t-0"), "lost-write.unexplained"),
            None
        );
    }
}
