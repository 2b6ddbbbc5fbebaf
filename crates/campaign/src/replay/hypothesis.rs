//! Derives a candidate scenario from a diagnosis and from broker logs.
//!
//! Logs record the effects of faults and not the faults, so the result is only a hypothesis.
//!
//! - `acks-1.*`: isolate the leader, write to it, and wait for a new leader.
//!   A truncation without a cause gets the same steps, unless it removed committed records.
//! - An election from outside the ISR: stop the followers, write, stop the in-sync replicas, and
//!   restart the followers.
//! - A lost disk or an unclean restart: power off all replicas, or replace their disks. If a
//!   follower still had the records, do so only to the last ISR member, with the ELR disabled.
//! - An outage: see `unhealthy.rs`.
//! - A known bug with a scenario: run that scenario's steps and configs on the logged release.
//! - Anything else: repeat the shutdowns, crashes and fencings in the broker logs under load, at
//!   most 10 s apart.

use diagnosis::causes::{Cause, Outage, Replay};
use diagnosis::{BrokerLogs, Diagnosis};
use history::broker::BrokerChange;
use history::{History, Key};
use nemesis::constructors::{self, NodeFault, PartitionArgs};
use nemesis::{Action, Condition, DEFAULT_TIMEOUT, OffsetKind, Program, Step};
use nemesis::{FaultKind, Selector};
use rig::plan::Plan;
use rig::plan::nodes::system::SystemKind;
use rig::plan::options::patch::PlanPatch;
use rig::process::exit::Failure;

use super::outages::outage_steps;
use super::steps::{
    FOLLOWERS, LEADER, bind, inject, leave_out_of_sync, named, send, start, wait, write_at_risk,
};
use super::unhealthy::Unhealthy;
use crate::known::scenario_of;

const ELR: &str = "eligible.leader.replicas.enable";
const LOST_WRITE: &str = "lost-write";

/// A sequence of faults that may have caused the incident.
#[derive(Clone, Debug, PartialEq)]
pub enum Hypothesis {
    IsolatedLeader,
    /// An out-of-sync replica is elected after the step `stop` takes the leader down.
    UncleanElection {
        stop: NodeFault,
    },
    /// The step `fault` removes records from the disks of all replicas, or of the last one in the ISR.
    DiskLoss {
        fault: NodeFault,
        is_total: bool,
    },
    /// The plan of the scenario that demonstrates a known bug, and the anomaly that it causes.
    KnownBug {
        plan: Box<Plan>,
        anomaly: String,
    },
    /// The steps that repeat the outages in the broker logs.
    Outages(Program),
    Unhealthy(Unhealthy),
}

impl Hypothesis {
    /// Returns the hypothesis for `diagnosis`, if there is one. `plan` describes the original
    /// cluster, and `partition` is its counterpart of the affected partition.
    pub fn new(
        history: &History,
        plan: &Plan,
        partition: &Key,
        diagnosis: &Diagnosis,
    ) -> Option<Self> {
        let cause = presumed_cause(history, diagnosis);
        let has_crash =
            history.broker_events.iter().any(|at| at.value.change == BrokerChange::UncleanStart);
        let outages = outage_steps(history, partition, diagnosis);
        let has_shutdown = outages
            .iter()
            .flat_map(|it| &it.steps)
            .filter_map(Step::fault)
            .any(|it| it == FaultKind::STOP);
        let unclean = Self::UncleanElection {
            stop: if has_shutdown && !has_crash { NodeFault::Stop } else { NodeFault::Kill },
        };
        // Another replica still had the records if one truncated them after a re-election.
        let has_survivor = diagnosis.anomaly != "election"
            && diagnosis.new_leader == diagnosis.old_leader
            && history.broker_events.iter().any(|at| {
                matches!(at.value.change, BrokerChange::Truncated { .. })
                    && diagnosis.events.contains(&at.index)
            });
        let disk_loss = |fault| Some(Self::DiskLoss { fault, is_total: !has_survivor });
        let is_certain =
            matches!(cause, Some(Cause::AcksOneIsolatedLeader | Cause::UncleanElection));
        match cause.map_or_default(|it| it.spec().replay) {
            // These losses need the leader to fail before replicating a write. Isolate the leader,
            // so that this does not depend on chance.
            Replay::IsolatedLeader if history.nemesis.is_empty() => Some(Self::IsolatedLeader),
            // Recorded faults are better evidence than a cause that several faults can produce.
            _ if !is_certain
                && (!history.nemesis.is_empty()
                    || !history
                        .broker_events
                        .iter()
                        .any(|at| at.value.change.is_from_cluster())) =>
            {
                outages.map(Self::Outages)
            }
            Replay::IsolatedLeader => Some(Self::IsolatedLeader),
            Replay::UncleanElection => Some(unclean),
            Replay::PowerLoss => disk_loss(NodeFault::PowerOff),
            Replay::ReplacedDisk => disk_loss(NodeFault::ReplaceDisk),
            Replay::Outage(Outage::UnderMinIsr | Outage::StuckFollower)
                if plan.replication_factor < 2 =>
            {
                None
            }
            Replay::Outage(outage) => {
                Some(Self::Unhealthy(Unhealthy::new(outage, history, plan, diagnosis)))
            }
            Replay::AsLogged => Self::known_bug(history, diagnosis).or(outages.map(Self::Outages)),
        }
    }

    fn known_bug(history: &History, diagnosis: &Diagnosis) -> Option<Self> {
        let release = BrokerLogs::new(history).release(diagnosis.last_event());
        let scenario = scenario_of(&diagnosis.cause, release)?;
        let mut flags = PlanPatch::default();
        flags.cluster.system = Some("kafka".to_owned());
        let plan = Box::new(scenario.plan(&flags).ok()?);
        let anomaly = scenario.bug.map_or_else(|| LOST_WRITE.to_owned(), |bug| bug.anomaly);
        Some(Self::KnownBug { plan, anomaly })
    }

    pub const fn description(&self) -> &'static str {
        match self {
            Self::IsolatedLeader => "an isolated leader acknowledges writes and is then replaced",
            Self::UncleanElection { .. } => {
                "the last in-sync replica fails and an out-of-sync replica is elected"
            }
            Self::DiskLoss { is_total: true, .. } => "all replicas lose records from their disks",
            Self::DiskLoss { .. } => {
                "the last in-sync replica loses records from its disk and, without an ELR, is elected again"
            }
            Self::KnownBug { .. } => {
                "the steps and configs that trigger a known bug with this symptom"
            }
            Self::Outages(_) => "the outages in the broker logs cause the anomaly",
            Self::Unhealthy(state) => state.description(),
        }
    }

    /// Returns the anomaly that clients see if the hypothesis holds.
    pub fn anomaly(&self) -> &str {
        match self {
            Self::KnownBug { anomaly, .. } => anomaly,
            _ => LOST_WRITE,
        }
    }

    /// Returns the flags whose inferred values [`Self::prepare`] or the steps make irrelevant.
    pub fn unused_flags(&self) -> Vec<&'static str> {
        let mut unused = vec!["controllers", "time-limit", "nemesis", "nemesis-script"];
        if !matches!(self, Self::Outages(_)) {
            unused.extend(["brokers", "topics", "partitions"]);
            unused.extend(["rate", "producers", "consumers", "consumer-mode"]);
        }
        if matches!(self, Self::KnownBug { .. }) {
            unused.extend(["replication-factor", "acks"]);
        }
        unused
    }

    /// Adapts the cluster and topics of `plan` to the steps.
    pub fn prepare(&self, plan: &mut Plan, partition: &Key) {
        // Use a dedicated controller, so that taking replicas down does not break the controller
        // quorum.
        plan.cluster.controllers = 1;
        match self {
            Self::Outages(_) => return,
            Self::KnownBug { plan: known, .. } => {
                (plan.cluster.brokers, plan.cluster.controllers) =
                    (known.cluster.brokers, known.cluster.controllers);
                plan.cluster.system_config.extend(known.cluster.system_config.clone());
                plan.topic_config.extend(known.topic_config.clone());
                plan.replication_factor = known.replication_factor;
                plan.queue.topics.clone_from(&known.queue.topics);
                plan.queue.partitions_per_topic = known.queue.partitions_per_topic;
                return;
            }
            _ => {}
        }
        if let Some((topic, _)) = partition.split() {
            plan.queue.topics = vec![topic.to_owned()];
        }
        plan.queue.partitions_per_topic = 1;
        plan.cluster.brokers = plan.replication_factor;
        if let Self::Unhealthy(state) = self {
            state.prepare(plan);
        }
    }

    /// Adds the configs that depend on the system to a prepared plan. `chosen` is that plan after
    /// the user's flags.
    pub fn adapt(&self, plan: &mut Plan, chosen: &Plan) {
        if matches!(self, Self::DiskLoss { is_total: false, .. }) && has_elr(chosen) {
            plan.cluster.system_config.insert(ELR.to_owned(), "false".to_owned());
        }
        if let Self::Unhealthy(state) = self {
            state.adapt(plan, chosen);
        }
    }

    /// Returns the steps for a prepared plan.
    pub fn program(&self, plan: &Plan, partition: &Key) -> Result<Program, Failure> {
        let faults = match self {
            Self::IsolatedLeader => isolated_leader(plan, partition),
            Self::UncleanElection { stop } => unclean_election(plan, partition, *stop),
            Self::DiskLoss { fault, is_total } => disk_loss(plan, partition, *fault, *is_total),
            Self::KnownBug { plan, .. } => {
                let steps = plan.scenario.as_ref().map_or("", |it| &it.steps);
                return steps.parse().map_err(Failure::bad_data);
            }
            Self::Outages(program) => return Ok(program.clone()),
            Self::Unhealthy(state) => state.steps(plan, partition),
        };
        let start = [send(10, partition), bind(LEADER, Selector::Leader(partition.clone()))];
        Ok(Program { steps: start.into_iter().chain(faults).collect() })
    }
}

/// Returns the cause of `diagnosis`, or the most common one for a truncation that only its replica
/// logged.
pub(super) fn presumed_cause(history: &History, diagnosis: &Diagnosis) -> Option<Cause> {
    let cause = diagnosis.known_cause()?;
    if cause != Cause::LogTruncated || !history.nemesis.is_empty() {
        return Some(cause);
    }
    let mut cited = history.broker_events.iter().filter(|at| diagnosis.events.contains(&at.index));
    let was_committed = cited.any(|at| {
        matches!(at.value.change, BrokerChange::Truncated { high_watermark: Some(_), .. })
    });
    Some(if was_committed { Cause::ElectionOutsideIsr } else { Cause::AcksOneUnreplicatedWrites })
}

/// Returns true unless the plan's Kafka release precedes 4.1, which enables the ELR by default.
fn has_elr(plan: &Plan) -> bool {
    plan.cluster.system != SystemKind::Kafka
        || !["3.", "4.0."].iter().any(|line| plan.cluster.version.starts_with(line))
}

fn isolated_leader(plan: &Plan, partition: &Key) -> Vec<Step> {
    let others = vec![Selector::Followers(partition.clone()), Selector::Controllers];
    let args = PartitionArgs { is_one_way: false, listener: None };
    vec![
        Action::FaultStep(constructors::partition(named(&[LEADER]), others, args)).into(),
        write_at_risk(plan, partition),
        Action::Await(Condition::LeaderIsNot(partition.clone(), named(&[LEADER])), DEFAULT_TIMEOUT)
            .into(),
    ]
}

fn unclean_election(plan: &Plan, partition: &Key, stop: NodeFault) -> Vec<Step> {
    let (mut steps, lagging) = leave_out_of_sync(plan, partition, stop);
    steps.push(
        Action::Await(Condition::LeaderIs(partition.clone(), lagging), DEFAULT_TIMEOUT).may_fail(),
    );
    steps
}

fn disk_loss(plan: &Plan, partition: &Key, fault: NodeFault, is_total: bool) -> Vec<Step> {
    let key = || partition.clone();
    let (has_followers, followers) = (plan.replication_factor > 1, named(&[FOLLOWERS]));
    let spares_followers = has_followers && !is_total;
    let replicas = named(if has_followers { &[LEADER, FOLLOWERS] } else { &[LEADER] });
    let victims = if spares_followers { named(&[LEADER]) } else { replicas.clone() };
    let mut steps = Vec::new();
    steps.extend(has_followers.then(|| bind(FOLLOWERS, Selector::Followers(key()))));
    let replicated = Condition::Reached(OffsetKind::HighWatermark, key(), replicas, 10);
    steps.push(Action::Await(replicated, DEFAULT_TIMEOUT).into());
    if fault == NodeFault::PowerOff {
        steps.push(Action::Sync(vec![Selector::All]).into());
    }
    steps.push(send(20, partition));
    if spares_followers {
        steps.push(inject(NodeFault::Stop, &followers));
        steps.push(wait(Condition::IsrIs(key(), victims.clone())).into());
    }
    steps.push(inject(fault, &victims));
    steps.extend(start(&victims));
    steps.push(wait(Condition::Respond(victims.clone())).into());
    steps.push(wait(Condition::LeaderIs(key(), victims)).may_fail());
    steps.extend(start(&followers).filter(|_| spares_followers));
    steps
}

#[cfg(test)]
mod tests {
    use super::super::convert::to_scenario;
    use super::super::fixtures::{diagnosis, history, logged};
    use super::*;

    #[test]
    fn hypotheses_are_valid_scenarios_for_any_replication_factor() {
        let logs = history([logged(0, "n1", r#""kind":"started""#)]);
        let causes = [
            "acks-1.unreplicated-writes",
            "election.outside-isr",
            "disk.unsynced-data-lost",
            "disk.replaced-or-corrupted",
            "elr.reassigned-replica-elected",
            "retention.index-not-closed",
            "partition.offline",
            "partition.under-min-isr",
            "follower.stuck",
            "disk.failed",
            "consumer.overtaken-by-retention",
        ];
        let derived = causes.map(|cause| {
            Hypothesis::new(&logs, &Plan::default(), &Key::from("a-b-7"), &diagnosis(cause))
                .unwrap()
        });
        let last_replica = Hypothesis::DiskLoss { fault: NodeFault::PowerOff, is_total: false };
        for hypothesis in derived.into_iter().chain([last_replica]) {
            for replication_factor in 2..=5 {
                let mut plan = Plan::default();
                plan.replication_factor = replication_factor;
                hypothesis.prepare(&mut plan, &Key::from("a-b-7"));
                let steps = hypothesis.program(&plan, &Key::from("a-b-0")).unwrap();
                assert_eq!(to_scenario(&plan, &steps).validate(), Ok(()), "{steps}");
            }
        }
    }

    #[test]
    fn unclean_election_keeps_enough_replicas_to_acknowledge_the_write() {
        let (hypothesis, mut plan) =
            (Hypothesis::UncleanElection { stop: NodeFault::Kill }, Plan::default());
        assert!(
            hypothesis
                .program(&plan, &Key::from("t-0"))
                .unwrap()
                .to_string()
                .contains("kill L,F2\nstart F1\n")
        );
        plan.topic_config.insert("min.insync.replicas".into(), "1".into());
        assert!(
            hypothesis
                .program(&plan, &Key::from("t-0"))
                .unwrap()
                .to_string()
                .contains("kill L\nstart F\n")
        );
    }

    #[test]
    fn partial_disk_loss_keeps_the_followers_down_until_the_leader_is_back() {
        let hypothesis = Hypothesis::DiskLoss { fault: NodeFault::PowerOff, is_total: false };
        let program = hypothesis.program(&Plan::default(), &Key::from("t-0")).unwrap();
        assert_eq!(
            program.to_string().replace('\n', "; "),
            "send 10 to t-0; let L = leader of t-0; let F = followers of t-0; \
             await hw of t-0 on L,F reaches 10; sync all; send 20 to t-0; stop F; \
             await isr of t-0 is L within 60s; power-off L; start L; await L responds within 60s; \
             try await leader of t-0 is L within 60s; start F"
        );
    }

    #[test]
    fn elr_is_disabled_for_the_chosen_system_and_not_the_logged_one() {
        let hypothesis = Hypothesis::DiskLoss { fault: NodeFault::PowerOff, is_total: false };
        let mut logged = Plan::default();
        (logged.cluster.system, logged.cluster.version) = (SystemKind::Kafka, "3.9.2".into());
        for (chosen, is_set) in [(logged.clone(), false), (Plan::default(), true)] {
            hypothesis.adapt(&mut logged, &chosen);
            assert_eq!(logged.cluster.system_config.contains_key(ELR), is_set);
        }
    }

    #[test]
    fn unexplained_loss_without_broker_logs_has_no_hypothesis() {
        assert_eq!(
            Hypothesis::new(
                &History::default(),
                &Plan::default(),
                &Key::from("t-0"),
                &diagnosis("lost-write.unexplained")
            ),
            None
        );
    }
}
