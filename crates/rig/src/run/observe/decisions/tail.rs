//! Merges the controllers' responses into one sequence of committed batches, and bounds their times.
//!
//! A fault can skew the timestamps of records, so the bounds come only from the rig's requests. A
//! batch was committed before the response that returned it. Only the leader of its epoch can have
//! written it, so it did not exist while that node reported an earlier epoch, or a log that ended
//! before it. The log end of any other node proves nothing, because that node may be deposed.
//!
//! Invariants:
//!
//! - Each batch directly follows the previous one, and the lower bounds never decrease.
//! - Nothing follows a batch that was replaced or could not be applied.

use std::collections::BTreeMap;

use cluster::NodeName;
use history::decision::{DecisionValue, GapReason, MetadataChange};
use import::{MetadataBatch, MetadataStates};

/// The offset of a record, and the quorum epoch in which it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: i64,
    pub(super) epoch: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Request {
    node: NodeName,
    /// The highest epoch that the node has reported.
    pub(super) epoch: i32,
    /// The last record that has been read.
    pub(super) after: Option<Position>,
}

pub(super) struct Response {
    /// The node's current epoch.
    pub(super) epoch: i32,
    pub(super) leads: bool,
    pub(super) content: Content,
}

/// What a node has after the requested position.
pub(super) enum Content {
    Committed(Vec<MetadataBatch>),
    /// Not even an uncommitted record.
    LogEnd,
    Gap(GapReason),
}

#[derive(Default)]
pub(super) struct Tail {
    states: MetadataStates,
    last: Option<Position>,
    /// The highest epoch of a node that has returned a batch. Earlier leaders may lack that batch.
    confirmed_epoch: i32,
    /// When each node last reported each epoch.
    reported_ns: BTreeMap<NodeName, BTreeMap<i32, u64>>,
    /// For each epoch, the latest time at which it had no unread record.
    drained_ns: BTreeMap<i32, u64>,
    /// The lower bound of the last batch.
    bound_ns: u64,
    /// The number of recorded batches, once the initial state has been taken.
    recorded: Option<u64>,
    /// Why the next batch could not be read, although another node may have it.
    obstacle: Option<GapReason>,
    failure: Option<GapReason>,
}

impl Tail {
    pub(super) fn request(&self, node: NodeName) -> Request {
        let epoch = self.reported_ns.get(&node).and_then(|it| it.keys().next_back().copied());
        Request { node, epoch: epoch.unwrap_or(0), after: self.last }
    }

    /// Returns the current state. Later batches become events.
    pub(super) fn start(&mut self) -> Vec<MetadataChange> {
        self.recorded = Some(0);
        self.states.snapshot()
    }

    pub(super) fn end(&self, asked_ns: u64) -> DecisionValue {
        DecisionValue::End { batches: self.recorded.unwrap_or(0), asked_ns }
    }

    pub(super) fn is_behind_snapshot(&self) -> bool {
        self.obstacle == Some(GapReason::Deleted)
    }

    /// Returns a time from `since_ns` on at which the leader of the latest epoch had nothing unread.
    pub(super) fn complete_since(&self, since_ns: u64) -> Result<u64, GapReason> {
        let drained = self.drained_ns.last_key_value().filter(|(epoch, time_ns)| {
            self.last.is_some_and(|it| it.epoch == **epoch) && **time_ns >= since_ns
        });
        match (self.failure, drained) {
            (None, Some((_, time_ns))) => Ok(*time_ns),
            (failure, _) => Err(failure.or(self.obstacle).unwrap_or(GapReason::Unavailable)),
        }
    }

    /// Returns the events for the response to a `request` that was sent at `asked_ns`.
    pub(super) fn accept(
        &mut self,
        request: Request,
        asked_ns: u64,
        response: Response,
    ) -> Vec<DecisionValue> {
        let Response { epoch, leads, content } = response;
        let reported = self.reported_ns.entry(request.node).or_default();
        reported.insert(epoch, asked_ns);
        if leads {
            let before = reported.range(..epoch).next_back().map_or(0, |(_, time_ns)| *time_ns);
            let drained_ns = self.drained_ns.entry(epoch).or_insert(before);
            if matches!(content, Content::LogEnd) {
                *drained_ns = asked_ns;
            }
        }
        match content {
            _ if request.after != self.last || self.failure.is_some() => {}
            Content::Committed(batches) if !batches.is_empty() => {
                (self.confirmed_epoch, self.obstacle) = (self.confirmed_epoch.max(epoch), None);
                return self.append(batches);
            }
            Content::Gap(GapReason::Replaced) => {
                self.failure = (epoch >= self.confirmed_epoch).then_some(GapReason::Replaced);
            }
            Content::Gap(reason) => self.obstacle = Some(reason),
            Content::Committed(_) | Content::LogEnd => {}
        }
        Vec::new()
    }

    fn append(&mut self, batches: Vec<MetadataBatch>) -> Vec<DecisionValue> {
        let mut events = Vec::new();
        for batch in batches {
            let MetadataBatch { first: offset, last, epoch, .. } = batch;
            if self.last.is_some_and(|it| it.offset + 1 != offset || it.epoch > epoch) {
                self.failure = Some(GapReason::Replaced);
                break;
            }
            let Some(changes) = self.states.apply(batch) else {
                self.failure = Some(GapReason::Malformed);
                break;
            };
            self.last = Some(Position { offset: last, epoch });
            self.bound_ns = self.bound_ns.max(self.drained_ns.get(&epoch).copied().unwrap_or(0));
            if let Some(number) = self.recorded.filter(|_| !changes.is_empty()) {
                self.recorded = Some(number + 1);
                events.push(DecisionValue::Batch {
                    number,
                    offset,
                    epoch,
                    asked_ns: self.bound_ns,
                    changes,
                });
            }
        }
        events
    }
}
