//! The edits of an acknowledged record.

use serde_json::{Value as Json, json};

use super::partition::{Mutant, Partition, Record, int, list};
use super::{Edit, Edited};

/// A value and a process that no workload uses.
const UNUSED: i64 = 777_777_777;
/// How long after its heal a fault can still move leaders.
const FAILOVER_NS: i64 = 10_000_000_000;
/// Longer than a response to the observer takes without a fault.
const RESPONSE_NS: i64 = 500_000_000;
const LOST: &[&str] = &["lost-write"];

pub(super) const EDITS: &[Edit<Record>] = &[
    ("vanishes at once", LOST, |partition, record| hide(partition, record, 0)),
    ("vanishes after a read", LOST, |partition, record| {
        hide(partition, record, record.polls.first().filter(|it| **it < partition.closing)? + 1)
    }),
    ("vanishes at the end", LOST, |partition, record| hide(partition, record, partition.closing)),
    ("vanishes with the head", LOST, lose_head),
    ("vanishes with the tail", LOST, lose_tail),
    ("appears twice in a row", &["duplicate"], repeat),
    ("appears again at the end", &["duplicate"], |partition, record| {
        Some(append(partition, partition.copy(), record)?.into())
    }),
    ("changes", &["inconsistent-offsets"], change),
    ("moves by one offset", &["producer-reorder", "realtime-order", "read-before-send"], swap),
    ("moves to the end", &["duplicate", "realtime-order"], |partition, record| {
        // The last record is already there.
        record.polls.last().filter(|_| next(partition, record).is_some())?;
        Some(append(partition, hide(partition, record, 0)?.mutant, record)?.into())
    }),
    ("is read before its commit", &["read-beyond-lso"], |partition, record| {
        end_request(partition, record)?;
        Some(read_early(partition, record).into())
    }),
    ("its transaction is aborted", LOST, hide_transaction),
    ("its abort is ignored", &["G1a"], |partition, record| {
        let mut mutant = partition.copy();
        mutant.value(end_request(partition, record)?)["commit"] = json!(false);
        let completion = mutant.event(record.completed);
        (completion["type"], completion["error"]) = (json!("fail"), json!("aborted"));
        Some(mutant.into())
    }),
];

/// The edits that only the samples of replicas can show.
pub(super) const REPLICATION_EDITS: &[Edit<Record>] = &[(
    "is read before it is replicated",
    &["hw-violation", "hw-regression"],
    |partition, record| Some(read_unreplicated(partition, record)),
)];

fn next<'a>(partition: &'a Partition, record: &Record) -> Option<&'a Record> {
    partition.records.get(partition.records.partition_point(|it| it.offset <= record.offset))
}

fn final_polls(partition: &Partition) -> &[usize] {
    &partition.polls[partition.polls.partition_point(|poll| *poll < partition.closing)..]
}

/// Sets `fields` in the leaders' offsets around the final reads, where those are known.
fn set_final_bounds(partition: &Partition, mutant: &mut Mutant<'_>, fields: &[&str], offset: i64) {
    for at in partition.own("log-bounds").filter(|at| *at > partition.closing) {
        for field in fields.iter().filter(|it| !partition.value(at)[it].is_null()) {
            mutant.value(at)[field] = json!(offset);
        }
    }
}

/// Removes `record` from the polls from the event `from` on.
fn hide<'a>(partition: &'a Partition, record: &Record, from: usize) -> Option<Edited<'a>> {
    let mut mutant = partition.copy();
    let polls = record.polls.iter().filter(|poll| **poll >= from);
    polls.clone().next()?;
    mutant.edit_polls(polls, |pairs| pairs.retain(|(_, value)| *value != record.value));
    Some(mutant.into())
}

fn lose_head<'a>(partition: &'a Partition, record: &Record) -> Option<Edited<'a>> {
    let mut mutant = partition.copy();
    record.polls.last().filter(|poll| **poll > partition.closing)?;
    mutant.edit_polls(final_polls(partition), |pairs| pairs.retain(|it| it.0 > record.offset));
    set_final_bounds(partition, &mut mutant, &["log_start"], record.offset + 1);
    Some(mutant.into())
}

fn lose_tail<'a>(partition: &'a Partition, record: &Record) -> Option<Edited<'a>> {
    let mut mutant = partition.copy();
    record.polls.last().filter(|poll| **poll > partition.closing)?;
    mutant.edit_polls(final_polls(partition), |pairs| pairs.retain(|it| it.0 < record.offset));
    set_final_bounds(partition, &mut mutant, &["high_watermark", "log_end"], record.offset);
    Some(mutant.into())
}

/// Appends a copy directly after `record`, which raises all later offsets.
fn repeat<'a>(partition: &'a Partition, record: &Record) -> Option<Edited<'a>> {
    record.polls.first()?;
    let raised = |offset: i64| offset + i64::from(offset > record.offset);
    let mut mutant = partition.copy();
    mutant.edit_polls(&partition.polls, |pairs| {
        for (offset, _) in &mut *pairs {
            *offset = raised(*offset);
        }
        if let Some(at) = pairs.iter().position(|pair| *pair == (record.offset, record.value)) {
            pairs.insert(at + 1, (record.offset + 1, record.value));
        }
    });
    for later in partition.records.iter().filter(|it| it.offset > record.offset) {
        mutant.acknowledge_at(later, later.offset + 1);
    }
    for (f, bumps) in [("disk", "renumbered"), ("log-bounds", "epoch_bumps")] {
        for at in partition.own(f).filter(|at| partition.value(*at)[bumps].is_array()) {
            let offsets = list(&partition.value(at)[bumps]).iter();
            mutant.value(at)[bumps] = offsets.map(|it| raised(int(it))).collect();
        }
    }
    Some(mutant.into())
}

/// Makes the last poll also return `record` at the end of the log.
fn append<'a>(
    partition: &'a Partition,
    mut mutant: Mutant<'a>,
    record: &Record,
) -> Option<Mutant<'a>> {
    let end = int(&partition.value(partition.own("log-bounds").next_back()?)["high_watermark"]);
    let records = &mut mutant.value(*final_polls(partition).last()?)[0][1][&partition.key];
    *records = list(records).iter().cloned().chain([json!([end, record.value])]).collect();
    set_final_bounds(partition, &mut mutant, &["high_watermark", "log_end"], end + 1);
    Some(mutant)
}

fn change<'a>(partition: &'a Partition, record: &Record) -> Option<Edited<'a>> {
    let mut mutant = partition.copy();
    mutant.edit_polls([record.polls.last()?], |pairs| {
        pairs.iter_mut().filter(|pair| pair.1 == record.value).for_each(|pair| pair.1 = UNUSED);
    });
    Some(mutant.into())
}

/// Exchanges `record` and the next one, in their acknowledgements and in every poll.
fn swap<'a>(partition: &'a Partition, record: &Record) -> Option<Edited<'a>> {
    let next = next(partition, record).filter(|it| it.offset == record.offset + 1)?;
    let is_plain = |it: &Record| partition.event(it.completed)["f"] == "send";
    [record, next].into_iter().all(is_plain).then_some(())?;
    let mut mutant = partition.copy();
    mutant.acknowledge_at(record, next.offset);
    mutant.acknowledge_at(next, record.offset);
    mutant.edit_polls(record.polls.iter().chain(&next.polls), |pairs| {
        for (offset, value) in pairs {
            if *offset == record.offset {
                *value = next.value;
            } else if *offset == next.offset {
                *value = record.value;
            }
        }
    });
    let producer = |it: &Record| it.producer.map(|at| &partition.value(at)["producer"]);
    let are_unordered = next.invoked < record.completed && producer(record) != producer(next);
    let rule = are_unordered.then_some("concurrent sends of different producers have no order");
    Some(Edited { mutant, rule })
}

/// Lets a new consumer return `record` as soon as its operation has started.
fn read_early<'a>(partition: &'a Partition, record: &Record) -> Mutant<'a> {
    let event =
        |kind, f, value: &Json| json!({"process": UNUSED, "type": kind, "f": f, "value": value});
    let keys = json!([partition.key]);
    let records = json!([["poll", {&partition.key: [[record.offset, record.value]]}]]);
    let mut mutant = partition.copy();
    mutant.insert_after(
        record.invoked,
        vec![
            event("invoke", "assign", &keys),
            event("ok", "assign", &keys),
            event("invoke", "poll", &json!([["poll"]])),
            event("ok", "poll", &records),
        ],
    );
    mutant
}

/// The read is only known to be early if the leader that went on to commit the record was sampled
/// before that.
fn read_unreplicated<'a>(partition: &'a Partition, record: &Record) -> Edited<'a> {
    let probes =
        partition.own("probe").map(|at| partition.value(at)).filter(|it| it["leads"] == true);
    let fetches = partition.own("fetch").map(|at| partition.value(at));
    let is_later = |it: &&Json| int(&it["asked_ns"]) >= partition.time(record.invoked);
    let (before, after): (Vec<_>, Vec<_>) = probes
        .chain(fetches)
        .filter(is_later)
        .partition(|it| int(&it["high_watermark"]) <= record.offset);
    let commits =
        |sample: &&Json| after.iter().any(|it| it["leader_epoch"] == sample["leader_epoch"]);
    let inherited = |sample: &&Json| {
        let mut starts = after.iter().flat_map(|it| list(&it["epochs"]));
        starts.any(|it| it[0] == sample["leader_epoch"] && int(&it[1]) > record.offset)
    };
    let is_ambiguous = |sample: &&Json| has_unsampled_successor(partition, record, sample);
    let rule = if before.is_empty() {
        Some("it may have been committed, because no leader was sampled before that")
    } else if partition.all("discovery").next().is_some()
        && may_be_replaced(partition, record, before[0])
    {
        Some(
            "another broker may fail over without a new epoch, and its high watermark may then lag",
        )
    } else if !before.iter().any(commits) {
        Some("the sampled leader may have been deposed")
    } else if before.iter().any(is_ambiguous)
        && before.iter().all(|it| is_ambiguous(it) || inherited(it))
    {
        Some("the next leader may have served it, because it was not sampled as a follower since")
    } else {
        let mut leaders = before.iter().filter(|it| commits(it));
        leaders.all(inherited).then_some("a new leader's high watermark may lag (KIP-207)")
    };
    Edited { mutant: read_early(partition, record), rule }
}

/// Returns true if a later leader has no probe, from the send of `record` on, in the epoch of `sample`.
fn has_unsampled_successor(partition: &Partition, record: &Record, sample: &Json) -> bool {
    let probes = || partition.own("probe").map(|at| partition.value(at));
    let is_later = |probe: &Json| int(&probe["leader_epoch"]) > int(&sample["leader_epoch"]);
    probes().filter(|it| it["leads"] == true && is_later(it)).any(|leader| {
        let mut own = probes().filter(|it| it["node"] == leader["node"] && !is_later(it));
        own.all(|it| int(&it["asked_ns"]) < partition.time(record.invoked))
    })
}

/// Returns true unless the leader of `sample` had been seen before `record` was sent, and no recent
/// fault can have replaced it.
fn may_be_replaced(partition: &Partition, record: &Record, sample: &Json) -> bool {
    let mut earlier = partition.own("fetch").filter(|at| *at < record.invoked);
    let from_ns = partition.time(record.invoked) - FAILOVER_NS;
    !earlier.any(|at| partition.value(at)["leader_epoch"] == sample["leader_epoch"])
        || partition.has_fault(from_ns, int(&sample["asked_ns"]) + RESPONSE_NS)
}

/// Returns the `txn-end` event of the transaction that sent `record`.
fn end_request(partition: &Partition, record: &Record) -> Option<usize> {
    let process = &partition.event(record.completed)["process"];
    (record.invoked..record.completed).find(|at| {
        partition.event(*at)["f"] == "txn-end" && partition.value(*at)["process"] == *process
    })
}

/// Removes the records of a transaction from the polls of all partitions.
fn hide_transaction<'a>(partition: &'a Partition, record: &Record) -> Option<Edited<'a>> {
    end_request(partition, record)?;
    let mut mutant = partition.copy();
    for poll in partition.all_polls() {
        for send in list(partition.value(record.completed)) {
            let key = send[1].as_str()?;
            if list(&partition.value(poll)[0][1][key]).contains(&send[2]) {
                mutant.value(poll)[0][1][key].as_array_mut()?.retain(|pair| *pair != send[2]);
            }
        }
    }
    Some(mutant.into())
}
