//! The state machine of a transactional ID: rules T1 to T8 as pure functions.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;

use crate::log::{Outcome, ProducerEpoch};

/// The last epoch given to a producer. One more remains for the marker that fences it.
const MAX_PRODUCER_EPOCH: i16 = i16::MAX - 1;

/// Topic names and partition indexes.
pub type Partitions = BTreeSet<(String, i32)>;

/// Groups partition indexes by topic.
pub(crate) fn by_topic(partitions: &Partitions) -> Vec<(&str, Vec<i32>)> {
    let mut topics: Vec<(&str, Vec<i32>)> = Vec::new();
    for (topic, index) in partitions {
        match topics.last_mut().filter(|(last, _)| last == topic) {
            Some((_, indexes)) => indexes.push(*index),
            None => topics.push((topic, vec![*index])),
        }
    }
    topics
}

/// The transaction protocol of a request, which follows from its API version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The producer adds partitions explicitly and keeps its epoch across transactions.
    V1,
    /// Leaders add partitions implicitly, and every transaction bumps the epoch (KIP-890).
    V2,
}

impl Protocol {
    /// Returns the protocol of a request in `version`, given the API's first version with `V2`.
    pub(crate) const fn of(version: i16, first_with_v2: i16) -> Self {
        if version >= first_with_v2 { Self::V2 } else { Self::V1 }
    }
}

/// The state of an ID's latest transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The producer has not started a transaction since InitProducerId.
    Empty,
    Ongoing,
    /// The outcome is decided, and the markers are being written.
    Prepare(Outcome),
    Complete(Outcome),
}

impl State {
    /// All states with Kafka's names, indexed by their code in `__transaction_state`.
    pub(crate) const ALL: [(Self, &'static str); 6] = [
        (Self::Empty, "Empty"),
        (Self::Ongoing, "Ongoing"),
        (Self::Prepare(Outcome::Commit), "PrepareCommit"),
        (Self::Prepare(Outcome::Abort), "PrepareAbort"),
        (Self::Complete(Outcome::Commit), "CompleteCommit"),
        (Self::Complete(Outcome::Abort), "CompleteAbort"),
    ];

    /// Returns Kafka's name for the state.
    pub(crate) fn name(self) -> &'static str {
        Self::ALL.iter().find(|(state, _)| *state == self).map_or("", |(_, name)| name)
    }
}

/// The stored state of a transactional ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub producer: ProducerEpoch,
    /// The ID and epoch before the last bump, if their owner may still retry the request that
    /// caused it. `None` once that owner is fenced or has used the new epoch.
    pub previous: Option<ProducerEpoch>,
    /// The producer ID that replaces an exhausted one once the markers are written.
    pub next_producer_id: Option<i64>,
    pub timeout_ms: i32,
    pub state: State,
    pub partitions: Partitions,
    /// Start of the latest transaction in epoch ms, or -1.
    pub started_ms: i64,
    pub updated_ms: i64,
    /// The protocol of the latest transaction.
    pub protocol: Protocol,
}

/// The inputs of a decision that do not come from the request.
#[derive(Clone, Copy, Debug)]
pub struct Context {
    pub now_ms: i64,
    /// An unused producer ID. Provided after [`Decision::AllocateProducerId`].
    pub unused_producer_id: Option<i64>,
}

/// The coordinator's action for a request that is not rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Respond with success. The state already reflects the request.
    Accept,
    /// Store this state, then respond with success.
    Write(Transaction),
    /// Store this state, which aborts the ongoing transaction, then decide again.
    AbortFirst(Transaction),
    /// Decide again once the markers are written.
    AwaitMarkers,
    /// Decide again with an unused producer ID.
    AllocateProducerId,
}

/// A decision, or the error to respond with.
pub type Decided = Result<Decision, ResponseError>;

impl Transaction {
    /// Returns the ID and epoch for the producer's next request.
    pub(crate) fn next_producer(&self) -> ProducerEpoch {
        self.next_producer_id.map_or(self.producer, |id| ProducerEpoch { id, epoch: 0 })
    }

    /// T3: rejects any producer but the current owner of the transactional ID.
    fn check_owner(&self, producer: ProducerEpoch) -> Result<(), ResponseError> {
        if producer == self.next_producer() {
            Ok(())
        } else if producer.id == self.producer.id {
            Err(ResponseError::ProducerFenced)
        } else {
            Err(ResponseError::InvalidProducerIdMapping)
        }
    }

    const fn is_exhausted(&self) -> bool {
        self.producer.epoch >= MAX_PRODUCER_EPOCH
    }

    fn bumped(&self) -> ProducerEpoch {
        ProducerEpoch { id: self.producer.id, epoch: self.producer.epoch.saturating_add(1) }
    }

    /// Aborts with a bumped epoch, so that the markers fence the producer on every partition. With
    /// `may_resume`, the producer can obtain the new epoch.
    fn fenced(&self, may_resume: bool, now_ms: i64) -> Self {
        Self {
            producer: self.bumped(),
            previous: (may_resume && !self.is_exhausted()).then_some(self.producer),
            state: State::Prepare(Outcome::Abort),
            updated_ms: now_ms,
            ..self.clone()
        }
    }

    /// Returns the state after all markers are written.
    #[must_use]
    pub(crate) fn completed(&self, outcome: Outcome, now_ms: i64) -> Self {
        Self {
            producer: self.next_producer(),
            next_producer_id: None,
            state: State::Complete(outcome),
            partitions: Partitions::new(),
            updated_ms: now_ms,
            ..*self
        }
    }

    /// T7: returns the state that aborts a transaction after its timeout.
    #[must_use]
    pub(crate) fn timed_out(&self, now_ms: i64) -> Self {
        self.fenced(self.protocol == Protocol::V2, now_ms)
    }

    /// T7, T8: returns the time until an ongoing transaction times out or an idle ID expires.
    /// Returns `None` while markers are pending. A timestamp in the future, from a coordinator
    /// with a faster clock, does not extend the time.
    pub(crate) fn remaining_ms(&self, id_expiration_ms: u64, now_ms: i64) -> Option<u64> {
        let (since_ms, limit_ms) = match self.state {
            State::Ongoing => (self.started_ms, u64::try_from(self.timeout_ms).unwrap_or(0)),
            State::Empty | State::Complete(_) => (self.updated_ms, id_expiration_ms),
            State::Prepare(_) => return None,
        };
        Some(limit_ms.saturating_sub(u64::try_from(now_ms.saturating_sub(since_ms)).unwrap_or(0)))
    }
}

/// T1, T2: decides InitProducerId. `expected` is the ID and epoch of a producer that recovers from
/// an error (KIP-360), or `None` for a new instance.
pub fn init_producer(
    current: Option<&Transaction>,
    expected: Option<ProducerEpoch>,
    timeout_ms: i32,
    context: Context,
) -> Decided {
    if let Some(current) = current {
        let is_retry = expected.is_some() && expected == current.previous;
        if !is_retry && expected.is_some_and(|expected| expected != current.next_producer()) {
            return Err(ResponseError::ProducerFenced);
        }
        match current.state {
            State::Prepare(_) => return Ok(Decision::AwaitMarkers),
            State::Ongoing => {
                let aborting = current.fenced(expected.is_some(), context.now_ms);
                return Ok(Decision::AbortFirst(aborting));
            }
            // The abort has bumped the epoch, but the request's timeout does not apply yet.
            State::Complete(Outcome::Abort) if is_retry => {
                let (state, started_ms, updated_ms) = (State::Empty, -1, context.now_ms);
                let empty =
                    Transaction { timeout_ms, state, started_ms, updated_ms, ..current.clone() };
                return Ok(Decision::Write(empty));
            }
            State::Empty | State::Complete(_) if is_retry => return Ok(Decision::Accept),
            State::Empty | State::Complete(_) => {}
        }
    }
    let producer = match (current, context.unused_producer_id) {
        (Some(current), _) if !current.is_exhausted() => current.bumped(),
        (_, Some(id)) => ProducerEpoch { id, epoch: 0 },
        (_, None) => return Ok(Decision::AllocateProducerId),
    };
    Ok(Decision::Write(Transaction {
        producer,
        previous: expected,
        next_producer_id: None,
        timeout_ms,
        state: State::Empty,
        partitions: Partitions::new(),
        started_ms: -1,
        updated_ms: context.now_ms,
        protocol: Protocol::V1,
    }))
}

fn owned_by(
    current: Option<&Transaction>,
    producer: ProducerEpoch,
) -> Result<&Transaction, ResponseError> {
    let current = current.ok_or(ResponseError::InvalidProducerIdMapping)?;
    current.check_owner(producer).map(|()| current)
}

/// T4: decides AddPartitionsToTxn and AddOffsetsToTxn. The first partition starts a transaction.
pub(crate) fn add_partitions(
    current: Option<&Transaction>,
    producer: ProducerEpoch,
    (partitions, protocol): (&Partitions, Protocol),
    now_ms: i64,
) -> Decided {
    let current = owned_by(current, producer)?;
    let started_ms = match current.state {
        State::Prepare(_) => return Ok(Decision::AwaitMarkers),
        State::Ongoing if current.partitions.is_superset(partitions) => {
            return Ok(Decision::Accept);
        }
        State::Ongoing => current.started_ms,
        State::Empty | State::Complete(_) => now_ms,
    };
    Ok(Decision::Write(Transaction {
        previous: None,
        state: State::Ongoing,
        partitions: &current.partitions | partitions,
        started_ms,
        updated_ms: now_ms,
        protocol,
        ..*current
    }))
}

/// T4: accepts a leader's verification only if the ongoing transaction includes `partitions`.
pub(crate) fn verify_partitions(
    current: Option<&Transaction>,
    producer: ProducerEpoch,
    partitions: &Partitions,
) -> Decided {
    let current = owned_by(current, producer)?;
    if current.state == State::Ongoing && current.partitions.is_superset(partitions) {
        Ok(Decision::Accept)
    } else {
        Err(ResponseError::TransactionAbortable)
    }
}

/// T5, T6: decides EndTxn.
pub(crate) fn end_transaction(
    current: Option<&Transaction>,
    producer: ProducerEpoch,
    (outcome, protocol): (Outcome, Protocol),
    context: Context,
) -> Decided {
    let current = current.ok_or(ResponseError::InvalidProducerIdMapping)?;
    if let State::Prepare(decided) | State::Complete(decided) = current.state {
        // Version 1 cannot distinguish a retry from a request for the next transaction.
        let ended_by = match protocol {
            Protocol::V1 => Some(current.producer),
            Protocol::V2 => current.previous,
        };
        if ended_by == Some(producer) {
            return match (decided, outcome, protocol) {
                _ if decided == outcome => Ok(Decision::Accept),
                // The transaction timed out. Report that as in version 1, where the epoch differs.
                (Outcome::Abort, _, Protocol::V2) => Err(ResponseError::ProducerFenced),
                _ => Err(ResponseError::InvalidTxnState),
            };
        }
    }
    current.check_owner(producer)?;
    match (current.state, protocol, outcome) {
        (State::Prepare(_), ..) => return Ok(Decision::AwaitMarkers),
        // A version 2 producer cannot know whether a failed write started a transaction.
        (State::Ongoing, ..) | (_, Protocol::V2, Outcome::Abort) => {}
        _ => return Err(ResponseError::InvalidTxnState),
    }
    let state = State::Prepare(outcome);
    let mut next = Transaction { state, protocol, updated_ms: context.now_ms, ..current.clone() };
    if protocol == Protocol::V2 {
        next.producer = current.bumped();
        next.previous = Some(producer);
        if current.is_exhausted() {
            let Some(id) = context.unused_producer_id else {
                return Ok(Decision::AllocateProducerId);
            };
            next.next_producer_id = Some(id);
        }
    }
    Ok(Decision::Write(next))
}
