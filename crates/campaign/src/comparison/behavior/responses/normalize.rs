//! Removes from a lane's responses what the protocol leaves open. [`OPEN`] is the complete list.

use std::collections::BTreeMap;

use history::OFFSETS_TOPIC;
use history::lane::{Response, ResponseBody, StepResponses};
use serde_json::Value as Json;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    Omit,
    /// Replaces each value with its number in the order of first appearance.
    Number(&'static str),
    /// Names the record that was sent with this timestamp, if there is one.
    Time,
    /// Keeps only whether there is a value.
    Any,
    AnyAfterRestart,
    /// Hides the partitions of the offsets topic in a list of topics.
    Internal,
    Sort,
    /// Concatenates the lists of the Fetch responses of one read.
    Join,
}

pub(super) struct Open {
    /// Names of fields, at any depth of any response.
    pub(super) fields: &'static [&'static str],
    rule: Rule,
    pub(super) reason: &'static str,
}

const fn open(rule: Rule, fields: &'static [&'static str], reason: &'static str) -> Open {
    Open { fields, rule, reason }
}

pub(super) const OPEN: &[Open] = &[
    open(
        Rule::Omit,
        &["error_message", "batch_index_error_message", "documentation"],
        "Text for people is not compared.",
    ),
    open(
        Rule::Number("topic"),
        &["topic_id"],
        "Topic IDs are random. They must be equal in the same places.",
    ),
    open(
        Rule::Number("producer"),
        &["producer_id"],
        "Producer IDs come from each broker's block. They must be equal in the same places.",
    ),
    open(
        Rule::Number("member"),
        &["member_id", "leader"],
        "Member IDs are random. They must be equal in the same places.",
    ),
    open(
        Rule::Time,
        &[
            "timestamp",
            "max_timestamp",
            "last_timestamp",
            "log_append_time_ms",
            "transaction_start_time_ms",
        ],
        "The runs have other clocks. A time must be that of the same record, or a broker's in both.",
    ),
    open(
        Rule::Any,
        &["cluster_id", "controller_id", "node_id", "host", "port", "client_host"],
        "The cluster places its controller, coordinators and listeners. Only their absence is compared.",
    ),
    open(
        Rule::Omit,
        &["base_timestamp"],
        "It only encodes the records' timestamps, which are compared.",
    ),
    open(
        Rule::Internal,
        &["topics"],
        "The cluster chooses a group's partition of the offsets topic.",
    ),
    open(
        Rule::Any,
        &["coordinator_epoch"],
        "It counts the coordinator's elections. Only its absence is compared.",
    ),
    open(
        Rule::AnyAfterRestart,
        &["leader_epoch"],
        "After a restart only its absence is compared, because timing decides the number of elections.",
    ),
    open(
        Rule::Join,
        &["records", "aborted_transactions"],
        "A broker may return any number of batches, so the Fetch responses of one read are joined.",
    ),
    open(
        Rule::Sort,
        &[
            "aborted_transactions",
            "active_producers",
            "brokers",
            "configs",
            "credential_infos",
            "isr_nodes",
            "partitions",
            "subscribed_topic_names",
            "topic_partitions",
            "topics",
        ],
        "These lists are sets.",
    ),
];

/// The fields that identify an entry of a list, in the order in which they sort it.
const IDENTITY: [&str; 7] =
    ["name", "topic", "topic_id", "partition_index", "producer_id", "first_offset", "mechanism"];
const NIL_UUID: &str = "00000000-0000-0000-0000-000000000000";
/// Replaces the name of the lane, so that the differences of several lanes are equal.
const LANE: &str = "LANE";

fn rules(field: &str) -> impl Iterator<Item = Rule> {
    OPEN.iter().filter(move |it| it.fields.contains(&field)).map(|it| it.rule)
}

/// Normalizes the steps of one lane, which must be given in order.
pub(super) struct Normalizer<'a> {
    lane: &'a str,
    /// The ID of the first record that was sent with each timestamp.
    sent_times: &'a BTreeMap<i64, u32>,
    numbered: BTreeMap<&'static str, Vec<Json>>,
    is_after_restart: bool,
}

impl<'a> Normalizer<'a> {
    pub(super) const fn new(lane: &'a str, sent_times: &'a BTreeMap<i64, u32>) -> Self {
        Self { lane, sent_times, numbered: BTreeMap::new(), is_after_restart: false }
    }

    pub(super) fn step(&mut self, step: &mut StepResponses) {
        self.is_after_restart = step.phase > 0;
        step.responses.dedup_by(|later, earlier| join(earlier, later));
        for response in &mut step.responses {
            if let ResponseBody::Fields(fields) = &mut response.body {
                self.visit(fields);
            }
        }
    }

    fn visit(&mut self, value: &mut Json) {
        match value {
            Json::Object(fields) => {
                for (name, value) in fields {
                    self.visit(value);
                    rules(name).for_each(|rule| self.apply(rule, value));
                }
            }
            Json::Array(entries) => entries.iter_mut().for_each(|it| self.visit(it)),
            Json::String(text) if text.contains(self.lane) => {
                *text = text.replace(&format!("lane-{}", self.lane), LANE);
            }
            _ => {}
        }
    }

    fn apply(&mut self, rule: Rule, value: &mut Json) {
        let is_absent = value.is_null() || *value == -1 || *value == "" || *value == NIL_UUID;
        match rule {
            Rule::Omit => *value = Json::Null,
            _ if is_absent => {}
            Rule::Number(kind) => {
                let seen = self.numbered.entry(kind).or_default();
                let index = seen.iter().position(|it| it == value).unwrap_or(seen.len());
                let original = std::mem::replace(value, format!("{kind} {}", index + 1).into());
                seen.extend((index == seen.len()).then_some(original));
            }
            Rule::Time => {
                let id = value.as_i64().and_then(|ms| self.sent_times.get(&ms));
                *value = id
                    .map_or_else(|| "a broker's time".into(), |id| format!("time of record {id}"))
                    .into();
            }
            Rule::AnyAfterRestart if !self.is_after_restart => {}
            Rule::Any | Rule::AnyAfterRestart => *value = "any".into(),
            Rule::Sort => {
                if let Json::Array(entries) = value {
                    let identity = |it: &Json| IDENTITY.map(|name| it[name].to_string());
                    entries.sort_by_cached_key(|it| (identity(it), it.to_string()));
                }
            }
            Rule::Internal => {
                let topics = value.as_array_mut().into_iter().flatten();
                for topic in topics.filter(|it| it["topic"] == OFFSETS_TOPIC) {
                    topic["partitions"] = "any".into();
                }
            }
            Rule::Join => {}
        }
    }
}

/// Returns the only partition of a Fetch response, unless it has an error.
fn fetched(response: &mut Response) -> Option<&mut Json> {
    let ResponseBody::Fields(fields) = &mut response.body else { return None };
    let partition = fields.pointer_mut("/responses/0/partitions/0")?;
    (response.api == "Fetch" && partition["error_code"] == "NONE").then_some(partition)
}

/// Adds the batches of `later` to `earlier`, and returns true, if that loses no other field.
fn join(earlier: &mut Response, later: &mut Response) -> bool {
    let mut joined = [earlier.clone(), later.clone()];
    let [Some(one), Some(other)] = joined.each_mut().map(fetched) else { return false };
    for field in OPEN.iter().filter(|it| it.rule == Rule::Join).flat_map(|it| it.fields) {
        if let (Json::Array(all), Json::Array(more)) = (&mut one[field], &mut other[field]) {
            // Each response lists an aborted transaction that it overlaps.
            more.retain(|it| !all.contains(it));
            all.append(more);
            more.clone_from(all);
        }
    }
    let [one, other] = joined;
    let is_equal = one == other;
    if is_equal {
        *earlier = one;
    }
    is_equal
}
