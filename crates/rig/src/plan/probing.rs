//! Replica probes: their part of the plan and their history events.

use std::time::Duration;

use cluster::NodeSpec;
use cluster::probe::Replica;
use history::ObserverEvent;
use history::{Draft, ProbeValue};
use serde::{Deserialize, Serialize};

/// The probe timing of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probing {
    /// Mean interval between probes of a node. 0 disables probing.
    #[serde(rename = "probe_interval_ms")]
    pub interval_ms: u64,
    /// Maximum deviation from the mean interval.
    #[serde(rename = "probe_jitter_percent")]
    pub jitter_percent: u8,
}

impl Probing {
    /// Returns a jittered interval, given a random `chance` between 0 and 1.
    pub(crate) fn next(&self, chance: f64) -> Duration {
        let jitter = f64::from(self.jitter_percent) / 100.0;
        Duration::from_millis(self.interval_ms).mul_f64(1.0 - jitter + 2.0 * jitter * chance)
    }
}

/// Converts a replica's reported state to a `probe` event. `asked_ns` is the time of the request.
pub(crate) fn seen(node: &NodeSpec, asked_ns: u64, replica: Replica) -> Draft {
    let value = ProbeValue {
        node: node.name.to_string(),
        id: i32::try_from(node.name.id()).unwrap_or(i32::MAX),
        key: replica.key,
        topic_id: replica.topic_id,
        asked_ns,
        leads: replica.role == "leader",
        state: replica.state,
        epochs: replica.epochs.iter().map(|epoch| (epoch.epoch, epoch.start)).collect(),
    };
    ObserverEvent::Probe(value).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_stay_within_the_jitter() {
        let probing = Probing { interval_ms: 1_000, jitter_percent: 20 };
        let ms = |chance| probing.next(chance).as_millis();
        assert_eq!((ms(0.0), ms(0.5), ms(1.0)), (800, 1_000, 1_200));
        let steady = Probing { jitter_percent: 0, ..probing };
        assert_eq!(steady.next(0.9), Duration::from_secs(1));
    }
}
