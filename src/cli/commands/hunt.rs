//! `highwater hunt`.

use std::path::Path;
use std::time::Duration;

use campaign::hunt::{Findings, Hunt, Opening, hunt as search};
use campaign::known::{self, KnownIssues};
use campaign::migrate::HUNT;
use campaign::notify::{Announcement, Webhook};
use campaign::reporting::Extent;
use campaign::rounds::{Search, conflicting_option};
use campaign::{CoverageFiles, Release, Timeout, cpus, default_jobs, run_flags};
use checkers::counted;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::resolve::resolve;
use rig::plan::{ClusterPlan, fresh_seed};
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::run::clients::client_driver;
use rig::store::build::Build;
use rig::store::{RunDir, can_store_in, near, now_text, write_json};
use tracing::info;

use super::runtime;
use crate::cli::{Format, GivenFlag, HuntArgs, OutputArgs, given_flags};

const DEFAULT_RANDOM_SHARE: f64 = 0.15;

/// Flags of a hunt that the command to repeat a run omits.
const OWN: &[&str] = &[
    "budget",
    "jobs",
    "random-share",
    "stop-at",
    "keep",
    "seed",
    "name",
    "results",
    "format",
    "quiet",
    "verbose",
    "swarm",
    "shard",
    "known-issues",
    "notify",
    "notify-format",
];

/// Executes the default run, rounds and randomized runs concurrently until the budget is spent.
pub(super) fn hunt(args: &HuntArgs) -> Result<Exit, Failure> {
    let given = given_flags(std::env::args_os());
    let passed_on = given.into_iter().filter(|flag| !OWN.contains(&flag.name.as_str()));
    let mut flags: Vec<GivenFlag> = passed_on.collect();
    let own = args.test.campaign_patch()?.with_files_read()?;
    let own_flags = own.inline_configs(flags.clone());
    let cluster = ClusterPlan::from_args(&own.cluster)?;
    let system = cluster.system;
    // Restarting every node takes longer than a normal run of a hunt.
    let for_upgrade = own.cluster.upgrade_to.as_ref().map(|_| GivenFlag::new("time-limit", "60s"));
    let mut patch = PlanPatch::default();
    for default in for_upgrade.into_iter().chain(run_flags(system)) {
        if flags.iter().all(|flag| flag.name != default.name) {
            patch = patch.then(&PlanPatch::from_flags(std::slice::from_ref(&default))?);
            flags.push(default);
        }
    }
    let mut patch = patch.then(&own);
    let seed = *patch.run.seed.get_or_insert_with(fresh_seed);
    patch.run.swarm = Some(true);
    let patch = patch.with_files_read()?;
    // Reject invalid flags before starting any run.
    let run_plan = resolve(&[&patch])?;
    args.test.patch.warn_of_unused(&run_plan);
    if args.test.preview(&run_plan)? {
        return Ok(Exit::Valid);
    }
    let time_limit = Duration::from_millis(run_plan.time_limit_ms);
    if args.budget < time_limit {
        return Err(Failure::usage(format!(
            "--budget {}: a run takes at least its --time-limit of {}",
            humantime::format_duration(args.budget),
            humantime::format_duration(time_limit)
        )));
    }
    let release = Release::of(&run_plan.cluster);
    let issues = known::load(&args.findings.known_issues, std::slice::from_ref(&release))?;
    let begun_at = now_text();
    let known = KnownIssues::new(issues, &begun_at);
    let webhook = args.findings.notify.webhook()?;
    can_store_in(&args.test.results)?;
    own.workload.client.iter().try_for_each(|it| client_driver::prepare(it, &cluster).map(drop))?;
    let software = Build::of(&cluster)?;
    let rounds = open_rounds(args, &own, known.clone())?;
    let name =
        args.shard.map_or_else(|| "hunt".to_owned(), |shard| format!("hunt-{}", shard.slug()));
    let dir = RunDir::create_beside(
        &args.test.results,
        args.test.patch.run.name.as_ref().unwrap_or(&name),
    )?;
    let console = Console::begin(&args.test.output, Some(dir.path()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
    let omitted = rounds.as_ref().err().map(|it| format!("rounds and the default run ({it})"));
    let rounds = rounds.inspect_err(|reason| info!("only random runs: {reason}")).ok();
    let command = ["test", "--swarm"].map(str::to_owned).into_iter();
    let flags = patch.inline_configs(flags);
    let jobs = args.jobs.map_or(default_jobs(system), usize::from);
    let random_share = args.random_share.unwrap_or(DEFAULT_RANDOM_SHARE);
    let has_both = rounds.is_some() && random_share > 0.0;
    // The default run keeps two CPUs busy, whatever --jobs allows.
    let concurrent = jobs.min(cpus() / 2).max(1);
    let openings =
        if has_both { Opening::all(&own, &own_flags, args.budget, concurrent) } else { Vec::new() };
    let plan = Hunt {
        openings: openings.iter().flatten().cloned().collect(),
        seed,
        shard: args.shard,
        system: own.cluster.system.unwrap_or_else(|| system.to_string()),
        patch,
        system_kind: system,
        release,
        known,
        budget: args.budget,
        jobs,
        random_share,
        stop_at: args.stop_at.map(usize::from),
        time_limit,
        timeout: Timeout::of_plan(&run_plan),
        args: command.chain(flags.iter().flat_map(GivenFlag::words)).collect(),
        keep_bytes: args.keep,
        results: dir.path().to_owned(),
    };
    let runs = counted(jobs as u64, "run");
    info!("seed {seed}; up to {runs} at a time, stored in {}", dir.path().display());
    let mut findings = execute(&plan, rounds, &cluster, software)?;
    findings.omitted.extend(openings.into_iter().filter_map(Result::err).chain(omitted));
    publish(&findings, (dir.path(), &begun_at), &args.test.output, &console, webhook)?;
    let exit = findings.validity().into();
    findings.unavailable.map_or(Ok(exit), |error| Err(Failure::unavailable(error)))
}

/// Stores, announces and prints the results of the hunt in `dir`.
fn publish(
    findings: &Findings,
    (dir, begun_at): (&Path, &str),
    output: &OutputArgs,
    console: &Console,
    webhook: Option<Webhook>,
) -> Result<(), Failure> {
    write_json(&dir.join("hunt.json"), &HUNT.stamp(findings))?;
    let report = findings.report(dir, begun_at).located_in(dir);
    report.write(&near(dir), &[])?;
    if let Some(webhook) = webhook {
        runtime()?.block_on(webhook.notify(&Announcement {
            status: report.status,
            summary: format!("Highwater hunt from seed {}: {}", findings.seed, report.headline()),
            builds: findings.software.iter().map(Build::to_string).collect(),
            findings: findings.defects.failing.clone(),
            fixed: Vec::new(),
        }));
    }
    let extent = if output.verbose > 0 { Extent::WithDetails } else { Extent::Brief };
    match output.format {
        Format::Json => super::stored::print_json(&HUNT.stamp(findings)),
        Format::Human => console.print(&report.text(&near(dir), extent)),
    }
}

/// Runs `hunt`, and adds what is known about the build.
fn execute(
    hunt: &Hunt,
    rounds: Option<Search>,
    cluster: &ClusterPlan,
    software: Build,
) -> Result<Findings, Failure> {
    let mut findings = runtime()?.block_on(async {
        let interrupts = Interrupts::watch()?;
        search(hunt, rounds, &interrupts).await
    })?;
    findings.software_changed = software.has_changed();
    if cluster.coverage && !findings.software_changed {
        match CoverageFiles::of(&hunt.results).executed(software.files()) {
            Ok(executed) => findings.coverage = Some(executed),
            Err(error) => findings.omitted.extend([format!("code coverage ({error:#})")]),
        }
    }
    findings.software = Some(software);
    Ok(findings)
}

/// Opens the search for rounds. The inner error says why the hunt has none.
fn open_rounds(
    args: &HuntArgs,
    flags: &PlanPatch,
    known: KnownIssues,
) -> Result<Result<Search, String>, Failure> {
    if args.random_share.is_some_and(|share| share >= 1.0) {
        return Ok(Err("--random-share is 1".to_owned()));
    }
    let search = match conflicting_option(flags) {
        Some(name) => Err(format!("rounds cannot take --{name}")),
        None => Search::open(flags, known, &args.test.results, args.shard)?,
    };
    match (search, args.random_share) {
        (Err(reason), Some(_)) => {
            Err(Failure::usage(format!("--random-share must be 1: {reason}")))
        }
        (search, _) => Ok(search),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_flags_exist() {
        crate::cli::given::assert_has_flags("hunt", OWN.iter().copied());
    }
}
