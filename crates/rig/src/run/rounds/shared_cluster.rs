//! Runs several plans on one cluster, one after the other.
//!
//! Each run has its own topics, clients, history and verdict. The runs share one directory, where
//! each replaces the files of the one before, and each reads the records of the earlier ones again
//! after its faults (`carried.rs`). Some lanes continue in the next run (`lasting_lanes.rs`). The caller
//! must stop after a run that leaves the cluster broken.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::Context as _;
use checkers::Validity;
use checkers::Verdict;
use cluster::trace::Traced;
use cluster::{NodeName, NodeSpec};
use history::History;
use history::LogMessages;
use nemesis::{Round, Site};
use tracing::{info, warn};

use super::lasting_lanes;
use super::sites::sites;
use crate::plan::Plan;
use crate::process::console::Console;
use crate::process::exit::Failure;
use crate::process::interrupt::Interrupts;
use crate::run::phases::{Ended, run_on};
use crate::run::start::bring_up::Prepared;
use crate::run::start::host::Host;
use crate::store::{RunDir, TestFile, now_text};

/// The files and handles that the runs share.
#[derive(Clone, Copy)]
pub struct SharedContext<'a> {
    pub run_dir: &'a RunDir,
    pub prepared: &'a Prepared,
    pub console: &'a Console,
    pub interrupts: &'a Interrupts,
}

/// A cluster that starts with its first run.
pub struct SharedCluster<'a> {
    context: SharedContext<'a>,
    test: TestFile,
    host: Host,
    /// The bytes of each node's log that [`Self::new_log_messages`] has read.
    log_positions: BTreeMap<NodeName, u64>,
}

/// The result of one run.
pub struct Finished {
    pub verdict: Box<Verdict>,
    pub history: History,
    /// The trace, with the times of the history. Empty unless the run was traced.
    entries: Vec<(u64, Traced)>,
}

impl Finished {
    /// Returns how many of the acknowledged records were written in earlier runs.
    pub fn carried_records(&self) -> u64 {
        crate::run::start::carried::count_in(&self.history) + lasting_lanes::count_in(&self.history)
    }
}

/// The files of one run, which the next run replaces.
pub struct SavedRun(Vec<(PathBuf, Vec<u8>)>);

impl SavedRun {
    /// Makes this run the latest again. The nodes' logs and data still include the later ones.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn restore(self) -> anyhow::Result<()> {
        for (path, bytes) in self.0 {
            // A kept run may have a link to the present file.
            let _ = fs::remove_file(&path);
            fs::write(&path, bytes).with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(())
    }
}

impl<'a> SharedCluster<'a> {
    pub fn new(context: SharedContext<'a>, test: TestFile) -> Self {
        Self { context, test, host: Host::shared(), log_positions: BTreeMap::new() }
    }

    /// Runs `plan`. Returns `None` if it was aborted.
    ///
    /// # Errors
    /// Fails if the cluster cannot be started or the rig fails.
    pub async fn run(&mut self, plan: &Plan, is_traced: bool) -> Result<Option<Finished>, Failure> {
        let SharedContext { run_dir, prepared, console, interrupts } = self.context;
        info!("running {}", plan.scenario.as_ref().map_or(&plan.name, |it| &it.name));
        run_dir.remove_history();
        (self.test.plan, self.test.started_at) = (plan.clone(), now_text());
        run_dir.write_test(&self.test)?;
        if is_traced {
            cluster::trace::start();
        }
        let start = Instant::now();
        let run = run_on(
            &self.host,
            plan,
            prepared.clone(),
            run_dir,
            &mut self.test,
            console,
            interrupts,
        );
        let Ended::Judged(verdict) = Box::pin(run).await? else { return Ok(None) };
        let since_start =
            |at: Instant| u64::try_from(at.checked_duration_since(start)?.as_nanos()).ok();
        let entries = cluster::trace::finish().into_iter();
        let entries = entries.filter_map(|(at, it)| Some((since_start(at)?, it))).collect();
        let history = File::open(run_dir.history()).map_err(Into::into).and_then(History::read);
        let history = history.context("cannot read the history")?;
        if let Some(failure) =
            history.rig_failures.first().filter(|_| verdict.valid != Validity::False)
        {
            return Err(Failure::unavailable(failure.value.reason.clone()));
        }
        self.host.carry(&history, &plan.program()?.steps);
        let continuing = lasting_lanes::continuing(&plan.lanes, &history, &verdict.lanes);
        self.host.lasting_lanes = continuing.into();
        Ok(Some(Finished { verdict, history, entries }))
    }

    /// Returns true if the lane with this name can continue in the next run.
    pub fn can_resume(&self, lane: &str) -> bool {
        self.host.lasting_lanes.contains_key(lane)
    }

    pub fn is_interrupted(&self) -> bool {
        self.context.interrupts.is_stopped()
    }

    /// Returns the sites in the trace of `run`, which had the stages of `round`.
    pub fn sites(&self, run: &Finished, round: &Round) -> Vec<Site> {
        sites(round, &run.history, &run.entries, self.host.nodes())
    }

    /// Reads the files of the latest run, and also `plan_file`.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn save_latest(&self, plan_file: &Path) -> anyhow::Result<SavedRun> {
        let paths = self.context.run_dir.files_of_round().chain([plan_file.to_owned()]);
        let files = paths.filter(|it| it.exists()).map(|path| {
            let bytes =
                fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
            Ok((path, bytes))
        });
        files.collect::<anyhow::Result<_>>().map(SavedRun)
    }

    /// Stores the latest run in `results`, with the nodes' logs so far but without their data.
    ///
    /// # Errors
    /// Fails if a file cannot be copied.
    pub fn keep_latest(
        &self,
        results: &Path,
        name: &str,
        verdict: &Verdict,
    ) -> Result<RunDir, Failure> {
        let (source, kept) = (self.context.run_dir, RunDir::create_beside(results, name)?);
        let logs = self.host.nodes().iter().map(NodeSpec::stored_log);
        for file in logs.chain([source.history()]) {
            let Ok(relative) = file.strip_prefix(source.path()) else { continue };
            let copy = kept.path().join(relative);
            // A link to a log grows with it, but costs no space while the cluster runs.
            copy.parent()
                .map_or(Ok(()), fs::create_dir_all)
                .and_then(|()| {
                    fs::hard_link(&file, &copy).or_else(|_| fs::copy(&file, &copy).map(drop))
                })
                .with_context(|| format!("cannot copy {}", file.display()))?;
        }
        kept.write_test(&self.test)?;
        kept.write_verdict(verdict)?;
        Ok(kept)
    }

    /// Groups the warnings and errors that the nodes have logged since the last call.
    pub fn new_log_messages(&mut self) -> Vec<LogMessages> {
        let mut messages = Vec::new();
        for node in self.host.nodes() {
            let (path, position) =
                (node.stored_log(), self.log_positions.entry(node.name).or_default());
            let parsed =
                read_from(&path, position).map_err(anyhow::Error::from).and_then(|bytes| {
                    let input = import::Input { name: node.name.to_string(), bytes };
                    Ok(import::log_messages(&input)?)
                });
            match parsed {
                Ok(found) => messages.extend(found),
                Err(error) => warn!("cannot search {} for exceptions: {error}", path.display()),
            }
        }
        messages
    }

    pub async fn destroy(self) {
        self.host.destroy(self.context.run_dir).await;
    }
}

/// Reads the complete lines after `position`, and advances it.
fn read_from(path: &Path, position: &mut u64) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(*position))?;
    file.read_to_end(&mut bytes)?;
    bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
    *position += bytes.len() as u64;
    Ok(bytes)
}
