//! Runs all lanes concurrently, one phase at a time.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::Deadline;
use futures_util::future::{BoxFuture, join_all};
use history::internal::lane::{LaneEvent, LanePlan, Step};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until};

use super::brokers::{Brokers, Retry};
use super::generator::LanePreset;
use super::lane::Lane;
use super::plain;
use super::routes::Role;
use super::survey::survey;
use crate::shared::stop::Stop;
use crate::workload::context::Context;
use crate::workload::{Clients, Recovered};

/// The time after which a lane skips the rest of a phase, in addition to its planned pauses.
const PHASE_TIMEOUT: Duration = Duration::from_secs(8);
/// Timeout for the creation of the coordinators' topics.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The number of steps that run without a pause, so that their effects overlap.
const BURST: usize = 4;
/// The most compared lanes that act at once. More would make a cold JVM miss its timeouts.
const MAX_COMPARED: usize = 25;
const PHASE_MS: u64 = 5_000;
/// Each phase reads the whole log, so the history grows with the square of this number.
const MAX_PHASES: usize = 24;

/// Returns the number of phases of a workload's lanes.
pub(super) fn phases_of(context: &Context) -> usize {
    let phases = usize::try_from(context.plan.time_limit_ms / PHASE_MS).unwrap_or(MAX_PHASES);
    phases.clamp(1, MAX_PHASES)
}

/// The lanes of one run. Clones share them.
#[derive(Clone)]
pub struct Lanes {
    context: Context,
    plans: Arc<[LanePlan]>,
    running: Arc<Mutex<Option<Running>>>,
    /// The share groups of this many lanes use the run's client library.
    pub(super) library_groups: usize,
    /// The preset that the lanes belong to. They then remain for a restart after their closing.
    preset: Option<&'static str>,
    /// The coordinators whose topics are created before the first step.
    coordinators: &'static [Role],
    /// The conditions under which the lanes closed, while they wait for that restart.
    closed: Option<Recovered>,
}

struct Running {
    brokers: Arc<Brokers>,
    lanes: Vec<Lane>,
}

impl Lanes {
    pub fn new(context: &Context, mut plans: Vec<LanePlan>) -> Self {
        if context.has_plain_lanes {
            plans.iter_mut().for_each(plain::restrict);
        }
        Self::unrestricted(context, plans)
    }

    /// Creates the lanes of a preset.
    pub(crate) fn of_preset(context: &Context, preset: &LanePreset, seed: u64) -> Self {
        let mut plans = preset.generate(seed, phases_of(context));
        // The other presets would test nothing without their topic configs.
        if context.has_plain_lanes && preset.has_groups {
            plans.iter_mut().for_each(plain::restrict);
        }
        let coordinators: &[Role] = if preset.has_groups { &[Role::GroupCoordinator] } else { &[] };
        Self { preset: Some(preset.name), coordinators, ..Self::unrestricted(context, plans) }
    }

    fn unrestricted(context: &Context, plans: Vec<LanePlan>) -> Self {
        let (context, plans, running) = (context.clone(), plans.into(), Arc::default());
        let coordinators = &[Role::GroupCoordinator, Role::TxnCoordinator];
        Self {
            context,
            plans,
            running,
            library_groups: 0,
            preset: None,
            coordinators,
            closed: None,
        }
    }

    /// Runs each lane's steps of `phase`, distributed over `spread`, and then observes its state.
    ///
    /// The phase continues if this future is dropped, because every write must be recorded.
    pub async fn run_phase(&self, phase: usize, spread: Duration, stop: &Stop) {
        if phase >= self.phases() {
            return;
        }
        let mut running = Arc::clone(&self.running).lock_owned().await;
        let (this, stop) = (self.clone(), stop.clone());
        let task = tokio::spawn(async move {
            if running.is_none() {
                *running = Some(this.start().await);
            }
            let Some(Running { brokers, lanes }) = &mut *running else { return };
            brokers.clear_recovered().await;
            let (turns, stop) = (&Semaphore::new(MAX_COMPARED), &stop);
            let (mut work, count) = (Vec::new(), lanes.len());
            for (number, (lane, plan)) in lanes.iter_mut().zip(this.plans.iter()).enumerate() {
                let steps = plan.phases.get(phase).map_or(&[][..], Vec::as_slice);
                work.push(async move {
                    if plan.compared {
                        let _turn = turns.acquire().await;
                        Box::pin(lane.run_compared(phase, steps)).await;
                    } else {
                        run_steps(lane, steps, spread, number as f64 / count as f64, stop).await;
                    }
                });
            }
            join_all(work).await;
            survey(brokers, lanes, Duration::ZERO).await;
        });
        if let Err(error) = task.await
            && let Ok(panic) = error.try_into_panic()
        {
            std::panic::resume_unwind(panic);
        }
    }

    /// Deletes the state of the lanes.
    async fn remove(&self) {
        let Some(Running { mut lanes, .. }) = self.running.lock().await.take() else { return };
        join_all(lanes.iter_mut().map(Lane::remove)).await;
    }

    /// Runs `reading` in every lane, and completes their evidence with the brokers' metadata.
    async fn observe_finally(&self, timeout: Duration, reading: impl AsyncFn(&mut Lane)) {
        let Some(Running { brokers, lanes }) = &mut *self.running.lock().await else { return };
        brokers.set_healed();
        join_all(lanes.iter_mut().map(|lane| reading(lane))).await;
        survey(brokers, lanes, timeout).await;
        for lane in lanes {
            lane.record(LaneEvent::Finished);
        }
    }

    fn phases(&self) -> usize {
        self.plans.iter().map(|plan| plan.phases.len()).max().unwrap_or(0)
    }

    async fn start(&self) -> Running {
        let journal = Arc::clone(&self.context.journal);
        let (bootstrap, is_plain) = (&self.context.bootstrap, self.context.has_plain_lanes);
        let brokers = Arc::new(Brokers::discover(journal, bootstrap, is_plain).await);
        let mut lanes: Vec<Lane> = self
            .plans
            .iter()
            .enumerate()
            .map(|(number, plan)| Lane::start(&brokers, plan, number, self.preset))
            .collect();
        for lane in lanes.iter_mut().take(self.library_groups) {
            lane.share.library = Some(self.context.clone());
        }
        if let Some(lane) = lanes.first_mut() {
            let mut retry = Retry::within(STARTUP_TIMEOUT);
            for &role in self.coordinators {
                while lane.routes.connect(role).await.is_err() && retry.again().await {}
            }
        }
        if let Some(lane) = lanes.iter_mut().find(|lane| lane.compared.is_some()) {
            // Without them, a comparison lists only the APIs that responded.
            let _ = lane.record_api_versions().await;
        }
        survey(&brokers, &mut lanes, Duration::ZERO).await;
        Running { brokers, lanes }
    }
}

/// `stagger`, from 0 to 1, shifts this lane's bursts so that some lane acts at every moment.
async fn run_steps(lane: &mut Lane, steps: &[Step], spread: Duration, stagger: f64, stop: &Stop) {
    lane.unavailable.clear();
    let sleep_ms: u64 =
        steps.iter().map(|it| if let Step::Sleep { ms } = it { u64::from(*ms) } else { 0 }).sum();
    let deadline = Deadline::for_attempt(PHASE_TIMEOUT + spread + Duration::from_millis(sleep_ms));
    let (started, bursts) = (Instant::now(), steps.len().div_ceil(BURST) as f64);
    for (index, step) in steps.iter().enumerate() {
        let due = started + spread.mul_f64(((index / BURST) as f64 + stagger) / bursts);
        while Instant::now() < due && !stop.is_stopped() {
            sleep_until(due.min(Instant::now() + STOP_POLL_INTERVAL)).await;
        }
        if stop.is_stopped() || deadline.expiry().is_some() {
            return;
        }
        Box::pin(lane.execute(step.clone())).await;
    }
    // A query may fail during a fault. The final ones must succeed.
    let _ = lane.query_coordinators().await;
    let _ = lane.describe_start_offsets().await;
    for partition in 0..lane.topic.partitions {
        if lane.used.contains(&Role::Leader(partition)) && deadline.expiry().is_none() {
            let _ = lane.read_all(partition).await;
        }
    }
}

#[async_trait(?Send)]
impl Clients for Lanes {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (started, phases) = (Instant::now(), self.phases());
            for phase in 0..phases {
                let left = duration.saturating_sub(started.elapsed());
                if stop.is_stopped() || left.is_zero() {
                    break;
                }
                self.run_phase(phase, left.div_f64((phases - phase) as f64), stop).await;
            }
        })
    }

    async fn finish(&mut self, recovered: Recovered) {
        self.observe_finally(recovered.timeout, async |lane| lane.close(recovered).await).await;
        self.closed = Some(recovered).filter(|it| it.precedes_restart && self.preset.is_some());
        if self.closed.is_none() {
            self.remove().await;
        }
    }

    async fn read_back(&mut self, timeout: Duration) {
        let Some(closed) = self.closed.take() else { return };
        let recovered = Recovered { timeout, ..closed };
        self.observe_finally(timeout, async |lane| lane.read_again(recovered).await).await;
        self.remove().await;
    }
}
