//! Decides whether a record may be missing from a replica or from its partition.
//!
//! A loss is a fact about named records ([`Extent`]), and no rule can ask whether one is in force at
//! some time. A rule describes the record that it has found [`Missing`] instead, and the loss must
//! fit all that is known about that record:
//!
//! - Its offset is among the lost ones.
//! - It may have been sent before the loss, in an earlier leader epoch than a lossy election.
//! - It was found missing after the loss, and not by a leader from before that election.
//! - It was last seen before the replicas had recovered. From then on, they have one log again.
//! - If only one replica lost it, that replica has not caught up or joined the ISR since.

use std::sync::Arc;

use super::periods::Periods;
use super::permission::{Act, Extent, Loss, Permission, Scope};

/// A record that one observation implies, and that a later one lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Missing {
    /// The lowest missing offset, or an upper bound for it.
    pub(crate) offset: i64,
    /// The earliest time of the first observation.
    pub(crate) seen_ns: u64,
    /// The latest time of the second one.
    pub(crate) missed_ns: u64,
    /// Its earliest time.
    pub(crate) asked_ns: u64,
    /// The index of a decision before it in which the replica was a member.
    pub(crate) member_in: u64,
    /// A time at which the record had not been appended.
    pub(crate) sent_ns: u64,
    /// The epoch of the leader that had it.
    pub(crate) seen_in: Option<i32>,
    /// The epoch of the leader that lacked it.
    pub(crate) missed_in: Option<i32>,
}

impl Missing {
    pub(crate) const fn new(offset: i64, seen_ns: u64, missed_ns: u64) -> Self {
        Self {
            offset,
            seen_ns,
            missed_ns,
            asked_ns: 0,
            member_in: 0,
            sent_ns: 0,
            seen_in: None,
            missed_in: None,
        }
    }

    /// Describes a record of which only the send is known.
    pub(crate) const fn sent(offset: i64, sent_ns: u64, missed_ns: u64) -> Self {
        Self { sent_ns, ..Self::new(offset, sent_ns, missed_ns) }
    }

    fn fits(&self, loss: &Permission) -> bool {
        let Extent { from, sent_by_ns, epoch, rejoined } = Extent::of(loss);
        from <= self.offset
            && (self.asked_ns <= loss.until_ns || is_election(loss))
            && rejoined.is_none_or(|at| self.member_in < at.index && self.seen_ns < at.time_ns)
            && self.sent_ns <= sent_by_ns
            && epoch.is_none_or(|epoch| {
                self.seen_in < Some(epoch) && self.missed_in.is_none_or(|it| epoch <= it)
            })
    }
}

/// The losses of one partition and of its replicas.
pub(crate) struct Losses<'a>(Periods<'a>);

impl<'a> Losses<'a> {
    pub(super) fn new(permissions: impl Iterator<Item = &'a Arc<Permission>>) -> Self {
        Self(Periods::new(permissions))
    }

    /// Returns the election that can have dropped the record.
    pub(crate) fn of_partition(&self, missing: Missing) -> Option<&'a Arc<Permission>> {
        self.find(missing, is_election)
    }

    /// Returns the loss that can have taken the record from the replica on `node`.
    pub(crate) fn of(&self, node: &str, missing: Missing) -> Option<&'a Arc<Permission>> {
        self.find(missing, |it| affects(it, node))
    }

    /// Like [`Self::of`], for a log that was truncated. A removed one is deleted whole.
    pub(crate) fn of_truncated(&self, node: &str, missing: Missing) -> Option<&'a Arc<Permission>> {
        self.find(missing, |it| affects(it, node) && it.act != Act::Lose(Loss::Removed))
    }

    /// Like [`Self::of`], without the elections.
    pub(crate) fn of_own(&self, node: &str, missing: Missing) -> Option<&'a Arc<Permission>> {
        self.find(missing, |it| affects(it, node) && !is_election(it))
    }

    /// Returns the lowest offset that an election can drop from a log that was seen at `seen_ns`.
    pub(crate) fn lowest_at_risk(&self, seen_ns: u64) -> i64 {
        let elections = self.0.overlapping(seen_ns, u64::MAX).filter(|it| is_election(it));
        elections.map(|it| Extent::of(it).from).min().unwrap_or(i64::MAX)
    }

    /// Returns the stretches of time in which the replicas agree on one log.
    pub(crate) fn between_elections(&self) -> Periods<'a> {
        Periods::new(self.0.overlapping(0, u64::MAX).filter(|it| is_election(it)))
    }

    /// Iterates over the earliest time of each loss.
    pub(crate) fn starts_ns(&self) -> impl Iterator<Item = u64> {
        self.0.overlapping(0, u64::MAX).map(|it| it.from_ns)
    }

    /// Prefers a loss with evidence, and then the earliest.
    fn find(
        &self,
        missing: Missing,
        applies: impl Fn(&Permission) -> bool,
    ) -> Option<&'a Arc<Permission>> {
        let losses = self.0.overlapping(missing.seen_ns, missing.missed_ns);
        let fitting = losses.filter(|it| applies(it) && missing.fits(it));
        fitting.min_by_key(|it| (it.doubt.is_some(), it.from_ns))
    }
}

fn is_election(permission: &Permission) -> bool {
    permission.act == Act::Lose(Loss::Committed)
}

/// Returns false for the loss of another replica than that on `node`.
pub(super) fn affects(permission: &Permission, node: &str) -> bool {
    let scope = match &permission.scope {
        Scope::Unprobed(scope) => scope,
        scope => scope,
    };
    match scope {
        _ if is_election(permission) => true,
        Scope::Replica { node: own, .. } => own == node,
        Scope::Nodes(nodes) => nodes.iter().any(|it| it == node),
        _ => true,
    }
}
