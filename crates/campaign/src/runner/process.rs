//! Executes one run in a child process, so that a crash does not affect the other runs.
//!
//! A run is killed as hung only after four times its expected duration plus about 12 minutes, so
//! that it can extend its waits on a busy host. A run that ignores an abort is killed after 5 s.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rig::plan::syntax::secrets;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::process::parent::PARENT;
use rig::store;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::task::spawn_blocking;
use tracing::info;

use super::assess::assess;
use super::ending::{NO_VERDICT, Termination, check_unfinished};
use super::job::Job;
use super::plan_job::{resolve_plans, store_plan, write_file};
use crate::known::KnownIssues;
use crate::notify::URL_VARIABLE;
use crate::result::{Assessment, Execution, Finding, RERUN_DIR, RunRecord};

pub(crate) const OUTPUT_FILE: &str = "output.log";
/// The time in which an aborted run must remove its cluster before it is killed.
const ABORT_TIMEOUT: Duration = Duration::from_secs(5);
const ABORT_INTERVAL: Duration = Duration::from_millis(200);

/// Runs `job` until it exits, times out or `stop` resolves. With `known`, diagnoses its findings and
/// sets the known ones aside.
///
/// # Errors
/// The job could not be started, or its verdict could not be read.
pub(crate) async fn execute(
    job: &Job,
    known: Option<Arc<KnownIssues>>,
    interrupts: &Interrupts,
    stop: impl Future<Output = ()>,
) -> Result<RunRecord, Failure> {
    let started = Instant::now();
    let failed = |error: io::Error| {
        Failure::internal(format!("failed to execute the run in {}: {error}", job.dir.display()))
    };
    // Count the existing runs, because a resumed campaign can reuse a directory.
    let earlier_runs = store::list(&job.dir)?.len();
    let mut args = job.args.clone();
    if let Some(patch) = job.patch.clone() {
        // Resolving checks which faults this host supports, which can block.
        let scenarios = job.scenarios.clone();
        let resolved = spawn_blocking(move || resolve_plans(&patch, &scenarios)).await;
        match resolved.map_err(|error| Failure::internal(error.to_string()))? {
            Ok(plan) => args.push(store_plan(&plan, &job.dir)?),
            Err(failure) => {
                let output = job.dir.join(OUTPUT_FILE);
                write_file(&output, &format!("highwater: {failure}\n"))?;
                return Ok(without_plan(job, failure));
            }
        }
    }
    let Ended { status, was_aborted } = run(&args, job, interrupts, stop).await.map_err(failed)?;
    let output = fs::read(job.dir.join(OUTPUT_FILE)).unwrap_or_default();
    let output = String::from_utf8_lossy(&output);
    let (took, interrupted) = (started.elapsed(), was_aborted || interrupts.is_stopped());
    let runs: Vec<_> = store::list(&job.dir)?.into_iter().skip(earlier_runs).collect();
    let issues = known.clone();
    let startup_failure = runs.last().and_then(|run| run.read_test().ok()?.startup_failure);
    let ended_early = interrupted || status.is_none();
    let assessing = move || {
        if ended_early && issues.is_some() {
            runs.iter().for_each(check_unfinished);
        }
        assess(&runs, issues.as_deref())
    };
    let assessed =
        spawn_blocking(assessing).await.map_err(|error| Failure::internal(error.to_string()))??;
    let termination = Termination {
        status,
        is_interrupted: interrupted,
        startup_failure,
        last_line: last_message(&output, status),
        took,
        is_session: job.is_session,
        is_rerun: job.dir.ends_with(RERUN_DIR),
    };
    let is_issue = |finding: &Finding| known.as_ref().is_some_and(|it| it.matches(finding));
    let record = RunRecord::new(termination.complete(&assessed), assessed.assessment, &is_issue);
    Ok(RunRecord { last_line: termination.last_line, dir: job.dir.clone(), took, ..record })
}

/// How a job's process ended.
struct Ended {
    /// `None` if it was killed.
    status: Option<ExitStatus>,
    was_aborted: bool,
}

/// Runs this program with `args`, which stores its runs and its output in the job's directory.
async fn run(
    args: &[String],
    job: &Job,
    interrupts: &Interrupts,
    stop: impl Future<Output = ()>,
) -> io::Result<Ended> {
    #[cfg(test)]
    if let Some(status) = super::recorded::play(&job.dir) {
        return Ok(Ended { status: Some(status), was_aborted: false });
    }
    let mut child = spawn(args, &job.dir)?;
    let pid = pid_of(&child);
    let mut was_aborted = false;
    let status = tokio::select! {
        biased;
        status = child.wait() => Some(status?),
        () = stop => {
            was_aborted = true;
            abort(&mut child, pid).await
        }
        () = tokio::time::sleep(job.timeout.wall_time()) => None,
        never = forward_signals(interrupts, pid) => match never {},
    };
    if status.is_none() {
        child.kill().await?;
    }
    Ok(Ended { status, was_aborted })
}

/// Returns the last line of `output`, or the first line of the error that ended the run. An error
/// can be followed by an excerpt from a node's log, or by a list whose first item is kept.
fn last_message(output: &str, status: Option<ExitStatus>) -> String {
    let has_error = status.and_then(|status| status.code()) >= Some(Exit::Usage as i32);
    let lines: Vec<&str> = output.lines().collect();
    let error = lines.iter().enumerate().rev().find_map(|(position, line)| {
        let error = line.strip_prefix("highwater: ")?;
        let item = lines.get(position + 1).filter(|_| error.ends_with(':'));
        Some(item.map_or_else(|| error.to_owned(), |item| format!("{error} {}", item.trim())))
    });
    let last_line = lines.iter().map(|line| line.trim()).rfind(|line| !line.is_empty());
    error.filter(|_| has_error).unwrap_or_else(|| last_line.unwrap_or_default().to_owned())
}

/// Returns the record of a run that was not started, because its seed drew options that conflict
/// with the given ones.
fn without_plan(job: &Job, failure: Failure) -> RunRecord {
    let reasons = [(NO_VERDICT.to_owned(), failure.message.clone())].into();
    let run = Execution { reasons, ..Execution::default() };
    let record = RunRecord::new(run, Assessment::default(), &|_| false);
    RunRecord { last_line: failure.message, dir: job.dir.clone(), ..record }
}

fn spawn(args: &[String], dir: &Path) -> io::Result<Child> {
    fs::create_dir_all(dir)?;
    let output = File::create(dir.join(OUTPUT_FILE))?;
    command(args)?.arg("--results").arg(dir).stderr(output.try_clone()?).stdout(output).spawn()
}

fn command(args: &[String]) -> io::Result<Command> {
    if cfg!(test) {
        return Err(io::Error::other("a unit test cannot start the program"));
    }
    let mut command = Command::new(std::env::current_exe()?);
    command
        .env(PARENT, std::process::id().to_string())
        .envs(secrets::environment())
        .envs(cluster::docker::Engine::environment())
        .env_remove(URL_VARIABLE)
        .args(args)
        .stdin(Stdio::null())
        // Use a separate process group, so that Ctrl-C reaches only the campaign, which forwards it
        // like any other signal.
        .process_group(0)
        .kill_on_drop(true);
    Ok(command)
}

/// Runs a command of this program that ends with a verdict's exit code, and returns its standard
/// output. Otherwise returns its error message. Its progress lines become those of this process.
pub(crate) async fn output_of(
    args: &[String],
    timeout: Duration,
    interrupts: &Interrupts,
) -> Result<String, String> {
    let child =
        command(args).and_then(|mut it| it.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn());
    let mut child = child.map_err(|error| error.to_string())?;
    let (pid, stderr) = (pid_of(&child), child.stderr.take());
    let ended = async { tokio::join!(child.wait_with_output(), relay(stderr)) };
    let (output, log) = tokio::select! {
        (output, log) = ended => (output.map_err(|error| error.to_string())?, log),
        () = tokio::time::sleep(timeout) => return Err(format!("it did not end within {} s", timeout.as_secs())),
        never = forward_signals(interrupts, pid) => match never {},
    };
    match output.status.code() {
        Some(code) if code < Exit::Usage as i32 => {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        }
        _ => Err(last_message(&log, Some(output.status))),
    }
}

/// Logs each line of `stderr`, and returns all of them.
async fn relay(stderr: Option<ChildStderr>) -> String {
    let (mut all, mut lines) = (String::new(), stderr.map(|it| BufReader::new(it).split(b'\n')));
    while let Some(lines) = &mut lines
        && let Ok(Some(line)) = lines.next_segment().await
    {
        let line = String::from_utf8_lossy(&line);
        info!("  {}", line.trim());
        all.extend([&line, "\n"]);
    }
    all
}

fn pid_of(child: &Child) -> Option<Pid> {
    child.id().and_then(|pid| i32::try_from(pid).ok()).map(Pid::from_raw)
}

/// The signals that stop a run early and then abort it. They differ, because two equal signals in
/// quick succession can arrive as one.
const SIGNALS: [Signal; 2] = [Signal::SIGTERM, Signal::SIGINT];

fn send(pid: Option<Pid>, signal: Signal) {
    // This fails only if the child has just exited.
    let _ = pid.map(|pid| kill(pid, signal));
}

/// Forwards the first signal (stop early) and the second (abort) to the child.
async fn forward_signals(interrupts: &Interrupts, pid: Option<Pid>) -> Infallible {
    interrupts.stopped().await;
    send(pid, SIGNALS[0]);
    interrupts.aborted().await;
    send(pid, SIGNALS[1]);
    std::future::pending().await
}

/// Makes the child remove its cluster and exit, since a killed one would leave its containers
/// behind. Returns `None` if it is still running after [`ABORT_TIMEOUT`].
async fn abort(child: &mut Child, pid: Option<Pid>) -> Option<ExitStatus> {
    let deadline = Instant::now() + ABORT_TIMEOUT;
    // Repeat the signals, because PID 1 of a sandbox ignores them until it has installed handlers.
    while Instant::now() < deadline {
        for signal in SIGNALS {
            send(pid, signal);
        }
        if let Ok(status) = tokio::time::timeout(ABORT_INTERVAL, child.wait()).await {
            return status.ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn startup_failure_is_described_by_its_error_instead_of_the_log_excerpt() {
        let output = "starting\nhighwater: n2 exited\n  INFO closed\n";
        for (exit, expected) in [(Exit::Unavailable, "n2 exited"), (Exit::Invalid, "INFO closed")] {
            let status = ExitStatus::from_raw((exit as i32) << 8);
            assert_eq!(last_message(output, Some(status)), expected);
        }
    }

    #[test]
    fn error_that_introduces_a_list_keeps_its_first_item() {
        let output = "highwater: n1: invalid configuration:\n  unknown config `x`\n  other\n";
        let status = ExitStatus::from_raw((Exit::Usage as i32) << 8);
        let expected = "n1: invalid configuration: unknown config `x`";
        assert_eq!(last_message(output, Some(status)), expected);
    }
}
