//! The `application` events of a history, indexed by id and by partition.

use std::collections::{BTreeMap, BTreeSet};

use history::application::{
    ApplicationValue, Declaration, Location, Mode, SendResult, Settled, Translated,
};
use history::fault::Moment;
use history::source::printable;
use history::{At, History};
use rustc_hash::FxHashMap;

use super::reference::References;
use crate::model::compaction::tombstone_retention_ms;
use crate::model::permissions::topic_of;

/// One output, as one read returned it.
#[derive(Clone, Copy, Debug)]
pub struct Sighting<'a> {
    pub(crate) location: &'a Location,
    pub(crate) offset: i64,
    pub at: Moment,
}

impl<'a> Sighting<'a> {
    /// Returns `None` for the store.
    pub(crate) fn topic(&self) -> Option<&'a str> {
        partition_of(self.location).map(topic_of)
    }

    pub fn describe(&self) -> String {
        match self.location {
            Location::Store => format!("row {} of the store", self.offset),
            partition => format!("{}@{}", name_of(partition), self.offset),
        }
    }
}

/// An id that the rig sent or that a source reported.
#[derive(Debug)]
pub struct Record<'a> {
    pub id: &'a str,
    pub(crate) key: &'a str,
    /// The input partition, or the instance of a source.
    pub stream: &'a str,
    /// The start of the send, or the first report.
    pub started: Moment,
    pub(crate) result: Option<(SendResult, Moment)>,
    pub reports: u32,
    /// Its offsets according to the final read of the input.
    pub(crate) copies: Vec<i64>,
    /// Its outputs according to the final reads, in offset order within each location.
    pub outputs: Vec<Sighting<'a>>,
    /// Its outputs as they were seen during the run, earliest first.
    pub live: Vec<Sighting<'a>>,
}

impl<'a> Record<'a> {
    fn new(id: &'a str, key: &'a str, stream: &'a str, started: Moment) -> Self {
        let (copies, outputs, live) = (Vec::new(), Vec::new(), Vec::new());
        Self { id, key, stream, started, result: None, reports: 0, copies, outputs, live }
    }

    pub(crate) const fn acknowledged_offset(&self) -> Option<i64> {
        match self.result {
            Some((SendResult::Ok(offset), _)) => Some(offset),
            _ => None,
        }
    }

    pub(crate) const fn aborted_offset(&self) -> Option<i64> {
        match self.result {
            Some((SendResult::Aborted(offset), _)) => Some(offset),
            _ => None,
        }
    }

    /// Returns true if the final read has an output of this record in the place of `seen`.
    pub(crate) fn keeps(&self, seen: &Sighting<'_>) -> bool {
        self.outputs.iter().any(|it| (it.location, it.offset) == (seen.location, seen.offset))
    }

    /// Returns the offset of its first copy in the input. A source's records have none.
    pub fn offset(&self) -> Option<i64> {
        self.copies.first().copied().or(self.acknowledged_offset()).or(self.aborted_offset())
    }

    /// Returns the completion of the send, or else its start.
    pub fn completed(&self) -> Moment {
        self.result.map_or(self.started, |(_, at)| at)
    }

    pub const fn has_output(&self) -> bool {
        !self.outputs.is_empty() || !self.live.is_empty()
    }

    /// Returns its final outputs in the topic that has the most. An application may write each
    /// input to several topics, so only those in one topic repeat each other.
    pub(crate) fn outputs_in_one_topic(&self) -> Vec<Sighting<'a>> {
        let mut topics: BTreeMap<Option<&str>, Vec<Sighting<'a>>> = BTreeMap::new();
        for output in &self.outputs {
            topics.entry(output.topic()).or_default().push(*output);
        }
        topics.into_values().max_by_key(Vec::len).unwrap_or_default()
    }
}

/// The state of the application's consumer groups in one input partition.
#[derive(Clone, Copy, Debug)]
pub struct Sample<'a> {
    pub at: Moment,
    /// The lowest offset that any group has committed.
    pub committed: Option<i64>,
    /// The highest value of `committed` so far.
    pub highest: Option<i64>,
    /// The last known owner.
    pub owner: Option<&'a str>,
}

/// An input partition, or an instance of a source.
#[derive(Debug, Default)]
pub struct Stream<'a> {
    /// Positions in [`Observations::records`], ordered by offset or by report. Inputs without a
    /// known offset are absent.
    pub(crate) records: Vec<usize>,
    /// Each differs from the one before.
    pub samples: Vec<Sample<'a>>,
    groups: BTreeMap<&'a str, i64>,
}

impl<'a> Stream<'a> {
    /// Returns the last sample.
    pub(crate) fn committed(&self) -> Option<i64> {
        self.samples.last()?.committed
    }

    /// Returns the first sample with a committed offset above `offset`.
    pub fn passing(&self, offset: i64) -> Option<&Sample<'a>> {
        self.samples.get(self.samples.partition_point(|sample| sample.highest <= Some(offset)))
    }

    /// Splits the samples into those before `at` and the others.
    pub fn split(&self, at: Moment) -> (&[Sample<'a>], &[Sample<'a>]) {
        self.samples.split_at(self.samples.partition_point(|sample| sample.at < at))
    }

    fn sample(&mut self, at: Moment, group: &'a str, offset: Option<i64>, owner: Option<&'a str>) {
        self.groups.extend(offset.map(|offset| (group, offset)));
        let last = self.samples.last();
        let committed = self.groups.values().copied().min();
        let owner = owner.or(last.and_then(|last| last.owner));
        if last.is_none_or(|last| (last.committed, last.owner) != (committed, owner)) {
            let highest = committed.max(last.and_then(|last| last.highest));
            self.samples.push(Sample { at, committed, highest, owner });
        }
    }
}

/// The extent of the final read of one location.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FinalRead<'a> {
    first_index: Option<u64>,
    /// The index of the `read` event.
    pub(crate) end: Option<u64>,
    error: Option<&'a str>,
    pub(crate) log_start: i64,
    pub(crate) last_offset: Option<i64>,
    last_live_offset: Option<i64>,
}

impl FinalRead<'_> {
    /// Returns true if the read had to return `offset`, which was known to be committed `at`.
    pub(crate) fn covers(&self, offset: i64, at: Moment) -> bool {
        self.log_start <= offset && Some(at.index) < self.first_index
    }
}

#[derive(Debug)]
pub struct Observations<'a> {
    pub history: &'a History,
    pub declaration: &'a Declaration,
    /// In the order of their sends or first reports.
    pub records: Vec<Record<'a>>,
    pub(crate) streams: BTreeMap<&'a str, Stream<'a>>,
    pub(crate) input_reads: BTreeMap<&'a str, FinalRead<'a>>,
    /// By partition. `None` is a sink's store.
    pub(crate) output_reads: BTreeMap<Option<&'a str>, FinalRead<'a>>,
    pub waits: Vec<(Moment, &'a Settled)>,
    /// The samples in which a group's assignment differs from its last one.
    pub rebalances: Vec<Moment>,
    assignments: BTreeMap<&'a str, &'a BTreeMap<String, String>>,
    pub(crate) last_report: Option<Moment>,
    pub(crate) disaster: Option<Moment>,
    pub(crate) translated: Vec<(Moment, &'a Translated)>,
    /// The number of final outputs in which no id was found.
    pub(crate) without_id: u64,
    /// An excerpt of one of them, for each topic.
    pub(crate) samples: Vec<(&'a Location, &'a str)>,
    /// The final outputs with an id that was neither sent nor reported.
    pub(crate) foreign: Vec<(&'a str, Sighting<'a>)>,
    /// The ids that were in the outputs before the first input, such as the initial rows of a table.
    pub(crate) initial: BTreeSet<&'a str>,
    /// True if probes reached an output, which proves that the application ran and ids are found.
    pub(crate) has_started: bool,
    /// The names of the risky states that a steered run aimed at.
    pub(crate) aims: &'a [String],
    pub references: References<'a>,
    /// The first id that was among the outputs before it was sent.
    pub(crate) first_leftover: Option<&'a str>,
}

impl<'a> Observations<'a> {
    /// Returns `None` if the run has no application.
    pub(crate) fn new(history: &'a History) -> Option<Self> {
        let declaration = history.declared_application()?;
        let outputs = declaration.outputs.iter().map(|partition| Some(partition.as_str()));
        let outputs = outputs
            .chain((declaration.mode == Mode::Sink || declaration.has_store).then_some(None));
        let mut all = Self {
            history,
            declaration,
            records: Vec::new(),
            streams: BTreeMap::new(),
            input_reads: BTreeMap::new(),
            output_reads: outputs.map(|output| (output, FinalRead::default())).collect(),
            waits: Vec::new(),
            rebalances: Vec::new(),
            assignments: BTreeMap::new(),
            last_report: None,
            disaster: None,
            translated: Vec::new(),
            without_id: 0,
            samples: Vec::new(),
            foreign: Vec::new(),
            initial: BTreeSet::new(),
            has_started: false,
            aims: &[],
            references: References::new(history),
            first_leftover: None,
        };
        // A source's output can be read before its id is reported, so ids need a pass of their own.
        let ids = all.add_ids();
        for event in &history.application {
            all.add(event, &ids);
        }
        if declaration.mode != Mode::Source {
            all.discard_leftovers();
        }
        for (position, record) in all.records.iter().enumerate() {
            if record.offset().is_some() || record.reports > 0 {
                all.streams.entry(record.stream).or_default().records.push(position);
            }
        }
        for stream in all.streams.values_mut() {
            stream.records.sort_by_key(|position| all.records[*position].offset());
        }
        Some(all)
    }

    /// An output that precedes its input is left from an earlier run. It could hide a loss or look
    /// like a duplicate, so no output with that id is evidence.
    fn discard_leftovers(&mut self) {
        for record in &mut self.records {
            if record.live.first().is_some_and(|output| output.at < record.started) {
                self.first_leftover.get_or_insert(record.id);
                record.live.clear();
                record.outputs.clear();
            }
        }
    }

    fn add_ids(&mut self) -> FxHashMap<&'a str, usize> {
        let mut ids = FxHashMap::default();
        let mut position = |records: &mut Vec<Record<'a>>, record: Record<'a>| {
            *ids.entry(record.id).or_insert_with(|| {
                records.push(record);
                records.len() - 1
            })
        };
        for event in &self.history.application {
            let at = moment(event);
            match &event.value {
                ApplicationValue::Sending { id, key, partition } => {
                    position(&mut self.records, Record::new(id, key, partition, at));
                }
                ApplicationValue::Reported { instance, ids } => {
                    for id in ids {
                        let found = position(&mut self.records, Record::new(id, "", instance, at));
                        self.records[found].reports += 1;
                    }
                }
                _ => {}
            }
        }
        ids
    }

    fn add(&mut self, event: &'a At<ApplicationValue>, ids: &FxHashMap<&str, usize>) {
        let at = moment(event);
        match &event.value {
            ApplicationValue::Declared(_)
            | ApplicationValue::Sending { .. }
            | ApplicationValue::Results { .. }
            | ApplicationValue::Finished(_) => {}
            ApplicationValue::Started { .. } => self.has_started = true,
            ApplicationValue::Steered { aims } => self.aims = aims,
            ApplicationValue::Unidentified { location, sample } => {
                self.samples.push((location, sample));
            }
            ApplicationValue::Reported { .. } => self.last_report = Some(at),
            ApplicationValue::Sent { id, result } => {
                if let Some(position) = ids.get(id.as_str()) {
                    self.records[*position].result = Some((*result, at));
                }
            }
            ApplicationValue::Offsets { group, offsets, owners } => {
                if self.assignments.insert(group, owners).is_some_and(|last| last != owners) {
                    self.rebalances.push(at);
                }
                for partition in offsets.keys().chain(owners.keys()) {
                    let owner = owners.get(partition).map(String::as_str);
                    let stream = self.streams.entry(partition).or_default();
                    stream.sample(at, group, offsets.get(partition).copied(), owner);
                }
            }
            ApplicationValue::Records { location, is_final, records } => {
                let last = records.iter().map(|(offset, _)| *offset).max();
                let read = self.read_of(location);
                if *is_final {
                    read.first_index.get_or_insert(at.index);
                    read.last_offset = read.last_offset.max(last);
                } else if *location != Location::Store {
                    read.last_live_offset = read.last_live_offset.max(last);
                }
                for (offset, id) in records {
                    let sighting = Sighting { location, offset: *offset, at };
                    self.add_sighting(sighting, *is_final, id.as_deref(), ids);
                }
            }
            ApplicationValue::Read { location, log_start, error, .. } => {
                let read = self.read_of(location);
                read.first_index.get_or_insert(at.index);
                (read.end, read.log_start) = (Some(at.index), *log_start);
                read.error = error.as_deref();
            }
            ApplicationValue::Settled(settled) => self.waits.push((at, settled)),
            ApplicationValue::Disaster => self.disaster = Some(at),
            ApplicationValue::Translated(translated) => self.translated.push((at, translated)),
        }
    }

    fn read_of(&mut self, location: &'a Location) -> &mut FinalRead<'a> {
        match location {
            Location::Input(partition) => self.input_reads.entry(partition).or_default(),
            output => self.output_reads.entry(partition_of(output)).or_default(),
        }
    }

    fn add_sighting(
        &mut self,
        sighting: Sighting<'a>,
        is_final: bool,
        id: Option<&'a str>,
        ids: &FxHashMap<&str, usize>,
    ) {
        let record = id.and_then(|id| ids.get(id)).map(|position| &mut self.records[*position]);
        match (sighting.location, record) {
            (Location::Input(partition), Some(record)) => {
                let is_new = record.copies.last() != Some(&sighting.offset);
                if is_final && is_new && record.stream == partition {
                    record.copies.push(sighting.offset);
                }
            }
            (Location::Input(_), None) => {}
            (_, Some(record)) => {
                let outputs = if is_final { &mut record.outputs } else { &mut record.live };
                // One output may mention its id several times.
                let position = |it: &Sighting<'a>| (it.location, it.offset);
                if outputs.last().map(position) != Some(position(&sighting)) {
                    outputs.push(sighting);
                }
            }
            (_, None) if !is_final => {
                let is_initial = self.records.first().is_none_or(|it| sighting.at < it.started);
                self.initial.extend(id.filter(|_| is_initial));
            }
            (_, None) => match id {
                Some(id) => self.foreign.push((id, sighting)),
                None => self.without_id += u64::from(!self.references.is_keyed(sighting.topic())),
            },
        }
    }

    pub(crate) fn is_compacted(&self, partition: &str) -> bool {
        tombstone_retention_ms(self.history, topic_of(partition)).is_some()
    }

    /// Returns the final read of an input partition, unless it may lack records below its end.
    pub(crate) fn complete_input(&self, partition: &str) -> Option<&FinalRead<'a>> {
        self.complete(partition, self.input_reads.get(partition)?)
    }

    /// Like [`Self::complete_input`], for any partition on the tested cluster.
    pub(crate) fn complete_log(&self, location: &'a Location) -> Option<&FinalRead<'a>> {
        match location {
            Location::Input(name) => self.complete_input(name),
            Location::Output(name) if self.declaration.mode != Mode::Mirror => {
                self.complete(name, self.output_reads.get(&Some(name.as_str()))?)
            }
            _ => None,
        }
    }

    /// Returns an output of `record` that was read from the tested cluster and is no longer there.
    pub(crate) fn vanished(&self, record: &Record<'a>) -> Option<Sighting<'a>> {
        let mut gone = record.live.iter().copied().filter(|it| !record.keeps(it));
        gone.find(|it| {
            self.complete_log(it.location).is_some_and(|read| read.covers(it.offset, it.at))
        })
    }

    /// Returns true if the application is known to have processed a record.
    pub(crate) fn has_worked(&self) -> bool {
        self.has_started || self.records.iter().any(Record::has_output)
    }

    /// Returns true if an event is part of a mirror's disaster, which may lose any record.
    pub(crate) fn is_in_disaster(&self, event: Moment) -> bool {
        self.disaster.is_some() && self.wait_before_disaster().is_none_or(|(at, _)| at < event)
    }

    fn complete<'r>(&self, partition: &str, read: &'r FinalRead<'a>) -> Option<&'r FinalRead<'a>> {
        (read.end.is_some() && read.error.is_none() && !self.is_compacted(partition))
            .then_some(read)
    }

    /// Returns why the final reads may lack an output that the application wrote.
    pub(crate) fn output_problem(&self) -> Option<String> {
        if let Some(id) = self.first_leftover {
            return Some(format!(
                "id {} had an output before it was sent; remove the outputs of earlier runs",
                printable(id)
            ));
        }
        let Some((settled, _)) = self.waits.last() else {
            return Some("the run ended before the application's outputs were read".to_owned());
        };
        if self.output_reads.is_empty() {
            return Some("no output of the application was read".to_owned());
        }
        self.output_reads.iter().find_map(|(partition, read)| {
            let problem = match read.error {
                Some(error) => format!("its final read failed: {}", printable(error)),
                None if read.end.is_none() || read.first_index < Some(settled.index) => {
                    "it was not read after the application had finished".to_owned()
                }
                // On the tested cluster, that is a loss.
                None if self.declaration.mode == Mode::Mirror
                    && read.last_offset < read.last_live_offset =>
                {
                    "its final read ended before an output that had been seen earlier".to_owned()
                }
                None if read.log_start > 0 => {
                    format!("the outputs below offset {} were deleted", read.log_start)
                }
                None if partition.is_some_and(|it| self.is_compacted(it)) => {
                    "compaction may have removed outputs".to_owned()
                }
                None => return None,
            };
            Some(format!("{}: {problem}", partition.unwrap_or(STORE)))
        })
    }

    /// Returns the last wait before a mirror's disaster, or else the last wait.
    pub fn wait_before_disaster(&self) -> Option<(Moment, &'a Settled)> {
        let disaster = self.disaster.unwrap_or(Moment::NEVER);
        self.waits.iter().rfind(|(at, _)| *at < disaster).copied()
    }
}

pub(crate) const STORE: &str = "the store";

pub(crate) const fn moment<T>(event: &At<T>) -> Moment {
    Moment { index: event.index, time_ns: event.time_ns }
}

pub(crate) fn partition_of(location: &Location) -> Option<&str> {
    match location {
        Location::Input(partition) | Location::Output(partition) => Some(partition),
        Location::Store => None,
    }
}

pub(crate) fn name_of(location: &Location) -> &str {
    partition_of(location).unwrap_or(STORE)
}
