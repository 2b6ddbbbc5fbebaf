//! Violations in the observations of lanes. Each reduces its history to one lane.

use serde_json::{Value as Json, json};

use crate::Expected::{Invalid, Unknown};
use crate::Violation;
use crate::faults::{Fault, Placement, Site};
use crate::trace::{Trace, int, list, merge, observer};

pub(crate) const VIOLATIONS: &[Violation] = &[
    ("lane-record-altered", Invalid("corrupt-record"), |trace| {
        edit_read(trace, |read| read["records"][0]["digest"] = json!(0))
    }),
    ("lane-record-never-sent", Invalid("foreign-record"), |trace| {
        edit_read(trace, |read| read["records"][0]["id"] = json!(0))
    }),
    ("lane-record-above-high-watermark", Invalid("hw-violation"), |trace| {
        edit_read(trace, |read| read["high_watermark"] = json!(0))
    }),
    ("lane-fetch-high-watermark-below-list-offsets", Invalid("hw-regression"), |trace| {
        edit_read(trace, |read| read["bounds"][1] = json!(int(&read["high_watermark"]) + 1))
    }),
    ("lane-lookup-beyond-log-end", Invalid("hw-violation"), |trace| {
        edit_read(trace, |read| {
            let found = [int(&read["high_watermark"]) + 5, i64::MAX];
            read["lookups"] = json!([{"time": {"time_ms": i64::MAX, "found": found}}]);
        })
    }),
    ("lane-tail-lost", Invalid("lost-write"), lose_tail),
    ("lane-record-missing", Invalid("lost-write"), |trace| in_lane(trace, make_hole)),
    ("lane-record-missing-with-short-retention", Invalid("lost-write"), |trace| {
        in_lane(trace, |trace| {
            make_hole(trace)?;
            for event in events(trace, |it| it["defaults"].is_object()) {
                edit(trace, event)["defaults"]["retention.bytes"] = json!("1000");
            }
            Some(())
        })
    }),
    ("lane-earliest-offset-past-retained-record", Invalid("lost-write"), |trace| {
        in_lane(trace, |trace| {
            lacks(trace, &["retention.ms", "retention.bytes", "delete-records"])?;
            let (read, record) = old_record(trace, |_, position| position == 0)?;
            edit(trace, read)["log"]["bounds"][0] = json!(int(&record["offset"]) + 1);
            Some(())
        })
    }),
    ("lane-record-appended-again", Invalid("duplicate"), |trace| {
        in_lane(trace, |trace| {
            let (read, mut record) = old_record(trace, |_, _| true)?;
            let read = &mut edit(trace, read)["log"];
            record["offset"] = read["next"].clone();
            read["records"].as_array_mut()?.push(record);
            move_end(read, 1);
            Some(())
        })
    }),
    ("lane-aborted-record-read", Invalid("G1a"), |trace| in_lane(trace, read_aborted_record)),
    ("lane-lso-passes-open-transaction", Invalid("lso-violation"), |trace| {
        in_lane(trace, pass_open_transaction)
    }),
    ("lane-final-read-stalls", Unknown("stopped serving records"), |trace| {
        in_lane(trace, |trace| {
            let (read, record) = old_record(trace, |_, _| true)?;
            let end = int(&record["offset"]);
            edit_final_reads(trace, read, |read| {
                retain_records(read, |it| int(&it["offset"]) < end);
                read["next"] = json!(end.min(int(&read["next"])).max(int(&read["from"])));
            })
        })
    }),
    ("lane-offset-never-committed", Invalid("offset-commit-lost"), |trace| {
        edit_final_offset(trace, |_, read| {
            let mut committed = read["committed"].clone();
            committed["offset"] = json!(0);
            Some(committed)
        })
    }),
    ("lane-offset-commit-lost", Invalid("offset-commit-lost"), |trace| {
        // A group may lose its offsets after the deletion of their topic.
        edit_final_offset(trace, |trace, _| {
            let deletions = events(trace, |it| request(it)["admin"]["delete"].is_object());
            (*deletions.first()? > closing(trace)?).then_some(Json::Null)
        })
    }),
    ("lane-offset-commit-reverted", Invalid("offset-commit-lost"), |trace| {
        edit_final_offset(trace, |trace, read| {
            let older = events(trace, |it| {
                let commit = &request(it)["group"]["commit"];
                is_acknowledged(it)
                    && commit["partition"] == read["partition"]
                    && commit["txn"].is_null()
                    && commit["value"] != read["committed"]
            });
            Some(request(event(trace, *older.first()?))["group"]["commit"]["value"].clone())
        })
    }),
    ("lane-config-never-set", Invalid("wrong-topic"), |trace| {
        in_lane(trace, |trace| {
            let view = trace.pick(events(trace, |it| it["view"]["topic"].is_object()))?;
            edit(trace, view)["view"]["topic"]["configs"]["retention.ms"] = json!("7");
            Some(())
        })
    }),
    ("share-record-delivered-again", Invalid("share-redelivery"), |trace| {
        in_lane(trace, |trace| has_library(trace, false).and_then(|()| deliver_again(trace)))
    }),
    ("share-record-delivered-again-after-library", Invalid("share-redelivery"), |trace| {
        in_lane(trace, |trace| {
            has_library(trace, true)?;
            // A library's unseen deliveries can reach a low limit. The leader then confirms an
            // acknowledgement without storing it.
            events(trace, |it| it["share"]["configured"]["value"] == "25").first()?;
            // After this error, a library's own deliveries may come from a deposed leader.
            let error = json!({"partition": 0, "error": "NOT_LEADER_OR_FOLLOWER"});
            let closing = closing(trace)?;
            insert(trace, closing, json!({"share": {"fetch-failed": error}}));
            deliver_again(trace)
        })
    }),
    ("share-records-never-delivered", Invalid("share-skip"), |trace| in_lane(trace, skip_records)),
    ("share-records-never-delivered-after-old-errors", Invalid("share-skip"), |trace| {
        in_lane(trace, |trace| {
            skip_records(trace)?;
            let first = *events(trace, |it| request(it)["produce"].is_object()).first()?;
            for partition in (0..3).cycle().take(30) {
                let error = json!({"partition": partition, "error": "NOT_LEADER_OR_FOLLOWER"});
                insert(trace, first, json!({"share": {"fetch-failed": error}}));
            }
            Some(())
        })
    }),
    ("share-group-never-drained", Unknown("was not drained"), |trace| {
        in_lane(trace, |trace| trace.remove_all(&events(trace, |it| it["share"] == "drained")))
    }),
    ("lane-never-finished", Unknown("it did not finish"), |trace| {
        in_lane(trace, |trace| trace.remove_all(&events(trace, |it| it == "finished")))
    }),
];

/// Gives a follower's Fetch response the high watermark from just before its last record. Kafka reads
/// the high watermark before the records.
pub(crate) fn fetch_with_older_high_watermark(trace: &mut Trace) -> Option<()> {
    in_lane(trace, |trace| {
        let is_of_follower =
            |read: &Json| read["bounds"].is_null() && read["records"][0].is_object();
        let read = trace.pick(events(trace, |it| is_of_follower(&it["log"])))?;
        let read = &mut edit(trace, read)["log"];
        let last = list(&read["records"]).last()?["offset"].clone();
        merge(read, json!({"high_watermark": last, "last_stable": last}));
        Some(())
    })
}

/// Removes the last record before a closing write, which then gets its offset.
fn lose_tail(trace: &mut Trace) -> Option<()> {
    in_lane(trace, |trace| {
        let (read, lost) = old_record(trace, |read, position| {
            let records = list(&read["records"]);
            position + 2 == records.len()
                && int(&records[position]["offset"]) + 2 == int(&read["high_watermark"])
        })?;
        let next = list(&event(trace, read)["log"]["records"]).last()?["id"].clone();
        let write = only_write(trace, &next).filter(|it| Some(*it) > closing(trace))?;
        edit(trace, write)["write"]["outcome"]["ok"]["offset"] = lost["offset"].clone();
        edit_final_reads(trace, read, |read| {
            retain_records(read, |it| it["id"] != lost["id"]);
            let records = read["records"].as_array_mut().into_iter().flatten();
            records
                .filter(|it| it["id"] == next)
                .for_each(|it| it["offset"] = lost["offset"].clone());
            read["lookups"] = json!([]);
            move_end(read, -1);
        })
    })
}

/// Like [`lose_tail`], after a power loss of all brokers, in a lane with a lower minimum ISR than the queue.
pub(crate) fn lose_tail_in_power_loss(trace: &mut Trace) -> Option<()> {
    lose_tail(trace)?;
    for event in events(trace, |it| it["defaults"].is_object()) {
        edit(trace, event)["defaults"]["min.insync.replicas"] = json!("1");
    }
    let site = Site::new(trace, None, Some(trace.workload_end() - 1));
    *trace = Placement::Later.insert(trace, &site, &[Fault::named("power-off")?.clone()]);
    Some(())
}

/// Returns the brokers that never had the only replica of a lane's partition.
pub(crate) fn redundant_brokers(trace: &Trace) -> Vec<i64> {
    let all = trace.all("lane").into_iter().map(|at| event(trace, at));
    let topics = all.flat_map(|it| [&request(it)["admin"]["create"], &it["view"]["topic"]]);
    let assignments: Vec<&Json> = topics.flat_map(|it| list(&it["replicas"])).collect();
    (1..=3).filter(|id| !assignments.contains(&&json!([id]))).collect()
}

/// Removes all lanes but one in which `plant` succeeds.
///
/// A reassignment may leave any replica alone in the ISR, so a lane with one is not used.
fn in_lane(trace: &mut Trace, plant: impl Fn(&mut Trace) -> Option<()>) -> Option<()> {
    let mut starts = events(trace, |it| it["started"].is_object());
    while let Some(position) = trace.pick(0..starts.len()) {
        let (name, mut one) = (&trace.value(starts.swap_remove(position))["lane"], trace.clone());
        one.retain(|it| it["f"] != "lane" || it["value"]["lane"] == *name);
        if lacks(&one, &["\"reassign\""]).is_some()
            && !redundant_brokers(&one).is_empty()
            && plant(&mut one).is_some()
        {
            replicate(&mut one);
            *trace = one;
            return Some(());
        }
    }
    None
}

/// Gives a lane that was recorded on one broker two more, each with a replica of every partition.
fn replicate(trace: &mut Trace) {
    let Some(start) = events(trace, |it| it["started"]["brokers"] == json!([1])).pop() else {
        return;
    };
    let brokers = json!([1, 2, 3]);
    edit(trace, start)["started"]["brokers"] = brokers.clone();
    for promise in trace.all("promise") {
        for topic in history::COORDINATOR_TOPICS {
            let replicas = format!("/topics/{topic}/replicas");
            trace
                .edit_value(promise)
                .pointer_mut(&replicas)
                .into_iter()
                .for_each(|it| *it = json!(3));
        }
    }
    for path in ["/write/request/admin/create/replicas", "/view/topic/replicas"] {
        for at in events(trace, |it| it.pointer(path).is_some()) {
            if let Some(Json::Array(partitions)) = edit(trace, at).pointer_mut(path) {
                partitions.fill(brokers.clone());
            }
        }
    }
    for at in events(trace, |it| it["view"].is_object()).into_iter().rev() {
        for broker in [3, 2] {
            let mut view = event(trace, at).clone();
            view["view"]["broker"] = json!(broker);
            insert(trace, at + 1, view);
        }
    }
}

/// Returns the partitions of the lane's topic, if the history has exactly one lane.
pub(crate) fn partitions(trace: &Trace) -> Option<Vec<String>> {
    let [start] = events(trace, |it| it["started"].is_object())[..] else { return None };
    let topic = event(trace, start)["started"]["topic"].as_str()?;
    let counts = events(trace, |it| it["view"].is_object())
        .into_iter()
        .map(|at| list(&event(trace, at)["view"]["topic"]["replicas"]).len());
    Some((0..counts.max()?.max(1)).map(|partition| format!("{topic}-{partition}")).collect())
}

fn events(trace: &Trace, matches: impl Fn(&Json) -> bool) -> Vec<usize> {
    trace.find("lane", |it| matches(&it["event"]))
}

fn event(trace: &Trace, at: usize) -> &Json {
    &trace.value(at)["event"]
}

fn edit(trace: &mut Trace, at: usize) -> &mut Json {
    &mut trace.edit_value(at)["event"]
}

/// Inserts an event of the only lane.
fn insert(trace: &mut Trace, at: usize, event: Json) {
    let Some(previous) = (0..at).rfind(|it| trace[*it]["f"] == "lane") else { return };
    let mut value = trace.value(previous).clone();
    value["event"] = event;
    trace.insert(at, observer("lane", value));
}

fn request(event: &Json) -> &Json {
    &event["write"]["request"]
}

fn is_acknowledged(event: &Json) -> bool {
    event["write"]["outcome"].get("ok").is_some()
}

fn closing(trace: &Trace) -> Option<usize> {
    events(trace, |it| it == "closing").pop()
}

fn deliveries(trace: &Trace) -> Vec<usize> {
    events(trace, |it| it["share"]["delivered"].is_object())
}

/// Returns `Some` if no request since the creation of the lane's last topic has one of `words`.
fn lacks(trace: &Trace, words: &[&str]) -> Option<()> {
    let created = events(trace, |it| request(it)["admin"]["create"].is_object()).pop()?;
    let requests = events(trace, |it| request(it).is_object() && request(it)["produce"].is_null());
    let mut texts = requests
        .iter()
        .filter(|at| **at >= created)
        .map(|at| request(event(trace, *at)).to_string());
    texts.all(|text| !words.iter().any(|word| text.contains(word))).then_some(())
}

/// Returns the reads of leaders on the healed cluster that have records.
fn final_reads(trace: &Trace) -> Vec<usize> {
    let mut reads =
        events(trace, |it| it["log"]["bounds"].is_array() && it["log"]["records"][0].is_object());
    let closing = closing(trace).unwrap_or(usize::MAX);
    reads.retain(|read| *read > closing);
    reads
}

fn edit_read(trace: &mut Trace, change: impl Fn(&mut Json)) -> Option<()> {
    in_lane(trace, |trace| {
        let read = trace.pick(final_reads(trace))?;
        change(&mut edit(trace, read)["log"]);
        Some(())
    })
}

/// Changes every read on the healed cluster of the partition that the event `read` is about.
fn edit_final_reads(trace: &mut Trace, read: usize, change: impl Fn(&mut Json)) -> Option<()> {
    let (partition, closing) = (&event(trace, read)["log"]["partition"], closing(trace)?);
    for at in events(trace, |it| it["log"]["partition"] == *partition) {
        if at > closing {
            change(&mut edit(trace, at)["log"]);
        }
    }
    Some(())
}

fn retain_records(read: &mut Json, keeps: impl Fn(&Json) -> bool) {
    if let Some(records) = read["records"].as_array_mut() {
        records.retain(keeps);
    }
}

fn move_end(read: &mut Json, by: i64) {
    for path in ["/bounds/1", "/next", "/last_stable", "/high_watermark"] {
        if let Some(offset) = read.pointer_mut(path) {
            *offset = json!(int(offset) + by);
        }
    }
}

/// Returns the Produce request of a record that was sent once, outside a transaction, and
/// acknowledged with acks=all.
fn only_write(trace: &Trace, id: &Json) -> Option<usize> {
    let has_it =
        |it: &Json| list(&request(it)["produce"]["records"]).iter().any(|it| it["id"] == *id);
    let [write] = events(trace, has_it)[..] else { return None };
    let batch = &request(event(trace, write))["produce"];
    (is_acknowledged(event(trace, write)) && batch["acks"] == -1 && batch["txn"].is_null())
        .then_some(write)
}

/// Picks a final read of an uncompacted topic, and a record in it that was written before the last
/// recovery. `accepts` gets the read and the record's position.
fn old_record(trace: &mut Trace, accepts: impl Fn(&Json, usize) -> bool) -> Option<(usize, Json)> {
    lacks(trace, &["compact\"", "compact,"])?;
    let mut positions: Vec<(usize, usize)> = Vec::new();
    for at in final_reads(trace) {
        positions.extend((0..list(&event(trace, at)["log"]["records"]).len()).map(|it| (at, it)));
    }
    let recovery = trace.workload_end();
    let (at, position) = trace.pick_if(positions, |trace, &(at, position)| {
        let read = &event(trace, at)["log"];
        accepts(read, position)
            && only_write(trace, &read["records"][position]["id"]).is_some_and(|it| it < recovery)
    })?;
    Some((at, event(trace, at)["log"]["records"][position].clone()))
}

/// Removes a record from the middle of a log.
fn make_hole(trace: &mut Trace) -> Option<()> {
    let (read, lost) = old_record(trace, |_, position| position > 0)?;
    edit_final_reads(trace, read, |read| retain_records(read, |it| it["id"] != lost["id"]))
}

/// Makes a final `read_committed` read return what the `read_uncommitted` one before it did.
fn read_aborted_record(trace: &mut Trace) -> Option<()> {
    lacks(trace, &["compact\"", "compact,"])?;
    let reads = final_reads(trace);
    let pair = trace.pick_if(reads.windows(2).collect(), |trace, pair| {
        let [all, committed] = [0, 1].map(|it| &event(trace, pair[it])["log"]);
        all["partition"] == committed["partition"]
            && committed["committed"] == true
            && list(&all["records"]).len() > list(&committed["records"]).len()
    })?;
    let records = event(trace, pair[0])["log"]["records"].clone();
    edit(trace, pair[1])["log"]["records"] = records;
    Some(())
}

/// Adds a read just before a commit, whose last stable offset is the end of the transaction's batch.
fn pass_open_transaction(trace: &mut Trace) -> Option<()> {
    let writes = events(trace, |it| it["write"].is_object());
    let pair = trace.pick_if(writes.windows(2).collect(), |trace, pair| {
        let [produce, end] = [0, 1].map(|it| event(trace, pair[it]));
        let (batch, commit) = (&request(produce)["produce"], &request(end)["txn"]["end"]);
        is_acknowledged(produce)
            && is_acknowledged(end)
            && commit["commit"] == true
            && batch["txn"] == commit["txn"]
    })?;
    let write = &event(trace, pair[0])["write"];
    let batch = &write["request"]["produce"];
    let count = i64::try_from(list(&batch["records"]).len()).ok()?;
    let end = int(&write["outcome"]["ok"]["offset"]) + count;
    let read = json!({"log": {
        "partition": batch["partition"], "broker": write["broker"], "bounds": [0, end],
        "committed": true, "from": end, "next": end, "records": [],
        "log_start": 0, "last_stable": end, "high_watermark": end,
    }});
    insert(trace, pair[1], read);
    Some(())
}

/// Replaces a group's offset on the healed cluster with the result of `change`.
fn edit_final_offset(
    trace: &mut Trace,
    change: impl Fn(&Trace, &Json) -> Option<Json>,
) -> Option<()> {
    in_lane(trace, |trace| {
        let (reads, closing) =
            (events(trace, |it| it["offset"]["committed"].is_object()), closing(trace)?);
        let read = trace.pick(reads.into_iter().filter(|it| *it > closing))?;
        let committed = change(trace, &event(trace, read)["offset"])?;
        edit(trace, read)["offset"]["committed"] = committed;
        Some(())
    })
}

fn has_library(trace: &Trace, expected: bool) -> Option<()> {
    let start = *events(trace, |it| it["share"]["started"].is_object()).first()?;
    let members = int(&event(trace, start)["share"]["started"]["library_members"]);
    ((members > 0) == expected).then_some(())
}

/// Repeats the last delivery to the closing member, which accepts every record.
fn deliver_again(trace: &mut Trace) -> Option<()> {
    let last = deliveries(trace).pop().filter(|it| Some(*it) > closing(trace))?;
    let drained = *events(trace, |it| it["share"] == "drained").first()?;
    let mut again = event(trace, last).clone();
    again["share"]["delivered"]["sent_ns"] = json!(trace.time(drained));
    insert(trace, drained, again);
    Some(())
}

/// Removes all deliveries of a group whose fetches the history shows. A library hides some.
fn skip_records(trace: &mut Trace) -> Option<()> {
    has_library(trace, false)?;
    trace.remove_all(&deliveries(trace))
}
