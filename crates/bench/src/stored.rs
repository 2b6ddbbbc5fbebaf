//! Reads a `bench.json`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use rig::process::exit::Failure;
use serde::Deserialize;
use serde_json::Value;

use super::file::BenchFile;
use super::migrate::FORMAT;

/// The parts of a `bench.json` that comparisons use.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct StoredBench {
    /// Source path, or `None` for the current run.
    #[serde(skip)]
    pub file: Option<PathBuf>,
    /// UTC, RFC 3339.
    pub started_at: String,
    pub plan: Value,
    pub machine: Value,
    /// Versions of the driver, librdkafka and Java.
    pub versions: Value,
    /// librdkafka config.
    pub(crate) client_settings: Value,
    /// Version and config of each system.
    pub systems: BTreeMap<String, Value>,
    #[serde(default)]
    pub(crate) interrupted: bool,
    /// All trials, in order.
    pub(crate) turns: Vec<StoredTurn>,
}

/// The results of one trial: one system in one round.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub(crate) struct StoredTurn {
    /// One-based round number.
    pub round: u32,
    /// The system's label in the plan.
    pub system: String,
    /// One-minute load average before the trial.
    pub(crate) load_1min_before: Option<f64>,
    /// Measurements in order, including failed ones.
    pub(crate) measurements: Vec<StoredMeasurement>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub(crate) struct StoredMeasurement {
    pub measure: String,
    /// The variant measured, such as a record size, a rate or `idle`.
    pub case: String,
    /// Values by metric name. Empty if the measurement failed. Non-finite values are `null`.
    #[serde(default)]
    pub values: BTreeMap<String, Option<f64>>,
}

impl StoredBench {
    /// Reads a `bench.json`, given its path or its directory.
    ///
    /// # Errors
    /// Returns a bad-data error if the file is unreadable or is not a benchmark result.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let wrong = |path: &Path, why: &dyn std::fmt::Display| {
            Failure::bad_data(format!("{}: {why}", path.display()))
        };
        let file = if path.is_dir() { path.join("bench.json") } else { path.to_owned() };
        if path.is_dir() && !file.exists() {
            let hint = newest_in(path).map_or_else(String::new, |newest| {
                format!("; the newest one below it is {}", newest.display())
            });
            return Err(wrong(path, &format!("the directory has no bench.json{hint}")));
        }
        let bytes = fs::read(&file).map_err(|error| wrong(&file, &error))?;
        let bench = parse(&bytes).map_err(|why| wrong(&file, &why))?;
        Ok(Self { file: Some(file), ..bench })
    }

    /// Returns true if it has all planned rounds, and every measurement succeeded. A killed benchmark
    /// is not marked as interrupted.
    pub fn is_complete(&self) -> bool {
        let systems = self.plan["systems"].as_array().map_or(1, Vec::len) as u64;
        let planned = self.plan["rounds"].as_u64().unwrap_or(1).saturating_mul(systems);
        let mut measurements = self.turns.iter().flat_map(|turn| &turn.measurements);
        !self.interrupted
            && self.turns.len() as u64 >= planned
            && !measurements.any(StoredMeasurement::has_failed)
    }

    /// Returns the distinct measures and cases that have values, by system.
    pub(crate) fn measured(&self) -> BTreeMap<&str, Vec<String>> {
        let mut measured: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for turn in &self.turns {
            for one in turn.measurements.iter().filter(|one| one.has_numbers()) {
                let cases = measured.entry(&turn.system).or_default();
                let name = format!("{} {}", one.measure, one.case);
                if !cases.contains(&name) {
                    cases.push(name);
                }
            }
        }
        measured
    }

    /// Formats [`Self::measured`] for error messages.
    pub fn contents(&self) -> String {
        let measured = self.measured();
        let systems =
            measured.iter().map(|(system, cases)| format!("{system}: {}", cases.join(", ")));
        systems.collect::<Vec<_>>().join("; ")
    }

    /// Converts the current run's results by round-tripping them through JSON.
    ///
    /// # Errors
    /// Fails only if the written and stored formats are incompatible, which is a bug.
    pub fn of(file: &BenchFile) -> Result<Self, Failure> {
        serde_json::to_value(file).and_then(serde_json::from_value).map_err(|error| {
            Failure::internal(format!("cannot parse the benchmark results: {error}"))
        })
    }
}

impl StoredMeasurement {
    /// Returns true if the measurement failed, in which case it was stored without values.
    pub(crate) fn has_failed(&self) -> bool {
        self.values.is_empty()
    }

    fn has_numbers(&self) -> bool {
        self.values.values().any(Option::is_some)
    }
}

/// Finds the newest timestamped benchmark directory, for users who pass `results` or
/// `results/bench`.
fn newest_in(folder: &Path) -> Option<PathBuf> {
    let benches = [folder.to_owned(), folder.join("bench")];
    let inside = benches.iter().filter_map(|folder| fs::read_dir(folder).ok()).flatten().flatten();
    inside.map(|entry| entry.path()).filter(|path| path.join("bench.json").exists()).max()
}

fn parse(bytes: &[u8]) -> Result<StoredBench, String> {
    let text = encoding::decode_config(bytes)
        .map_err(|error| format!("not a text file (is it compressed?): {error}"))?;
    if text.trim().is_empty() {
        return Err("the file is empty".to_owned());
    }
    let value: Value =
        serde_json::from_str(&text).map_err(|error| format!("it is not JSON: {error}"))?;
    let bench: StoredBench = FORMAT.read(value).map_err(|error| {
        let version = env!("CARGO_PKG_VERSION");
        format!("not a bench.json that highwater {version} can read: {error}")
    })?;
    if bench.measured().is_empty() {
        return Err("nothing was measured in this bench; it failed or was interrupted".to_owned());
    }
    Ok(bench)
}

#[cfg(test)]
mod tests {
    use rig::process::exit::Exit;

    use super::*;

    const SMALL: &str = "{\r\n \"turns\": [{\"round\": 1, \"system\": \"a\", \"new\": \"é\", \
        \"measurements\": [{\"measure\": \"start\", \"case\": \"cold\", \"result\": \"measured\", \
        \"values\": {\"cold_start_ms\": 5, \"later_ms\": null}}]}]\r\n}\r\n";

    #[test]
    fn bench_parses_identically_in_every_encoding() {
        let plain = parse(SMALL.as_bytes()).unwrap();
        assert_eq!(plain.turns[0].measurements[0].values["cold_start_ms"], Some(5.0));
        let units = |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(bytes).collect()
        };
        let marked = format!("\u{feff}{SMALL}");
        for bytes in [
            marked.clone().into_bytes(),
            units(&marked, u16::to_le_bytes),
            units(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(parse(&bytes).unwrap(), plain);
        }
    }

    #[test]
    fn invalid_bench_file_is_rejected_with_reason() {
        let compressed = [0x28, 0xb5, 0x2f, 0xfd, 0x04, 0x58];
        for (bytes, said) in [
            (&b""[..], "the file is empty"),
            (b"\r\n", "the file is empty"),
            (b"# Title", "it is not JSON: expected value at line 1 column 1"),
            (&SMALL.as_bytes()[..60], "it is not JSON: EOF while parsing"),
            (b"{\"plan\": {}}", "not a bench.json that highwater"),
            (b"{\"plan\": {}}", "missing field `turns`"),
            (b"{\"format\": 99, \"turns\": []}", "format 99"),
            (b"{\"turns\": []}", "nothing was measured"),
            (&compressed, "is it compressed?"),
            (b"\xff\xfe{", "it is not JSON"),
            (b"{\0}\0", "UTF-16 with a byte order mark"),
        ] {
            let why = parse(bytes).unwrap_err();
            assert!(why.contains(said), "{why}");
        }
    }

    #[test]
    fn directory_resolves_to_its_bench_file_or_suggests_newest() {
        let results = tempfile::tempdir().unwrap();
        let path = results.path();
        let failure = StoredBench::read(path).unwrap_err();
        assert_eq!(failure.exit, Exit::BadData);
        let said = format!("{}: the directory has no bench.json", path.display());
        assert_eq!(failure.message, said);
        for stamp in ["2026", "2025"] {
            let folder = path.join("bench").join(stamp);
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join("bench.json"), SMALL).unwrap();
        }
        let newest = path.join("bench/2026");
        for folder in [path.to_owned(), path.join("bench")] {
            let message = StoredBench::read(&folder).unwrap_err().message;
            assert!(message.ends_with(&format!("is {}", newest.display())), "{message}");
        }
        let read = StoredBench::read(&newest).unwrap();
        assert_eq!(read.file, Some(newest.join("bench.json")));
        let missing = StoredBench::read(&path.join("x.json")).unwrap_err().message;
        assert!(missing.contains("x.json: No such file"), "{missing}");
    }
}
