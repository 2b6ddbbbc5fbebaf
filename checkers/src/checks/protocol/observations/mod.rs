//! Decides the checks of the admin, group and log clients from their `observation` events.
//!
//! | file | decides |
//! |---|---|
//! | `register.rs` | configs, credentials and replicas that are read back after recovery |
//! | `recreated_topic.rs` | a topic that is deleted and recreated |
//! | `rebalances.rs` | subscriptions and assignments that a coordinator forwards |
//! | `samples.rs` | responses to Produce and Fetch after recovery |
//! | `waits.rs` | liveness, skips and reads that failed |
//!
//! `series.rs` groups the events and reports the results.
//!
//! - A metadata read fails if a broker with current metadata returns neither the last acknowledged
//!   value nor that of an indeterminate write. To prove that the metadata is current, the client
//!   writes the time into a config of the topic `highwater-barrier`, waits until the broker returns
//!   it, and reads on the same connection.
//! - A wait fails if its budget elapses on a recovered cluster, without progress or CPU starvation.
//! - A Produce or Fetch sample fails if all three responses are wrong. Timeouts and retriable
//!   errors are retried.
//! - A check that runs only during faults is skipped if none of its attempts completes.

mod rebalances;
mod recreated_topic;
mod register;
mod samples;
mod series;
mod waits;

use history::History;
use history::observation::Check;
pub(crate) use waits::{MIN_REJECTIONS, reassignment_anomaly};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;

pub(crate) const CHECKER: Checker = overall(
    "observations",
    &[
        AnomalyKind::ContradictoryReassignment,
        AnomalyKind::LateFetch,
        AnomalyKind::LeftoverSettings,
        AnomalyKind::SequenceRefused,
        AnomalyKind::SilentFailure,
        AnomalyKind::StuckGroup,
        AnomalyKind::StuckReassignment,
        AnomalyKind::Unavailable,
        AnomalyKind::WrongAnswer,
        AnomalyKind::WrongAssignment,
        AnomalyKind::WrongDeletion,
        AnomalyKind::WrongTopic,
        AnomalyKind::WrongUser,
    ],
    check,
);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    for series in series::group(history) {
        waits::check(&series, history, &orders.permissions, findings);
        match series.check {
            Check::Credential => register::check(&series, AnomalyKind::WrongUser, findings),
            Check::AlteredConfig
            | Check::OtherConfigs
            | Check::Replicas
            | Check::ReassignedReplicas => {
                register::check(&series, AnomalyKind::WrongTopic, findings);
            }
            Check::NewTopic => recreated_topic::check_initial_state(&series, findings),
            Check::TopicExists => recreated_topic::check_exists(&series, findings),
            Check::Rebalance => rebalances::check(&series, findings),
            _ => samples::check(&series, history, findings),
        }
    }
}
