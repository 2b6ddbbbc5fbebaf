//! Runs a program against a cluster.
//!
//! The stages of a program run one after the other, and the tracks of a stage concurrently on one
//! task. Each track is a queue: it waits for the start of its first step, executes that step
//! (`actions.rs`), records it and continues. These steps leave that order:
//!
//! - The blocks that `aim` steps start are reordered (`steering.rs`).
//! - A step whose trigger fires overtakes the timed steps before it.
//! - An optional `inject` that had no effect, for example because its targets were down, returns to
//!   the queue one second later, unless its heal is due by then.
//!
//! Invariants:
//!
//! - A track executes one step at a time and never waits for another track's fault or heal. A slow
//!   upgrade therefore cannot delay a heal.
//! - Once the program has ended, no step starts. `end`, a failed step without `try`, the time limit
//!   and an interrupt end it. The last three record an `unmet` step, so the verdict is not valid.
//! - Only an interrupt cancels a running step, and never a timed one, or a fault or heal on an
//!   existing cluster. A cancelled injection could leave a fault that the runner cannot heal. The end
//!   also cancels an episode's `try await`.

mod actions;
mod queue;
pub(crate) mod scope;
mod steering;
mod timing;
pub(crate) mod upgrade;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use cluster::NodeName;
use cluster::deadline::Deadline;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use history::NodeEvent;
use history::fault::{FaultEvent, FaultPhase, StepResult, StepValue};
use history::risky_state::RiskyState;
use serde_json::{Value as Json, json};
use tokio::sync::broadcast::Receiver;
use tokio::sync::{Notify, watch};
use tokio::task::yield_now;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use self::queue::{Queued, overdue_faults, retry};
use self::scope::Scope;
use self::steering::Steering;
use self::upgrade::{RemainingUpgrade, ensure};
use crate::program::step::{
    Action, ApplicationStep, LOGGER, Program, Start, Step, Track, UpgradeStep,
};
use crate::program::step_error::StepError;
use crate::runner::NemesisRunner;
use crate::runner::episode::Episode;

/// An event and the node that logged it.
pub type Logged = (NodeName, NodeEvent);

/// The output of a step that ran to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutput {
    /// The step succeeded, and observed this.
    Satisfied(Json),
    /// The step failed for this reason, so the `then` steps after it are skipped.
    Unsatisfied(String),
}

impl StepOutput {
    /// The output of a successful step that observes nothing.
    pub const DONE: Self = Self::Satisfied(Json::Null);
}

/// The executor of the steps that need clients or checkers: sends, reads, the load, admin requests,
/// waits and expectations. Tracks call it concurrently.
#[async_trait(?Send)]
pub trait Workload {
    async fn execute(&self, step: &Step, scope: &Scope<'_>) -> Result<StepOutput, StepError>;

    /// Waits until every workload has made progress. Returns the origin of a clock that starts now
    /// and stands still at `due` until then.
    async fn await_progress(&self, _due: Duration) -> Instant {
        Instant::now()
    }

    /// Returns the risky states that the history shows so far.
    fn reached(&self) -> BTreeSet<RiskyState> {
        BTreeSet::new()
    }

    /// Receives, at the end of a track of episodes, whether each kind has run to its end.
    fn record_episodes(&self, _completed: &BTreeMap<String, bool>) {}

    /// Describes the cluster's elections and ISR changes since the last call. From the first call
    /// on, they are not printed as they happen.
    fn take_reactions(&self) -> Option<String> {
        None
    }

    /// Called if a step that could not be completed has ended the program.
    fn abort(&self) {}

    /// Called where a scenario can pause for an observation: before each step that acts, and at the
    /// end of each stage. Steps that run concurrently or react to an event are never delayed.
    async fn checkpoint(&self, _after_step: u64, _is_last: bool) {}
}

/// The origin of a program, which decides what is recorded and what ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// No step starts after this limit, which CPU starvation extends.
    Scenario(Duration),
    /// The first failed expectation ends the program. Selectors do not wait for slow nodes.
    Episodes,
    /// Only the faults are recorded, and not the steps.
    Schedule,
}

/// The state that tracks wait on.
#[derive(Default)]
struct Signals {
    has_ended: bool,
    is_interrupted: bool,
    /// The kinds of block that the cycle still lacks, if the program has blocks.
    remaining_blocks: Option<usize>,
    /// The IDs of the faults whose steps have started.
    started: BTreeSet<u64>,
}

/// The executor of one program.
pub struct Interpreter<'a> {
    runner: &'a NemesisRunner,
    workload: &'a dyn Workload,
    logged: &'a Receiver<Logged>,
    scope: Scope<'a>,
    mode: Mode,
    seed: u64,
    limit: Option<(Deadline, Duration)>,
    /// Time zero of the program's clock.
    origin: Cell<Instant>,
    /// The latest time zero to which late faults may move the clock.
    latest_origin: Instant,
    last_id: Cell<u64>,
    signals: watch::Sender<Signals>,
}

impl<'a> Interpreter<'a> {
    /// Creates an interpreter. `seed` seeds the faults that have no ID in the program.
    pub fn new(
        runner: &'a NemesisRunner,
        workload: &'a dyn Workload,
        logged: &'a Receiver<Logged>,
        mode: Mode,
        seed: u64,
    ) -> Self {
        Self {
            runner,
            workload,
            logged,
            scope: Scope::new(runner, mode == Mode::Episodes),
            mode,
            seed,
            limit: match mode {
                Mode::Scenario(limit) => Some((Deadline::after(limit), limit)),
                Mode::Episodes | Mode::Schedule => None,
            },
            latest_origin: Instant::now(),
            origin: Cell::new(Instant::now()),
            last_id: Cell::new(0),
            signals: watch::Sender::default(),
        }
    }

    /// Lets late faults delay the rest of the program, and its end, by up to `max_delay` in all.
    #[must_use]
    pub fn with_max_delay(self, max_delay: Duration) -> Self {
        Self { latest_origin: self.latest_origin + max_delay, ..self }
    }

    /// Runs `program` until it ends or `interrupted` resolves. Its faults may still be active.
    pub async fn run(
        self,
        program: &Program,
        interrupted: impl Future<Output = ()>,
    ) -> RemainingUpgrade {
        self.last_id.set(program.steps.iter().filter_map(|step| step.id).max().unwrap_or(0));
        let mut stages = pin!(async {
            let mut remaining = Vec::new();
            let stages = program.stages();
            let last_of = |tracks: &[Track<'_>]| tracks.iter().flatten().map(|it| it.0).max();
            let last_step = stages.iter().filter_map(|tracks| last_of(tracks)).max();
            for tracks in stages {
                let (is_alone, last) = (tracks.len() == 1, last_of(&tracks));
                let tracks = tracks.into_iter().map(|track| self.run_track(track, is_alone));
                let ended = Notify::new();
                let tracks = join_all(tracks).inspect(|_| ended.notify_one());
                let guard = Box::pin(self.guard(ended.notified()));
                remaining.extend(tokio::join!(tracks, guard).0.concat());
                if let Some(number) = last {
                    self.checkpoint(number, last == last_step).await;
                }
            }
            if self.runner.episode.borrow().is_some() {
                self.next_episode();
            }
            RemainingUpgrade(remaining)
        });
        tokio::select! {
            biased;
            () = interrupted => self.signals.send_modify(|it| it.is_interrupted = true),
            remaining = &mut stages => return remaining,
        }
        stages.await
    }

    /// Lets the hooks, if there are any, guard their cluster until `ended` resolves.
    async fn guard(&self, ended: impl Future<Output = ()>) {
        let runner = self.runner;
        if let Some(hooks) = runner.hooks() {
            let nodes = runner.cluster().nodes();
            hooks.guard(nodes, || runner.active_ids(), |id| runner.heal(id), ended).await;
        }
    }

    /// Prints the summary of the current steered episode, and starts another.
    fn next_episode(&self) {
        let reactions = self.workload.take_reactions();
        let ended = self.runner.episode.replace(Some(Episode::default()));
        if let Some(line) = ended.and_then(|it| it.describe(reactions)) {
            match self.signals.borrow().remaining_blocks {
                None | Some(0) => info!(target: "nemesis", "{line}"),
                Some(count) => info!(target: "nemesis", "{line} ({count} to go)"),
            }
        }
    }

    async fn until(&self, holds: impl FnMut(&Signals) -> bool) {
        // The sender is a field of `self`, so the channel is never closed.
        let _ = self.signals.subscribe().wait_for(holds).await;
    }

    fn end(&self) {
        self.signals.send_modify(|it| it.has_ended = true);
    }

    async fn checkpoint(&self, after_step: u64, is_last: bool) {
        tokio::select! {
            biased;
            () = self.until(|it| it.has_ended || it.is_interrupted) => {}
            () = self.workload.checkpoint(after_step, is_last) => {}
        }
    }

    /// Runs one track, and returns its `ensure` steps that did not succeed.
    async fn run_track(&self, track: Track<'_>, is_alone: bool) -> Vec<UpgradeStep> {
        let can_pause = is_alone && matches!(self.mode, Mode::Scenario(_));
        let mut reached = track.first().map_or(0, |(number, _)| *number);
        let queued =
            track.into_iter().map(|(number, step)| Queued { number, step, due: step.time() });
        let mut queue: VecDeque<Queued<'_>> = queued.collect();
        let mut held = true;
        let mut steering = Steering::of(queue.iter().map(|it| it.step));
        loop {
            if queue.front().is_none_or(|first| first.step.aims().is_some()) {
                self.complete_block(&mut steering).await;
                let block =
                    steering.choose(queue.iter().map(|it| it.step), &self.workload.reached());
                queue.make_contiguous()[..block.end].rotate_left(block.start);
            }
            let Some(first) = queue.front() else { break };
            let is_reaction = !matches!(first.step.start, Start::Next | Start::At(_, None));
            if can_pause && first.number > reached && first.step.acts() && !is_reaction {
                reached = first.number;
                self.checkpoint(reached - 1, false).await;
            }
            if first.step.follows && !held {
                queue.pop_front();
                continue;
            }
            let (index, start) = tokio::select! {
                biased;
                () = self.until(|it| it.has_ended) => break,
                reason = self.aborted() => {
                    self.abort(first, reason);
                    break;
                }
                next = self.next(&queue) => next,
            };
            let Some(queued) = queue.remove(index) else { break };
            let Queued { step, .. } = queued;
            self.note(&queued, None);
            self.announce_heal_time(&queue, step);
            let result = match start {
                Ok(logged) => self.execute_unless_interrupted(step, logged).await,
                Err(error) => Some(Err(error)),
            };
            let output = match result {
                Some(Ok(output)) => output,
                Some(Err(StepError(reason))) if step.may_fail => StepOutput::Unsatisfied(reason),
                Some(Err(StepError(reason))) => {
                    self.abort(&queued, reason);
                    break;
                }
                // The next iteration finds the interrupt or the end.
                None => {
                    queue.push_front(queued);
                    continue;
                }
            };
            held = matches!(output, StepOutput::Satisfied(_));
            self.note(&queued, Some(Ok(output)));
            if !held && step.is_expectation() && self.mode == Mode::Episodes {
                self.end();
            }
            if let (Action::Inject(_), Some(id)) = (&step.action, step.id)
                && !self.runner.is_active(id)
            {
                retry(&mut queue, queued, self.origin.get().elapsed());
            } else if step.id.is_some_and(|id| self.runner.is_active(id)) {
                self.preserve_duration(&mut queue, step);
            }
        }
        if self.mode == Mode::Episodes && !steering.completed().is_empty() {
            self.workload.record_episodes(steering.completed());
        }
        let overdue = overdue_faults(&queue, self.origin.get().elapsed());
        if overdue > 0 && !self.signals.borrow().is_interrupted {
            warn!("the run ended before {overdue} of its timed faults could start");
        }
        let remaining = queue.into_iter().filter_map(|queued| match queued.step.action {
            Action::Ensure(step) => Some(step),
            _ => None,
        });
        remaining.collect()
    }

    async fn complete_block(&self, steering: &mut Steering) {
        steering.complete_block();
        let remaining = steering.remaining();
        if remaining.is_some() && remaining != self.signals.borrow().remaining_blocks {
            self.signals.send_modify(|it| it.remaining_blocks = remaining);
            if remaining == Some(0) {
                // A track that waits for the cycle may end the program before another block starts.
                yield_now().await;
            }
        }
    }

    /// Waits for an interrupt or the time limit, and describes it.
    async fn aborted(&self) -> String {
        let expired = async {
            let Some((deadline, limit)) = &self.limit else { return pending().await };
            format!("the scenario {} before this step (limit {limit:?})", deadline.expired().await)
        };
        tokio::select! {
            biased;
            () = self.until(|it| it.is_interrupted) => "interrupted".to_owned(),
            reason = expired => reason,
        }
    }

    /// Ends the program because `queued` could not be completed.
    fn abort(&self, queued: &Queued<'_>, reason: String) {
        self.note(queued, Some(Err(reason)));
        self.workload.abort();
        self.end();
    }

    /// Logs the progress of a step. Generated steps are too many to show by default.
    fn announce(&self, message: std::fmt::Arguments<'_>) {
        if self.mode == Mode::Episodes {
            debug!(target: "scenario", "{message}");
        } else {
            info!(target: "scenario", "{message}");
        }
    }

    /// Records the start of a step, or its `end`.
    fn note(&self, queued: &Queued<'_>, end: Option<Result<StepOutput, String>>) {
        let Queued { number, step, .. } = *queued;
        if self.mode == Mode::Schedule {
            // Faults and heals report their own outcomes, unless a heal finds no fault.
            if let (Action::HealStep(_), Some(Ok(StepOutput::Unsatisfied(reason)))) =
                (&step.action, &end)
            {
                warn!(target: "nemesis", "{}: {reason}", step.action);
            }
            return;
        }
        let phase = Some(if end.is_some() { FaultPhase::Done } else { FaultPhase::Started });
        let (result, found, unmet) = match end {
            None => {
                self.announce(format_args!("step {number}: {step}"));
                (None, Json::Null, None)
            }
            Some(Ok(StepOutput::Satisfied(found))) => (Some(StepResult::Satisfied), found, None),
            Some(Ok(StepOutput::Unsatisfied(reason))) => {
                self.announce(format_args!("step {number} was not satisfied: {reason}"));
                (Some(StepResult::Unsatisfied), json!({ "not": reason }), None)
            }
            Some(Err(reason)) => {
                let message = format!("step {number} could not be completed: {reason}");
                // A run also interrupts its program once its verdict is certain.
                if self.signals.borrow().is_interrupted {
                    self.announce(format_args!("{message}"));
                } else {
                    warn!(target: "scenario", "{message}");
                }
                (Some(StepResult::Unmet), Json::Null, Some(reason))
            }
        };
        let (number, kind) = (Some(number), step.action.kind());
        let value = StepValue { number, step: step.command(), kind, phase, result, found, unmet };
        debug!(target: "scenario", "step {}", json!(value));
        self.runner.record(FaultEvent::Step(value));
    }

    /// Returns true for a wait that only prepares an episode's next step.
    fn is_dispensable(&self, step: &Step) -> bool {
        let is_wait = matches!(
            step.action,
            Action::Await(..)
                | Action::AwaitCycle(_)
                | Action::Application(ApplicationStep::AwaitOutputs(_))
        );
        self.mode == Mode::Episodes && step.may_fail && is_wait
    }

    fn is_interruptible(&self, step: &Step) -> bool {
        let is_heal =
            matches!(step.action, Action::Heal(_) | Action::HealAll | Action::HealStep(_));
        let changes_faults = is_heal || step.fault().is_some();
        step.time().is_none() && !(changes_faults && self.runner.hooks().is_some())
    }

    /// Returns `None` if the step was cancelled.
    async fn execute_unless_interrupted(
        &self,
        step: &Step,
        logged: Option<Logged>,
    ) -> Option<Result<StepOutput, StepError>> {
        if let Action::Ensure(upgrade) = step.action {
            let ended = self.until(|it| it.has_ended || it.is_interrupted);
            return ensure(self.runner, upgrade, ended).await.then_some(Ok(StepOutput::DONE));
        }
        if let Some(id) = step.id {
            self.signals.send_modify(|it| it.started.extend([id]));
        }
        if let Some((node, _)) = logged {
            self.scope.bind_one(LOGGER, [node].into());
        }
        tokio::select! {
            biased;
            () = self.until(|it| it.is_interrupted), if self.is_interruptible(step) => None,
            () = self.until(|it| it.has_ended), if self.is_dispensable(step) => {
                Some(Ok(StepOutput::Unsatisfied("the program has ended".to_owned())))
            }
            result = self.execute(step, logged) => Some(result),
        }
    }
}
