//! Exposes losses that the next commit would hide, by sampling the groups' offsets during the run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::probe::committed_offsets;
use history::internal::ObserverEvent;
use history::{CommittedValue, Record};
use tokio::time::sleep;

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
