//! Merges the events of all logs in chronological order, each with its node and on a common clock.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use history::Symptom;
use history::broker::{BrokerChange as Change, BrokerEvent};
use history::source::printable;
use rustc_hash::{FxHashMap, FxHashSet};

use super::attribution::Attribution;
use super::clock::{Anchors, zone_name};
use super::selection::select;
use super::server_log::Logs;
use super::spool::{Place, Weight};
use super::stream::Stream;
use crate::error::ImportError;
use crate::options::Options;

/// The maximum number of events that are kept from logs. It bounds the memory of later stages.
pub(super) const MAX_EVENTS: usize = 300_000;

/// The time zones of all streams.
struct Clocks {
    stated_s: Option<i32>,
    /// The node of each stream, or its group if it has several or none.
    owners: Vec<String>,
    /// The index in `anchors` of each stream's owner.
    indices: Vec<usize>,
    anchors: Vec<Anchors>,
    all: Anchors,
}

impl Clocks {
    fn new(logs: &[Stream], nodes: &Attribution<'_>, stated_s: Option<i32>) -> Self {
        let name = |stream: &Stream| match stream.group() {
            "" => printable(stream.origin()),
            group => printable(group),
        };
        let owners: Vec<String> = logs
            .iter()
            .map(|it| nodes.sole_node(it).map_or_else(|| name(it), |id| format!("n{id}")))
            .collect();
        let mut by_owner: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (stream, owner) in owners.iter().enumerate() {
            by_owner.entry(owner).or_default().push(stream);
        }
        let (mut indices, mut anchors) = (vec![0; logs.len()], Vec::new());
        for streams in by_owner.values() {
            for stream in streams {
                indices[*stream] = anchors.len();
            }
            anchors.push(Anchors::merge(streams.iter().map(|stream| &logs[*stream].anchors)));
        }
        Self { stated_s, all: Anchors::merge(anchors.iter()), owners, indices, anchors }
    }

    /// Returns the zone of an event, and how it was obtained unless it is certain.
    fn zone(&self, place: Place) -> (i32, Option<&'static str>) {
        if let Some(offset_s) = place.time.offset_s.or(self.stated_s) {
            return (offset_s, None);
        }
        match self.anchors[self.indices[place.stream]].offset_s_at(place.time) {
            Some(0) => (0, None),
            Some(offset_s) => (offset_s, Some("derived from Unix times in them")),
            None => (self.all.offset_s_at(place.time))
                .map_or((0, Some("assumed")), |it| (it, Some("assumed from other nodes' logs"))),
        }
    }
}

/// Returns at most `limit` events, and adds the assumptions made to `notes`.
pub(super) fn merge(
    logs: Logs,
    options: &Options,
    limit: usize,
    notes: &mut Vec<String>,
) -> Result<Vec<BrokerEvent>, ImportError> {
    let failed = |error: io::Error| ImportError::new("a temporary file", None, error.to_string());
    let Logs { streams, mut spool, names, undated, .. } = logs;
    require_one_cluster(&streams)?;
    notes.extend(undated.map(|(count, first)| {
        format!(
            "lines without a date and time were read in line order, with the time of a neighboring \
             line if there is one: {count}, starting at {}:{}",
            printable(&streams[first.stream].path),
            first.line
        )
    }));
    let mut authors = Attribution::new(&streams, &names, &options.nodes)?;
    authors.read_claims(&mut spool).map_err(failed)?;
    let clocks = Clocks::new(&streams, &authors, options.log_utc_offset_s);
    let mut kept = None;
    if spool.events > limit {
        notes.push(format!(
            "the logs have {} events, of which {limit} were kept: those nearest to losses and \
             outages, and the latest; for complete counts and timelines, pass fewer files",
            spool.events
        ));
        let wall_ns = |place: Place| place.time.wall_ns(clocks.zone(place).0);
        kept = Some(select(&mut spool, limit, wall_ns).map_err(failed)?.into_iter().peekable());
    }
    let mut zones: BTreeMap<(i32, &str), BTreeSet<&str>> = BTreeMap::new();
    let (mut events, mut order) = (Vec::with_capacity(spool.events.min(limit)), Vec::new());
    let mut first_isrs = FirstIsrs::default();
    // The streams and partitions whose last state change was kept.
    let mut unbroken = FxHashSet::default();
    let read = spool.for_each(|index, entry| {
        let is_dropped = kept.as_mut().is_some_and(|kept| kept.next_if_eq(&index).is_none());
        let mut place = entry.place;
        if let Some(first) = streams[place.stream].first_line.filter(|_| !place.is_timed()) {
            place.time = first.time;
        }
        if entry.weight == Weight::Claim {
            let partition = place.partition.map(|name| names.get(name));
            first_isrs.add(partition, place.time.wall_ns(clocks.zone(place).0), entry.change()?);
        }
        let is_state = !matches!(entry.weight, Weight::Claim | Weight::Minor | Weight::Symptom);
        let key = (place.stream, place.partition);
        let change = if entry.weight != Weight::Claim && !is_dropped {
            unbroken.extend(kept.is_some().then_some(key));
            entry.change()?
        } else if is_state && unbroken.remove(&key) {
            Change::Omitted
        } else {
            return Ok(());
        };
        let Some(node) = authors.author(place, &change) else { return Ok(()) };
        let (stream, (offset_s, reason)) = (&streams[place.stream], clocks.zone(place));
        if let Some(reason) = reason {
            zones.entry((offset_s, reason)).or_default().insert(&clocks.owners[place.stream]);
        }
        let partition = place.partition.filter(|_| !matches!(change, Change::Config { .. }));
        let (wall_ns, line) = (place.time.wall_ns(offset_s), i64::from(place.line));
        // Log platforms export the newest line first.
        let position = if place.is_timed() { wall_ns } else { i64::MAX };
        order.push((position, &stream.path, if stream.descents > 0 { -line } else { line }));
        events.push(Some(BrokerEvent {
            node,
            file: stream.path.clone(),
            line: Some(place.line.into()),
            wall_ns: place.is_timed().then_some(wall_ns),
            partition: partition.map(|name| names.get(name).to_owned()),
            change,
        }));
        Ok(())
    });
    read.map_err(failed)?;
    notes.extend(zones.into_iter().map(|((offset_s, reason), owners)| {
        format!(
            "the logs of {} state no time zone; {} was {reason} (override with --log-timezone)",
            Vec::from_iter(owners).join(", "),
            zone_name(offset_s)
        )
    }));
    for (path, event) in last_lines(&streams, &authors, &clocks, events.iter().flatten()) {
        order.push((event.wall_ns.unwrap_or_default(), path, i64::MAX));
        events.push(Some(event));
    }
    authors.finish(notes)?;
    events.iter_mut().flatten().for_each(|event| first_isrs.complete(event));
    let mut indices: Vec<usize> = (0..events.len()).collect();
    indices.sort_by_key(|index| order[*index]);
    let mut repeats = Repeats::default();
    indices.retain(|index| events[*index].as_ref().is_some_and(|event| repeats.is_new(event)));
    Ok(indices.into_iter().filter_map(|index| events[index].take()).collect())
}

/// Fails if one node id belongs to two clusters at the same time, since events name only that id.
fn require_one_cluster(streams: &[Stream]) -> Result<(), ImportError> {
    let mut spans = Vec::new();
    for stream in streams.iter().filter(|it| it.clusters.len() == 1) {
        let Some((cluster, first)) = stream.clusters.first().zip(stream.first_line) else {
            continue;
        };
        for (id, last) in stream.last_lines.iter().filter_map(|(id, last)| id.zip(Some(last))) {
            spans.push((id, first.time.local_ns, last.time.local_ns, cluster, stream.origin()));
        }
    }
    spans.sort_unstable();
    for ((id, _, end, cluster, origin), (next_id, start, _, next_cluster, next_origin)) in
        spans.iter().zip(spans.iter().skip(1))
    {
        if id == next_id && cluster != next_cluster && start < end {
            let reason = format!(
                "n{id} belongs to cluster {cluster}, but at the same time to cluster \
                 {next_cluster} in {}; pass the files of each cluster separately",
                printable(next_origin)
            );
            return Err(ImportError::new(origin, None, reason));
        }
    }
    Ok(())
}

/// Returns the file and last line of each node whose logs continue after its last event.
fn last_lines<'a, 'b>(
    streams: &'a [Stream],
    authors: &Attribution<'_>,
    clocks: &Clocks,
    events: impl Iterator<Item = &'b BrokerEvent>,
) -> Vec<(&'a String, BrokerEvent)> {
    let mut ends: FxHashMap<&str, Option<i64>> = FxHashMap::default();
    for event in events.filter(|event| !event.change.is_from_client()) {
        let end = ends.entry(&event.node).or_default();
        *end = event.wall_ns.max(*end);
    }
    let mut lines = BTreeMap::new();
    for place in streams.iter().flat_map(|stream| stream.last_lines.values()) {
        let stream = &streams[place.stream];
        let id = place.node.or_else(|| authors.sole_node(stream));
        let node = id.map_or_else(|| stream.origin().to_owned(), |id| format!("n{id}"));
        let wall_ns = Some(place.time.wall_ns(clocks.zone(*place).0));
        let Some(end) = ends.get_mut(node.as_str()).filter(|end| **end < wall_ns) else { continue };
        *end = wall_ns;
        let (file, line, change) = (stream.path.clone(), Some(place.line.into()), Change::LastLine);
        let event =
            BrokerEvent { node: node.clone(), file, line, wall_ns, partition: None, change };
        lines.insert(node, (&stream.path, event));
    }
    lines.into_values().collect()
}

/// The earliest time and ISR that a controller sent for each partition and leader epoch.
#[derive(Default)]
struct FirstIsrs<'a>(FxHashMap<&'a str, FxHashMap<i32, (i64, Vec<i32>)>>);

impl<'a> FirstIsrs<'a> {
    /// A later request, such as a new controller's, may have a later ISR of the same epoch.
    const MAX_DELAY_NS: u64 = 60_000_000_000;

    fn add(&mut self, partition: Option<&'a str>, wall_ns: i64, claim: Change) {
        if let (Some(partition), Change::Leader { epoch, isr: Some(isr), .. }) = (partition, claim)
        {
            let epochs = self.0.entry(partition).or_default();
            if epochs.get(&epoch).is_none_or(|(first_ns, _)| wall_ns < *first_ns) {
                epochs.insert(epoch, (wall_ns, isr));
            }
        }
    }

    /// Adds the ISR to a leader's event that lacks it.
    fn complete(&self, event: &mut BrokerEvent) {
        if let Change::Leader { epoch, isr: missing @ None, .. } = &mut event.change
            && let Some(epochs) = event.partition.as_deref().and_then(|name| self.0.get(name))
            && let Some((sent_ns, isr)) = epochs.get(epoch)
            && event.wall_ns.is_some_and(|ns| ns.abs_diff(*sent_ns) <= Self::MAX_DELAY_NS)
        {
            *missing = Some(isr.clone());
        }
    }
}

/// The node and time of an event unless it may be replayed, its partition, and its change.
type EventKey<'a> = (Option<(&'a str, Option<i64>)>, Option<&'a str>, &'a Change);

/// Detects repeated events. A message can be in several files, every controller logs a metadata
/// record again whenever it replays it, and every replica logs its topic's configs.
#[derive(Default)]
struct Repeats<'a> {
    seen: FxHashSet<EventKey<'a>>,
    /// The nodes that are shutting down, which they log twice.
    stopping: FxHashSet<&'a str>,
    /// The latest value of each config, by topic or node and name.
    configs: FxHashMap<(Result<&'a str, &'a str>, &'a str), &'a str>,
}

impl<'a> Repeats<'a> {
    fn is_new(&mut self, event: &'a BrokerEvent) -> bool {
        let BrokerEvent { node, wall_ns, partition, change, .. } = event;
        if let Change::Config { topic, name, value } = change {
            let owner = topic.as_deref().ok_or(node.as_str());
            return self.configs.insert((owner, name), value) != Some(value);
        }
        match change {
            Change::ShuttingDown if !self.stopping.insert(node) => return false,
            Change::Started | Change::ControllerStarted | Change::Stopped | Change::Ready => {
                self.stopping.remove(node.as_str());
            }
            Change::Complaint(it) if it.symptom == Symptom::StartupExit => {
                self.stopping.remove(node.as_str());
            }
            _ => {}
        }
        let is_replayed = matches!(
            change,
            Change::Elected { .. }
                | Change::Assigned { .. }
                | Change::TopicDeleted { id: Some(_), .. }
        );
        if wall_ns.is_none() && !is_replayed {
            return true;
        }
        let origin = (!is_replayed).then_some((node.as_str(), *wall_ns));
        self.seen.insert((origin, partition.as_deref(), change))
    }
}
