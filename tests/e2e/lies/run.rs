//! One run of the rig on brokers with relays.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::{env, fs};

use serde_json::Value;

use super::relay::{self, Note, Order, lane_name};
use super::scripts::{Script, scenario};
use crate::driver::{PROGRAM, json, output_text};
use crate::evidence::{TestDir, started};

/// Environment variable with the binary to measure. The broker is always that of this build.
const RIG: &str = "HIGHWATER_LIES_RIG";

pub(super) struct Run {
    pub(super) notes: Vec<(String, Note)>,
    verdict: Value,
    /// Remains if a test fails while the run exists.
    _dir: TestDir,
}

impl Run {
    pub(super) fn new(
        lanes: &[&Script],
        has_queue: bool,
        orders: &BTreeMap<String, Order>,
    ) -> Self {
        let dir = TestDir::new();
        let (file, results) = (dir.path().join("lies.toml"), dir.path().join("results"));
        fs::write(&file, scenario(lanes, has_queue)).unwrap();
        let system = relay::install(dir.path(), orders);
        let rig = env::var(RIG).unwrap_or_else(|_| PROGRAM.to_owned());
        let [file, results_text] = [&file, &results].map(|it| it.to_str().unwrap());
        let arguments = ["scenario", "run", file, "--system", &system, "--results", results_text];
        started(&rig, &arguments);
        let output = Command::new(rig).args(arguments).stdin(Stdio::null()).output().unwrap();
        assert!(results.join("latest/verdict.json").exists(), "{}", output_text(&output));
        let notes = relay::notes(dir.path());
        for (_, note) in &notes {
            if let Note::Error(error) = note {
                panic!("the relay failed: {error}");
            }
        }
        Self { notes, verdict: json(&results, "verdict.json"), _dir: dir }
    }

    pub(super) fn has_told(&self, audience: &str) -> bool {
        self.notes.iter().any(|(name, note)| name == audience && matches!(note, Note::Told))
    }

    fn lane(&self, number: usize) -> &Value {
        let lanes = self.verdict["lanes"].as_array().expect("the lanes have run");
        lanes.iter().find(|it| it["name"] == lane_name(number)).expect("a report")
    }

    /// Returns true if a lane broke a rule that was excused. Without faults, that takes a stall of
    /// the host.
    pub(super) fn has_waivers(&self, number: usize) -> bool {
        self.lane(number)["has_waivers"] == true
    }

    /// Returns why a lane is not valid.
    pub(super) fn lane_finding(&self, number: usize) -> Option<String> {
        let lane = self.lane(number);
        assert_ne!(lane["gap"]["origin"], "host", "the host is overloaded: {lane}");
        let finding = lane["failures"][0]["check"].as_str().or(lane["gap"]["reason"].as_str());
        finding.map(str::to_owned)
    }

    /// Returns why the whole run is not valid.
    pub(super) fn finding(&self) -> Option<String> {
        let Value::Object(checkers) = &self.verdict["checkers"] else { panic!("{}", self.verdict) };
        let failed = checkers.iter().filter(|(_, it)| it["valid"] != true).map(|it| it.0.as_str());
        (self.verdict["valid"] != true).then(|| failed.collect::<Vec<_>>().join(", "))
    }
}
