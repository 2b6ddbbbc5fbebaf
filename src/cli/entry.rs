//! The entry point of the command-line program.

use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use clap::Parser as _;
use cluster::kubernetes::{AGENT_ARGUMENT, run_agent};
use cluster::namespaces::sandbox;
use rig::plan::syntax::secrets;
use rig::process::exit::{Exit, Failure};
use rig::process::parent::end_with_parent;
use rig::process::screen;
use rig::run::check::early_checks;
use rig::systems::{allow_pulls_for_plans, set_own_commit};

use super::{COMMIT, Cli, commands, guardian, help, supervisor, tips};

/// The flags with which a command downloads nothing.
const PREVIEW_FLAGS: [&str; 3] = ["--dry-run", "--print-plan", "--print-scenario"];

/// Runs the command in the process arguments.
pub fn main() -> ExitCode {
    // `git bisect run` would take the exit code of a panic for a bad commit.
    let code = std::panic::catch_unwind(|| run_process(run_command_line));
    commands::bisect::exit_code_for_git(code.unwrap_or_else(|_| Exit::Internal.into()))
}

/// Runs `program` and prints its failure, unless the rig started this process as a helper.
pub(super) fn run_process(program: impl FnOnce() -> Result<Exit, Failure>) -> ExitCode {
    if let Some(result) = sandbox::trial() {
        return match result {
            Ok(()) => Exit::Valid.into(),
            Err(reason) => {
                let _ = writeln!(std::io::stderr(), "{reason}");
                Exit::Unavailable.into()
            }
        };
    }
    if COMMIT != "unknown" {
        set_own_commit(COMMIT);
    }
    cluster::run_launcher_if_requested();
    cluster::run_reaper_if_requested();
    cluster::serve_disk_image_if_requested();
    workloads::serve_librdkafka_if_requested();
    let result = match &std::env::args_os().skip(1).collect::<Vec<_>>()[..] {
        [role, ..] if role == supervisor::ARGUMENT => supervisor::supervise(),
        [role, ..] if role == AGENT_ARGUMENT => {
            run_agent().map(|()| Exit::Valid).map_err(Failure::unavailable)
        }
        [role, results, owner] if role == guardian::ARGUMENT => {
            guardian::take_over(results.as_ref(), &owner.to_string_lossy())
        }
        [role, history] if role == early_checks::ARGUMENT => early_checks::serve(history.as_ref())
            .map(|()| Exit::Valid)
            .map_err(|error| Failure::internal(error.to_string())),
        _ => {
            end_with_parent();
            hide_credentials_in_arguments().and_then(|()| program())
        }
    };
    screen::drain();
    match result {
        Ok(exit) => exit.into(),
        Err(failure) => {
            let _ = writeln!(std::io::stderr(), "highwater: {failure}");
            failure.exit.into()
        }
    }
}

/// Executes this program again with its credentials in the environment, if its arguments have any.
/// Every user can read the arguments of this process, and of those that repeat them.
fn hide_credentials_in_arguments() -> Result<(), Failure> {
    let given: Vec<_> = std::env::args_os().skip(1).collect();
    let concealed = secrets::conceal_arguments(&given);
    if concealed == given {
        return Ok(());
    }
    let exec = |program| Command::new(program).args(concealed).envs(secrets::environment()).exec();
    let error = std::env::current_exe().map_or_else(|error| error, exec);
    Err(Failure::internal(format!("cannot restart without credentials in the arguments: {error}")))
}

pub(super) fn run_command_line() -> Result<Exit, Failure> {
    match Cli::try_parse() {
        Ok(cli) => {
            if !std::env::args_os().any(|word| PREVIEW_FLAGS.iter().any(|it| word == *it)) {
                allow_pulls_for_plans();
            }
            commands::dispatch(cli)
        }
        Err(error) => {
            let is_long = std::env::args_os().any(|it| it == "--help" || it == "help");
            let command = if is_long { help::long_command() } else { help::command() };
            let error = command.try_get_matches().err().unwrap_or(error);
            let command = std::env::args_os().nth(1).unwrap_or_default();
            let error = tips::improve(error, &command.to_string_lossy());
            let _ = error.print();
            // Clap returns --help and --version as errors, but they should exit successfully.
            Ok(if error.use_stderr() { Exit::Usage } else { Exit::Valid })
        }
    }
}
