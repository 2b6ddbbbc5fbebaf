//! Checks group fencing. Members replace each other, and replaced members keep committing. Those
//! commits must not change the group's offsets.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::probe::ProbeError;
use history::observation::Check;
use history::{Key, MEMBER, MemberValue};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde_json::json;
use tokio::time::sleep;

use crate::context::Context;
use crate::journal::Journal;
use crate::log::topics::LEDGER;
use crate::protocol::brokers::{Brokers, REQUEST_TIMEOUT};
use crate::protocol::coordinator::{COMMIT, COMMITTED, Coordinator, SYNC};
use crate::protocol::observe::{CheckLog, Wait, omitted};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

const GROUP: &str = "highwater-fenced";
const PROTOCOL: &str = "range";
const LEAVE: RangeInclusive<i16> = 3..=5;
/// Heartbeat versions that carry the group instance ID.
const HEARTBEAT: RangeInclusive<i16> = 3..=4;

/// An empty consumer protocol subscription: version 0, no topics, null user data.
const SUBSCRIPTION: &[u8] = &[0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];
/// An empty assignment, which has the same encoding.
const ASSIGNMENT: &[u8] = SUBSCRIPTION;
const SESSION_MS: i32 = 30_000;
/// Rebalance timeout.
const REBALANCE_MS: i32 = 1_000;
/// `JoinGroup` and `SyncGroup` timeout. Allows for `group.initial.rebalance.delay.ms`.
const JOIN_LIMIT: Duration = Duration::from_secs(8);
const MOST_PAUSE_MS: u64 = 120;

/// A member ID and generation assigned by the coordinator.
#[derive(Clone, Debug)]
struct Member {
    id: StrBytes,
    generation: i32,
}

/// The `group.instance.id` with which a static member replaces its predecessor (KIP-345).
const INSTANCE: &str = "highwater-instance";

/// The client that acts as each successive member of the group.
pub(crate) struct FencedMember {
    journal: Arc<Journal>,
    brokers: Brokers,
    rng: Stream,
    coordinator: Coordinator,
    /// The current member.
    member: Option<Member>,
    /// Members that have been replaced.
    fenced: Vec<Member>,
    /// The previous member, which counts as fenced once its successor has joined.
    leaving: Option<Member>,
    next_offset: i64,
    /// Instance ID shared by all members. If `None`, each member leaves before the next joins.
    instance: Option<StrBytes>,
}

impl FencedMember {
    /// Creates the client. The ledger topic must exist.
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let rng = stream(seed, "fenced member, brokers");
        let is_static = stream(seed, "fenced member, static").random_bool(0.5);
        Self {
            journal: Arc::clone(&context.journal),
            brokers: Brokers::new(Arc::clone(&context.bootstrap), &[], rng),
            rng: stream(seed, "fenced member"),
            coordinator: Coordinator::of(GROUP.to_owned()),
            member: None,
            fenced: Vec::new(),
            leaving: None,
            next_offset: 1,
            instance: is_static.then(|| StrBytes::from_static_str(INSTANCE)),
        }
    }

    /// Joins, commits and reads until `limit` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, limit: Duration, stop: &Stop) {
        let begun = Instant::now();
        while begun.elapsed() < limit && !stop.is_stopped() {
            if let Err(error) = self.step().await {
                tracing::debug!("fenced member: {error}");
                self.coordinator.forget();
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MOST_PAUSE_MS))).await;
        }
    }

    /// After recovery, commits once more as a fenced member and records the committed offset.
    pub(crate) async fn finish(&mut self, budget: Duration) {
        let log = CheckLog::new(&self.journal, Check::GroupOffsets, GROUP);
        let Some(fenced) = self.fenced.last().cloned() else {
            return log.skip("no member was fenced");
        };
        let mut wait = Wait::new(budget);
        while let Err(error) = self.commit(&fenced).await.and(self.read(true).await) {
            if !wait.retry(&error, &log).await {
                return;
            }
            self.coordinator.forget();
        }
    }

    async fn step(&mut self) -> Result<(), ProbeError> {
        let Some(member) = self.member.clone() else { return self.join().await };
        match self.rng.random_range(0..100) {
            0..=4 => self.leave(member).await,
            5..=14 => self.read(false).await,
            15..=24 => match self.fenced.choose(&mut self.rng).cloned() {
                Some(fenced) if self.instance.is_some() => self.heartbeat(&fenced).await,
                _ => Ok(()),
            },
            25..=49 => match self.fenced.choose(&mut self.rng).cloned() {
                Some(fenced) => self.commit(&fenced).await.map(drop),
                None => Ok(()),
            },
            _ => {
                // Rejoin after a rejected commit: the session expired, or a new coordinator does
                // not know the member.
                if !self.commit(&member).await? {
                    self.leaving = self.member.take();
                }
                Ok(())
            }
        }
    }

    /// Joins as a new member, which replaces the previous one.
    async fn join(&mut self) -> Result<(), ProbeError> {
        let request = JoinGroupRequest::default()
            .with_group_id(self.coordinator.group_id())
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(REBALANCE_MS)
            .with_group_instance_id(self.instance.clone())
            .with_protocol_type(StrBytes::from_static_str("consumer"))
            .with_protocols(vec![
                JoinGroupRequestProtocol::default()
                    .with_name(StrBytes::from_static_str(PROTOCOL))
                    .with_metadata(Bytes::from_static(SUBSCRIPTION)),
            ]);
        let answer = self.coordinator.join(&mut self.brokers, request, JOIN_LIMIT).await?;
        self.coordinator.refused(answer.error_code)?;
        let member = Member { id: answer.member_id, generation: answer.generation_id };
        let assignment = SyncGroupRequestAssignment::default()
            .with_member_id(member.id.clone())
            .with_assignment(Bytes::from_static(ASSIGNMENT));
        let leads = answer.leader == member.id;
        let request = SyncGroupRequest::default()
            .with_group_id(self.coordinator.group_id())
            .with_generation_id(member.generation)
            .with_member_id(member.id.clone())
            .with_group_instance_id(self.instance.clone())
            .with_protocol_type(Some(StrBytes::from_static_str("consumer")))
            .with_protocol_name(Some(StrBytes::from_static_str(PROTOCOL)))
            .with_assignments(if leads { vec![assignment] } else { Vec::new() });
        let error = self.ask(SYNC, &request, JOIN_LIMIT).await?.error_code;
        self.coordinator.refused(error)?;
        self.tell(&MemberValue::Joined {
            group: GROUP.to_owned(),
            member: member.id.to_string(),
            generation: member.generation,
        });
        self.fenced.extend(self.leaving.take());
        self.member = Some(member);
        Ok(())
    }

    async fn leave(&mut self, member: Member) -> Result<(), ProbeError> {
        let leaving = MemberIdentity::default().with_member_id(member.id.clone());
        self.leaving = Some(member);
        self.member = None;
        if self.instance.is_some() {
            // A static member sends no LeaveGroup. Its successor fences it.
            return Ok(());
        }
        let request = LeaveGroupRequest::default()
            .with_group_id(self.coordinator.group_id())
            .with_members(vec![leaving]);
        let error = self.ask(LEAVE, &request, REQUEST_TIMEOUT).await?.error_code;
        self.coordinator.refused(error)
    }

    async fn heartbeat(&mut self, member: &Member) -> Result<(), ProbeError> {
        let request = HeartbeatRequest::default()
            .with_group_id(self.coordinator.group_id())
            .with_generation_id(member.generation)
            .with_member_id(member.id.clone())
            .with_group_instance_id(self.instance.clone());
        let asked_ns = self.journal.now_ns();
        let error = self.ask(HEARTBEAT, &request, REQUEST_TIMEOUT).await?.error_code;
        let (group, member) = (GROUP.to_owned(), member.id.to_string());
        self.tell(&MemberValue::Heartbeat { group, member, asked_ns, error });
        Ok(())
    }

    /// Commits a unique offset. Returns true if the coordinator accepted it.
    async fn commit(&mut self, member: &Member) -> Result<bool, ProbeError> {
        let offset = self.next_offset;
        self.next_offset += 1;
        let request = self
            .coordinator
            .commit(0, offset)
            .with_generation_id_or_member_epoch(member.generation)
            .with_member_id(member.id.clone())
            .with_group_instance_id(self.instance.clone());
        let asked_ns = self.journal.now_ns();
        let answer = self.ask(COMMIT, &request, REQUEST_TIMEOUT).await;
        let error = answer
            .as_ref()
            .ok()
            .and_then(|answer| Some(answer.topics.first()?.partitions.first()?.error_code));
        self.tell(&MemberValue::Committed {
            group: GROUP.to_owned(),
            member: member.id.to_string(),
            generation: member.generation,
            asked_ns,
            key: key(),
            offset,
            error,
        });
        answer.map(|_| error == Some(0))
    }

    async fn read(&mut self, settled: bool) -> Result<(), ProbeError> {
        let request = self.coordinator.committed(vec![0]);
        let answer = self.ask(COMMITTED, &request, REQUEST_TIMEOUT).await?;
        self.coordinator.refused(answer.error_code)?;
        let found = answer.topics.first().and_then(|topic| topic.partitions.first());
        let found = found.ok_or_else(|| omitted(GROUP))?;
        self.coordinator.refused(found.error_code)?;
        let offset = found.committed_offset;
        self.tell(&MemberValue::Read { group: GROUP.to_owned(), key: key(), offset, settled });
        Ok(())
    }

    fn tell(&self, value: &MemberValue) {
        self.journal.observe(MEMBER, json!(value));
    }

    /// Sends a request to the group's coordinator.
    async fn ask<R: Request>(
        &mut self,
        versions: RangeInclusive<i16>,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, ProbeError> {
        self.coordinator.ask(&mut self.brokers, versions, request, limit).await
    }
}

fn key() -> String {
    Key::new(LEDGER, 0).to_string()
}
