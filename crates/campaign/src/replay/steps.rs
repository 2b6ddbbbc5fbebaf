//! Builders for the steps of hypotheses.

use std::time::Duration;

use history::Key;
use nemesis::Selector;
use nemesis::constructors::NodeFault;
use nemesis::{Acks, Action, Condition, DEFAULT_TIMEOUT, Step};
use rig::plan::Plan;

use super::convert::step_acks;

/// The names that the steps give to the initial leader and its followers.
pub(super) const LEADER: &str = "L";
pub(super) const FOLLOWERS: &str = "F";
/// Timeout for the writes that may be lost.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a stopped follower to leave the ISR, or to respond after its restart.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn named(names: &[&str]) -> Vec<Selector> {
    names.iter().map(|&name| Selector::Named(name.to_owned())).collect()
}

pub(super) fn bind(name: &str, nodes: Selector) -> Step {
    Action::Let(vec![name.to_owned()], vec![nodes]).into()
}

/// Returns the step that sends records which must be committed.
pub(super) fn send(count: usize, partition: &Key) -> Step {
    let (key, acks, limit) = (partition.clone(), Acks::All, DEFAULT_TIMEOUT);
    Action::Send { count, key, acks, limit, must: true, record_key: None }.into()
}

/// Returns the step that sends the records which may be lost, with the plan's `acks`.
pub(super) fn write_at_risk(plan: &Plan, partition: &Key) -> Step {
    let (key, acks, limit) = (partition.clone(), step_acks(plan), WRITE_TIMEOUT);
    Action::Send { count: 20, key, acks, limit, must: false, record_key: None }.into()
}

pub(super) fn inject(fault: NodeFault, nodes: &[Selector]) -> Step {
    Action::FaultStep(fault.on(nodes.to_vec())).into()
}

/// Returns the step `start`, which heals any fault on `nodes`.
pub(super) fn start(nodes: &[Selector]) -> Option<Step> {
    NodeFault::Kill.on(nodes.to_vec()).heal().map(|step| Action::HealStep(step).into())
}

pub(super) const fn wait(condition: Condition) -> Action {
    Action::Await(condition, FOLLOWER_TIMEOUT)
}

/// Returns the `min.insync.replicas` that `plan` sets, if any.
pub(super) fn min_isr(plan: &Plan) -> Option<u32> {
    const NAME: &str = "min.insync.replicas";
    plan.topic_config.get(NAME).or(plan.cluster.system_config.get(NAME))?.parse().ok()
}

/// Returns the steps after which only out-of-sync replicas run, and those replicas.
pub(super) fn leave_out_of_sync(
    plan: &Plan,
    partition: &Key,
    stop: NodeFault,
) -> (Vec<Step>, Vec<Selector>) {
    let key = || partition.clone();
    // Make one follower lag, and keep the others in sync, if `min.insync.replicas` may require
    // them. Otherwise one name stands for all followers.
    let names = if plan.replication_factor > 2 && min_isr(plan) != Some(1) {
        (1..plan.replication_factor).map(|number| format!("{FOLLOWERS}{number}")).collect()
    } else {
        vec![FOLLOWERS.to_owned()]
    };
    let mut lagging: Vec<_> = names.iter().cloned().map(Selector::Named).collect();
    let in_sync = [named(&[LEADER]), lagging.split_off(1)].concat();
    let mut steps = vec![
        Action::Let(names, vec![Selector::Followers(key())]).into(),
        inject(stop, &lagging),
        wait(Condition::IsrLacks(key(), lagging.clone())).into(),
        write_at_risk(plan, partition),
        inject(stop, &in_sync),
    ];
    steps.extend(start(&lagging));
    steps.push(wait(Condition::Respond(lagging.clone())).into());
    (steps, lagging)
}
