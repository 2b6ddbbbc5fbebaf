//! A results directory with its suite, in which nights run as `highwater nightly` runs them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use rig::process::interrupt::Interrupts;
use rig::store::build::Build;
use rig::store::{now_text, write_json};
use tempfile::TempDir;

use crate::findings::Register;
use crate::known;
use crate::night::{self, FollowUpTime, FollowUps, Manifest, Night, SUMMARY_FILE, Store, Suite};
use crate::reporting::Extent;
use crate::runner::recorded::{Replay, write_build};

pub(super) const RECORDINGS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/src/night/recorded_tests");
pub(super) const SCENARIO: &str = "restart.toml";
const QUOTA_BYTES: u64 = 1 << 30;
/// No night comes near this, so no decision depends on the host's speed.
pub(super) const BUDGET_MS: u64 = 3_600_000;

pub(super) struct Team {
    dir: TempDir,
    suite: Vec<String>,
    nights: u64,
}

impl Team {
    pub(super) fn new() -> Self {
        Self::with_scenario(include_str!("restart.toml"))
    }

    pub(super) fn with_scenario(text: &str) -> Self {
        let mut team = Self { dir: tempfile::tempdir().unwrap(), suite: Vec::new(), nights: 0 };
        team.configure(&format!("systems = 'highwater@{}/build'", team.dir.path().display()));
        team.configure(&format!("scenarios = '{}'", team.write(SCENARIO, text).display()));
        team
    }

    /// Adds a copy of the first scenario, which runs after it.
    pub(super) fn add_scenario(&mut self, name: &str) {
        let first = self.dir.path().join(SCENARIO);
        let second = self.write(name, &fs::read_to_string(&first).unwrap());
        self.suite[1] = format!("scenarios = ['{}', '{}']", first.display(), second.display());
    }

    /// Writes a file of the team, and returns its path.
    pub(super) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        fs::write(&path, text).unwrap();
        path
    }

    /// Gives the suite a known-issues file with `text`.
    pub(super) fn know(&mut self, text: &str) {
        self.configure(&format!("known-issues = '{}'", self.write("known.toml", text).display()));
    }

    pub(super) fn lose_results(&self) {
        fs::remove_dir_all(self.results()).unwrap();
    }

    fn results(&self) -> PathBuf {
        self.dir.path().join("results")
    }

    pub(super) fn configure(&mut self, line: &str) {
        if self.suite.iter().all(|it| it != line) {
            self.suite.push(line.to_owned());
        }
    }

    /// Writes `build` to `file`, and returns its label.
    fn install<'a>(&self, file: &str, build: &'a str) -> &'a str {
        let (label, runs) = build.split_once(": ").unwrap();
        let runs = runs.split(' ').map(|run| match run {
            "killed" => Replay::Killed,
            _ if run.starts_with('/') => Replay::History(run.into()),
            _ => Replay::History(Path::new(RECORDINGS).join(format!("{run}.jsonl.zst"))),
        });
        write_build(&self.dir.path().join(file), label, runs.collect());
        label
    }

    pub(super) fn set_baseline(&mut self, build: &str) {
        self.install("baseline", build);
        self.configure(&format!("baseline = 'highwater@{}/baseline'", self.dir.path().display()));
    }

    fn suite_on(&self, build: &str) -> Suite {
        let label = self.install("build", build);
        let mut suite = Suite::parse(&self.suite.join("\n"), &[]).unwrap();
        night::label_builds(&mut suite.cases, label).unwrap();
        suite
    }

    pub(super) fn keep(&self, build: &str) {
        night::keep(&self.suite_on(build).cases, &self.results(), QUOTA_BYTES).unwrap();
    }

    /// Accepts all open findings.
    pub(super) fn accept(&self) {
        let accept = |register: &mut Register| {
            let open = register.findings().into_iter().filter(|it| it.is_open());
            let ids: Vec<_> = open.map(|it| it.id.clone()).collect();
            assert!(!ids.is_empty());
            let results = self.results();
            ids.iter().try_for_each(|id| {
                night::accept((&results, register), id, None, "2999-01-01").map(drop)
            })
        };
        Register::update(&self.results(), accept).unwrap();
    }

    /// Accepts them in a copy of the register, as in a night's artifact.
    pub(super) fn accept_elsewhere(&self) {
        let file = self.results().join(Register::FILE);
        let before = fs::read(&file).unwrap();
        self.accept();
        fs::write(file, before).unwrap();
    }

    /// Runs a night on `build`, and returns its report.
    pub(super) fn night(&mut self, build: &str) -> String {
        self.night_within(build, BUDGET_MS, BUDGET_MS / 2)
    }

    pub(super) fn night_within(
        &mut self,
        build: &str,
        budget_ms: u64,
        follow_up_ms: u64,
    ) -> String {
        let suite = self.suite_on(build);
        let of_suite = suite.manifest(self.suite.join("\n"));
        let Suite { cases, follow_up, known_issues, .. } = suite;
        let results = self.results();
        self.nights += 1;
        let mut manifest = Manifest {
            begun_at: now_text(),
            known_issues: known::load(&known_issues, &[]).unwrap(),
            seed: self.nights * 1_000,
            budget_ms,
            ..of_suite
        };
        for case in &cases {
            let identify = || Build::installed(&case.cluster);
            manifest.software.add(&case.software, case.name(), identify).unwrap();
        }
        let store = Store::new(&results, None);
        let _lock = store.lock().unwrap();
        let follow_ups =
            FollowUps::prepare(&follow_up, &results, (&cases, &mut manifest), QUOTA_BYTES).unwrap();
        let share_ms = follow_ups.as_ref().map_or(0, |_| follow_up_ms);
        let mut night = Night {
            register: manifest.register(&results).unwrap(),
            manifest,
            cases,
            blocked: BTreeMap::new(),
            nights: store.history(None).unwrap(),
            done: Vec::new(),
            jobs: 1,
            scratch: None,
            follow_up: FollowUpTime { share_ms, ..FollowUpTime::default() },
        };
        let dir = store.create_night().unwrap();
        night.manifest.write(&dir).unwrap();
        // One thread plays the runs of a build in their order.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let interrupts = Interrupts::watch().unwrap();
            let parts = (&mut night, follow_ups.as_ref());
            let played = night::play(parts, (&results, &dir), QUOTA_BYTES, &interrupts, |_| {});
            let frame = played.await.unwrap();
            let summary = night::summary(&night.manifest.cases, &night.done, &night.nights, frame);
            write_json(&dir.join(SUMMARY_FILE), &summary).unwrap();
            summary.report().located_in(&dir).text(&dir, Extent::Brief)
        })
    }
}
