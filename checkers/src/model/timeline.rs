//! The timeline of a partition: every claim that an offset is committed, and the leaders' samples
//! against which the claims are checked.
//!
//! Committed offsets form a prefix, so a claim implies all lower ones. Between two samples, the
//! timeline keeps only the highest client claim of each kind, with the number that it stands for.
//! Its size therefore depends on the number of samples, not on the number of records. A lane sends
//! few requests, so all of its claims are kept.

use std::collections::BTreeMap;

use history::application::{ApplicationValue, Location, Mode, SendResult};
use history::lane::{self, LaneEvent, Reply, Request};
use history::{At, ExtraValue, History, KeyLog, Operation, Outcome};
use rustc_hash::FxHashMap;

use super::downtime::Downtime;
use super::order::recorded_txn;
use super::permissions::Missing;
use super::replicas::{ReplicatedLog, Response, Sample};

/// The observation that implies a [`Claim`].
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    /// A send with acks=all was acknowledged.
    Acknowledgement {
        op: &'a Operation,
        value: i64,
    },
    Poll {
        value: i64,
    },
    /// A replica reported its high watermark, or served a batch to the observer.
    Replica(&'a Sample<'a>),
    /// A response without a leader epoch, to the `log` workload, a fetch session or the clients of an
    /// application's topics.
    Response,
    /// A lane's batch with acks=all was acknowledged.
    LaneAcknowledgement,
    /// A lane's read returned records, or a high watermark above them.
    LaneRead,
}

impl Source<'_> {
    pub const fn is_acknowledgement(self) -> bool {
        matches!(self, Self::Acknowledgement { .. } | Self::LaneAcknowledgement)
    }
}

/// Evidence that all offsets below `end` were committed by `time_ns`.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    pub end: i64,
    pub index: u64,
    /// The earliest time at which a broker can have made the claim. A consumer buffers records, so
    /// for a poll this is when its last record was sent.
    pub since_ns: u64,
    pub time_ns: u64,
    /// A time at which the record at [`Self::last`] had not been appended.
    pub(crate) sent_ns: u64,
    /// The latest leader epoch in which the offsets can have been committed, if it is known.
    pub epoch: Option<i32>,
    pub source: Source<'a>,
    /// The number of claims that this one stands for.
    pub(crate) count: u64,
}

impl<'a> Claim<'a> {
    pub(crate) const fn new(
        end: i64,
        index: u64,
        (since_ns, time_ns): (u64, u64),
        source: Source<'a>,
    ) -> Self {
        let sent_ns = if source.is_acknowledgement() { since_ns } else { 0 };
        Self { end, index, since_ns, time_ns, sent_ns, epoch: None, source, count: 1 }
    }

    pub(crate) fn of_sample(sample: &'a Sample<'a>) -> Self {
        let served = match sample.response {
            Response::Fetch(fetch) => {
                fetch.batches.last().map(|batch| batch.last.saturating_add(1))
            }
            _ => None,
        };
        let end = sample.high_watermark.max(served.unwrap_or(0));
        let during_ns = (sample.requested_ns, sample.received_ns);
        let epoch = Some(sample.epoch).filter(|epoch| *epoch >= 0);
        Self { epoch, ..Self::new(end, sample.index, during_ns, Source::Replica(sample)) }
    }

    /// Describes the claimed records, which a log lacked from `offset` on at `missed_ns`.
    pub(crate) fn missing(&self, offset: i64, missed_ns: u64) -> Missing {
        let seen_in = match self.source {
            Source::Replica(Sample { leads: true, epoch, .. }) => Some(*epoch),
            _ => None,
        };
        Missing { sent_ns: self.sent_ns, seen_in, ..Missing::new(offset, self.since_ns, missed_ns) }
    }

    /// Returns the highest offset that is claimed to be committed.
    pub const fn last(&self) -> i64 {
        self.end.saturating_sub(1)
    }
}

pub struct Timeline<'a> {
    pub(crate) log: &'a ReplicatedLog<'a>,
    /// The sends and polls.
    pub(crate) operations: Option<&'a KeyLog>,
    /// The claims of replicas, and then those of each other source. Each part is in history order.
    pub claims: Vec<Claim<'a>>,
    /// The samples of leaders, by request time.
    pub(crate) leaders: Vec<&'a Sample<'a>>,
    /// The same, for each leader epoch and node.
    pub(crate) terms: BTreeMap<(i32, &'a str), Vec<&'a Sample<'a>>>,
}

impl<'a> Timeline<'a> {
    /// `samples` are those of `log`, by request time.
    fn new(
        log: &'a ReplicatedLog<'a>,
        operations: Option<&'a KeyLog>,
        claims: Vec<Claim<'a>>,
        mut samples: Vec<&'a Sample<'a>>,
    ) -> Self {
        samples.retain(|sample| sample.leads && sample.epoch >= 0);
        let mut terms: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for sample in &samples {
            terms.entry((sample.epoch, sample.node)).or_default().push(*sample);
        }
        Self { log, operations, claims, leaders: samples, terms }
    }
}

/// Builds timelines. Holds the events that the history does not group by partition.
pub struct Timelines<'a> {
    history: &'a History,
    pub downtime: Downtime<'a>,
    responses: BTreeMap<&'a str, Vec<Claim<'a>>>,
    /// Inclusive ranges of the values that were not sent with acks=all. They are sorted, and each
    /// end is the highest so far.
    exempt: BTreeMap<&'a str, Vec<(i64, i64)>>,
}

impl<'a> Timelines<'a> {
    pub fn new(history: &'a History) -> Self {
        let mut exempt: BTreeMap<&str, Vec<(i64, i64)>> = BTreeMap::new();
        for range in &history.exempt {
            exempt.entry(&range.key).or_default().push((range.first, range.last));
        }
        for ranges in exempt.values_mut() {
            prepare_ranges(ranges);
        }
        Self { history, downtime: Downtime::new(history), responses: responses(history), exempt }
    }

    pub fn of(&self, log: &'a ReplicatedLog<'a>) -> Timeline<'a> {
        let history = self.history;
        let mut samples: Vec<&Sample<'_>> = log.samples.iter().collect();
        samples.sort_by_key(|sample| sample.requested_ns);
        let mut claims = of_samples(log);
        let id = log.client_name.and_then(|name| history.names.find(name)).map(|id| id as usize);
        let operations = id.and_then(|id| history.logs.get(id));
        if let Some((operations, name)) = operations.zip(log.client_name) {
            claims.extend(highest(self.acknowledgements(name, operations), &samples));
            let uncommitted = id.and_then(|id| history.transactions.uncommitted_polls.get(id));
            let logs = [operations].into_iter().chain(uncommitted);
            let mut polls: Vec<_> =
                logs.flat_map(|it| highest(polls(history, it), &samples)).collect();
            set_send_times(history, operations, &mut polls);
            claims.append(&mut polls);
        }
        claims.extend(
            log.client_name.and_then(|name| self.responses.get(name)).into_iter().flatten(),
        );
        claims.extend(of_lane(history, log));
        claims.retain(|claim| claim.end > 0);
        for claim in &mut claims {
            let bound = match claim.source {
                Source::Replica(_) | Source::LaneRead if claim.epoch.is_some() => continue,
                Source::Acknowledgement { .. }
                | Source::LaneAcknowledgement
                | Source::Poll { .. } => {
                    log.leadership.latest_since(&self.downtime, claim.since_ns, claim.time_ns)
                }
                // A follower may repeat a high watermark of any age.
                Source::Replica(_) | Source::Response | Source::LaneRead => {
                    log.leadership.latest_at(claim.time_ns)
                }
            };
            claim.epoch = claim.epoch.into_iter().chain(bound).min();
        }
        Timeline::new(log, operations, claims, samples)
    }

    fn acknowledgements(&self, name: &str, log: &'a KeyLog) -> impl Iterator<Item = Claim<'a>> {
        let history = self.history;
        let txn = recorded_txn(history);
        let exempt = self.exempt.get(name).map_or(&[][..], Vec::as_slice);
        log.sends.iter().filter_map(move |sent| {
            let (op, value) = (history.op(sent.op), sent.value);
            let started = exempt.partition_point(|(first, _)| *first <= value);
            let is_exempt = exempt[..started].last().is_some_and(|(_, last)| value <= *last);
            let waited = (history.has_acks_all && !is_exempt) || Some(op.function) == txn;
            let end =
                sent.offset().filter(|_| waited && op.outcome == Outcome::Ok)?.saturating_add(1);
            let source = Source::Acknowledgement { op, value };
            Some(Claim::new(end, op.completed.into(), (op.invoked_ns, op.completed_ns), source))
        })
    }
}

/// Returns the claims of the replicas. A leader's earlier probes date the records that it commits.
fn of_samples<'a>(log: &'a ReplicatedLog<'a>) -> Vec<Claim<'a>> {
    let mut log_ends: BTreeMap<(i32, &str), Vec<(i64, u64)>> = BTreeMap::new();
    let claims = log.samples.iter().map(|sample| {
        let mut claim = Claim::of_sample(sample);
        if sample.leads {
            let earlier = log_ends.entry((sample.epoch, sample.node)).or_default();
            let shorter = &earlier[..earlier.partition_point(|(end, _)| *end < claim.end)];
            claim.sent_ns = shorter.last().map_or(0, |(_, ns)| claim.since_ns.min(*ns));
            if let Some(log_end) = sample.log_end() {
                earlier.truncate(earlier.partition_point(|(end, _)| *end < log_end));
                earlier.push((log_end, sample.requested_ns));
            }
        }
        claim
    });
    claims.collect()
}

fn polls<'a>(history: &'a History, log: &'a KeyLog) -> impl Iterator<Item = Claim<'a>> {
    log.batches.iter().filter_map(|batch| {
        let op = Some(history.op(batch.op)).filter(|op| op.outcome == Outcome::Ok)?;
        let last = log.id_ranges(batch).last()?.end.checked_sub(1)?;
        let &(offset, value) = log.records.get(last as usize)?;
        let (end, source) = (offset.saturating_add(1), Source::Poll { value });
        Some(Claim::new(end, op.completed.into(), (0, op.completed_ns), source))
    })
}

fn set_send_times(history: &History, log: &KeyLog, polls: &mut [Claim<'_>]) {
    let value_of = |claim: &Claim<'_>| match claim.source {
        Source::Poll { value } => Some(value),
        _ => None,
    };
    let mut sends: FxHashMap<_, _> =
        polls.iter().filter_map(value_of).map(|it| (it, None)).collect();
    for sent in &log.sends {
        if let Some(op) = sends.get_mut(&sent.value) {
            op.get_or_insert(sent.op);
        }
    }
    for poll in polls {
        let send = value_of(poll).and_then(|value| sends[&value]);
        poll.since_ns = send.map_or(0, |op| history.op(op).invoked_ns.min(poll.time_ns));
        poll.sent_ns = poll.since_ns;
    }
}

/// Returns the claims of the lane that owns `log`. A lane knows which broker has responded, so that
/// broker's next probe bounds the epoch.
fn of_lane<'a>(history: &History, log: &ReplicatedLog<'a>) -> Vec<Claim<'a>> {
    // The response to a retry may acknowledge what an earlier attempt appended.
    let mut first_attempts_ns = FxHashMap::default();
    let events = log.lane.iter().flat_map(|lane| &lane.events);
    let claims = events.filter_map(|&&At { index, time_ns, ref value }| {
        let epoch_on = |broker| log.leadership.latest_on(history.brokers.node(broker)?, time_ns);
        let (end, since_ns, epoch, source) = match &value.event {
            LaneEvent::Write(write) => {
                let Request::Produce(batch) = &write.request else { return None };
                // A late batch may repeat one of an earlier topic or run.
                let sent_ns = if write.late { 0 } else { write.sent_ns.min(time_ns) };
                let attempts = batch
                    .records
                    .iter()
                    .map(|it| *first_attempts_ns.entry(it.id).or_insert(sent_ns));
                let since_ns = attempts.min()?;
                let lane::Outcome::Ok(Reply::Offset(base)) = write.outcome else { return None };
                let end = base.saturating_add_unsigned(batch.records.len() as u64);
                let end = (batch.acks == -1).then_some(end)?;
                (end, since_ns, epoch_on(write.broker), Source::LaneAcknowledgement)
            }
            LaneEvent::Log(read) => {
                let served = read.records.iter().map(|it| it.offset.saturating_add(1));
                let reported = read.bounds.map(|(_, latest)| latest.max(read.high_watermark));
                // A follower may serve a log that its leader has replaced since the send.
                let sent_ns = || first_attempts_ns.get(&read.records.last()?.id).copied();
                let since_ns =
                    read.bounds.and(read.requested_ns).or_else(sent_ns).unwrap_or(0).min(time_ns);
                let epoch =
                    read.leader_epoch.filter(|it| *it >= 0).or_else(|| epoch_on(read.broker));
                (served.chain(reported).max()?, since_ns, epoch, Source::LaneRead)
            }
            _ => return None,
        };
        Some(Claim { epoch, ..Claim::new(end, index, (since_ns, time_ns), source) })
    });
    claims.collect()
}

fn responses(history: &History) -> BTreeMap<&str, Vec<Claim<'_>>> {
    let mut claims: BTreeMap<&str, Vec<Claim<'_>>> = BTreeMap::new();
    for At { index, time_ns, value } in &history.extra {
        let (partition, end, since_ns) = match value {
            ExtraValue::Wrote { partition, records, .. } => {
                (partition, records.last().map_or(0, |last| last.offset.saturating_add(1)), 0)
            }
            ExtraValue::Read { partition, asked_ns, high_watermark: end, .. }
            | ExtraValue::End { partition, asked_ns, end } => (partition, *end, *asked_ns),
            _ => continue,
        };
        let claim = Claim::new(end, *index, (since_ns, *time_ns), Source::Response);
        claims.entry(partition).or_default().push(claim);
    }
    for At { index, time_ns, value } in &history.session_fetches {
        for (partition, read) in &value.partitions {
            // Otherwise the plain Fetch implies it.
            if read.session.high_watermark > read.plain.high_watermark {
                // A session omits unchanged partitions, so the value may be of any age.
                let claim = Claim::new(
                    read.session.high_watermark,
                    *index,
                    (0, *time_ns),
                    Source::Response,
                );
                claims.entry(partition).or_default().push(claim);
            }
        }
    }
    for (partition, claim) in of_application(history) {
        claims.entry(partition).or_default().push(claim);
    }
    claims.retain(|partition, _| !history.deleted.contains(*partition));
    claims
}

/// Iterates over the acknowledged inputs of an application, and the reads of its partitions.
fn of_application(history: &History) -> impl Iterator<Item = (&str, Claim<'_>)> {
    let is_mirror = history.declared_application().is_some_and(|it| it.mode == Mode::Mirror);
    let mut pending = FxHashMap::default();
    history.application.iter().filter_map(move |At { index, time_ns, value }| {
        let (location, end) = match value {
            ApplicationValue::Sending { id, partition, .. } => {
                pending.insert(id, (partition.as_str(), *time_ns));
                return None;
            }
            ApplicationValue::Sent { id, result: SendResult::Ok(offset) } => {
                let ((partition, since_ns), end) = (pending.remove(id)?, offset.saturating_add(1));
                return Some((
                    partition,
                    Claim::new(end, *index, (since_ns, *time_ns), Source::Response),
                ));
            }
            ApplicationValue::Records { location, records, .. } => {
                (location, records.last()?.0.saturating_add(1))
            }
            ApplicationValue::Read { location, high_watermark, .. } => {
                (location, (*high_watermark)?)
            }
            _ => return None,
        };
        let partition = match location {
            Location::Input(partition) => partition,
            Location::Output(partition) if !is_mirror => partition,
            _ => return None,
        };
        Some((partition.as_str(), Claim::new(end, *index, (0, *time_ns), Source::Response)))
    })
}

/// Keeps the highest of the claims between each two of `samples`. Both are in order of time.
fn highest<'a>(claims: impl Iterator<Item = Claim<'a>>, samples: &[&Sample<'_>]) -> Vec<Claim<'a>> {
    let mut kept: Vec<Claim<'_>> = Vec::new();
    let mut next_ns = 0;
    for claim in claims {
        match kept.last_mut().filter(|_| claim.time_ns <= next_ns) {
            Some(known) if claim.end < known.end => known.count += 1,
            Some(known) => *known = Claim { count: known.count + 1, ..claim },
            None => {
                let next = requested_from(samples, claim.time_ns).first();
                next_ns = next.map_or(u64::MAX, |sample| sample.requested_ns);
                kept.push(claim);
            }
        }
    }
    kept
}

/// Returns those of `samples` that were requested at `time_ns` or later.
pub(crate) fn requested_from<'s, 'a>(
    samples: &'s [&'a Sample<'a>],
    time_ns: u64,
) -> &'s [&'a Sample<'a>] {
    &samples[samples.partition_point(|sample| sample.requested_ns < time_ns)..]
}

/// Sorts the ranges and replaces each end with the running maximum, to allow binary search.
fn prepare_ranges(ranges: &mut [(i64, i64)]) {
    ranges.sort_unstable();
    let mut greatest = i64::MIN;
    for (_, last) in ranges {
        greatest = greatest.max(*last);
        *last = greatest;
    }
}

#[cfg(test)]
mod tests {
    use super::prepare_ranges;

    #[test]
    fn nested_exempt_range_inherits_end_of_enclosing_range() {
        let mut exempt = vec![(5, 6), (0, 10), (20, 21)];
        prepare_ranges(&mut exempt);
        assert_eq!(exempt, [(0, 10), (5, 10), (20, 21)]);
    }
}
