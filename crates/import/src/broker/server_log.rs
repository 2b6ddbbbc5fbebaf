//! Converts brokers' log files to events, attributed to nodes and on a common clock.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use history::broker::{BrokerChange, BrokerEvent};

use super::clock::{Timestamp, zone_name};
use super::fields::split_path;
use super::messages;

/// Kafka's file names, to which rotation appends a suffix.
const NAMES: &[&str] = &["server.log", "state-change.log", "controller.log", "kafkaServer.out"];
const LEVELS: &[&str] = &[" TRACE ", " DEBUG ", " INFO ", " WARN ", " ERROR "];

/// A parsed log file.
#[derive(Default)]
pub(super) struct ServerLog {
    path: String,
    /// The output of each container, by its `docker compose logs` prefix. A plain file has one.
    streams: BTreeMap<String, Stream>,
    pub(super) used: u64,
    pub(super) skipped: u64,
}

#[derive(Default)]
struct Stream {
    first_node: Option<i32>,
    current_node: Option<i32>,
    /// The time of the `KafkaConfig values:` listing that is being read.
    config_listing: Option<Timestamp>,
    entries: Vec<Entry>,
    /// The timestamps whose zone could be derived from their message.
    anchors: Vec<Timestamp>,
}

struct Entry {
    node: Option<i32>,
    line: u64,
    time: Timestamp,
    partition: Option<String>,
    change: BrokerChange,
}

fn has_standard_name(name: &str) -> bool {
    NAMES.iter().any(|known| name.starts_with(known))
}

/// Returns true if a file that starts with `head` is a broker's log.
pub(super) fn is_server_log(name: &str, head: &str) -> bool {
    let is_from_broker = |message: &str| {
        messages::node_id(message).is_some()
            || ["(kafka.server.", "(kafka.log.", "Log partition="]
                .iter()
                .any(|it| message.contains(it))
            || (has_standard_name(name) && LEVELS.iter().any(|level| message.contains(level)))
    };
    (has_standard_name(name) && head.trim().is_empty())
        || head.lines().any(|line| {
            Timestamp::split(&unwrap_json(line)).is_some_and(|(.., rest)| is_from_broker(rest))
        })
}

/// Converts a line of Docker's `json-file` driver or of a JSON log layout to plain text.
fn unwrap_json(line: &str) -> Cow<'_, str> {
    let object = line.starts_with('{').then(|| serde_json::from_str::<serde_json::Value>(line));
    let Some(Ok(object)) = object else { return line.into() };
    let field = |names: &[&str]| names.iter().find_map(|name| object[name].as_str());
    match (field(&["log"]), field(&["@timestamp", "timestamp", "time"]), field(&["message"])) {
        (Some(text), ..) => text.trim_end().to_owned().into(),
        (None, Some(time), Some(message)) => format!("{time} {message}").into(),
        _ => line.into(),
    }
}

pub(super) fn parse(path: &str, text: &str) -> ServerLog {
    let mut log = ServerLog { path: path.to_owned(), ..ServerLog::default() };
    for (number, line) in (1..).zip(text.lines()) {
        let line = unwrap_json(line);
        let container = line.split_once(" | ").map(|(prefix, _)| prefix.trim());
        let container = container.filter(|name| !name.contains([' ', ':'])).unwrap_or_default();
        if log.streams.entry(container.to_owned()).or_default().add(number, &line) {
            log.used += 1;
        } else if !line.trim().is_empty() {
            log.skipped += 1;
        }
    }
    log
}

impl Stream {
    /// Parses one line. Returns true if it yields an event.
    fn add(&mut self, line: u64, text: &str) -> bool {
        let listed = self.config_listing.zip(messages::listed_config(text));
        let (time, changes) = if let Some((time, config)) = listed {
            (time, vec![(None, config)])
        } else if let Some((_, time, message)) = Timestamp::split(text) {
            self.current_node = messages::node_id(message).or(self.current_node);
            self.first_node = self.first_node.or(self.current_node);
            if !message.contains(" = ") {
                self.config_listing = message.contains("KafkaConfig values:").then_some(time);
            }
            if let offset_s @ Some(_) = time.implied_offset_s(message) {
                self.anchors.push(Timestamp { offset_s, ..time });
            }
            (time, messages::parse(message))
        } else {
            return false;
        };
        let is_used = !changes.is_empty();
        for (partition, change) in changes {
            self.entries.push(Entry { node: self.current_node, line, time, partition, change });
        }
        is_used
    }
}

/// Names the node that wrote `stream`. A rotated file may not contain the node's id, in which case
/// the other files in its directory supply it if they agree.
fn node_name(logs: &[ServerLog], log: &ServerLog, stream: &Stream) -> String {
    let (directory, name) = split_path(&log.path);
    let id = stream.first_node.or_else(|| {
        let siblings = logs.iter().filter(|other| split_path(&other.path).0 == directory);
        let streams = siblings.flat_map(|other| other.streams.values());
        let ids: BTreeSet<i32> = streams.filter_map(|other| other.first_node).collect();
        ids.first().copied().filter(|_| ids.len() == 1 && has_standard_name(name))
    });
    id.map_or_else(|| log.path.clone(), |id| format!("n{id}"))
}

/// Returns the zone of the anchor closest to `time`, since daylight saving time changes the zone.
/// `anchors` must be sorted.
fn nearest_offset_s(anchors: &[Timestamp], time: Timestamp) -> Option<i32> {
    let next = anchors.partition_point(|anchor| anchor.local_ns < time.local_ns);
    let neighbours = anchors.iter().skip(next.saturating_sub(1)).take(2);
    neighbours.min_by_key(|anchor| anchor.local_ns.abs_diff(time.local_ns))?.offset_s
}

/// Merges `logs` in chronological order, and adds the time zones that it used to `notes`.
pub(super) fn merge(
    logs: &[ServerLog],
    utc_offset_s: Option<i32>,
    notes: &mut Vec<String>,
) -> Vec<BrokerEvent> {
    let mut streams = Vec::new();
    let mut anchors: BTreeMap<String, Vec<Timestamp>> = BTreeMap::new();
    for log in logs {
        for stream in log.streams.values() {
            let node = node_name(logs, log, stream);
            anchors.entry(node.clone()).or_default().extend(&stream.anchors);
            streams.push((&log.path, node, stream));
        }
    }
    let mut all_anchors: Vec<Timestamp> = anchors.values().flatten().copied().collect();
    for list in anchors.values_mut().chain([&mut all_anchors]) {
        list.sort_by_key(|anchor| anchor.local_ns);
    }
    let mut zones: BTreeMap<(i32, &str), BTreeSet<&str>> = BTreeMap::new();
    let mut events = Vec::new();
    for (path, node, stream) in &streams {
        for entry in &stream.entries {
            let stated = entry.time.offset_s.or(utc_offset_s);
            let own = nearest_offset_s(&anchors[node], entry.time);
            let (offset_s, reason) = match (stated, own, nearest_offset_s(&all_anchors, entry.time))
            {
                (Some(offset_s), ..) | (None, Some(offset_s @ 0), _) => (offset_s, None),
                (None, Some(offset_s), _) => (offset_s, Some("derived from Unix times in them")),
                (None, None, Some(offset_s)) => (offset_s, Some("assumed from other nodes' logs")),
                (None, None, None) => (0, Some("assumed")),
            };
            if let Some(reason) = reason {
                zones.entry((offset_s, reason)).or_default().insert(node);
            }
            events.push(BrokerEvent {
                node: entry.node.map_or_else(|| node.clone(), |id| format!("n{id}")),
                file: (*path).clone(),
                line: Some(entry.line),
                wall_ns: Some(entry.time.wall_ns(offset_s)),
                partition: entry.partition.clone(),
                change: entry.change.clone(),
            });
        }
    }
    notes.extend(zones.into_iter().map(|((offset_s, reason), nodes)| {
        format!(
            "the logs of {} state no time zone; {} was {reason} (override with --log-timezone)",
            Vec::from_iter(nodes).join(", "),
            zone_name(offset_s)
        )
    }));
    events.sort_by_key(|event| event.wall_ns);
    events
}
