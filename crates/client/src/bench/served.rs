//! Measures raw Fetch throughput. Records are not decoded, so the client is not the bottleneck.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use history::Key;
use tokio::task::JoinSet;
use tokio::time::timeout;
use wire::records::next_offset;
use wire::{
    Connection, Router, Timeout, TopicPartition, WireError, check_code, requests, versions,
};
use workloads::rng;

use super::read_back::{Consumed, ReadBack};
use super::{BenchError, BenchTopic};

/// Kafka's default `max.partition.fetch.bytes`.
const PARTITION_MAX_BYTES: i32 = 1 << 20;
/// Kafka's default `fetch.max.bytes`.
const MAX_BYTES: i32 = 50 << 20;
const MAX_WAIT_MS: i32 = 10;
const METADATA_TIMEOUT: Timeout = Timeout::wall_clock(Duration::from_secs(6));

/// Fetches all of `topic` from all leaders concurrently, repeating until enough time has been
/// measured.
///
/// # Errors
/// [`BenchError::Cluster`] if a partition has no leader or cannot be read, a pass times out, or
/// records are missing.
pub async fn fetch(topic: BenchTopic, options: ReadBack) -> Result<Consumed, BenchError> {
    let started = Instant::now();
    let mut readers = readers(&topic).await?;
    let mut all = Consumed::default();
    loop {
        let pass = timeout(options.limit, read_once(&mut readers))
            .await
            .map_err(|_| timed_out(options.limit))?;
        if options.is_enough_with(&mut all, pass?, started)? {
            return Ok(all);
        }
    }
}

fn timed_out(limit: Duration) -> BenchError {
    BenchError::Cluster(format!(
        "Fetch did not reach the high watermark within {} s",
        limit.as_secs()
    ))
}

/// A connection to a broker, and the partitions that it leads.
struct Reader {
    connection: Connection,
    leads: Vec<TopicPartition>,
}

/// Connects to each broker that leads a partition of `topic`.
async fn readers(topic: &BenchTopic) -> Result<Vec<Reader>, WireError> {
    let partitions: Vec<Key> = (0..topic.partitions).map(|n| Key::new(&topic.name, n)).collect();
    // The seed only selects the broker for the Metadata request.
    let rng = rng::stream(0, "bench/fetch");
    let mut router = Router::new(&topic.bootstrap, &[&topic.name], rng, METADATA_TIMEOUT);
    let mut led: BTreeMap<String, Vec<TopicPartition>> = BTreeMap::new();
    for (tp, leader) in router.leaders().await? {
        led.entry(leader.clone()).or_default().push(tp.clone());
    }
    let known: usize = led.values().map(Vec::len).sum();
    if known < partitions.len() {
        let reason = format!("only {known} of {} partitions have a leader", partitions.len());
        return Err(WireError::Refused { address: topic.name.clone(), reason });
    }
    let mut readers = Vec::new();
    for (address, leads) in led {
        readers.push(Reader { connection: Connection::open(&address).await?, leads });
    }
    Ok(readers)
}

/// Runs all readers concurrently. The slowest determines the duration of the pass.
async fn read_once(readers: &mut Vec<Reader>) -> Result<Consumed, WireError> {
    let started = Instant::now();
    let mut tasks: JoinSet<_> = readers.drain(..).map(Reader::read).collect();
    let mut pass = Consumed { passes: 1, ..Consumed::default() };
    while let Some(result) = tasks.join_next().await {
        let result = result.map_err(|error| WireError::Refused {
            address: "fetch task".to_owned(),
            reason: error.to_string(),
        })?;
        let (reader, records) = result?;
        readers.push(reader);
        pass.records += records;
    }
    pass.took = started.elapsed();
    Ok(pass)
}

impl Reader {
    /// Fetches each partition up to its high watermark and counts the records.
    async fn read(mut self) -> Result<(Self, u64), WireError> {
        let mut positions: Vec<(TopicPartition, i64)> =
            self.leads.iter().map(|tp| (tp.clone(), 0)).collect();
        let mut records = 0;
        while !positions.is_empty() {
            let request = requests::fetch_from(&positions, PARTITION_MAX_BYTES)
                .with_max_bytes(MAX_BYTES)
                .with_min_bytes(1)
                .with_max_wait_ms(MAX_WAIT_MS);
            let response = self.connection.send(versions::FETCH, &request).await?;
            for topic in &response.responses {
                for data in &topic.partitions {
                    let name = topic.topic.0.as_str();
                    check_code(&format!("{name}-{}", data.partition_index), data.error_code)?;
                    let is_same = |(tp, _): &(TopicPartition, i64)| {
                        tp.0 == name && tp.1 == data.partition_index
                    };
                    let Some(at) = positions.iter().position(is_same) else { continue };
                    let served = data.records.clone().unwrap_or_default();
                    let next = next_offset(served, positions[at].1);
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
