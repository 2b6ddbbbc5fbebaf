//! Detects a follower that failed to truncate a divergent log.

use history::{History, Probe};

use super::record::{Cause, epoch_at};

/// Finds the first ISR member whose epoch at `offset` differs from the leader's.
///
/// Only offsets below the leader's high watermark count. Above it, a follower that has just learned
/// of the new leader may not have truncated yet.
pub(super) fn divergence(history: &History, looks: &[&Probe], offset: i64) -> Option<Cause> {
    let leads = |look: &&&Probe| look.leads && look.state.high_watermark > offset;
    looks.iter().filter(leads).find_map(|leader| {
        let of_leader = epoch_at(leader, offset)?;
        let follows = |look: &&&Probe| {
            !look.leads
                && look.asked_ns >= leader.answered_ns
                && look.state.leader_epoch == leader.state.leader_epoch
                && leader.state.isr.contains(&look.id)
                && epoch_at(look, offset).is_some_and(|epoch| epoch != of_leader)
        };
        let follower = looks.iter().find(follows)?;
        let own = epoch_at(follower, offset)?;
        let name = |look: &Probe| history.probed.get(look.node).to_owned();
        Some(Cause {
            sentence: format!(
                "{} was in the ISR of epoch {} with offset {offset} of epoch {own}, where {}, its leader, had committed epoch \
                 {of_leader}: it had not cut its log",
                name(follower),
                leader.state.leader_epoch,
                name(leader),
            ),
            lines: vec![leader.index + 1, follower.index + 1],
        })
    })
}
