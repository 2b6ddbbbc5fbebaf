//! The fetch sessions of followers, and the check that skipping a parked partition changes nothing.
//!
//! The reference applies every fetch that reaches a leader, as a leader without sessions would.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, ensure};
use kafka_protocol::ResponseError;
use replication::partition::progress::FollowerProgress;
use replication::types::{LeaderEpoch, NodeId, Offset};

use super::controller::node_id;
use super::steps::{BROKERS, Id};
use crate::clock;
use crate::replica::partition::Role;
use crate::replica::{Found, Isolation, Partition, ReadRequest, Requester, Watchlist};

/// A leader, a follower, and the number of the follower's connection.
pub(super) type Connection = (Id, Id, u32);

/// The leader keeps the sessions of this many abandoned connections of a follower.
const ABANDONED: u32 = 1;

type Position = (Requester, Offset, Option<LeaderEpoch>, Option<LeaderEpoch>);

const fn position(it: &ReadRequest) -> Position {
    (it.requester, it.from, it.current_leader_epoch, it.last_fetched_epoch)
}

#[derive(Default)]
struct Session {
    watchlist: Watchlist,
    position: Option<Position>,
    /// The high watermark and log start offset of the last response.
    sent: (Offset, Offset),
}

#[derive(Default)]
pub(super) struct Sessions {
    connections: [u32; BROKERS],
    open: BTreeMap<Connection, Session>,
    /// By leader and follower.
    reference: BTreeMap<(NodeId, NodeId), FollowerProgress>,
}

impl Sessions {
    pub(super) const fn connection(&self, leader: Id, follower: Id) -> Connection {
        (leader, follower, self.connections[follower])
    }

    pub(super) fn reconnect(&mut self, follower: Id) {
        self.connections[follower] += 1;
        let current = self.connections[follower];
        self.open.retain(|(_, of, number), _| *of != follower || number + ABANDONED >= current);
    }

    pub(super) fn process_ended(&mut self, id: Id) {
        self.open.retain(|(leader, ..), _| *leader != id);
        self.reconnect(id);
    }

    /// Handles the arrival of a fetch, and returns the partition's error, if any.
    pub(super) fn begin(
        &mut self,
        connection: Connection,
        leader: &Arc<Partition>,
        request: &ReadRequest,
    ) -> Result<Option<ResponseError>> {
        let Requester::Follower(follower) = request.requester else { unreachable!() };
        let session = self.open.entry(connection).or_default();
        if session.position.replace(position(request)) != Some(position(request)) {
            session.watchlist.activate(0);
        }
        let records_progress = !session.watchlist.begin_fetch().is_empty();
        session.watchlist.watch(0, leader);
        let before = match &leader.lock().role {
            Role::Leader(it) => it.followers().find(|it| it.id == follower.from),
            Role::Follower(_) => None,
        };
        let found = leader.read(&ReadRequest { records_progress, ..request.without_records() });
        let state = leader.lock();
        let (Ok(found @ Found { diverging: None, .. }), Role::Leader(role), Some(before)) =
            (&found, &state.role, before)
        else {
            ensure!(records_progress, "a session skips a partition that has {found:?}");
            return Ok(found.err());
        };
        if !records_progress {
            let offsets = (found.high_watermark, found.log_start);
            ensure!(offsets == session.sent, "a session skips the new offsets {offsets:?}");
            ensure!(request.from == state.store.log_end(), "a session skips records");
            ensure!(role.isr().contains(&follower.from), "a session skips an ISR expansion");
            let is_stale = state
                .brokers
                .get(&follower.from)
                .is_some_and(|it| it.epoch > follower.broker_epoch);
            ensure!(!is_stale, "a session accepts a stale broker epoch");
        }
        let initial = before
            .last_caught_up
            .map_or(FollowerProgress::begin_outside(), FollowerProgress::begin);
        let reference = self.reference.entry((leader.me, follower.from)).or_insert(initial);
        if before.log_end.is_none() {
            *reference = initial;
        }
        let (epoch, log_start) = (follower.broker_epoch, follower.log_start);
        reference.fetched(request.from, role.log_end(), clock::now(), epoch, log_start);
        Ok(None)
    }

    /// Handles a response without an error.
    pub(super) fn end(&mut self, connection: Connection, request: &ReadRequest, found: &Found) {
        let is_current = |it: &&mut Session| it.position == Some(position(request));
        let Some(session) = self.open.get_mut(&connection).filter(is_current) else { return };
        session.sent = (found.high_watermark, found.log_start);
        if found.diverging.is_none() {
            session.watchlist.park(0, request, Isolation::ReadUncommitted);
        }
    }

    /// R8: requires the reference's state of each follower, once that can affect a decision.
    pub(super) fn check(&self, id: Id, partition: &Partition) -> Result<()> {
        let Role::Leader(leader) = &partition.lock().role else { return Ok(()) };
        for follower in leader.followers().filter(|it| it.log_end.is_some()) {
            let expected = self.reference[&(node_id(id), follower.id)];
            let is_same_time = follower.last_caught_up == expected.last_caught_up;
            ensure!(
                follower.log_end == expected.log_end
                    && (is_same_time || follower.log_end == Some(leader.log_end())),
                "with sessions, the leader has {follower:?} instead of {expected:?}"
            );
        }
        Ok(())
    }
}
