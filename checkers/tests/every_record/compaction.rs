//! Lets a faulty cleaner edit each committed record with a key, in a run of `compaction.toml`.
//!
//! An edit changes only the polls and the outcomes of transactions. It counts as noticed if its own
//! anomaly cites the record.

use std::collections::{BTreeMap, BTreeSet};

use checkers::{Validity, Verdict};
use history::History;
use libtest_mimic::Failed;
use serde_json::{Value as Json, json};

use crate::{Fate, Tally};

const PARTITION: &str = "t-0";
const POLLED: &str = "/value/0/1/t-0";
/// The checkers allow for clocks that differ by this much.
const TOLERANCE_NS: u64 = 100_000_000;

/// The name of an edit, its anomaly, and a function that applies it if possible.
type Edit = (&'static str, &'static str, fn(&Run, &Record) -> Option<Mutant>);

const EDITS: [Edit; 4] = [
    ("returns after its deletion", "wrong-compaction", is_revived),
    ("is compacted away", "lost-write", is_compacted_away),
    ("is a tombstone that goes at once", "lost-write", expires_at_once),
    ("is replaced by an aborted record", "lost-write", has_aborted_successor),
];

struct Mutant {
    events: Vec<Json>,
    /// The rule of Kafka that allows the edit.
    rule: Option<&'static str>,
}

struct Record {
    key: String,
    is_tombstone: bool,
    offset: i64,
    value: i64,
    sent_ns: u64,
    /// The position of the completion of its send or transaction.
    completed: usize,
}

struct Run {
    events: Vec<Json>,
    /// In offset order.
    records: Vec<Record>,
    closing: usize,
    retention_ns: u64,
}

fn items(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn time_ns(event: &Json) -> u64 {
    event["time"].as_u64().unwrap_or_default()
}

impl Run {
    fn new(events: Vec<Json>) -> Option<Self> {
        let (mut keys, mut invoked_ns, mut records) =
            (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (completed, event) in events.iter().enumerate() {
            let (process, value) = (event["process"].as_u64(), &event["value"]);
            if event["f"] == "keyed-records" {
                keys.extend(items(&value["values"]).iter().map(|it| (it.as_i64(), value)));
            } else if event["type"] == "invoke" {
                invoked_ns.insert(process, time_ns(event));
            } else if event["type"] == "ok" {
                for send in items(value).iter().filter(|it| it[0] == "send" && it[1] == PARTITION) {
                    let Some(keyed) = keys.get(&send[2][1].as_i64()) else { continue };
                    records.push(Record {
                        key: keyed["key"].as_str()?.to_owned(),
                        is_tombstone: keyed["tombstones"] == true,
                        offset: send[2][0].as_i64()?,
                        value: send[2][1].as_i64()?,
                        sent_ns: *invoked_ns.get(&process)?,
                        completed,
                    });
                }
            }
        }
        records.sort_by_key(|it| it.offset);
        let config = events.iter().find(|it| it["f"] == "run-config")?;
        let retention_ns = config["value"]["compacted_topics"]["t"].as_u64()? * 1_000_000;
        let closing = events.iter().position(|it| it["f"] == "closing")?;
        Some(Self { events, records, closing, retention_ns })
    }

    fn successors(&self, record: &Record) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|it| it.key == record.key && it.offset > record.offset)
    }

    /// Iterates over the polls from the event `first` on that return `record`.
    fn polls(&self, record: &Record, first: usize) -> impl Iterator<Item = &Json> {
        let pair = json!([record.offset, record.value]);
        let returns =
            move |it: &&Json| it.pointer(POLLED).is_some_and(|it| items(it).contains(&pair));
        self.events[first..].iter().filter(returns)
    }

    fn may_have_expired(&self, since_ns: u64, event: &Json) -> bool {
        time_ns(event) + TOLERANCE_NS >= since_ns + self.retention_ns
    }

    /// Returns the events without the `removed` records in the polls from the event `first` on.
    fn without(&self, first: usize, removed: impl Fn(&Record) -> bool) -> Vec<Json> {
        let mut events = self.events.clone();
        remove(&mut events[first..], self.records.iter().filter(|it| removed(it)));
        events
    }
}

fn remove<'a>(events: &mut [Json], records: impl IntoIterator<Item = &'a Record>) {
    let pairs: Vec<Json> = records.into_iter().map(|it| json!([it.offset, it.value])).collect();
    for polled in events.iter_mut().filter_map(|it| it.pointer_mut(POLLED)?.as_array_mut()) {
        polled.retain(|it| !pairs.contains(it));
    }
}

/// Leaves a deleted value as the only record of its key in the final reads.
fn is_revived(run: &Run, record: &Record) -> Option<Mutant> {
    run.successors(record).last().filter(|it| it.is_tombstone && !record.is_tombstone)?;
    let (mut events, mut served) =
        (run.without(run.closing, |it| it.key == record.key), BTreeSet::new());
    for event in &mut events[run.closing..] {
        let process = event["process"].as_u64();
        let Some(Json::Array(polled)) = event.pointer_mut(POLLED) else { continue };
        let next = polled.iter().position(|it| it[0].as_i64() > Some(record.offset));
        if let Some(next) = next.filter(|_| served.insert(process)) {
            polled.insert(next, json!([record.offset, record.value]));
        }
    }
    Some(Mutant { events, rule: None })
}

fn is_compacted_away(run: &Run, record: &Record) -> Option<Mutant> {
    let poll = run.polls(record, run.closing).next()?;
    let rule = if run.successors(record).next().is_some() {
        Some("compaction removes a record whose key has a later one")
    } else {
        (record.is_tombstone && run.may_have_expired(record.sent_ns, poll))
            .then_some("compaction removes a tombstone after delete.retention.ms")
    };
    Some(Mutant { events: run.without(run.closing, |it| it.offset == record.offset), rule })
}

/// Removes a key's last tombstone together with its values, before any read has returned it.
fn expires_at_once(run: &Run, record: &Record) -> Option<Mutant> {
    // Only a poll that goes past the tombstone shows that it is missing.
    let last = |poll: &Json| items(poll.pointer(POLLED)?).last()?[0].as_i64();
    let poll = run.polls(record, 0).find(|it| last(it) > Some(record.offset));
    let poll = poll.filter(|it| !run.may_have_expired(record.sent_ns, it));
    (poll.is_some() && record.is_tombstone && run.successors(record).next().is_none()).then(|| {
        Mutant { events: run.without(record.completed, |it| it.key == record.key), rule: None }
    })
}

/// Aborts the only transaction that supersedes a value, but still removes that value.
fn has_aborted_successor(run: &Run, record: &Record) -> Option<Mutant> {
    let txn = run.successors(record).next()?.completed;
    let is_alone = run.successors(record).all(|it| it.completed == txn) && record.completed != txn;
    if !is_alone || record.is_tombstone || run.events[txn]["f"] != "txn" {
        return None;
    }
    let mut events = run.without(0, |it| it.completed == txn);
    remove(&mut events[txn..], [record]);
    events[txn]["type"] = json!("fail");
    events[..txn].iter_mut().rfind(|it| it["f"] == "txn-end")?["value"]["commit"] = json!(false);
    Some(Mutant { events, rule: None })
}

fn verdict(events: &[Json]) -> Result<Verdict, Failed> {
    let text: String = events.iter().map(|it| it.to_string() + "\n").collect();
    Ok(diagnosis::judge(&History::read(text.as_bytes())?, &checkers::Options::default()))
}

pub(crate) fn mutate(history: &str, tally: &mut Tally) -> Result<(), Failed> {
    let events = history.lines().map(str::parse).collect::<Result<_, _>>()?;
    let run = Run::new(events).ok_or("the history is not that of compaction.toml")?;
    if verdict(&run.events)?.valid != Validity::True {
        return Err("the unedited run is not valid".into());
    }
    for (edit, anomaly, apply) in EDITS {
        let before = tally.mutants;
        for record in &run.records {
            let Some(Mutant { events, rule }) = apply(&run, record) else { continue };
            let verdict = verdict(&events)?;
            let found = verdict.anomalies.get(anomaly).filter(|it| it.valid == Validity::False);
            let mut examples = found.iter().flat_map(|it| &it.examples);
            let is_noticed = examples.any(|it| it.offsets.first() == Some(&record.offset));
            let fate = match rule {
                Some(rule) if is_noticed => {
                    return Err(format!("offset {} is reported, but {rule}", record.offset).into());
                }
                Some(rule) => Fate::Allowed(rule),
                None if is_noticed => Fate::Noticed,
                None => Fate::Unexplained(format!("offset {}", record.offset)),
            };
            let is_txn = run.events[record.completed]["f"] == "txn";
            tally.add(if is_txn { "transactions" } else { "plain sends" }, edit, fate);
        }
        if tally.mutants == before {
            return Err(format!("no record {edit}").into());
        }
    }
    Ok(())
}
