//! The thread that executes the open-loop send schedule.
//!
//! The loop is closed only while the run is starting. A cold cluster needs seconds for a request, so
//! sends would pile up until one is overdue, and then fail together, again and again. A producer
//! therefore skips its sends while one has waited for [`STARTING_LATENCY`].

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::in_flight::{Entry, InFlight};
use super::pace::{LATE_NS, Pace};
use super::producer::{Completion, Producer};
use crate::clients::api::{DriverError, ProducerSpec, Queued};
use crate::queue::schedule::PlannedSend;
use crate::shared::stop::Stop;
use crate::shared::values::NextValues;
use crate::workload::context::Context;

/// Minimum sleep. Sends scheduled within this interval go out together, at most this late.
const SLEEP_MIN: Duration = Duration::from_millis(1);
/// Interval between checks for overdue sends.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Minimum time between two replacements after fatal errors, whose cause, such as a denied Produce
/// request, may persist. Meanwhile, the broken client fails sends without a request.
const FATAL_BACKOFF_NS: u64 = 500_000_000;
/// Far above the latency of a cluster that keeps up, and far below the default delivery timeout.
const STARTING_LATENCY: Duration = Duration::from_millis(500);

/// A logical producer, which outlives the clients that it uses.
struct Slot {
    config: ProducerSpec,
    producer: Producer,
    backoff_until_ns: u64,
}

/// Drives all producers of the main workload.
pub(crate) struct Sender {
    context: Context,
    in_flight: Arc<InFlight>,
    values: Arc<NextValues>,
    slots: Vec<Slot>,
    /// A client is replaced when one of its sends has been in flight for this long.
    overdue_after: Duration,
    pace: Pace,
    next_check_ns: u64,
}

impl Sender {
    /// Starts the plan's producers. Fails if the driver rejects the config.
    pub(crate) fn start(context: &Context) -> Result<Self, DriverError> {
        let plan = &context.plan;
        let mut overdue_after = Duration::from_millis(plan.producer.delivery_timeout_ms.into());
        if !plan.producer.is_idempotent() {
            // librdkafka times out non-idempotent sends itself. Allow time for its next queue scan.
            overdue_after += Duration::from_secs(3);
        }
        let mut sender = Self {
            context: context.clone(),
            in_flight: Arc::new(InFlight::new(plan.max_outstanding as usize)),
            values: Arc::clone(&context.values),
            slots: Vec::new(),
            overdue_after,
            pace: Pace::new(plan.send_rate_per_s()),
            next_check_ns: 0,
        };
        for number in 0..plan.producers {
            let client_id = format!("highwater-producer-{number}");
            let config = context.producer_spec(plan.producer.clone(), &client_id);
            let producer = sender.start_producer(&config)?;
            sender.slots.push(Slot { config, producer, backoff_until_ns: 0 });
        }
        Ok(sender)
    }

    fn start_producer(&self, spec: &ProducerSpec) -> Result<Producer, DriverError> {
        let completion = Completion { in_flight: Arc::clone(&self.in_flight), report: None };
        Producer::start(&self.context, spec, self.context.planned_sizing(), completion)
    }

    /// Runs `schedule` until it ends or `stop` is requested, then waits for in-flight sends.
    /// Schedule times are relative to `start_ns` on the run's clock. Returns the number of
    /// abandoned sends, which are recorded as `info`.
    pub(crate) fn run(
        mut self,
        schedule: impl Iterator<Item = PlannedSend>,
        start_ns: u64,
        stop: &Stop,
    ) -> usize {
        let time_limit_ns = self.context.plan.time_limit_ms.saturating_mul(1_000_000);
        for send in schedule {
            let scheduled_ns = start_ns + send.time_ns;
            let now_ns = self.context.journal.now_ns();
            let early = Duration::from_nanos(self.pace.wait_ns(scheduled_ns, now_ns));
            if !self.wait(early, stop) || now_ns - start_ns >= time_limit_ns {
                break;
            }
            if self.skips(send) {
                continue;
            }
            if !self.enter(stop) {
                break;
            }
            self.send(send, scheduled_ns);
        }
        let left = self.in_flight.wait_empty(self.overdue_after);
        // Close the clients concurrently, because each may take 500 ms to purge its queue.
        for slot in self.slots.drain(..) {
            // Called for its side effect: overdue sends are then recorded as timed out.
            slot.producer.is_overdue(self.overdue_after);
            self.context.closing.close(slot.producer);
        }
        self.in_flight.wait_empty(Duration::from_secs(5));
        left
    }

    fn skips(&self, send: PlannedSend) -> bool {
        let is_behind = |slot: &Slot| slot.producer.has_waited(STARTING_LATENCY);
        self.context.writes_paused.load(Relaxed)
            || (self.context.is_starting.load(Relaxed)
                && self.slots.get(send.producer).is_some_and(is_behind))
    }

    /// Sleeps for `early` while checking for overdue clients. Returns false if `stop` was
    /// requested.
    fn wait(&mut self, early: Duration, stop: &Stop) -> bool {
        let until_ns =
            self.context.journal.now_ns() + u64::try_from(early.as_nanos()).unwrap_or(u64::MAX);
        loop {
            self.look_after_clients();
            let left_ns = until_ns.saturating_sub(self.context.journal.now_ns());
            if left_ns == 0 {
                return !stop.is_stopped();
            }
            let sleep = Duration::from_nanos(left_ns).clamp(SLEEP_MIN, CHECK_INTERVAL);
            if stop.wait(sleep) {
                return false;
            }
        }
    }

    /// Acquires an in-flight slot. Returns false if `stop` was requested while waiting.
    fn enter(&mut self, stop: &Stop) -> bool {
        let mut delayed = false;
        loop {
            match self.in_flight.enter() {
                Entry::Full if stop.is_stopped() => return false,
                Entry::Full => delayed = true,
                entry => {
                    if delayed || entry == Entry::Delayed {
                        self.context.journal.live().delayed_sends.fetch_add(1, Relaxed);
                    }
                    return true;
                }
            }
            self.look_after_clients();
        }
    }

    /// Replaces clients that have an overdue send.
    fn look_after_clients(&mut self) {
        let now_ns = self.context.journal.now_ns();
        if now_ns < self.next_check_ns {
            return;
        }
        self.next_check_ns = now_ns + u64::try_from(CHECK_INTERVAL.as_nanos()).unwrap_or(0);
        for number in 0..self.slots.len() {
            if self.slots[number].producer.is_overdue(self.overdue_after) {
                self.replace(number, "a send is overdue");
            }
        }
    }

    fn send(&mut self, send: PlannedSend, scheduled_ns: u64) {
        if self.context.journal.now_ns().saturating_sub(scheduled_ns) > LATE_NS {
            self.context.journal.live().late_sends.fetch_add(1, Relaxed);
        }
        self.values.used(send.key, send.value);
        let Some(slot) = self.slots.get_mut(send.producer) else {
            self.in_flight.leave();
            return;
        };
        let queued = slot.producer.send(send.key, send.value, Some(scheduled_ns));
        if queued == Queued::Broken && self.context.journal.now_ns() >= slot.backoff_until_ns {
            slot.backoff_until_ns = self.context.journal.now_ns() + FATAL_BACKOFF_NS;
            self.replace(send.producer, "it had a fatal error");
        }
    }

    /// Replaces a producer's client. The old client's in-flight sends are recorded as `info` and
    /// are not resent, because the new client has a different producer ID.
    fn replace(&mut self, number: usize, why: &str) {
        let Some(slot) = self.slots.get(number) else {
            return;
        };
        match self.start_producer(&slot.config) {
            Ok(fresh) => {
                tracing::debug!("producer {number}: {why}; its client is replaced");
                let old = std::mem::replace(&mut self.slots[number].producer, fresh);
                self.context.closing.close(old);
            }
            Err(error) => tracing::warn!(
                producer = number,
                why,
                %error,
                "cannot start a producer client to replace this one yet"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicU64};

    use history::{Draft, Record};

    use super::*;
    use crate::queue::clients::QueueClients;
    use crate::shared::plan::QueuePlan;

    #[derive(Default)]
    struct Clock(AtomicU64);

    impl Record for Clock {
        fn record(&self, _: Draft) -> u64 {
            0
        }

        fn now_ns(&self) -> u64 {
            self.0.load(Relaxed)
        }
    }

    #[test]
    fn only_a_producer_that_is_behind_skips_sends_and_only_at_the_start() {
        let (clock, is_starting) = (Arc::new(Clock::default()), Arc::new(AtomicBool::new(true)));
        let clients = QueueClients::new(QueuePlan::default(), "", clock.clone()).unwrap();
        clients.set_starting(Arc::clone(&is_starting));
        let mut sender = Sender::start(&clients.context()).unwrap();
        let sends = [0, 1].map(|producer| PlannedSend { time_ns: 0, producer, key: 0, value: 0 });
        sender.in_flight.enter();
        sender.send(sends[0], 0);
        let skipped_at = |time_ms: u64| {
            clock.0.store(time_ms * 1_000_000, Relaxed);
            sends.map(|send| sender.skips(send))
        };
        assert_eq!(skipped_at(400), [false, false]);
        assert_eq!(skipped_at(600), [true, false]);
        is_starting.store(false, Relaxed);
        assert_eq!(skipped_at(600), [false, false]);
    }
}
