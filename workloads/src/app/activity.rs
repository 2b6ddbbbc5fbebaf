//! Decides when an application works again after a fault, so that the next one can start.
//!
//! It works once each input partition that has ever had an output has a new one. A single output
//! would not do: during a rebalance, or while a dead member's session lasts, only some partitions
//! are processed. If the outputs have no ids, any one suffices.
//!
//! A steered run also slows the inputs while the application is far behind. Its episodes stop the
//! application for much of the time, and a slow one would need minutes to catch up at the end.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use history::application::ApplicationValue;
use history::risky_state::RiskyState;
use tokio::time::{Instant, sleep};

use super::Application;

/// An output that is read within this time may have been written before the fault ended.
const READ_DELAY: Duration = Duration::from_millis(1_500);
/// After this time any output suffices, because a partition may rarely yield one.
const PARTITION_TIMEOUT: Duration = Duration::from_secs(10);
/// The backlog, in seconds of input, above which inputs are sent for only a part of each second.
const MAX_BACKLOG_S: u64 = 6;
const THROTTLED_MS_PER_S: u32 = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct Activity {
    is_steered: bool,
    /// The partition of each input, and its number there.
    inputs: HashMap<String, (String, u64)>,
    /// The number of inputs of each partition, and the highest number with an output.
    sent: BTreeMap<String, u64>,
    delivered: BTreeMap<String, u64>,
    /// When the last output of each input partition was read.
    outputs: BTreeMap<String, Instant>,
    last_output: Option<Instant>,
}

impl Activity {
    pub(super) fn observe(&mut self, value: &ApplicationValue, now: Instant) {
        match value {
            ApplicationValue::Sending { id, partition, .. } => {
                let sent = self.sent.entry(partition.clone()).or_default();
                *sent += 1;
                self.inputs.insert(id.clone(), (partition.clone(), *sent));
            }
            ApplicationValue::Records { is_final: false, records, .. } => {
                self.last_output = Some(now);
                let known = records.iter().filter_map(|(_, id)| self.inputs.get(id.as_ref()?));
                for (partition, number) in known {
                    self.outputs.insert(partition.clone(), now);
                    let highest = self.delivered.entry(partition.clone()).or_default();
                    *highest = (*highest).max(*number);
                }
            }
            ApplicationValue::Steered { .. } => self.is_steered = true,
            _ => {}
        }
    }

    /// Counts the inputs after the last delivered one. An application that `may_filter` need not be
    /// behind on a partition without any output.
    fn backlog(&self, may_filter: bool) -> u64 {
        let delivered = |name| self.delivered.get(name).copied().or((!may_filter).then_some(0));
        self.sent.iter().filter_map(|(name, sent)| Some(sent - delivered(name)?)).sum()
    }

    fn has_worked_since(&self, start: Instant) -> bool {
        let mut times = self.outputs.values().copied().map(Some).chain([self.last_output]);
        times.all(|time| time >= Some(start + READ_DELAY))
            || self.last_output >= Some(start + PARTITION_TIMEOUT)
    }
}

impl Application {
    /// Waits, without a timeout, until the application delivers new outputs.
    pub async fn await_outputs(&self) {
        let start = Instant::now();
        while !self.activity().has_worked_since(start) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns true if the inputs that are due after `elapsed` must be skipped.
    pub(crate) fn is_throttled(&self, elapsed: Duration) -> bool {
        let rate: u64 = self.spec.inputs.iter().map(|input| u64::from(input.rate_per_s)).sum();
        let activity = self.activity();
        activity.is_steered
            && elapsed.subsec_millis() >= THROTTLED_MS_PER_S
            && activity.backlog(self.spec.has_reference()) > MAX_BACKLOG_S * rate
    }

    /// Records the risky states that the run has to reach.
    pub fn record_aims(&self, aims: &BTreeSet<RiskyState>) {
        self.record(ApplicationValue::Steered {
            aims: aims.iter().map(ToString::to_string).collect(),
        });
    }

    pub(super) fn activity(&self) -> MutexGuard<'_, Activity> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use history::application::Location;

    use super::*;

    #[test]
    fn partition_without_any_output_is_a_backlog_unless_it_may_be_filtered() {
        let mut activity = Activity::default();
        activity.sent.extend([("a".to_owned(), 5), ("b".to_owned(), 7)]);
        activity.delivered.insert("a".to_owned(), 3);
        assert_eq!((activity.backlog(false), activity.backlog(true)), (9, 2));
    }

    #[test]
    fn application_works_once_every_productive_partition_has_a_new_output() {
        let works = |outputs: &[(&str, u64)]| {
            let (start, mut activity) = (Instant::now(), Activity::default());
            for name in ["a", "b"] {
                let [id, key, partition] = [name; 3].map(str::to_owned);
                activity.observe(&ApplicationValue::Sending { id, key, partition }, start);
            }
            for (id, seconds) in outputs {
                let (location, records) = (Location::Store, vec![(0, Some((*id).to_owned()))]);
                let value = ApplicationValue::Records { location, is_final: false, records };
                activity.observe(&value, start + Duration::from_secs(*seconds));
            }
            activity.has_worked_since(start)
        };
        assert!(!works(&[]) && !works(&[("a", 1)]) && !works(&[("b", 0), ("a", 2)]));
        assert!(works(&[("a", 2)]) && works(&[("b", 0), ("a", 2), ("b", 3)]));
        assert!(works(&[("b", 0), ("a", 10)]) && works(&[("unknown", 2)]));
    }
}
