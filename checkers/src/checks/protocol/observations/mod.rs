//! Decides the checks of SCRAM steps and pipelined producers from their `observation` events.
//!
//! | file | decides |
//! |---|---|
//! | `register.rs` | configs, credentials and replicas that are read back after recovery |
//! | `waits.rs` | liveness, skips and reads that failed |
//!
//! `series.rs` groups the events and reports the results.
//!
//! - A metadata read fails if a broker with current metadata returns neither the last acknowledged
//!   value nor that of an indeterminate write. To prove that the metadata is current, the client
//!   writes the time into a config of the topic `highwater-barrier`, waits until the broker returns
//!   it, and reads on the same connection.
//! - A wait fails if its budget elapses on a recovered cluster, without progress or CPU starvation.

mod register;
pub(crate) mod series;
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
        AnomalyKind::SequenceRefused,
        AnomalyKind::StuckGroup,
        AnomalyKind::StuckReassignment,
        AnomalyKind::Unavailable,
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
            _ => {}
        }
    }
}
