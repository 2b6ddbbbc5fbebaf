//! Measures transaction throughput and commit latency.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseRecord, Producer as _, ProducerContext, ThreadedProducer};
use workloads::Stop;
use workloads::driver::librdkafka::{logs, outcome};

use super::full_speed::Full;
use super::quantiles::{Latencies, Quantiles, micros};
use super::{BenchError, BenchTopic, driven, given_up, payload, refused_settings, settings};

/// Number of concurrent producers. Each runs one transaction at a time.
pub const TRANSACTIONAL_PRODUCERS: usize = 4;
pub const RECORDS_PER_TRANSACTION: usize = 60;
/// Timeout of each call, and of each acknowledgement.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Result of the transaction benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// Duration of the commit calls that returned in the measurement period. Each starts after its
    /// transaction's records were acknowledged.
    pub commit: Quantiles,
    /// Time from the begin of those transactions to the end of their commit.
    pub transaction: Quantiles,
}

/// Commits transactions back to back, each with records for all partitions of `topic`.
///
/// # Errors
/// [`BenchError::Cluster`] if a call or a send fails, or no transaction commits in time.
pub async fn transact(topic: BenchTopic, options: Full) -> Result<Committed, BenchError> {
    driven("bench-transactions", move |stop| run(&topic, options, stop)).await
}

fn run(topic: &BenchTopic, options: Full, stop: &Stop) -> Result<Committed, BenchError> {
    let payload = &payload::filler(options.seed, options.record_bytes);
    let writers = (0..TRANSACTIONAL_PRODUCERS).map(|number| Writer::start(topic, number, payload));
    let writers = writers.collect::<Result<Vec<_>, _>>()?;
    let from = Instant::now() + options.warm_up;
    let until = from + options.duration;
    let results: Vec<_> = thread::scope(|scope| {
        let run = |writer: Writer<'_>| writer.run(from, until, stop);
        let threads: Vec<_> =
            writers.into_iter().map(|writer| scope.spawn(move || run(writer))).collect();
        threads.into_iter().map(|thread| thread.join().map_err(|_| given_up())).collect()
    });
    let (mut commits, mut transactions) = (Latencies::default(), Latencies::default());
    for result in results {
        for timing in result?? {
            commits.add(micros(timing.commit));
            transactions.add(micros(timing.transaction));
        }
    }
    let (commit, transaction) =
        commits.quantiles().zip(transactions.quantiles()).ok_or_else(|| {
            BenchError::Cluster("no transaction committed within the measured time".to_owned())
        })?;
    Ok(Committed { commit, transaction })
}

struct Acknowledgements(mpsc::Sender<KafkaResult<()>>);

logs::forwards_logs!(Acknowledgements);

impl ProducerContext for Acknowledgements {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        // Ignore a send error: the measurement has already failed.
        let _ = self.0.send(result.as_ref().map(drop).map_err(|(error, _)| error.clone()));
    }
}

struct Timing {
    commit: Duration,
    transaction: Duration,
}

struct Writer<'a> {
    producer: ThreadedProducer<Acknowledgements>,
    acknowledgements: mpsc::Receiver<KafkaResult<()>>,
    topic: &'a BenchTopic,
    payload: &'a [u8],
}

fn failed(call: &'static str) -> impl Fn(KafkaError) -> BenchError {
    move |error| BenchError::Cluster(format!("{call} failed: {}", outcome::error_text(&error)))
}

impl<'a> Writer<'a> {
    /// Starts a producer and commits one transaction, which connects it to every leader.
    fn start(topic: &'a BenchTopic, number: usize, payload: &'a [u8]) -> Result<Self, BenchError> {
        let (sender, acknowledgements) = mpsc::channel();
        let producer: ThreadedProducer<_> = settings::transactional(&topic.bootstrap)
            .set("transactional.id", format!("highwater-bench-{number}"))
            .create_with_context(Acknowledgements(sender))
            .map_err(refused_settings("producer"))?;
        producer.init_transactions(CALL_TIMEOUT).map_err(failed("InitProducerId"))?;
        let writer = Self { producer, acknowledgements, topic, payload };
        writer.transact().map(|_| writer)
    }

    /// Returns the timings of the transactions that commit between `from` and `until`.
    fn run(self, from: Instant, until: Instant, stop: &Stop) -> Result<Vec<Timing>, BenchError> {
        let mut timings = Vec::new();
        while !stop.is_stopped() {
            let timing = self.transact()?;
            let now = Instant::now();
            if now >= until {
                return Ok(timings);
            }
            timings.extend((now >= from).then_some(timing));
        }
        Err(given_up())
    }

    fn transact(&self) -> Result<Timing, BenchError> {
        let started = Instant::now();
        self.producer.begin_transaction().map_err(failed("a begin"))?;
        for partition in (0..self.topic.partitions).cycle().take(RECORDS_PER_TRANSACTION) {
            let record = BaseRecord::<(), _>::to(&self.topic.name).partition(partition);
            let queued = self.producer.send(record.payload(self.payload));
            queued.map_err(|(error, _)| failed("a send")(error))?;
        }
        for _ in 0..RECORDS_PER_TRANSACTION {
            let result = self.acknowledgements.recv_timeout(CALL_TIMEOUT);
            let result = result.map_err(|_| BenchError::Cluster("a send timed out".to_owned()))?;
            result.map_err(failed("a send"))?;
        }
        // librdkafka counts a record until its callback has returned, and a commit that finds one
        // polls for 100 ms.
        while self.producer.in_flight_count() > 0 && started.elapsed() < CALL_TIMEOUT {
            thread::yield_now();
        }
        let committing = Instant::now();
        self.producer.commit_transaction(CALL_TIMEOUT).map_err(failed("a commit"))?;
        Ok(Timing { commit: committing.elapsed(), transaction: started.elapsed() })
    }
}
