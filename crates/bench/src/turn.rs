//! Runs one trial: starts a fresh cluster, runs every step and tears the cluster down.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use client::bench::{self as load, BenchTopic, Consumed, Full, Pace, ReadBack};
use cluster::docker::Lifetime;
use cluster::probe;
use cluster::{Cluster, Status};
use history::Key;
use rig::process::exit::Failure;
use rig::run::bring_up;
use rig::run::{BringUp, Prepared};
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{info, warn};

use super::failover::failover;
use super::metric::{
    ACK_P50_MS, ACK_P99_MS, ACK_P999_MS, COMMIT_P50_MS, COMMIT_P99_MS, CPU_PER_GB_MS,
    END_TO_END_P50_MS, END_TO_END_P99_MS, MB_PER_S, METRICS, RECORDS_PER_S, SENDFILE_PERCENT,
    TRANSACTION_P50_MS, TRANSACTIONS_PER_S,
};
use super::plan::{BenchPlan, SystemPlan};
use super::record::{Measurement, Numbers, SystemFacts, Taken};
use super::record_size::RecordSize;
use super::schedule::{Moment, Step, TRANSACTIONAL_RECORD_BYTES, Work, steps};
use super::warm_up::{LOOK, until_steady};
use super::{cpu, memory, scale, sendfile, start};

/// Quiet period before a ready cluster counts as idle.
const IDLE_AFTER: Duration = Duration::from_secs(3);
/// Timeout for creating or deleting a topic, and for it to reach full ISRs.
const CREATE_TOPIC_TIMEOUT: Duration = Duration::from_secs(60);
/// Minimum measurement time for reads, regardless of `--duration`. The topic is read repeatedly,
/// since one pass may take only tens of milliseconds.
const CONSUME_ENOUGH: Duration = Duration::from_secs(2);
/// Timeout for one pass over the topic.
const CONSUME_TIMEOUT: Duration = Duration::from_secs(120);
/// The topic used to measure the cold start time.
const START_TOPIC: &str = "bench-start";

/// The state of a trial in progress.
pub(super) struct TurnOf<'a> {
    plan: &'a BenchPlan,
    system: &'a SystemPlan,
    round: u32,
    /// Absolute path of the parent of the nodes' directories.
    dir: &'a Path,
    made: OnceCell<Arc<Cluster>>,
    taken: Mutex<Vec<Measurement>>,
    facts: OnceCell<SystemFacts>,
}

impl<'a> TurnOf<'a> {
    pub(super) fn new(
        plan: &'a BenchPlan,
        system: &'a SystemPlan,
        round: u32,
        dir: &'a Path,
    ) -> Self {
        Self {
            plan,
            system,
            round,
            dir,
            made: OnceCell::new(),
            taken: Mutex::default(),
            facts: OnceCell::new(),
        }
    }

    /// Runs all steps unless `stopped` completes first, and always tears the cluster down. Returns
    /// the measurements, including failed ones, and the system's version and config.
    pub(super) async fn take(
        self,
        prepared: Prepared,
        stopped: impl Future<Output = ()>,
    ) -> (Vec<Measurement>, Option<SystemFacts>) {
        let reason = tokio::select! {
            biased;
            () = stopped => "interrupted".to_owned(),
            ended = self.all(prepared) => ended.err().unwrap_or_default(),
        };
        if !reason.is_empty() {
            warn!("skipping the remaining measurements on this cluster: {reason}");
        }
        if let Some(cluster) = self.made.get()
            && let Err(error) = cluster.destroy().await
        {
            warn!("the cluster did not shut down cleanly: {error}");
        }
        let mut taken = self.taken.into_inner().unwrap_or_else(PoisonError::into_inner);
        for step in steps(self.plan).into_iter().filter(|step| step.reported) {
            for case in step.work.cases(self.plan) {
                let measure = step.work.measure();
                let known =
                    taken.iter().any(|known| known.measure == measure && known.case == case);
                if !known {
                    let failed = Taken::Failed { reason: reason.clone() };
                    taken.push(Measurement { measure, case, taken: failed });
                }
            }
        }
        (taken, self.facts.into_inner())
    }

    /// Runs every step. An error means that the remaining steps cannot run.
    async fn all(&self, prepared: Prepared) -> Result<(), String> {
        let all = steps(self.plan);
        let Some((first, steps)) = all.split_first() else {
            return Ok(());
        };
        let cluster = self.start(prepared, *first).await?;
        let mut produced = Produced::new();
        for step in steps {
            let work = self.work(&cluster, step.work, &mut produced);
            // These steps stop brokers on purpose. In any other, a broker exit aborts the trial.
            let results = if matches!(step.work, Work::Failover | Work::Scale(_)) {
                work.await
            } else {
                tokio::select! {
                    biased;
                    results = work => results,
                    died = cluster.first_exit() => {
                        let cases = step.work.cases(self.plan);
                        self.keep(*step, cases.into_iter().map(|case| (case, Err(died.clone()))));
                        return Err(once("a broker exited before this measurement", step.reported, &died));
                    }
                }
            };
            self.keep(*step, results);
        }
        Ok(())
    }

    /// Starts the cluster, and measures the cold start if `step` is reported.
    async fn start(&self, prepared: Prepared, step: Step) -> Result<Arc<Cluster>, String> {
        let limit = Duration::from_millis(self.system.cluster.ready_limit_ms);
        let mut watch = JoinSet::new();
        let topics = [self.plan.topic_spec(START_TOPIC, 1)];
        let made = |cluster: &Arc<Cluster>| {
            let _ = self.made.set(Arc::clone(cluster));
            if step.reported {
                let topic = BenchTopic {
                    bootstrap: cluster.bootstrap(),
                    name: START_TOPIC.to_owned(),
                    partitions: 1,
                };
                watch.spawn(start::watch(Arc::clone(cluster), topic, limit));
            }
            Ok::<(), Failure>(())
        };
        let how = BringUp {
            plan: &self.system.cluster,
            // Use a different cluster ID in each round.
            seed: self.plan.seed.wrapping_add(self.round.into()),
            dir: self.dir,
            topics: if step.reported { &topics } else { &[] },
            lifetime: Lifetime::Driver,
        };
        let up = bring_up(&how, prepared, made).await;
        if up.is_err() {
            watch.abort_all();
        }
        let result = match (&up, watch.join_next().await) {
            (Err(failure), _) => Err(failure.message.clone()),
            (Ok(_), Some(Ok(result))) => result,
            (Ok(_), Some(Err(error))) => Err(error.to_string()),
            (Ok(_), None) => Ok(Numbers::default()),
        };
        self.keep(step, Work::Start.cases(self.plan).into_iter().zip([result]));
        let (cluster, _) = up.map_err(|failure| {
            once("the cluster was not ready in this turn", step.reported, &failure.message)
        })?;
        let _ = self.facts.set(facts(&cluster).await);
        Ok(cluster)
    }

    /// Runs one step and returns its results by case.
    async fn work(
        &self,
        cluster: &Cluster,
        work: Work,
        produced: &mut Produced,
    ) -> BTreeMap<String, Result<Numbers, String>> {
        let result = match work {
            Work::Start => Err("a cluster is started once".to_owned()),
            Work::Memory(moment) => {
                if moment == Moment::Idle {
                    sleep(IDLE_AFTER).await;
                }
                memory::of_brokers(cluster).await
            }
            Work::Produce(size) => self.produce(cluster, size, produced).await,
            Work::Consume(size) | Work::Fetch(size) => {
                self.read(cluster, work, size, produced.get(&size)).await
            }
            Work::Latency => self.latency(cluster).await,
            Work::Transactions => self.transactions(cluster).await,
            Work::Scale(partitions) => scale::measure(cluster, self.plan, partitions).await,
            Work::Failover => {
                let topic = self.topic(cluster, "bench-failover");
                match self.make(cluster, &topic).await {
                    Ok(()) => return failover(cluster, &topic, self.plan.kills).await,
                    Err(reason) => Err(reason),
                }
            }
        };
        work.cases(self.plan).into_iter().map(|case| (case, result.clone())).collect()
    }

    async fn produce(
        &self,
        cluster: &Cluster,
        size: RecordSize,
        produced: &mut Produced,
    ) -> Result<Numbers, String> {
        let topic = self.size_topic(cluster, size);
        self.make(cluster, &topic).await?;
        let how = Full {
            record_bytes: size.bytes() as usize,
            warm_up: self.plan.warm_up(),
            duration: self.plan.duration(),
            seed: self.plan.seed,
        };
        if self.plan.warms_until_steady {
            self.warm_up_producing(cluster, size, how).await?;
        }
        let cpu_before = cpu::total(cluster).await;
        let result = load::produce(topic, how).await.map_err(|error| error.to_string())?;
        produced.insert(size, result.acked_records_in_all);
        let seconds = result.measured.as_secs_f64();
        let gigabytes = result.acked_records_in_all as f64 * how.record_bytes as f64 / 1e9;
        let cpu =
            cpu::ms_since(cluster, cpu_before).await.map(|ms| (CPU_PER_GB_MS, ms / gigabytes));
        let values = [
            (MB_PER_S, result.acked_bytes as f64 / 1e6 / seconds),
            (RECORDS_PER_S, result.acked_records as f64 / seconds),
            (ACK_P50_MS, millis(result.ack.p50_us)),
            (ACK_P99_MS, millis(result.ack.p99_us)),
            (ACK_P999_MS, millis(result.ack.p999_us)),
        ];
        Ok(Numbers::new(values.into_iter().chain(cpu)).with(json!({
            "acked_records": result.acked_records,
            "acked_records_in_all": result.acked_records_in_all,
            "ack_max_ms": millis(result.ack.max_us),
        })))
    }

    /// Warms up by producing to a temporary topic, which is deleted before the measurement.
    async fn warm_up_producing(
        &self,
        cluster: &Cluster,
        size: RecordSize,
        how: Full,
    ) -> Result<(), String> {
        let topic = self.topic(cluster, &format!("bench-warm-up-{}b", size.bytes()));
        self.make(cluster, &topic).await?;
        let look = Full { warm_up: Duration::ZERO, duration: LOOK, ..how };
        until_steady(&format!("produce {size}, MB/s"), cluster, async || {
            let produced = load::produce(topic.clone(), look).await;
            let produced = produced.map_err(|error| error.to_string())?;
            Ok(produced.acked_bytes as f64 / 1e6 / produced.measured.as_secs_f64())
        })
        .await?;
        probe::delete_topic(cluster.nodes(), &topic.name, CREATE_TOPIC_TIMEOUT).await
    }

    async fn read(
        &self,
        cluster: &Cluster,
        work: Work,
        size: RecordSize,
        acked: Option<&u64>,
    ) -> Result<Numbers, String> {
        let topic = self.size_topic(cluster, size);
        let Some(at_least) = acked else {
            return Err("no records were produced to consume".to_owned());
        };
        let enough = self.plan.duration().max(CONSUME_ENOUGH);
        let how =
            ReadBack { at_least: *at_least, enough, at_most: enough * 5, limit: CONSUME_TIMEOUT };
        if self.plan.warms_until_steady {
            let look = ReadBack { enough: LOOK, at_most: LOOK * 5, ..how };
            let what = format!("{} {size}, MB/s", work.measure().name());
            until_steady(&what, cluster, async || {
                read_back(work, &topic, look).await.map(|read| megabytes(&read) / seconds(&read))
            })
            .await?;
        }
        let cpu_before = cpu::total(cluster).await;
        let read = read_back(work, &topic, how).await?;
        let (seconds, megabytes) = (seconds(&read), megabytes(&read));
        let mut values =
            vec![(MB_PER_S, megabytes / seconds), (RECORDS_PER_S, read.records as f64 / seconds)];
        let cpu_ms = cpu::ms_since(cluster, cpu_before).await;
        values.extend(cpu_ms.map(|ms| (CPU_PER_GB_MS, ms / (megabytes / 1e3))));
        if matches!(work, Work::Fetch(_)) {
            match sendfile::mb_per_s(cluster).await {
                Ok(bound) => values.push((SENDFILE_PERCENT, 100.0 * megabytes / seconds / bound)),
                Err(error) => warn!("the sendfile loop is not measured: {error:#}"),
            }
        }
        Ok(Numbers::new(values).with(json!({
            "records": read.records,
            "took_ms": seconds * 1000.0,
            "passes": read.passes,
        })))
    }

    async fn latency(&self, cluster: &Cluster) -> Result<Numbers, String> {
        let topic = self.topic(cluster, "bench-latency");
        self.make(cluster, &topic).await?;
        let pace = Pace {
            rate_per_s: self.plan.latency_rate_per_s,
            record_bytes: self.plan.latency_record_bytes as usize,
            warm_up: self.plan.warm_up(),
            duration: self.plan.duration(),
            seed: self.plan.seed,
        };
        if self.plan.warms_until_steady {
            let look = Pace { warm_up: Duration::ZERO, duration: LOOK, ..pace };
            let mut looks = 0;
            until_steady("latency, 1/ms", cluster, async || {
                // Use a fresh topic, so that the consumer reads only this sample's records.
                looks += 1;
                let topic = self.topic(cluster, &format!("bench-warm-up-latency-{looks}"));
                self.make(cluster, &topic).await?;
                let result = load::latency(topic.clone(), look).await;
                let seen = result.map_err(|error| error.to_string())?;
                // Delete the topic, because on Kafka it adds overhead to every later follower fetch.
                probe::delete_topic(cluster.nodes(), &topic.name, CREATE_TOPIC_TIMEOUT).await?;
                Ok(1.0 / millis(seen.ack.p50_us))
            })
            .await?;
        }
        let result = load::latency(topic, pace).await.map_err(|error| error.to_string())?;
        Ok(Numbers::new([
            (ACK_P50_MS, millis(result.ack.p50_us)),
            (ACK_P99_MS, millis(result.ack.p99_us)),
            (ACK_P999_MS, millis(result.ack.p999_us)),
            (END_TO_END_P50_MS, millis(result.end_to_end.p50_us)),
            (END_TO_END_P99_MS, millis(result.end_to_end.p99_us)),
        ])
        .with(json!({
            "records": result.end_to_end.count,
            "ack_max_ms": millis(result.ack.max_us),
            "end_to_end_max_ms": millis(result.end_to_end.max_us),
        })))
    }

    async fn transactions(&self, cluster: &Cluster) -> Result<Numbers, String> {
        let topic = self.topic(cluster, "bench-transactions");
        self.make(cluster, &topic).await?;
        let run = async |warm_up, duration: Duration| {
            let (record_bytes, seed) = (TRANSACTIONAL_RECORD_BYTES, self.plan.seed);
            let options = Full { record_bytes, warm_up, duration, seed };
            let result = load::transact(topic.clone(), options).await;
            let result = result.map_err(|error| error.to_string())?;
            Ok::<_, String>((result.commit.count as f64 / duration.as_secs_f64(), result))
        };
        if self.plan.warms_until_steady {
            let sample = async || run(Duration::ZERO, LOOK).await.map(|(rate, _)| rate);
            until_steady("transactions, 1/s", cluster, sample).await?;
        }
        let (rate, result) = run(self.plan.warm_up(), self.plan.duration()).await?;
        // Delete the topic, so that its partitions do not slow down the failover.
        probe::delete_topic(cluster.nodes(), &topic.name, CREATE_TOPIC_TIMEOUT).await?;
        Ok(Numbers::new([
            (TRANSACTIONS_PER_S, rate),
            (COMMIT_P50_MS, millis(result.commit.p50_us)),
            (COMMIT_P99_MS, millis(result.commit.p99_us)),
            (TRANSACTION_P50_MS, millis(result.transaction.p50_us)),
        ])
        .with(json!({
            "producers": load::TRANSACTIONAL_PRODUCERS,
            "transactions": result.commit.count,
            "commit_max_ms": millis(result.commit.max_us),
        })))
    }

    fn size_topic(&self, cluster: &Cluster, size: RecordSize) -> BenchTopic {
        self.topic(cluster, &format!("bench-{}b", size.bytes()))
    }

    fn topic(&self, cluster: &Cluster, name: &str) -> BenchTopic {
        BenchTopic {
            bootstrap: cluster.bootstrap(),
            name: name.to_owned(),
            partitions: i32::try_from(self.plan.partitions).unwrap_or(i32::MAX),
        }
    }

    /// Creates a topic and waits for full ISRs.
    async fn make(&self, cluster: &Cluster, topic: &BenchTopic) -> Result<(), String> {
        let spec = self.plan.topic_spec(&topic.name, topic.partitions);
        let keys: Vec<Key> = (0..topic.partitions).map(|n| Key::new(&topic.name, n)).collect();
        let made = probe::create_topics(cluster.nodes(), &[spec], CREATE_TOPIC_TIMEOUT).await;
        made.map_err(|why| why.to_string())?;
        cluster.await_new_partitions(&keys, CREATE_TOPIC_TIMEOUT).await
    }

    /// Stores and logs the results of a reported step.
    fn keep(
        &self,
        step: Step,
        results: impl IntoIterator<Item = (String, Result<Numbers, String>)>,
    ) {
        let measure = step.work.measure();
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        for (case, result) in results.into_iter().filter(|_| step.reported) {
            let whose = format!(
                "round {}/{}, {}: {} {case}",
                self.round,
                self.plan.rounds,
                self.system.label,
                measure.name()
            );
            match &result {
                Ok(numbers) => info!("{whose}: {}", describe(numbers)),
                Err(reason) => warn!("{whose} failed: {reason}"),
            }
            taken.push(Measurement { measure, case, taken: result.into() });
        }
    }
}

/// Builds the failure reason for the remaining steps. Omits `details` if already reported.
fn once(message: &str, is_reported: bool, details: &str) -> String {
    if is_reported { message.to_owned() } else { format!("{message}: {details}") }
}

/// Number of acknowledged records, by record size.
type Produced = BTreeMap<RecordSize, u64>;

async fn read_back(work: Work, topic: &BenchTopic, how: ReadBack) -> Result<Consumed, String> {
    let read = match work {
        // Records are not decoded, so derive the payload bytes from the fixed record size.
        Work::Fetch(size) => load::fetch(topic.clone(), how)
            .await
            .map(|read| Consumed { bytes: read.records * u64::from(size.bytes()), ..read }),
        _ => load::consume(topic.clone(), how).await,
    };
    let read = read.map_err(|error| error.to_string())?;
    if read.took.is_zero() {
        return Err(format!("{} records are too few to measure a rate", read.records));
    }
    Ok(read)
}

/// Returns the consumed payload in MB (10^6 bytes).
fn megabytes(read: &Consumed) -> f64 {
    read.bytes as f64 / 1e6
}

fn seconds(read: &Consumed) -> f64 {
    read.took.as_secs_f64()
}

/// Formats the metric values as one log line.
fn describe(numbers: &Numbers) -> String {
    let mut seen = Vec::new();
    for metric in METRICS {
        let Some(value) = numbers.values.get(metric.name) else { continue };
        let (what, unit) = metric.label.rsplit_once(", ").unwrap_or((metric.label, ""));
        let text = format!("{what} {value:.1} {unit}");
        if !seen.contains(&text) {
            seen.push(text);
        }
    }
    seen.join(", ")
}

async fn facts(cluster: &Cluster) -> SystemFacts {
    let settings = json!(cluster.settings());
    let mut command_line = Vec::new();
    if let Some(node) = cluster.nodes().first()
        && let Ok(Status::Running { pid }) = cluster.backend().status(node.name).await
        && let Ok(process) = procfs::process::Process::new(pid)
    {
        command_line = process.cmdline().unwrap_or_default();
    }
    SystemFacts {
        version: cluster.system().version().to_owned(),
        settings: if settings.is_object() { settings } else { Value::Null },
        command_line,
    }
}

fn millis(us: u64) -> f64 {
    us as f64 / 1000.0
}
