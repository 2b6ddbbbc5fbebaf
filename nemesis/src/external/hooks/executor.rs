//! Injects and heals faults through hooks, on pods or in containers, and keeps the journal up to date.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use cluster::compose::Project;
use cluster::deadline::Deadline;
use cluster::{BackendError, NodeName, Role, start_ticks};
use history::Effect;
use history::fault::Evidence;
use serde_json::{Value, json};
use thiserror::Error;
use tokio::time::sleep;
use tracing::warn;

use super::action::{ActionError, Invoker};
use super::awaited::Awaited;
use super::excuses::Excuses;
use super::file::{Action, Hook, HookFile};
use super::injection::{Injection, UnresolvedPlaceholder};
use super::isr_evidence::IsrEvidence;
use super::journal::{Journal, Pending, Process};
use super::limits::Limits;
use super::project::ProjectFaults;
use crate::external::pods::container::Session;
use crate::external::pods::faults::{InjectError, PodFaults};
use crate::fault::outcome::millis;
use crate::faults::FaultKind;

const VERIFY_INTERVAL: Duration = Duration::from_millis(250);
/// The number of its timeouts after which an injection is assumed not to arrive any more.
const ARRIVAL_TIMEOUTS: u32 = 2;

/// The reason why a hook did not inject or heal its fault. Contains no secrets.
#[derive(Debug, Error)]
pub enum HookError {
    #[error("the hooks file has no [faults.{0}]")]
    Missing(FaultKind),
    #[error(transparent)]
    Placeholder(#[from] UnresolvedPlaceholder),
    #[error("cannot write the fault journal: {0}")]
    Journal(#[from] io::Error),
    #[error("`{action}` failed: {reason}")]
    Failed { action: &'static str, reason: String },
    #[error("not injected, because the program of `{0}` is missing or not executable")]
    MissingProgram(&'static str),
    #[error("`verify` still succeeds after `heal`")]
    StillActive,
    #[error("the `inject` command is still running as process {0}; wait for it or terminate it")]
    StillInjecting(u32),
    #[error("{0}")]
    Pod(String),
    #[error("{0}")]
    Container(String),
    #[error(transparent)]
    Engine(#[from] BackendError),
    #[error("{node} does not serve again: {reason}")]
    NotServing { node: NodeName, reason: String },
    #[error("{node} does not serve after {starts} starts, because it keeps exiting; see its log")]
    KeepsExiting { node: NodeName, starts: u32 },
}

/// The way in which a fault has left the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Healed {
    /// Its nodes serve again.
    Serving,
    /// Its container no longer exists.
    Removed,
}

fn failed(action: &'static str) -> impl Fn(ActionError) -> HookError {
    move |error| HookError::Failed { action, reason: error.to_string() }
}

/// The implementation of a run's faults.
pub(super) enum Injector {
    File { file: HookFile, dir: PathBuf },
    Pods(PodFaults),
    Project(ProjectFaults),
}

/// The hooks and the journal of one run.
pub struct Hooks {
    pub(super) injector: Injector,
    /// The streams that hold faults on pods, by journal entry.
    sessions: Mutex<BTreeMap<u64, Session>>,
    journal: Mutex<Journal>,
    /// The journal entries whose last heal failed, with the reason.
    failed: Mutex<BTreeMap<u64, String>>,
    pub(super) awaited: Awaited,
    excuses: Mutex<Excuses>,
    isr_evidence: Mutex<IsrEvidence>,
    /// The times at which the heals of scheduled faults are due, by fault ID.
    heal_times: Mutex<BTreeMap<u64, Instant>>,
    shows_output: bool,
    pub(super) limits: Limits,
}

impl Hooks {
    /// Creates the executor for `file`. Commands run in the directory of its absolute `path`.
    pub fn new(file: HookFile, path: &Path, journal: Journal) -> Self {
        Self::with(Injector::File { file, dir: path.parent().unwrap_or(path).to_owned() }, journal)
    }

    pub fn for_pods(faults: PodFaults, journal: Journal) -> Self {
        Self::with(Injector::Pods(faults), journal)
    }

    pub fn for_project(project: Arc<Project>, journal: Journal) -> Self {
        Self::with(Injector::Project(ProjectFaults { project }), journal)
    }

    /// Returns the roles that are known without Metadata, which lists no dedicated controller.
    pub(crate) fn roles(&self) -> BTreeMap<NodeName, Role> {
        match &self.injector {
            Injector::Project(faults) => faults.project.roles(),
            Injector::File { .. } | Injector::Pods(_) => BTreeMap::new(),
        }
    }

    /// Returns true if a network partition is injected as single links, instead of isolated nodes.
    pub(super) fn blocks_links(&self, kind: FaultKind) -> bool {
        match &self.injector {
            Injector::File { file, .. } => file.hook(kind).is_some_and(Hook::is_per_link),
            Injector::Pods(_) => false,
            Injector::Project(_) => true,
        }
    }

    fn with(injector: Injector, journal: Journal) -> Self {
        let (sessions, journal) = (BTreeMap::new().into(), Mutex::new(journal));
        let (failed, limits) = (Mutex::default(), Limits::default());
        let (excuses, heal_times) = (Mutex::default(), Mutex::default());
        Self {
            injector,
            sessions,
            journal,
            failed,
            awaited: Awaited::default(),
            excuses,
            isr_evidence: Mutex::default(),
            heal_times,
            shows_output: false,
            limits,
        }
    }

    /// Sets whether the hooks' output is copied to standard error. It is never stored.
    #[must_use]
    pub fn show_output(self, shows_output: bool) -> Self {
        Self { shows_output, ..self }
    }

    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Returns the faults that may still be active, oldest first.
    pub fn unhealed(&self) -> Vec<Injection> {
        self.journal().unhealed()
    }

    /// Returns the faults that have not been undone, oldest first.
    pub(super) fn active(&self) -> Vec<Pending> {
        let mut pending = self.journal().pending();
        pending.retain(|it| !self.awaited.contains(it.number));
        pending
    }

    /// Undoes every fault in the journal, newest first, waits for their nodes, and reports each
    /// result. Continues after a failure.
    pub async fn heal_all(&self, mut report: impl FnMut(&Injection, Result<Healed, HookError>)) {
        let (mut pending, mut undone) = (self.journal().pending(), Vec::new());
        pending.reverse();
        pending.sort_by_key(Pending::rank);
        for pending in &pending {
            if let Injector::Project(faults) = &self.injector
                && Box::pin(faults.is_gone(pending)).await
                && self.complete(pending).is_ok()
            {
                report(&pending.injection, Ok(Healed::Removed));
                continue;
            }
            match self.begin_heal(pending).await {
                Ok(_) => undone.push(pending),
                Err(error) => report(&pending.injection, Err(error)),
            }
        }
        for (pending, error) in self.await_service().await {
            undone.retain(|it| it.number != pending.number);
            report(&pending.injection, Err(error));
        }
        for pending in undone {
            report(&pending.injection, Ok(Healed::Serving));
        }
    }

    /// Waits for the nodes of the undone faults, and describes each fault that is not healed then.
    pub(crate) async fn problems(&self) -> Vec<String> {
        self.await_service().await;
        let (pending, failed) = (self.journal().pending(), self.failed_heals().clone());
        let describe = |Pending { number, injection, .. }: &Pending| match failed.get(number) {
            Some(reason) => format!("{injection} is not healed: {reason}"),
            None => format!("{injection} is not healed"),
        };
        pending.iter().map(describe).collect()
    }

    /// Returns true if a hook has terminated or paused `node`.
    pub(crate) fn is_down(&self, node: NodeName) -> bool {
        let stops = |effect| matches!(effect, &(Effect::Crash | Effect::Shutdown | Effect::Pause));
        let mut active = self.active().into_iter().map(|it| it.injection);
        active.any(|it| it.node.name == node && it.fault.spec().effects.iter().any(stops))
    }

    pub(super) fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sessions(&self) -> MutexGuard<'_, BTreeMap<u64, Session>> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn isr_evidence(&self) -> MutexGuard<'_, IsrEvidence> {
        self.isr_evidence.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn excuses(&self) -> MutexGuard<'_, Excuses> {
        self.excuses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps fault `id` from being injected after `due`.
    pub(crate) fn set_heal_time(&self, id: u64, due: Instant) {
        self.heal_times.lock().unwrap_or_else(PoisonError::into_inner).insert(id, due);
    }

    /// Fails if fault `id` would be healed as soon as it is injected.
    pub(super) fn require_timely(&self, id: u64) -> Result<(), String> {
        let times = self.heal_times.lock().unwrap_or_else(PoisonError::into_inner);
        if self.limits.skips_late && times.get(&id).is_some_and(|due| *due <= Instant::now()) {
            return Err("its heal is already due; raise --nemesis-interval".to_owned());
        }
        Ok(())
    }

    pub(super) fn failed_heals(&self) -> MutexGuard<'_, BTreeMap<u64, String>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Injects and verifies a fault, and returns the evidence. After an error the fault stays in the
    /// journal, unless it definitely had no effect.
    pub(super) async fn inject(&self, injection: &Injection) -> Result<Value, HookError> {
        match &self.injector {
            Injector::File { .. } => self.run_inject(injection).await,
            Injector::Pods(pods) => Box::pin(self.inject_into_pod(pods, injection)).await,
            Injector::Project(faults) => Box::pin(faults.inject(&self.journal, injection))
                .await
                .map_err(|error| HookError::Container(error.to_string())),
        }
    }

    async fn inject_into_pod(
        &self,
        pods: &PodFaults,
        injection: &Injection,
    ) -> Result<Value, HookError> {
        let started_at = Instant::now();
        let fault =
            pods.prepare(injection.fault, injection.node.name).await.map_err(HookError::Pod)?;
        if let Err(reason) = self.require_timely(injection.id) {
            fault.dismiss().await;
            return Err(HookError::Pod(reason));
        }
        let number = self.journal().injecting(injection, Some(fault.site.clone()))?;
        match fault.inject().await {
            Ok((details, session)) => {
                self.sessions().extend(session.map(|session| (number, session)));
                Ok(evidence(details, started_at))
            }
            Err(InjectError::Rejected(reason)) => {
                self.journal().healed(number)?;
                Err(HookError::Pod(reason))
            }
            Err(InjectError::Unverified(reason)) => Err(HookError::Pod(reason)),
        }
    }

    async fn run_inject(&self, injection: &Injection) -> Result<Value, HookError> {
        let (hook, invoker) = self.prepare(injection)?;
        injection.resolve_all(invoker.file)?;
        let verify_heal = hook.verify_heal.as_ref().map(|action| ("verify-heal", action));
        for (name, action) in
            [("verify", &hook.verify), ("heal", &hook.heal)].into_iter().chain(verify_heal)
        {
            if !invoker.can_start(action)? {
                return Err(HookError::MissingProgram(name));
            }
        }
        if let Some(precondition) = &hook.precondition {
            let checked = invoker.run(precondition, &invoker.deadline(hook), drop).await;
            checked.map_err(failed("precondition"))?;
        }
        let number = self.journal().injecting(injection, None)?;
        let on_spawn = |pid| {
            if let Some(start_ticks) = start_ticks(pid)
                && let Err(error) = self.journal().spawned(number, Process { pid, start_ticks })
            {
                warn!(target: "nemesis", "cannot write the fault journal: {error}");
            }
        };
        let started_at = Instant::now();
        self.journal().started(number)?;
        let injected = invoker.run(&hook.inject, &invoker.deadline(hook), on_spawn).await;
        if !injected.as_ref().is_err_and(ActionError::is_indeterminate) {
            self.journal().completed(number)?;
        }
        if let Err(error) = injected {
            if error.is_before_start() {
                self.journal().healed(number)?;
            }
            return Err(failed("inject")(error));
        }
        let verified = poll(&invoker, &hook.verify, &invoker.deadline(hook), Result::is_ok).await;
        verified.map_err(failed("verify"))?;
        Ok(evidence(json!({ "verified_by": "verify" }), started_at))
    }

    /// Undoes a fault unless that is done, and returns the details for its evidence.
    /// [`Self::await_service`] completes the heal.
    pub(super) async fn begin_heal(&self, pending: &Pending) -> Result<Value, HookError> {
        if self.awaited.contains(pending.number) {
            return Ok(json!({}));
        }
        let undone = self.undo(pending).await;
        if let Err(error) = &undone {
            self.failed_heals().insert(pending.number, error.to_string());
        } else {
            self.failed_heals().remove(&pending.number);
            self.awaited.add(pending);
        }
        undone
    }

    /// Undoes a fault, and verifies that it is gone.
    pub(super) async fn undo(&self, pending: &Pending) -> Result<Value, HookError> {
        if let (Injector::Pods(pods), Some(site)) = (&self.injector, &pending.pod) {
            let session = self.sessions().remove(&pending.number);
            let healing = site.heal(&pods.map.scope, pending.injection.fault, session);
            Box::pin(healing).await.map_err(HookError::Pod)
        } else if let Injector::Project(faults) = &self.injector {
            let healing = Box::pin(faults.heal(pending));
            healing.await.map_err(|error| HookError::Container(error.to_string()))
        } else {
            Ok(json!({ "verified_by": self.run_heal(pending).await? }))
        }
    }

    /// Returns the name of the action that confirmed the heal.
    async fn run_heal(&self, pending: &Pending) -> Result<&'static str, HookError> {
        let (hook, invoker) = self.prepare(&pending.injection)?;
        if let Some(process) = pending.process {
            // The command of a killed rig could otherwise inject its fault after the heal.
            let exit = async {
                while start_ticks(process.pid) == Some(process.start_ticks) {
                    sleep(VERIFY_INTERVAL).await;
                }
            };
            let exited = invoker.deadline(hook).run(exit).await;
            exited.map_err(|_| HookError::StillInjecting(process.pid))?;
        }
        if let Some(since) = pending.in_flight_since {
            await_arrival(&invoker, hook, since).await;
        }
        let healed = invoker.run(&hook.heal, &invoker.deadline(hook), drop).await;
        let deadline = invoker.deadline(hook);
        let Some(verify_heal) = &hook.verify_heal else {
            healed.map_err(failed("heal"))?;
            let is_gone =
                |it: &Result<(), ActionError>| it.as_ref().is_err_and(ActionError::is_mismatch);
            return match poll(&invoker, &hook.verify, &deadline, is_gone).await {
                Ok(()) => Err(HookError::StillActive),
                Err(error) if error.is_mismatch() => Ok("verify"),
                Err(error) => Err(failed("verify")(error)),
            };
        };
        if let Err(error) = healed {
            // Commands such as `docker unpause` fail if there is nothing to undo.
            invoker.run(verify_heal, &deadline, drop).await.map_err(|_| failed("heal")(error))?;
        } else {
            let verified = poll(&invoker, verify_heal, &deadline, Result::is_ok).await;
            verified.map_err(failed("verify-heal"))?;
        }
        Ok("verify-heal")
    }

    pub(super) fn prepare<'a>(
        &'a self,
        injection: &'a Injection,
    ) -> Result<(&'a Hook, Invoker<'a>), HookError> {
        let Self { injector: Injector::File { file, dir }, shows_output, .. } = self else {
            return Err(HookError::Missing(injection.fault));
        };
        let hook = file.hook(injection.fault).ok_or(HookError::Missing(injection.fault))?;
        Ok((hook, Invoker { file, injection, dir, shows_output: *shows_output }))
    }
}

/// Waits until an injection with an unknown outcome has taken effect, or can no longer do so. A
/// server may finish a request after its client has gone, and would then undo an earlier heal.
async fn await_arrival(invoker: &Invoker<'_>, hook: &Hook, since: SystemTime) {
    let timeout = invoker.file.timeout(hook);
    let remaining =
        (ARRIVAL_TIMEOUTS * timeout).saturating_sub(since.elapsed().unwrap_or_default());
    let deadline = Deadline::for_attempt(remaining);
    if remaining.is_zero() || invoker.run(&hook.verify, &deadline, drop).await.is_ok() {
        return;
    }
    let (injection, seconds) = (invoker.injection, remaining.as_secs());
    warn!(target: "nemesis", "{injection} may still arrive; waiting up to {seconds} s for it");
    // A broken `verify` must not prolong a fault. The heal that follows reports any error.
    let _ = invoker.run(&hook.heal, &invoker.deadline(hook), drop).await;
    let _ = poll(invoker, &hook.verify, &deadline, Result::is_ok).await;
}

/// Repeats `action` until `is_done` accepts its result or the deadline expires. Returns the result
/// of the last attempt that completed.
async fn poll(
    invoker: &Invoker<'_>,
    action: &Action,
    deadline: &Deadline,
    is_done: fn(&Result<(), ActionError>) -> bool,
) -> Result<(), ActionError> {
    let mut last = invoker.run(action, deadline, drop).await;
    while !is_done(&last) && deadline.expiry().is_none() {
        sleep(VERIFY_INTERVAL).await;
        match invoker.run(action, deadline, drop).await {
            Err(ActionError::Timeout) => break,
            result => last = result,
        }
    }
    last
}

pub(super) fn evidence(details: Value, started_at: Instant) -> Value {
    Evidence { took_ms: Some(millis(started_at.elapsed())), ..Evidence::default() }
        .with_details(details)
}
