//! One run of the rig on brokers with relays.

use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::relay::{self, EVERYONE, Note, Order, lane_name};
use super::scripts::{Script, scenario};
use crate::driver::{json, output_text, rig_program};
use crate::evidence::{TestDir, started};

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
        let rig = rig_program();
        let [file, results_text] = [&file, &results].map(|it| it.to_str().unwrap());
        let flags = ["--system", &system, "--results", results_text, "--ready-limit", "30s"];
        let arguments = [&["scenario", "run", file][..], &flags].concat();
        started(&rig, &arguments);
        let output = Command::new(rig).args(arguments).stdin(Stdio::null()).output().unwrap();
        let notes = relay::notes(dir.path());
        for (_, note) in &notes {
            if let Note::Error(error) = note {
                panic!("the relay failed: {error}");
            }
        }
        if results.join("latest/verdict.json").exists() {
            return Self { notes, verdict: json(&results, "verdict.json"), _dir: dir };
        }
        // A lie to all clients can keep the rig from starting the workload.
        let has_lied = notes.iter().any(|it| it.0 == EVERYONE && matches!(it.1, Note::Told));
        assert!(has_lied && !output.status.success(), "{}", output_text(&output));
        let verdict = json!({"valid": "unknown", "checkers": {"no verdict": {}}});
        Self { notes, verdict, _dir: dir }
    }

    pub(super) fn has_told(&self, audience: &str) -> bool {
        self.notes.iter().any(|(name, note)| name == audience && matches!(note, Note::Told))
    }

    fn lane(&self, number: usize) -> &Value {
        let lanes = self.verdict["lanes"].as_array().expect("the lanes have run");
        lanes.iter().find(|it| it["name"] == lane_name(number)).expect("a report")
    }

    /// Returns true if the host explains a lane's gap, or has excused a broken rule. Without faults,
    /// only a stall of the host grants a permission.
    pub(super) fn is_starved(&self, number: usize) -> bool {
        let lane = self.lane(number);
        lane["has_waivers"] == true || lane["gap"]["origin"] == "host"
    }

    /// Returns why a lane is not valid, unless that is only the host.
    pub(super) fn lane_finding(&self, number: usize) -> Option<String> {
        let lane = self.lane(number);
        let gap = lane["gap"]["reason"].as_str().filter(|_| lane["gap"]["origin"] != "host");
        let finding = lane["failures"][0]["check"].as_str().or(gap);
        finding.map(str::to_owned)
    }

    /// Returns why the whole run is not valid.
    pub(super) fn finding(&self) -> Option<String> {
        let Value::Object(checkers) = &self.verdict["checkers"] else { panic!("{}", self.verdict) };
        let failed = checkers.iter().filter(|(_, it)| it["valid"] != true).map(|it| it.0.as_str());
        (self.verdict["valid"] != true).then(|| failed.collect::<Vec<_>>().join(", "))
    }
}
