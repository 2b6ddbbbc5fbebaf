//! Derives the permissions that faults grant. Those to lose replicated records follow from each
//! fault's [`Damage`] (`replica_losses.rs`).
//!
//! - `skew-timers`: until 10 s after its heal, a `clock` fault makes data appear older (`skew.rs`).
//! - `restore-checkpoint`: until its heal, any replica on a restarted node may return with an older
//!   leader epoch, while it replays its metadata. Without a controller's record, the restart also
//!   excuses `hw-regression` and `lso-regression` within an epoch, as they occur with `ZooKeeper`.
//! - `rebuild-replica`: a broker that restarts during a move between log directories may replace the
//!   replica with its incomplete copy (KIP-858). On an existing cluster, an operator may replace a
//!   disk or move a replica at any time.
//! - `exit`: `power-off`, `corrupt`, a failing or full disk, a `throw` that was reached, or a start
//!   during 55 s of other faults excuse `node-crash`, `dead-thread` and `fatal-fault` of that node,
//!   but no panic. It ends when a process that started after the heal responds to a probe, and 60 s
//!   after the heal at the latest. A corruption remains, and so permits an exit after each restart.
//!   A broker may also exit while `ZooKeeper` has its old session (`old_sessions.rs`).
//! - `fill-disk`: under `disk-full` or `io-error-at`, a node's lack of disk space is not the
//!   host's. It ends 60 s after the heal.
//! - `corrupt` and `damage-response`: a corrupted replica, or an `impair` that corrupts packets
//!   (until 10 s after its heal), excuses polls that fail on such bytes, but no altered record.
//! - `lead-while-deposed`: until 10 s after its heal, a fault that can hide an election from a
//!   leader excuses `OFFSET_OUT_OF_RANGE` before a consumer's first record.
//! - `apply-commit`: an indeterminate commit lets a restart or a failover change the offsets of
//!   its group, until a later commit is acknowledged (`open_commits.rs`).
//! - `repeat-records`: a producer epoch bump allows one more copy of that producer's pending sends.
//! - `reorder`: an epoch bump allows one producer's concurrent sends to be reordered. Without
//!   idempotence, so do retries and any fault, until 10 s after its heal.

use history::fault::{Fault, FaultOutcome, Moment, StartEvent};
use history::{Effect, History};

use super::damages::Damage;
use super::fault_index::{EXIT_DELAY_NS, FAILING_DISK, FaultIndex, targets};
use super::permission::{Act, Draft, Loss, Permission, Scope, Size};
use super::{
    EXIT_GRACE_NS, SETTLE_NS, lanes, old_sessions, open_commits, removals, replica_losses,
};
use crate::model::capabilities::{is_unmanaged, watches_exits};
use crate::model::decisions::Decisions;
use crate::model::replicas::ReplicatedLog;

/// The outage after which a starting Kafka broker exits because it cannot register: slightly less
/// than the default `initial.broker.registration.timeout.ms`.
const REGISTRATION_TIMEOUT_NS: u64 = 55_000_000_000;

/// Returns the permissions, and the damages from which those to lose records follow.
pub(super) fn all<'a>(
    history: &'a History,
    decisions: &Decisions<'_>,
    logs: &[ReplicatedLog<'_>],
) -> (Vec<Permission>, Vec<Damage<'a>>) {
    let faults = history.faults();
    let (index, mut permissions, mut damages) = (FaultIndex::new(faults), Vec::new(), Vec::new());
    for fault in faults.possible() {
        let grant = Grant { fault, history, index: &index, has_record: decisions.gap.is_none() };
        damages.extend(grant.damages());
        fault.effects.iter().for_each(|effect| grant.of_effect(*effect, &mut permissions));
        permissions.push(grant.permit(Act::Reorder, Scope::All).until(grant.after_end(SETTLE_NS)));
        if !history.lanes.is_empty() || history.discovery.is_some() {
            permissions.extend(lanes::permissions(history, fault));
        }
    }
    permissions.extend(replica_losses::permissions(history, decisions, logs, &damages));
    permissions.extend(unmanaged_brokers(history));
    // In a Compose project, a start follows each exit at once.
    for exit in faults.crashes.iter().filter(|_| watches_exits(history)) {
        let started = Moment { index: exit.index, time_ns: exit.time_ns };
        let node = Scope::Nodes([exit.value.node.clone()].into());
        permissions.extend(start_without_quorum(&index, started, node));
    }
    permissions.extend(old_sessions::permissions(history));
    permissions.sort();
    permissions.dedup();
    permissions.extend(removals::permissions(history));
    permissions.extend(open_commits::permissions(history));
    (permissions, damages)
}

/// Permits what an operator does to brokers whose processes the run does not observe.
fn unmanaged_brokers(history: &History) -> Option<Permission> {
    is_unmanaged(history).then(|| {
        let cause = "the operation of an existing cluster";
        Permission::draft(Act::RebuildReplica, cause, Scope::All, Size::Unbounded)
            .open("the history does not record its restarts, disks and reassignments")
    })
}

struct Grant<'a, 'i> {
    fault: &'a Fault,
    history: &'a History,
    index: &'i FaultIndex<'a>,
    /// True if the controller's record shows that a restarted leader gets a new epoch.
    has_record: bool,
}

impl<'a> Grant<'a, '_> {
    fn of_effect(&self, effect: Effect, permissions: &mut Vec<Permission>) {
        let Self { fault, .. } = self;
        let on_nodes = |act| self.permit(act, self.nodes());
        match effect {
            Effect::Crash | Effect::Shutdown | Effect::RollingRestart => {
                let until_heal = |act| on_nodes(act).until(fault.end().time_ns);
                permissions.push(until_heal(Act::Restart));
                permissions.extend((!self.has_record).then(|| until_heal(Act::RestoreCheckpoint)));
                permissions.extend(self.start_without_quorum());
            }
            Effect::ClockSkew => {
                let size = fault.targets.offset_ms.map_or(Size::Unbounded, |ms| Size::Skew { ms });
                let permission = on_nodes(Act::SkewTimers).until(self.after_end(SETTLE_NS));
                permissions.push(Permission { size, ..permission });
            }
            Effect::DiskFull | Effect::DiskError => {
                let Some(scope) = self.nodes_except(|node| self.was_only_delayed(node)) else {
                    return;
                };
                let full = self.permit(Act::FillDisk, scope.clone());
                let full = full.until(self.after_end(EXIT_GRACE_NS));
                permissions.extend((effect == Effect::DiskFull).then_some(full));
                permissions.push(self.exit(scope));
            }
            // The node was dead before its logs were torn, and must recover them.
            Effect::UnsyncedDataLoss if fault.only_tears_logs() => {}
            Effect::LogDirFailure | Effect::UnsyncedDataLoss => {
                permissions.push(self.exit(self.nodes()));
            }
            Effect::IoException => {
                let Some(scope) = self.nodes_except(|node| self.was_never_reached(node)) else {
                    return;
                };
                // The heal restarts the node, but its last log lines may be read later.
                permissions.push(self.permit(Act::Exit, scope).until(self.after_end(SETTLE_NS)));
            }
            Effect::ReplicaCorruption => {
                for Damage { node, partition, from_ns, done_ns, .. } in self.damages() {
                    let scope = replica(partition, node).unwrap_or_else(|| self.nodes());
                    permissions
                        .push(self.permit(Act::Corrupt, scope).open("no event shows a repair"));
                    let exit = on_nodes(Act::Exit).starting(from_ns);
                    permissions.push(exit.until(done_ns.saturating_add(EXIT_GRACE_NS)));
                }
            }
            Effect::LogDirMove => permissions.extend(self.interrupted_moves()),
            Effect::Pause
            | Effect::ThreadPause
            | Effect::NetworkPartition
            | Effect::DegradedNetwork
            | Effect::InterceptedRequests
            // A broker deletes a topic's remote segments on the thread that applies metadata.
            | Effect::RemoteStoreFailure
            | Effect::SlowDisk => {
                // A fault on the controller or on links can isolate the leader of any partition.
                let permit = |act| self.permit(act, Scope::All).until(self.after_end(SETTLE_NS));
                permissions.push(permit(Act::LeadWhileDeposed));
                let damages_packets = fault.targets.corrupts_packets == Some(true);
                permissions.extend(damages_packets.then(|| permit(Act::DamageResponse)));
            }
            // Other faults only delay a correct cluster. An effect that is not listed grants nothing.
            _ => {}
        }
    }

    /// Permits `act` from the fault's request on.
    fn permit(&self, act: Act, scope: Scope) -> Draft {
        Permission::of_fault(act, self.fault, scope)
    }

    /// Permits the nodes of `scope` to exit until each has been seen to run on its repaired disk.
    fn exit(&self, scope: Scope) -> Permission {
        let (history, limit_ns) = (self.history, self.after_end(EXIT_GRACE_NS));
        let running_ns = |node: &String| {
            let is_new = self.fault.has_any(&[Effect::Crash, Effect::LogDirFailure])
                || self.fault.own_exits().any(|(own, _)| own == node);
            // A process that has met the fault may take a while to stop.
            let since_ns = self.after_end(if is_new { 0 } else { SETTLE_NS });
            let (id, probes) = (history.probed.find(node)?, &history.probes);
            let later = probes[probes.partition_point(|it| it.answered_ns < since_ns)..].iter();
            let mut later = later.take_while(|it| it.answered_ns < limit_ns);
            Some(later.find(|it| it.node == id && it.asked_ns > since_ns)?.asked_ns - 1)
        };
        let until_ns = match &scope {
            Scope::Nodes(nodes) => nodes.iter().map(|it| running_ns(it).unwrap_or(limit_ns)).max(),
            _ => None,
        };
        self.permit(Act::Exit, scope).until(until_ns.unwrap_or(limit_ns))
    }

    /// Returns the occasions on which the fault may have left a replica without committed records.
    fn damages(&self) -> Vec<Damage<'a>> {
        let fault = self.fault;
        let is_corruption = fault.has_any(&[Effect::ReplicaCorruption]);
        // Recovery discards everything after a batch that is corrupt, or was written only in part.
        let is_latent = is_corruption || fault.has_any(&FAILING_DISK);
        let loss = if fault.targets.drains == Some(true) {
            Some(Loss::Removed)
        } else if is_latent || fault.has_any(&[Effect::UnsyncedDataLoss, Effect::DiskLoss]) {
            Some(Loss::Shortened)
        } else if fault.has_any(&[Effect::ForgedFetches]) {
            None
        } else {
            return Vec::new();
        };
        // Nobody verifies when a fault without an id ends. A corruption is never healed.
        let done = fault.id.map(|_| if is_corruption { fault.injected() } else { fault.end() });
        let mut damages = Vec::new();
        for node in targets(fault).filter(|node| !self.keeps_data_of(*node)) {
            let damage = Damage {
                fault,
                node,
                loss,
                partition: fault.targets.key.as_deref(),
                from_ns: fault.requested.time_ns,
                running_ns: self.running_ns(),
                done_ns: done.map_or(u64::MAX, |at| at.time_ns),
                restarts: !is_latent && loss.is_some(),
            };
            for (from_ns, done_ns) in if is_latent { self.restarts(node) } else { Vec::new() } {
                damages.push(Damage {
                    from_ns,
                    running_ns: from_ns,
                    done_ns,
                    restarts: true,
                    ..damage
                });
            }
            match node.and_then(|node| fault.torn_logs(node)) {
                Some(torn) => damages
                    .extend(torn.into_iter().map(|it| Damage { partition: Some(it), ..damage })),
                None => damages.push(damage),
            }
        }
        damages
    }

    /// Returns the intervals in which `node` restarted after the fault's request, up to the first
    /// crash after its end. The recovery from that crash finds whatever damage remains.
    ///
    /// A later failure of the same disk covers the restarts from its own request on, so they are left
    /// to it. Each restart is thus one damage, however many failures precede it.
    fn restarts(&self, node: Option<&'a str>) -> Vec<(u64, u64)> {
        let (fault, Some(of_node)) = (self.fault, self.index.of(node)) else { return Vec::new() };
        let successor = of_node.failing_disks_after(fault.requested).iter().copied().find(|it| {
            it.end() >= fault.end() && !Grant { fault: it, ..*self }.keeps_data_of(node)
        });
        // A corruption also permits an exit at each restart.
        let successor = successor.filter(|_| !fault.has_any(&[Effect::ReplicaCorruption]));
        let done = if fault.has_any(&[Effect::ReplicaCorruption]) {
            fault.injected()
        } else {
            fault.end()
        };
        let ends = [of_node.crash_after(done), successor.map(|it| it.requested)];
        let to_ns = ends.into_iter().flatten().min().map_or(u64::MAX, |at| at.time_ns);
        let from_ns = fault.requested.time_ns;
        let own = fault.own_exits().next().map(|_| (from_ns, fault.end().time_ns));
        of_node.restarts(from_ns, to_ns).chain(own).collect()
    }

    /// Permits each restart during a move between log directories to promote the incomplete copy.
    fn interrupted_moves(&self) -> Vec<Permission> {
        let (fault, mut permissions) = (self.fault, Vec::new());
        for node in targets(fault) {
            let Some(of_node) = self.index.of(node) else { continue };
            let all_replicas = node.map_or(Scope::All, |node| Scope::Nodes(vec![node.to_owned()]));
            let scope = replica(fault.targets.key.as_deref(), node).unwrap_or(all_replicas);
            for (from_ns, to_ns) in of_node.restarts(fault.requested.time_ns, fault.end().time_ns) {
                let draft = self.permit(Act::RebuildReplica, scope.clone());
                permissions.push(draft.starting(from_ns).until(to_ns));
            }
        }
        permissions
    }

    fn after_end(&self, delay_ns: u64) -> u64 {
        self.fault.end().time_ns.saturating_add(delay_ns)
    }

    fn nodes(&self) -> Scope {
        self.nodes_except(|_| false).unwrap_or(Scope::All)
    }

    /// Returns the targeted nodes that were not `spared`, or `None` if all were. A fault without
    /// recorded targets may have affected any node.
    fn nodes_except(&self, spared: impl Fn(&str) -> bool) -> Option<Scope> {
        let targets = self.fault.nodes();
        if targets.is_empty() {
            return Some(Scope::All);
        }
        let nodes: Vec<String> = targets.iter().filter(|node| !spared(node)).cloned().collect();
        (!nodes.is_empty()).then_some(Scope::Nodes(nodes))
    }

    /// Returns true if the fault left the data of `node` intact, although it targeted that node.
    fn keeps_data_of(&self, node: Option<&str>) -> bool {
        node.is_some_and(|node| self.kept_disk(node) || self.was_only_delayed(node))
    }

    fn kept_disk(&self, node: &str) -> bool {
        let evidence = self.fault.injection.as_ref().and_then(|report| report.evidence.get(node));
        evidence.is_some_and(|evidence| evidence.disk_kept)
    }

    /// Returns true if the fault chose to delay a file system call of `node` instead of failing it.
    fn was_only_delayed(&self, node: &str) -> bool {
        let evidence = self.fault.injection.as_ref().and_then(|report| report.evidence.get(node));
        evidence.is_some_and(|evidence| evidence.late_ms.is_some())
    }

    /// Returns true if a heal found that no thread of `node` had reached the fault's failpoint.
    fn was_never_reached(&self, node: &str) -> bool {
        let mut evidence = self.fault.heals.iter().filter_map(|heal| heal.evidence.get(node));
        evidence.any(|evidence| evidence.reached == Some(0))
    }

    /// Returns the earliest time at which the fault's nodes may run again. Until
    /// then, what they lost cannot spread to other replicas.
    fn running_ns(&self) -> u64 {
        let (fault, faults) = (self.fault, self.history.faults());
        // Unless a crash was confirmed on every node, some may have kept running after losing data.
        let confirmed = fault.injection.as_ref().filter(|report| {
            report.outcome == FaultOutcome::Installed && report.problems.is_empty()
        });
        let Some(crash) = confirmed.filter(|_| fault.has_any(&[Effect::Crash])) else {
            return fault.requested.time_ns;
        };
        // Any later action of the nemesis, and a rolling restart at any time, may start a node.
        let others = faults.possible().filter(|other| other.requested != fault.requested);
        let mut restarts = others.filter(|it| it.has_any(&[Effect::RollingRestart]));
        if restarts.any(|restart| restart.overlaps(fault.requested.time_ns, crash.at.time_ns)) {
            return fault.requested.time_ns;
        }
        let later = faults.start_events().filter(|(at, _)| at.index > crash.at.index);
        let starts_ns = later.filter_map(|(at, event)| match event {
            StartEvent::Request(_)
            | StartEvent::HealRequest(_)
            | StartEvent::Last(_)
            | StartEvent::Boot => Some(at.time_ns),
            // The report follows the node's restart.
            StartEvent::Exit(node) if fault.nodes().is_empty() || fault.affects(Some(node)) => {
                Some(at.time_ns.saturating_sub(EXIT_DELAY_NS).max(crash.at.time_ns))
            }
            StartEvent::Injection(_) | StartEvent::Exit(_) => None,
        });
        starts_ns.min().unwrap_or(u64::MAX)
    }

    fn start_without_quorum(&self) -> Option<Permission> {
        start_without_quorum(self.index, self.fault.heal_requested?, self.nodes())
    }
}

/// Permits the `nodes` that have `started` to exit if other faults may have kept them from registering.
fn start_without_quorum(
    index: &FaultIndex<'_>,
    started: Moment,
    nodes: Scope,
) -> Option<Permission> {
    let deadline_ns = started.time_ns.saturating_add(REGISTRATION_TIMEOUT_NS);
    let cause = "a start while other faults may have kept the controllers unreachable";
    (index.disrupted_until_ns(started.time_ns) >= deadline_ns).then(|| {
        let permission = Permission::draft(Act::Exit, cause, nodes, Size::Unbounded);
        permission.since(started.index, deadline_ns).until(deadline_ns + EXIT_GRACE_NS)
    })
}

fn replica(partition: Option<&str>, node: Option<&str>) -> Option<Scope> {
    Some(Scope::Replica { partition: partition?.to_owned(), node: node?.to_owned() })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns a history in which each of `faults` is injected on `n1` and healed.
    fn history_of(faults: &[&str]) -> History {
        let events = faults.iter().enumerate().flat_map(|(id, name)| {
            let injected = json!({"id": id, "nodes": ["n1"], "outcome": "installed"});
            [(*name, injected), ("undo", json!({"id": id, "outcome": "healed", "of": name}))]
        });
        read((0..).zip(events).map(|(time_ns, (f, value))| (time_ns, f, value)))
    }

    fn read<'a>(events: impl IntoIterator<Item = (u64, &'a str, Value)>) -> History {
        let lines = events.into_iter().enumerate().map(|(index, (time_ns, f, value))| {
            let line = json!({"index": index, "time": time_ns, "process": "nemesis", "type": "info", "f": f, "value": value});
            line.to_string() + "\n"
        });
        History::read(lines.collect::<String>().as_bytes()).unwrap()
    }

    fn damaging_restarts(faults: &[&str]) -> Vec<u64> {
        let history = history_of(faults);
        all(&history, &Decisions::default(), &[])
            .1
            .iter()
            .filter(|it| it.restarts)
            .map(|it| it.from_ns / 2)
            .collect()
    }

    #[test]
    fn damaged_node_may_run_before_its_exit_is_reported() {
        const SECOND_NS: u64 = 1_000_000_000;
        for (node, reported_s, expected_s) in [("n1", 30, 20), ("n1", 5, 2), ("n2", 30, 40)] {
            let fault =
                |phase| json!({"id": 1, "phase": phase, "nodes": ["n1"], "outcome": "installed"});
            let events = [
                (1, "power-off", fault("asked")),
                (2, "power-off", fault("done")),
                (reported_s, "crashed", json!({"node": node, "found": "exited", "exit_code": 1})),
                (40, "power-on", json!({"id": 1, "phase": "asked", "of": "power-off"})),
            ];
            let history = read(events.map(|(seconds, f, value)| (seconds * SECOND_NS, f, value)));
            assert_eq!(
                all(&history, &Decisions::default(), &[]).1[0].running_ns,
                expected_s * SECOND_NS,
                "{node}"
            );
        }
    }

    #[test]
    fn each_restart_up_to_the_next_crash_is_one_damage() {
        let faults = ["stop", "disk-full", "stop", "disk-error", "stop", "kill", "stop"];
        assert_eq!(damaging_restarts(&faults), [2, 4, 5]);
        assert_eq!(damaging_restarts(&["disk-full", "stop"].repeat(100)).len(), 100);
    }
}
