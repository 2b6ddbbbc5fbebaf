//! Checks that no producer id and epoch are allocated twice (`producer-id-twice`).

use std::collections::BTreeMap;

use history::History;
use history::lane::{AdminRequest, LaneEvent, Outcome, Reply, Request, Write};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = overall("admin", &[AnomalyKind::ProducerIdTwice], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut allocated: BTreeMap<(i64, i16), u64> = BTreeMap::new();
    let of_lanes = history.lanes.iter().filter_map(|event| match &event.value.event {
        LaneEvent::Write(Write {
            request: Request::Admin(AdminRequest::NewProducer),
            outcome: Outcome::Ok(Reply::Producer(it)),
            broker,
            ..
        }) => Some((event.index, it.id, it.epoch, format!("broker {broker}"))),
        _ => None,
    });
    let others = history.producer_ids.iter();
    let others = others.map(|it| (it.index, it.value.id, it.value.epoch, it.value.by.clone()));
    for (index, id, epoch, by) in others.chain(of_lanes) {
        let Some(first) = allocated.insert((id, epoch), index) else { continue };
        findings.add(AnomalyKind::ProducerIdTwice, Validity::False, || Example {
            text: format!(
                "Producer id {id} with epoch {epoch} was allocated twice: at index {first}, and by \
                 {by} at index {index}."
            ),
            ops: vec![first, index],
            ..Example::default()
        });
    }
}
