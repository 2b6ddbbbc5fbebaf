//! Schedules the attempts and the control run for each bug.

use std::collections::BTreeMap;
use std::future::pending;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::{Duration, Instant};

use checkers::is_gray_box;
use rig::plan::options::patch::PlanPatch;
use rig::plan::syntax::durations::as_millis;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store::newest;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinSet, spawn_blocking};
use tracing::info;

use super::attempt::{
    Context, TestKind, accepting_issues, anomalies, built_in_issues, control_of_round, describe,
    job, session_job,
};
use super::case::{Case, HUNT_FLAGS};
use super::table::{Attempt, BugResult, Control, Detection, Proof, Settings};
use crate::hunt::Opening;
use crate::known::KnownIssues;
use crate::result::Outcome;
use crate::rounds::SessionReport;
use crate::runner::{Runner, Timeout, execute, repeat_on};

/// Timeout for a control run, to which the budget does not apply.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(180);

/// Tests each bug and returns the results in the order of `cases`, reusing settled results from
/// `done`. Calls `on_result` with each new result and the proof so far. Starts no runs after an
/// interrupt.
///
/// Fails only if the rig itself fails.
pub async fn prove(
    cases: &[Case],
    settings: &Settings,
    done: &[BugResult],
    interrupts: &Interrupts,
    mut on_result: impl FnMut(&BugResult, &Proof) -> Result<(), Failure>,
) -> Result<Proof, Failure> {
    let context = Arc::new(Context {
        results: settings.results.clone(),
        black_box_only: settings.black_box_only,
        system_config: settings.system_config.clone(),
        known: Arc::new(built_in_issues()?),
        interrupts: interrupts.clone(),
    });
    // In random mode, one bug at a time uses all job slots.
    let concurrent = if settings.random { 1 } else { settings.jobs.max(1) };
    let permits = Arc::new(Semaphore::new(concurrent));
    let mut running = JoinSet::new();
    let mut lines = BTreeMap::new();
    for (number, case) in cases.iter().copied().enumerate() {
        if let Some(line) = done.iter().find(|line| line.bug == case.bug && line.is_settled()) {
            lines.insert(number, line.clone());
            continue;
        }
        let (context, permits, settings) =
            (Arc::clone(&context), Arc::clone(&permits), settings.clone());
        running.spawn(async move {
            let permit = permits.acquire_owned().await.ok();
            // In random mode, give each bug its own seeds so that results do not all depend on the
            // same few plans.
            let first =
                if settings.random { settings.seed + 1000 * number as u64 } else { settings.seed };
            (number, trial(&context, &case, &settings, (first, permit)).await)
        });
    }
    let whole = |lines: &BTreeMap<usize, BugResult>| Proof {
        settings: settings.clone(),
        lines: lines.values().cloned().collect(),
    };
    while let Some(joined) = running.join_next().await {
        let (number, line) = joined.map_err(|error| Failure::internal(error.to_string()))?;
        let line = line?;
        lines.insert(number, line.clone());
        on_result(&line, &whole(&lines))?;
    }
    Ok(whole(&lines))
}

async fn trial(
    context: &Context,
    case: &Case,
    settings: &Settings,
    (first_seed, permit): (u64, Option<OwnedSemaphorePermit>),
) -> Result<BugResult, Failure> {
    let mut line = BugResult::begin(case);
    if case.unobservable.is_some() {
        return Ok(line);
    }
    let started = Instant::now();
    let budget = Duration::from_millis(settings.budget_ms);
    // Random mode runs attempts concurrently. Scenarios run in order, most effective first.
    let (first, generated, runner) = if settings.random {
        // As in a hunt, the same runs open, most jobs are rounds, and a run that the budget stops
        // is still checked.
        let openings = Opening::all(&PlanPatch::default(), &[], budget, settings.jobs.max(1));
        let openings = openings.iter().flatten().map(|it| TestKind::Random(it.flags.join(" ")));
        let random = TestKind::Random(HUNT_FLAGS.to_owned());
        let runner = Runner::fixed(settings.jobs.max(1), &context.interrupts)
            .with_known_issues(Arc::clone(&context.known))
            .with_budget(budget);
        (openings.collect::<Vec<_>>(), vec![TestKind::Rounds, random, TestKind::Rounds], runner)
    } else {
        let random = TestKind::Random(case.random.to_owned());
        let scenarios = case.scenarios.iter().cloned().map(TestKind::Scenario);
        (scenarios.collect(), vec![random], Runner::fixed(1, &context.interrupts))
    };
    let courses = (first_seed..).zip(first.into_iter().chain(generated.into_iter().cycle()));
    let mut sessions = 0;
    let jobs = courses.map_while(|(seed, course)| {
        let timeout = Timeout::Budget(budget.checked_sub(started.elapsed())?);
        let job = if course == TestKind::Rounds {
            sessions += 1;
            session_job(context, case, (seed, sessions - 1), timeout)
        } else {
            job(context, case, Some(case.bug), &course, seed, timeout)
        };
        Some(job.map(|it| ((seed, course), it)))
    });
    repeat_on(runner, jobs, |(seed, course), mut record| {
        if course == TestKind::Rounds {
            SessionReport::read(&record.dir).add_to(&mut record, &context.known);
        }
        let found = describe(&record, context.black_box_only);
        let anomalies = anomalies(&record, context.black_box_only);
        info!("{}: {} with seed {seed}: {found}", case.bug, course.words());
        // Most random runs end at the budget, and would each keep the disks of a cluster.
        if let Some(run) = newest(&record.dir).filter(|_| !record.has_findings()) {
            run.remove_data();
        }
        let took_ms = as_millis(record.took);
        let run = record.assessment.worst().map(|it| it.evidence(&record.dir));
        line.tries.push(Attempt { course, seed, took_ms, found, run: run.unwrap_or(record.dir) });
        if anomalies.is_empty() {
            return Ok(Continue(()));
        }
        let gray_box = anomalies.iter().all(|name| is_gray_box(name));
        let after_ms = as_millis(started.elapsed());
        line.caught = Some(Detection { anomalies, gray_box, after_ms, seed });
        Ok(Break(()))
    })
    .await?;
    let catching = line.tries.last().filter(|_| line.caught.is_some());
    // In random mode, the runner has already set the known issues aside.
    if let Some(attempt) = catching.filter(|_| !settings.random) {
        let (dir, known) = (attempt.run.clone(), Arc::clone(&context.known));
        let accepting = spawn_blocking(move || accepting_issues(&dir, &known)).await;
        line.known_as = accepting.map_err(|error| Failure::internal(error.to_string()))??;
    }
    // In random mode, release the permit so that the next bug starts during the control run.
    let _permit = permit.filter(|_| !settings.random);
    if let Some(attempt) = catching.filter(|_| !context.interrupts.is_stopped()) {
        let known = settings.random.then(|| Arc::clone(&context.known));
        line.control = control(context, case, attempt, known).await?;
    }
    line.cut_short = line.control.is_none() && context.interrupts.is_stopped();
    Ok(line)
}

/// Repeats a run without the bug. Returns `None` if it was interrupted without finding anomalies.
async fn control(
    context: &Context,
    case: &Case,
    Attempt { course, seed, run, .. }: &Attempt,
    known: Option<Arc<KnownIssues>>,
) -> Result<Option<Control>, Failure> {
    let job = match course {
        TestKind::Rounds => control_of_round(context, case, run)?,
        _ => job(context, case, None, course, *seed, Timeout::Hang(CONTROL_TIMEOUT))?,
    };
    let mut record = execute(&job, known, &context.interrupts, pending()).await?;
    if job.is_session {
        SessionReport::read(&record.dir).add_to(&mut record, &context.known);
    }
    let found = describe(&record, context.black_box_only);
    info!("{}: control, {} with seed {seed}: {found}", case.bug, course.words());
    if record.interrupted && anomalies(&record, context.black_box_only).is_empty() {
        return Ok(None);
    }
    // What is known here would not have counted as a catch either.
    let clean = matches!(record.outcome, Outcome::Passed | Outcome::Known);
    Ok(Some(Control { clean, found, run: record.dir }))
}
