//! Loads and validates the baseline before a benchmark starts.

use std::path::Path;

use rig::process::exit::Failure;

use super::plan::BenchPlan;
use super::schedule::steps;
use super::stored::StoredBench;

/// Reads the `bench.json` given by `--against` and checks that it overlaps with `plan`.
///
/// # Errors
/// Returns a bad-data error if the file is unreadable, and a usage error if it is a pipe or has no
/// case in common with `plan`.
pub fn baseline(path: &Path, plan: &BenchPlan) -> Result<StoredBench, Failure> {
    if path.exists() && !path.is_file() && !path.is_dir() {
        return Err(Failure::usage(format!(
            "--against {}: a pipe can be read only once, and a measurement reads the file twice; save it to a file first",
            path.display()
        )));
    }
    let old = StoredBench::read(path)?;
    if shares_a_case(&old, plan) {
        return Ok(old);
    }
    Err(Failure::usage(format!(
        "--against {}: the baseline has none of this run's metrics (see --systems, --sizes, --only). It has {}",
        path.display(),
        old.contents()
    )))
}

/// Returns true if `old` has results for any planned system and case.
fn shares_a_case(old: &StoredBench, plan: &BenchPlan) -> bool {
    let measured = old.measured();
    let steps = steps(plan);
    let planned = steps.iter().filter(|step| step.reported).flat_map(|step| {
        let measure = step.work.measure().name();
        step.work.cases(plan).into_iter().map(move |case| format!("{measure} {case}"))
    });
    let planned: Vec<String> = planned.collect();
    let cases = plan.systems.iter().filter_map(|system| measured.get(system.label.as_str()));
    cases.flatten().any(|case| planned.contains(case))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rig::process::exit::Exit;

    use super::*;
    use crate::plan::tests::plan;

    #[test]
    fn baseline_without_planned_cases_is_rejected_and_error_lists_its_cases() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("old.json");
        let measurement = r#"{"measure": "produce", "case": "1KiB", "values": {"a_ms": 1}}"#;
        let turn = format!(r#"{{"round": 1, "system": "kafka", "measurements": [{measurement}]}}"#);
        fs::write(&path, format!(r#"{{"turns": [{turn}]}}"#)).unwrap();
        assert!(baseline(&path, &plan("--systems highwater,kafka").unwrap()).is_ok());
        for flags in ["--systems highwater", "--sizes 10KiB", "--only consume"] {
            let failure = baseline(&path, &plan(flags).unwrap()).unwrap_err();
            assert_eq!(failure.exit, Exit::Usage);
            assert!(failure.message.ends_with("It has kafka: produce 1KiB"), "{}", failure.message);
        }
    }
}
