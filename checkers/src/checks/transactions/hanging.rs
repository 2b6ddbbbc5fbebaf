//! `hanging-txn`: a transaction holds back the last stable offset of a healed cluster for longer
//! than its timeout.

use history::{At, Expiry, History, LsoWaitValue};

use crate::checks::checker::{Checker, overall};
use crate::class::Class;
use crate::faults::{clocks_jumped, not_healed_by};
use crate::findings::Findings;
use crate::order::Orders;
use crate::verdict::Example;

pub(crate) const NAME: &str = "hanging-txn";

const CHECK: &str = "recovery.transactions-end";

pub(in crate::checks) const CHECKER: Checker = overall(NAME, &[NAME], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for wait in &history.transactions.lso_waits {
        let At { index, value: LsoWaitValue { partition, timing, .. }, .. } = wait;
        let Some((last_stable, target)) = wait.value.last_stable.zip(wait.value.target) else {
            let reason = format!("{partition}: no leader reported its offsets (index {index})");
            findings.inconclusive(CHECK, Class::Liveness, reason);
            continue;
        };
        if last_stable >= target {
            findings.passed(CHECK, Class::Liveness);
            continue;
        }
        let observed = format!(
            "{partition}: after {} ms the last stable offset was still {last_stable}, below high \
             watermark {target} (index {index})",
            timing.waited_ms
        );
        match unconfirmed(history, wait) {
            Some(reason) => {
                findings.inconclusive(CHECK, Class::Liveness, format!("{observed}; {reason}"));
            }
            None => findings.failed(CHECK, Class::Liveness, NAME, || {
                example(history, wait, last_stable, &observed)
            }),
        }
    }
}

/// Returns why the coordinator was not yet required to have ended every transaction.
fn unconfirmed(history: &History, wait: &At<LsoWaitValue>) -> Option<String> {
    if let Some(fault) = not_healed_by(history, wait.index) {
        return Some(format!("the {} fault was not healed", fault.name));
    }
    let LsoWaitValue { timing, fenced, transaction_timeout_ms, .. } = wait.value;
    let reason = match timing.expiry {
        None => "the wait ended before its deadline",
        Some(Expiry::HardLimit) => "the wait reached its hard limit",
        Some(Expiry::Elapsed) if fenced => return None,
        Some(Expiry::Elapsed) if timing.budget_ms <= Some(transaction_timeout_ms) => {
            "the wait did not exceed transaction.timeout.ms"
        }
        // The timeout counts from a wall-clock timestamp, which may be in the future.
        Some(Expiry::Elapsed) if clocks_jumped(history) => "a clock fault may delay the timeout",
        Some(Expiry::Elapsed) => return None,
    };
    Some(reason.to_owned())
}

fn example(history: &History, wait: &At<LsoWaitValue>, offset: i64, observed: &str) -> Example {
    let partition = &wait.value.partition;
    let sends = history.names.find(partition).map(|id| &history.logs[id as usize].sends);
    let sent = sends.into_iter().flatten().rfind(|sent| sent.offset() == Some(offset));
    let txn = sent.map(|sent| history.op(sent.op));
    let owner = txn.map(|op| format!("; the transaction of index {} is still open", op.invoked));
    Example::new(partition, format!("{observed}{}.", owner.unwrap_or_default()))
        .offsets([offset])
        .values(sent.map(|sent| sent.value))
        .lines(txn.into_iter().flat_map(|op| [op.invoked, op.completed]))
        .lines(u32::try_from(wait.index))
}
