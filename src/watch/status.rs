//! The availability of each partition, in bounded memory. Stored as `availability.json`.

use std::collections::{BTreeMap, VecDeque};

use checkers::{Availability, GapTracker, Outcomes};
use cluster::NodeName;
use cluster::probe::View;
use history::{Draft, Key, Kind, MicroOp, Outcome, Value};
use serde::Serialize;

use super::changes::{Change, Metadata};

/// The number of outages and of metadata changes that are listed. The counters include all.
pub(super) const MAX_LISTED: usize = 1000;
/// Time allowed for the producer to connect and get a producer ID before its first send.
const MAX_STARTUP_NS: u64 = 5_000_000_000;

/// A period in which a partition had sends pending or failing, and acknowledged none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Outage {
    pub(super) partition: Key,
    pub(super) start_ns: u64,
    pub(super) duration_ns: u64,
    /// The leader at the last acknowledgement before the outage.
    pub(super) leader: Option<NodeName>,
    pub(super) last_error: Option<String>,
    pub(super) ongoing: bool,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Partition {
    pub(super) sends: Outcomes,
    pub(super) consumed: u64,
    pub(super) outages: u64,
    pub(super) unavailable_ns: u64,
    /// The longest wait for an acknowledgement, even if it was too short to be an outage.
    pub(super) longest_gap_ns: u64,
    /// The duration of the ongoing outage. Set only in a snapshot.
    pub(super) down_for_ns: Option<u64>,
    pub(super) leader_changes: u64,
    pub(super) isr_changes: u64,
    #[serde(skip)]
    gaps: GapTracker,
    /// Until its first send completes, the producer is still connecting.
    #[serde(skip)]
    has_started: bool,
    #[serde(skip)]
    acknowledged_by: Option<NodeName>,
    #[serde(skip)]
    last_error: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct TimedChange {
    pub(super) time_ns: u64,
    #[serde(flatten)]
    pub(super) change: Change,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Status {
    /// The time of the snapshot.
    pub(super) duration_ns: u64,
    pub(super) min_outage_ns: u64,
    pub(super) partitions: BTreeMap<Key, Partition>,
    /// The longest outages, longest first.
    pub(super) outages: Vec<Outage>,
    /// The latest changes, oldest first.
    pub(super) changes: VecDeque<TimedChange>,
    pub(super) metadata: Metadata,
}

impl Status {
    pub(super) fn new(keys: &[Key], min_outage_ns: u64) -> Self {
        let partitions = keys.iter().map(|key| (key.clone(), Partition::default())).collect();
        Self { min_outage_ns, partitions, ..Self::default() }
    }

    /// Accounts for a client event. Returns the outage that it ends.
    pub(super) fn count(&mut self, event: &Draft, now_ns: u64) -> Option<Outage> {
        let Value::Ops(ops) = &event.value else { return None };
        match ops.first()? {
            MicroOp::Send { key, .. } | MicroOp::Sent { key, .. } => {
                self.count_send(key, event, now_ns)
            }
            MicroOp::Polled(polled) => {
                for (key, records) in polled {
                    self.partitions.get_mut(key)?.consumed += records.len() as u64;
                }
                None
            }
            MicroOp::Poll => None,
        }
    }

    fn count_send(&mut self, key: &Key, event: &Draft, now_ns: u64) -> Option<Outage> {
        let Partition { sends, gaps, .. } = self.partitions.get_mut(key)?;
        let mut complete = |outcome, count: &mut u64| {
            *count += 1;
            gaps.completed(outcome, now_ns)
        };
        let gap = match event.kind {
            Kind::Ok => complete(Outcome::Ok, &mut sends.ok),
            Kind::Fail => complete(Outcome::Fail, &mut sends.fail),
            Kind::Info => complete(Outcome::Info, &mut sends.info),
            Kind::Invoke => gaps.invoked(now_ns),
        };
        let outage = gap.and_then(|gap| self.add_gap(key, gap, false));
        let partition = self.partitions.get_mut(key)?;
        if event.kind != Kind::Invoke {
            partition.has_started = true;
            let code = event.error.as_ref().and_then(|error| error.split(':').next());
            partition.last_error = code.map(str::to_owned);
        }
        if event.kind == Kind::Ok {
            partition.acknowledged_by = self.metadata.partitions.get(key).and_then(|it| it.leader);
        }
        outage
    }

    fn add_gap(&mut self, key: &Key, gap: Availability, ongoing: bool) -> Option<Outage> {
        let (partition, duration_ns) = (self.partitions.get_mut(key)?, gap.longest_gap_ns);
        if !partition.has_started && duration_ns < MAX_STARTUP_NS {
            return None;
        }
        partition.longest_gap_ns = partition.longest_gap_ns.max(duration_ns);
        if duration_ns < self.min_outage_ns {
            return None;
        }
        partition.outages += 1;
        partition.unavailable_ns += duration_ns;
        partition.down_for_ns = ongoing.then_some(duration_ns);
        let outage = Outage {
            partition: key.clone(),
            start_ns: gap.start_ns,
            duration_ns,
            leader: partition.acknowledged_by,
            last_error: partition.last_error.clone(),
            ongoing,
        };
        let rank = self.outages.partition_point(|longer| longer.duration_ns >= duration_ns);
        self.outages.insert(rank, outage.clone());
        self.outages.truncate(MAX_LISTED);
        Some(outage)
    }

    /// Accounts for a metadata sample, and returns what has changed.
    pub(super) fn sample(&mut self, view: &View, time_ns: u64) -> Vec<Change> {
        let changes = self.metadata.update(view);
        for change in &changes {
            if let Change::Leader { partition, .. } | Change::Isr { partition, .. } = change
                && let Some(Partition { leader_changes, isr_changes, .. }) =
                    self.partitions.get_mut(partition)
            {
                let is_leader = matches!(change, Change::Leader { .. });
                *(if is_leader { leader_changes } else { isr_changes }) += 1;
            }
            if self.changes.len() == MAX_LISTED {
                self.changes.pop_front();
            }
            self.changes.push_back(TimedChange { time_ns, change: change.clone() });
        }
        changes
    }

    /// Returns a copy that includes the ongoing outages.
    pub(super) fn snapshot(&self, now_ns: u64) -> Self {
        let mut snapshot = Self { duration_ns: now_ns, ..self.clone() };
        for (key, partition) in &self.partitions {
            if let Some(gap) = partition.gaps.current(now_ns) {
                snapshot.add_gap(key, gap, true);
            }
        }
        snapshot
    }

    pub(super) fn total(&self, of: impl Fn(&Partition) -> u64) -> u64 {
        self.partitions.values().map(of).sum()
    }

    pub(super) fn unavailable(&self) -> impl Iterator<Item = &Key> {
        self.partitions.iter().filter(|(_, it)| it.down_for_ns.is_some()).map(|(key, _)| key)
    }
}

#[cfg(test)]
mod tests {
    use history::{Function, Process};

    use super::*;

    fn send(kind: Kind) -> Draft {
        let value = Value::Ops(vec![MicroOp::Send { key: "t-0".into(), value: 0 }]);
        Draft::new(Process::Client(0), kind, Function::Send, value)
    }

    #[test]
    fn outage_spans_failed_sends_and_is_visible_while_ongoing() {
        let mut status = Status::new(&["t-0".into(), "t-1".into()], 100);
        status.count(&send(Kind::Invoke), 10);
        status.count(&send(Kind::Fail).with_error("not-leader: details"), 20);
        status.count(&send(Kind::Invoke), 30);
        assert_eq!([109, 110].map(|now| status.snapshot(now).unavailable().count()), [0, 1]);
        let outage = status.count(&send(Kind::Ok), 500).unwrap();
        assert_eq!((outage.duration_ns, outage.last_error.as_deref()), (490, Some("not-leader")));
        assert_eq!(status.snapshot(9_000).outages, [outage]);
    }

    #[test]
    fn only_longest_outages_are_listed_but_all_after_startup_are_counted() {
        let mut status = Status::new(&["t-0".into()], 1);
        for duration in 1..=1_500 {
            status.count(&send(Kind::Invoke), duration * 10_000);
            status.count(&send(Kind::Ok), duration * 10_001);
        }
        assert_eq!((status.outages.len(), status.total(|it| it.outages)), (MAX_LISTED, 1_499));
        assert_eq!(status.outages.last().unwrap().duration_ns, 501);
    }
}
