//! A results directory with its suite, in which nights run as `highwater nightly` runs them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rig::internal::process::interrupt::Interrupts;
use rig::internal::run::build::Build;
use rig::internal::run::store::{now_text, write_json};
use tempfile::TempDir;

use crate::findings::Ledger;
use crate::night::{self, FollowUps, Manifest, Night, SUMMARY_FILE, Store, Suite};
use crate::reporting::Extent;
use crate::runner::recorded::{Replay, write_build};

const RECORDINGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/night/recorded_tests");
const QUOTA_BYTES: u64 = 1 << 30;
/// No night comes near this, so no decision depends on the host's speed.
const BUDGET_MS: u64 = 3_600_000;

pub(super) struct Team {
    dir: TempDir,
    suite: Vec<String>,
    nights: u64,
}

impl Team {
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let systems = format!("systems = 'highwater@{}/build'", dir.path().display());
        let suite = vec![systems, format!("scenarios = '{RECORDINGS}/restart.toml'")];
        Self { dir, suite, nights: 0 }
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
        night::label_builds(&mut suite.cells, label).unwrap();
        suite
    }

    pub(super) fn keep(&self, build: &str) {
        night::keep(&self.suite_on(build).cells, &self.results(), QUOTA_BYTES).unwrap();
    }

    pub(super) fn accept(&self) {
        let accept = |ledger: &mut Ledger| {
            let [finding] = ledger.findings()[..] else { panic!("expected one finding") };
            ledger.accept(&finding.id.clone(), None, "2999-01-01").map(drop)
        };
        Ledger::update(&self.results(), accept).unwrap();
    }

    /// Runs a night on `build`, and returns its report.
    pub(super) fn night(&mut self, build: &str) -> String {
        let Suite { cells, follow_up, .. } = self.suite_on(build);
        let results = self.results();
        self.nights += 1;
        let mut manifest = Manifest {
            begun_at: now_text(),
            suite: self.suite.join("\n"),
            seed: self.nights * 1_000,
            budget_ms: BUDGET_MS,
            cells: cells.iter().map(|cell| cell.info.clone()).collect(),
            ..Manifest::default()
        };
        for cell in &cells {
            let identify = || Build::installed(&cell.cluster);
            manifest.software.add(&cell.software, cell.name(), identify).unwrap();
        }
        let store = Store::new(&results, None);
        let _lock = store.lock().unwrap();
        let follow_ups =
            FollowUps::prepare(&follow_up, &results, (&cells, &mut manifest), QUOTA_BYTES).unwrap();
        let night = Night {
            manifest,
            cells,
            blocked: BTreeMap::new(),
            nights: store.history(None),
            ledger: Ledger::read(&results).unwrap(),
            done: Vec::new(),
            jobs: 1,
            scratch: None,
            follow_up_ms: BUDGET_MS / 2,
        };
        let dir = store.create_night().unwrap();
        night.manifest.write(&dir).unwrap();
        // One thread plays the runs of a build in their order.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let interrupts = Interrupts::watch().unwrap();
            let archive = store.archive(QUOTA_BYTES);
            let mut over = night::run(&night, &dir, archive, &interrupts, |_| {}).await.unwrap();
            let parts = (&night, follow_ups.as_ref());
            let frame = night::end(parts, &results, &dir, &mut over, &interrupts).await.unwrap();
            let summary = night::summary(&night.manifest.cells, &over.done, &night.nights, frame);
            write_json(&dir.join(SUMMARY_FILE), &summary).unwrap();
            summary.report().located_in(&dir).text(&dir, Extent::Brief)
        })
    }
}
