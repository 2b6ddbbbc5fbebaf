//! The faults that put a cluster into each unhealthy state.
//!
//! The size of a fault comes from the original cluster, and not from the user's flags. A replay with
//! more replicas or a longer retention therefore shows whether that change prevents the outage. Waits
//! for the state itself may fail, so that such a run is conclusive.

use std::time::Duration;

use cluster::network::Plane;
use cluster::relay::{ClientAction, ClientApi, Side};
use diagnosis::Diagnosis;
use diagnosis::causes::Outage;
use history::broker::BrokerChange;
use history::{History, Key};
use nemesis::Selector;
use nemesis::constructors::{self, InterceptClientsArgs, NodeFault, PartitionArgs};
use nemesis::{Action, Condition, Step};
use rig::plan::Plan;
use rig::plan::nodes::system::SystemKind;

use super::steps::{
    FOLLOWERS, LEADER, inject, leave_out_of_sync, min_isr, named, wait, write_at_risk,
};

/// The time for which a state must last.
const HOLD: Duration = Duration::from_secs(3);
/// The retention is scaled down, so that this stall is several times as long.
const CONSUMER_STALL: Duration = Duration::from_secs(8);
const RETENTION: [(&str, &str); 2] = [("retention.ms", "2000"), ("segment.ms", "500")];
/// The time before Kafka's first retention check, which is fixed before 3.8.
const INITIAL_TASK_DELAY: Duration = Duration::from_secs(30);

/// A hypothesis for an [`Outage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unhealthy {
    OnlyOutOfSyncReplicas,
    /// This many replicas fail, starting with the leader.
    ReplicasDown(u32),
    FollowersDown(u32),
    StuckFollower,
    FailedDisk(NodeFault),
    StalledConsumer,
}

impl Unhealthy {
    pub(super) fn new(
        outage: Outage,
        history: &History,
        plan: &Plan,
        diagnosis: &Diagnosis,
    ) -> Self {
        let replicas = plan.replication_factor;
        let elects_any =
            plan.topic_config.get("unclean.leader.election.enable").is_some_and(|it| it == "true");
        match outage {
            // No follower can fall behind if every write needs all replicas.
            Outage::Offline if elects_any || min_isr(plan).unwrap_or(1) >= replicas => {
                Self::ReplicasDown(replicas)
            }
            Outage::Offline => Self::OnlyOutOfSyncReplicas,
            Outage::UnderMinIsr => {
                Self::FollowersDown(replicas.saturating_sub(min_isr(plan).unwrap_or(2)) + 1)
            }
            Outage::StuckFollower => Self::StuckFollower,
            Outage::FailedDisk if was_full(history, diagnosis) => {
                Self::FailedDisk(NodeFault::FillDisk)
            }
            Outage::FailedDisk => Self::FailedDisk(NodeFault::FailDisk),
            Outage::OvertakenConsumer => Self::StalledConsumer,
        }
    }

    pub(super) const fn description(self) -> &'static str {
        match self {
            Self::OnlyOutOfSyncReplicas => {
                "a follower leaves the ISR, the in-sync replicas fail, and the follower returns"
            }
            Self::ReplicasDown(_) => "all replicas of the partition fail",
            Self::FollowersDown(_) => "followers fail until the ISR is below its minimum",
            Self::StuckFollower => {
                "a running follower stops fetching; a blocked link stands in for its error"
            }
            Self::FailedDisk(NodeFault::FillDisk) => "the leader's disk fills up",
            Self::FailedDisk(_) => "the leader's disk returns I/O errors",
            Self::StalledConsumer => {
                "a consumer stalls for longer than the retention time, scaled down to 2 s"
            }
        }
    }

    pub(super) fn prepare(self, plan: &mut Plan) {
        match self {
            // Only a running broker can report that the partition has no leader.
            Self::ReplicasDown(_) => plan.cluster.brokers += 1,
            Self::StalledConsumer => {
                plan.topic_config
                    .extend(RETENTION.map(|(name, value)| (name.into(), value.into())));
                plan.cluster
                    .system_config
                    .insert("log.retention.check.interval.ms".into(), "500".into());
                plan.queue.consumer.mode = workloads::ConsumerMode::Assign;
            }
            _ => {}
        }
    }

    pub(super) fn adapt(self, plan: &mut Plan, chosen: &Plan) {
        if self == Self::StalledConsumer
            && chosen.cluster.system == SystemKind::Kafka
            && !has_fixed_delay(chosen)
        {
            plan.cluster.system_config.insert("log.initial.task.delay.ms".into(), "0".into());
        }
    }

    /// Returns the steps that follow the binding of the leader's name.
    pub(super) fn steps(self, plan: &Plan, partition: &Key) -> Vec<Step> {
        let (key, leader) = (|| partition.clone(), named(&[LEADER]));
        let names: Vec<_> =
            (1..plan.replication_factor).map(|it| format!("{FOLLOWERS}{it}")).collect();
        let followers = |count: u32| -> Vec<_> {
            names.iter().take(count as usize).cloned().map(Selector::Named).collect()
        };
        let bind = (!names.is_empty())
            .then(|| Action::Let(names.clone(), vec![Selector::Followers(key())]).into());
        let with_names =
            |steps: Vec<Step>| -> Vec<Step> { bind.into_iter().chain(steps).collect() };
        let offline = || stays(Condition::LeaderIs(key(), Vec::new()));
        let write = || write_at_risk(plan, partition);
        let parts = match self {
            Self::OnlyOutOfSyncReplicas => {
                let (steps, lagging) = leave_out_of_sync(plan, partition, NodeFault::Kill);
                // The controller elects a replica, if it can, in the batch that unfences it.
                vec![steps, vec![wait(Condition::Alive(lagging)).into()], offline()]
            }
            Self::ReplicasDown(count) => {
                let victims = [leader, followers(count.saturating_sub(1))].concat();
                vec![with_names(vec![inject(NodeFault::Kill, &victims)]), offline()]
            }
            Self::FollowersDown(count) => vec![
                with_names(vec![inject(NodeFault::Kill, &followers(count))]),
                stays(Condition::IsrLacks(key(), followers(count))),
                vec![write()],
            ],
            Self::StuckFollower => {
                let args = PartitionArgs { is_one_way: false, listener: Some(Plane::Brokers) };
                let block = Action::FaultStep(constructors::partition(followers(1), leader, args));
                vec![
                    with_names(vec![block.into(), write()]),
                    stays(Condition::IsrLacks(key(), followers(1))),
                ]
            }
            Self::FailedDisk(fault) => {
                let only = names.is_empty().then(|| vec![Action::Wait(HOLD).into(), write()]);
                vec![
                    vec![Action::Load(true).into(), inject(fault, &leader)],
                    only.unwrap_or_else(|| stays(Condition::IsrLacks(key(), leader))),
                ]
            }
            Self::StalledConsumer => vec![stalled_consumer(plan, partition)],
        };
        parts.concat()
    }
}

fn was_full(history: &History, diagnosis: &Diagnosis) -> bool {
    history.broker_events.iter().any(|at| {
        // The detail is the operating system's text for ENOSPC.
        matches!(&at.value.change, BrokerChange::Complaint(it) if it.detail.contains("No space left"))
            && diagnosis.old_leader.as_ref() == Some(&at.value.node)
    })
}

fn has_fixed_delay(plan: &Plan) -> bool {
    let release = plan.cluster.version.split('.').map_while(|it| it.parse::<u32>().ok());
    plan.cluster.system == SystemKind::Kafka && release.lt([3, 8])
}

/// Waits for `condition`, and records that it lasts. Probes would be too sparse on a busy host.
fn stays(condition: Condition) -> Vec<Step> {
    vec![
        wait(condition.clone()).may_fail(),
        Step { follows: true, ..Action::ExpectFor(condition, HOLD).into() },
    ]
}

fn stalled_consumer(plan: &Plan, partition: &Key) -> Vec<Step> {
    let (action, side, api) = (ClientAction::Hold, Side::Requests, ClientApi::FETCH);
    let hold = constructors::intercept_clients(
        named(&[LEADER]),
        InterceptClientsArgs { action, side, api, skip: 0, limit: None },
    );
    let actions = [
        Action::Load(true),
        Action::AwaitProgress(Duration::ZERO),
        Action::Wait(if has_fixed_delay(plan) { INITIAL_TASK_DELAY } else { HOLD }),
        Action::FaultStep(hold),
        Action::Wait(CONSUMER_STALL),
        // Otherwise retention can delete the closing write, for which the final read waits.
        Action::Configure(partition.clone(), "retention.ms".into(), "-1".into()),
        Action::HealAll,
        Action::Wait(2 * HOLD),
    ];
    actions.map(Step::from).into()
}
