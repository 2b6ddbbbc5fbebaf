//! The input of every recognizer, and the queries that they share.
//!
//! Each recognizer requires both the symptom and the trigger of a defect in `docs/findings.md`, so
//! that a known issue cannot hide a different failure with the same anomaly name.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use checkers::Example;
use checkers::lanes::LaneEvidence;
use checkers::model::compaction::tombstone_retention_ms;
use checkers::model::permissions::SETTLE_NS;
use checkers::model::replicas::MAX_LOG_DELAY_NS;
use checkers::model::starvation::stalled;
use history::conformance::Observation;
use history::topic_of;
use history::wait::{PartitionState, WaitValue};
use history::{At, History, NodeEvent, NodeLogValue, OnDisk, Probe};

use crate::causes::Cause;
use crate::evidence::faults::{Fault, has_restarted};
use crate::evidence::probes::probes_of;
use crate::finding::{Basis, Conclusion};

/// Where an anomaly occurred, in a lane or in any other traffic.
#[derive(Default)]
pub(crate) struct Located<'a> {
    /// The partition or node.
    pub(crate) key: Option<String>,
    pub(crate) offsets: Vec<i64>,
    /// The events that show it. A lane has its evidence instead.
    pub(crate) ops: Vec<u64>,
    pub(crate) check: Option<String>,
    /// What only the model of a lane has observed.
    pub(crate) lane: Option<&'a LaneEvidence>,
}

impl<'a> Located<'a> {
    pub(crate) fn new(example: &Example) -> Self {
        let Example { key, offsets, ops, check, .. } = example.clone();
        Self { key, offsets, ops, check, lane: None }
    }

    pub(crate) fn in_lane(lane: &'a LaneEvidence) -> Self {
        let (key, offsets) = (lane.site.partition.clone(), Vec::from_iter(lane.site.offset));
        Self { key, offsets, lane: Some(lane), ..Self::default() }
    }
}

/// One occurrence of an anomaly.
pub(crate) struct Symptom<'a> {
    pub(crate) history: &'a History,
    pub(crate) faults: &'a [&'a Fault],
    pub(crate) example: &'a Located<'a>,
}

pub(crate) fn inferred(cause: Cause, text: &str) -> Conclusion {
    Conclusion::new(cause, Basis::Inferred, format!("Likely cause: {text}."))
}

/// Iterates over the messages of `event` that a node can have logged during `period`. The rig reads
/// a message late, and even later if the host stalls.
pub(super) fn logged(
    history: &History,
    event: NodeEvent,
    period: RangeInclusive<u64>,
) -> impl Iterator<Item = &At<NodeLogValue>> {
    let (from_ns, to_ns) = period.into_inner();
    history.node_logs.iter().filter(move |it| {
        let is_in_time = || {
            it.time_ns <= to_ns.saturating_add(MAX_LOG_DELAY_NS)
                || (it.time_ns <= to_ns.saturating_add(SETTLE_NS)
                    && stalled(history, &(to_ns..it.time_ns)))
        };
        it.value.event == event && from_ns <= it.time_ns && is_in_time()
    })
}

impl Symptom<'_> {
    pub(super) const fn lane(&self) -> Option<&LaneEvidence> {
        self.example.lane
    }

    /// Returns the samples of the partition. In a lane, those of a deleted topic do not count.
    pub(super) fn probes(&self) -> Option<Vec<&Probe>> {
        let (history, key) = (self.history, self.example.key.as_ref()?);
        let Some(lane) = self.lane() else { return Some(probes_of(history, key)) };
        let ids = history.probed.find(key).zip(history.probed.find(&lane.site.topic_id))?;
        Some(history.probes.iter().filter(|it| (it.key, it.topic_id) == ids).collect())
    }

    /// Returns true if the partition's topic may ever have been compacted.
    pub(super) fn is_compacted(&self) -> bool {
        let is_configured = |key| tombstone_retention_ms(self.history, topic_of(key)).is_some();
        match self.lane() {
            Some(lane) => lane.configs.is_compacted,
            None => self.example.key.as_deref().is_some_and(is_configured),
        }
    }

    pub(crate) fn follows(&self, index: u64) -> bool {
        self.example.ops.last().is_some_and(|last| index < *last)
    }

    /// Returns the last fault before the symptom that `is_wanted`. If the symptom's partition
    /// was sampled, the fault must be on one of its replicas.
    pub(super) fn last_fault(&self, is_wanted: impl Fn(&Fault) -> bool) -> Option<&Fault> {
        let probes = self.probes().into_iter().flatten();
        let nodes: BTreeSet<&str> = probes.map(|it| self.history.probed.get(it.node)).collect();
        self.faults.iter().copied().rfind(|fault| {
            is_wanted(fault)
                && self.follows(fault.injected().index)
                && (nodes.is_empty() || nodes.iter().any(|node| fault.affects(Some(node))))
        })
    }

    /// Returns a power loss of a replica after the write of a lane's record, if every write is
    /// synced.
    pub(super) fn synced_power_loss(&self, lane: &LaneEvidence) -> Option<&Fault> {
        self.history.faults().possible().find(|it| {
            it.is_power_loss()
                && lane.configs.is_synced
                && it.overlaps(lane.record.written_ns, lane.time_ns)
                && lane.replicas.nodes.iter().any(|node| it.affects(Some(node)))
        })
    }

    pub(super) fn after_restart(&self, conclusion: Conclusion) -> Option<Conclusion> {
        let restart = self.last_fault(has_restarted)?;
        // A node replays only what happened before it started.
        let is_later = conclusion.events.iter().all(|index| *index < restart.end().index);
        is_later.then(|| conclusion.citing([restart.injected().index]))
    }

    pub(super) fn disk(&self) -> Option<&OnDisk> {
        self.history.disks.iter().find(|disk| self.example.ops.contains(&disk.index))
    }

    pub(crate) fn wait(&self) -> Option<&At<WaitValue>> {
        self.history.waits.iter().rfind(|wait| self.example.ops.contains(&wait.index))
    }

    pub(crate) fn partition_state(&self) -> Option<&PartitionState> {
        self.wait()?.value.observed.partitions.get(self.example.key.as_ref()?)
    }

    /// Returns all changes that `check` saw across the restart, if the symptom is one of them.
    pub(crate) fn restart_changes(&self, check: &str) -> Option<Vec<&Observation>> {
        let id = self.example.check.as_deref()?;
        id.strip_prefix("conformance.restart.").filter(|name| *name == check)?;
        let mut attempts = self.history.conformance.iter();
        let attempt = attempts.rfind(|it| self.example.ops.contains(&it.index))?;
        Some(attempt.value.unexpected().filter(|it| it.check == check).collect())
    }
}
