//! Compares each probe with the earlier probes of the same replica, whatever its role.
//!
//! - Committed records are never truncated, so a log never ends below the replica's own earlier high
//!   watermark (`truncation-below-hw`). The high watermark itself may decrease: a replica restores it
//!   from a checkpoint, or adopts that of a new leader.
//! - A node applies metadata in order, so the leader epoch never decreases while it runs
//!   (`replica-bounds`).
//!
//! `durability/log_start.rs` checks the log start offset.
//!
//! Two probes are ordered only if they do not overlap. A probe is compared with the *latest* earlier
//! one that contradicts it, so that a permission excuses it only if it applies between those two.
//! Each earlier probe is contradicted at most once, which keeps the time linear.

use std::cell::LazyCell;
use std::collections::{BTreeMap, VecDeque};

use history::{History, NodeEvent, Probe};

use crate::checks::findings::Findings;
use crate::model::permissions::{Act, Missing, Permissions, Subject};
use crate::model::replicas::ReplicatedLog;
use crate::verdict::anomaly::AnomalyKind::{ReplicaBounds, TruncationBelowHw};
use crate::verdict::{Example, Validity};

/// The acts after which a node may start with older metadata than it had applied.
const RESTARTS: [Act; 3] = [Act::Restart, Act::Exit, Act::RebuildReplica];

/// The probes of one replica, in history order.
struct Replica<'a> {
    log: &'a ReplicatedLog<'a>,
    node: &'a str,
    probes: Vec<&'a Probe>,
}

pub(super) fn check(
    history: &History,
    permissions: &Permissions<'_>,
    log: &ReplicatedLog<'_>,
    findings: &mut Findings,
) {
    let mut by_node: BTreeMap<&str, Vec<&Probe>> = BTreeMap::new();
    for (node, probe) in log.probes_from(0) {
        by_node.entry(node).or_default().push(probe);
    }
    for (node, probes) in by_node {
        let replica = Replica { log, node, probes };
        replica.check_log_end(history, permissions, findings);
        replica.check_leader_epoch(permissions, findings);
    }
}

impl Replica<'_> {
    fn check_log_end(
        &self,
        history: &History,
        permissions: &Permissions<'_>,
        findings: &mut Findings,
    ) {
        let rebuilds =
            LazyCell::new(|| permissions.periods(&[Act::RebuildReplica], self.subject()));
        let losses = LazyCell::new(|| permissions.losses(self.log.name));
        let deletion = permissions.all(Act::DeleteTopic, self.subject()).next();
        for [earlier, later] in decreases(&self.probes, committed_end, |it| it.state.log_end) {
            if self.is_logged(history, earlier, later) {
                continue;
            }
            let (from_ns, to_ns) = (earlier.asked_ns, later.answered_ns);
            let seen_in = earlier.leads.then_some(earlier.state.leader_epoch);
            let missing = Missing {
                seen_in,
                asked_ns: later.asked_ns,
                ..Missing::new(later.state.log_end, from_ns, to_ns)
            };
            let permission = (losses.of(self.node, missing))
                .or_else(|| rebuilds.containing(from_ns, to_ns).err())
                .or_else(|| deletion.filter(|_| [earlier, later].into_iter().any(may_mix_topics)));
            if let Some(permission) = permission {
                findings.waive(permission, TruncationBelowHw);
            } else if !self.was_deleted(earlier, later) {
                findings.add(TruncationBelowHw, Validity::False, || {
                    let text = format!(
                        "had high watermark {}, but its log later ended at offset {}",
                        earlier.state.high_watermark, later.state.log_end
                    );
                    self.example(&text, [earlier, later]).offsets([later.state.log_end])
                });
            }
        }
    }

    fn check_leader_epoch(&self, permissions: &Permissions<'_>, findings: &mut Findings) {
        let restarts = LazyCell::new(|| permissions.periods(&RESTARTS, self.subject()));
        let epoch = |probe: &Probe| i64::from(probe.state.leader_epoch);
        let probes: Vec<&Probe> = self.probes.iter().copied().filter(|it| epoch(it) >= 0).collect();
        for [earlier, later] in decreases(&probes, epoch, epoch) {
            match restarts.containing(earlier.asked_ns, later.answered_ns) {
                Err(permission) => findings.waive(permission, ReplicaBounds),
                Ok(_) => findings.add(ReplicaBounds, Validity::False, || {
                    let (from, to) = (epoch(earlier), epoch(later));
                    let text = format!("went back from leader epoch {from} to {to}");
                    self.example(&text, [earlier, later])
                }),
            }
        }
    }

    /// Returns true if a log start offset had passed all that `earlier` had committed, so that no
    /// record was left to truncate. A follower then discards its log, and starts a new one at the
    /// first batch that it fetches.
    fn was_deleted(&self, earlier: &Probe, later: &Probe) -> bool {
        let mut probes = self.log.probes.iter().take_while(|it| it.index < later.index);
        probes.any(|it| it.state.log_start >= committed_end(earlier))
    }

    /// Returns true if the node logged the truncation, so that `node_logs.rs` reports it.
    fn is_logged(&self, history: &History, earlier: &Probe, later: &Probe) -> bool {
        let older = history.node_logs.partition_point(|it| it.time_ns < earlier.asked_ns);
        let read_by_ns = later.answered_ns.saturating_add(super::node_logs::MAX_READ_DELAY_NS);
        let messages = history.node_logs[older..].iter().take_while(|it| it.time_ns <= read_by_ns);
        messages.map(|it| &it.value).any(|it| {
            it.event == NodeEvent::TruncationBelowHighWatermark
                && it.node == self.node
                && it.partition.as_deref() == Some(self.log.name)
                && it.offset.is_none_or(|offset| offset <= later.state.log_end)
        })
    }

    const fn subject(&self) -> Subject<'_> {
        Subject::Replica { partition: self.log.name, node: self.node }
    }

    fn example(&self, text: &str, probes: [&Probe; 2]) -> Example {
        let name = self.log.client_name.unwrap_or(self.log.name);
        let text = format!("{name}: {} {text}.", self.node);
        Example { ops: probes.map(|it| it.index).to_vec(), ..Example::new(name, text) }
    }
}

/// Returns the offset below which the replica had all records and knew them to be committed.
fn committed_end(probe: &Probe) -> i64 {
    probe.state.high_watermark.min(probe.state.log_end)
}

/// Returns true if the probe may combine the topic ID of one incarnation with the offsets of another.
/// Unless it is atomic, it consists of several requests that share only the leader epoch, and
/// that is 0 in every new topic.
const fn may_mix_topics(probe: &Probe) -> bool {
    !probe.is_atomic() && probe.state.leader_epoch == 0
}

/// Returns pairs of an earlier and a later probe in which `current` is below what was `reached`.
fn decreases<'a>(
    probes: &[&'a Probe],
    reached: impl Fn(&Probe) -> i64,
    current: impl Fn(&Probe) -> i64,
) -> Vec<[&'a Probe; 2]> {
    let mut requested = probes.to_vec();
    requested.sort_by_key(|probe| probe.asked_ns);
    let mut answered = probes.iter().copied().peekable();
    // The earlier probes that have reached more than all after them, so in descending order.
    let mut peaks: VecDeque<&Probe> = VecDeque::new();
    let mut pairs = Vec::new();
    for later in requested {
        let precedes = |it: &&Probe| it.answered_ns <= later.asked_ns && it.index < later.index;
        while let Some(earlier) = answered.next_if(precedes) {
            peaks.truncate(peaks.partition_point(|it| reached(it) > reached(earlier)));
            peaks.push_back(earlier);
        }
        let higher = peaks.partition_point(|it| reached(it) > current(later));
        pairs.extend(peaks.drain(..higher).next_back().map(|earlier| [earlier, later]));
    }
    pairs
}
