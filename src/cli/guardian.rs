//! Stores the verdict of a run whose rig dies.
//!
//! If the rig runs in a sandbox, the process outside survives it and concludes the run. For its own
//! death, that process has another execution of this program on [standby](super::standby). A campaign
//! concludes its runs itself.

use std::io::Write as _;
use std::path::Path;
use std::process::{Child, ExitStatus, Stdio};

use cluster::namespaces::sandbox;
use rig::process::console::print_notice;
use rig::process::exit::{Exit, Failure};
use rig::process::parent::is_one_of_many;
use rig::process::quoting::shell_path;
use rig::run::check::crash::{owner, record_death};
use rig::run::check::judge::judge;
use rig::store::{RunDir, near};

use super::standby::{Trigger, standby};
use crate::known_issues::store_with_page;

/// The first argument of a guardian that takes over. The others are the results and the owner.
pub(super) const ARGUMENT: &str = "--conclude-run";

/// Guards the runs that this process stores in `results`, until it is dropped other than by a panic.
pub(super) struct Guardian<'a> {
    results: &'a Path,
    owner: String,
    shell: Option<Child>,
}

impl<'a> Guardian<'a> {
    /// Call this before entering a sandbox.
    pub(super) fn start(results: &'a Path) -> Self {
        let owner = owner();
        let spawn = || {
            let mut shell = standby(Trigger::EndOfInput)?;
            shell.arg(ARGUMENT).arg(results).arg(&owner).stdout(Stdio::null()).spawn()
        };
        // Without a shell, `highwater check` still gives the verdict.
        let shell = (!sandbox::is_inside() && !is_one_of_many()).then(spawn).and_then(Result::ok);
        Self { results, owner, shell }
    }

    /// Returns the run that a sandbox has left unfinished, with its death in the history.
    pub(super) fn abandoned_run(&self, status: ExitStatus) -> Option<RunDir> {
        let has_died = status.code().is_none_or(|code| code == Exit::Internal as i32);
        has_died.then(|| record_death(Some(status), self.results, &self.owner))?
    }
}

impl Drop for Guardian<'_> {
    fn drop(&mut self) {
        if let Some(shell) = self.shell.as_mut().filter(|_| !std::thread::panicking()) {
            // An error means that it has already exited.
            let _ = shell.stdin.take().map(|mut input| input.write_all(b"\n"));
            let _ = shell.wait();
        }
    }
}

/// Concludes the run of `owner`, which has died.
pub(super) fn take_over(results: &Path, owner: &str) -> Result<Exit, Failure> {
    record_death(None, results, owner).map_or(Ok(Exit::Unknown), |run| store_verdict(&run))
}

/// Checks the history of an abandoned run. Its command has no result, whatever that verdict is.
pub(super) fn store_verdict(run: &RunDir) -> Result<Exit, Failure> {
    let verdict = judge(&run.history(), &[])?;
    store_with_page(run, &verdict)?;
    let (valid, run) = (verdict.valid, shell_path(&near(run.path())));
    print_notice(&format!("the rig has died; the verdict is {valid}; see `highwater show {run}`"));
    Ok(Exit::Unknown)
}
