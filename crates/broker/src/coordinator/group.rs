//! The group state machine: members, generations and rebalances. Callers pass in the current time.
//! Pending `JoinGroup` and `SyncGroup` requests are completed through channels.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use tokio::sync::oneshot;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// The group has no members, but may have committed offsets.
    Empty,
    /// Waits for its members to join.
    PreparingRebalance,
    /// Waits for the leader's assignment.
    CompletingRebalance,
    /// Every member has an assignment.
    Stable,
}

impl GroupState {
    /// Returns Kafka's name for the state.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
        }
    }
}

/// The result of a successful `JoinGroup` request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    pub generation: i32,
    /// The selected assignment protocol.
    pub protocol: String,
    /// Member ID of the group leader.
    pub leader: String,
    /// Each member's ID, instance ID and subscription. Sent only to the leader.
    pub members: Vec<(String, Option<String>, Bytes)>,
    /// True if the group leader must skip computing an assignment (KIP-814).
    pub skips_assignment: bool,
}

type Reply<T> = oneshot::Sender<Result<T, ResponseError>>;

#[derive(Debug)]
pub struct Member {
    pub id: String,
    /// `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout: Duration,
    /// Time allowed for rejoining during a rebalance.
    pub rebalance_timeout: Duration,
    /// Supported protocols with their subscriptions, in order of preference.
    pub protocols: Vec<(String, Bytes)>,
    pub assignment: Bytes,
    /// Session deadline, extended by each heartbeat.
    pub expires: Instant,
    pub(super) joining: Option<Reply<Joined>>,
    pub(super) syncing: Option<Reply<Bytes>>,
}

impl Member {
    /// Creates a member with no assignment and no pending request.
    fn new(new: NewMember, now: Instant) -> Self {
        Self {
            id: new.id,
            instance_id: new.instance_id,
            client_id: new.client_id,
            client_host: new.client_host,
            session_timeout: new.session_timeout,
            rebalance_timeout: new.rebalance_timeout,
            protocols: new.protocols,
            assignment: Bytes::new(),
            expires: now + new.session_timeout,
            joining: None,
            syncing: None,
        }
    }

    /// Returns the member's subscription for `protocol`.
    pub(crate) fn subscription(&self, protocol: Option<&str>) -> Bytes {
        self.protocols
            .iter()
            .find(|(name, _)| Some(name.as_str()) == protocol)
            .map_or_default(|(_, metadata)| metadata.clone())
    }

    /// Returns true if the member is waiting for a response and so cannot send heartbeats.
    fn may_be_silent(&self) -> bool {
        self.joining.is_some() || self.syncing.is_some()
    }
}

/// The attributes of a joining member.
#[derive(Clone, Debug)]
pub struct NewMember {
    pub id: String,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout: Duration,
    /// Time allowed for rejoining during a rebalance.
    pub rebalance_timeout: Duration,
    /// Supported protocols with their subscriptions.
    pub protocols: Vec<(String, Bytes)>,
}

#[derive(Debug)]
pub struct Group {
    /// The group's protocol type, such as `consumer`.
    pub protocol_type: String,
    pub state: GroupState,
    /// Incremented by each rebalance.
    pub generation: i32,
    /// The selected assignment protocol.
    pub protocol: Option<String>,
    /// Member ID of the group leader.
    pub leader: Option<String>,
    pub members: BTreeMap<String, Member>,
    /// Time at which the group became empty, or `None` if it never had members.
    pub empty_since: Option<Instant>,
    /// True if the last member has left but the stored group metadata still lists members.
    pub(super) is_emptied: bool,
    /// Pending member IDs (KIP-394) and their expiry times.
    pub given_ids: BTreeMap<String, Instant>,
    /// Deadline after which the rebalance proceeds without unresponsive members.
    rebalance_ends: Option<Instant>,
    /// End of the initial rebalance delay, which gives more members time to join.
    not_before: Option<Instant>,
}

impl Default for Group {
    fn default() -> Self {
        Self {
            protocol_type: String::new(),
            state: GroupState::Empty,
            generation: 0,
            protocol: None,
            leader: None,
            members: BTreeMap::new(),
            empty_since: None,
            is_emptied: false,
            given_ids: BTreeMap::new(),
            rebalance_ends: None,
            not_before: None,
        }
    }
}

impl Group {
    /// Returns true if the protocol type matches and all members support one of `protocols`.
    pub(crate) fn fits(&self, protocol_type: &str, protocols: &[(String, Bytes)]) -> bool {
        if self.members.is_empty() {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        let common = self.common_protocols();
        self.protocol_type == protocol_type
            && protocols.iter().any(|(name, _)| common.contains(name.as_str()))
    }

    fn common_protocols(&self) -> BTreeSet<&str> {
        let mut members = self.members.values().map(|member| {
            member.protocols.iter().map(|(name, _)| name.as_str()).collect::<BTreeSet<_>>()
        });
        let first = members.next().unwrap_or_default();
        members.fold(first, |common, names| common.intersection(&names).copied().collect())
    }

    /// Returns true if the group has neither members nor pending member IDs.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.state == GroupState::Empty && self.members.is_empty() && self.given_ids.is_empty()
    }

    /// Finds a static member by its instance ID.
    pub(crate) fn by_instance(&self, instance: &str) -> Option<&Member> {
        self.members.values().find(|member| member.instance_id.as_deref() == Some(instance))
    }

    /// Renews a member's session.
    pub(crate) fn heard(&mut self, member: &str, now: Instant) {
        if let Some(member) = self.members.get_mut(member) {
            member.expires = now + member.session_timeout;
        }
    }

    /// Adds or updates a member and starts a rebalance. Responds when the join phase completes.
    pub(crate) fn join(
        &mut self,
        new: NewMember,
        protocol_type: &str,
        response: Reply<Joined>,
        initial_delay: Duration,
        now: Instant,
    ) {
        if self.members.is_empty() {
            protocol_type.clone_into(&mut self.protocol_type);
            self.not_before = (!initial_delay.is_zero()).then(|| now + initial_delay);
        } else if !self.members.contains_key(&new.id)
            && let Some(begin) = &mut self.not_before
        {
            // Extend the initial delay, since more members may follow.
            let latest = self.rebalance_ends.unwrap_or(*begin);
            *begin = (now + initial_delay).min(latest).max(*begin);
        }
        self.given_ids.remove(&new.id);
        let mut member = Member { joining: Some(response), ..Member::new(new, now) };
        if let Some(known) = self.members.get(&member.id) {
            member.assignment = known.assignment.clone();
        }
        self.members.insert(member.id.clone(), member);
        self.prepare_rebalance(now);
        self.complete_join_if_ready(now);
    }

    /// Starts a rebalance, which requires all members to rejoin.
    pub(crate) fn prepare_rebalance(&mut self, now: Instant) {
        if self.state == GroupState::PreparingRebalance {
            return;
        }
        self.state = GroupState::PreparingRebalance;
        for member in self.members.values_mut() {
            if let Some(syncing) = member.syncing.take() {
                // Ignore a send error: the client may have disconnected.
                let _ = syncing.send(Err(ResponseError::RebalanceInProgress));
                member.expires = now + member.session_timeout;
            }
        }
        self.rebalance_ends = Some(now + self.longest_rebalance());
    }

    fn longest_rebalance(&self) -> Duration {
        let timeouts = self.members.values().map(|member| member.rebalance_timeout);
        timeouts.max().unwrap_or_default()
    }

    /// Completes the join phase if all members have joined or the rebalance has timed out.
    pub(crate) fn complete_join_if_ready(&mut self, now: Instant) {
        if self.state != GroupState::PreparingRebalance {
            return;
        }
        let over = self.rebalance_ends.is_some_and(|end| now >= end);
        let all = self.members.values().all(|member| member.joining.is_some());
        let early = self.not_before.is_some_and(|begin| now < begin);
        let complete = all && self.given_ids.is_empty() && !early;
        if !(complete || over) {
            return;
        }
        self.members.retain(|_, member| member.joining.is_some() || member.instance_id.is_some());
        if !self.members.is_empty() && self.members.values().all(|member| member.joining.is_none())
        {
            // Only static members that have not rejoined remain. None can lead, but they stay until
            // their sessions expire.
            self.rebalance_ends = Some(now + self.longest_rebalance());
            return;
        }
        self.not_before = None;
        self.rebalance_ends = None;
        self.generation += 1;
        if self.members.is_empty() {
            self.state = GroupState::Empty;
            self.empty_since = Some(now);
            self.is_emptied = true;
            self.protocol = None;
            self.leader = None;
            return;
        }
        self.protocol = self.vote();
        if !self.leader.as_ref().is_some_and(|leader| {
            self.members.get(leader).is_some_and(|member| member.joining.is_some())
        }) {
            self.leader = self
                .members
                .values()
                .find(|member| member.joining.is_some())
                .or_else(|| self.members.values().next())
                .map(|member| member.id.clone());
        }
        self.state = GroupState::CompletingRebalance;
        self.rebalance_ends = Some(now + self.longest_rebalance());
        self.complete_joins(now);
    }

    fn complete_joins(&mut self, now: Instant) {
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            let joined = self.joined(&id);
            let Some(member) = self.members.get_mut(&id) else { continue };
            member.expires = now + member.session_timeout;
            if let Some(joining) = member.joining.take() {
                // Ignore a send error: if the client has disconnected, its session will expire.
                let _ = joining.send(Ok(joined));
            }
        }
    }

    /// Builds the `JoinGroup` result of the current generation for `member`.
    pub(crate) fn joined(&self, member: &str) -> Joined {
        let leads = self.leader.as_deref() == Some(member);
        let all = || {
            let protocol = self.protocol.as_deref();
            self.members
                .values()
                .map(|member| {
                    (member.id.clone(), member.instance_id.clone(), member.subscription(protocol))
                })
                .collect()
        };
        Joined {
            generation: self.generation,
            protocol: self.protocol.clone().unwrap_or_default(),
            leader: self.leader.clone().unwrap_or_default(),
            members: if leads { all() } else { Vec::new() },
            skips_assignment: false,
        }
    }

    /// Selects the protocol with the most votes among those that all members support.
    pub(super) fn vote(&self) -> Option<String> {
        let common = self.common_protocols();
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let preferred =
                member.protocols.iter().find(|(name, _)| common.contains(name.as_str()));
            if let Some((name, _)) = preferred {
                *votes.entry(name).or_default() += 1;
            }
        }
        votes.into_iter().max_by_key(|(_, count)| *count).map(|(name, _)| name.to_owned())
    }

    /// Registers a member's pending `SyncGroup` request.
    pub(crate) fn wait_for_assignment(&mut self, member: &str, response: Reply<Bytes>) {
        if let Some(member) = self.members.get_mut(member) {
            member.syncing = Some(response);
        }
    }

    /// Applies the leader's assignment and completes the pending `SyncGroup` requests.
    pub(crate) fn assigned(&mut self, assignments: &[(String, Bytes)], now: Instant) {
        self.state = GroupState::Stable;
        self.rebalance_ends = None;
        for member in self.members.values_mut() {
            member.assignment = assignments
                .iter()
                .find(|(id, _)| *id == member.id)
                .map_or_default(|(_, bytes)| bytes.clone());
            member.expires = now + member.session_timeout;
            if let Some(syncing) = member.syncing.take() {
                // Ignore a send error: the client may have disconnected.
                let _ = syncing.send(Ok(member.assignment.clone()));
            }
        }
    }

    /// Fails pending `SyncGroup` requests and rebalances, after the assignment could not be stored.
    pub(crate) fn not_assigned(&mut self, error: ResponseError, now: Instant) {
        for member in self.members.values_mut() {
            if let Some(syncing) = member.syncing.take() {
                // Ignore a send error: the client may have disconnected.
                let _ = syncing.send(Err(error));
            }
        }
        self.prepare_rebalance(now);
    }

    /// Removes a member and rebalances the group.
    pub(crate) fn remove(&mut self, member: &str, now: Instant) {
        let Some(gone) = self.members.remove(member) else { return };
        if let Some(joining) = gone.joining {
            // Ignore a send error: the client may have disconnected.
            let _ = joining.send(Err(ResponseError::UnknownMemberId));
        }
        match self.state {
            GroupState::Stable | GroupState::CompletingRebalance => {
                self.prepare_rebalance(now);
                self.complete_join_if_ready(now);
            }
            GroupState::PreparingRebalance => self.complete_join_if_ready(now),
            GroupState::Empty => {}
        }
    }

    /// Fails all pending requests with `error` when the group moves to another coordinator.
    pub(crate) fn dismiss(&mut self, error: ResponseError) {
        for member in self.members.values_mut() {
            if let Some(joining) = member.joining.take() {
                // Ignore a send error: the client may have disconnected.
                let _ = joining.send(Err(error));
            }
            if let Some(syncing) = member.syncing.take() {
                let _ = syncing.send(Err(error));
            }
        }
    }

    /// Returns the next time at which `tick` must run.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let sessions = self
            .members
            .values()
            .filter(|member| !member.may_be_silent())
            .map(|member| member.expires);
        sessions
            .chain(self.given_ids.values().copied())
            .chain(self.rebalance_ends)
            .chain(self.not_before)
            .min()
    }

    /// Expires sessions and pending member IDs, and advances timed-out rebalances.
    pub(crate) fn tick(&mut self, now: Instant) {
        self.given_ids.retain(|_, until| now < *until);
        let silent: Vec<String> = self
            .members
            .values()
            .filter(|member| !member.may_be_silent() && now >= member.expires)
            .map(|member| member.id.clone())
            .collect();
        for id in silent {
            tracing::info!(member = id, "group member session expired; removing it");
            self.remove(&id, now);
        }
        if self.not_before.is_some_and(|begin| now >= begin) {
            self.not_before = None;
        }
        match self.state {
            GroupState::PreparingRebalance => self.complete_join_if_ready(now),
            // The leader sent no assignment in time. Remove the members that have not sent
            // SyncGroup.
            GroupState::CompletingRebalance
                if self.rebalance_ends.is_some_and(|end| now >= end) =>
            {
                self.members.retain(|_, member| member.syncing.is_some());
                self.prepare_rebalance(now);
            }
            _ => {}
        }
    }

    /// Adds a member from stored group metadata, without a rebalance.
    pub(super) fn restore(&mut self, new: NewMember, now: Instant) {
        self.members.insert(new.id.clone(), Member::new(new, now));
    }
}
