//! Command implementations.

mod bench;
pub(super) mod bisect;
mod broker;
mod bundle;
mod cluster;
mod compare;
mod compare_scenarios;
mod explain;
mod findings;
mod heal;
mod histories;
mod hunt;
mod image;
pub(super) mod lists;
mod nightly;
mod packaging;
mod preview;
mod prove;
mod repetition;
mod replay;
mod report;
mod scenario;
mod serve;
mod session;
mod stored;
pub(super) mod test;
mod track_record;
mod watch;

use std::path::Path;
use std::process::ExitStatus;

use ::cluster::namespaces::sandbox;
use rig::plan::nodes::system::BackendKind;
use rig::process::console::print_notice;
use rig::process::exit::{Exit, Failure};

use crate::cli::guardian::{Guardian, store_verdict};
use crate::cli::{Cli, Command};

/// Runs the selected command. On error, the [`Failure`] carries the exit code.
pub(crate) fn dispatch(cli: Cli) -> Result<Exit, Failure> {
    if matches!(
        cli.command,
        Command::Check(_) | Command::Watch(_) | Command::Explain(_) | Command::Import(_)
    ) {
        // Disable transparent huge pages, which add about 20% to the memory used for a large
        // history. Other commands leave them enabled, because the nodes that they start would
        // inherit the setting.
        let _ = nix::sys::prctl::set_thp_disable(true);
    }
    match cli.command {
        Command::Test(args) => session::run_if_given(&args).unwrap_or_else(|| test::test(&args)),
        Command::Watch(args) => watch::watch(&args),
        Command::Heal(args) => heal::heal(&args),
        Command::Broker(args) => broker::broker(&args),
        Command::Cluster(command) => cluster::dispatch(command),
        Command::Image(command) => image::dispatch(&command),
        Command::Prove(args) => prove::prove(&args),
        Command::TrackRecord(args) => track_record::track_record(&args),
        Command::Hunt(args) => hunt::hunt(&args),
        Command::Nightly(args) => nightly::nightly(&args),
        Command::Findings(command) => findings::dispatch(&command),
        Command::Bisect(args) => bisect::bisect(&args),
        Command::Compare(args) => compare::compare(&args),
        Command::Report(args) => report::report(&args),
        Command::Serve(args) => serve::serve(&args),
        Command::Completions { shell } => packaging::completions(shell),
        Command::Manual { dir } => packaging::manual(&dir),
        Command::Scenario(command) => scenario::dispatch(&command),
        Command::Bench(args) => bench::bench(&args),
        Command::Nemeses(args) => lists::nemeses(&args),
        Command::Workloads => lists::workloads(),
        Command::Check(args) => histories::check(&args),
        Command::Import(args) => histories::import(&args),
        Command::Export(args) => histories::export(&args),
        Command::Replay(args) => replay::replay(&args),
        Command::Shrink(args) => replay::shrink(&args),
        Command::Explain(args) => explain::explain(&args),
        Command::Runs(args) => stored::runs(&args),
        Command::Show(args) => stored::show(&args),
    }
}

/// Runs a command that needs a cluster.
///
/// With namespaces, this process first runs `outside` to download anything missing, because the
/// sandbox has no external network. It then starts the program again in new namespaces, where
/// `inside` runs, and returns that child's exit code. With Docker, only `inside` runs.
fn in_two_processes<I>(
    backend: BackendKind,
    outside: impl FnOnce() -> Result<(), Failure>,
    inside: impl FnOnce() -> I,
) -> Result<Exit, Failure>
where
    I: Future<Output = Result<Exit, Failure>>,
{
    in_two_processes_with(backend, outside, inside, exit_of)
}

/// Like [`in_two_processes`], and stores the verdict of a run in `results` whose rig dies.
fn in_guarded_processes<I>(
    (backend, results): (BackendKind, &Path),
    outside: impl FnOnce() -> Result<(), Failure>,
    inside: impl FnOnce() -> I,
) -> Result<Exit, Failure>
where
    I: Future<Output = Result<Exit, Failure>>,
{
    let guardian = Guardian::start(results);
    in_two_processes_with(backend, outside, inside, |status| {
        guardian.abandoned_run(status).map_or_else(|| exit_of(status), |run| store_verdict(&run))
    })
}

/// Like [`in_two_processes`], but `ended` turns the child's status into the result. It cannot start
/// threads.
fn in_two_processes_with<I>(
    backend: BackendKind,
    outside: impl FnOnce() -> Result<(), Failure>,
    inside: impl FnOnce() -> I,
    ended: impl FnOnce(ExitStatus) -> Result<Exit, Failure>,
) -> Result<Exit, Failure>
where
    I: Future<Output = Result<Exit, Failure>>,
{
    // Nodes inherit the raised limit.
    raise_open_file_limit();
    match backend {
        BackendKind::Namespaces if sandbox::is_inside() => sandbox::settle_inside()?,
        BackendKind::Namespaces => {
            outside()?;
            return sandbox::run_inside().map_err(Failure::from).and_then(ended);
        }
        BackendKind::Docker => {
            rig::plan::nodes::preflight::docker()?;
            ::cluster::isolate_mounts()?;
        }
    }
    runtime()?.block_on(inside())
}

fn raise_open_file_limit() {
    if let Err(error) = ::broker::open_files::raise_limit() {
        print_notice(&format!("cannot raise the open file limit: {error}"));
    }
}

fn exit_of(status: ExitStatus) -> Result<Exit, Failure> {
    let exits = [
        Exit::Valid,
        Exit::Invalid,
        Exit::Unknown,
        Exit::Usage,
        Exit::BadData,
        Exit::Unavailable,
        Exit::Internal,
    ];
    status.code().and_then(|code| exits.into_iter().find(|exit| *exit as i32 == code)).ok_or_else(
        || {
            Failure::internal(format!(
                "the sandboxed driver exited unexpectedly: {status}; `highwater check` can check \
                 the history that it left"
            ))
        },
    )
}

/// Builds the tokio runtime for a command.
fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(|error| Failure::internal(format!("cannot start the async runtime: {error}")))
}
