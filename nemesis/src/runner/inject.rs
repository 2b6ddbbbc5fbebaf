//! Chooses the targets of a fault, and injects it.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::NodeName;
use cluster::probe::{CoordinatorKind, coordinator};
use history::NodeEvent;
use history::fault::FaultValue;
use rand::SeedableRng;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;
use tracing::info;

use super::NemesisRunner;
use super::active::ActiveFault;
use super::progress::summary;
use crate::external::hooks::Hooked;
use crate::fault::outcome::{Outcome, Status};
use crate::fault::spec::Sampler;
use crate::fault::{Context, Fault};
use crate::faults::FaultKind;
use crate::nodes::selector::Names;
use crate::nodes::situation::Situation;
use crate::nodes::target::{LocatedTarget, NodeTarget};
use crate::program::fault_step::FaultStep;
use crate::program::step::{Action, Injection};

/// A way to terminate several nodes at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// SIGKILL.
    Kill,
    /// Controlled shutdown with SIGTERM.
    Stop,
}

impl Ending {
    const fn fault(self) -> FaultKind {
        match self {
            Self::Kill => FaultKind::KILL,
            Self::Stop => FaultKind::STOP,
        }
    }
}

impl NemesisRunner {
    /// Terminates all nodes at once and restarts them, so that only on-disk state survives.
    pub async fn restart_all(&mut self, by: Ending) {
        let every = self.cluster.nodes().iter().map(|node| node.name).collect();
        self.end(every, by).await;
        self.start_ended().await;
    }

    /// Terminates `nodes` at the same time.
    pub async fn end(&mut self, nodes: BTreeSet<NodeName>, by: Ending) {
        let fault = by.fault();
        let target = Some(NodeTarget::Nodes(nodes));
        let injection = Injection { fault, shape: None, target, prefers_logger: false, seed: 0 };
        let id = self.unlisted_id();
        self.ended = Some(id);
        self.inject(id, &injection, None).await;
    }

    /// Restarts the nodes terminated by the last call to [`Self::end`].
    pub async fn start_ended(&mut self) {
        if let Some(id) = self.ended.take() {
            self.heal(id).await;
        }
    }

    fn unlisted_id(&self) -> u64 {
        self.next_unlisted_id.replace(self.next_unlisted_id.get() + 1)
    }

    /// Injects `step` as fault `id`. `request` is the step's source text, and `seed` seeds its random
    /// choices.
    ///
    /// # Errors
    /// Fails without injecting anything if the targets cannot be resolved in `situation`.
    pub async fn inject_step(
        &self,
        id: u64,
        request: &str,
        step: &FaultStep,
        seed: u64,
        (situation, names): (&Situation, &Names),
    ) -> Result<Outcome, String> {
        let fault = step.fault(id, seed, situation, names)?;
        Ok(self.execute_step(id, request, step, Ok(fault), None).await)
    }

    /// Injects the `fault` of `step`, or records why there is none. `timeout` overrides the step
    /// timeout.
    pub(crate) async fn execute_step(
        &self,
        id: u64,
        request: &str,
        step: &FaultStep,
        fault: Result<Box<dyn Fault>, String>,
        timeout: Option<Duration>,
    ) -> Outcome {
        if fault.is_ok() {
            self.by_label.borrow_mut().insert(step.label().to_owned(), id);
        }
        self.execute(id, step.kind(), request, origin_of(request), fault, timeout).await
    }

    /// Injects a step of an upgrade, waits for its background work unless `ended` resolves first,
    /// and heals it. Returns the outcomes of the injection and the heal.
    pub(crate) async fn complete(
        &self,
        request: &str,
        step: &FaultStep,
        ended: impl Future<Output = ()>,
    ) -> Result<(Outcome, Option<Outcome>), String> {
        let id = self.unlisted_id();
        let fault = step.fault(id, 0, &self.situation().await, &Names::new())?;
        let timeout = Some(self.context.recovery_timeout);
        let injected =
            self.execute(id, step.kind(), request, origin_of(request), Ok(fault), timeout).await;
        let Some(mut open) = self.open.borrow_mut().remove(&id) else {
            return Ok((injected, None));
        };
        tokio::select! {
            () = open.fault.completion() => {}
            () = ended => {}
        }
        self.open.borrow_mut().insert(id, open);
        Ok((injected, self.heal(id).await))
    }

    /// Chooses the nodes and parameters of `injection`, and injects it as fault `id`. `trigger` is
    /// the event that started it.
    pub(crate) async fn inject(
        &self,
        id: u64,
        injection: &Injection,
        trigger: Option<(NodeName, NodeEvent)>,
    ) -> Outcome {
        let Injection { fault: kind, shape, prefers_logger, seed, .. } = *injection;
        let target = match trigger {
            Some((node, _)) if prefers_logger => Some(NodeTarget::Nodes([node].into())),
            _ => injection.target.clone(),
        };
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut situation = self.situation().await;
        // Chance picks no partition of an application: `add-partitions`, for one, would move its keys.
        if !matches!(target, Some(NodeTarget::Leader(Some(_)) | NodeTarget::Followers(Some(_)))) {
            situation.keys.retain(|key, _| !self.cluster.application_keys().contains(key));
        }
        let situation = &situation;
        let nodes = &self.locate(target.as_ref(), rng).await;
        let auxiliary = &self.auxiliary();
        let located = LocatedTarget { target: target.as_ref(), nodes, auxiliary };
        let ids = self.coordinated.get(&CoordinatorKind::Transaction);
        let has_transactions = ids.is_some_and(|ids| !ids.is_empty());
        let sampler = Sampler { target: located, shape, situation, has_transactions, rng };
        let fault = sampler.build(kind.spec(), id);
        // A replay needs the seed of a fault whose events lack its parameters.
        let resolved = Injection { target: target.clone(), prefers_logger: false, ..*injection };
        let origin = FaultValue {
            step: Some(Action::Inject(resolved).to_string()),
            target: target.as_ref().map(ToString::to_string),
            partition: shape.as_ref().map(ToString::to_string),
            trigger: trigger.map(|(node, event)| format!("{event} on {node}")),
            ..FaultValue::default()
        };
        let words = match origin.partition.as_ref().or(origin.target.as_ref()) {
            Some(word) => format!("{kind} {word}"),
            None => kind.to_string(),
        };
        self.execute(id, kind, &words, origin, fault, None).await
    }

    /// Chooses the nodes of a coordinator or zone target.
    async fn locate(&self, target: Option<&NodeTarget>, rng: &mut ChaCha8Rng) -> Vec<NodeName> {
        match target {
            Some(NodeTarget::Coordinator(kind)) => {
                let id = self.coordinated.get(kind).and_then(|ids| ids.choose(rng));
                let Some(id) = id else { return Vec::new() };
                coordinator(self.cluster.nodes(), *kind, id).await.into_iter().collect()
            }
            Some(NodeTarget::Zone) => self.zones.choose(rng).cloned().unwrap_or_default(),
            _ => Vec::new(),
        }
    }

    /// Records the attempt, injects the fault and records the outcome.
    async fn execute(
        &self,
        id: u64,
        kind: FaultKind,
        words: &str,
        origin: FaultValue,
        fault: Result<Box<dyn Fault>, String>,
        timeout: Option<Duration>,
    ) -> Outcome {
        let name = kind.spec().name;
        let fault = fault.map(|fault| match &self.hooks {
            Some(hooks) => Box::new(Hooked::new(hooks, id, kind, &*fault)),
            None => fault,
        });
        let affected = FaultValue {
            effects: Some(kind.spec().effects.to_vec()),
            targets: fault.as_ref().map_or_default(|fault| fault.targets()),
            ..FaultValue::default()
        };
        let FaultValue { effects, targets, .. } = affected.clone();
        let summary = summary(kind, &targets);
        self.note_request(name, id, FaultValue { effects, targets, ..origin });
        let outcome = match fault {
            Ok(mut fault) => {
                let step_timeout = timeout.or(self.context.step_timeout);
                fault.configure(&Context { step_timeout, ..self.context.clone() });
                // The cluster reacts to a graceful shutdown long before that has an outcome.
                if kind == FaultKind::STOP && self.episode.borrow().is_none() {
                    info!(target: "nemesis", "requested: {summary}");
                }
                let outcome = fault.inject(&self.cluster).await;
                if outcome.status != Status::Skipped {
                    if let Some(episode) = &mut *self.episode.borrow_mut() {
                        episode.add_fault(kind, &affected.targets);
                    }
                    let text = describe(words, &affected);
                    self.active.lock().insert(id, (text.clone(), summary.clone()));
                    self.open.borrow_mut().insert(id, ActiveFault { kind, text, fault });
                }
                outcome
            }
            Err(why) => Outcome::skipped(why),
        };
        self.note_outcome(name, id, &outcome, &affected, &summary);
        outcome
    }
}

fn origin_of(step: &str) -> FaultValue {
    FaultValue { step: Some(step.to_owned()), ..FaultValue::default() }
}

/// Describes a fault as it was requested, for its heal event, such as `kill leader: n2`.
fn describe(words: &str, affected: &FaultValue) -> String {
    match affected.targets.nodes.as_deref() {
        None | Some([]) => words.to_owned(),
        Some(names) => format!("{words}: {}", names.join(" ")),
    }
}
