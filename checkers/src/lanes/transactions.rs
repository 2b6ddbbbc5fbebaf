//! The model of a lane's transactional ID.
//!
//! A transaction whose commit has no definite result may have either outcome. The first read that
//! shows one decides it for all of its records and offsets. A commit whose only attempts were rejected
//! has not been requested.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use history::lane::{Outcome, Producer, Reply, Request, Txn, TxnRequest, Write};

use super::rules::broken::{Detail, Now, Subject};
use super::rules::register::Certainty;
use super::rules::rule::Rule;

/// The errors that a coordinator can also return after it has logged a commit.
const UNDECIDED_ERRORS: &[&str] = &["CONCURRENT_TRANSACTIONS", "COORDINATOR_LOAD_IN_PROGRESS"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum TxnState {
    #[default]
    Open,
    CommitRequested,
    Committed,
    Aborted,
}

#[derive(Debug, Default)]
pub(super) struct Transactions {
    states: BTreeMap<u32, TxnState>,
    producers: BTreeMap<u32, Producer>,
    /// The newest epoch, and the index of the event that showed it.
    producer: Option<(Producer, u64)>,
    /// The timeout of that epoch's transactions.
    timeout_ms: i64,
    /// The newest transaction and its earliest start, until a request may have ended it.
    running: Option<(u32, i64)>,
    /// The earliest time at which each transaction can have ended, and the time by which the
    /// coordinator had completed it.
    endings: BTreeMap<u32, (u64, Option<u64>)>,
}

impl Transactions {
    /// A write outside a transaction counts as committed.
    pub(super) fn state(&self, number: Option<u32>) -> TxnState {
        number.map_or(TxnState::Committed, |it| self.states.get(&it).copied().unwrap_or_default())
    }

    /// Returns true if neither a request nor its timeout can have ended transaction `number`.
    pub(super) fn is_running(&self, number: u32, now: &Now) -> bool {
        self.running.is_some_and(|(own, started_ms)| {
            own == number && !now.may_have_elapsed(started_ms, self.timeout_ms)
        })
    }

    /// Notes that a read shows `outcome`. Returns the state, which differs if it was already known.
    pub(super) fn observe(&mut self, number: Option<u32>, outcome: TxnState) -> TxnState {
        if self.state(number) == TxnState::CommitRequested {
            self.states.extend(number.map(|number| (number, outcome)));
        }
        self.state(number)
    }

    /// Returns true if transaction `number` followed `txn` in the same producer epoch.
    pub(super) fn follows(&self, number: u32, txn: Txn) -> bool {
        number > txn.number && self.producers.get(&number) == Some(&txn.producer)
    }

    /// Returns those transactions that have not ended.
    pub(super) fn open_after(&self, txn: Txn) -> Vec<u32> {
        let is_open = |state| matches!(state, TxnState::Open | TxnState::CommitRequested);
        let open = self.states.iter().filter(|(_, state)| is_open(**state));
        open.map(|(number, _)| *number).filter(|it| self.follows(*it, txn)).collect()
    }

    /// Returns the times at which a coordinator can have sent the markers of transaction `number`.
    pub(super) fn marker_period(&self, number: u32) -> Option<RangeInclusive<u64>> {
        self.endings.get(&number).map(|(from_ns, to_ns)| *from_ns..=to_ns.unwrap_or(u64::MAX))
    }

    /// A coordinator starts a transaction or an epoch only after it has completed the previous one.
    fn note_ending(&mut self, write: &Write, now: &Now) {
        let own = write.request.txn().map(|txn| txn.number);
        if let Some(number) = own {
            self.endings.entry(number).or_insert((write.sent_ns, None));
        }
        let bound = match write.request {
            Request::Txn(TxnRequest::End { txn, .. }) => {
                if self.is_running(txn.number, now) {
                    self.endings.insert(txn.number, (write.sent_ns, None));
                }
                None
            }
            Request::Txn(TxnRequest::Init { .. }) => Some(u32::MAX),
            Request::Txn(_) => own,
            // Only version 2 involves the coordinator in every write.
            _ => write.request.txn().filter(|txn| txn.v2).map(|txn| txn.number),
        };
        if let Some(bound) = bound.filter(|_| write.outcome.is_ok()) {
            let earlier = self.endings.range_mut(..bound).rev().map(|(_, (_, to_ns))| to_ns);
            earlier.take_while(|it| it.is_none()).for_each(|it| *it = Some(now.time_ns));
        }
    }

    pub(super) fn write(&mut self, write: &Write, now: &mut Now) {
        self.note_ending(write, now);
        if let Some(txn) = write.request.txn() {
            if !self.producers.contains_key(&txn.number) {
                self.running = Some((txn.number, now.sent_ms(write)));
            }
            self.producers.entry(txn.number).or_insert(txn.producer);
            self.states.entry(txn.number).or_default();
        }
        let Request::Txn(request) = write.request else { return };
        if matches!(request, TxnRequest::Init { .. } | TxnRequest::End { .. }) {
            self.running = None;
        }
        match (request, &write.outcome) {
            (TxnRequest::Init { resume, timeout_ms }, Outcome::Ok(Reply::Producer(producer))) => {
                self.timeout_ms = timeout_ms.into();
                for state in self.states.values_mut().filter(|it| **it == TxnState::Open) {
                    *state = TxnState::Aborted;
                }
                // A producer that resumes after a timeout gets the epoch of that abort.
                self.check_epoch(*producer, resume.is_none(), now);
            }
            (TxnRequest::End { txn, commit }, outcome) => {
                let state = self.states.entry(txn.number).or_default();
                match (*state, commit, outcome) {
                    (_, false, _) => *state = TxnState::Aborted,
                    (TxnState::Aborted, true, Outcome::Ok(_)) => {
                        let text =
                            format!("EndTxn committed transaction {} after its abort", txn.number);
                        now.report_on(
                            Subject::txn(Some(txn.number)),
                            Rule::FencedTransaction,
                            None,
                            text,
                        );
                    }
                    (_, true, Outcome::Ok(_)) => *state = TxnState::Committed,
                    (TxnState::Open, true, _)
                        if Certainty::of(write) != Certainty::Rejected
                            || outcome.is_error(UNDECIDED_ERRORS) =>
                    {
                        *state = TxnState::CommitRequested;
                    }
                    _ => {}
                }
                if let (Outcome::Ok(Reply::Producer(producer)), false) = (outcome, write.late) {
                    self.check_epoch(*producer, false, now);
                }
            }
            _ => {}
        }
    }

    /// Checks `DescribeTransactions`. Its epoch may be uncommitted, so it sets no expectation.
    pub(super) fn check(&self, found: Option<Producer>, may_have_expired: bool, now: &mut Now) {
        let Some((known, index)) = self.producer else { return };
        if found.map_or(!may_have_expired, |it| it.id == known.id && it.epoch < known.epoch) {
            let text = format!(
                "the coordinator has forgotten epoch {} of producer {}",
                known.epoch, known.id
            );
            let subject = Subject::default().with(Detail::UnknownTransactionalId, found.is_none());
            now.report_on(subject, Rule::EpochRegressed, Some(index), text);
        }
    }

    fn check_epoch(&mut self, found: Producer, must_increase: bool, now: &mut Now) {
        if let Some((known, index)) = self.producer.replace((found, now.index))
            && known.id == found.id
            && found.epoch < known.epoch.saturating_add(must_increase.into())
        {
            let text =
                format!("producer {} got epoch {} after {}", found.id, found.epoch, known.epoch);
            now.report(Rule::EpochRegressed, Some(index), text);
        }
    }
}
