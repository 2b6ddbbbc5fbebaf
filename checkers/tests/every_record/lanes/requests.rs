//! What a lane's client sent and was told, as far as the edits and Kafka's rules need it.

use std::collections::BTreeMap;
use std::ops::Range;

use history::lane::{
    AdminRequest, Batch, Committed, GroupRequest, LaneEvent, LogRead, Outcome, ProducerKind, Reply,
    Request, SentRecord, TxnRequest, Write,
};

use super::Events;

/// An acknowledged record. Events are identified by their position in the lane.
pub(super) struct Record {
    pub(super) sent: SentRecord,
    pub(super) batch: Batch,
    pub(super) offset: i64,
    pub(super) acknowledged: usize,
    pub(super) attempts: Vec<usize>,
    /// The events of its incarnation of the topic.
    pub(super) topic: Range<usize>,
}

impl Record {
    pub(super) fn traffic(&self) -> &'static str {
        match self.batch.producer() {
            ProducerKind::Transactional => "transactional",
            ProducerKind::Idempotent => "idempotent",
            ProducerKind::LeaderOnly => "acks=1",
            ProducerKind::Plain => "plain",
        }
    }

    pub(super) fn txn(&self) -> Option<u32> {
        self.batch.txn.map(|it| it.number)
    }
}

/// An acknowledged offset commit.
pub(super) struct Commit {
    pub(super) partition: i32,
    pub(super) value: Committed,
    pub(super) txn: Option<u32>,
    pub(super) acknowledged: usize,
}

/// What the client knows of a transaction in the end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Committed,
    Indeterminate,
    Aborted,
}

pub(super) struct Lane {
    pub(super) events: Events,
    pub(super) records: Vec<Record>,
    pub(super) commits: Vec<Commit>,
    pub(super) closing: usize,
}

impl Lane {
    pub(super) fn new(events: Events) -> Self {
        let closing = events.iter().position(|it| it.value.event == LaneEvent::Closing);
        let mut lane =
            Self { closing: closing.unwrap_or(0), events, records: vec![], commits: vec![] };
        let is_deletion =
            |it: &Write| matches!(it.request, Request::Admin(AdminRequest::Delete { .. }));
        let deletions: Vec<usize> =
            lane.writes().filter(|(_, it)| is_deletion(it)).map(|(at, _)| at).collect();
        let (mut records, mut commits) = (BTreeMap::new(), Vec::new());
        let mut attempts: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
        for (at, write) in lane.writes() {
            match (&write.request, &write.outcome) {
                (Request::Produce(batch), outcome) => {
                    batch.records.iter().for_each(|it| attempts.entry(it.id).or_default().push(at));
                    let &Outcome::Ok(Reply::Offset(base)) = outcome else { continue };
                    let start = deletions.iter().rfind(|it| **it < at).copied().unwrap_or(0);
                    let end = deletions.iter().find(|it| **it > at).copied();
                    for (offset, &sent) in (base..).zip(&batch.records) {
                        records.entry(sent.id).or_insert_with(|| Record {
                            sent,
                            batch: batch.clone(),
                            offset,
                            acknowledged: at,
                            attempts: Vec::new(),
                            topic: start..end.unwrap_or(lane.events.len()),
                        });
                    }
                }
                (
                    &Request::Group(GroupRequest::Commit { partition, value, txn, .. }),
                    Outcome::Ok(_),
                ) => {
                    let txn = txn.map(|it| it.number);
                    commits.push(Commit { partition, value, txn, acknowledged: at });
                }
                _ => {}
            }
        }
        for (id, record) in &mut records {
            record.attempts = attempts.remove(id).unwrap_or_default();
        }
        (lane.records, lane.commits) = (records.into_values().collect(), commits);
        lane
    }

    pub(super) fn writes(&self) -> impl DoubleEndedIterator<Item = (usize, &Write)> {
        self.events.iter().enumerate().filter_map(|(at, it)| match &it.value.event {
            LaneEvent::Write(write) => Some((at, write)),
            _ => None,
        })
    }

    /// Iterates over the reads of a record's log.
    pub(super) fn reads(
        &self,
        record: &Record,
    ) -> impl DoubleEndedIterator<Item = (usize, &LogRead)> {
        let partition = record.batch.partition;
        record.topic.clone().filter_map(move |at| match &self.events[at].value.event {
            LaneEvent::Log(read) if read.partition == partition => Some((at, read)),
            _ => None,
        })
    }

    /// Iterates over the other acknowledged records of that log.
    pub(super) fn neighbours(&self, record: &Record) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|it| {
            (it.batch.partition, &it.topic) == (record.batch.partition, &record.topic)
                && it.sent.id != record.sent.id
        })
    }

    /// A write outside a transaction counts as committed.
    pub(super) fn ending(&self, number: Option<u32>) -> Ending {
        let commits = self.writes().filter(|(_, write)| {
            matches!(write.request, Request::Txn(TxnRequest::End { txn, commit: true })
                if Some(txn.number) == number)
        });
        let outcomes: Vec<bool> =
            commits.map(|(_, it)| matches!(it.outcome, Outcome::Ok(_))).collect();
        match outcomes[..] {
            _ if number.is_none() || outcomes.contains(&true) => Ending::Committed,
            [] => Ending::Aborted,
            _ => Ending::Indeterminate,
        }
    }

    /// Returns the first request after `since` that can end a transaction.
    pub(super) fn next_ending(&self, since: usize) -> usize {
        let ends = |it: &Write| {
            matches!(it.request, Request::Txn(TxnRequest::End { .. } | TxnRequest::Init { .. }))
        };
        self.writes().find(|(at, it)| *at > since && ends(it)).map_or(usize::MAX, |(at, _)| at)
    }

    /// Returns the timeout of the transactions at an event.
    pub(super) fn timeout_ms(&self, at: usize) -> i64 {
        let timeout = self.writes().rev().find_map(|(own, write)| match write.request {
            Request::Txn(TxnRequest::Init { timeout_ms, .. }) if own < at => Some(timeout_ms),
            _ => None,
        });
        timeout.map_or(0, i64::from)
    }

    /// Returns the default of a topic config, and each value that was requested for it.
    pub(super) fn values(&self, name: &str) -> Vec<&str> {
        let values = self.events.iter().filter_map(|it| match &it.value.event {
            LaneEvent::Defaults(configs) => configs.get(name),
            LaneEvent::Write(Write { request: Request::Admin(request), .. }) => match request {
                AdminRequest::Create(new) => new.configs.get(name),
                AdminRequest::ReplaceConfigs(configs) => configs.get(name),
                AdminRequest::Configure { name: own, value } if own == name => value.as_ref(),
                _ => None,
            },
            _ => None,
        });
        values.map(String::as_str).collect()
    }

    /// Returns the lowest of those values that is a limit.
    pub(super) fn lowest(&self, name: &str) -> i64 {
        let limits = self.values(name).into_iter().filter_map(|it| it.parse().ok());
        limits.filter(|it| *it >= 0).min().unwrap_or(i64::MAX)
    }

    pub(super) fn has_policy(&self, policy: &str) -> bool {
        self.values("cleanup.policy").iter().any(|it| it.contains(policy))
    }

    pub(super) fn wall_ms(&self, at: usize) -> i64 {
        self.events[at.min(self.events.len() - 1)].value.wall_ms
    }
}
