//! Stores the verdict of a run whose rig dies.
//!
//! If the rig runs in a sandbox, the process outside survives it and concludes the run. For its own
//! death, that process starts a shell beforehand, which waits for a line. If the pipe closes without
//! one, the shell executes this program to conclude the run. A campaign does that itself.

use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use cluster::namespaces::sandbox;
use report::page::leave_page;
use rig::process::console::print_notice;
use rig::process::exit::{Exit, Failure};
use rig::process::parent::is_one_of_many;
use rig::process::quoting::shell_path;
use rig::run::crash::{Death, owner};
use rig::run::judge::judge;
use rig::run::store::{RunDir, near};

use crate::known_issues::known_of;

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
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", r#"read -r _ || exec "$0" "$@""#]).arg(std::env::current_exe()?);
            shell.arg(ARGUMENT).arg(results).arg(&owner);
            // A signal for the rig's process group must not reach it.
            shell.stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0).spawn()
        };
        // Without a shell, `highwater check` still gives the verdict.
        let shell = (!sandbox::is_inside() && !is_one_of_many()).then(spawn).and_then(Result::ok);
        Self { results, owner, shell }
    }

    /// Returns the run that a sandbox has left unfinished, with its death in the history.
    pub(super) fn abandoned_run(&self, status: ExitStatus) -> Option<RunDir> {
        let has_died = status.code().is_none_or(|code| code == Exit::Internal as i32);
        has_died.then(|| Death::of(status).record(self.results, &self.owner))?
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
    Death::Other.record(results, owner).map_or(Ok(Exit::Unknown), |run| store_verdict(&run))
}

/// Checks the history of an abandoned run. Its command has no result, whatever that verdict is.
pub(super) fn store_verdict(run: &RunDir) -> Result<Exit, Failure> {
    let verdict = judge(&run.history(), &[])?;
    run.write_verdict(&verdict)?;
    leave_page(run, &verdict, &known_of(run, &verdict));
    let (valid, run) = (verdict.valid, shell_path(&near(run.path())));
    print_notice(&format!("the rig has died; the verdict is {valid}; see `highwater show {run}`"));
    Ok(Exit::Unknown)
}
