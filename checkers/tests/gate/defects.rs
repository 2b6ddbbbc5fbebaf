//! Plants each defect at one write.
//!
//! A planted probe copies one from before the write, and takes a few nanoseconds. No real sample is
//! left between the write and such a probe, so that only the defect contradicts the history.

use std::collections::BTreeMap;

use history::Effect;
use serde_json::{Value, json};

use crate::recording::{Edit, PARTITION, Recording, Write, number};

pub(crate) struct Mutant {
    pub(crate) edit: Edit,
    /// It must cause one of these.
    pub(crate) anomalies: &'static [&'static str],
    pub(crate) node: String,
    /// Why a correct cluster can produce it.
    pub(crate) excuse: Option<&'static str>,
}

type Plant = fn(&Recording, &Write) -> Vec<Mutant>;

pub(crate) const ALL: [(&str, Plant); 6] = [
    ("an early acknowledgement", |it, write| early_acknowledgement(it, write, false)),
    ("an early commit", |it, write| early_acknowledgement(it, write, true)),
    ("an early read", early_read),
    ("a join without records", join_without_records),
    ("a log that loses more", larger_loss),
    ("a controller that forgets", forgotten_metadata),
];

/// Returns true if `node` has had a failing disk since its last crash before the event `index`, and the
/// rig did not read what that left.
fn has_unread_damage(recording: &Recording, node: &str, index: usize) -> bool {
    let own = recording.faults_before(index).filter(|it| it.affects(Some(node)));
    let last =
        own.filter(|it| it.has_any(&[Effect::Crash, Effect::DiskError, Effect::DiskFull])).last();
    last.is_some_and(|it| !it.has_any(&[Effect::Crash]) && it.lost_from(node, PARTITION).is_none())
}

fn mutant(edit: Edit, anomalies: &'static [&'static str], node: &Value) -> Mutant {
    Mutant {
        edit,
        anomalies,
        node: node.as_str().unwrap_or("the cluster").to_owned(),
        excuse: None,
    }
}

fn probes(recording: &Recording) -> impl DoubleEndedIterator<Item = (usize, &Value)> {
    recording.all("probe").filter(|(_, event)| event["value"]["key"] == PARTITION)
}

/// Returns the state of each replica that responded to the `probe` step before `write`.
fn states_before(recording: &Recording, write: &Write) -> BTreeMap<i64, Value> {
    let steps = recording.all("step").filter(|(index, _)| *index < write.invoked);
    let mut begun =
        steps.filter(|(_, it)| it["value"]["step"] == "probe" && it["value"]["phase"] == "begun");
    let step = begun.next_back().map_or(0, |(index, _)| index);
    let recent = probes(recording).filter(|(index, _)| (step..write.invoked).contains(index));
    let mut states: BTreeMap<_, _> =
        recent.map(|(_, event)| (number(&event["value"]["id"]), event["value"].clone())).collect();
    // A leader that has just been elected may not respond yet.
    let next = probes(recording).find(|(index, it)| *index > step && it["value"]["leads"] == true);
    if let Some((_, event)) = next.filter(|_| states.values().all(|it| it["leads"] == false)) {
        states
            .insert(number(&event["value"]["id"]), shortened(event["value"].clone(), write.offset));
    }
    states
}

/// Appends events to a recorded one.
struct Sequel {
    events: Vec<Value>,
    time_ns: i64,
}

impl Sequel {
    fn after(event: &Value) -> Self {
        Self { events: vec![event.clone()], time_ns: number(&event["time"]) }
    }

    fn push(&mut self, process: &Value, (kind, function): (&str, &str), value: &Value) {
        self.time_ns += 2;
        let time = self.time_ns;
        self.events.push(
            json!({"time": time, "process": process, "type": kind, "f": function, "value": value}),
        );
    }

    fn observe(&mut self, function: &str, mut value: Value) {
        value["asked_ns"] = json!(self.time_ns + 1);
        self.push(&json!("observer"), ("info", function), &value);
    }
}

fn shortened(mut state: Value, log_end: i64) -> Value {
    state["high_watermark"] = json!(number(&state["high_watermark"]).min(log_end));
    state["log_end"] = json!(log_end);
    state
}

/// Plants `sequel`, and then probes in which only the leader has the record.
fn unreplicated(
    recording: &Recording,
    write: &Write,
    (index, mut sequel): (usize, Sequel),
    high_watermark: i64,
) -> Vec<Mutant> {
    let states = states_before(recording, write);
    let leading = states.values().filter(|it| it["leads"] == true);
    let Some(leader) = leading.max_by_key(|it| number(&it["leader_epoch"])) else {
        return Vec::new();
    };
    for mut state in states.values().cloned() {
        if state == *leader {
            (state["log_end"], state["high_watermark"]) =
                (json!(write.offset + 1), json!(high_watermark));
        }
        sequel.observe("probe", state);
    }
    let mut edit = recording.without(&["probe", "fetch", "follower-fetch", "session-fetch"]);
    edit.retain(|index, _| (write.invoked..write.acknowledged).contains(index));
    edit.insert(index, sequel.events);
    vec![mutant(edit, &["ack-under-replicated", "hw-violation", "isr-invalid"], &leader["node"])]
}

fn early_acknowledgement(recording: &Recording, write: &Write, is_committed: bool) -> Vec<Mutant> {
    let sequel = (write.acknowledged, Sequel::after(&recording.events[write.acknowledged]));
    unreplicated(recording, write, sequel, write.offset + i64::from(is_committed))
}

fn early_read(recording: &Recording, write: &Write) -> Vec<Mutant> {
    let (mut sequel, consumer) =
        (Sequel::after(&recording.events[write.invoked]), &json!(1_000_000));
    for kind in ["invoke", "ok"] {
        sequel.push(consumer, (kind, "assign"), &json!([PARTITION]));
    }
    sequel.push(consumer, ("invoke", "poll"), &json!([["poll"]]));
    sequel.push(
        consumer,
        ("ok", "poll"),
        &json!([["poll", {PARTITION: [[write.offset, write.value]]}]]),
    );
    unreplicated(recording, write, (write.invoked, sequel), write.offset)
}

/// Iterates over the states that the controller has given the partition.
fn decisions(recording: &Recording) -> impl Iterator<Item = (usize, &Value)> {
    recording.all("decision").flat_map(|(index, event)| {
        let changes = event["value"]["changes"].as_array().into_iter().flatten();
        changes.map(move |it| (index, &it["partition"])).filter(|(_, it)| it["key"] == PARTITION)
    })
}

fn isr(state: &Value) -> Vec<i64> {
    state["isr"].as_array().into_iter().flatten().map(number).collect()
}

/// Lets each follower leave the ISR after the write and join it without that record. Each real join
/// since the previous write is also made to lack one.
fn join_without_records(recording: &Recording, write: &Write) -> Vec<Mutant> {
    let states: Vec<_> =
        decisions(recording).take_while(|(index, _)| *index < write.acknowledged).collect();
    let mut mutants = Vec::new();
    let mut plant =
        |(index, mut sequel): (usize, Sequel), mut edit: Edit, id: i64, log_end: i64| {
            let mut own = probes(recording).filter(|(_, it)| it["value"]["id"] == id);
            let Some((_, next)) = own.find(|(at, _)| *at > index) else { return };
            sequel.observe("probe", shortened(next["value"].clone(), log_end));
            edit.insert(index, sequel.events);
            let mutant = mutant(edit, &["isr-invalid"], &next["value"]["node"]);
            // A leader cannot know what a follower's disk loses after the fetch.
            let mut faults =
                recording.faults_before(index).filter(|it| it.end().index > index as u64);
            let is_failing = faults.any(|it| {
                it.affects(Some(&mutant.node)) && it.has_any(&[Effect::DiskError, Effect::DiskFull])
            });
            mutants.push(Mutant {
                excuse: is_failing.then_some("the replica's disk is failing"),
                ..mutant
            });
        };
    for pair in states.windows(2) {
        let &[(_, before), (index, after)] = pair else { continue };
        for id in
            isr(after).into_iter().filter(|id| index >= write.since && !isr(before).contains(id))
        {
            plant(
                (index, Sequel::after(&recording.events[index])),
                Edit::new(),
                id,
                write.offset - 1,
            );
        }
    }
    let Some(&(_, current)) = states.last() else { return mutants };
    let earlier = recording.all("decision").filter(|(index, _)| *index < write.acknowledged);
    let batches = earlier.filter(|(_, it)| it["value"]["kind"] == "batch").count();
    for id in isr(current).into_iter().filter(|id| current["leader"] != *id) {
        let mut sequel = Sequel::after(&recording.events[write.acknowledged]);
        let others: Vec<_> = isr(current).into_iter().filter(|it| *it != id).collect();
        let elr = if others.len() < 2 { vec![id] } else { Vec::new() };
        for (step, (isr, elr)) in
            [(others, elr), (isr(current), Vec::new())].into_iter().enumerate()
        {
            let mut state = current.clone();
            state["partition_epoch"] =
                json!(number(&current["partition_epoch"]) + 1 + i64::from(step > 0));
            (state["isr"], state["elr"]) = (json!(isr), json!(elr));
            let changes = json!([{"partition": state}]);
            let batch = json!({"kind": "batch", "number": batches + step, "offset": 0, "epoch": 0, "changes": changes});
            sequel.observe("decision", batch);
        }
        let edit = renumbered(recording, write.acknowledged, number(&current["partition_epoch"]));
        plant((write.acknowledged, sequel), edit, id, write.offset);
    }
    mutants
}

/// Makes room for two decisions after the event `index`, at which the partition had `epoch`.
fn renumbered(recording: &Recording, index: usize, epoch: i64) -> Edit {
    let raise = |object: &mut Value, field: &str, above: i64| {
        if let Some(value) = object.get_mut(field).filter(|it| number(it) > above) {
            *value = json!(number(value) + 2);
        }
    };
    let later = recording.all("decision").filter(|(at, _)| *at > index);
    let probes =
        probes(recording).filter(|(_, it)| number(&it["value"]["partition_epoch"]) > epoch);
    let edited = later.chain(probes).map(|(index, event)| {
        let mut event = event.clone();
        let value = &mut event["value"];
        for (field, above) in [("number", -1), ("batches", -1), ("partition_epoch", epoch)] {
            raise(value, field, above);
        }
        let changes = value.get_mut("changes").and_then(Value::as_array_mut).into_iter().flatten();
        for state in
            changes.filter_map(|it| it.get_mut("partition")).filter(|it| it["key"] == PARTITION)
        {
            raise(state, "partition_epoch", epoch);
        }
        (index, vec![event])
    });
    edited.collect()
}

/// Shortens each replica in its first probe since the previous write and the latest fault or heal, to
/// one record less than it had committed, or than that fault has left.
fn larger_loss(recording: &Recording, write: &Write) -> Vec<Mutant> {
    let nemesis = recording.events[..write.invoked].iter().rposition(|it| {
        it["process"] == "nemesis" && it["f"] != "step" && it["value"]["phase"] == "asked"
    });
    let since = nemesis.unwrap_or(0).max(write.since);
    let (mut committed, mut mutants) = (BTreeMap::new(), BTreeMap::new());
    for (index, event) in probes(recording).take_while(|(index, _)| *index < write.invoked) {
        let (state, node) = (&event["value"], event["value"]["node"].as_str().unwrap_or_default());
        let (had_at, had) = committed.get(node).copied().unwrap_or((0, 0));
        let end = number(&state["high_watermark"]).min(number(&state["log_end"]));
        committed.insert(node, (index, end));
        let faults = recording.faults_before(index);
        let faults: Vec<_> =
            faults.filter(|it| it.affects(Some(node)) || it.nodes().is_empty()).collect();
        let current =
            faults.iter().rev().take_while(|it| it.end().index >= had_at.min(write.since) as u64);
        let kept =
            current.clone().filter_map(|it| it.lost_from(node, PARTITION)).fold(had, i64::min);
        let is_after = number(&state["asked_ns"]) > number(&recording.events[had_at]["time"]);
        if index < since || kept == 0 || !is_after || mutants.contains_key(node) {
            continue;
        }
        let mut edited = event.clone();
        edited["value"] = shortened(state.clone(), kept - 1);
        let mut mutant = mutant(
            [(index, vec![edited])].into(),
            &["truncation-below-hw", "isr-invalid"],
            &state["node"],
        );
        let is_erased = current.clone().any(|it| {
            it.has_any(&[Effect::DiskLoss, Effect::Reassignment]) && it.last().index > had_at as u64
        });
        if is_erased {
            mutant.excuse = Some("the fault took the whole log");
        } else if current.clone().any(|it| it.has_any(&[Effect::ReplicaCorruption])) {
            mutant.excuse = Some("the replica may be copying its corrupted log again");
        } else if has_unread_damage(recording, node, index) {
            mutant.excuse =
                Some("the node kept running, so its failing disk may have lost any record");
        }
        mutants.insert(node, mutant);
    }
    mutants.into_values().collect()
}

fn forgotten_metadata(recording: &Recording, write: &Write) -> Vec<Mutant> {
    let mut edit = recording.without(&["decision"]).split_off(&write.acknowledged);
    let mut sequel = Sequel::after(&recording.events[write.acknowledged]);
    sequel.push(
        &json!("observer"),
        ("info", "decision"),
        &json!({"kind": "gap", "reason": "replaced"}),
    );
    edit.insert(write.acknowledged, sequel.events);
    let is_wiped =
        recording.faults_before(write.invoked).any(|it| it.name == "reformat-controller");
    let excuse = is_wiped.then_some("a voter has lost records that counted towards a majority");
    vec![Mutant { excuse, ..mutant(edit, &["illegal-decision"], &Value::Null) }]
}
