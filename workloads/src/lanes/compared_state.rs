//! What a compared lane remembers between its steps.

use std::collections::BTreeMap;

use history::lane::{AdminRequest, Outcome, Reply, Request};

use crate::shared::clock::now_ms;

/// The age of a compared lane's clock. Records from its near future thus precede every append time.
const CLOCK_AGE_MS: i64 = 60_000;

/// The state that only a compared lane has.
pub(super) struct Compared {
    /// The timestamp of a record is this plus its ID, so that two runs have the same ties.
    pub(super) origin_ms: i64,
    pub(super) pending: Pending,
    pub(super) has_ended: bool,
}

/// The effects that may not be visible yet.
#[derive(Default)]
pub(super) struct Pending {
    pub(super) metadata: bool,
    pub(super) markers: bool,
    /// The offset of the last acknowledged record, by partition.
    pub(super) offsets: BTreeMap<i32, i64>,
}

impl Compared {
    pub(super) fn new() -> Self {
        Self { origin_ms: now_ms() - CLOCK_AGE_MS, pending: Pending::default(), has_ended: false }
    }

    pub(super) fn note(&mut self, request: &Request, outcome: &Outcome) {
        let pending = &mut self.pending;
        match (request, outcome) {
            (Request::Admin(AdminRequest::NewProducer | AdminRequest::Validate(_)), _) => {}
            (Request::Admin(request), _) => {
                pending.metadata = true;
                if matches!(request, AdminRequest::Delete { .. }) {
                    pending.offsets.clear();
                }
            }
            (Request::Produce(batch), Outcome::Ok(Reply::Offset(base))) => {
                let count = i64::try_from(batch.records.len()).unwrap_or(0);
                pending.offsets.insert(batch.partition, base.saturating_add(count - 1));
            }
            (Request::Txn(_), _) => pending.markers = true,
            _ => {}
        }
    }
}
