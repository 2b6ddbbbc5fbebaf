//! `zombie-write`: a producer committed a transaction after another had taken over its
//! transactional id.
//!
//! A successful `InitProducerId` ends the id's open transaction and fences all earlier epochs. A
//! commit that was requested before it returned may still succeed.

use std::collections::BTreeMap;

use history::{At, History, Outcome, TxnEnd, TxnInitValue};
use rustc_hash::FxHashMap;

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::{Orders, PartitionOrder};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = overall("zombie-write", &[AnomalyKind::ZombieWrite], check);

type Init = At<TxnInitValue>;

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let takeovers = takeovers(&history.transactions.inits);
    for end in &history.transactions.ends {
        let takeover = takeovers.get(&end.producer);
        let Some(takeover) = takeover.filter(|init| init.index < end.index.into()) else {
            continue;
        };
        let op = history.op(end.op);
        let is_committed = op.outcome == Outcome::Ok || orders.seen_txns.contains(end.op);
        // Clients commit an empty transaction without contacting the coordinator.
        let is_empty = op.sends == 0
            && history.transactions.offsets.binary_search_by_key(&end.op, |(op, _)| *op).is_err();
        if end.commit && is_committed && !is_empty {
            findings.add(AnomalyKind::ZombieWrite, Validity::False, || {
                let result = if op.outcome == Outcome::Ok { "succeeded" } else { "took effect" };
                let text = format!("requested a commit (index {}), which {result}", end.index);
                example(orders, history, end, takeover, &text)
            });
        } else if !is_committed
            && takeover.index < op.invoked.into()
            && first_append(orders, end).is_some()
        {
            findings.add(AnomalyKind::ZombieWrite, Validity::True, || {
                let text = format!(
                    "began a transaction (index {}) and had a record acknowledged; allowed because \
                     a partition leader may not know the new epoch yet, and no read_committed \
                     consumer received the record",
                    op.invoked
                );
                example(orders, history, end, takeover, &text)
            });
        }
    }
}

/// Maps each producer to the first initialization that fenced it for certain. Of two concurrent
/// initializations, either may have the higher epoch.
fn takeovers(inits: &[Init]) -> FxHashMap<u64, &Init> {
    let mut unfenced: BTreeMap<&str, Vec<&Init>> = BTreeMap::new();
    let mut takeovers = FxHashMap::default();
    for init in inits {
        let earlier = unfenced.entry(&init.value.transactional_id).or_default();
        let fenced = earlier.extract_if(.., |old| old.time_ns < init.value.requested_ns);
        takeovers.extend(fenced.map(|old| (old.value.producer, init)));
        takeovers.remove(&init.value.producer);
        earlier.push(init);
    }
    takeovers
}

/// Returns the partition, offset and value of an acknowledged record of the transaction.
fn first_append<'a>(orders: &Orders<'a>, end: &TxnEnd) -> Option<(&'a str, i64, i64)> {
    orders.transactional.iter().find_map(|order: &PartitionOrder<'a>| {
        let mut sends = order.sends_of(end.op).iter();
        sends.find_map(|sent| Some((order.name(), sent.offset()?, sent.value)))
    })
}

fn example(
    orders: &Orders<'_>,
    history: &History,
    end: &TxnEnd,
    takeover: &Init,
    action: &str,
) -> Example {
    let text = format!(
        "after another producer took over transactional id {} (index {}), the fenced producer \
         {action}.",
        takeover.value.transactional_id, takeover.index
    );
    let op = history.op(end.op);
    let example = match first_append(orders, end) {
        Some((partition, offset, value)) => Example::new(partition, format!("{partition}: {text}"))
            .offsets([offset])
            .values([value]),
        None => Example { text: format!("Zombie commit: {text}"), ..Example::default() },
    };
    example.lines([op.invoked, end.index, op.completed]).lines(u32::try_from(takeover.index))
}
