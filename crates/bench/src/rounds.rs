//! Runs all trials and saves the results after each one.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use chrono::Utc;
use cluster::kafka::find_java;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::run::Prepared;
use rig::store::{RunDir, now_text, write_json};
use tracing::{info, warn};

use super::file::BenchFile;
use super::machine::{Machine, load_1min};
use super::migrate::FORMAT;
use super::plan::BenchPlan;
use super::record::TurnRecord;
use super::schedule::turns;
use super::summary::summarise;
use super::turn::TurnOf;

/// A benchmark's output directory: `bench.json`, `driver.log`, and a directory of node logs per
/// trial.
#[derive(Clone, Debug)]
pub struct BenchDir {
    path: PathBuf,
    stamp: String,
    /// Path for an additional copy of `bench.json`.
    out: Option<PathBuf>,
}

impl BenchDir {
    /// Creates `results/bench/<UTC timestamp>`.
    pub fn create(results: &Path, out: Option<&Path>) -> Result<Self> {
        let stamp = Utc::now().format("%Y%m%dT%H%M%S%.3fZ").to_string();
        let path = results.join("bench").join(&stamp);
        let make = || -> io::Result<PathBuf> {
            fs::create_dir_all(&path)?;
            path.canonicalize()
        };
        let path = make()
            .with_context(|| format!("cannot create the benchmark directory {}", path.display()))?;
        Ok(Self { path, stamp, out: out.map(Path::to_owned) })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a trial's directory. The name is unique across benchmarks because container names
    /// derive from it.
    fn turn(&self, round: u32, system: &str) -> PathBuf {
        let system = system.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
        self.path.join(format!("{round}-{system}-{}", self.stamp))
    }

    fn write(&self, file: &BenchFile) -> Result<()> {
        let file = &FORMAT.stamp(file);
        write_json(&self.path.join("bench.json"), file)?;
        self.out.as_ref().map_or(Ok(()), |out| write_json(out, file))
    }
}

/// Runs the plan of a newly created `file`. A failed trial is recorded and the run continues. An
/// interrupt ends the run once the current cluster has been torn down.
///
/// # Errors
/// Fails if the results cannot be written.
pub async fn run(
    mut file: BenchFile,
    prepared: &[Prepared],
    dir: &BenchDir,
    interrupts: &Interrupts,
) -> Result<BenchFile, Failure> {
    let plan = &file.plan.clone();
    dir.write(&file)?;
    let labels: Vec<String> = plan.systems.iter().map(|system| system.label.clone()).collect();
    for turn in turns(plan.rounds, plan.systems.len()) {
        let (Some(system), Some(prepared)) =
            (plan.systems.get(turn.system), prepared.get(turn.system))
        else {
            continue;
        };
        if interrupts.is_stopped() {
            break;
        }
        info!("round {}/{}, {}", turn.round, plan.rounds, system.label);
        let turn_dir = dir.turn(turn.round, &system.label);
        let mut record = TurnRecord {
            round: turn.round,
            system: system.label.clone(),
            began_at: now_text(),
            load_1min_before: load_1min(),
            load_1min_after: 0.0,
            measurements: Vec::new(),
        };
        let (measurements, facts) = TurnOf::new(plan, system, turn.round, &turn_dir)
            .take(prepared.clone(), interrupts.stopped())
            .await;
        record.measurements = measurements;
        record.load_1min_after = load_1min();
        // Free several gigabytes of log data for the next trial.
        RunDir::open(turn_dir).remove_data();
        if let Some(facts) = facts {
            file.systems.entry(system.label.clone()).or_insert(facts);
        }
        file.turns.push(record);
        file.ended_at = now_text();
        file.interrupted = interrupts.is_stopped();
        file.summary = summarise(&labels, &file.turns);
        dir.write(&file)?;
    }
    if file.interrupted {
        warn!("interrupted; partial results are in {}", dir.path().display());
    }
    Ok(file)
}

impl BenchFile {
    /// Creates the empty record of a benchmark that starts now.
    pub fn begin(plan: &BenchPlan) -> Self {
        let mut versions = BTreeMap::from([
            ("highwater".to_owned(), env!("CARGO_PKG_VERSION").to_owned()),
            ("librdkafka".to_owned(), client::librdkafka_version()),
        ]);
        if let Ok((path, version)) = find_java() {
            versions.insert("java".to_owned(), format!("{version} ({})", path.display()));
        }
        Self {
            plan: plan.clone(),
            started_at: now_text(),
            ended_at: now_text(),
            interrupted: false,
            machine: Machine::this(),
            versions,
            client_settings: client::bench::client_settings(),
            systems: BTreeMap::new(),
            turns: Vec::new(),
            summary: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::plan;
    use crate::stored::StoredBench;
    use crate::summary::tests::turn;

    #[test]
    fn bench_is_incomplete_after_failure_or_interrupt_and_without_a_round() {
        let mut file = BenchFile::begin(&plan("--systems kafka --rounds 2").unwrap());
        let is_complete = |file: &BenchFile| StoredBench::of(file).unwrap().is_complete();
        file.turns = vec![turn(1, "kafka", "1KiB", Some(1.0))];
        assert!(!is_complete(&file));
        file.turns.push(turn(2, "kafka", "1KiB", Some(1.0)));
        assert!(is_complete(&file));
        file.interrupted = true;
        assert!(!is_complete(&file));
        file.interrupted = false;
        file.turns[1] = turn(2, "kafka", "1KiB", None);
        assert!(!is_complete(&file));
    }

    #[test]
    fn bench_dir_writes_both_copies_and_names_trials_uniquely() {
        let results = tempfile::tempdir().unwrap();
        let out = results.path().join("out.json");
        let dir = BenchDir::create(results.path(), Some(&out)).unwrap();
        dir.write(&BenchFile::begin(&plan("--systems kafka --seed 7").unwrap())).unwrap();
        for path in [dir.path().join("bench.json"), out] {
            let text = fs::read_to_string(path).unwrap();
            let json: serde_json::Value = serde_json::from_str(&text).unwrap();
            assert_eq!(json["plan"]["seed"], 7);
        }
        let name = |round, system| {
            let folder = dir.turn(round, system);
            folder.file_name().unwrap().to_string_lossy().into_owned()
        };
        assert_eq!(name(2, "kafka:4.1.1"), format!("2-kafka-4.1.1-{}", dir.stamp));
        assert_ne!(name(1, "kafka"), name(2, "kafka"));
    }
}
