//! Derives the permissions that faults, requests and configs grant. Those that remove data
//! on purpose are in `removals.rs`.
//!
//! - `skew-timers`: a `clock` fault makes data appear older (`skew.rs`).
//! - `shorten-replica`: after `power-off`, `replace-disk` unless the disk was kept, `corrupt`,
//!   `reassign` or an unclean election, probes no longer prove what a replica once had.
//! - `lose-committed`: `power-off`, `disk-full`, `disk-error`, a call that `io-error-at` failed,
//!   `corrupt`, `spoof`, a scripted `replace-disk` and unclean elections excuse `hw-regression` and
//!   `lso-regression` across epochs, and `truncation-below-hw`.
//! - `restore-checkpoint`: until its heal, a fault that restarts the leader excuses those
//!   regressions within an epoch, as they occur with `ZooKeeper`.
//! - `exit`: `power-off`, `corrupt`, a failing or full disk, a `throw` that was reached, or a start
//!   during 55 s of other faults excuse `node-crash`, `dead-thread` and `fatal-fault` of that node,
//!   but no panic. It ends 60 s after a disk's heal, and 10 s after that of `throw`.
//! - `fill-disk`: under `disk-full` or `io-error-at`, a node's lack of disk space is not the
//!   host's.
//! - `corrupt` and `damage-response`: a corrupted replica, or an `impair` that corrupts packets
//!   (until 10 s after its heal), excuses polls that fail on such bytes, but no altered record.
//! - `lead-while-deposed`: until 10 s after its heal, a fault that can hide an election from a
//!   leader excuses `OFFSET_OUT_OF_RANGE` before a consumer's first record.
//! - `apply-commit`: an indeterminate commit lets a restart or a failover change the offsets of
//!   its group, until a later commit is acknowledged (`open_commits.rs`).
//! - `repeat-records`: a producer epoch bump allows one more copy of that producer's pending sends.
//! - `reorder`: an epoch bump allows one producer's concurrent sends to be reordered. Without
//!   idempotence, so do retries and any fault, until 10 s after its heal.
//!
//! `shorten-replica` and `lose-committed` end at convergence (`convergence.rs`) after `power-off`
//! and `replace-disk`. That time differs by partition, so `until_ns` omits it. Their other causes
//! do not end, because a damaged batch may be discarded at any later restart.

use std::collections::{BTreeMap, BTreeSet};

use history::internal::fault::{Fault, FaultOutcome, Faults};
use history::{At, Effect, History};

use super::permission::{Act, Permission, Scope, Size};
use super::{open_commits, removals};

/// How long after its heal a failing disk can still make a node stop. Kafka handles a failed log
/// directory asynchronously, and then shuts down gracefully.
const EXIT_GRACE_NS: u64 = 60_000_000_000;
/// The outage after which a starting Kafka broker exits because it cannot register: slightly less
/// than the default `initial.broker.registration.timeout.ms`.
const REGISTRATION_TIMEOUT_NS: u64 = 55_000_000_000;
/// How long after its heal a fault can still break connections and move leaders.
const SETTLE_NS: u64 = 10_000_000_000;

pub(super) fn all(history: &History) -> Vec<Permission> {
    let faults = history.faults();
    let mut permissions = Vec::new();
    for fault in faults.possible() {
        let grant = Grant { fault, faults };
        fault.effects.iter().for_each(|effect| grant.of_effect(*effect, &mut permissions));
        permissions.push(grant.permit(Act::Reorder, Scope::All).until(grant.after_end(SETTLE_NS)));
    }
    permissions.sort();
    permissions.dedup();
    unclean_elections(history, &mut permissions);
    permissions.extend(removals::permissions(history));
    permissions.extend(open_commits::permissions(history));
    permissions
}

struct Grant<'a> {
    fault: &'a Fault,
    faults: &'a Faults,
}

impl Grant<'_> {
    fn of_effect(&self, effect: Effect, permissions: &mut Vec<Permission>) {
        let Self { fault, .. } = self;
        let on_nodes = |act| self.permit(act, self.nodes());
        match effect {
            Effect::Crash | Effect::Shutdown | Effect::RollingRestart => {
                let restart = on_nodes(Act::RestoreCheckpoint);
                permissions.push(restart.until(fault.end().time_ns));
                permissions.extend(self.start_without_quorum());
            }
            Effect::ClockSkew => {
                let size = fault.targets.offset_ms.map_or(Size::Unbounded, |ms| Size::Skew { ms });
                permissions.push(Permission { size, ..on_nodes(Act::SkewTimers) });
            }
            Effect::DiskFull | Effect::DiskError => {
                let Some(scope) = self.nodes_except(|node| self.was_only_delayed(node)) else {
                    return;
                };
                let permit = |act| self.permit(act, scope.clone());
                // Recovery discards everything after a batch that was written only in part.
                permissions.push(permit(Act::LoseCommitted));
                permissions.push(permit(Act::Exit).until(self.after_end(EXIT_GRACE_NS)));
                permissions.extend((effect == Effect::DiskFull).then(|| permit(Act::FillDisk)));
            }
            Effect::LogDirFailure => {
                permissions.push(on_nodes(Act::Exit).until(self.after_end(EXIT_GRACE_NS)));
            }
            Effect::IoException => {
                let Some(scope) = self.nodes_except(|node| self.was_never_reached(node)) else {
                    return;
                };
                // The heal restarts the node, but its last log lines may be read later.
                permissions.push(self.permit(Act::Exit, scope).until(self.after_end(SETTLE_NS)));
            }
            Effect::UnsyncedDataLoss => {
                let permit = |act| self.until_converged(on_nodes(act));
                permissions.extend([permit(Act::LoseCommitted), on_nodes(Act::Exit)]);
                permissions.push(self.when_running(permit(Act::ShortenReplica)));
            }
            Effect::DiskLoss => {
                let Some(scope) = self.nodes_except(|node| self.kept_disk(node)) else { return };
                let permit = |act| self.until_converged(self.permit(act, scope.clone()));
                // No partition depends on the disk of a drained broker.
                if fault.targets.drains != Some(true) {
                    permissions.push(permit(Act::LoseCommitted));
                }
                permissions.push(self.when_running(permit(Act::ShortenReplica)));
            }
            Effect::ReplicaCorruption => {
                let acts = [Act::ShortenReplica, Act::LoseCommitted, Act::Corrupt];
                permissions.extend(acts.map(|act| self.permit(act, self.partition())));
                permissions.push(on_nodes(Act::Exit));
            }
            Effect::ForgedFetches => {
                permissions.push(self.permit(Act::LoseCommitted, self.partition()));
            }
            Effect::Reassignment => {
                permissions.push(self.permit(Act::ShortenReplica, self.partition()));
            }
            Effect::Pause
            | Effect::ThreadPause
            | Effect::NetworkPartition
            | Effect::DegradedNetwork
            | Effect::InterceptedRequests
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
    fn permit(&self, act: Act, scope: Scope) -> Permission {
        let Fault { name, requested, .. } = self.fault;
        Permission::new(act, format!("the {name} fault"), scope, Size::Unbounded)
            .since(requested.index, requested.time_ns)
    }

    /// Limits a permission whose cause does all of its damage before the heal. A torn or corrupted
    /// batch, in contrast, may be discarded at any later restart.
    fn until_converged(&self, permission: Permission) -> Permission {
        // Nobody verifies when a fault without an id ends.
        Permission { healed_ns: self.fault.id.map(|_| self.fault.end().time_ns), ..permission }
    }

    fn after_end(&self, delay_ns: u64) -> u64 {
        self.fault.end().time_ns.saturating_add(delay_ns)
    }

    fn partition(&self) -> Scope {
        self.fault.targets.key.clone().map_or(Scope::All, Scope::Replicas)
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

    /// Postpones `permission` to the earliest time at which the fault's nodes may run again. Until
    /// then, what they lost cannot spread to other replicas.
    fn when_running(&self, permission: Permission) -> Permission {
        let Self { fault, faults } = self;
        // Unless a crash was confirmed on every node, some may have kept running after losing data.
        let confirmed = fault.injection.as_ref().filter(|report| {
            report.outcome == FaultOutcome::Installed && report.problems.is_empty()
        });
        let Some(crash) = confirmed.filter(|_| fault.has_any(&[Effect::Crash])) else {
            return permission;
        };
        // Any later action of the nemesis, and a rolling restart at any time, may start a node.
        let others = faults.possible().filter(|other| other.requested != fault.requested);
        let mut restarts = others.clone().filter(|it| it.has_any(&[Effect::RollingRestart]));
        if restarts.any(|restart| restart.overlaps(fault.requested.time_ns, crash.at.time_ns)) {
            return permission;
        }
        let heals = faults.possible().flat_map(|it| [it.heal_requested, Some(it.last())]).flatten();
        let actions = others.map(|other| other.requested).chain(heals);
        let actions = actions.map(|moment| (moment.index, moment.time_ns));
        let boots = faults.boots();
        let next = actions
            .chain(boots.map(|step| (step.index, step.time_ns)))
            .filter(|(index, _)| *index > crash.at.index)
            .min();
        Permission { from_ns: next.map_or(u64::MAX, |(_, time_ns)| time_ns), ..permission }
    }

    /// Permits a restarted node to exit if other faults may have kept it from registering.
    fn start_without_quorum(&self) -> Option<Permission> {
        let started = self.fault.heal_requested?;
        let deadline_ns = started.time_ns.saturating_add(REGISTRATION_TIMEOUT_NS);
        let mut until_ns = started.time_ns;
        for other in self.faults.attempts.iter().filter(|other| other.is_disruptive()) {
            if other.requested.time_ns <= until_ns {
                until_ns = until_ns.max(other.end().time_ns);
            }
        }
        let cause = "a start while other faults may have kept the controllers unreachable";
        (until_ns >= deadline_ns).then(|| {
            let permission = Permission::new(Act::Exit, cause, self.nodes(), Size::Unbounded);
            permission.since(started.index, deadline_ns).until(deadline_ns + EXIT_GRACE_NS)
        })
    }
}

/// Permits losses on each topic from the time at which unclean leader election was first enabled.
/// Disabling it is ignored, because the time and effect of the last unclean election are unknown.
fn unclean_elections(history: &History, permissions: &mut Vec<Permission>) {
    const CAUSE: &str = "unclean.leader.election.enable=true";
    let mut first: BTreeMap<&str, Option<&At<_>>> = BTreeMap::new();
    for event in &history.promises {
        for (topic, promise) in &event.value.topics {
            let known = first.entry(topic).or_default();
            *known = known.or(promise.unclean.then_some(event));
        }
    }
    let permit = |act, cause, topic: &str| {
        Permission::new(act, cause, Scope::Topic(topic.to_owned()), Size::Unbounded)
    };
    for (topic, event) in &first {
        let Some(At { index, time_ns, .. }) = event else { continue };
        let acts = [Act::ShortenReplica, Act::LoseCommitted];
        permissions.extend(acts.map(|act| permit(act, CAUSE, topic).since(*index, *time_ns)));
    }
    let is_enabled_anywhere = first.values().any(Option::is_some)
        || history.plan.as_ref().is_some_and(|plan| {
            let configs = [&plan["topic_config"], &plan["cluster"]["system_config"]];
            configs.iter().any(|configs| configs["unclean.leader.election.enable"] == "true")
        });
    let probed: BTreeSet<_> = history.probes.iter().map(|probe| probe.key).collect();
    let probed = probed.into_iter().chain(history.disks.iter().map(|disk| disk.key));
    let logged = history.node_logs.iter().filter_map(|event| event.value.partition.as_deref());
    let partitions = probed.map(|key| history.probed.get(key)).chain(logged);
    let topics: BTreeSet<&str> = partitions.map(super::topic_of).collect();
    for topic in topics.into_iter().filter(|topic| !first.contains_key(topic)) {
        let cause = "no recorded durability guarantee";
        permissions.push(permit(Act::ShortenReplica, cause, topic));
        permissions.extend(is_enabled_anywhere.then(|| permit(Act::LoseCommitted, CAUSE, topic)));
    }
}
