//! The leader change that dropped a range of records.

use history::broker::Election;

use super::faults::broker_id;
use crate::finding::facts::{Fact, Statement};

/// The position of the high watermark relative to the lost records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Replication {
    #[default]
    Unknown,
    /// The old leader's high watermark was still at this offset after it acknowledged or served the
    /// lost records.
    StalledAt(i64),
    Committed,
}

/// The events that show how a new leader may have lost records since it was last in sync.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Damage {
    /// It recovered from an unclean shutdown.
    pub(crate) crash: Option<u64>,
    /// Log recovery discarded part of its log, or of a replica that crashed with it.
    pub(crate) recovery: Option<u64>,
    /// It deleted its replica.
    pub(crate) deletion: Option<u64>,
    /// It had to create its replica after a restart.
    pub(crate) empty_log: Option<u64>,
}

impl Damage {
    pub(crate) fn is_any(self) -> bool {
        self.crash.or(self.recovery).or(self.deletion).or(self.empty_log).is_some()
    }
}

/// The facts that replica samples or broker logs give about a leader change. Each may be missing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failover {
    pub(crate) old_leader: Option<String>,
    pub(crate) new_leader: Option<String>,
    /// The new leader epoch and its start offset. `None` if no leader change was found.
    pub(crate) epoch: Option<(i32, i64)>,
    /// The leader epochs of the first and the last lost record, if samples show them.
    pub(crate) written: Option<(i32, i32)>,
    /// The start of the first earlier epoch that the new leader never followed.
    pub(crate) diverged_at: Option<i64>,
    /// The time at which the new epoch was first seen.
    pub(crate) seen_ns: Option<u64>,
    /// The last known ISR and ELR before the election.
    pub(crate) isr: Option<Vec<i32>>,
    pub(crate) elr: Vec<i32>,
    /// The kind of election, if it was logged.
    pub(crate) election: Option<Election>,
    pub(crate) replication: Replication,
    /// True if the new leader had the first lost record at some point.
    pub(crate) had_records: bool,
    /// The index of the last sample in which any replica had that record.
    pub(crate) last_held: Option<u64>,
    /// A node that logged the truncation of the records.
    pub(crate) truncated_by: Option<String>,
    pub(crate) damage: Damage,
    /// The event in which the old leader, with the records, proposed to drop lagging followers.
    pub(crate) isolation: Option<u64>,
    /// A step of the leader change that no line of the broker logs shows.
    pub(crate) unlogged: Option<&'static str>,
    pub(crate) events: Vec<u64>,
}

impl Failover {
    fn new_leader_id(&self) -> Option<i32> {
        broker_id(self.new_leader.as_ref()?)
    }

    /// Returns whether the new leader was in the last known ISR, or `None` if that ISR is unknown
    /// or empty.
    pub(crate) fn was_in_isr(&self) -> Option<bool> {
        let isr = self.isr.as_ref().filter(|isr| !isr.is_empty())?;
        Some(isr.contains(&self.new_leader_id()?))
    }

    pub(crate) fn was_in_elr(&self) -> bool {
        self.election == Some(Election::Elr)
            || self.new_leader_id().is_some_and(|id| self.elr.contains(&id))
    }

    /// Returns true if the ISR or ELR had members, and the new leader was not one of them.
    pub(crate) fn was_ineligible(&self) -> bool {
        let elr_excludes = !self.elr.is_empty() && self.new_leader.is_some();
        !self.was_in_elr() && self.was_in_isr().map_or(elr_excludes, |was_in| !was_in)
    }

    /// Returns the leader change, if one was found.
    pub(crate) fn election_fact(&self) -> Option<Fact> {
        let (epoch, start) = self.epoch?;
        let (leader, truncated_by) = (self.new_leader.clone(), self.truncated_by.clone());
        Some(Statement::Elected { leader, epoch, start, truncated_by }.citing(self.events.clone()))
    }
}
