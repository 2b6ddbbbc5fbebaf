//! Lets a job of a unit test return a recorded run, so that campaigns are tested without clusters.
//!
//! A *recorded build* is a file that stands in for a broker's executable, and lists the [`Replay`] of
//! each of its runs. Campaigns hash, keep and bisect it like any other build. The checkers judge the
//! history again, so everything after the cluster is production code.

use std::fs::{self, File, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use nix::sys::signal::Signal;
use rig::plan::Plan;
use rig::process::exit::Exit;
use rig::run::check::judge::judge;
use rig::scenario::{Outcome, compare_run};
use rig::store::{RunDir, TestFile, read_json};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::plan_job::PLAN_FILE;

/// The rig accepts only an executable or a script as a build.
const HEADER: &str = "#!/bin/false\n";

/// What one run of a recorded build does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Replay {
    /// It stores the history in this file.
    History(PathBuf),
    /// It is killed before it has stored anything.
    Killed,
}

#[derive(Serialize, Deserialize)]
struct RecordedBuild {
    /// The runs in their order. The last one repeats.
    runs: Vec<Replay>,
    /// A file with a byte for each run so far, which the copies of the build share.
    counter: PathBuf,
}

/// Writes a recorded build to `path`. Builds with the same `name` and `runs` have the same hash.
pub(crate) fn write_build(path: &Path, name: &str, runs: Vec<Replay>) {
    let build = RecordedBuild { runs, counter: path.with_file_name(format!("runs-of-{name}")) };
    fs::write(path, format!("{HEADER}{}", json!(build))).unwrap();
    fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
}

/// Stores the next run of the job in `dir` as the program would, and returns its exit status. Returns
/// `None` unless the job tests a recorded build.
pub(super) fn play(dir: &Path) -> Option<ExitStatus> {
    // `scenario run` gets a list of variants, and `test` a single plan.
    let stored: Value = read_json(&dir.join(PLAN_FILE)).ok()?;
    assert!(stored.get(1).is_none(), "a recorded scenario has one variant");
    let plan = Plan::deserialize(stored.pointer("/0/plan").unwrap_or(&stored)).unwrap();
    let text = fs::read_to_string(plan.cluster.build.program()?).ok()?;
    let build: RecordedBuild = serde_json::from_str(text.strip_prefix(HEADER)?).unwrap();
    let mut counter = File::options().create(true).append(true).open(&build.counter).unwrap();
    let number = usize::try_from(counter.metadata().unwrap().len()).unwrap();
    counter.write_all(b".").unwrap();
    let Replay::History(file) = &build.runs[number.min(build.runs.len() - 1)] else {
        return Some(ExitStatus::from_raw(Signal::SIGKILL as i32));
    };
    let run = RunDir::create(dir, &plan.name).unwrap();
    run.write_test(&TestFile::begin(plan.clone(), [].into())).unwrap();
    let (mut history, _) = history::decoded(File::open(file).unwrap()).unwrap();
    std::io::copy(&mut history, &mut File::create(run.history()).unwrap()).unwrap();
    let verdict = judge(&run.history(), &[]).unwrap();
    run.write_verdict(&verdict).unwrap();
    let scenario = plan.scenario.filter(|_| stored.is_array());
    let exit = match scenario.map(|it| compare_run(&it.expected, &verdict, &run.history())) {
        None => Exit::from(verdict.valid),
        Some(Outcome::AsExpected) => Exit::Valid,
        Some(Outcome::Otherwise(_)) => Exit::Invalid,
        Some(_) => Exit::Unknown,
    };
    Some(ExitStatus::from_raw((exit as i32) << 8))
}
