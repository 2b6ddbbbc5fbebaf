//! Reads every input and output from its beginning.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::deadline::Deadline;
use futures_util::future::join_all;
use history::Key;
use history::application::{ApplicationValue, Location};
use kafka_protocol::records::Record;
use tokio::time::sleep;
use wire::{TopicPartition, WireError};

use super::Application;
use super::inputs::Content;
use super::outputs::Entry;
use super::reader::{Reader, count_partitions};
use super::row::Row;
use super::spec::{Output, partitions_of};

const BACKOFF: Duration = Duration::from_millis(250);
/// Timeout for a request whose failure is more likely a mistake in the file than a fault.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);
const NOT_RECOVERED: &str = "the cluster did not recover, so its leaders may be outdated";

/// The result of reading one partition or the store.
pub(super) struct Read<T> {
    pub(super) log_start: i64,
    high_watermark: Option<i64>,
    pub(super) items: Vec<T>,
    pub(super) error: Option<String>,
}

/// The reads of one output, by partition.
pub(super) type OutputReads = Vec<(i32, Read<Row>)>;

impl<T> Read<T> {
    fn of(result: Result<Vec<T>, String>) -> Self {
        let error = result.as_ref().err().cloned();
        Self { log_start: 0, high_watermark: None, items: result.unwrap_or_default(), error }
    }
}

impl Application {
    /// Records and returns the final read of every input and output.
    pub(super) async fn read_all(
        &self,
        is_recovered: bool,
    ) -> (Vec<(TopicPartition, Read<Record>)>, Vec<OutputReads>) {
        let inputs = self.read_inputs(is_recovered).await;
        for (tp, read) in &inputs {
            let location = Location::Input(Key::new(&tp.0, tp.1).to_string());
            self.record_read(location, read, self.input_entries(&read.items));
        }
        let outputs = self.read_outputs(is_recovered).await;
        for (output, reads) in self.spec.outputs.iter().zip(&outputs) {
            for (partition, read) in reads {
                let location = output.location(*partition);
                let entries = self.entries(output, &location, &read.items);
                self.record_read(location, read, entries);
            }
        }
        (inputs, outputs)
    }

    /// Makes the tally expect the inputs that the application can consume, if all can be read.
    pub(super) async fn expect_logged_inputs(&self) {
        let mut inputs = Vec::new();
        for (tp, read) in self.read_inputs(true).await {
            if read.error.is_some() {
                return;
            }
            let entries = self.input_entries(&read.items).into_iter();
            inputs.extend(entries.filter_map(|(offset, id)| Some((tp.clone(), offset, id?))));
        }
        self.tally().expect_only(inputs);
    }

    fn input_entries(&self, records: &[Record]) -> Vec<Entry> {
        let tally = self.tally();
        records.iter().map(|it| (it.offset, tally.input_id(&Content::of_record(it)))).collect()
    }

    async fn read_inputs(&self, is_readable: bool) -> Vec<(TopicPartition, Read<Record>)> {
        self.read_topics(&self.bootstrap, &self.spec.input_topics(), is_readable).await
    }

    pub(super) async fn read_outputs(&self, is_recovered: bool) -> Vec<OutputReads> {
        let is_readable = is_recovered || self.spec.mirror.is_some();
        join_all(self.spec.outputs.iter().map(|it| self.read_output(it, is_readable))).await
    }

    async fn read_output(&self, output: &Output, is_readable: bool) -> OutputReads {
        let Some(topic) = &output.topic else {
            return vec![(0, Read::of(retry(|| self.query_store()).await))];
        };
        let (bootstrap, mut reads) = (self.output_bootstrap(), Vec::new());
        let topics = match retry(|| count_partitions(self.router(bootstrap, topic), topic)).await {
            Ok(count) => BTreeMap::from([(topic.clone(), count)]),
            Err(error) => return vec![(0, Read::of(Err(error.to_string())))],
        };
        for (tp, read) in self.read_topics(bootstrap, &topics, is_readable).await {
            let Read { log_start, high_watermark, items, error } = read;
            let rows = Read::of(retry(|| self.encodings.decode(output, &items)).await);
            let error = error.or(rows.error);
            reads.push((tp.1, Read { log_start, high_watermark, items: rows.items, error }));
        }
        reads
    }

    async fn read_topics(
        &self,
        bootstrap: &str,
        topics: &BTreeMap<String, i32>,
        is_readable: bool,
    ) -> Vec<(TopicPartition, Read<Record>)> {
        let reads = partitions_of(topics).into_iter().map(|tp| async move {
            let mut reader = Reader::new(self.router(bootstrap, &tp.0), tp);
            let read = if is_readable {
                read_partition(&mut reader, self.spec.patience).await
            } else {
                Read::of(Err(NOT_RECOVERED.to_owned()))
            };
            (reader.tp, read)
        });
        join_all(reads).await
    }

    fn record_read<T>(&self, location: Location, read: &Read<T>, entries: Vec<Entry>) {
        self.record_entries(&location, true, entries);
        let (&Read { log_start, high_watermark, .. }, error) = (read, read.error.clone());
        self.record(ApplicationValue::Read { location, log_start, error, high_watermark });
    }
}

/// Reads up to the high watermark that the leader reports at the start. Gives up after `timeout`
/// without a new record.
async fn read_partition(reader: &mut Reader, timeout: Duration) -> Read<Record> {
    let deadline = Deadline::after(timeout);
    let mut read = Read::of(Ok(Vec::new()));
    loop {
        let (is_expired, from) = (deadline.expiry().is_some(), reader.next);
        let attempt = async {
            if read.high_watermark.is_none() {
                let (log_start, high_watermark) = reader.bounds().await?;
                (read.log_start, read.high_watermark) = (log_start, Some(high_watermark));
                reader.next = log_start;
            }
            read.items.extend(reader.fetch().await?);
            Ok::<_, WireError>(())
        };
        let error = match attempt.await {
            Ok(()) if Some(reader.next) >= read.high_watermark => return read,
            Ok(()) if reader.next > from => {
                deadline.progress();
                continue;
            }
            Ok(()) => format!("an open transaction blocks the read at offset {}", reader.next),
            Err(error) => {
                // Start again if the log has changed under the read.
                if reader.next != from {
                    read = Read::of(Ok(Vec::new()));
                }
                error.to_string()
            }
        };
        if is_expired {
            return Read { error: Some(error), ..read };
        }
        sleep(BACKOFF).await;
    }
}

/// Repeats `attempt` until it succeeds, for a few seconds.
pub(super) async fn retry<T, E, F: Future<Output = Result<T, E>>>(
    attempt: impl Fn() -> F,
) -> Result<T, E> {
    let deadline = Deadline::after(SHORT_TIMEOUT);
    loop {
        let result = attempt().await;
        if result.is_ok() || deadline.expiry().is_some() {
            return result;
        }
        sleep(BACKOFF).await;
    }
}
