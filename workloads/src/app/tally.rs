//! Tracks which ids have arrived, in order to decide how long a phase waits.
//!
//! These decisions never judge the application. A wait records why it ended, and the checkers take
//! a missing output for lost only after a wait that ended in silence.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use history::application::Guarantee;
use wire::TopicPartition;

use super::groups::Offsets;
use super::inputs::Content;

/// Outputs without a known id after which the start assumes that the ids are extracted wrongly.
const MAX_FOREIGN_OUTPUTS: u64 = 10;

/// What a wait is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// A probe has passed through each of this many partitions.
    Probes(u32),
    /// There is an output, and the application has consumed a probe from each of this many
    /// partitions. It may have filtered or aggregated them.
    Consumption(u32),
    /// The groups have consumed everything, and no output has appeared for this long.
    Drained(Duration),
    /// An id that a source printed is in the output.
    FirstDelivery,
    /// A source has printed more than this many ids.
    ReportAfter(u64),
    /// Every id that a source printed is in the output.
    Deliveries,
    /// Every input is processed.
    Inputs(Guarantee),
    /// A mirror has delivered what it read before its source cluster was killed.
    Leftovers,
}

/// How much longer to wait without progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    Done,
    /// Only outputs that are already under way can still arrive.
    ForOutputDelay,
    /// A session or a transaction may have to time out first.
    ForPatience,
}

#[derive(Default)]
pub(super) struct Tally {
    /// The id of every input that was sent.
    inputs: HashMap<Content, String>,
    /// The partition of each probe.
    probes: HashMap<String, TopicPartition>,
    /// The partitions from which a probe has arrived.
    probed: BTreeSet<TopicPartition>,
    /// The number of outputs with a probe's id, or with a key in place of an id.
    pub(super) recognized: u64,
    /// The number of outputs that must have an id before it counts as delivered.
    required: usize,
    /// The names of the outputs that have each id.
    seen: HashMap<String, Vec<String>>,
    /// True if any output has an expected id.
    has_match: bool,
    /// The expected ids that are not in the output.
    missing: HashSet<String>,
    /// The numbers of expected ids, of those that have arrived, and of all outputs.
    pub(super) expected: u64,
    delivered: u64,
    pub(super) outputs: u64,
    /// The number of outputs that have an id.
    identified: u64,
    /// The offset after the last input of each partition.
    pub(super) input_ends: Offsets,
    /// The last sample of each of the application's groups.
    pub(super) committed: BTreeMap<String, Offsets>,
    /// The application consumes other topics too, such as the repartition topics of Kafka Streams.
    /// An input may then wait in one of them, although its offset is committed.
    pub(super) has_stages: bool,
    /// The highest offsets that the failover group has tried to commit.
    pub(super) failover_offsets: Offsets,
    /// True if the application has a group, and none had a record left at the last sample.
    pub(super) is_drained: bool,
    /// An excerpt of the first output and its first id, for error messages.
    pub(super) first_output: Option<(String, Option<String>)>,
    /// The outputs for which the history has a sample without an id.
    pub(super) unidentified: BTreeSet<String>,
    /// Why the last HTTP request failed, if it did.
    pub(super) http_error: Option<String>,
}

impl Tally {
    pub(super) fn requiring(required: usize) -> Self {
        Self { required, ..Self::default() }
    }

    fn is_delivered(&self, id: &str) -> bool {
        self.seen.get(id).is_some_and(|outputs| outputs.len() >= self.required)
    }

    pub(super) fn add_probe(&mut self, id: String, partition: TopicPartition) {
        self.probes.insert(id, partition);
    }

    pub(super) fn is_probe(&self, id: &str) -> bool {
        self.probes.contains_key(id)
    }

    pub(super) fn add_input(&mut self, content: Content, id: String) {
        self.inputs.insert(content, id);
    }

    pub(super) fn input_id(&self, content: &Content) -> Option<String> {
        self.inputs.get(content).cloned()
    }

    pub(super) fn acknowledge(&mut self, id: &str, partition: TopicPartition, offset: i64) {
        self.input_ends.insert(partition, offset + 1);
        self.expect(id);
    }

    pub(super) fn expect(&mut self, id: &str) {
        self.expected += 1;
        self.has_match |= self.seen.contains_key(id);
        if self.is_delivered(id) {
            self.delivered += 1;
        } else {
            self.missing.insert(id.to_owned());
        }
    }

    /// Expects exactly the inputs in the log, which may lack acknowledged ones and have others.
    pub(super) fn expect_only(&mut self, inputs: Vec<(TopicPartition, i64, String)>) {
        self.missing.clear();
        self.input_ends.clear();
        for (partition, offset, id) in inputs {
            if !self.is_probe(&id) {
                self.acknowledge(&id, partition, offset);
            }
        }
    }

    pub(super) fn add_output(&mut self, output: &str, id: Option<&str>) {
        self.outputs += 1;
        let Some(id) = id else { return };
        self.identified += 1;
        self.probed.extend(self.probes.get(id).cloned());
        self.recognized += u64::from(self.is_probe(id));
        self.has_match |= self.missing.contains(id);
        let outputs = self.seen.entry(id.to_owned()).or_default();
        if !outputs.iter().any(|name| name == output) {
            outputs.push(output.to_owned());
        }
        self.delivered += u64::from(self.is_delivered(id) && self.missing.remove(id));
    }

    /// Returns true if a probe or an expected id is in the output.
    pub(super) fn has_started(&self) -> bool {
        self.recognized > 0 || self.has_match
    }

    /// Returns a number that grows as `goal` comes closer.
    pub(super) fn progress(&self, goal: Goal) -> u64 {
        match goal {
            Goal::Probes(_) => self.probed.len() as u64,
            Goal::Consumption(_) => self.consumed_partitions() as u64,
            Goal::FirstDelivery | Goal::ReportAfter(_) => 0,
            // A source never stops writing, so only the awaited ids count.
            Goal::Deliveries => self.delivered,
            Goal::Inputs(_) | Goal::Drained(_) | Goal::Leftovers => {
                let offsets = self.committed.values().flat_map(BTreeMap::values);
                let outputs = self.identified + self.recognized;
                offsets.fold(outputs, |sum, it| sum.saturating_add(it.unsigned_abs()))
            }
        }
    }

    /// `is_stable` is false if an error or an open transaction may hide outputs.
    pub(super) fn wait(&self, goal: Goal, is_stable: bool) -> Wait {
        let is_complete = self.missing.is_empty();
        let is_foreign = !self.has_started() && self.outputs >= MAX_FOREIGN_OUTPUTS;
        let (is_done, is_quiescent) = match goal {
            Goal::Probes(partitions) => (self.probed.len() >= partitions as usize, is_foreign),
            Goal::Consumption(partitions) => {
                let is_everywhere = self.consumed_partitions() >= partitions as usize;
                (self.has_started() && is_everywhere, self.has_started() || is_foreign)
            }
            Goal::Drained(_) => (false, is_stable && self.is_drained),
            Goal::FirstDelivery => {
                (self.has_started(), is_foreign && self.expected >= MAX_FOREIGN_OUTPUTS)
            }
            Goal::ReportAfter(count) => (self.expected > count, false),
            Goal::Deliveries => (is_complete, false),
            Goal::Leftovers => (is_complete, is_stable),
            Goal::Inputs(Guarantee::AtLeastOnce) if is_complete => (true, false),
            Goal::Inputs(_) => {
                // Until its offset is committed, an input may be processed again.
                let is_idle = is_stable && self.is_caught_up();
                if self.committed.is_empty() || self.has_stages {
                    let is_drained = self.is_drained && !self.committed.is_empty();
                    (false, is_idle && (is_complete || is_drained))
                } else {
                    (is_idle && is_complete, is_idle)
                }
            }
        };
        match (is_done, is_quiescent) {
            (true, _) => Wait::Done,
            (false, true) => Wait::ForOutputDelay,
            (false, false) => Wait::ForPatience,
        }
    }

    fn consumed_partitions(&self) -> usize {
        let committed = self.committed.values().flat_map(BTreeMap::keys);
        committed.chain(&self.probed).collect::<BTreeSet<_>>().len()
    }

    /// A group without any offset counts as a consumer of every input.
    fn is_caught_up(&self) -> bool {
        let is_consumed = |(partition, end): (&TopicPartition, &i64)| {
            let consumes = |it: &&Offsets| it.is_empty() || it.keys().any(|tp| tp.0 == partition.0);
            let groups = self.committed.values().filter(consumes);
            groups.map(|offsets| offsets.get(partition)).min().flatten() >= Some(end)
        };
        self.committed.is_empty() || self.input_ends.iter().all(is_consumed)
    }
}

#[cfg(test)]
mod tests {
    use Guarantee::{AtLeastOnce, ExactlyOnce};
    use Wait::{Done, ForOutputDelay, ForPatience};

    use super::*;

    fn input(partition: i32) -> TopicPartition {
        ("in".to_owned(), partition)
    }

    #[test]
    fn fan_out_waits_for_every_output() {
        let mut tally = Tally::requiring(2);
        tally.acknowledge("a", input(0), 0);
        for output in ["invoices", "invoices", "shipments"] {
            assert_eq!(tally.wait(Goal::Inputs(AtLeastOnce), true), ForPatience);
            tally.add_output(output, Some("a"));
        }
        assert_eq!(tally.wait(Goal::Inputs(AtLeastOnce), true), Done);
    }

    #[test]
    fn each_input_topic_needs_a_group_that_has_caught_up() {
        let mut tally = Tally::default();
        let partitions = [input(0), ("other".to_owned(), 0)];
        tally.input_ends = partitions.clone().map(|partition| (partition, 1)).into();
        for partition in partitions {
            assert_ne!(tally.wait(Goal::Inputs(ExactlyOnce), true), Done);
            tally.committed.insert(partition.0.clone(), [(partition, 1)].into());
        }
        assert_eq!(tally.wait(Goal::Inputs(ExactlyOnce), true), Done);
    }

    #[test]
    fn wait_is_short_only_if_no_timeout_can_release_more_outputs() {
        for (guarantee, is_delivered, committed, is_stable, expected) in [
            (AtLeastOnce, true, Some(0), false, Done),
            (AtLeastOnce, false, Some(8), true, ForOutputDelay),
            (AtLeastOnce, false, Some(7), true, ForPatience),
            (AtLeastOnce, false, Some(8), false, ForPatience),
            (AtLeastOnce, false, None, true, ForPatience),
            (ExactlyOnce, true, Some(8), true, Done),
            (ExactlyOnce, true, Some(7), true, ForPatience),
            (ExactlyOnce, true, Some(8), false, ForPatience),
            (ExactlyOnce, true, None, true, ForOutputDelay),
        ] {
            let mut tally = Tally::default();
            tally.acknowledge("a", input(0), 7);
            tally.add_output("out", is_delivered.then_some("a"));
            tally
                .committed
                .extend(committed.map(|offset| ("g".to_owned(), [(input(0), offset)].into())));
            let case = (guarantee, is_delivered, committed, is_stable);
            assert_eq!(tally.wait(Goal::Inputs(guarantee), is_stable), expected, "{case:?}");
            tally.has_stages = true;
            let is_patient = tally.wait(Goal::Inputs(guarantee), is_stable) == ForPatience;
            assert_eq!(is_patient, expected == ForPatience || !is_delivered, "{case:?}");
        }
    }

    #[test]
    fn inputs_in_the_log_replace_the_acknowledged_ones() {
        let mut tally = Tally::default();
        tally.add_probe("probe".into(), input(0));
        tally.acknowledge("lost", input(0), 1);
        tally.expect_only(vec![
            (input(0), 0, "probe".into()),
            (input(0), 1, "indeterminate".into()),
        ]);
        assert_eq!(tally.wait(Goal::Inputs(AtLeastOnce), true), ForPatience);
        tally.add_output("out", Some("indeterminate"));
        assert_eq!(tally.wait(Goal::Inputs(AtLeastOnce), true), Done);
    }

    #[test]
    fn start_needs_a_probe_from_every_partition_and_gives_up_on_foreign_ids() {
        let mut tally = Tally::default();
        tally.add_probe("1".into(), input(0));
        tally.add_probe("2".into(), input(1));
        for _ in 0..MAX_FOREIGN_OUTPUTS {
            assert_eq!(tally.wait(Goal::Probes(2), true), ForPatience);
            tally.add_output("out", Some("order-1"));
        }
        assert_eq!(tally.wait(Goal::Probes(2), true), ForOutputDelay);
        tally.add_output("out", Some("1"));
        assert_eq!(tally.wait(Goal::Probes(2), true), ForPatience);
        tally.add_output("out", Some("2"));
        assert_eq!(tally.wait(Goal::Probes(2), true), Done);
    }
}
