//! Exposes losses that the next write would hide: samples the groups' offsets during the run, and
//! pauses writes across some faults.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::probe::committed_offsets;
use history::internal::ObserverEvent;
use history::{CommittedValue, Record};
use nemesis::{Step, StepAction};
use tokio::time::{Instant, sleep, sleep_until};
use workloads::QueueClients;

/// Time after a heal for its nodes to return and be sampled.
const PAUSE_AFTER_HEAL_MS: u64 = 1_500;
const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// Records each change of the committed offsets of `groups`, until dropped.
pub(super) async fn sample_offsets(
    cluster: Arc<Cluster>,
    groups: Vec<String>,
    interval: Duration,
    recorder: Arc<dyn Record>,
) {
    let mut last = BTreeMap::new();
    loop {
        sleep(interval.max(MIN_SAMPLE_INTERVAL)).await;
        for group in &groups {
            let asked_ns = recorder.now_ns();
            if let Some(offsets) = committed_offsets(cluster.nodes(), group, cluster.keys()).await
                && last.insert(group, offsets.clone()).as_ref() != Some(&offsets)
            {
                let value = CommittedValue { group: group.clone(), asked_ns, offsets };
                recorder.record(ObserverEvent::Committed(value).into());
            }
        }
    }
}

/// Returns the intervals, in milliseconds, from every second fault until shortly after its heal.
fn pauses(steps: &[Step]) -> Vec<(u64, u64)> {
    let mut starts = BTreeMap::new();
    let mut pauses: Vec<(u64, u64)> = Vec::new();
    for step in steps.iter().filter(|step| step.id % 2 == 0) {
        if step.action != StepAction::Heal {
            starts.insert(step.id, step.at_ms);
        } else if let Some(start) = starts.remove(&step.id)
            && pauses.last().is_none_or(|(_, end)| *end < start)
        {
            pauses.push((start, step.at_ms + PAUSE_AFTER_HEAL_MS));
        }
    }
    pauses
}

/// Pauses the workload's writes across some faults of `steps`, timed from now. Never returns.
pub(super) async fn pause_writes(clients: &QueueClients, steps: &[Step]) -> ! {
    let started_at = Instant::now();
    for (start_ms, end_ms) in pauses(steps) {
        for (at_ms, is_paused) in [(start_ms, true), (end_ms, false)] {
            sleep_until(started_at + Duration::from_millis(at_ms)).await;
            clients.hold_writes(is_paused);
        }
    }
    loop {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_second_fault_pauses_writes_unless_it_overlaps_a_pause() {
        let script = "1s kill n1; 2s kill n2 as a; 3s heal a; 4s kill n2 as b; 5s heal b; \
                      7s kill n2 as c; 8s heal c";
        let steps = nemesis::parse_script(script).unwrap();
        assert_eq!(pauses(&steps), [(2_000, 4_500), (7_000, 9_500)]);
    }
}
