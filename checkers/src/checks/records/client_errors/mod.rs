//! Checks the errors of client operations. Reports `corrupt-record`, `false-out-of-range` and `G1a`.
//!
//! `treatment.rs` says for every error of every operation which checker reads it, or why it is
//! harmless. In a run of our own, any other error makes the verdict unknown. Imported histories are
//! not checked, because their errors come from clients and faults that we do not know.
//!
//! The errors in `closing`, `txn-closing` and `committed-unread` events need no classification:
//! whatever their code, they end a wait that their checkers require to succeed.

mod corruption;
mod lost_position;
mod positions;
mod rejections;
mod treatment;

use std::collections::BTreeMap;

use history::internal::client_error::{ClientError, ErrorCode};
use history::source::printable;
use history::{Function, History};

use self::positions::failed_polls;
use self::treatment::{Treatment, treatment};
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind::{self, CorruptRecord, FalseOutOfRange, G1a};
use crate::verdict::class::Class;
use crate::verdict::ledger::counted;

/// The maximum number of distinct unclassified errors that a verdict names.
const MAX_NAMED: usize = 8;

pub(crate) const CHECKER: Checker =
    overall("client-errors", &[CorruptRecord, FalseOutOfRange, G1a], check);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.source.is_imported() {
        return;
    }
    let codes: Vec<_> = history.error_texts.iter().map(ErrorCode::of).collect();
    let functions: Vec<Function> = history.functions.iter().map(Function::from).collect();
    let (mut corrupt, mut lost, mut unclassified) = (Vec::new(), Vec::new(), Vec::new());
    for error in &history.client_errors {
        let function = &functions[history.op(error.op).function as usize];
        match treatment(function, codes[error.text as usize]) {
            Treatment::Harmless(_) | Treatment::CheckedBy(_) => {}
            Treatment::CorruptRecord => corrupt.push(*error),
            Treatment::LostPosition => lost.push(*error),
            Treatment::Unclassified => unclassified.push(*error),
        }
    }
    corruption::check(orders, history, &failed_polls(history, &corrupt), findings);
    // Early releases recorded no configs, so nothing could excuse their lost positions.
    if history.run_config.is_some() {
        lost_position::check(orders, history, &failed_polls(history, &lost), findings);
        rejections::check(orders, history, &codes, findings);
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
        let reason = format!(
            "{} ended with an unclassified error, starting at index {}: {}",
            counted(count, &format!("{} operation", history.functions.get(op.function))),
            op.completed,
            printable(history.error_texts.get(first.text)),
        );
        findings.unknown(Class::Safety, reason);
    }
}

/// Returns true for an existing cluster, whose other clients and faults the history does not show.
fn is_unmanaged(history: &History) -> bool {
    let crashes = AnomalyKind::NodeCrash.name();
    history.system.as_ref().is_some_and(|system| system.unobserved.contains_key(crashes))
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

    #[test]
    fn errors_are_delegated_only_to_checkers_that_exist() {
        for (function, error) in [
            (Function::Poll, "client-driver-failed"),
            (Function::Send, "out-of-order-sequence-number"),
            (Function::Txn, "fenced"),
        ] {
            let Treatment::CheckedBy(name) = treatment(&function, ErrorCode::of(error)) else {
                panic!("{error} is not delegated");
            };
            assert!(crate::registry::CHECKERS.iter().any(|checker| checker.name == name), "{name}");
        }
    }
}
