//! `highwater test`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::ExitStatus;

use anyhow::Context as _;
use campaign::CoverageFiles;
use checkers::Validity;
use checkers::Verdict;
use cluster::namespaces::sandbox;
use nemesis::hooks::Journal;
use report::explain::{Diagnosed, diagnose_run};
use report::terminal::run_report;
use rig::migrate::TEST_FILE;
use rig::plan::Plan;
use rig::plan::options::resolve::resolve;
use rig::process::console::{Console, print_notice};
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::process::parent::is_one_of_many;
use rig::run::check::crash::Marker;
use rig::run::check::judge::{judge, read_history};
use rig::run::existing::compatibility::fits_wire_client;
use rig::run::existing::hooks::{Faults, HookSource, require_healed};
use rig::run::existing::leftovers::Leftovers;
use rig::run::existing::pod_logs::PodLogs;
use rig::run::start::extensions::Extensions;
use rig::run::{Ended, Prepared, prepare, run_test};
use rig::store::{self, RunDir, TestFile, can_store_in};
use serde_json::Value as Json;
use tracing::{info, warn};

use super::repetition::Repetition;
use crate::cli::guardian::Guardian;
use crate::cli::hooks::{announce_faults, plan_faults, time_pod_faults};
use crate::cli::pods::map_pods;
use crate::cli::supervisor::Supervised;
use crate::cli::{Format, GivenFlag, OutputArgs, TestArgs, given_flags};
use crate::known_issues::store_with_page;

/// Builds the plan, runs the test and returns the exit code for its verdict.
pub(crate) fn test(args: &TestArgs) -> Result<Exit, Failure> {
    let mut extensions = Extensions::default();
    let plan = match (&args.plan, &args.hooks.compose) {
        (_, Some(project)) => attach_project(args, project, &mut extensions)?,
        _ if args.attach.bootstrap_server.is_some() => attach(args, &mut extensions)?,
        (Some(path), None) => stored_plan(path, &given_flags(std::env::args_os()))?,
        (None, None) => {
            let plan = resolve(&[&args.patch])?;
            let is_announced = !args.output.quiet && !sandbox::is_inside();
            if let Some(lack) = args.patch.lacks_for_steering(&plan).filter(|_| is_announced) {
                print_notice(&if plan.is_steered() {
                    format!("the episodes ignore replicas, because steering by them needs {lack}")
                } else {
                    format!("the faults follow a timer, because steering needs {lack}")
                });
            }
            plan
        }
    };
    args.patch.warn_of_unused(&plan);
    if args.preview(&plan)? {
        return Ok(Exit::Valid);
    }
    let is_chosen = args.plan.is_some() || args.patch.workload.client.is_some();
    // A campaign expects one run of each command.
    let may_repeat = !is_chosen
        && !is_one_of_many()
        && plan.cluster.system.definition().needs_discovery()
        && fits_wire_client(&plan);
    let options = RunOptions { results: &args.results, output: &args.output, extensions };
    run_repeatable(plan, &options, may_repeat)
}

/// The exit code with which the sandbox asks for another run with the rig's own client.
const REPEAT: i32 = 75;

/// Returns true if the rig's own client may decide a run that librdkafka could not.
fn is_undecided_by_crash(run_dir: &RunDir, verdict: &Verdict) -> Result<bool, Failure> {
    Ok(verdict.valid == Validity::Unknown
        && !read_history(&run_dir.history())?.client_crashes.is_empty())
}

/// Plans a run on an existing cluster, without changing the cluster.
fn attach(args: &TestArgs, extensions: &mut Extensions) -> Result<Plan, Failure> {
    let (given, mut patch) = (given_flags(std::env::args_os()), args.patch.clone());
    let runtime = super::runtime()?;
    extensions.hooks = args.hooks.read(&given)?;
    let scope = runtime.block_on(args.pods.ready_scope())?;
    if extensions.hooks.is_some() || scope.is_some() {
        for run in store::list(&args.results).iter().flatten() {
            // Faults on pods have expired, which only has to be confirmed.
            if let Some(scope) = &scope
                && Journal::open(run.path()).is_ok_and(|journal| journal.pods() == Some(scope))
            {
                runtime.block_on(HookSource::for_healing(scope.clone()).heal_remaining(run));
            }
            require_healed(run)?;
        }
    }
    if extensions.hooks.is_none() && scope.is_some() {
        time_pod_faults(&mut patch, &given);
    }
    let (mut plan, attachment) = args.attach.connect(patch.draft()?, &given)?;
    extensions.pods = runtime.block_on(map_pods(scope, &mut plan, attachment.nodes()))?;
    if let Some(HookSource { faults: Faults::File(file, _), .. }) = &extensions.hooks {
        plan_faults(&mut plan, file, &given)?;
    } else if let Some(map) = extensions.pods.clone() {
        let planning = args.hooks.plan_pod_faults(&mut plan, map, &given);
        extensions.hooks = Some(runtime.block_on(planning)?);
    }
    extensions.attachment = Some(attachment);
    Ok(plan)
}

/// Like [`attach`], for the Compose project `name`.
fn attach_project(
    args: &TestArgs,
    name: &str,
    extensions: &mut Extensions,
) -> Result<Plan, Failure> {
    if !nix::unistd::geteuid().is_root() {
        return Err(Failure::unavailable(
            "--compose needs root, to read the brokers' configs and filter their packets; use sudo",
        ));
    }
    store::list(&args.results).iter().flatten().try_for_each(require_healed)?;
    let given = given_flags(std::env::args_os());
    let (plan, attachment, hooks) =
        args.hooks.plan_project(name, (&args.attach, &args.patch), &given)?;
    (extensions.attachment, extensions.hooks) = (Some(attachment), Some(hooks));
    Ok(plan)
}

/// The options of a run that are not part of its plan.
pub(crate) struct RunOptions<'a> {
    pub(crate) results: &'a Path,
    pub(crate) output: &'a OutputArgs,
    pub(crate) extensions: Extensions,
}

/// Runs `plan`, stores the run and prints its report.
pub(crate) fn run_plan(plan: Plan, options: &RunOptions<'_>) -> Result<Exit, Failure> {
    run_repeatable(plan, options, false)
}

/// Like [`run_plan`]. With `may_repeat`, a run in a sandbox that is unknown after a crash of librdkafka
/// is repeated with the rig's own client.
fn run_repeatable(plan: Plan, options: &RunOptions<'_>, may_repeat: bool) -> Result<Exit, Failure> {
    can_store_in(options.results)?;
    rig::run::clients::client_driver::prepare(&plan.client, &plan.cluster)?;
    let guardian = Guardian::start(options.results);
    if options.extensions.attachment.is_some() {
        super::raise_open_file_limit();
        return super::runtime()?.block_on(run(options, plan, false));
    }
    let cluster = plan.cluster.clone();
    let outside = || prepare(&cluster).map(drop);
    let repetition = (may_repeat && !sandbox::is_inside())
        .then(|| Repetition::prepare("--client=wire").context("cannot prepare a repetition"))
        .transpose()?;
    let ended = |status: ExitStatus| match (guardian.abandoned_run(status), repetition) {
        (Some(run_dir), _) => conclude_crashed(&run_dir, options),
        (None, Some(repetition)) if status.code() == Some(REPEAT) => {
            print_notice(
                "librdkafka has crashed on this broker; repeating the run with --client wire",
            );
            super::exit_of(repetition.run().context("cannot repeat the run")?)
        }
        (None, _) => super::exit_of(status),
    };
    let inside = || run(options, plan, may_repeat && sandbox::is_inside());
    super::in_two_processes_with(cluster.backend, outside, inside, ended)
}

fn conclude_crashed(run_dir: &RunDir, options: &RunOptions<'_>) -> Result<Exit, Failure> {
    let console = begin_console(run_dir, options)?;
    warn!("the rig has died; checking the history that it left");
    let verdict = judge(&run_dir.history(), &options.extensions.checkers)?;
    conclude(run_dir, &run_dir.read_test()?, &verdict, options, &console)
}

fn begin_console(run_dir: &RunDir, options: &RunOptions<'_>) -> Result<Console, Failure> {
    Console::begin(options.output, Some(run_dir.path()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))
}

/// Flags that do not change the plan, and so can be combined with `--plan`.
const ALLOWED_WITH_PLAN: &[&str] =
    &["plan", "results", "print-plan", "print-scenario", "format", "quiet", "verbose"];

fn stored_plan(path: &Path, given: &[GivenFlag]) -> Result<Plan, Failure> {
    if let Some(other) = given.iter().find(|flag| !ALLOWED_WITH_PLAN.contains(&flag.name.as_str()))
    {
        return Err(Failure::usage(format!("--plan cannot be combined with --{}", other.name)));
    }
    let wrong = |error: String| Failure::bad_data(format!("{}: {error}", path.display()));
    let text = fs::read(path).map_err(|error| wrong(error.to_string()))?;
    let mut json: Json = serde_json::from_slice(&text).map_err(|error| wrong(error.to_string()))?;
    if json.get("plan").is_some() {
        let mut file: Json = TEST_FILE.read(json).map_err(|error| wrong(error.to_string()))?;
        json = file["plan"].take();
    }
    serde_json::from_value(json).map_err(|error| wrong(format!("invalid plan: {error}")))
}

async fn run(options: &RunOptions<'_>, plan: Plan, may_repeat: bool) -> Result<Exit, Failure> {
    let interrupts = Interrupts::watch()?;
    let run_dir = RunDir::create(options.results, &plan.name)?;
    let ended = run_in(&run_dir, options, plan, &interrupts, may_repeat).await;
    if let Err(unhealed) = require_healed(&run_dir) {
        if let Err(failure) = ended {
            warn!("{failure}");
        }
        return Err(unhealed);
    }
    let is_rejected = ended.as_ref().is_err_and(|failure| failure.exit == Exit::Usage);
    if is_rejected && !Leftovers::path(&run_dir).exists() {
        run_dir.discard(options.results);
    }
    ended
}

async fn run_in(
    run_dir: &RunDir,
    options: &RunOptions<'_>,
    plan: Plan,
    interrupts: &Interrupts,
    may_repeat: bool,
) -> Result<Exit, Failure> {
    let (console, marker) = (begin_console(run_dir, options)?, Marker::create(run_dir));
    info!("seed {}; the run is stored in {}", plan.seed, run_dir.path().display());
    let extensions = options.extensions.clone();
    let prepared = match extensions.attachment.clone() {
        Some(installation) => Prepared { installation, upgrade: None, image: None, extensions },
        None => Prepared { extensions, ..prepare(&plan.cluster)? },
    };
    let jars = prepared.installation.files();
    let mut test = TestFile::begin(plan, versions(&prepared));
    run_dir.write_test(&test)?;
    let attachment = options.extensions.attachment.as_deref();
    let hooks = options.extensions.hooks.as_ref();
    let logs = options.extensions.pods.as_ref().map(|map| PodLogs::follow(map, run_dir.path()));
    let logs = logs.transpose().context("cannot store the pods' logs")?;
    let project_logs = hooks.and_then(HookSource::project).map(|it| it.follow_logs(run_dir.path()));
    let supervised = attachment.map(|it| Supervised::start(run_dir, &test.plan, it, hooks));
    let supervised = supervised.transpose()?;
    let ended = async {
        if let Some(attachment) = attachment {
            let creating = async {
                if let Some(hooks) = hooks {
                    announce_faults(&test.plan, hooks, attachment.nodes()).await?;
                }
                attachment.create_topics(&mut test.plan).await
            };
            tokio::select! {
                () = interrupts.stopped() => return Err(Failure::interrupted_before_start()),
                created = creating => created?,
            }
            run_dir.write_test(&test)?;
        }
        let plan = test.plan.clone();
        run_test(&plan, prepared, run_dir, &mut test, &console, interrupts).await
    };
    let ended = Box::pin(ended).await;
    if let Some(supervised) = supervised {
        supervised.finish().await;
    }
    if let Some(logs) = logs {
        logs.finish().await;
    }
    if let Some(logs) = project_logs {
        logs.finish().await;
    }
    let Ended::Judged(verdict) = ended? else {
        warn!(
            "no verdict; run `highwater check {}` to check the partial history",
            run_dir.path().display()
        );
        return Ok(Exit::Unknown);
    };
    if may_repeat && !interrupts.is_stopped() && is_undecided_by_crash(run_dir, &verdict)? {
        store_with_page(run_dir, &verdict)?;
        drop(marker);
        std::process::exit(REPEAT);
    }
    // A campaign analyzes all its runs together.
    if test.plan.cluster.coverage && !is_one_of_many() {
        let files = CoverageFiles::of(run_dir.path());
        files.add(run_dir.path());
        match files.executed(&jars) {
            Ok(executed) => info!("coverage: {executed}"),
            Err(error) => warn!("cannot measure the coverage: {error:#}"),
        }
    }
    conclude(run_dir, &test, &verdict, options, &console)
}

/// Stores and prints the verdict, and returns its exit code.
fn conclude(
    run_dir: &RunDir,
    test: &TestFile,
    verdict: &Verdict,
    options: &RunOptions<'_>,
    console: &Console,
) -> Result<Exit, Failure> {
    let known = store_with_page(run_dir, verdict)?;
    let is_dispensable = !test.plan.keep_data && verdict.valid == Validity::True;
    if is_dispensable {
        run_dir.remove_data();
    }
    match options.output.format {
        Format::Json => super::stored::print_json(&Diagnosed {
            diagnoses: &diagnose_run(run_dir, verdict),
            known_issues: &known.known_issues,
            verdict,
        })?,
        Format::Human if options.output.quiet => console.print(&format!("{}", verdict.valid))?,
        Format::Human => {
            console.print(&run_report(
                run_dir,
                test,
                verdict,
                &known,
                options.output.verbose > 0,
            ))?;
        }
    }
    // A campaign decides which of its runs to keep.
    if is_dispensable
        && !is_one_of_many()
        && let Err(error) = campaign::compress(run_dir.path(), None)
    {
        warn!("cannot compress the history: {error}");
    }
    Ok(verdict.valid.into())
}

/// Collects the known versions of the software involved in a run.
pub(super) fn versions(prepared: &Prepared) -> BTreeMap<String, String> {
    let mut versions = BTreeMap::from([
        ("highwater".to_owned(), env!("CARGO_PKG_VERSION").to_owned()),
        ("librdkafka".to_owned(), client::librdkafka_version()),
    ]);
    versions.extend(prepared.installation.versions());
    let upgrade = prepared.upgrade.iter().flat_map(|target| target.versions());
    versions.extend(upgrade.map(|(name, version)| (format!("{name} after the upgrade"), version)));
    if let Some(image) = &prepared.image {
        versions.insert("image".to_owned(), image.reference());
    }
    if let Ok(kernel) = nix::sys::utsname::uname() {
        let words = [kernel.sysname(), kernel.release(), kernel.machine()];
        let words = words.map(|word| word.to_string_lossy().into_owned());
        versions.insert("kernel".to_owned(), words.join(" "));
    }
    versions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_flags_exist() {
        crate::cli::given::assert_has_flags("test", ALLOWED_WITH_PLAN.iter().copied());
    }
}
