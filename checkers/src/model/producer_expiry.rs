//! Decides whether `producer.id.expiration.ms` explains a duplicate. The ledger and the diagnosis
//! share this rule, so the headline and the causes agree. An expected duplicate is still an anomaly.
//!
//! A leader forgets a producer whose last batch on the partition has a timestamp older than that
//! config, and then cannot recognize a retry. A copy is therefore expected only if its send could
//! still arrive that long after the producer had sent the record that precedes the copy.

use std::collections::BTreeSet;

use history::{History, NameId, OpId, Outcome};
use rustc_hash::FxHashMap;

use crate::model::held_requests::{Api, HeldRequests};
use crate::model::order::recorded_txn;
use crate::model::producers::Producers;

const CONFIG: &str = "producer.id.expiration.ms";

/// The copies in one partition that were appended after their producer may have expired.
pub struct ExpiredRetries {
    /// The config with its value.
    pub config: String,
    offsets: BTreeSet<i64>,
}

impl ExpiredRetries {
    /// Returns `None` if the run does not set the config, whose default is one day.
    pub fn new(history: &History, partition: NameId) -> Option<Self> {
        let configs = &history.plan.as_ref()?["cluster"]["system_config"];
        let expiry_ms: u64 = configs[CONFIG].as_str()?.parse().ok()?;
        let log = history.logs.get(partition as usize)?;
        let sends: FxHashMap<i64, OpId> = log.sends.iter().map(|it| (it.value, it.op)).collect();
        let sent = log.sends.iter().filter_map(|sent| Some((sent.offset()?, sent.value)));
        let records: BTreeSet<(i64, i64)> = sent.chain(log.records.iter().copied()).collect();
        let (producers, held) = (Producers::new(history), HeldRequests::new(history, Api::Produce));
        let (mut values, mut offsets) = (BTreeSet::new(), BTreeSet::new());
        let mut last_sent_ns = FxHashMap::default();
        for (offset, value) in records {
            let Some(op) = sends.get(&value).map(|id| history.op(*id)) else { continue };
            let producer = producers.of(op).map(|event| event.value.producer);
            let previous_ns = last_sent_ns.insert(producer, op.invoked_ns).unwrap_or(u64::MAX);
            // A producer does not expire during a transaction.
            if values.insert(value) || Some(op.function) == recorded_txn(history) {
                continue;
            }
            let completed_ns = if op.outcome == Outcome::Open { u64::MAX } else { op.completed_ns };
            let open = held.find(op.invoked_ns..=completed_ns);
            let arrival_ns = open.map_or(0, |it| it.latest_ns).max(completed_ns);
            if arrival_ns.saturating_sub(previous_ns) / 1_000_000 >= expiry_ms {
                offsets.insert(offset);
            }
        }
        Some(Self { config: format!("{CONFIG}={expiry_ms}"), offsets })
    }

    /// Returns true if there are `offsets`, and each holds such a copy.
    pub fn explain(&self, offsets: &[i64]) -> bool {
        !offsets.is_empty() && offsets.iter().all(|offset| self.offsets.contains(offset))
    }
}
