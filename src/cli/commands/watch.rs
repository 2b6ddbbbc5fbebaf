//! `highwater watch`.

use std::sync::Arc;

use anyhow::Context as _;
use cluster::kubernetes::PodMap;
use rig::plan::Plan;
use rig::plan::syntax::durations::millis;
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::run::existing::leftovers::Leftovers;
use rig::run::existing::pod_logs::PodLogs;
use rig::run::start::extensions::Extensions;
use rig::run::{Attachment, Prepared};
use rig::store::{RunDir, TestFile, can_store_in};
use tracing::info;

use super::test::versions;
use crate::cli::pods::map_pods;
use crate::cli::supervisor::Supervised;
use crate::cli::watch::WatchArgs;
use crate::cli::{Format, given_flags};
use crate::watch::{Session, bind_metrics, conclude};

/// Watches a cluster until interrupted, and returns the exit code for the verdict.
pub(super) fn watch(args: &WatchArgs) -> Result<Exit, Failure> {
    super::raise_open_file_limit();
    let runtime = super::runtime()?;
    let scope = runtime.block_on(args.pods.ready_scope())?;
    let (mut plan, attachment) = args.connect(&given_flags(std::env::args_os()))?;
    can_store_in(&args.results)?;
    let pods = runtime.block_on(map_pods(scope, &mut plan, attachment.nodes()))?;
    let result = runtime.block_on(run(args, plan, attachment, pods));
    // Do not wait for a final check that the user has aborted.
    runtime.shutdown_background();
    result
}

async fn run(
    args: &WatchArgs,
    plan: Plan,
    attachment: Arc<Attachment>,
    pods: Option<PodMap>,
) -> Result<Exit, Failure> {
    let min_outage_ms = millis("--min-outage", args.min_outage)?;
    let listener = if args.no_metrics { None } else { Some(bind_metrics(args.metrics).await?) };
    let interrupts = &Interrupts::watch()?;
    let run = RunDir::create(&args.results, &plan.name)?;
    let console = Console::begin(&args.output, Some(run.path()));
    let console = &console.context("cannot write driver.log")?;
    info!("the run is stored in {}", run.path().display());
    let (installation, extensions) = (Arc::clone(&attachment), Extensions::default());
    let mut test = TestFile::begin(
        plan,
        versions(&Prepared { installation, upgrade: None, image: None, extensions }),
    );
    run.write_test(&test)?;
    let logs = pods.map(|map| PodLogs::follow(&map, run.path()));
    let logs = logs.transpose().context("cannot store the pods' logs")?;
    let supervised = Supervised::start(&run, &test.plan, &attachment, None)?;
    let created = tokio::select! {
        () = interrupts.stopped() => Err(Failure::interrupted_before_start()),
        created = Box::pin(attachment.create_topics(&mut test.plan)) => created,
    };
    let has_started = created.is_ok();
    let recorded = Box::pin(async {
        created?;
        run.write_test(&test)?;
        let (plan, cluster) = (&test.plan, Arc::new(attachment.cluster(&test.plan, run.path())));
        Session { plan, cluster, console, interrupts, min_outage_ms }.run(&run, listener).await
    })
    .await;
    supervised.finish().await;
    if let Some(logs) = logs {
        logs.finish().await;
    }
    if !has_started && !Leftovers::path(&run).exists() {
        run.discard(&args.results);
    }
    let (recorded, dir, window_bytes) = (recorded?, run.clone(), args.check_window);
    let check = tokio::task::spawn_blocking(move || conclude(&dir, test, recorded, window_bytes));
    let outcome = tokio::select! {
        outcome = check => outcome.context("the final check failed")??,
        () = interrupts.aborted() => return Err(Failure::aborted(run.path())),
    };
    match args.output.format {
        Format::Json => super::stored::print_json(&outcome)?,
        Format::Human if args.output.quiet => console.print(&outcome.verdict.valid.to_string())?,
        Format::Human => console.print(&outcome.report)?,
    }
    Ok(outcome.verdict.valid.into())
}
