//! What the responses to one member ID prove about its state in the coordinator.

use history::lane::{
    CLASSIC_SESSION_TIMEOUT_MS, DescribedGroup, DescribedMember, LEAVE_EPOCH, MemberApi,
    MemberExchange, MemberOutcome, MemberRequest, STATIC_LEAVE_EPOCH, TopicPartitions,
    TopicSelection,
};

use crate::lanes::rules::broken::{Now, Subject};
use crate::lanes::rules::rule::Rule;

/// How long a coordinator may still accept heartbeats after it has moved without a fault.
const HANDOVER_MS: i64 = 2_000;
/// The errors for a member that is not in the group.
const REMOVED: [&str; 3] = ["FENCED_INSTANCE_ID", "GROUP_ID_NOT_FOUND", "UNKNOWN_MEMBER_ID"];
/// The errors of a request whose record may be in the log of a replica.
const IN_DOUBT: [&str; 2] = ["COORDINATOR_NOT_AVAILABLE", "NOT_COORDINATOR"];
const WRONG_EPOCH: [&str; 2] = ["FENCED_MEMBER_EPOCH", "STALE_MEMBER_EPOCH"];

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timeouts {
    pub(super) session_ms: Option<i64>,
    /// When the first member started, in epoch ms, and the lowest rebalance timeout.
    rebalance: Option<(i64, i32)>,
}

impl Timeouts {
    pub(super) fn add_rebalance_timeout(&mut self, timeout_ms: i32, now: &Now) {
        let (_, lowest) = self.rebalance.get_or_insert((now.wall_ms, timeout_ms));
        *lowest = timeout_ms.min(*lowest);
    }
}

/// A member's state since its last join.
#[derive(Debug, Default)]
struct Session<'a> {
    /// The index of the last successful response.
    index: u64,
    epoch: i32,
    /// The epoch before the last heartbeat.
    previous_epoch: Option<i32>,
    /// False if a failed request may have changed the state.
    is_exact: bool,
    subscription: Option<&'a TopicSelection>,
    assignment: TopicPartitions,
    /// The assignment with which the member entered each epoch.
    epochs: Vec<(i32, TopicPartitions)>,
    /// The last description, and its index.
    described: Option<(&'a DescribedGroup, &'a DescribedMember, u64)>,
}

#[derive(Debug, Default)]
pub(super) struct Member<'a> {
    pub(super) id: &'a str,
    pub(super) instance: Option<&'a str>,
    pub(super) is_classic: bool,
    pub(super) may_be_replaced: bool,
    /// The partitions that the client processes, and the index of their last change.
    pub(super) owned: TopicPartitions,
    pub(super) owned_index: u64,
    /// A lower bound of the last renewal of the session, in epoch ms.
    renewed_ms: Option<i64>,
    session: Option<Session<'a>>,
    /// The index of the event that proves the member's removal.
    removed: Option<u64>,
    /// True from a failed leave until the coordinator has stored something for this member. A rejoin
    /// may store nothing, so a later coordinator can still commit the leave.
    may_leave: bool,
}

impl<'a> Member<'a> {
    pub(super) fn new(request: &'a MemberRequest) -> Self {
        let is_classic = request.api != MemberApi::ConsumerGroupHeartbeat;
        Self {
            id: &request.id,
            instance: request.instance.as_deref(),
            is_classic,
            ..Self::default()
        }
    }

    pub(super) const fn has_joined(&self) -> bool {
        self.session.is_some()
    }

    pub(super) fn forget(&mut self) {
        (self.session, self.removed) = (None, None);
    }

    pub(super) fn may_be_removed(&self, timeouts: Timeouts, now: &Now) -> bool {
        // After a reload, Kafka gives the classic members of a consumer group the broker's timeout.
        let own_ms = self.is_classic.then_some(i64::from(CLASSIC_SESSION_TIMEOUT_MS));
        let session_ms = own_ms.into_iter().chain(timeouts.session_ms).min().unwrap_or(0);
        self.may_be_replaced
            || self.may_leave
            || self
                .renewed_ms
                .is_none_or(|it| now.may_have_elapsed(it, session_ms.saturating_sub(HANDOVER_MS)))
            || timeouts.rebalance.is_none_or(|(since, ms)| now.may_have_elapsed(since, ms.into()))
    }

    pub(super) fn apply(
        &mut self,
        exchange: &'a MemberExchange,
        timeouts: Timeouts,
        may_fail_over: bool,
        now: &mut Now,
    ) {
        let MemberExchange { request, outcome, sent_ns, .. } = exchange;
        let age_ms = now.time_ns.saturating_sub(*sent_ns) / 1_000_000;
        let sent_ms = now.wall_ms.saturating_sub_unsigned(age_ms);
        // Only a static classic member has a session before it first uses its ID.
        if !self.is_classic || self.instance.is_none() {
            self.renewed_ms.get_or_insert(sent_ms);
        }
        let joins_or_leaves = !self.is_classic && matches!(request.epoch, 0 | LEAVE_EPOCH);
        if joins_or_leaves || request.api == MemberApi::LeaveGroup {
            self.forget();
        }
        // A consumer group admits a classic member with any ID. After a timeout, the member can thus
        // join the successor of its group, whose epochs start again.
        if request.api == MemberApi::JoinGroup
            && self.may_be_removed(timeouts, now)
            && let Some(session) = &mut self.session
        {
            session.epoch = 0;
        }
        let is_leave = !self.is_classic && request.epoch < 0;
        if let MemberOutcome::Ok { epoch, .. } = outcome {
            let has_advanced =
                self.session.as_ref().is_some_and(|it| (1..*epoch).contains(&it.epoch));
            self.may_leave &= !is_leave && !has_advanced;
        }
        match outcome {
            MemberOutcome::NoResponse => {}
            MemberOutcome::Error(name) => {
                self.check_error(name, request.epoch, request.owned.as_ref(), timeouts, now);
                self.may_leave |= is_leave && IN_DOUBT.contains(&name.as_str());
                // The error may reflect a removal that is never committed.
                self.session.take_if(|_| REMOVED.contains(&name.as_str()));
                if let Some(session) = &mut self.session {
                    session.is_exact &= name == "COORDINATOR_LOAD_IN_PROGRESS";
                    if request.epoch == STATIC_LEAVE_EPOCH {
                        session.epoch = STATIC_LEAVE_EPOCH;
                        session.is_exact = false;
                    }
                }
            }
            // A classic group stores its members and generation only with an assignment.
            MemberOutcome::Ok { .. }
                if matches!(request.api, MemberApi::JoinGroup | MemberApi::LeaveGroup) => {}
            MemberOutcome::Ok { .. } if request.epoch == LEAVE_EPOCH => {
                self.removed = Some(now.index);
            }
            MemberOutcome::Ok { epoch, assignment } => {
                // A deposed coordinator can accept a heartbeat, but cannot store a new epoch.
                let is_stored = !self.is_classic
                    && self.session.as_ref().is_some_and(|it| it.is_exact && it.epoch < *epoch);
                if (is_stored || !may_fail_over) && request.epoch >= 0 {
                    self.renewed_ms = Some(sent_ms);
                }
                self.accept(request, *epoch, assignment.as_ref(), now);
            }
        }
    }

    fn accept(
        &mut self,
        request: &'a MemberRequest,
        epoch: i32,
        assignment: Option<&TopicPartitions>,
        now: &mut Now,
    ) {
        let id = self.id;
        if let Some(index) = self.removed.take() {
            let text = format!("a heartbeat of {id} succeeded after its removal");
            now.report(Rule::RevivedMember, Some(index), text);
        }
        let session = self.session.get_or_insert_default();
        if request.epoch != STATIC_LEAVE_EPOCH {
            if epoch < session.epoch {
                let text = format!("the epoch of {id} went from {} to {epoch}", session.epoch);
                now.report(Rule::GroupEpochRegressed, Some(session.index), text);
            }
            session.previous_epoch = session.is_exact.then_some(session.epoch);
            session.is_exact |=
                request.subscription.is_some() && assignment.is_some() && !self.may_leave;
        }
        if let Some(assignment) = assignment {
            session.assignment.clone_from(assignment);
        }
        // A member that enters an epoch has no revocation pending.
        if session.previous_epoch.is_some_and(|previous| previous < epoch) {
            session.epochs.push((epoch, session.assignment.clone()));
        }
        session.subscription = request.subscription.as_ref().or(session.subscription);
        (session.epoch, session.index) = (epoch, now.index);
    }

    /// Checks the error of a request with `epoch`. `owned` are the partitions in a heartbeat.
    pub(super) fn check_error(
        &self,
        name: &str,
        epoch: i32,
        owned: Option<&TopicPartitions>,
        timeouts: Timeouts,
        now: &mut Now,
    ) {
        let Some(session) = &self.session else { return };
        let is_retry = session.previous_epoch == Some(epoch)
            && owned.is_some_and(|it| it.is_subset(&session.assignment));
        let is_valid = session.is_exact && (epoch == session.epoch || is_retry);
        let (rule, reason) = if REMOVED.contains(&name) && !self.may_be_removed(timeouts, now) {
            (Rule::LostMember, "before any timeout")
        } else if WRONG_EPOCH.contains(&name) && is_valid {
            (Rule::WrongMember, "although that epoch is valid")
        } else {
            return;
        };
        let text = format!("{} got {name} in epoch {epoch} {reason}", self.id);
        now.report(rule, Some(session.index), text);
    }

    /// Checks a successful commit. `partition` is `None` if its topic ID is uncertain.
    pub(super) fn check_commit(
        &self,
        epoch: i32,
        partition: Option<&(String, i32)>,
        now: &mut Now,
    ) {
        let text = format!("a commit by {} with epoch {epoch} succeeded", self.id);
        if self.removed.is_some() {
            now.report(Rule::FencedCommit, self.removed, format!("{text} after its removal"));
        } else if let (Some(session), Some(partition)) = (&self.session, partition)
            && let Some((later, _)) =
                session.epochs.iter().find(|it| it.0 > epoch && !it.1.contains(partition))
        {
            let text = format!("{text}, but it lacked partition {} in epoch {later}", partition.1);
            now.report(Rule::FencedCommit, Some(session.index), text);
        }
    }

    /// `is_complete` is false if the description may omit the partitions of a deleted topic.
    pub(super) fn check_description(
        &mut self,
        group: Option<&'a DescribedGroup>,
        is_complete: bool,
        timeouts: Timeouts,
        now: &mut Now,
    ) {
        let id = self.id;
        let Some((group, found)) = group.and_then(|it| Some((it, it.members.get(id)?))) else {
            if let Some(session) = self.session.take() {
                if !self.may_be_removed(timeouts, now) {
                    let text = format!("the group lacks {id} before any timeout");
                    now.report(Rule::LostMember, Some(session.index), text);
                }
                // Kafka shows the conversion to a classic group before it is committed.
                self.removed = group.map(|_| now.index);
            }
            return;
        };
        if let Some(index) = self.removed {
            let text = format!("the group lists {id} after its removal");
            now.report(Rule::RevivedMember, Some(index), text);
        }
        let Some(session) = &mut self.session else { return };
        let previous = session.described.replace((group, found, now.index));
        let group_epoch = previous.map_or(0, |it| it.0.epoch).max(session.epoch);
        for (owner, before, after) in
            [(id, session.epoch, found.epoch), ("the group", group_epoch, group.epoch)]
        {
            if after < before && !(self.may_leave && after == STATIC_LEAVE_EPOCH) {
                let text = format!("the epoch of {owner} went from {before} to {after}");
                let since = previous.map_or(session.index, |it| it.2.min(session.index));
                let subject = Subject::default().since(since);
                now.report_on(subject, Rule::GroupEpochRegressed, Some(session.index), text);
            }
        }
        let (is_exact, index) = (session.is_exact, session.index);
        // Releases differ in whether the assignment includes the partitions that are being revoked.
        let differences = [
            ("instance ID", found.instance.as_deref() != self.instance),
            ("protocol", found.is_classic),
            ("epoch", is_exact && found.epoch != session.epoch),
            ("subscription", is_exact && Some(&found.subscription) != session.subscription),
            (
                "assignment",
                is_exact && is_complete && !session.assignment.is_subset(&found.assignment),
            ),
        ];
        if let Some((field, _)) = differences.into_iter().find(|it| it.1) {
            let text = format!("the {field} of {id} contradicts its last heartbeat: {found:?}");
            now.report(Rule::WrongMember, Some(index), text);
        } else if let Some((earlier, before, index)) = previous
            && is_complete
            && earlier.assignment_epoch == group.assignment_epoch
            && before.target != found.target
        {
            let text = format!(
                "the target of {id} went from {:?} to {:?} within assignment epoch {}",
                before.target, found.target, group.assignment_epoch
            );
            now.report(Rule::WrongMember, Some(index), text);
        }
    }
}
