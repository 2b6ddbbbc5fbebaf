//! Checks that no producer id and epoch are allocated twice (`producer-id-twice`).

use std::collections::BTreeMap;

use history::History;

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = overall("admin", &[AnomalyKind::ProducerIdTwice], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut allocated: BTreeMap<(i64, i16), u64> = BTreeMap::new();
    for seen in &history.producer_ids {
        let value = &seen.value;
        let Some(first) = allocated.insert((value.id, value.epoch), seen.index) else { continue };
        findings.add(AnomalyKind::ProducerIdTwice, Validity::False, || Example {
            text: format!(
                "Producer id {} with epoch {} was allocated twice: at index {first}, and by {} at \
                 index {}.",
                value.id, value.epoch, value.by, seen.index
            ),
            ops: vec![first, seen.index],
            ..Example::default()
        });
    }
}
