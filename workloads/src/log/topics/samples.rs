//! Samples of Produce and Fetch behaviour after recovery.

use std::time::{Duration, Instant};

use cluster::deadline::Deadline;
use cluster::probe::{
    Dialogue as Connection, METADATA_VERSIONS, ProbeError, fetches, metadata_request,
};
use history::Key;
use history::observation::{Check, FETCH_WAKEUP_MS, Observed, SAMPLES, Sample};
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;

use super::{KEYS, LogTopics, MOST_BYTES};
use crate::journal::millis;
use crate::protocol::brokers::{REQUEST_TIMEOUT, TopicPartition, connect, refused, send, within};
use crate::protocol::lane::Answer;
use crate::protocol::messages::{
    NO_SEQUENCE, PRODUCE, Payload, ProducerId, ToWrite, answers, now_ms, produce, unanswered,
};
use crate::protocol::observe::{Wait, not_ready, omitted};
use crate::protocol::reads::fetch;

const FETCH_MAX_WAIT_MS: u16 = 3_000;
/// Lets the Fetch reach the broker first. A client cannot observe that it is waiting there.
const PRODUCE_DELAY: Duration = Duration::from_millis(100);

impl LogTopics {
    pub(crate) async fn take_samples(&mut self, place: &TopicPartition, budget: Duration) {
        let mut wait = Wait::new(budget);
        for check in [Check::ResentBatch, Check::FetchWakesUp, Check::AcksZeroDisconnects] {
            let log = self.log(check, place);
            let mut taken = 0;
            while taken < SAMPLES {
                let result = match check {
                    Check::ResentBatch => self.resend(place).await,
                    Check::FetchWakesUp => self.produce_during_fetch(place).await,
                    _ => self.produce_to_non_leader(place).await,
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
                    Err(error) if wait.retry(&error, &log).await => self.brokers.forget_leaders(),
                    Err(_) => break,
                }
            }
        }
    }

    /// Resends the last batch, like a producer that missed the response (KIP-98).
    async fn resend(&mut self, place: &TopicPartition) -> Result<Observed, ProbeError> {
        // A restarted leader may rebuild its producer state from the remaining log only.
        let last = self.partitions[place].last_batch.clone().filter(|_| !self.may_go);
        let Some((request, original_offset)) = last else {
            return Ok(Observed::Skipped("no batch is known to be in the log".to_owned()));
        };
        let (broker, _) = self.brokers.leader(place).await?;
        let response = self.brokers.ask_leader(place, PRODUCE, &request, REQUEST_TIMEOUT).await?;
        let (offset, error) = match answers(&response).remove(&(place.0.as_str(), place.1)) {
            Some(Answer::Acknowledged(offset)) => (offset, None),
            Some(Answer::OutOfSequence(error)) => (None, Some(error)),
            Some(Answer::Again(error)) => return Err(not_ready(&broker, &error)),
            None => return Err(omitted(&place.0)),
        };
        Ok(Observed::Sample { broker, sample: Sample::Resend { original_offset, offset, error } })
    }

    async fn produce_during_fetch(
        &mut self,
        place: &TopicPartition,
    ) -> Result<Observed, ProbeError> {
        if self.may_go {
            return Ok(Observed::Skipped("retention may delete any record".to_owned()));
        }
        if self.has_pending_batch(place) {
            self.write_acknowledged(place).await?;
        }
        let (broker, _) = self.brokers.leader(place).await?;
        let position = [(place.clone(), self.partitions[place].end)];
        let request = fetch(&position, (1, FETCH_MAX_WAIT_MS.into()), (MOST_BYTES, MOST_BYTES));
        let mut connection = self.brokers.take(&broker).await?;
        let max_wait = Duration::from_millis(FETCH_MAX_WAIT_MS.into());
        let budget = Duration::from_millis(FETCH_WAKEUP_MS);
        let started = Instant::now();
        let fetching =
            within(max_wait + REQUEST_TIMEOUT, connection.ask(fetches::VERSIONS, &request));
        let writing = async {
            sleep(PRODUCE_DELAY).await;
            self.write_acknowledged(place).await.map(|()| Deadline::after(budget))
        };
        let (response, deadline) = tokio::join!(fetching, writing);
        let (response, deadline) = (response?, deadline?);
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        refused(&broker, partitions.next().ok_or_else(|| omitted(&place.0))?.error_code)?;
        let delay = deadline.elapsed();
        if delay < budget && started.elapsed() >= max_wait {
            return Err(not_ready(&broker, "Produce took most of the Fetch's max_wait_ms"));
        }
        let sample = Sample::WaitingFetch { delay_ms: millis(delay), expiry: deadline.expiry() };
        Ok(Observed::Sample { broker, sample })
    }

    /// With acks=0, closing the connection is the broker's only way to report an error.
    async fn produce_to_non_leader(
        &mut self,
        place: &TopicPartition,
    ) -> Result<Observed, ProbeError> {
        let (leader, epoch) = self.brokers.leader(place).await?;
        let mut others = self.brokers.addresses();
        others.retain(|address| *address != leader);
        let Some(broker) = others.choose(&mut self.rng).cloned() else {
            return Ok(Observed::Skipped("the cluster has only one broker".to_owned()));
        };
        // An unused key, because a newly elected leader would append this tombstone.
        let key = Some(KEYS.to_string().into());
        let records = vec![Payload { key, time_ms: now_ms(), ..Payload::default() }];
        let batch = ToWrite { topic: &place.0, partition: place.1, sequence: NO_SEQUENCE, records };
        let request = unanswered(produce(ProducerId::NONE, [batch], 0)?);
        let mut connection = connect(&broker).await?;
        confirm_leader(&mut connection, place, &leader, epoch).await?;
        // Requests are handled in order, so a response to the next one proves that the broker
        // handled the Produce and kept the connection. The timeout alone proves nothing.
        let result = match send(&mut connection, PRODUCE, &request).await {
            Err(ProbeError::Deadline { .. }) => {
                confirm_leader(&mut connection, place, &leader, epoch).await
            }
            Err(error) => Err(error),
            Ok(_) => Err(not_ready(&broker, "unexpected response to a Produce with acks=0")),
        };
        let disconnected = match result {
            Ok(()) => false,
            Err(ProbeError::Broken { .. }) => true,
            Err(error) => return Err(error),
        };
        Ok(Observed::Sample { broker, sample: Sample::AcksZero { disconnected } })
    }
}

/// Fails unless the connected broker's own metadata has this leader and leader epoch.
async fn confirm_leader(
    connection: &mut Connection,
    place: &TopicPartition,
    leader: &str,
    epoch: i32,
) -> Result<(), ProbeError> {
    let request = metadata_request(&[Key::new(&place.0, place.1)]);
    let response = send(connection, METADATA_VERSIONS, &request).await?;
    let mut brokers = response.brokers.iter();
    let leader = brokers.find(|broker| format!("{}:{}", broker.host, broker.port) == leader);
    let agrees = response.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| {
        partition.partition_index == place.1
            && partition.leader_epoch == epoch
            && leader.is_some_and(|leader| leader.node_id == partition.leader_id)
    });
    if agrees { Ok(()) } else { Err(not_ready(&place.0, "the brokers disagree on the leader")) }
}
