//! Reports `unavailable` if a transactional id cannot commit after all faults were healed.

use history::{At, History, Outcome, TxnClosingValue};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::checks::liveness::timeouts::{CLIENT_STOPPED, unconfirmed_timeout};
use crate::model::order::{Orders, recorded_txn};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

const CHECK: &str = "recovery.commits-transactions";

pub(crate) const CHECKER: Checker = overall("txn-closing", &[AnomalyKind::Unavailable], check)
    .listing(&[(CHECK, Class::Liveness, "no transactional workload ran")]);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let transactions = &history.transactions;
    for id in transactions.workloads.iter().flat_map(|workload| &workload.transactional_ids) {
        let Some(closing) = transactions.closing.iter().find(|it| it.value.transactional_id == *id)
        else {
            let reason = format!("{id} did not attempt a transaction after recovery");
            findings.inconclusive(CHECK, Class::Liveness, reason);
            continue;
        };
        let At { index, value: TxnClosingValue { error, timing, .. }, .. } = closing;
        let Some(error) = error else {
            findings.passed(CHECK, Class::Liveness);
            continue;
        };
        let observed =
            format!("{id} committed no transaction within {} ms after recovery", timing.waited_ms);
        let observed = Sentence::new(observed).at(*index).then(format!(": {error}"));
        match unconfirmed(history, closing) {
            Some(reason) => {
                findings.inconclusive(CHECK, Class::Liveness, observed.then(format!("; {reason}")));
            }
            None => findings.failed(CHECK, Class::Liveness, AnomalyKind::Unavailable, || Example {
                ops: vec![*index],
                ..Example::new(id, format!("{observed}."))
            }),
        }
    }
}

/// Returns why the failure does not prove that the cluster is unavailable.
fn unconfirmed(history: &History, closing: &At<TxnClosingValue>) -> Option<String> {
    let expiry = closing.value.timing.expiry;
    unconfirmed_timeout(history, closing.index, expiry, CLIENT_STOPPED).or_else(|| {
        let function = recorded_txn(history);
        let mut transactions = history.operations.iter().filter(|op| Some(op.function) == function);
        let has_committed = transactions.any(|op| op.outcome == Outcome::Ok);
        (!has_committed).then(|| "no transaction ever committed, so check the configs".to_owned())
    })
}
