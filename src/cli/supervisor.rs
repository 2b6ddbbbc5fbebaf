//! Restores an existing cluster after a run, even if the rig dies.
//!
//! Before it changes anything, the rig starts this program again as its supervisor:
//!
//! 1. The rig writes one line of [`Instructions`] to the supervisor's standard input.
//! 2. The supervisor leaves the terminal's session, reads the hooks file, and writes one byte.
//! 3. At the end of the run, the rig heals and cleans up, and writes one byte to release it.
//!
//! However the rig dies, the kernel closes the pipe. The supervisor then reads no byte, heals
//! the faults in the journal, and removes the topics and groups. Both steps can be repeated, so the
//! driver may die in the middle of its own.

use std::env;
use std::ffi::OsString;
use std::io::{self, BufRead as _, Read as _, Write as _};
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use cluster::kubernetes::Scope;
use nix::sys::signal::Signal::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP};
use rig::plan::Plan;
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::listen;
use rig::process::output::OutputArgs;
use rig::process::quoting::shell_path;
use rig::run::Attachment;
use rig::run::existing::hooks::{Faults, HookSource, require_healed};
use rig::run::existing::leftovers::{Leftovers, Lock};
use rig::store::{RunDir, near};
use serde::{Deserialize, Serialize};
use tracing::{debug, error, info, warn};

use super::credentials::Credentials;

/// The first argument of a supervisor. An environment variable would be inherited by its hooks.
pub(super) const ARGUMENT: &str = "--supervise-run";
/// The wait before each attempt to clean up. A broker that was just healed needs time to start.
const CLEANUP_DELAYS_S: [u64; 7] = [0, 1, 2, 4, 8, 16, 32];

/// The rig's message to its supervisor.
#[derive(Serialize, Deserialize)]
struct Instructions {
    /// The path of the run directory, which need not be UTF-8.
    run: Vec<u8>,
    hooks: Option<PathBuf>,
    pods: Option<Scope>,
    project: Option<String>,
    leftovers: Option<Leftovers>,
    credentials: Option<Credentials>,
}

/// The rig's side of a supervised run. If it is dropped, as by a panic, the supervisor takes over.
pub(super) struct Supervised<'a> {
    run: &'a RunDir,
    attachment: &'a Attachment,
    hooks: Option<&'a HookSource>,
    supervisor: Child,
    _lock: Option<Lock>,
}

impl<'a> Supervised<'a> {
    /// Starts the supervisor, and blocks until it is ready. Must be called inside a tokio runtime.
    pub(super) fn start(
        run: &'a RunDir,
        plan: &Plan,
        attachment: &'a Attachment,
        hooks: Option<&'a HookSource>,
    ) -> Result<Self, Failure> {
        if hooks.is_some() {
            let mut suspend = listen(SIGTSTP)?;
            tokio::spawn(async move {
                while suspend.recv().await.is_some() {
                    warn!("not suspending, because that would prolong a fault; use Ctrl-C");
                }
            });
        }
        let (file, pods) = match hooks.map(|hooks| &hooks.faults) {
            Some(Faults::File(_, path)) => (Some(path.clone()), None),
            Some(Faults::Pods(faults)) => (None, Some(faults.map.scope.clone())),
            Some(Faults::Project(_)) | None => (None, None),
        };
        let project = hooks.and_then(HookSource::project).map(|it| it.name().to_owned());
        if (file.is_some() || project.is_some()) && is_in_container() {
            warn!(
                "if this container is killed, its supervisor dies too and a fault stays active; \
                 keep {} on a volume for `highwater heal`",
                shell_path(&near(run.path()))
            );
        }
        let instructions = Instructions {
            run: run.path().to_owned().into_os_string().into_vec(),
            hooks: file,
            pods,
            project,
            leftovers: attachment.leftovers(plan),
            credentials: Credentials::installed(),
        };
        let supervisor = spawn(&instructions).context("cannot start the supervising process")?;
        debug!("supervisor pid {}", supervisor.id());
        let lock = instructions.leftovers.map(|leftovers| leftovers.store(run)).transpose()?;
        Ok(Self { run, attachment, hooks, supervisor, _lock: lock })
    }

    /// Heals the remaining faults, removes the topics and groups, and releases the supervisor.
    pub(super) async fn finish(mut self) {
        if let Some(hooks) = self.hooks {
            hooks.heal_remaining(self.run).await;
        }
        report_cleanup(self.run, &self.attachment.clean_up().await);
        // An error means that the supervisor has already exited.
        let _ = self.supervisor.stdin.take().map(|mut input| input.write_all(b"\n"));
        let _ = self.supervisor.wait();
    }
}

/// Returns true if the supervisor may die with the rig: the kernel kills every process of a PID
/// namespace when its first one exits.
fn is_in_container() -> bool {
    /// The kernel gives its initial PID namespace a fixed inode number.
    const HOST_NAMESPACE: &str = "pid:[4026531836]";
    std::fs::read_link("/proc/self/ns/pid").is_ok_and(|it| it.as_os_str() != HOST_NAMESPACE)
}

fn spawn(instructions: &Instructions) -> anyhow::Result<Child> {
    let mut command = Command::new(env::current_exe()?);
    let mut child = command.arg(ARGUMENT).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let (input, output) = child.stdin.as_mut().zip(child.stdout.as_mut()).context("no pipes")?;
    writeln!(input, "{}", serde_json::to_string(instructions)?)?;
    output.read_exact(&mut [0]).context("it exited")?;
    Ok(child)
}

fn report_cleanup(run: &RunDir, problems: &[String]) {
    if problems.is_empty() {
        return Leftovers::forget(run);
    }
    for problem in problems {
        warn!("{problem}");
    }
    warn!("to try again, run `highwater heal --cleanup {}`", shell_path(&near(run.path())));
}

/// Waits for the rig to end, and restores the cluster unless the rig has.
pub(super) fn supervise() -> Result<Exit, Failure> {
    // Signals for the rig's terminal, process group or name must not end this process.
    let _ = nix::unistd::setsid();
    let _ = nix::sys::prctl::set_name(c"hw-supervisor");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the async runtime")?;
    for signal in [SIGHUP, SIGINT, SIGQUIT, SIGTERM] {
        runtime.block_on(async { listen(signal).map(drop) })?;
    }
    let (mut input, mut line) = (io::stdin().lock(), String::new());
    input.read_line(&mut line).context("cannot read the instructions")?;
    // A serde error could quote the credentials.
    let Instructions { run, hooks, pods, project, leftovers, credentials } =
        serde_json::from_str(&line).ok().context("the instructions are invalid")?;
    let hooks = hooks.map(|path| HookSource::read(&path, false)).transpose()?;
    let hooks = hooks.or_else(|| pods.map(HookSource::for_healing));
    let hooks = hooks.or_else(|| project.as_deref().map(HookSource::for_healing_project));
    writeln!(io::stdout()).context("cannot respond to the rig")?;
    if input.read_exact(&mut [0]).is_ok() {
        return Ok(Exit::Valid);
    }
    let run = RunDir::open(OsString::from_vec(run).into());
    // The log file is optional.
    let _ = Console::begin(&OutputArgs::default(), Some(run.path()));
    warn!("the rig ended unexpectedly; its supervisor is restoring the cluster");
    runtime.block_on(async {
        let installed = credentials.map_or(Ok(()), Credentials::install);
        if let Some(hooks) = hooks {
            hooks.heal_remaining(&run).await;
        }
        if let Some(leftovers) = leftovers {
            let problems = match installed {
                Ok(()) => clean_up(&leftovers).await,
                Err(failure) => vec![failure.message],
            };
            report_cleanup(&run, &problems);
        }
    });
    if let Err(unhealed) = require_healed(&run) {
        error!("{unhealed}");
    }
    info!("the supervisor has finished");
    Ok(Exit::Valid)
}

/// Returns the problems of the last attempt.
async fn clean_up(leftovers: &Leftovers) -> Vec<String> {
    let mut problems = Vec::new();
    for delay_s in CLEANUP_DELAYS_S {
        tokio::time::sleep(Duration::from_secs(delay_s)).await;
        problems = match leftovers.connect(&leftovers.bootstrap).await {
            Ok(nodes) => leftovers.remove(&nodes).await,
            Err(failure) => vec![failure.message],
        };
        if problems.is_empty() {
            break;
        }
    }
    problems
}
