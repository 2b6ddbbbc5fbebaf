//! Replica probes: their part of the plan and their history events.
//!
//! A leader epoch cache grows with every election. A probe therefore has only its latest entries, and
//! the earlier ones from the first difference to the replica's previous probe. Each entry is recorded
//! whenever it or its neighbor changes, and each probe is true without the others.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use cluster::probe::Replica;
use cluster::{NodeName, NodeSpec};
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

/// The number of leader epochs that a probe has even if they have not changed.
const LATEST_EPOCHS: usize = 16;

type Epochs = Vec<(i32, i64)>;

/// Converts the reported states of replicas to the `probe` events of one history.
#[derive(Default)]
pub(crate) struct ProbeEvents {
    /// The last cache of each replica, if it exceeded [`LATEST_EPOCHS`].
    long_caches: Mutex<BTreeMap<(NodeName, String), Epochs>>,
}

impl ProbeEvents {
    /// `asked_ns` is the time of the request.
    pub(crate) fn event(&self, node: &NodeSpec, asked_ns: u64, replica: Replica) -> Draft {
        let mut epochs: Epochs = replica.epochs.iter().map(|it| (it.epoch, it.start)).collect();
        if epochs.len() > LATEST_EPOCHS {
            let mut caches = self.long_caches.lock().unwrap_or_else(PoisonError::into_inner);
            let previous = caches.insert((node.name, replica.key.clone()), epochs.clone());
            epochs.drain(..omitted(&previous.unwrap_or_default(), &epochs));
        }
        let value = ProbeValue {
            node: node.name.to_string(),
            id: i32::try_from(node.name.id()).unwrap_or(i32::MAX),
            key: replica.key,
            topic_id: replica.topic_id,
            asked_ns,
            leads: replica.role == "leader",
            state: replica.state,
            epochs,
        };
        ObserverEvent::Probe(value).into()
    }
}

/// Returns the number of entries at the start of the cache `current` that its probe omits.
fn omitted(previous: &[(i32, i64)], current: &[(i32, i64)]) -> usize {
    // Retention removes entries from the start.
    let kept = previous.iter().skip_while(|it| current.first().is_some_and(|first| it.0 < first.0));
    let same = kept.zip(current).take_while(|(one, other)| one == other).count();
    same.saturating_sub(1).min(current.len().saturating_sub(LATEST_EPOCHS))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use cluster::Role;
    use serde_json::json;

    use super::*;

    fn cache(epochs: impl IntoIterator<Item = i32>) -> Epochs {
        epochs.into_iter().map(|epoch| (epoch, i64::from(epoch) * 10)).collect()
    }

    #[test]
    fn probe_has_the_latest_epochs_and_any_change_with_its_predecessor() {
        let mut moved = cache(0..50);
        moved[20].1 += 1;
        for (current, first) in [
            (cache(0..50), 34),
            (cache(0..51), 35),
            (cache(0..40), 24),
            (cache(10..50), 34),
            (cache(0..90), 49),
            (cache((0..20).chain(21..50)), 19),
            (moved, 19),
        ] {
            assert_eq!(current[omitted(&cache(0..50), &current)].0, first, "{current:?}");
        }
        assert_eq!(omitted(&[], &cache(0..50)), 0);
    }

    #[test]
    fn size_of_a_probe_does_not_grow_with_leader_changes() {
        let node = NodeSpec::new(NodeName::new(1), Role::Combined, Ipv4Addr::LOCALHOST, "".into());
        let (events, mut epochs) = (ProbeEvents::default(), Vec::new());
        let sizes: Vec<_> = (100..400)
            .map(|epoch| {
                epochs.push(json!({ "epoch": epoch, "start": epoch }));
                let replica = json!({
                    "key": "t-0", "topic_id": "", "role": "leader", "leader_epoch": epoch,
                    "partition_epoch": epoch, "isr": [1], "high_watermark": epoch,
                    "log_end": epoch, "log_start": 0, "epochs": epochs,
                });
                let event = events.event(&node, 0, serde_json::from_value(replica).unwrap());
                serde_json::to_vec(&event.value).unwrap().len()
            })
            .collect();
        assert_eq!(sizes.last(), Some(&sizes[2 * LATEST_EPOCHS]));
    }

    #[test]
    fn intervals_stay_within_the_jitter() {
        let probing = Probing { interval_ms: 1_000, jitter_percent: 20 };
        let ms = |chance| probing.next(chance).as_millis();
        assert_eq!((ms(0.0), ms(0.5), ms(1.0)), (800, 1_000, 1_200));
        let steady = Probing { jitter_percent: 0, ..probing };
        assert_eq!(steady.next(0.9), Duration::from_secs(1));
    }
}
