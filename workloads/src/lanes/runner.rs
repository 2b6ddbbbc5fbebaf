//! Runs all lanes concurrently.
//!
//! Each lane is behind a lock of its own, and so still waits for one request at a time in all three modes:
//!
//! | mode | a phase ends | observations |
//! |---|---|---|
//! | [`Lanes::run_phase`] | once every lane has completed it | of all state, after each phase |
//! | [`Lanes::run_phase_within`] | for the caller after a limit, and for a lane when the next starts | none |
//! | [`Lanes::run_independently`] | for each lane at its own time | of its logs, ever more rarely |

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{BoxFuture, join_all};
use history::lane::{LaneEvent, LanePlan};
use tokio::sync::{Mutex, OnceCell, OwnedMutexGuard, Semaphore};
use tokio::time::{Instant, sleep};

use super::brokers::{Brokers, Retry};
use super::generator::LanePreset;
use super::lane::Lane;
use super::lasting::PastEvents;
use super::overdue::{Overdue, propagate_panic};
use super::pacing::Pace;
use super::plain::make_plain;
use super::routes::Role;
use super::survey::survey;
use crate::shared::lane_support::LaneFeature;
use crate::shared::stop::Stop;
use crate::workload::context::Context;
use crate::workload::{Clients, Recovered};

/// Timeout for the creation of the coordinators' topics.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);
/// How often suspected brokers are tested while no phase starts for all lanes.
const SUSPECT_INTERVAL: Duration = Duration::from_secs(1);
/// The most compared lanes that act at once. More would make a cold JVM miss its timeouts.
const MAX_COMPARED: usize = 25;
pub(super) const PHASE_MS: u64 = 5_000;
/// Each phase reads the whole log, so the history grows with the square of this number.
const MAX_PHASES: usize = 24;
/// Exceeds the number of every phase.
const CLOSING: usize = usize::MAX;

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
    past: Arc<PastEvents>,
    running: Arc<OnceCell<Running>>,
    /// The phase that has started last.
    latest: Arc<AtomicUsize>,
    /// Held by a phase that all lanes complete together, which the next one must not overtake.
    turn: Arc<Mutex<()>>,
    /// The phases that were still running when their callers stopped waiting.
    overdue: Arc<Overdue>,
    /// The share groups of this many lanes use the run's client library.
    pub(super) library_groups: usize,
    /// The preset that the lanes belong to. They then remain for a restart after their closing.
    pub(super) preset: Option<&'static str>,
    /// The coordinators whose topics are created before the first step.
    coordinators: &'static [Role],
    /// The conditions under which the lanes closed, while they wait for that restart.
    closed: Option<Recovered>,
}

struct Running {
    brokers: Arc<Brokers>,
    lanes: Vec<Arc<Mutex<Lane>>>,
}

impl Running {
    /// Waits until no lane acts.
    async fn lock_all(&self) -> Vec<OwnedMutexGuard<Lane>> {
        join_all(self.lanes.iter().cloned().map(Mutex::lock_owned)).await
    }
}

impl Lanes {
    pub fn new(context: &Context, mut plans: Vec<LanePlan>) -> Self {
        if context.lane_support.is_plain {
            plans.iter_mut().for_each(make_plain);
        }
        Self::unrestricted(context, plans)
    }

    /// Lets each lane that has `past` events continue from them.
    #[must_use]
    pub fn resuming(self, past: Arc<PastEvents>) -> Self {
        Self { past, ..self }
    }

    /// Creates the lanes of a preset.
    pub(crate) fn of_preset(context: &Context, preset: &LanePreset, seed: u64) -> Self {
        let mut plans = preset.generate(seed, phases_of(context));
        // The other presets would test nothing without their topic configs.
        if context.lane_support.is_plain && preset.has_groups {
            plans.iter_mut().for_each(make_plain);
        }
        let coordinators: &[Role] = if preset.has_groups { &[Role::GroupCoordinator] } else { &[] };
        Self { preset: Some(preset.name), coordinators, ..Self::unrestricted(context, plans) }
    }

    fn unrestricted(context: &Context, plans: Vec<LanePlan>) -> Self {
        Self {
            context: context.clone(),
            plans: plans.into(),
            past: Arc::default(),
            running: Arc::default(),
            latest: Arc::default(),
            turn: Arc::default(),
            overdue: Arc::default(),
            library_groups: 0,
            preset: None,
            coordinators: &[Role::GroupCoordinator, Role::TxnCoordinator],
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
        let turn = Arc::clone(&self.turn).lock_owned().await;
        self.latest.store(phase, Ordering::Relaxed);
        let (this, stop) = (self.clone(), stop.clone());
        let mut task = tokio::spawn(async move {
            let running = this.running().await;
            let mut lanes = running.lock_all().await;
            running.brokers.clear_recovered().await;
            let (turns, is_over) = (&Semaphore::new(MAX_COMPARED), &|| stop.is_stopped());
            let (mut work, count) = (Vec::new(), lanes.len());
            for (number, (lane, plan)) in lanes.iter_mut().zip(this.plans.iter()).enumerate() {
                let steps = plan.phases.get(phase).map_or(&[][..], Vec::as_slice);
                let stagger = number as f64 / count as f64;
                let pace = Pace { spread, stagger, ..Pace::until(is_over) };
                work.push(async move {
                    if plan.compared {
                        let _turn = turns.acquire().await;
                        Box::pin(lane.run_compared(phase, steps)).await;
                    } else if let Some(deadline) = lane.run_steps(steps, pace).await {
                        lane.witness().watch(lane.observe(&deadline)).await;
                    }
                });
            }
            join_all(work).await;
            survey(&running.brokers, &mut lanes, Duration::ZERO).await;
            drop(turn);
        });
        propagate_panic(&mut task).await;
    }

    /// Starts each lane's steps of `phase`, and waits up to `limit` for them. A lane that is slower
    /// continues, and skips the steps that remain when the next phase starts.
    pub async fn run_phase_within(&self, phase: usize, limit: Duration) {
        drop(self.turn.lock().await);
        self.latest.store(phase, Ordering::Relaxed);
        let this = self.clone();
        let task = tokio::spawn(async move {
            let (running, is_over) =
                (this.running().await, &|| this.latest.load(Ordering::Relaxed) != phase);
            let mut work = Vec::new();
            for (lane, plan) in running.lanes.iter().zip(this.plans.iter()) {
                let steps = plan.phases.get(phase).map_or(&[][..], Vec::as_slice);
                work.push(async move {
                    lane.lock().await.run_steps(steps, Pace::until(is_over)).await;
                });
            }
            tokio::join!(join_all(work), running.brokers.clear_recovered());
        });
        self.overdue.wait(task, limit).await;
    }

    /// Runs all phases over `duration`, without letting a lane wait for another. Lanes pause while
    /// the workload's writes do.
    pub(super) async fn run_independently(&self, duration: Duration, stop: &Stop) {
        let running = self.running().await;
        let mut lanes = running.lock_all().await;
        let (started, count) = (Instant::now(), lanes.len());
        let is_over = &|| stop.is_stopped() || started.elapsed() >= duration;
        let is_paused = &|| self.context.writes_paused.load(Ordering::Relaxed);
        let holds_transactions = &|| self.context.transactions_paused.load(Ordering::Relaxed);
        let spread = duration.div_f64(self.phases().max(1) as f64);
        let mut work = Vec::new();
        for (number, (lane, plan)) in lanes.iter_mut().zip(self.plans.iter()).enumerate() {
            let stagger = number as f64 / count as f64;
            let pace = Pace { spread, stagger, is_over, is_paused, holds_transactions };
            work.push(async move {
                for (ordinal, steps) in (1_usize..).zip(&plan.phases) {
                    // Reading whole logs at doubling intervals keeps the history linear.
                    let deadline = lane.run_steps(steps, pace).await;
                    if let Some(deadline) = deadline.filter(|_| ordinal.is_power_of_two()) {
                        lane.witness().watch(lane.observe(&deadline)).await;
                    }
                }
            });
        }
        let clearing = async {
            loop {
                sleep(SUSPECT_INTERVAL).await;
                running.brokers.clear_recovered().await;
            }
        };
        tokio::select! {
            _ = join_all(work) => {}
            () = clearing => {}
        }
    }

    /// Ends the last phase, and returns the lanes unless they have never started.
    async fn stopped(&self) -> Option<(&Brokers, Vec<OwnedMutexGuard<Lane>>)> {
        drop(self.turn.lock().await);
        self.latest.store(CLOSING, Ordering::Relaxed);
        self.overdue.join().await;
        let running = self.running.get()?;
        Some((&running.brokers, running.lock_all().await))
    }

    /// Deletes the state of the lanes.
    async fn remove(&self) {
        let Some((_, mut lanes)) = self.stopped().await else { return };
        join_all(lanes.iter_mut().map(|lane| lane.remove())).await;
    }

    /// Runs `reading` in every lane, and completes their evidence with the brokers' metadata.
    async fn observe_finally(&self, timeout: Duration, reading: impl AsyncFn(&mut Lane)) {
        let Some((brokers, mut lanes)) = self.stopped().await else { return };
        brokers.set_healed();
        join_all(lanes.iter_mut().map(|lane| lane.witness().watch(reading(lane)))).await;
        survey(brokers, &mut lanes, timeout).await;
        for lane in lanes {
            lane.record(LaneEvent::Finished);
        }
    }

    fn phases(&self) -> usize {
        self.plans.iter().map(|plan| plan.phases.len()).max().unwrap_or(0)
    }

    async fn running(&self) -> &Running {
        self.running.get_or_init(|| Box::pin(self.start())).await
    }

    async fn start(&self) -> Running {
        let journal = Arc::clone(&self.context.journal);
        let (bootstrap, support) = (&self.context.bootstrap, &self.context.lane_support);
        let brokers = Arc::new(Brokers::discover(journal, bootstrap, Arc::clone(support)).await);
        let mut lanes = Vec::new();
        for (number, plan) in self.plans.iter().enumerate() {
            let mut lane = Lane::start(&brokers, plan, number, self.preset);
            lane.share.library = (number < self.library_groups).then(|| self.context.clone());
            if let Some(events) = self.past.get(&plan.name) {
                lane.resume(events);
            }
            lanes.push(Arc::new(Mutex::new(lane)));
        }
        let running = Running { brokers, lanes };
        let mut lanes = running.lock_all().await;
        if let Some(lane) = lanes.first_mut() {
            let mut retry = Retry::within(STARTUP_TIMEOUT);
            let has_transactions = support.has(LaneFeature::Transactions);
            let roles = self.coordinators.iter();
            for &role in roles.filter(|it| has_transactions || **it != Role::TxnCoordinator) {
                while lane.routes.connect(role).await.is_err() && retry.again().await {}
            }
        }
        if let Some(lane) = lanes.iter_mut().find(|lane| lane.compared.is_some()) {
            // Without them, a comparison lists only the APIs that responded.
            let _ = lane.record_api_versions().await;
        }
        survey(&running.brokers, &mut lanes, Duration::ZERO).await;
        running
    }
}

#[async_trait(?Send)]
impl Clients for Lanes {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (started, phases) = (Instant::now(), self.phases());
            let duration = duration.min(self.context.expected_duration);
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
