//! Takes the topic, partition, offset, group and broker of an entry from the places that hold them.
//!
//! A place is a structured member, or a placeholder in one of the forms in which libraries print
//! these values. In a form, `^` is the start of the text, and a placeholder is a letter in angle
//! brackets: `t` for a topic, `i` for a partition's index, `p` for `TOPIC-INDEX`, `o` for an offset,
//! `n` for a number of records, `g` for a group, `b` for `HOST:PORT` and `d` for a broker's ID. The first form that matches
//! supplies each value.

use crate::broker::fields::is_partition;
use crate::container::members::Members;

const PARTITIONS: &[&str] = &[
    "topic='<t>', partition=<i>",
    "topic: <t>, partition: <i>",
    "topic=<t>, partition=<i>",
    "topic = <t>, partition = <i>",
    "topic=<t> partition=<i>",
    "topic <t> partition <i>",
    "topic <t> and partition <i>",
    "topic=[<t>] partition=[<i>]",
    "partition <i> of <t> at",
    "exhausted for <p>@<o>",
    "record(s) for <p>",
    "artition <p>",
    "artition=<p>",
    "artition: <p>",
    "artitions <p>",
    "artitions [<p>",
    "artition(s) <p>",
    "artitions: {<p>",
    "offsets {<p>",
    "batch for <p>",
    // librdkafka.
    "^<t> [<i>]:",
    "for <t> [<i>]",
    "to <t> [<i>]",
    "topic <t> [<i>]",
    "): <t>[<i>]@<o>",
    // sarama.
    "^consumer/<t>/<i> ",
    "producer/leader/<t>/<i>",
    "] on <t>/<i>",
    "subscription to <t>/<i>",
    "consuming <t>/<i>",
];
const TOPICS: &[&str] = &[
    "to topic <t>",
    "to topic '<t>'",
    "for topic <t>",
    "send record to <t>:",
    "Topic <t> not ",
    "topic=<t>",
    "topic='<t>'",
    "topic: <t>,",
    "topics: [<t>",
    "topic not available: <t>",
    ": {<t>=",
];
const OFFSETS: &[&str] = &[" at offset <o>", "offset: <o>", " offset=<o>", "offset=[<o>]"];
const RECORDS: &[&str] = &["Expiring <n> record", "containing <n> record"];
const GROUPS: &[&str] = &[
    "consumergroup/<g> ",
    "consumergroup/<g>:",
    "for group <g>",
    "joined group <g> <",
    "coordinator for <g> is",
    "access group: <g>",
    "group=<g>",
    "group: <g>,",
];
const BROKERS: &[&str] = &[
    // Java, where an address may follow the host.
    " (<b>",
    "^<b>/",
    "://<b>/",
    "onnection to <b>",
    "broker <b>",
    "node <b>",
    " at <b>",
    "host=<b>",
    "addr: <b>",
    "addr=<b>",
    "ECONNREFUSED <b>",
    "dial tcp <b>",
    "ipv4#<b>",
    "resolve '<b>",
    " from <b>",
    "[<b>",
    "node_id=<d>",
    "to node <d>",
];
/// Words that follow a label in a sentence, and are no value.
const PROSE: [&str; 9] =
    ["partition", "partitions", "and", "or", "with", "is", "failed", "because", "due"];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::broker) struct Fields {
    pub(super) topic: Option<String>,
    pub(super) index: Option<u32>,
    pub(super) offset: Option<i64>,
    /// The number of records in a batch that expired.
    pub(super) records: Option<u64>,
    pub(in crate::broker) group: Option<String>,
    pub(super) broker: Option<String>,
}

impl Fields {
    pub(super) fn of_members(members: Members<'_>) -> Self {
        let text = |names: &[&str]| members.get(names).map(str::to_owned);
        let named = members.get(&["topicpartition", "partition"]).and_then(|it| fill("<p>", it));
        named.unwrap_or_default().or(Self {
            topic: text(&["topic", "kafkatopic", "topicname"]).filter(|it| is_name(it)),
            index: members.get(&["partition", "kafkapartition"]).and_then(|it| it.parse().ok()),
            offset: members.get(&["offset", "kafkaoffset"]).and_then(|it| it.parse().ok()),
            records: None,
            group: text(&["group", "groupid", "consumergroup"]),
            broker: ["broker", "addr"].iter().find_map(|name| address(members.get(&[name])?)),
        })
    }

    pub(super) fn of_text(text: &str) -> Self {
        let lists = [PARTITIONS, TOPICS, OFFSETS, RECORDS, GROUPS, BROKERS];
        lists.into_iter().filter_map(|forms| find(forms, text)).fold(Self::default(), Self::or)
    }

    pub(in crate::broker) fn group_in(text: &str) -> Option<String> {
        find(GROUPS, text)?.group
    }

    /// Completes these fields with `other`. An index belongs to the topic that it came with.
    pub(super) fn or(self, other: Self) -> Self {
        let is_same_topic =
            self.topic.is_none() || other.topic.is_none() || self.topic == other.topic;
        Self {
            index: self.index.or(other.index.filter(|_| is_same_topic)),
            topic: self.topic.or(other.topic),
            offset: self.offset.or(other.offset),
            records: self.records.or(other.records),
            group: self.group.or(other.group),
            broker: self.broker.or(other.broker),
        }
    }

    pub(super) fn partition(&self) -> Option<String> {
        Some(format!("{}-{}", self.topic.as_ref()?, self.index?))
    }
}

const fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_name_char)
}

/// Returns the values of the first of `forms` that occurs in `text`.
pub(super) fn find(forms: &[&str], text: &str) -> Option<Fields> {
    forms.iter().find_map(|form| {
        let (label, rest) = form.split_at(form.find('<')?);
        if let Some(label) = label.strip_prefix('^') {
            return fill(rest, text.strip_prefix(label)?);
        }
        // The limit keeps a long line that repeats a label from taking quadratic time.
        text.match_indices(label).take(4).find_map(|(at, _)| fill(rest, &text[at + label.len()..]))
    })
}

/// Matches `form` at the start of `text`.
fn fill(mut form: &str, mut text: &str) -> Option<Fields> {
    let mut fields = Fields::default();
    while let [b'<', kind, b'>', ..] = *form.as_bytes() {
        let is_part = |c: char| match kind {
            b'i' | b'o' | b'n' | b'd' => c.is_ascii_digit(),
            b'b' => is_name_char(c) || c == ':' || (c == '/' && !form[3..].starts_with('/')),
            _ => is_name_char(c),
        };
        let value =
            text[..text.find(|c| !is_part(c)).unwrap_or(text.len())].trim_end_matches(['.', ':']);
        match kind {
            _ if value.is_empty() || PROSE.contains(&value) => return None,
            b'd' => fields.broker = Some(format!("node {value}")),
            b't' => fields.topic = Some(value.to_owned()),
            b'i' => fields.index = Some(value.parse().ok()?),
            b'p' => {
                let (topic, index) = value.rsplit_once('-').filter(|_| is_partition(value))?;
                (fields.topic, fields.index) = (Some(topic.to_owned()), Some(index.parse().ok()?));
            }
            b'o' => fields.offset = Some(value.parse().ok()?),
            b'n' => fields.records = Some(value.parse().ok()?),
            b'g' => fields.group = Some(value.to_owned()),
            _ => fields.broker = Some(address(value)?),
        }
        let rest = &form[3..];
        let next = rest.match_indices('<').find(|(at, _)| rest[*at..].get(2..3) == Some(">"));
        let literal;
        (literal, form) = rest.split_at(next.map_or(rest.len(), |it| it.0));
        text = text[value.len()..].strip_prefix(literal)?;
    }
    Some(fields)
}

/// Returns `HOST:PORT`, also of Java's `HOST/ADDRESS:PORT` and `/ADDRESS:PORT`.
fn address(text: &str) -> Option<String> {
    let (hosts, port) = text.split_once(':')?;
    let port: u16 = port.split('/').next()?.parse().ok()?;
    let host = hosts.split('/').find(|it| !it.is_empty())?;
    (host.parse::<u32>().is_err()).then(|| format!("{host}:{port}"))
}
