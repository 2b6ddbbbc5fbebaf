//! Describes the events of a lane that a failure cites.

use std::collections::BTreeSet;

use checkers::counted;
use history::History;
use history::head_if_longer;
use history::lane::{
    GroupRequest, LaneEvent, LogRead, Outcome, Reply, Request, TxnRequest, View, Write,
};
use serde::Serialize;

use crate::timeline_event::OffsetEvent;

/// The length at which an event without a wording of its own is cut.
const MAX_JSON_CHARS: usize = 160;

/// Returns the `cited` events of lanes. A cited write brings its other attempts and the other
/// requests of its transaction, which decide what it means, and the delayed requests that its lane
/// sent in between.
pub(super) fn lane_events(history: &History, cited: &BTreeSet<u64>) -> Vec<OffsetEvent> {
    let evidence = history.lanes.iter().filter(|it| cited.contains(&it.index));
    let requests: Vec<(&str, &Request)> =
        evidence.filter_map(|it| Some((&*it.value.lane, request_of(&it.value.event)?))).collect();
    let number = |request: &Request| request.txn().map(|txn| txn.number);
    let is_related = |lane: &str, request: &Request| {
        requests.iter().filter(|it| it.0 == lane).any(|(_, other)| {
            (*other == request && matches!(request, Request::Produce(_)))
                || number(other).is_some_and(|it| Some(it) == number(request))
        })
    };
    let related = history.lanes.iter().filter(|it| {
        request_of(&it.value.event).is_some_and(|own| is_related(&it.value.lane, own))
    });
    let related: BTreeSet<u64> = related.map(|it| it.index).collect();
    let shown = history.lanes.iter().filter(|it| {
        let is_in_between = related.first() < Some(&it.index) && Some(&it.index) < related.last();
        let is_late = matches!(&it.value.event, LaneEvent::Write(write) if write.late)
            && requests.iter().any(|(lane, _)| *lane == &*it.value.lane);
        cited.contains(&it.index) || related.contains(&it.index) || (is_late && is_in_between)
    });

    shown
        .map(|it| OffsetEvent::new(it.index, it.time_ns, "lane", describe(&it.value.event)))
        .collect()
}

const fn request_of(event: &LaneEvent) -> Option<&Request> {
    if let LaneEvent::Write(write) = event { Some(&write.request) } else { None }
}

fn describe(event: &LaneEvent) -> String {
    match event {
        LaneEvent::Write(write) => describe_write(write),
        LaneEvent::Log(read) => describe_read(read),
        LaneEvent::Unmet { state, .. } => format!("stops waiting: {state}"),
        LaneEvent::Created { id } => {
            format!("has created its topic, with the ID {}", id.escape_debug())
        }
        LaneEvent::Offset { partition, committed } => {
            let found = committed.map_or("none".to_owned(), |it| it.offset.to_string());
            format!("fetches its group's offset for partition {partition}: {found}")
        }
        LaneEvent::View(View { broker, topic, credentials, .. })
            if credentials.as_ref().is_none_or(Vec::is_empty) =>
        {
            match topic {
                Some(it) => format!(
                    "broker {broker} shows the replicas {:?} and the configs {}",
                    it.replicas,
                    json(&it.configs)
                ),
                None => format!("broker {broker} does not have the topic"),
            }
        }
        _ => json(event),
    }
}

fn describe_write(Write { request, outcome, broker, late, .. }: &Write) -> String {
    let action = match request {
        Request::Produce(batch) => {
            let first = batch.records.first().map_or(0, |it| it.id);
            let records = match batch.records.len() {
                1 => format!("record {first}"),
                count => format!("{count} records from record {first}"),
            };
            let txn = batch.txn.map(|it| format!(" in transaction {}", it.number));
            format!("sends {records} to partition {}{}", batch.partition, txn.unwrap_or_default())
        }
        Request::Txn(TxnRequest::AddPartition { txn, partition }) => {
            format!("adds partition {partition} to transaction {}", txn.number)
        }
        Request::Txn(TxnRequest::End { txn, commit }) => {
            format!("{} transaction {}", if *commit { "commits" } else { "aborts" }, txn.number)
        }
        Request::Group(GroupRequest::Commit { partition, value, txn, .. }) => {
            let txn = txn.map_or_default(|it| format!(" in transaction {}", it.number));
            format!("commits offset {} for partition {partition}{txn}", value.offset)
        }
        Request::DeleteRecords { partition, before } => {
            format!("deletes the records of partition {partition} before offset {before}")
        }
        _ => format!("requests {}", json(request)),
    };
    let result = match outcome {
        Outcome::Ok(Reply::Offset(offset)) => format!("offset {offset}"),
        Outcome::Ok(_) => "ok".to_owned(),
        Outcome::Error(code) => code.escape_debug().to_string(),
        Outcome::NoResponse => "no response".to_owned(),
    };
    let delay = if *late { " in a delayed request" } else { "" };
    format!("{action}{delay}, on broker {broker}: {result}")
}

fn describe_read(read: &LogRead) -> String {
    let LogRead { partition, broker, from, log_start, last_stable, high_watermark, .. } = read;
    let isolation = if read.committed { "read_committed" } else { "read_uncommitted" };
    format!(
        "reads partition {partition} from offset {from} with {isolation}, on broker {broker}: {}; \
         log start {log_start}, LSO {last_stable}, high watermark {high_watermark}",
        counted(read.records.len() as u64, "record")
    )
}

fn json(value: &impl Serialize) -> String {
    let text = serde_json::to_string(value).unwrap_or_default();
    head_if_longer(&text, MAX_JSON_CHARS).map(|head| format!("{head}...")).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn cited_write_brings_the_end_of_its_own_transaction() {
        let txn =
            |number| json!({"number": number, "producer": {"id": 7, "epoch": 0}, "v2": false});
        let add = json!({"add-partition": {"txn": txn(1), "partition": 2}});
        let abort = |number| json!({"end": {"txn": txn(number), "commit": false}});
        let mut fixture = Fixture::default();
        for (lane, request, late) in [
            ("a", add, false),
            ("b", abort(1), true),
            ("a", abort(0), true),
            ("a", abort(1), false),
            ("a", abort(2), true),
        ] {
            let write = json!({
                "request": {"txn": request}, "outcome": "no-response", "broker": 3, "sent_ns": 0,
                "late": late,
            });
            fixture.observe("lane", json!({"lane": lane, "wall_ms": 0, "event": {"write": write}}));
        }
        let events = lane_events(&fixture.history(), &[0].into());
        assert_eq!(
            events.iter().map(|it| (it.line, &*it.description)).collect::<Vec<_>>(),
            [
                (1, "adds partition 2 to transaction 1, on broker 3: no response"),
                (3, "aborts transaction 0 in a delayed request, on broker 3: no response"),
                (4, "aborts transaction 1, on broker 3: no response"),
            ]
        );
    }
}
