//! `hanging-txn`: a transaction holds back the last stable offset of a healed cluster for longer
//! than its timeout.

use history::{At, History, LsoWaitValue};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::checks::liveness::timeouts::unconfirmed_timeout;
use crate::model::order::Orders;
use crate::model::permissions::{Skew, Subject};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::sentence::Sentence;

const CHECK: &str = "recovery.transactions-end";

pub(crate) const CHECKER: Checker = overall("hanging-txn", &[AnomalyKind::HangingTxn], check)
    .listing(&[(CHECK, Class::Liveness, "no transactional workload ran")]);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let skew = orders.permissions.skew(Subject::Cluster);
    for wait in &history.transactions.lso_waits {
        let At { index, value: LsoWaitValue { partition, timing, .. }, .. } = wait;
        let Some((last_stable, target)) = wait.value.last_stable.zip(wait.value.target) else {
            let reason =
                Sentence::new(format!("{partition}: no leader reported its offsets")).at(*index);
            findings.inconclusive(CHECK, Class::Liveness, reason);
            continue;
        };
        if last_stable >= target {
            findings.passed(CHECK, Class::Liveness);
            continue;
        }
        let observed = format!(
            "{partition}: after {} ms the last stable offset was still {last_stable}, below high \
             watermark {target}",
            timing.waited_ms
        );
        let observed = Sentence::new(observed).at(*index);
        match unconfirmed(history, &skew, wait) {
            Some((origin, reason)) => {
                findings.inconclusive_due_to(
                    origin,
                    CHECK,
                    Class::Liveness,
                    observed.then(format!("; {reason}")),
                );
            }
            None => findings.failed(CHECK, Class::Liveness, AnomalyKind::HangingTxn, || {
                example(history, wait, last_stable, &observed)
            }),
        }
    }
}

/// Returns why the coordinator was not yet required to have ended every transaction.
fn unconfirmed(
    history: &History,
    skew: &Skew,
    wait: &At<LsoWaitValue>,
) -> Option<(GapOrigin, String)> {
    let LsoWaitValue { timing, fenced, transaction_timeout_ms, .. } = wait.value;
    let ended_early = "the wait ended before its deadline";
    if let Some(reason) = unconfirmed_timeout(history, wait.index, timing.expiry, ended_early) {
        return Some((GapOrigin::Unexplained, reason));
    }
    let reason = if fenced {
        return None;
    } else if timing.budget_ms <= Some(transaction_timeout_ms) {
        "the wait did not exceed transaction.timeout.ms"
    } else if skew.at(wait.time_ns).is_some_and(|(_, skew_ms)| {
        timing.budget_ms <= Some(transaction_timeout_ms.saturating_add(skew_ms.saturating_mul(2)))
    }) {
        // The timeout counts from a wall-clock timestamp, which may be in the future. Timers that
        // use the same clock can add as much again.
        "a clock fault may delay the timeout"
    } else {
        return None;
    };
    Some((GapOrigin::Test, reason.to_owned()))
}

fn example(
    history: &History,
    wait: &At<LsoWaitValue>,
    offset: i64,
    observed: &Sentence,
) -> Example {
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
