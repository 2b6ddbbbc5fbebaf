//! Checks the errors of client operations. Reports `corrupt-record`, `false-out-of-range`, `G1a` and
//! `sequence-refused`.
//!
//! `treatment.rs` says for every error of every operation which rule judges it, or why it is
//! harmless. In a run of our own, any other error makes the verdict unknown. No rule leaves an error
//! to another checker without finding the evidence that makes that checker report it. Imported
//! histories are not checked, because their errors come from clients and faults that we do not know.
//!
//! The errors in `closing`, `txn-closing` and `committed-unread` events need no classification:
//! whatever their code, they end a wait that their checkers require to succeed.

mod corruption;
mod ended_transactions;
mod lost_position;
mod positions;
mod producer_state;
mod rejections;
mod treatment;

use std::collections::BTreeMap;

use history::client_error::{ClientError, ErrorCode};
use history::source::printable;
use history::{Function, History};

use self::positions::failed_polls;
use self::treatment::{Treatment, treatment};
use crate::checks::checker::{Checker, overall};
use crate::checks::coverage::client_driver::is_unfinished;
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Subject};
use crate::verdict::anomaly::AnomalyKind::{CorruptRecord, FalseOutOfRange, G1a, SequenceRefused};
use crate::verdict::class::Class;
use crate::verdict::ledger::counted;
use crate::verdict::sentence::Sentence;

/// The maximum number of distinct unclassified errors that a verdict names.
const MAX_NAMED: usize = 8;

pub(crate) const CHECKER: Checker =
    overall("client-errors", &[CorruptRecord, FalseOutOfRange, G1a, SequenceRefused], check);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.source.is_imported() {
        return;
    }
    let codes: Vec<_> = history.error_texts.iter().map(ErrorCode::of).collect();
    let functions: Vec<Function> = history.functions.iter().map(Function::from).collect();
    let (mut corrupt, mut lost, mut unclassified) = (Vec::new(), Vec::new(), Vec::new());
    let (mut rejected, mut ended) = (Vec::new(), Vec::new());
    for error in &history.client_errors {
        let function = &functions[history.op(error.op).function as usize];
        match treatment(function, codes[error.text as usize]) {
            Treatment::Harmless(_) => {}
            Treatment::DriverFailure if is_unfinished(history) => {}
            Treatment::ProducerState => rejected.push(*error),
            Treatment::EndedTransaction => ended.push(*error),
            Treatment::CorruptRecord => corrupt.push(*error),
            Treatment::LostPosition => lost.push(*error),
            Treatment::DriverFailure | Treatment::Unclassified => unclassified.push(*error),
        }
    }
    corruption::check(orders, history, &failed_polls(history, &corrupt), findings);
    // Only the configs of the run can excuse these errors.
    if history.run_config.is_some() {
        lost_position::check(orders, history, &failed_polls(history, &lost), findings);
        rejections::check(orders, history, &codes, findings);
        rejected.extend(ended_transactions::unexplained(orders, history, ended, findings));
        producer_state::check(orders, history, &rejected, findings);
        report_unclassified(history, &unclassified, findings);
    }
}

fn report_unclassified(history: &History, errors: &[ClientError], findings: &mut Findings) {
    let mut by_name: BTreeMap<_, (u64, &ClientError)> = BTreeMap::new();
    for error in errors {
        let name = history.error_texts.get(error.text).split(':').next();
        by_name.entry((history.op(error.op).function, name)).or_insert((0, error)).0 += 1;
    }
    for (count, first) in by_name.into_values().take(MAX_NAMED) {
        let op = history.op(first.op);
        let operations =
            counted(count, &format!("{} operation", history.functions.get(op.function)));
        let reason =
            Sentence::new(format!("{operations} ended with an unclassified error, starting at "))
                .cite(op.completed)
                .then(format!(": {}", printable(history.error_texts.get(first.text))));
        findings.unknown(Class::Safety, reason);
    }
}

/// Returns the duration that the plan gives to the broker config `name`.
fn broker_config_ms(history: &History, name: &str) -> Option<u64> {
    history.plan.as_ref()?["cluster"]["system_config"][name].as_str()?.parse().ok()
}

/// Returns true if `limit_ms` may have passed on a broker's clock from `since_ns` to `now_ns`.
fn may_have_elapsed(orders: &Orders<'_>, limit_ms: u64, since_ns: u64, now_ns: u64) -> bool {
    now_ns.saturating_sub(since_ns) / 1_000_000 >= limit_ms
        || orders.permissions.find(Act::SkewTimers, Subject::Cluster, since_ns..=now_ns).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_is_unclassified_for_an_operation_that_cannot_return_it() {
        let of = |function, error| treatment(&function, ErrorCode::of(error));
        assert_eq!(of(Function::Poll, "offset-out-of-range"), Treatment::LostPosition);
        assert_eq!(of(Function::Send, "offset-out-of-range"), Treatment::Unclassified);
        assert_eq!(of(Function::Poll, "invalid-message"), Treatment::CorruptRecord);
        assert!(matches!(of(Function::Send, "invalid-message"), Treatment::Harmless(_)));
    }
}
