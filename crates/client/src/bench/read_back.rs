//! Measures consumer throughput by reading a whole topic.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::KafkaError;
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use workloads::Stop;
use workloads::driver::librdkafka::logs;
use workloads::driver::librdkafka::outcome::{self, Aftermath};

use super::{BenchError, BenchTopic, driven, given_up, part_with, refused_settings, settings};

/// Poll timeout.
const POLL: Duration = Duration::from_millis(50);
/// Records between deadline checks. Reading the clock for every record would reduce throughput.
const POLL_INTERVAL: u64 = 1024;

/// Parameters of the consume and fetch benchmarks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadBack {
    /// Minimum number of records that each pass must find.
    pub at_least: u64,
    /// The topic is reread until the measured time reaches this duration.
    pub enough: Duration,
    /// No new pass starts after this much wall time, including connection setup.
    pub at_most: Duration,
    /// Timeout for one pass.
    pub limit: Duration,
}

/// Result of a consume or fetch benchmark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Consumed {
    pub records: u64,
    /// Total payload size. 0 for [`super::fetch`], which does not decode records.
    pub bytes: u64,
    /// Total duration of all passes, each measured from its first record (first request for
    /// [`super::fetch`]). Excludes connecting and seeking.
    pub took: Duration,
    /// Number of times the whole topic was read.
    pub passes: u32,
}

impl ReadBack {
    /// Adds `pass` to `all`. Returns true if no further pass is needed.
    ///
    /// # Errors
    /// [`BenchError::Cluster`] if the pass read no records, or fewer than `at_least`.
    pub(super) fn is_enough_with(
        &self,
        all: &mut Consumed,
        pass: Consumed,
        begun: Instant,
    ) -> Result<bool, BenchError> {
        if pass.records < self.at_least {
            return Err(BenchError::Cluster(format!(
                "{} records were read, but {} were acknowledged",
                pass.records, self.at_least
            )));
        }
        if pass.records == 0 {
            return Err(BenchError::Cluster("the topic holds no records".to_owned()));
        }
        all.records += pass.records;
        all.bytes += pass.bytes;
        all.took += pass.took;
        all.passes += pass.passes;
        Ok(all.took >= self.enough || begun.elapsed() >= self.at_most)
    }
}

/// Consumes all of `topic` repeatedly until enough time has been measured.
///
/// # Errors
///
/// [`BenchError::Cluster`] if a partition cannot be read, a pass times out, or acknowledged records
/// are missing, which invalidates the measurement.
pub async fn consume(topic: BenchTopic, how: ReadBack) -> Result<Consumed, BenchError> {
    driven("bench-consume", move |stop| run(&topic, how, stop)).await
}

fn run(topic: &BenchTopic, how: ReadBack, stop: &Stop) -> Result<Consumed, BenchError> {
    let consumer = start(topic, &settings::bulk_reader(&topic.bootstrap))?;
    let result = read_repeatedly(topic, &consumer, how, stop);
    part_with(consumer);
    result
}

fn read_repeatedly(
    topic: &BenchTopic,
    consumer: &Reader,
    how: ReadBack,
    stop: &Stop,
) -> Result<Consumed, BenchError> {
    let begun = Instant::now();
    let mut all = Consumed::default();
    loop {
        let mut seen = Seen::default();
        read(topic, consumer, &mut seen, Instant::now() + how.limit, stop)?;
        if how.is_enough_with(&mut all, seen.pass(), begun)? {
            return Ok(all);
        }
        from_beginning(topic, consumer)?;
    }
}

fn read(
    topic: &BenchTopic,
    consumer: &Reader,
    seen: &mut Seen,
    until: Instant,
    stop: &Stop,
) -> Result<(), BenchError> {
    let mut ended = BTreeSet::new();
    let mut said = String::new();
    while ended.len() < usize::try_from(topic.partitions).unwrap_or(0) {
        match consumer.poll(POLL) {
            Some(Ok(message)) => {
                seen.record(message.payload_len());
                if !seen.records.is_multiple_of(POLL_INTERVAL) {
                    continue;
                }
            }
            // EOF is delivered after the partition's last record.
            Some(Err(KafkaError::PartitionEOF(partition))) => {
                seen.last = Some(Instant::now());
                ended.insert(partition);
            }
            Some(Err(error)) => said = tolerated(&error)?,
            None => {}
        }
        if stop.is_stopped() {
            return Err(given_up());
        }
        if Instant::now() >= until {
            let hint = if said.is_empty() { said } else { format!("; last error: {said}") };
            return Err(BenchError::Cluster(format!(
                "only {} of {} partitions were read to their end in time, {} records in all{hint}",
                ended.len(),
                topic.partitions,
                seen.records
            )));
        }
    }
    Ok(())
}

#[derive(Debug, Default)]
struct Seen {
    records: u64,
    bytes: u64,
    first: Option<Instant>,
    /// Time of the latest partition EOF.
    last: Option<Instant>,
}

impl Seen {
    fn record(&mut self, bytes: usize) {
        self.records += 1;
        self.bytes += bytes as u64;
        self.first.get_or_insert_with(Instant::now);
    }

    fn pass(&self) -> Consumed {
        let took = self.first.zip(self.last).map(|(first, last)| last - first);
        Consumed {
            records: self.records,
            bytes: self.bytes,
            took: took.unwrap_or_default(),
            passes: 1,
        }
    }
}

/// The consumer type that the benchmarks use.
pub(super) type Reader = BaseConsumer<Quiet>;

/// Creates a consumer and assigns all partitions of `topic` from the beginning.
pub(super) fn start(topic: &BenchTopic, config: &ClientConfig) -> Result<Reader, BenchError> {
    let consumer: Reader =
        config.create_with_context(Quiet).map_err(refused_settings("consumer"))?;
    from_beginning(topic, &consumer)?;
    Ok(consumer)
}

fn from_beginning(topic: &BenchTopic, consumer: &Reader) -> Result<(), BenchError> {
    let mut partitions = TopicPartitionList::new();
    for partition in 0..topic.partitions {
        partitions
            .add_partition_offset(&topic.name, partition, Offset::Beginning)
            .map_err(refused_settings("consumer"))?;
    }
    consumer.assign(&partitions).map_err(refused_settings("consumer"))
}

/// Returns the message of a poll error that the consumer recovers from, or `Err` if the consumer
/// has lost its position.
pub(super) fn tolerated(error: &KafkaError) -> Result<String, BenchError> {
    let text = outcome::error_text(error);
    match outcome::of_poll(error) {
        Aftermath::Lost => Err(BenchError::Cluster(format!("cannot read a partition: {text}"))),
        Aftermath::GoesOn => Ok(text),
    }
}

/// Consumer context that only forwards log lines.
pub(super) struct Quiet;

logs::forwards_logs!(Quiet);

impl ConsumerContext for Quiet {}
