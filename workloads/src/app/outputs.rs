//! Records the outputs as they appear in the output topics or in the store.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use futures_util::future::join_all;
use history::application::{ApplicationValue, Location};
use history::source::printable;
use tracing::info;

use super::reader::{Reader, count_partitions};
use super::row::Row;
use super::spec::Output;
use super::{Application, MAX_EVENT_IDS};

const QUERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The offset or row of an output, and one id in it.
pub(super) type Entry = (i64, Option<String>);

/// The position of the live read.
#[derive(Default)]
pub(super) struct Outputs {
    /// By the output's position and the partition.
    readers: BTreeMap<(usize, i32), Reader>,
    /// The highest number of rows that one query has printed for each id.
    rows: HashMap<Option<String>, usize>,
    /// Why the last sample was incomplete.
    pub(super) error: Option<String>,
}

impl Application {
    /// Records the new outputs. Returns true if no output can be hidden by an error or by an open
    /// transaction.
    pub(super) async fn sample_outputs(&self, outputs: &mut Outputs) -> bool {
        let mut sampled = self.sample_topics(&mut outputs.readers).await;
        if let Some(store) = self.spec.outputs.iter().find(|output| output.topic.is_none()) {
            sampled = self.sample_store(store, &mut outputs.rows).await.and(sampled);
        }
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
        readers: &mut BTreeMap<(usize, i32), Reader>,
    ) -> Result<bool, String> {
        let (bootstrap, mut results) = (self.output_bootstrap(), Vec::new());
        for (position, output) in self.spec.outputs.iter().enumerate() {
            let Some(topic) = &output.topic else { continue };
            let count = match self.spec.mirror {
                None => Ok(output.partitions),
                Some(_) => count_partitions(self.router(bootstrap, topic), topic).await,
            };
            for partition in 0..count.clone().unwrap_or(0) {
                let reader =
                    || Reader::new(self.router(bootstrap, topic), (topic.clone(), partition));
                readers.entry((position, partition)).or_insert_with(reader);
            }
            results.push(count.map(|_| true).map_err(|error| error.to_string()));
        }
        let mut samples = Vec::new();
        for ((position, _), reader) in readers {
            samples.push(self.sample_partition(&self.spec.outputs[*position], reader));
        }
        results.extend(join_all(samples).await);
        results.into_iter().try_fold(true, |are_stable, is_stable| Ok(is_stable? && are_stable))
    }

    /// Reads up to the current last stable offset. Returns true if that is the high watermark.
    async fn sample_partition(&self, output: &Output, reader: &mut Reader) -> Result<bool, String> {
        let (location, mut end) = (output.location(reader.tp.1), None);
        loop {
            let from = reader.next;
            let records = reader.fetch().await.map_err(|error| error.to_string())?;
            // Fetch the records again once the schema registry is back.
            let rows = self.encodings.decode(output, &records).await;
            let rows = rows.inspect_err(|_| reader.next = from)?;
            self.add_outputs(output, &location, self.entries(output, &location, &rows));
            if reader.next == from || reader.next >= *end.get_or_insert(reader.last_stable) {
                return Ok(reader.next >= reader.high_watermark);
            }
        }
    }

    async fn sample_store(
        &self,
        store: &Output,
        rows: &mut HashMap<Option<String>, usize>,
    ) -> Result<(), String> {
        let mut counts: HashMap<Option<String>, usize> = HashMap::new();
        let printed = self.query_store().await?;
        // A row without an id is updated in place, so each new text is an output.
        let mut entries = match store.keys() {
            Some(_) => printed.into_iter().map(|row| (row.position, row.value)).collect(),
            None => self.entries(store, &Location::Store, &printed),
        };
        entries.retain(|(_, id)| {
            let (count, highest) = (counts.entry(id.clone()).or_default(), rows.entry(id.clone()));
            let highest = highest.or_default();
            *count += 1;
            let is_new = *count > *highest;
            *highest = (*highest).max(*count);
            is_new
        });
        self.add_outputs(store, &Location::Store, entries);
        Ok(())
    }

    /// Runs the sink's command, and returns the lines that it prints.
    pub(super) async fn query_store(&self) -> Result<Vec<Row>, String> {
        let output = self.cluster.run_query(QUERY_TIMEOUT).await.map_err(|it| it.to_string())?;
        if output.code != 0 {
            let last = last_error_lines(&self.hide_secrets(output.stderr));
            return Err(format!("the sink's command exited with code {}: {last}", output.code));
        }
        let lines = output.stdout.lines().filter(|line| !line.trim().is_empty());
        Ok((0..).zip(lines).map(|(position, line)| Row::of_line(position, line)).collect())
    }

    /// Returns the ids in `rows`, and records a sample of the output's first row without one.
    pub(super) fn entries(&self, output: &Output, location: &Location, rows: &[Row]) -> Vec<Entry> {
        if output.keys().is_some() {
            return rows.iter().map(|row| (row.position, None)).collect();
        }
        let mut entries = Vec::new();
        for row in rows {
            let ids = row.ids(&output.ids);
            self.tally().first_output.get_or_insert_with(|| (row.excerpt(), ids.first().cloned()));
            if ids.is_empty() {
                entries.push((row.position, None));
                if self.tally().unidentified.insert(output.name().to_owned()) {
                    let (location, sample) = (location.clone(), self.hide_secrets(row.excerpt()));
                    self.record(ApplicationValue::Unidentified { location, sample });
                }
            }
            entries.extend(ids.into_iter().map(|id| (row.position, Some(id))));
        }
        entries
    }

    pub(super) fn hide_secrets(&self, text: String) -> String {
        self.cluster.auxiliary().iter().fold(text, |text, node| node.hide_secrets(&text))
    }

    fn add_outputs(&self, output: &Output, location: &Location, mut entries: Vec<Entry>) {
        for (_, id) in &mut entries {
            if output.keys().is_some() {
                *id = None;
                self.tally().recognized += 1;
            }
            self.tally().add_output(output.name(), id.as_deref());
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
