//! Measures raw Fetch throughput. Records are not decoded, so the client is not the bottleneck.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::probe::{Dialogue as Connection, ProbeError, fetches};
use history::Key;
use tokio::task::JoinSet;
use tokio::time::timeout;
use workloads::protocol::brokers::{Brokers, TopicPartition, refused};
use workloads::protocol::reads::{fetch as request, offset_behind};
use workloads::rng;

use super::read_back::{Consumed, ReadBack};
use super::{BenchError, BenchTopic};

/// Kafka's defaults for `max.partition.fetch.bytes` and `fetch.max.bytes`.
const MOST_BYTES: (i32, i32) = (1 << 20, 50 << 20);
/// The Fetch request's `min_bytes` and `max_wait_ms`.
const WAITS: (i32, i32) = (1, 10);

/// Fetches all of `topic` from all leaders concurrently, repeating until enough time has been
/// measured.
///
/// # Errors
/// [`BenchError::Cluster`] if a partition has no leader or cannot be read, a pass times out, or
/// records are missing.
pub async fn fetch(topic: BenchTopic, how: ReadBack) -> Result<Consumed, BenchError> {
    let begun = Instant::now();
    let mut readers = readers(&topic).await?;
    let mut all = Consumed::default();
    loop {
        let pass =
            timeout(how.limit, read_once(&mut readers)).await.map_err(|_| late(how.limit))?;
        if how.is_enough_with(&mut all, pass?, begun)? {
            return Ok(all);
        }
    }
}

fn late(limit: Duration) -> BenchError {
    BenchError::Cluster(format!("the end was not reached within {} s", limit.as_secs()))
}

/// A connection to a broker, and the partitions that it leads.
struct Reader {
    connection: Connection,
    leads: Vec<TopicPartition>,
}

/// Connects to each broker that leads a partition of `topic`.
async fn readers(topic: &BenchTopic) -> Result<Vec<Reader>, ProbeError> {
    let keys: Vec<Key> = (0..topic.partitions).map(|n| Key::new(&topic.name, n)).collect();
    // The seed only selects the broker for the Metadata request.
    let rng = rng::stream(0, "bench/fetch");
    let mut brokers = Brokers::new(Arc::from(topic.bootstrap.as_str()), &keys, rng);
    let mut led: BTreeMap<String, Vec<TopicPartition>> = BTreeMap::new();
    for (place, leader) in brokers.leaders().await? {
        led.entry(leader.clone()).or_default().push(place.clone());
    }
    let known: usize = led.values().map(Vec::len).sum();
    if known < keys.len() {
        let reason = format!("only {known} of {} partitions have a leader", keys.len());
        return Err(ProbeError::Refused { address: topic.name.clone(), reason });
    }
    let mut readers = Vec::new();
    for (address, leads) in led {
        readers.push(Reader { connection: Connection::open_at(address).await?, leads });
    }
    Ok(readers)
}

/// Runs all readers concurrently. The slowest determines the duration of the pass.
async fn read_once(readers: &mut Vec<Reader>) -> Result<Consumed, ProbeError> {
    let begun = Instant::now();
    let mut at_work: JoinSet<_> = readers.drain(..).map(Reader::read).collect();
    let mut pass = Consumed { passes: 1, ..Consumed::default() };
    while let Some(ended) = at_work.join_next().await {
        let ended = ended.map_err(|error| ProbeError::Refused {
            address: "a reader".to_owned(),
            reason: error.to_string(),
        })?;
        let (reader, records) = ended?;
        readers.push(reader);
        pass.records += records;
    }
    pass.took = begun.elapsed();
    Ok(pass)
}

impl Reader {
    /// Fetches each partition up to its high watermark and counts the records.
    async fn read(mut self) -> Result<(Self, u64), ProbeError> {
        let mut positions: Vec<(TopicPartition, i64)> =
            self.leads.iter().map(|place| (place.clone(), 0)).collect();
        let mut records = 0;
        while !positions.is_empty() {
            let asked = request(&positions, WAITS, MOST_BYTES);
            let answer = self.connection.ask(fetches::VERSIONS, &asked).await?;
            for topic in &answer.responses {
                for data in &topic.partitions {
                    let name = topic.topic.0.as_str();
                    refused(&format!("{name}-{}", data.partition_index), data.error_code)?;
                    let is_it = |(place, _): &(TopicPartition, i64)| {
                        place.0 == name && place.1 == data.partition_index
                    };
                    let Some(at) = positions.iter().position(is_it) else { continue };
                    let served = data.records.clone().unwrap_or_default();
                    let next = offset_behind(served, positions[at].1);
                    records += u64::try_from(next - positions[at].1).unwrap_or(0);
                    positions[at].1 = next;
                    if next >= data.high_watermark {
                        positions.swap_remove(at);
                    }
                }
            }
        }
        Ok((self, records))
    }
}
