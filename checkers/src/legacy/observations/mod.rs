//! Decides the checks of the former `admin`, `groups` and `log` workloads from their `observation`
//! events. Their waits and reads of metadata are still in `checks/protocol/observations/`.
//!
//! | file | decides |
//! |---|---|
//! | `recreated_topic.rs` | a topic that is deleted and recreated |
//! | `rebalances.rs` | subscriptions and assignments that a coordinator forwards |
//! | `samples.rs` | responses to Produce and Fetch after recovery |

mod rebalances;
mod recreated_topic;
mod samples;

use history::History;
use history::observation::Check;

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::checks::protocol::observations::series;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;

pub(crate) const CHECKER: Checker = overall(
    "observations",
    &[
        AnomalyKind::LateFetch,
        AnomalyKind::LeftoverSettings,
        AnomalyKind::SilentFailure,
        AnomalyKind::WrongAnswer,
        AnomalyKind::WrongAssignment,
        AnomalyKind::WrongTopic,
    ],
    check,
);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for series in series::group(history) {
        match series.check {
            Check::NewTopic => recreated_topic::check_initial_state(&series, findings),
            Check::TopicExists => recreated_topic::check_exists(&series, findings),
            Check::Rebalance => rebalances::check(&series, findings),
            _ => samples::check(&series, history, findings),
        }
    }
}
