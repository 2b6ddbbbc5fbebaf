//! Decides whether a config explains a lost record. The ledger and the diagnosis share this rule,
//! so the headline and the causes agree. An expected loss is still a `lost-write`.
//!
//! Either config needs a failover. The evidence is that a fault may have ended after the send was
//! invoked, or that the record is in a divergent tail: another record took its offset, or it follows
//! such a record without a gap and nothing was read at its offset. The second covers a deposed
//! leader that acknowledges writes after the heal, until it learns of the election.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::{History, NameId, Probe};

use crate::model::order::recorded_txn;
use crate::model::survival::lost_records::LostRecord;

pub const ACKS_ONE: &str = "acks=1";
pub(crate) const UNCLEAN_ELECTION: &str = "unclean leader election";

/// The evidence about the lost records of one partition.
pub struct ExpectedLosses<'a> {
    history: &'a History,
    name: &'a str,
    /// The offsets of the divergent tails.
    divergent: BTreeSet<i64>,
    /// The probes of leaders, in order.
    leaders: Vec<&'a Probe>,
    /// The offsets that the leader of each epoch committed, and a later epoch replaced.
    replaced: BTreeMap<i32, Range<i64>>,
    last_fault: Option<u64>,
}

impl<'a> ExpectedLosses<'a> {
    pub fn new(history: &'a History, partition: NameId) -> Self {
        let (name, log) = (history.key(partition), &history.logs[partition as usize]);
        let sent = log.sends.iter().filter_map(|sent| Some((sent.offset()?, sent.value)));
        let mut values = BTreeMap::new();
        for (offset, value) in sent.chain(log.records.iter().copied()) {
            let known = values.entry(offset).or_insert(Some(value));
            *known = known.filter(|known| *known == value);
        }
        let read: BTreeSet<i64> = log.records.iter().map(|(offset, _)| *offset).collect();
        let mut divergent = BTreeSet::new();
        for (offset, only_value) in values {
            let follows = divergent.last().is_some_and(|last| last + 1 == offset);
            if only_value.is_none() || (follows && !read.contains(&offset)) {
                divergent.insert(offset);
            }
        }
        let last_fault = history.faults().possible().map(|fault| fault.last().index).max();
        let key = history.probed.find(name);
        let leaders: Vec<&Probe> =
            history.probes.iter().filter(|probe| probe.leads && Some(probe.key) == key).collect();
        Self { history, name, divergent, replaced: replaced_commits(&leaders), leaders, last_fault }
    }

    /// Returns the config under which Kafka does not guarantee that `record` survives a failover.
    pub fn config_for(&self, record: &LostRecord) -> Option<&'static str> {
        let Self { history, name, .. } = *self;
        let send = history.op(record.send);
        let is_divergent = record.offset.is_some_and(|at| self.divergent.contains(&at));
        if !is_divergent && Some(u64::from(send.invoked)) >= self.last_fault {
            return None;
        }
        let is_acks_1 = history.run_config.as_ref().is_some_and(|config| config.acks == "1")
            || history.is_exempt(name, record.value);
        // Transactions always use acks=all.
        if is_acks_1 && Some(send.function) != recorded_txn(history) && !self.was_committed(record)
        {
            return Some(ACKS_ONE);
        }
        let mut configs = history.promises.iter().filter_map(|event| event.value.of(name));
        configs.any(|topic| topic.unclean).then_some(UNCLEAN_ELECTION)
    }

    /// Returns true if the high watermark had passed `record`, after which acks=1 is no excuse.
    fn was_committed(&self, record: &LostRecord) -> bool {
        let acknowledged_ns = self.history.op(record.send).completed_ns;
        let next = self.leaders.partition_point(|probe| probe.answered_ns < acknowledged_ns);
        let epoch = self.leaders.get(next).map(|probe| probe.state.leader_epoch);
        let replaced = epoch.and_then(|epoch| self.replaced.get(&epoch));
        record.was_read || replaced.zip(record.offset).is_some_and(|(all, at)| all.contains(&at))
    }
}

fn replaced_commits(leaders: &[&Probe]) -> BTreeMap<i32, Range<i64>> {
    let (mut high_watermarks, mut starts) = (BTreeMap::new(), BTreeMap::new());
    for probe in leaders {
        let highest = high_watermarks.entry(probe.state.leader_epoch).or_insert(0);
        *highest = probe.state.high_watermark.max(*highest);
        for (epoch, start) in &probe.epochs {
            starts.entry(*epoch).or_insert(*start);
        }
    }
    let ranges = high_watermarks.into_iter().filter_map(|(epoch, high_watermark): (i32, i64)| {
        let newer = starts.range(epoch.checked_add(1)?..).map(|(_, start)| *start).min()?;
        Some((epoch, newer..high_watermark))
    });
    ranges.collect()
}
