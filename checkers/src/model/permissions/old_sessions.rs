//! Permits the exit of a broker that starts while `ZooKeeper` still has its old session.
//!
//! The session of a broker that was killed or crashed lasts until its timeout. A new process cannot
//! register until then, and exits with code 1 (`NodeExistsException`). The permission covers one such
//! process: it may have started before the session expired, and it has not responded to a probe.

use std::collections::BTreeMap;

use history::fault::Moment;
use history::{At, Effect, History};

use super::EXIT_GRACE_NS;
use super::permission::{Act, Permission, Scope, Size};

/// `ZooKeeper` raises a timeout to two ticks, and expires a session up to one tick late.
const EXPIRY_DELAY_NS: u64 = 10_000_000_000;

pub(super) fn permissions(history: &History) -> Vec<Permission> {
    let (faults, mut permissions) = (history.faults(), Vec::new());
    // For each node, the last exit that left a session, and the time of its last exit of any kind.
    let mut exits: BTreeMap<&str, (Moment, u64)> = BTreeMap::new();
    for At { index, time_ns, value } in &faults.crashes {
        let Some(session_ms) = value.zookeeper_session_ms else { continue };
        let (node, exit) = (value.node.as_str(), Moment { index: *index, time_ns: *time_ns });
        let kills = faults.with_effects(&[Effect::Crash]).filter(|it| it.affects(Some(node)));
        let kills = kills.filter_map(|kill| {
            let healed = kill.heal_requested.filter(|it| *it < exit)?;
            Some((kill.injection.as_ref().map_or(kill.requested, |it| it.at), healed.time_ns))
        });
        let last = kills.chain(exits.get(node).copied()).max();
        let cause = last.filter(|(ended, started_ns)| {
            let timeout_ns = session_ms.saturating_mul(1_000_000).saturating_add(EXPIRY_DELAY_NS);
            let expired_ns = ended.time_ns.saturating_add(timeout_ns);
            value.exit_code == Some(1)
                && *started_ns <= expired_ns
                && *time_ns <= expired_ns.saturating_add(EXIT_GRACE_NS)
                && !has_responded(history, node, *started_ns, *time_ns)
        });
        exits.insert(node, (cause.map_or(exit, |(ended, _)| ended), *time_ns));
        permissions.extend(cause.map(|(ended, started_ns)| {
            let (cause, scope) = ("a start during the old ZooKeeper session", [node.to_owned()]);
            let draft =
                Permission::draft(Act::Exit, cause, Scope::Nodes(scope.into()), Size::Unbounded);
            draft.since(ended.index, started_ns.saturating_add(1)).until(*time_ns)
        }));
    }
    permissions
}

fn has_responded(history: &History, node: &str, from_ns: u64, to_ns: u64) -> bool {
    let (id, probes) = (history.probed.find(node), &history.probes);
    let later = probes[probes.partition_point(|it| it.answered_ns < from_ns)..].iter();
    let mut within = later.take_while(|it| it.answered_ns <= to_ns);
    within.any(|it| Some(it.node) == id && it.asked_ns > from_ns)
}
