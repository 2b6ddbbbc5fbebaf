//! Reference runs: the application processes the tested run's inputs again, without faults.
//!
//! Faults decide which sends reach the log, so the inputs are known only after the tested run. A
//! reference run copies the committed records, with their partitions and timestamps, to a new
//! cluster with new instances and services.
//!
//! The first reference run finds all inputs waiting. If its results differ from the tested ones, a
//! second gets them gradually, so that results which depend on batching or on the interleaving of
//! partitions show as nondeterministic. Comparisons here only save time; the checkers repeat them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::deadline::Deadline;
use history::ObserverEvent;
use history::application::{ApplicationValue, Finished};
use history::{Expiry, Key};
use kafka_protocol::records::Record;
use tokio::time::sleep;
use wire::TopicPartition;
use wire::records::Payload;

use super::final_reads::{OutputReads, Read, retry};
use super::inputs::Content;
use super::results::{Rows, reduce};
use super::sender::{MAX_BATCH_BYTES, RECORD_OVERHEAD_BYTES, produce};
use super::tally::Goal;
use super::{Application, MAX_EVENT_IDS, SAMPLE_INTERVAL};

/// The second run gets its inputs in this many slices, the first few of them before it starts.
const SLICES: usize = 50;
const EARLY_SLICES: usize = 5;
const SLICE_INTERVAL: Duration = Duration::from_millis(100);
/// Replaces `output-delay` once a run has the same results as the one before.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(3);

/// The results of one run.
#[derive(Default)]
struct Outcome {
    /// By topic. `None` is the store.
    results: BTreeMap<Option<String>, Rows>,
    is_lagging: bool,
}

/// The inputs of the tested run, and the progress of its reference runs.
pub struct Replay {
    recorder: Arc<dyn history::Record>,
    inputs: BTreeMap<TopicPartition, Vec<Payload>>,
    schema_ids: Vec<u32>,
    /// The groups that start with offset 0 in these partitions.
    groups: BTreeMap<String, Vec<TopicPartition>>,
    previous: Outcome,
    next_run: Option<u32>,
}

impl Replay {
    /// Returns the number of the next reference run, if one is needed.
    pub const fn next_run(&self) -> Option<u32> {
        self.next_run
    }

    /// Records that the next run could not be started.
    pub fn fail(&mut self, error: String) {
        self.finish(Err(error));
    }

    fn finish(&mut self, outcome: Result<Outcome, String>) {
        let Some(run) = self.next_run else { return };
        let record = |value| self.recorder.record(ObserverEvent::Application(value).into());
        let (error, outcome) = (outcome.as_ref().err().cloned(), outcome.unwrap_or_default());
        for (topic, rows) in &outcome.results {
            for rows in rows.iter().cloned().collect::<Vec<_>>().chunks(MAX_EVENT_IDS) {
                record(ApplicationValue::Results { run, topic: topic.clone(), rows: rows.into() });
            }
        }
        let inputs = self.inputs.values().map(Vec::len).sum::<usize>() as u64;
        let rows = outcome.results.values().map(Rows::len).sum::<usize>() as u64;
        let is_disputed = run == 1 && rows > 0 && outcome.results != self.previous.results;
        self.next_run = (error.is_none() && (run == 0 || is_disputed)).then_some(run + 1);
        let is_lagging = outcome.is_lagging;
        record(ApplicationValue::Finished(Finished { run, inputs, rows, is_lagging, error }));
        self.previous = outcome;
    }
}

fn check_complete<T>(name: &str, read: &Read<T>) -> Result<(), String> {
    match &read.error {
        Some(error) => Err(format!("cannot read {name}: {error}")),
        None if read.log_start > 0 => Err(format!("the first records of {name} were deleted")),
        None => Ok(()),
    }
}

impl Application {
    /// Records the final read of every input and output, and the results of the tested run. Returns
    /// what a reference run needs, if the application has a reference and its results can be compared.
    pub async fn read_back(&self, is_recovered: bool) -> Option<Replay> {
        let (reads, outputs) = self.read_all(is_recovered).await;
        let outputs = outputs.as_slice();
        if !self.spec.has_reference() || !self.has_started() {
            return None;
        }
        let (mut outcome, mut inputs) = (self.outcome(outputs).await, BTreeMap::new());
        for (tp, mut read) in reads {
            outcome = check_complete(&Key::new(&tp.0, tp.1).to_string(), &read).and(outcome);
            // The application writes its own records again.
            read.items.retain(|it| self.tally().input_id(&Content::of_record(it)).is_some());
            let payload = |Record { key, value, timestamp, headers, .. }| Payload {
                key,
                value,
                time_ms: timestamp,
                headers,
            };
            inputs.insert(tp, read.items.into_iter().map(payload).collect());
        }
        // With `auto.offset.reset=latest`, the tested run skipped some probes. Only ids show which,
        // so without ids the application must find the beginning by itself.
        let has_ids = self.spec.outputs.iter().all(|output| output.keys().is_none());
        let groups = self.tally().committed.clone().into_iter().filter(|_| has_ids);
        let mut replay = Replay {
            recorder: Arc::clone(&self.recorder),
            inputs,
            schema_ids: self.encodings.input_ids(),
            groups: groups.map(|(name, offsets)| (name, offsets.into_keys().collect())).collect(),
            previous: Outcome::default(),
            next_run: Some(0),
        };
        replay.finish(outcome);
        self.encodings.close().await;
        replay.next_run.map(|_| replay)
    }

    /// Performs the next reference run with this application, which must not have been started.
    pub async fn replay(&self, replay: &mut Replay) {
        let outcome = self.process(replay).await;
        replay.finish(outcome);
        self.encodings.close().await;
    }

    async fn process(&self, replay: &Replay) -> Result<Outcome, String> {
        if self.encodings.input_ids() != replay.schema_ids {
            return Err("the registry gave the input schemas other IDs than before".to_owned());
        }
        self.sample_outputs(&mut *self.outputs.lock().await).await;
        if self.tally().outputs > 0 {
            return Err("the store was not empty; keep it in a service or in {{shared-dir}}".into());
        }
        for (name, partitions) in &replay.groups {
            let mut group = self.group(&self.bootstrap, name);
            let rewound = group.rewind(partitions.clone(), self.spec.patience).await;
            rewound.map_err(|error| format!("cannot create the group {name}: {error}"))?;
        }
        let early = if replay.next_run == Some(1) { SLICES } else { EARLY_SLICES };
        self.load(replay, [0, early]).await?;
        self.cluster.start_instances().await.map_err(|error| error.to_string())?;
        self.await_consumption().await;
        for slice in early..SLICES {
            self.load(replay, [slice, slice + 1]).await?;
            sleep(SLICE_INTERVAL).await;
        }
        let delay = self.spec.output_delay;
        match self.drain(CONFIRMATION_DELAY.min(delay)).await {
            Ok(outcome) if outcome.results == replay.previous.results => Ok(outcome),
            _ => self.drain(delay).await,
        }
    }

    /// Waits until the application has an output, or has been assigned an input.
    async fn await_consumption(&self) {
        let deadline = Deadline::after(self.spec.patience);
        while self.tally().outputs == 0 && deadline.expiry().is_none() {
            let mut groups = self.groups.lock().await;
            self.sample_groups(&mut groups).await;
            if groups.has_owners() {
                return;
            }
            self.sample_outputs(&mut *self.outputs.lock().await).await;
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// Writes the inputs from the first of these slices up to the second.
    async fn load(&self, replay: &Replay, slices: [usize; 2]) -> Result<(), String> {
        for (tp, payloads) in &replay.inputs {
            let mut router = self.router(&self.bootstrap, &tp.0);
            let [start, end] = slices.map(|slice| payloads.len() * slice / SLICES);
            let payloads = &payloads[start..end];
            let bytes = payloads.first().map_or(0, |it| Content::of_payload(it).bytes());
            for batch in payloads.chunks(MAX_BATCH_BYTES.div_ceil(bytes + RECORD_OVERHEAD_BYTES)) {
                let written = produce(&mut router, tp, batch.to_vec()).await;
                written.map_err(|error| format!("cannot write its inputs: {error}"))?;
            }
        }
        Ok(())
    }

    async fn drain(&self, delay: Duration) -> Result<Outcome, String> {
        match self.wait(Goal::Drained(delay), &|| false).await.expiry {
            Some(Expiry::Elapsed) => self.outcome(&self.read_outputs(true).await).await,
            _ => Err("the application never became idle".to_owned()),
        }
    }

    async fn outcome(&self, outputs: &[OutputReads]) -> Result<Outcome, String> {
        let mut results = BTreeMap::new();
        for (output, reads) in self.spec.outputs.iter().zip(outputs) {
            reads.iter().try_for_each(|(_, read)| check_complete(output.name(), read))?;
            let partitions: Vec<_> = reads.iter().map(|(_, read)| &read.items[..]).collect();
            let rows = reduce(output, &partitions).map_err(|error| self.hide_secrets(error))?;
            results.insert(output.topic.clone(), rows);
        }
        let groups = self.groups.lock().await;
        let lag = retry(|| self.lag(&groups)).await;
        let lag = lag.map_err(|error| format!("cannot measure the consumer lag: {error}"))?;
        Ok(Outcome { results, is_lagging: lag.is_certain })
    }
}
