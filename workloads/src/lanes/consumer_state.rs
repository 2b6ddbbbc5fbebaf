//! The client state of a lane's group.

use std::collections::{BTreeMap, BTreeSet};

use cluster::deadline::Deadline;
use history::lane::{MemberApi, MemberExchange, MemberOutcome, TopicSizes};
use tokio::task::JoinHandle;

use super::consumer_member::{Consumer, Response};

#[derive(Default)]
pub(super) struct Consumers {
    pub(super) is_used: bool,
    pub(super) running: BTreeMap<u8, Consumer>,
    pub(super) in_flight: BTreeMap<u8, InFlight>,
    pub(super) sizes: TopicSizes,
    /// The members with a request that may arrive after a later one, and restore an older state.
    pub(super) timed_out: BTreeSet<u8>,
    pub(super) last_failure: Option<(MemberApi, MemberOutcome)>,
    /// Expires when the group has been unchanged for long enough on the healed cluster.
    pub(super) quiet: Option<Deadline>,
    /// The first group epoch on the healed cluster.
    pub(super) healed_epoch: Option<i32>,
}

pub(super) struct InFlight {
    pub(super) exchange: MemberExchange,
    pub(super) task: JoinHandle<Response>,
}

impl Consumers {
    /// Resolves a step's member.
    pub(super) fn find(&self, member: u8) -> Option<u8> {
        self.running.range(member..).chain(&self.running).next().map(|(number, _)| *number)
    }

    pub(super) fn numbers(&self) -> Vec<u8> {
        self.running.keys().copied().collect()
    }
}
