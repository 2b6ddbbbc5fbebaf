//! The loss of a mirror's source cluster, and a consumer group that fails over to its target.
//!
//! The group commits one second behind the input. Its unread records are those that a wrongly
//! translated offset would skip.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::BackendError;
use history::Key;
use history::application::{ApplicationValue, Translated};
use tokio::time::sleep;
use tracing::{info, warn};

use super::final_reads::retry;
use super::groups::Group;
use super::spec::partitions_of;
use super::tally::Goal;
use super::{Application, Interrupted, Pace};

/// Time for which inputs flow before the kill, so that it meets the mirror's usual lag.
const LEAD_TIME: Duration = Duration::from_secs(5);
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

impl Application {
    pub const fn has_failover(&self) -> bool {
        self.spec.failover.is_some()
    }

    /// Sends inputs while `kill_brokers` runs, records what reaches the target cluster, and stops
    /// the instances. The caller may then restart the brokers.
    ///
    /// # Errors
    /// Fails if an instance cannot be stopped.
    pub async fn fail_over(
        &self,
        kill_brokers: impl Future<Output = ()>,
        interrupted: Interrupted<'_>,
    ) -> Result<(), BackendError> {
        info!("killing the mirror's source cluster");
        let is_killed = AtomicBool::new(false);
        let pace = || if is_killed.load(Ordering::Relaxed) { Pace::Stop } else { Pace::Send };
        let killing = async {
            self.set_observing(true);
            sleep(LEAD_TIME).await;
            kill_brokers.await;
            self.record(ApplicationValue::Disaster);
            self.set_observing(false);
            is_killed.store(true, Ordering::Relaxed);
        };
        tokio::join!(self.send_inputs(&pace), killing);
        let timing = self.wait(Goal::Leftovers, interrupted).await;
        self.record_settled(timing).await;
        self.cluster.stop_instances().await?;
        self.record_translated_offsets().await;
        Ok(())
    }

    fn source_group(&self) -> Option<Group> {
        Some(self.group(&self.bootstrap, self.spec.failover_group()?))
    }

    /// Commits offset 0 of every partition, because a mirror may list the groups only at its start.
    pub(super) async fn create_failover_group(&self) {
        let Some(mut group) = self.source_group() else { return };
        let partitions = partitions_of(&self.spec.input_topics());
        self.tally().failover_offsets = partitions.iter().map(|tp| (tp.clone(), 0)).collect();
        if let Err(error) = group.rewind(partitions, self.spec.patience).await {
            warn!("cannot create the failover group: {error}");
        }
    }

    /// Keeps committing the failover group's offsets, if there is such a group.
    pub(super) async fn commit_failover_offsets(&self) {
        let Some(mut group) = self.source_group() else { return };
        loop {
            let offsets = self.tally().input_ends.clone();
            sleep(COMMIT_INTERVAL).await;
            if offsets.is_empty() || !self.is_observing() {
                continue;
            }
            for (partition, offset) in &offsets {
                let mut tally = self.tally();
                let highest = tally.failover_offsets.entry(partition.clone()).or_default();
                *highest = (*highest).max(*offset);
            }
            // The next commit supersedes one that fails.
            let _ = group.commit(&offsets).await;
        }
    }

    async fn record_translated_offsets(&self) {
        let (spec, bootstrap) = (&self.spec, self.output_bootstrap());
        let topic = spec.outputs.first().and_then(|output| output.topic.as_ref());
        let Some((group, topic)) = spec.failover_group().zip(topic) else { return };
        let fetch = || async move { self.group(bootstrap, group).offsets().await };
        let translated = match retry(fetch).await {
            Ok(offsets) => offsets,
            Err(error) => return warn!("cannot fetch the translated offsets: {error}"),
        };
        let committed = self.tally().failover_offsets.clone();
        for ((input, partition), committed) in committed {
            self.record(ApplicationValue::Translated(Translated {
                group: group.to_owned(),
                input: Key::new(&input, partition).to_string(),
                committed,
                output: Key::new(topic, partition).to_string(),
                offset: translated.get(&(topic.clone(), partition)).copied(),
            }));
        }
    }
}
