//! Records the outputs as they appear in the output topics or in the store.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use futures_util::future::join_all;
use history::Key;
use history::internal::application::{ApplicationValue, Location};
use history::source::printable;
use kafka_protocol::records::Record;
use tracing::info;
use wire::{TopicPartition, WireError};

use super::reader::{Reader, count_partitions};
use super::spec::Output;
use super::{Application, MAX_EVENT_IDS};

const QUERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The offset or row of an output, and one id in it.
pub(super) type Entry = (i64, Option<String>);

/// The position of the live read.
#[derive(Default)]
pub(super) struct Outputs {
    readers: BTreeMap<TopicPartition, Reader>,
    /// The highest number of rows that one query has printed for each id.
    rows: HashMap<Option<String>, usize>,
    /// Why the last sample was incomplete.
    pub(super) error: Option<String>,
}

impl Application {
    /// Records the new outputs. Returns true if no output can be hidden by an error or by an open
    /// transaction.
    pub(super) async fn sample_outputs(&self, outputs: &mut Outputs) -> bool {
        let sampled = if self.spec.output.is_store() {
            self.sample_store(&mut outputs.rows).await.map(|()| true)
        } else {
            self.sample_topics(&mut outputs.readers).await.map_err(|error| error.to_string())
        };
        let error = sampled.as_ref().err().cloned();
        // During the faults, errors are expected.
        if let Some(error) = error.as_ref().filter(|_| !self.has_started())
            && outputs.error.as_ref() != Some(error)
        {
            info!("cannot read the application's output yet: {error}");
        }
        outputs.error = error;
        sampled.unwrap_or(false)
    }

    async fn sample_topics(
        &self,
        readers: &mut BTreeMap<TopicPartition, Reader>,
    ) -> Result<bool, WireError> {
        let (bootstrap, mut results) = (self.output_bootstrap(), Vec::new());
        for topic in self.spec.output.topics() {
            let count = match self.spec.output {
                Output::Topics(_, count) => Ok(count),
                _ => count_partitions(self.router(bootstrap, topic), topic).await,
            };
            for partition in 0..count.clone().unwrap_or(0) {
                let reader =
                    |tp: &TopicPartition| Reader::new(self.router(bootstrap, topic), tp.clone());
                readers.entry((topic.clone(), partition)).or_insert_with_key(reader);
            }
            results.push(count.map(|_| true));
        }
        let samples: Vec<_> = readers.values_mut().map(|it| self.sample_partition(it)).collect();
        results.extend(join_all(samples).await);
        results.into_iter().try_fold(true, |are_stable, is_stable| Ok(is_stable? && are_stable))
    }

    /// Reads up to the current last stable offset. Returns true if that is the high watermark.
    async fn sample_partition(&self, reader: &mut Reader) -> Result<bool, WireError> {
        let location = Location::Output(Key::new(&reader.tp.0, reader.tp.1).to_string());
        let mut end = None;
        loop {
            let from = reader.next;
            let records = reader.fetch().await?;
            self.add_outputs(&location, self.output_entries(&records));
            if reader.next == from || reader.next >= *end.get_or_insert(reader.last_stable) {
                return Ok(reader.next >= reader.high_watermark);
            }
        }
    }

    async fn sample_store(&self, rows: &mut HashMap<Option<String>, usize>) -> Result<(), String> {
        let mut counts: HashMap<Option<String>, usize> = HashMap::new();
        let mut entries = self.query_store().await?;
        entries.retain(|(_, id)| {
            let (count, highest) = (counts.entry(id.clone()).or_default(), rows.entry(id.clone()));
            let highest = highest.or_default();
            *count += 1;
            let is_new = *count > *highest;
            *highest = (*highest).max(*count);
            is_new
        });
        self.add_outputs(&Location::Store, entries);
        Ok(())
    }

    /// Runs the sink's command, and returns the ids that it prints.
    pub(super) async fn query_store(&self) -> Result<Vec<Entry>, String> {
        let output = self.cluster.run_query(QUERY_TIMEOUT).await.map_err(|it| it.to_string())?;
        if output.code != 0 {
            let nodes = self.cluster.auxiliary().iter();
            let stderr = nodes.fold(output.stderr, |text, node| node.hide_secrets(&text));
            let last = last_error_lines(&stderr);
            return Err(format!("the sink's command exited with code {}: {last}", output.code));
        }
        let lines = output.stdout.lines().filter(|line| !line.trim().is_empty());
        Ok((0..).zip(lines).flat_map(|(row, line)| self.entries_in(row, line)).collect())
    }

    pub(super) fn output_entries(&self, records: &[Record]) -> Vec<Entry> {
        let rule = &self.spec.output_ids;
        records.iter().flat_map(|it| self.entries_in(it.offset, &rule.text_of(it))).collect()
    }

    fn entries_in(&self, position: i64, text: &str) -> Vec<Entry> {
        self.tally().first_output.get_or_insert_with(|| printable(text));
        let ids = self.spec.output_ids.ids_in(text);
        if ids.is_empty() {
            return vec![(position, None)];
        }
        ids.into_iter().map(|id| (position, Some(id))).collect()
    }

    fn add_outputs(&self, location: &Location, entries: Vec<Entry>) {
        for (_, id) in &entries {
            self.tally().add_output(id.as_deref());
        }
        self.record_entries(location, false, entries);
    }

    /// Records `entries`, except those of probes.
    pub(super) fn record_entries(
        &self,
        location: &Location,
        is_final: bool,
        mut entries: Vec<Entry>,
    ) {
        entries.retain(|(_, id)| !id.as_ref().is_some_and(|id| self.tally().is_probe(id)));
        for chunk in entries.chunks(MAX_EVENT_IDS) {
            let (location, records) = (location.clone(), chunk.to_vec());
            self.record(ApplicationValue::Records { location, is_final, records });
        }
    }
}

/// Returns the last two lines with words. The first is shortened, so that reports, which limit the
/// length of a message, still show the second.
fn last_error_lines(stderr: &str) -> String {
    const MAX_CONTEXT_CHARS: usize = 70;
    let mut lines = stderr.lines().rev().map(str::trim);
    let mut previous = || lines.find(|line| line.contains(char::is_alphabetic)).unwrap_or_default();
    let last = previous();
    let context: String = previous().chars().take(MAX_CONTEXT_CHARS).collect();
    printable(format!("{context} {last}").trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_keeps_its_last_line_after_a_long_one() {
        let stderr = format!("Traceback\n  {}\n  ^^^^\nno such table\n", "x".repeat(300));
        assert_eq!(last_error_lines(&stderr), format!("{} no such table", "x".repeat(70)));
        assert_eq!(last_error_lines("failed\n"), "failed");
    }
}
