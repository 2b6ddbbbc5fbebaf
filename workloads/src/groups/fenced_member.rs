//! Checks group fencing. Members replace each other, and replaced members keep committing. Those
//! commits must not change the group's offsets.

use std::sync::Arc;
use std::time::{Duration, Instant};

use history::internal::ObserverEvent;
use history::observation::Check;
use history::{Key, MemberValue};
use kafka_protocol::protocol::StrBytes;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;
use wire::requests::{JoinOptions, Member};
use wire::{Coordinator, Router, WireError, requests, versions};

use super::offsets::ledger_commit;
use crate::context::Context;
use crate::journal::Journal;
use crate::log::topics::LEDGER;
use crate::protocol::client::{REQUEST_TIMEOUT, new_router};
use crate::protocol::observe::{CheckLog, Wait, omitted};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

const GROUP: &str = "highwater-fenced";
const PROTOCOL: &str = "range";

/// An empty consumer protocol subscription: version 0, no topics, null user data.
const SUBSCRIPTION: &[u8] = &[0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];
/// An empty assignment, which has the same encoding.
const ASSIGNMENT: &[u8] = SUBSCRIPTION;
const JOIN_OPTIONS: JoinOptions = JoinOptions {
    protocol_type: "consumer",
    session_timeout_ms: 30_000,
    rebalance_timeout_ms: 1_000,
};
/// `JoinGroup` and `SyncGroup` timeout. Allows for `group.initial.rebalance.delay.ms`.
const JOIN_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_PAUSE_MS: u64 = 120;

/// The `group.instance.id` with which a static member replaces its predecessor (KIP-345).
const INSTANCE: &str = "highwater-instance";

/// The client that acts as each successive member of the group.
pub(crate) struct FencedMember {
    journal: Arc<Journal>,
    router: Router,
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
            router: new_router(&context.bootstrap, &[], rng),
            rng: stream(seed, "fenced member"),
            coordinator: Coordinator::new(GROUP.to_owned()),
            member: None,
            fenced: Vec::new(),
            leaving: None,
            next_offset: 1,
            instance: is_static.then(|| StrBytes::from_static_str(INSTANCE)),
        }
    }

    /// Joins, commits and reads until `duration` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        while started.elapsed() < duration && !stop.is_stopped() {
            if let Err(error) = self.step().await {
                tracing::debug!("fenced member: {error}");
                self.coordinator.invalidate();
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MAX_PAUSE_MS))).await;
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
            self.coordinator.invalidate();
        }
    }

    async fn step(&mut self) -> Result<(), WireError> {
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
    async fn join(&mut self) -> Result<(), WireError> {
        let member = Member { instance: self.instance.clone(), ..Member::unjoined() };
        let request = requests::join_group(
            self.coordinator.group(),
            &member,
            JOIN_OPTIONS,
            &[(PROTOCOL, SUBSCRIPTION)],
        );
        let response = self.coordinator.join(&mut self.router, request, JOIN_TIMEOUT).await?;
        self.coordinator.check_code(response.error_code)?;
        let member =
            Member { id: response.member_id, generation: response.generation_id, ..member };
        let assignment = (response.leader == member.id).then_some((&member.id, ASSIGNMENT));
        let request = requests::sync_group(
            self.coordinator.group(),
            &member,
            JOIN_OPTIONS.protocol_type,
            PROTOCOL,
            assignment,
        );
        let error = self
            .coordinator
            .send(&mut self.router, versions::SYNC_GROUP, &request, JOIN_TIMEOUT)
            .await?
            .error_code;
        self.coordinator.check_code(error)?;
        self.record(&MemberValue::Joined {
            group: GROUP.to_owned(),
            member: member.id.to_string(),
            generation: member.generation,
        });
        self.fenced.extend(self.leaving.take());
        self.member = Some(member);
        Ok(())
    }

    async fn leave(&mut self, member: Member) -> Result<(), WireError> {
        self.leaving = Some(member.clone());
        self.member = None;
        if self.instance.is_some() {
            // A static member sends no LeaveGroup. Its successor fences it.
            return Ok(());
        }
        let request = requests::leave_group(self.coordinator.group(), vec![member]);
        let error = self
            .coordinator
            .send(&mut self.router, versions::LEAVE_GROUP, &request, REQUEST_TIMEOUT)
            .await?
            .error_code;
        self.coordinator.check_code(error)
    }

    async fn heartbeat(&mut self, member: &Member) -> Result<(), WireError> {
        let request = requests::heartbeat(self.coordinator.group(), member);
        let asked_ns = self.journal.now_ns();
        let error = self
            .coordinator
            .send(&mut self.router, versions::HEARTBEAT, &request, REQUEST_TIMEOUT)
            .await?
            .error_code;
        let (group, member) = (GROUP.to_owned(), member.id.to_string());
        self.record(&MemberValue::Heartbeat { group, member, asked_ns, error });
        Ok(())
    }

    /// Commits a unique offset. Returns true if the coordinator accepted it.
    async fn commit(&mut self, member: &Member) -> Result<bool, WireError> {
        let offset = self.next_offset;
        self.next_offset += 1;
        let request =
            requests::offset_commit(self.coordinator.group(), member, &[ledger_commit(0, offset)]);
        let asked_ns = self.journal.now_ns();
        let response = self
            .coordinator
            .send(&mut self.router, versions::OFFSET_COMMIT, &request, REQUEST_TIMEOUT)
            .await;
        let error = response
            .as_ref()
            .ok()
            .and_then(|response| Some(response.topics.first()?.partitions.first()?.error_code));
        self.record(&MemberValue::Committed {
            group: GROUP.to_owned(),
            member: member.id.to_string(),
            generation: member.generation,
            asked_ns,
            key: partition_name(),
            offset,
            error,
        });
        response.map(|_| error == Some(0))
    }

    async fn read(&mut self, settled: bool) -> Result<(), WireError> {
        let request = requests::offset_fetch(self.coordinator.group(), Some((LEDGER, &[0])));
        let response = self
            .coordinator
            .send(&mut self.router, versions::OFFSET_FETCH, &request, REQUEST_TIMEOUT)
            .await?;
        self.coordinator.check_code(response.error_code)?;
        let found = response.topics.first().and_then(|topic| topic.partitions.first());
        let found = found.ok_or_else(|| omitted(GROUP))?;
        self.coordinator.check_code(found.error_code)?;
        let offset = found.committed_offset;
        self.record(&MemberValue::Read {
            group: GROUP.to_owned(),
            key: partition_name(),
            offset,
            settled,
        });
        Ok(())
    }

    fn record(&self, value: &MemberValue) {
        self.journal.observe(ObserverEvent::Member(value.clone()));
    }
}

fn partition_name() -> String {
    Key::new(LEDGER, 0).to_string()
}
