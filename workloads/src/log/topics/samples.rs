//! Samples of Produce and Fetch behaviour after recovery.

use std::time::{Duration, Instant};

use cluster::deadline::Deadline;
use history::observation::{Check, FETCH_WAKEUP_MS, Observed, SAMPLES, Sample};
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;
use wire::records::{NO_SEQUENCE, ProducerId};
use wire::{Connection, TopicPartition, WireError, check_code, requests, versions};

use super::{KEYS, LogTopics, MAX_BYTES, Pending, origin};
use crate::journal::millis;
use crate::protocol::client::{REQUEST_TIMEOUT, connect, request_timeout, send};
use crate::protocol::observe::{Wait, not_ready, omitted};
use crate::protocol::produce::{PartitionBatch, batch_outcomes, now_ms, produce};
use crate::protocol::window::BatchOutcome;

const FETCH_MAX_WAIT_MS: u16 = 3_000;
/// Delay that lets the Fetch reach the broker before the Produce. A client cannot observe when its
/// Fetch starts waiting.
const PRODUCE_DELAY: Duration = Duration::from_millis(100);

impl LogTopics {
    pub(crate) async fn take_samples(&mut self, tp: &TopicPartition, budget: Duration) {
        let mut wait = Wait::new(budget);
        for check in [Check::ResentBatch, Check::FetchWakesUp, Check::AcksZeroDisconnects] {
            let log = self.log(check, tp);
            let mut taken = 0;
            while taken < SAMPLES {
                let result = match check {
                    Check::ResentBatch => self.resend(tp).await,
                    Check::FetchWakesUp => self.produce_during_fetch(tp).await,
                    _ => self.produce_to_non_leader(tp).await,
                };
                match result {
                    Ok(Observed::Skipped(reason)) => {
                        log.skip(&reason);
                        break;
                    }
                    Ok(sample) => {
                        log.record(sample);
                        wait.progress();
                        taken += 1;
                    }
                    Err(error) if wait.retry(&error, &log).await => {
                        self.router.invalidate_leaders();
                    }
                    Err(_) => break,
                }
            }
        }
    }

    /// Resends the last batch, like a producer that missed the response (KIP-98).
    async fn resend(&mut self, tp: &TopicPartition) -> Result<Observed, WireError> {
        // A restarted leader may rebuild its producer state from the remaining log only.
        let last = self.partitions[tp].last_batch.clone().filter(|_| !self.deletion_allowed);
        let Some((request, original_offset)) = last else {
            return Ok(Observed::Skipped("no batch is known to be in the log".to_owned()));
        };
        let (broker, _) = self.router.leader(tp).await?;
        let response =
            self.router.send_to_leader(tp, versions::PRODUCE, &request, REQUEST_TIMEOUT).await?;
        let (offset, error) = match batch_outcomes(&response).remove(&(tp.0.as_str(), tp.1)) {
            Some(BatchOutcome::Acknowledged(offset)) => (offset, None),
            Some(BatchOutcome::OutOfSequence(error)) => (None, Some(error)),
            Some(BatchOutcome::Retry(error)) => return Err(not_ready(&broker, &error)),
            None => return Err(omitted(&tp.0)),
        };
        Ok(Observed::Sample { broker, sample: Sample::Resend { original_offset, offset, error } })
    }

    async fn produce_during_fetch(&mut self, tp: &TopicPartition) -> Result<Observed, WireError> {
        if self.deletion_allowed {
            return Ok(Observed::Skipped("retention may delete any record".to_owned()));
        }
        if self.has_pending_batch(tp) {
            self.write_acknowledged(tp).await?;
        }
        let (broker, _) = self.router.leader(tp).await?;
        let position = [(tp.clone(), self.partitions[tp].end)];
        let request = requests::fetch_from(&position, MAX_BYTES)
            .with_min_bytes(1)
            .with_max_wait_ms(FETCH_MAX_WAIT_MS.into());
        let mut connection = self.router.acquire(&broker).await?;
        let max_wait = Duration::from_millis(FETCH_MAX_WAIT_MS.into());
        let budget = Duration::from_millis(FETCH_WAKEUP_MS);
        let started = Instant::now();
        let fetching = request_timeout(max_wait + REQUEST_TIMEOUT)
            .apply(&broker, connection.send(versions::FETCH, &request));
        let writing = async {
            sleep(PRODUCE_DELAY).await;
            self.write_acknowledged(tp).await.map(|()| Deadline::after(budget))
        };
        let (response, deadline) = tokio::join!(fetching, writing);
        let (response, deadline) = (response?, deadline?);
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        check_code(&broker, partitions.next().ok_or_else(|| omitted(&tp.0))?.error_code)?;
        let delay = deadline.elapsed();
        if delay < budget && started.elapsed() >= max_wait {
            return Err(not_ready(&broker, "Produce took most of the Fetch's max_wait_ms"));
        }
        let sample = Sample::WaitingFetch { delay_ms: millis(delay), expiry: deadline.expiry() };
        Ok(Observed::Sample { broker, sample })
    }

    /// Produces to a non-leader with acks=0 and observes whether it closes the connection, which is
    /// its only way to report the error.
    async fn produce_to_non_leader(&mut self, tp: &TopicPartition) -> Result<Observed, WireError> {
        let (leader, epoch) = self.router.leader(tp).await?;
        let mut others = self.router.addresses();
        others.retain(|address| *address != leader);
        let Some(broker) = others.choose(&mut self.rng).cloned() else {
            return Ok(Observed::Skipped("the cluster has only one broker".to_owned()));
        };
        // Choose an unused key, because the broker would append this tombstone if it had just
        // become leader.
        let record =
            Pending { key: Some(KEYS), sequence: 0, is_tombstone: true, time_ms: now_ms() };
        let records = vec![record.payload(self.verifier.codec, origin(tp))];
        let batch =
            PartitionBatch { topic: &tp.0, partition: tp.1, sequence: NO_SEQUENCE, records };
        let request = produce(ProducerId::NONE, [batch], 0)?.with_acks(0);
        let mut connection = connect(&broker).await?;
        confirm_leader(&mut connection, tp, &leader, epoch).await?;
        // Requests are handled in order, so a response to the next one proves that the broker
        // handled the Produce and kept the connection. The timeout alone proves nothing.
        let result = match send(&mut connection, versions::PRODUCE, &request).await {
            Err(WireError::Deadline { .. }) => {
                confirm_leader(&mut connection, tp, &leader, epoch).await
            }
            Err(error) => Err(error),
            Ok(_) => Err(not_ready(&broker, "unexpected response to a Produce with acks=0")),
        };
        let disconnected = match result {
            Ok(()) => false,
            Err(WireError::Broken { .. }) => true,
            Err(error) => return Err(error),
        };
        Ok(Observed::Sample { broker, sample: Sample::AcksZero { disconnected } })
    }
}

/// Fails unless the connected broker's own metadata has this leader and leader epoch.
async fn confirm_leader(
    connection: &mut Connection,
    tp: &TopicPartition,
    leader: &str,
    epoch: i32,
) -> Result<(), WireError> {
    let request = requests::metadata(&[&tp.0]);
    let response = send(connection, versions::METADATA, &request).await?;
    let mut brokers = response.brokers.iter();
    let leader = brokers.find(|broker| format!("{}:{}", broker.host, broker.port) == leader);
    let agrees = response.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| {
        partition.partition_index == tp.1
            && partition.leader_epoch == epoch
            && leader.is_some_and(|leader| leader.node_id == partition.leader_id)
    });
    if agrees { Ok(()) } else { Err(not_ready(&tp.0, "the brokers disagree on the leader")) }
}
