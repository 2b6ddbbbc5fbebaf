//! `--dry-run` of the commands that start a fixed list of runs.

use checkers::counted;
use rig::plan::Plan;
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use rig::process::quoting::sanitized;
use serde_json::json;

use super::stored::print_json;
use crate::cli::Format;

/// Prints the names of `runs`, and how long they take with `jobs` at a time.
pub(super) fn preview<'a>(
    runs: impl Iterator<Item = (String, &'a Plan)>,
    jobs: u16,
    format: Format,
) -> Result<Exit, Failure> {
    let expected_ms = |plan: &Plan| {
        // The duration of steps is unknown, because most of them wait for the cluster.
        let steps_ms = if plan.scenario.is_some() { 0 } else { plan.expected_ms() };
        steps_ms.max(plan.cluster.system.tuning().typical_run_ms)
    };
    let (names, times): (Vec<_>, Vec<_>) = runs.map(|(name, it)| (name, expected_ms(it))).unzip();
    let longest_ms = times.iter().copied().max().unwrap_or(0);
    let total_ms = (times.iter().sum::<u64>() / u64::from(jobs)).max(longest_ms);
    if format == Format::Json {
        print_json(&json!({ "runs": names, "expected_ms": total_ms }))?;
    } else {
        let head = format!(
            "{}, about {} min:",
            counted(names.len() as u64, "run"),
            total_ms.div_ceil(60_000)
        );
        let lines = names.iter().map(|it| format!("  {}", sanitized(it)));
        print(&[head].into_iter().chain(lines).collect::<Vec<_>>().join("\n"))?;
    }
    Ok(Exit::Valid)
}
