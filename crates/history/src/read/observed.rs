//! Deserializes observer events into the corresponding fields of the history.

use serde_json::Value as Json;

use super::line::LineError;
use crate::clients::commits::At;
use crate::clients::transactions::{IsolationValue, TxnEndValue, TxnOffsetsValue};
use crate::fault::Moment;
use crate::model::operations::History;
use crate::names::Names;
use crate::note::Note;
use crate::observer::{CUSTOM_PREFIX, ObserverEvent, ObserverKind, UnknownEvents};
use crate::replicas::fetched::{FetchValue, Fetched};
use crate::replicas::on_disk::{LogValue, OnDisk, Stored, Unread};
use crate::replicas::probe::{Probe, ProbeValue};

/// An event that describes a client process or its operation in flight.
pub(super) enum OfProcess {
    TxnEnd(TxnEndValue),
    TxnOffsets(TxnOffsetsValue),
    Isolation(IsolationValue),
}

/// Deserializes an observer event. Adds a custom or unknown one to `history` instead. Fails if the
/// value does not match the event's schema.
pub(super) fn parse(
    history: &mut History,
    function: &str,
    (index, time_ns): (u64, u64),
    value: &Json,
) -> Result<Option<ObserverEvent>, LineError> {
    if let Some(kind) = ObserverKind::named(function) {
        let event = kind.parse(value).map(Some);
        return event.map_err(|error| LineError::new(kind.description(), error.to_string()));
    }
    let function = function.to_owned();
    if function.starts_with(CUSTOM_PREFIX) {
        history.custom.push(Note { index, time_ns, function, value: value.clone() });
    } else {
        let first = UnknownEvents { first_index: index, count: 0 };
        history.unknown_events.entry(function).or_insert(first).count += 1;
    }
    Ok(None)
}

fn push<T>(column: &mut Vec<At<T>>, (index, time_ns): (u64, u64), value: T) {
    column.push(At { index, time_ns, value });
}

fn stored(names: &mut Names, index: u64, value: LogValue) -> Stored {
    let key = names.intern(&value.key);
    let nodes = value.nodes.iter().map(|node| names.intern(node)).collect();
    Stored { index, key, nodes, batches: value.batches }
}

/// Adds an event to `history`, or returns it if it describes a process. `at` is its index and time.
pub(super) fn store(
    history: &mut History,
    at @ (index, time_ns): (u64, u64),
    event: ObserverEvent,
) -> Result<Option<OfProcess>, LineError> {
    use ObserverEvent as Event;
    let names = &mut history.probed;
    match event {
        Event::TxnEnd(value) => return Ok(Some(OfProcess::TxnEnd(value))),
        Event::TxnOffsets(value) => return Ok(Some(OfProcess::TxnOffsets(value))),
        Event::Isolation(value) => return Ok(Some(OfProcess::Isolation(value))),
        Event::Probe(value) => {
            check_request_time(value.asked_ns, time_ns)?;
            history.probes.push(probe(names, at, value));
        }
        Event::Fetch(value) => history.fetches.push(fetched(names, at, value)?),
        Event::FollowerFetch(value) => history.follower_fetches.push(fetched(names, at, value)?),
        Event::Disk(value) => {
            let (node, key) = (names.intern(&value.node), names.intern(&value.key));
            history.disks.push(OnDisk { index, node, key, value });
        }
        Event::DiskUnread(value) => history.unread.push(Unread { index, value }),
        Event::Log(value) => history.stored.push(stored(names, index, value)),
        Event::ConsumerGroup(it) => drop(history.consumer_groups.insert(it.process, it.group)),
        Event::Header(_) if index == 0 => history.has_header = true,
        Event::Header(_) => return Err(LineError::new("a header only as the first event", "one")),
        Event::RunConfig(it) => history.has_acks_all = history.run_config.insert(it).acks == "all",
        Event::KeyedRecords(value) => history.keyed_records.push(value),
        Event::Plan(value) => history.plan = Some(value),
        Event::Retention(value) => {
            history.retention.push(value);
            history.retention_requests.push(Moment { index, time_ns });
        }
        Event::TxnWorkload(value) => history.transactions.workloads.push(value),
        Event::Slo(value) => history.slos.push(value),
        Event::Deleted(value) => history.deleted.extend(value.keys),
        Event::Source(value) => history.warnings.extend(value.notes),
        Event::SourceInfo(value) => history.source.info = value,
        Event::SourceIds(ids) => history.source.ids.extend(ids),
        Event::SourceLines(origins) => history.source.origins.extend(origins),
        Event::System(value) => history.system = Some(value),
        Event::Discovery(it) => history.warnings.extend(history.discovery.insert(it).warnings()),
        Event::TrailingBytes(value) => history.warnings.extend(value.warnings()),
        Event::ReportedConfigs(configs) => {
            for config in configs {
                history.warnings.extend(config.warning());
                push(&mut history.reported_configs, at, config);
            }
        }
        Event::Episodes(episodes) => history.episodes.extend(episodes),
        Event::Interrupted(_) => history.warn_at(index, interrupted(index, time_ns)),
        Event::Exempt(value) => history.exempt.push(value),
        Event::Broker(value) => push(&mut history.broker_events, at, value),
        Event::SessionFetch(value) => push(&mut history.session_fetches, at, value),
        Event::ReadReplica(value) => push(&mut history.read_replicas, at, value),
        Event::Assignment(value) => push(&mut history.assignments, at, value),
        Event::Decision(value) => push(&mut history.decisions, at, value),
        Event::DeposedLeader(value) => push(&mut history.deposed_leaders, at, value),
        Event::NodeLog(value) => push(&mut history.node_logs, at, value),
        Event::Recovery(value) => push(&mut history.recovery, at, value),
        Event::Commit(value) => push(&mut history.commits, at, value),
        Event::Cleanup(value) => push(&mut history.cleanup_configs, at, value),
        Event::Closing(value) => push(&mut history.closing, at, value),
        Event::LibraryClosing(value) => push(&mut history.library_closings, at, value),
        Event::LogBounds(value) => push(&mut history.log_bounds, at, value),
        Event::Committed(value) => push(&mut history.committed, at, value),
        Event::CommittedUnread(value) => push(&mut history.committed_unread, at, value),
        Event::Shortage(value) => push(&mut history.shortages, at, value),
        Event::RigFailure(value) => push(&mut history.rig_failures, at, value),
        Event::Client(value) => push(&mut history.client, at, value),
        Event::ClientCrash(value) => push(&mut history.client_crashes, at, value),
        Event::Starved(value) => push(&mut history.starved, at, value),
        Event::Wait(value) => push(&mut history.waits, at, value),
        Event::Busy(value) => push(&mut history.busy, at, value),
        Event::SequenceRefused(value) => push(&mut history.refused_sequences, at, value),
        Event::Extra(value) => push(&mut history.extra, at, value),
        Event::Observation(value) => push(&mut history.observations, at, value),
        Event::Member(value) => push(&mut history.members, at, value),
        Event::IsrChange(value) => push(&mut history.isr_changes, at, value),
        Event::ProducerId(value) => push(&mut history.producer_ids, at, value),
        Event::Topic(value) => push(&mut history.topics, at, value),
        Event::Reassignment(value) => push(&mut history.reassignments, at, value),
        Event::User(value) => push(&mut history.users, at, value),
        Event::Answer(value) => push(&mut history.answers, at, value),
        Event::Conformance(value) => push(&mut history.conformance, at, value),
        Event::Promise(value) => push(&mut history.promises, at, value),
        Event::Producer(value) => push(&mut history.producers, at, value),
        Event::RecordCheck(value) => push(&mut history.record_checks, at, value),
        Event::Application(value) => push(&mut history.application, at, value),
        Event::Lane(value) => push(&mut history.lanes, at, value),
        Event::Operator(value) => push(&mut history.operator, at, value),
        Event::EarlierPowerLoss(node) => push(&mut history.earlier_power_losses, at, node),
        Event::TxnInit(value) => push(&mut history.transactions.inits, at, value),
        Event::TxnLog(value) => push(&mut history.transactions.logs, at, value),
        Event::Lso(value) => push(&mut history.transactions.lso_samples, at, value),
        Event::LsoWait(value) => push(&mut history.transactions.lso_waits, at, value),
        Event::TxnClosing(value) => push(&mut history.transactions.closing, at, value),
        // Reports read these from the file.
        Event::BrokerState(_)
        | Event::WorkloadStopped(_)
        | Event::MetadataChange(_)
        | Event::UncheckedCommit(_)
        | Event::UncheckedCommitted(_) => {}
    }
    Ok(None)
}

fn interrupted(index: u64, time_ns: u64) -> String {
    let seconds = time_ns as f64 / 1e9;
    format!(
        "the run was interrupted after {seconds:.1} s (index {index}); the verdict covers only \
         that time"
    )
}

/// Rejects a request time later than the response time. Such a history has inconsistent timestamps,
/// which would invalidate every timing-based check.
fn check_request_time(asked_ns: u64, time_ns: u64) -> Result<(), LineError> {
    if asked_ns <= time_ns {
        return Ok(());
    }
    Err(LineError::new(
        "an \"asked_ns\" no later than the event's \"time\"",
        format!(
            "{asked_ns} at time {time_ns}; both must be nanoseconds since the start of the run"
        ),
    ))
}

fn fetched(
    names: &mut Names,
    (index, answered_ns): (u64, u64),
    value: FetchValue,
) -> Result<Fetched, LineError> {
    check_request_time(value.asked_ns, answered_ns)?;
    let (node, key) = (names.intern(&value.node), names.intern(&value.key));
    Ok(Fetched { index, answered_ns, node, key, value })
}

fn probe(names: &mut Names, (index, answered_ns): (u64, u64), seen: ProbeValue) -> Probe {
    Probe {
        index,
        answered_ns,
        asked_ns: seen.asked_ns,
        node: names.intern(&seen.node),
        id: seen.id,
        key: names.intern(&seen.key),
        topic_id: names.intern(&seen.topic_id),
        leads: seen.leads,
        state: seen.state,
        epochs: seen.epochs,
    }
}
