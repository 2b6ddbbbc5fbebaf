//! The messages with which the Java consumer and librdkafka report that they lost their position.

use history::broker::BrokerChange as Change;

use super::{Meaning, Message, Rule, of};
use crate::broker::fields::{after, number};

pub(super) const RULES: &[Rule] = &[
    (" is out of range for partition ", |it| {
        let from = position(after(it.before, "Fetch ")?);
        it.has("resetting offset").then_some(())?;
        it.of_next([Change::OffsetReset { from, to: String::new() }])
    }),
    ("Resetting offset for partition ", |it| {
        let to = position(after(it.rest, " to ")?)?.to_string();
        it.of_next([Change::OffsetReset { from: None, to }])
    }),
    ("Truncation detected for partition ", |it| {
        let labels = ["known to diverge ", "from the broker is "];
        let offset = labels.iter().find_map(|label| position(after(it.rest, label)?));
        let position = after(it.rest, " at ").and_then(position);
        it.of_next([Change::TruncationDetected { position, offset }])
    }),
    ("]: offset reset (at ", librdkafka_reset),
    ("]: Partition log truncation detected at ", |it| of_librdkafka(it, vec![truncation(it.rest)])),
];

/// Parses `offset 7`, or an object such as `FetchPosition{offset=7, ...}`.
fn position(text: &str) -> Option<i64> {
    number(text, "offset ").filter(|_| text.starts_with("offset ")).or(number(text, "{offset="))
}

fn truncation(text: &str) -> Change {
    let offset = number(text, "broker end offset is ");
    Change::TruncationDetected { position: position(text), offset }
}

fn librdkafka_reset(it: Message<'_>) -> Option<Meaning> {
    let target = after(it.rest, ") to ")?.split(':').next()?;
    // A cached target has its value, as in `cached END offset offset 7`.
    let to = if let Some(offset) = number::<i64>(target, " offset offset ") {
        offset.to_string()
    } else if target.contains("END") {
        "latest".to_owned()
    } else if target.contains("BEGINNING") {
        "earliest".to_owned()
    } else {
        position(target).map_or_default(|offset| offset.to_string())
    };
    let mut changes = Vec::from_iter(after(it.rest, "log truncation detected at ").map(truncation));
    changes.push(Change::OffsetReset { from: position(it.rest), to });
    of_librdkafka(it, changes)
}

/// Reports `changes` of the partition that precedes the phrase, as in `orders [0`.
fn of_librdkafka(it: Message<'_>, changes: Vec<Change>) -> Option<Meaning> {
    let (rest, index) = it.before.rsplit_once(" [")?;
    let (topic, index) = (rest.rsplit(' ').next()?, index.parse::<u32>().ok()?);
    of(Some(&format!("{topic}-{index}")), changes)
}
