//! Reproduces and minimizes a stored run.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `recorded.rs` | converts recorded faults to scenario steps | yes |
//! | `written.rs` | converts a plan to a scenario file | yes |
//! | `smaller.rs` | generates reduced candidates | yes |
//! | `attempts.rs` | repeats a run and counts reproductions | no |
//! | `shrink.rs` | searches for the smallest scenario | no |

mod attempts;
mod recorded;
mod shrink;
mod reduce;
mod convert;

use history::History;

use crate::plan::Plan;
use crate::scenario::Scenario;
pub(crate) use attempts::{Attempts, Tally, write};
pub(crate) use shrink::{Shrink, shrink};
pub(crate) use reduce::is_fault;
pub(crate) use convert::toml;

/// Final step, which keeps the load running after the last fault.
const LAST_PAUSE: &str = "wait 2s";

/// Converts a run to a scenario whose steps refer to the roles and state of partition `key`. Also
/// returns the faults that have no equivalent step.
pub(crate) fn as_scenario(plan: &Plan, history: &History, key: &str) -> (Scenario, Vec<String>) {
    // Reuse the steps of a step-driven run. Otherwise derive them from the timed faults.
    let (steps, left_out) = if let Some(steps) = plan.steps() {
        (reached(&steps, history), Vec::new())
    } else {
        let recorded = recorded::recorded(history, key);
        let mut steps = vec!["load on".to_owned()];
        steps.extend(recorded.steps);
        steps.push(LAST_PAUSE.to_owned());
        (steps, recorded.left_out.into_iter().collect())
    };
    (convert::scenario(plan, &steps), left_out)
}

/// Returns the steps that the run reached before its time limit.
fn reached(steps: &str, history: &History) -> Vec<String> {
    let numbers = history.nemesis.iter().filter(|note| note.function == "step");
    let last = numbers.filter_map(|note| note.value["number"].as_u64()).max().unwrap_or(u64::MAX);
    let lines = steps.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    let lines = lines.filter(|line| !line.is_empty()).zip(1..);
    lines.take_while(|(_, number)| *number <= last).map(|(line, _)| line.to_owned()).collect()
}
