//! The builder of every episode that is a sequence of steps.
//!
//! A family of recipes names the builder with its own configuration and state, and adds the methods
//! that only it needs. The stages of a round have concurrent tracks, and contain such episodes.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use crate::nodes::selector::Selector;
use crate::program::condition::Condition;
use crate::program::fault_step::FaultStep;
use crate::program::step::{Action, Step};

/// Time allowed for a node to start and catch up.
pub(super) const RESTART_MS: u64 = 30_000;

pub(super) struct Builder<'a, Config, State> {
    /// The properties of the run.
    pub(super) config: &'a Config,
    pub(super) rng: &'a mut ChaCha8Rng,
    /// The roles of the episode, and whatever else its recipes remember.
    pub(super) state: State,
    pub(super) steps: Vec<Step>,
    /// The highest ID of a fault in the program so far.
    pub(super) last_id: u64,
}

impl<'a, Config, State> Builder<'a, Config, State> {
    pub(super) const fn new(config: &'a Config, rng: &'a mut ChaCha8Rng, state: State) -> Self {
        Self { config, rng, state, steps: Vec::new(), last_id: 0 }
    }

    pub(super) fn push(&mut self, action: Action) {
        self.steps.push(action.into());
    }

    /// Adds a step whose failure does not end the run.
    pub(super) fn attempt(&mut self, action: Action) {
        self.steps.push(action.may_fail());
    }

    /// Makes the last step run only if the one before it has succeeded.
    pub(super) fn chain(&mut self) {
        if let Some(step) = self.steps.last_mut() {
            step.follows = true;
        }
    }

    pub(super) fn then(&mut self, action: Action) {
        self.push(action);
        self.chain();
    }

    pub(super) fn then_attempt(&mut self, action: Action) {
        self.attempt(action);
        self.chain();
    }

    pub(super) fn try_await(&mut self, condition: Condition, limit_ms: u64) {
        self.attempt(Action::Await(condition, Duration::from_millis(limit_ms)));
    }

    pub(super) fn then_await(&mut self, condition: Condition, limit_ms: u64) {
        self.try_await(condition, limit_ms);
        self.chain();
    }

    pub(super) fn then_expect(&mut self, condition: Condition, limit_ms: u64) {
        self.then(Action::Expect(condition, Duration::from_millis(limit_ms)));
    }

    pub(super) fn sleep(&mut self, time: Duration) {
        self.push(Action::Wait(time));
    }

    pub(super) fn sleep_ms(&mut self, time_ms: u64) {
        self.sleep(Duration::from_millis(time_ms));
    }

    pub(super) fn then_sleep_ms(&mut self, time_ms: u64) {
        self.sleep_ms(time_ms);
        self.chain();
    }

    pub(super) fn bind(&mut self, names: &[&str], nodes: Selector) {
        self.attempt(Action::Let(names.iter().map(|&name| name.to_owned()).collect(), vec![nodes]));
    }

    /// Adds a fault, and returns the ID by which it is healed.
    pub(super) fn add_fault(&mut self, fault: FaultStep) -> u64 {
        self.last_id += 1;
        self.steps.push(Step { id: Some(self.last_id), ..Action::FaultStep(fault).may_fail() });
        self.last_id
    }

    /// Heals all faults, waits until `is_ready`, and expects recovery within `limit`. Writes pause for
    /// the recovery, since they could mask a stuck state, but not while a node is still starting.
    pub(super) fn heal_and_recover(&mut self, is_ready: Condition, limit: Duration) {
        self.push(Action::HealAll);
        self.try_await(is_ready, RESTART_MS);
        self.push(Action::Writes(false));
        self.push(Action::ExpectRecovery(limit));
        self.push(Action::Writes(true));
    }
}
