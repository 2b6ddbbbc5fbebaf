//! Groups lost records into ranges that share a cause.
//!
//! Neighboring records first form one range. If the evidence about its first and last record
//! differs, it is bisected to find where, so that no cause covers a record that it does not
//! explain.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use checkers::Verdict;
use checkers::model::survival::expected_loss::ExpectedLosses;
use checkers::{Example, LostRecord, times_of};
use history::fault::Moment;
use history::{History, NEVER, NameId, OpId, Operation, Outcome};

use super::transaction_log::{is_transaction, logged_at};

/// Lost records at non-adjacent offsets belong together if acknowledged within this time.
pub(crate) const MAX_GAP_NS: u64 = 2_000_000_000;
/// Each reuse of an offset is diagnosed as a failover of its own, which takes time. No series of
/// failovers reuses one this often, and the earlier losses at that offset explain the rest.
const MAX_REUSES: u32 = 16;

/// Records of one partition that disappeared together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Loss<'a> {
    pub(crate) anomaly: &'static str,
    pub(crate) partition: &'a str,
    pub(crate) count: u64,
    /// Those of them that the ledger omits, because only a read of their transaction committed
    /// them.
    pub(crate) unacknowledged: u64,
    /// The lowest and highest offsets, if any is known.
    pub(crate) offsets: Option<(i64, i64)>,
    /// The values of the first and last records to be acknowledged.
    pub(crate) values: (i64, i64),
    /// The index of the first invocation.
    pub(crate) first_sent: u64,
    pub(crate) first_sent_ns: u64,
    /// When the first record was acknowledged or, for a `read-uncommitted-hw`, read.
    pub(crate) first_acked_ns: u64,
    pub(crate) last_acked_ns: u64,
    /// True if a consumer received any of the records.
    pub(crate) was_read: bool,
    /// True if the records had `acks=all` whatever the workload's config, as in a transaction.
    pub(crate) has_acks_all: bool,
    /// That config of a lane's topic, which no `promise` event states.
    pub(crate) allows_unclean_election: Option<bool>,
    /// The config under which the ledger counts the loss as expected.
    pub(crate) expected_with: Option<&'static str>,
    /// The first send of a different record that was assigned one of the lost offsets.
    pub(crate) reused_by: Option<&'a Operation>,
    /// True if a log is known to have ended below them, or to have had other records there.
    pub(crate) is_replaced: bool,
    pub(crate) events: Vec<u64>,
}

/// Returns the losses behind the violations in `verdict`. Each has the same `evidence` at both
/// ends.
pub(crate) fn losses<'a, K: PartialEq>(
    history: &'a History,
    verdict: &Verdict,
    evidence: impl Fn(&Loss<'a>) -> K,
) -> Vec<Loss<'a>> {
    let mut explained = BTreeSet::new();
    let mut losses = Vec::new();
    for anomaly in ["lost-write", "inconsistent-offsets", "read-uncommitted-hw"] {
        let (mut records, reads) = match anomaly {
            _ if !verdict.broken().any(|name| name == anomaly) => continue,
            "lost-write" => (checkers::lost_records(history), Reads::new()),
            "inconsistent-offsets" => (overwritten(history), Reads::new()),
            _ => vanished(history, &verdict.anomalies[anomaly].examples),
        };
        records.retain(|record| !explained.contains(&record.partition));
        explained.extend(records.iter().map(|record| record.partition));
        losses.extend(group(history, anomaly, records, &reads, &evidence));
    }
    losses
}

/// The first read of each record that only a consumer showed to be in the log, by its send and
/// value.
pub(crate) type Reads = BTreeMap<(OpId, i64), Moment>;

/// Returns the event that showed `record` to be in the log. The send of a record that was read may
/// have been acknowledged much later, at another offset.
fn exposure(history: &History, reads: &Reads, record: &LostRecord) -> Moment {
    let send = history.op(record.send);
    let acknowledgement = Moment { index: send.completed.into(), time_ns: send.completed_ns };
    reads.get(&(record.send, record.value)).copied().unwrap_or(acknowledgement)
}

/// Returns the records whose offset was later acknowledged for another record. This needs no reads.
fn overwritten(history: &History) -> Vec<LostRecord> {
    let mut records = Vec::new();
    for (partition, log) in (0..).zip(&history.logs) {
        let read: BTreeSet<i64> = log.records.iter().map(|(_, value)| *value).collect();
        let (mut latest, mut reuses) = (HashMap::new(), HashMap::<_, u32>::new());
        for sent in log.sends.iter().filter(|sent| history.op(sent.op).outcome == Outcome::Ok) {
            let earlier = sent.offset().and_then(|offset| latest.insert(offset, sent));
            let Some(earlier) = earlier.filter(|it| it.value != sent.value) else { continue };
            let count = reuses.entry(earlier.offset()).or_default();
            *count += 1;
            records.extend((*count <= MAX_REUSES).then(|| LostRecord {
                partition,
                offset: earlier.offset(),
                value: earlier.value,
                send: earlier.op,
                was_read: read.contains(&earlier.value),
            }));
        }
    }
    records
}

/// Returns the records in `examples`, which were read and then disappeared.
pub(crate) fn vanished(history: &History, examples: &[Example]) -> (Vec<LostRecord>, Reads) {
    let first_event = |example: &Example| example.ops.iter().min().copied();
    let times = times_of(history, examples.iter().filter_map(first_event));
    let mut reads = Reads::new();
    let records = examples.iter().filter_map(|example| {
        let partition = history.names.find(example.key.as_ref()?)?;
        let (offset, value) = (example.offsets.first().copied(), *example.values.first()?);
        let sent =
            history.logs.get(partition as usize)?.sends.iter().find(|it| it.value == value)?;
        let read = first_event(example)
            .and_then(|index| Some(Moment { index, time_ns: *times.get(&index)? }));
        reads.extend(read.map(|read| ((sent.op, value), read)));
        Some(LostRecord { partition, offset, value, send: sent.op, was_read: true })
    });
    (records.collect(), reads)
}

pub(crate) fn group<'a, K: PartialEq>(
    history: &'a History,
    anomaly: &'static str,
    mut records: Vec<LostRecord>,
    reads: &Reads,
    evidence: impl Fn(&Loss<'a>) -> K,
) -> Vec<Loss<'a>> {
    let acked_ns = |record: &LostRecord| exposure(history, reads, record).time_ns;
    records.sort_by_key(|record| (record.partition, acked_ns(record), record.offset));
    let mut losses = Vec::new();
    for records in records.chunk_by(|a, b| a.partition == b.partition) {
        let writers = writers(history, records[0].partition);
        let expected = ExpectedLosses::new(history, records[0].partition);
        // Each aborted transaction has its own marker, and so needs its own cause.
        let aborted_in = |record: &LostRecord| {
            let offset = record.offset.filter(|_| is_transaction(history, record.send))?;
            let logged = logged_at(history, history.names.get(record.partition), offset)?;
            let is_own = writers.range((offset, i64::MIN)..=(offset, i64::MAX)).count() == 1;
            (is_own && logged.is_committed() == Some(false)).then_some(record.send)
        };
        let (mut start, mut offsets) = (0, BTreeSet::new());
        for (position, record) in records.iter().enumerate() {
            offsets.extend(record.offset);
            let expected_with = expected.config_for(record);
            let continues = records.get(position + 1).is_some_and(|next| match next.offset {
                _ if expected.config_for(next) != expected_with => false,
                _ if aborted_in(next) != aborted_in(record) => false,
                Some(offset) if offsets.contains(&offset) => false,
                Some(offset) if offsets.contains(&(offset - 1)) => true,
                _ => acked_ns(next) - acked_ns(record) <= MAX_GAP_NS,
            });
            if !continues {
                let whole = &records[start..=position];
                let is_reused =
                    |at: &i64| writers.range((*at, i64::MIN)..=(*at, i64::MAX)).nth(1).is_some();
                // A log that was cut at one offset has lost all later ones too.
                let cut = offsets.iter().copied().find(is_reused);
                let loss = |records: &[LostRecord]| Loss {
                    anomaly,
                    expected_with,
                    is_replaced: cut.is_some() && cut <= records[0].offset,
                    ..summarize(history, records, &writers, reads)
                };
                let parts = split(whole, |it| evidence(&loss(std::slice::from_ref(it))));
                losses.extend(parts.into_iter().map(loss));
                (start, offsets) = (position + 1, BTreeSet::new());
            }
        }
    }
    losses
}

/// Splits `items` where `key` changes. Takes a slice whose ends have the same key for uniform, and
/// so needs a logarithmic number of keys for each part.
pub(crate) fn split<T, K: PartialEq>(mut items: &[T], key: impl Fn(&T) -> K) -> Vec<&[T]> {
    let mut parts = Vec::new();
    while let [first, .., last] = items {
        let own = key(first);
        if own == key(last) {
            break;
        }
        let (part, rest) = items.split_at(items.partition_point(|it| key(it) == own).max(1));
        parts.push(part);
        items = rest;
    }
    parts.extend((!items.is_empty()).then_some(items));
    parts
}

/// The send of each (offset, value) pair that was acknowledged or read.
type Writers<'a> = BTreeMap<(i64, i64), &'a Operation>;

fn writers(history: &History, partition: NameId) -> Writers<'_> {
    let log = &history.logs[partition as usize];
    let read: HashMap<i64, i64> =
        log.records.iter().map(|(offset, value)| (*value, *offset)).collect();
    let located = log.sends.iter().filter_map(|sent| {
        let offset = sent.offset().or_else(|| read.get(&sent.value).copied())?;
        Some(((offset, sent.value), history.op(sent.op)))
    });
    located.collect()
}

fn summarize<'a>(
    history: &'a History,
    records: &[LostRecord],
    writers: &Writers<'a>,
    reads: &Reads,
) -> Loss<'a> {
    let (first, last) = (records[0], records[records.len() - 1]);
    let sends = records.iter().map(|it| history.op(it.send));
    let first_send = sends.min_by_key(|it| it.invoked).unwrap_or(history.op(first.send));
    let [first_exposure, last_exposure] = [first, last].map(|it| exposure(history, reads, &it));
    let offsets = records.iter().filter_map(|record| record.offset);
    let others = records.iter().flat_map(|record| {
        let same_offset = record.offset.map(|at| writers.range((at, i64::MIN)..=(at, i64::MAX)));
        same_offset.into_iter().flatten().filter(move |((_, value), _)| *value != record.value)
    });
    let later = others
        .map(|(_, send)| *send)
        .filter(|send| u64::from(send.completed) > first_exposure.index);
    let reused_by = later.min_by_key(|send| send.completed);
    let reuse = reused_by.map(|send| u64::from(send.completed));
    let events = [first_exposure.index, last_exposure.index].into_iter().chain(reuse);
    let is_unacknowledged = |it: &LostRecord| {
        history.op(it.send).outcome != Outcome::Ok && is_transaction(history, it.send)
    };
    Loss {
        anomaly: "",
        expected_with: None,
        partition: history.names.get(first.partition),
        count: records.len() as u64,
        unacknowledged: records.iter().filter(|it| is_unacknowledged(it)).count() as u64,
        offsets: offsets.clone().min().zip(offsets.max()),
        values: (first.value, last.value),
        first_sent: first_send.invoked.into(),
        first_sent_ns: first_send.invoked_ns,
        first_acked_ns: first_exposure.time_ns,
        last_acked_ns: last_exposure.time_ns,
        was_read: records.iter().any(|record| record.was_read),
        has_acks_all: records.iter().any(|record| is_transaction(history, record.send)),
        allows_unclean_election: None,
        reused_by,
        is_replaced: false,
        events: events.filter(|index| *index != u64::from(NEVER)).collect(),
    }
}
