//! The delayed requests that a broker did not reject, and what each of them can have affected.

use history::lane::{DelayedApi, GroupRequest, Outcome, Request, Txn, Write};

use super::evidence::LateRequest;
use super::rules::broken::Broken;
use super::rules::register::Certainty;
use super::rules::rule::Rule;
use super::transactions::Transactions;

#[derive(Debug)]
struct Late {
    api: DelayedApi,
    txn: Option<Txn>,
    partition: Option<i32>,
    /// The later transactions of its producer epoch that were open when it arrived.
    open: Vec<u32>,
    is_in_flight: bool,
    broker: i32,
    sent_ns: u64,
}

impl Late {
    /// An `EndTxn` can only do harm to another transaction, and the other requests also to their own.
    fn may_affect(&self, number: u32, transactions: &Transactions) -> bool {
        let Some(txn) = self.txn else { return false };
        self.open.contains(&number)
            || (self.is_in_flight && transactions.follows(number, txn))
            || (self.api != DelayedApi::EndTxn && txn.number == number)
    }
}

fn describe(request: LateRequest) -> String {
    let api = match request.api {
        DelayedApi::Produce => "produce",
        DelayedApi::OffsetCommit => "offset-commit",
        DelayedApi::TxnOffsetCommit => "txn-offset-commit",
        DelayedApi::EndTxn => "end-txn",
    };
    request.version.map_or_else(|| format!("late-{api}"), |it| format!("late-{api}-v{it}"))
}

#[derive(Debug, Default)]
pub(super) struct LateRequests {
    accepted: Vec<Late>,
    /// The partitions that have rejected a late batch of an older producer epoch.
    fenced: Vec<i32>,
}

impl LateRequests {
    pub(super) fn write(&mut self, write: &Write, transactions: &Transactions) {
        let Some(api) = write.request.delayed_api().filter(|_| write.late) else { return };
        let partition = match &write.request {
            Request::Produce(batch) => Some(batch.partition),
            Request::Group(GroupRequest::Commit { partition, .. }) => Some(*partition),
            _ => None,
        };
        if api == DelayedApi::Produce && write.outcome.is_error(&["INVALID_PRODUCER_EPOCH"]) {
            self.fenced.extend(partition);
        }
        if Certainty::of(write) != Certainty::Rejected {
            let (txn, is_in_flight) = (write.request.txn(), write.outcome == Outcome::NoResponse);
            let open = txn.map_or_default(|txn| transactions.open_after(txn));
            let (broker, sent_ns) = (write.broker, write.sent_ns);
            self.accepted.push(Late { api, txn, partition, open, is_in_flight, broker, sent_ns });
        }
    }

    /// Returns the broker and the time of each late batch of transaction version 1 that can have
    /// caused `broken`.
    pub(super) fn batches_v1(&self, broken: &Broken) -> impl Iterator<Item = (i32, u64)> {
        let is_its = |txn: Txn| !txn.v2 && broken.subject.txn.is_none_or(|it| it == txn.number);
        let batches = self.accepted.iter().filter(|it| it.api == DelayedApi::Produce);
        batches.filter(move |it| it.txn.is_some_and(is_its)).map(|it| (it.broker, it.sent_ns))
    }

    /// Returns the context of the last such request that can have caused `broken`.
    pub(super) fn context(&self, broken: &Broken, transactions: &Transactions) -> Option<String> {
        let is_fenced = broken.partition.is_some_and(|it| self.fenced.contains(&it));
        if broken.rule == Rule::RejectedSequence && is_fenced {
            return Some("fenced-batch".to_owned());
        }
        self.last_cause(broken, transactions).map(describe)
    }

    /// Returns the last request that was not rejected, and that can have caused `broken`.
    pub(super) fn last_cause(
        &self,
        broken: &Broken,
        transactions: &Transactions,
    ) -> Option<LateRequest> {
        let may_cause = |late: &&Late| {
            let is_its = |api| late.api == api && late.partition == broken.partition;
            match (broken.rule, broken.subject.txn) {
                (Rule::HangingTransaction, _) => {
                    late.api == DelayedApi::Produce && late.txn.is_some()
                }
                (Rule::StuckCoordinator, _) => late.api == DelayedApi::TxnOffsetCommit,
                (Rule::DuplicateRecord | Rule::RejectedSequence, _) => is_its(DelayedApi::Produce),
                (_, Some(number)) => late.may_affect(number, transactions),
                (Rule::WrongOffset, None) => is_its(DelayedApi::OffsetCommit),
                _ => false,
            }
        };
        let late = self.accepted.iter().rfind(may_cause)?;
        Some(LateRequest { api: late.api, version: late.txn.map(|it| if it.v2 { 2 } else { 1 }) })
    }
}
