//! Deserializes observer events into the corresponding fields of the history.

use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::line::LineError;
use super::samples::Sample;
use crate::admin::{ANSWER, DELETED, DeletedValue, PRODUCER_ID, REASSIGNMENT, TOPIC, USER};
use crate::broker::BROKER_EVENT;
use crate::client::CLIENT;
use crate::commits::{At, COMMIT, COMMITTED, COMMITTED_UNREAD};
use crate::conformance::CONFORMANCE;
use crate::extra_topics::EXTRA;
use crate::fetched::{FETCH, FOLLOWER_FETCH, FetchValue, Fetched};
use crate::group_member::MEMBER;
use crate::isr_change::ISR_CHANGE;
use crate::keyed_records::KEYED_RECORDS;
use crate::names::Names;
use crate::node_log::NODE_LOG;
use crate::observation::OBSERVATION;
use crate::on_disk::{DISK, DiskValue, LOG, OnDisk, Stored, UNREAD, Unread};
use crate::operations::{History, Note};
use crate::probe::{PROBE, Probe, ProbeValue};
use crate::promise::{EXEMPT, PROMISE};
use crate::read_back::{CLOSING, LOG_BOUNDS};
use crate::recovery::{INTERRUPTED, RECOVERY};
use crate::run_config::{PLAN, RETENTION, RUN_CONFIG};
use crate::sequence::SEQUENCE_REFUSED;
use crate::shortage::{BUSY, SHORTAGE};
use crate::slo::SLO;
use crate::source::{SOURCE, SOURCE_IDS, SOURCE_INFO, SOURCE_LINES, SourceValue};
use crate::system::SYSTEM;
use crate::transactions::{
    ISOLATION, LSO, LSO_WAIT, TXN_CLOSING, TXN_END, TXN_INIT, TXN_LOG, TXN_OFFSETS, TXN_WORKLOAD,
};
use crate::wait::{STARVED, WAIT};

/// The known observer event names. Other observer events are discarded.
const KNOWN_EVENTS: &[&str] = &[
    RECOVERY,
    PROBE,
    BROKER_EVENT,
    FETCH,
    FOLLOWER_FETCH,
    NODE_LOG,
    DISK,
    LOG,
    UNREAD,
    COMMIT,
    COMMITTED,
    COMMITTED_UNREAD,
    PROMISE,
    EXEMPT,
    RUN_CONFIG,
    PLAN,
    KEYED_RECORDS,
    RETENTION,
    CLOSING,
    LOG_BOUNDS,
    INTERRUPTED,
    SHORTAGE,
    CLIENT,
    BUSY,
    STARVED,
    WAIT,
    SEQUENCE_REFUSED,
    EXTRA,
    MEMBER,
    OBSERVATION,
    SLO,
    SYSTEM,
    SOURCE,
    SOURCE_INFO,
    SOURCE_IDS,
    SOURCE_LINES,
    PRODUCER_ID,
    TOPIC,
    REASSIGNMENT,
    USER,
    ANSWER,
    CONFORMANCE,
    DELETED,
    ISR_CHANGE,
    TXN_WORKLOAD,
    TXN_INIT,
    TXN_END,
    TXN_OFFSETS,
    TXN_LOG,
    ISOLATION,
    LSO,
    LSO_WAIT,
    TXN_CLOSING,
];

const CUSTOM_PREFIX: &str = "custom.";

/// Returns true if [`History`] keeps the observer events named `function`.
pub(super) fn is_stored(function: &str) -> bool {
    KNOWN_EVENTS.contains(&function) || function.starts_with(CUSTOM_PREFIX)
}

/// Deserializes an event and appends it to `column`.
fn push<T: DeserializeOwned>(
    column: &mut Vec<At<T>>,
    (index, time_ns): (u64, u64),
    value: &Json,
    what: &str,
) -> Result<(), LineError> {
    column.push(At { index, time_ns, value: read(value, what)? });
    Ok(())
}

/// Adds an observer event to `history`. Fails if the value does not match the event's schema.
pub(super) fn take(
    history: &mut History,
    function: &str,
    at @ (index, time_ns): (u64, u64),
    value: &Json,
) -> Result<(), LineError> {
    let names = &mut history.probed;
    match function {
        PROBE => take_sample(history, at, Sample::Probe(read(value, "a replica state sample")?))?,
        FETCH => take_sample(history, at, Sample::Fetch(read(value, "a Fetch response")?))?,
        FOLLOWER_FETCH => {
            history.follower_fetches.push(fetched(names, at, read(value, "a Fetch response")?)?);
        }
        DISK => {
            let value: DiskValue = read(value, "a replica's on-disk state")?;
            let (node, key) = (names.intern(&value.node), names.intern(&value.key));
            history.disks.push(OnDisk { index, node, key, value });
        }
        UNREAD => {
            let value = read(value, "a disk read error")?;
            history.unread.push(Unread { index, value });
        }
        LOG => take_sample(history, at, Sample::Log(read(value, "a list of on-disk batches")?))?,
        RUN_CONFIG => history.run_config = Some(read(value, "a run configuration")?),
        KEYED_RECORDS => history.keyed_records.push(read(value, "record keys")?),
        PLAN => history.plan = Some(read(value, "a plan")?),
        RETENTION => history.retention.push(read(value, "a retention change")?),
        TXN_WORKLOAD => history.transactions.workloads.push(read(value, "a workload")?),
        SLO => history.slos.push(read(value, "an SLO")?),
        DELETED => {
            let value: DeletedValue = read(value, "a topic deletion")?;
            history.deleted.extend(value.keys);
        }
        SOURCE => {
            let value: SourceValue = read(value, "import notes")?;
            history.warnings.extend(value.notes);
        }
        SOURCE_INFO => history.source.info = read(value, "a description of imported files")?,
        SOURCE_IDS => history.source.ids.append(&mut read(value, "a list of record ids")?),
        SOURCE_LINES => history.source.origins.append(&mut read(value, "a list of source lines")?),
        SYSTEM => history.system = Some(read(value, "a system and its capabilities")?),
        INTERRUPTED => history.warnings.push(interrupted(index, time_ns)),
        EXEMPT => history.exempt.push(read(value, "a range of values without acks=all")?),
        _ if function.starts_with(CUSTOM_PREFIX) => {
            let (function, value) = (function.to_owned(), value.clone());
            history.custom.push(Note { index, time_ns, function, value });
        }
        _ => push_unchanged(history, function, at, value)?,
    }
    Ok(())
}

/// Adds a deserialized sample. `at` is the event's index and time.
pub(super) fn take_sample(
    history: &mut History,
    at: (u64, u64),
    sample: Sample,
) -> Result<(), LineError> {
    let (index, time_ns) = at;
    let names = &mut history.probed;
    match sample {
        Sample::Probe(seen) => {
            check_request_time(seen.asked_ns, time_ns)?;
            history.probes.push(probe(names, (index, time_ns), seen));
        }
        Sample::Fetch(value) => history.fetches.push(fetched(names, at, value)?),
        Sample::Log(value) => {
            history.stored.push(Stored {
                index,
                key: names.intern(&value.key),
                nodes: value.nodes.iter().map(|node| names.intern(node)).collect(),
                batches: value.batches,
            });
        }
    }
    Ok(())
}

/// Adds an event that needs no processing beyond deserialization.
fn push_unchanged(
    history: &mut History,
    function: &str,
    at: (u64, u64),
    value: &Json,
) -> Result<(), LineError> {
    match function {
        BROKER_EVENT => push(&mut history.broker_events, at, value, "a broker event"),
        NODE_LOG => push(&mut history.node_logs, at, value, "a node's log message"),
        RECOVERY => push(&mut history.recovery, at, value, "a recovery result"),
        COMMIT => push(&mut history.commits, at, value, "an offset commit"),
        CLOSING => push(&mut history.closing, at, value, "the outcome of the closing writes"),
        LOG_BOUNDS => push(&mut history.log_bounds, at, value, "the log bounds of a partition"),
        COMMITTED => push(&mut history.committed, at, value, "a group's committed offsets"),
        COMMITTED_UNREAD => push(&mut history.committed_unread, at, value, "a failed offset fetch"),
        SHORTAGE => push(&mut history.shortages, at, value, "a resource exhaustion report"),
        CLIENT => push(&mut history.client, at, value, "a client driver event"),
        STARVED => push(&mut history.starved, at, value, "an interval of CPU starvation"),
        WAIT => push(&mut history.waits, at, value, "the result of a wait"),
        BUSY => push(&mut history.busy, at, value, "an interval of CPU contention"),
        SEQUENCE_REFUSED => {
            push(&mut history.refused_sequences, at, value, "a rejected producer sequence")
        }
        EXTRA => push(&mut history.extra, at, value, "a log workload operation"),
        OBSERVATION => push(&mut history.observations, at, value, "an observation for a check"),
        MEMBER => push(&mut history.members, at, value, "a group workload operation"),
        ISR_CHANGE => push(&mut history.isr_changes, at, value, "an AlterPartition result"),
        PRODUCER_ID => push(&mut history.producer_ids, at, value, "an allocated producer id"),
        TOPIC => push(&mut history.topics, at, value, "a topic state mismatch"),
        REASSIGNMENT => push(&mut history.reassignments, at, value, "a stuck reassignment"),
        USER => push(&mut history.users, at, value, "a SCRAM credential mismatch"),
        ANSWER => push(&mut history.answers, at, value, "a response mismatch"),
        CONFORMANCE => push(&mut history.conformance, at, value, "a conformance attempt"),
        PROMISE => push(&mut history.promises, at, value, "durability configs"),
        TXN_INIT => push(&mut history.transactions.inits, at, value, "an initialized producer"),
        TXN_LOG => push(&mut history.transactions.logs, at, value, "transactional batches"),
        LSO => push(&mut history.transactions.lso_samples, at, value, "an LSO sample"),
        LSO_WAIT => push(&mut history.transactions.lso_waits, at, value, "a wait for the LSO"),
        TXN_CLOSING => push(&mut history.transactions.closing, at, value, "a closing transaction"),
        _ => Ok(()),
    }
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

pub(super) fn read<T: DeserializeOwned>(value: &Json, what: &str) -> Result<T, LineError> {
    T::deserialize(value).map_err(|error| LineError::new(what, error.to_string()))
}
