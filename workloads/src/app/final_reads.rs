//! Reads every input and output from its beginning.

use std::time::Duration;

use cluster::deadline::Deadline;
use futures_util::future::join_all;
use history::Key;
use history::internal::application::{ApplicationValue, Location};
use kafka_protocol::records::Record;
use tokio::time::sleep;
use wire::{TopicPartition, WireError};

use super::Application;
use super::inputs::Content;
use super::outputs::Entry;
use super::reader::{Reader, count_partitions};

const BACKOFF: Duration = Duration::from_millis(250);
/// Timeout for a request whose failure is more likely a mistake in the file than a fault.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);
const NOT_RECOVERED: &str = "the cluster did not recover, so its leaders may be outdated";

/// The result of reading one partition or the store.
#[derive(Default)]
struct Read {
    log_start: i64,
    entries: Vec<Entry>,
    error: Option<String>,
}

impl Read {
    fn failed(error: &impl ToString) -> Self {
        Self { error: Some(error.to_string()), ..Self::default() }
    }
}

impl Application {
    /// Records the final read of every input partition, and of every output partition or the store.
    pub async fn read_back(&self, is_recovered: bool) {
        for (tp, read) in self.read_input(is_recovered).await {
            self.record_read(Location::Input(Key::new(&tp.0, tp.1).to_string()), read);
        }
        if self.spec.output.is_store() {
            let read = match retry(|| self.query_store()).await {
                Ok(entries) => Read { entries, ..Read::default() },
                Err(error) => Read::failed(&error),
            };
            self.record_read(Location::Store, read);
        }
        let bootstrap = self.output_bootstrap();
        let is_readable = is_recovered || self.spec.output.bootstrap().is_some();
        let entries = |records: &[Record]| self.output_entries(records);
        for topic in self.spec.output.topics() {
            let count = retry(|| count_partitions(self.router(bootstrap, topic), topic)).await;
            let reads = match count {
                Ok(count) => {
                    self.read_topic(bootstrap, (topic, count), is_readable, &entries).await
                }
                Err(error) => vec![((topic.clone(), 0), Read::failed(&error))],
            };
            for (tp, read) in reads {
                self.record_read(Location::Output(Key::new(&tp.0, tp.1).to_string()), read);
            }
        }
    }

    /// Makes the tally expect the inputs that the application can consume, if all can be read.
    pub(super) async fn expect_logged_inputs(&self) {
        let mut inputs = Vec::new();
        for ((_, partition), read) in self.read_input(true).await {
            if read.error.is_some() {
                return;
            }
            let entries = read.entries.into_iter();
            inputs.extend(entries.filter_map(|(offset, id)| Some((partition, offset, id?))));
        }
        self.tally().expect_only(inputs);
    }

    async fn read_input(&self, is_readable: bool) -> Vec<(TopicPartition, Read)> {
        let Some(input) = &self.spec.input else { return Vec::new() };
        let entries = |records: &[Record]| {
            let tally = self.tally();
            records.iter().map(|it| (it.offset, tally.input_id(&Content::of_record(it)))).collect()
        };
        let topic = (input.topic.as_str(), input.partitions);
        self.read_topic(&self.bootstrap, topic, is_readable, &entries).await
    }

    async fn read_topic(
        &self,
        bootstrap: &str,
        (topic, partitions): (&str, i32),
        is_readable: bool,
        entries: &dyn Fn(&[Record]) -> Vec<Entry>,
    ) -> Vec<(TopicPartition, Read)> {
        let reads = (0..partitions).map(|partition| async move {
            let mut reader =
                Reader::new(self.router(bootstrap, topic), (topic.to_owned(), partition));
            let read = if is_readable {
                read_partition(&mut reader, self.spec.patience, entries).await
            } else {
                Read::failed(&NOT_RECOVERED)
            };
            (reader.tp, read)
        });
        join_all(reads).await
    }

    fn record_read(&self, location: Location, Read { log_start, entries, error }: Read) {
        self.record_entries(&location, true, entries);
        self.record(ApplicationValue::Read { location, log_start, error });
    }
}

/// Reads up to the high watermark that the leader reports at the start. Gives up after `timeout`
/// without a new record.
async fn read_partition(
    reader: &mut Reader,
    timeout: Duration,
    entries: &dyn Fn(&[Record]) -> Vec<Entry>,
) -> Read {
    let deadline = Deadline::after(timeout);
    let (mut read, mut end) = (Read::default(), None);
    loop {
        let (is_expired, from) = (deadline.expiry().is_some(), reader.next);
        let attempt = async {
            if end.is_none() {
                let (log_start, high_watermark) = reader.bounds().await?;
                (read.log_start, reader.next, end) = (log_start, log_start, Some(high_watermark));
            }
            read.entries.extend(entries(&reader.fetch().await?));
            Ok::<_, WireError>(())
        };
        let error = match attempt.await {
            Ok(()) if Some(reader.next) >= end => return read,
            Ok(()) if reader.next > from => {
                deadline.progress();
                continue;
            }
            Ok(()) => format!("an open transaction blocks the read at offset {}", reader.next),
            Err(error) => {
                // Start again if the log has changed under the read.
                if reader.next != from {
                    (read, end) = (Read::default(), None);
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
