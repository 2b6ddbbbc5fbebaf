//! Runs several members in a lane's group, with KIP-848, the classic protocol or both.
//!
//! Members act only in steps, one request at a time. The exceptions are `JoinGroup` and `SyncGroup`,
//! which wait for the other members: such a request stays in flight while the lane continues, and
//! its member sees the response at a later poll.

mod messages;
mod settle;

use std::collections::BTreeMap;
use std::time::Duration;

use history::lane::{
    ConsumerConfig, ConsumerEvent, ConsumerStep, LaneEvent, Member, MemberApi, MemberExchange,
    MemberOutcome, MemberRequest, SubscribedTopic, Subscription, TopicSelection, TopicSizes,
};
use kafka_protocol::ResponseError;
use tokio::time::timeout;
use wire::{Connection, Lease, WireError, check_code, requests};

use self::messages::Message;
use super::brokers::{MARKER_TOPIC, METADATA, Retry};
use super::consumer_member::{Consumer, Response};
use super::consumer_state::InFlight;
use super::lane::Lane;
use super::routes::Role;
use super::transcript::{Mark, inherit};
use crate::clients::protocol::client::send;

const COORDINATOR: Role = Role::GroupCoordinator;
/// How long a poll waits for a `JoinGroup` or `SyncGroup` response.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);
/// Enough for a rejected heartbeat, a request for a member ID, a join and a sync.
const MAX_REQUESTS_PER_POLL: usize = 4;
/// A prefix of the other topics' names, which a regular expression must match in full.
const MISSING_TOPIC: &str = "lane-";

impl Lane {
    /// Returns `None` if the step did not apply.
    pub(super) async fn execute_consumer(&mut self, step: ConsumerStep) -> Option<()> {
        match step {
            ConsumerStep::Start { member, config, subscription } => {
                self.leave_member(member, false, false).await;
                self.start_member(member, config, &subscription);
                self.poll_member(member, false, false).await?;
            }
            ConsumerStep::Poll { member, slow, lost } => {
                self.poll_member(self.consumers.find(member)?, slow, lost).await?;
            }
            ConsumerStep::PollAll => self.poll_members().await?,
            ConsumerStep::Subscribe { member, subscription } => {
                let member = self.consumers.find(member)?;
                self.subscribe_member(member, &subscription);
                self.poll_member(member, true, false).await?;
            }
            ConsumerStep::Commit { member, partition } => {
                self.commit_as_member(self.consumers.find(member)?, partition).await?;
            }
            ConsumerStep::Leave { member, permanent, rejoins } => {
                self.leave_member(self.consumers.find(member)?, permanent, rejoins).await?;
            }
            ConsumerStep::Crash { member } => {
                let member = self.consumers.find(member)?;
                self.reset_member(member).await;
                self.consumers.running.remove(&member);
            }
            ConsumerStep::Evict if self.consumers.is_used => {
                self.evict_stopped().await.ok()?;
            }
            ConsumerStep::Evict => {}
        }
        Some(())
    }

    fn record_consumer(&self, event: ConsumerEvent) {
        self.record(LaneEvent::Consumer(event));
    }

    fn start_member(&mut self, member: u8, config: ConsumerConfig, subscription: &Subscription) {
        let instance = config.is_static.then(|| format!("instance-{member}"));
        self.record_consumer(ConsumerEvent::Started {
            instance: instance.clone(),
            rebalance_timeout_ms: config.rebalance_timeout_ms,
        });
        let id = format!("member-{member}-{}", self.unique());
        self.consumers.running.insert(member, Consumer::new(config, id, instance));
        self.consumers.is_used = true;
        self.used.insert(COORDINATOR);
        self.subscribe_member(member, subscription);
    }

    fn subscribe_member(&mut self, member: u8, subscription: &Subscription) {
        let name = |topic: &SubscribedTopic| match topic {
            SubscribedTopic::Own => self.names.topic.clone(),
            SubscribedTopic::Shared => MARKER_TOPIC.to_owned(),
            SubscribedTopic::Missing => MISSING_TOPIC.to_owned(),
        };
        let Subscription { names, pattern } = subscription;
        let escaped: Vec<_> = pattern.iter().map(|it| name(it).replace('.', r"\.")).collect();
        if let Some(consumer) = self.consumers.running.get_mut(&member) {
            consumer.topics = names.union(pattern).map(name).collect();
            consumer.selection = TopicSelection {
                names: names.iter().map(name).collect(),
                regex: escaped.join("|"),
            };
        }
    }

    /// Applies `change` to a member, and records its partitions if they change.
    fn update_member<T>(
        &mut self,
        member: u8,
        change: impl FnOnce(&mut Consumer, &TopicSizes) -> T,
    ) -> Option<T> {
        let consumer = self.consumers.running.get_mut(&member)?;
        let (id, before) = (consumer.id.clone(), consumer.owned.clone());
        let result = change(consumer, &self.consumers.sizes);
        if consumer.owned != before {
            let partitions = consumer.owned.clone();
            self.record_consumer(ConsumerEvent::Owns { id, partitions });
        }
        Some(result)
    }

    /// Polls each member three times: to learn of a revocation, to complete it, and to receive the
    /// partitions that others have released.
    async fn poll_members(&mut self) -> Option<()> {
        for member in self.consumers.numbers().repeat(3) {
            if self.consumers.running.contains_key(&member) {
                self.poll_member(member, false, false).await?;
            }
        }
        Some(())
    }

    /// Returns `None` if the coordinator is unavailable.
    async fn poll_member(&mut self, member: u8, is_slow: bool, is_lost: bool) -> Option<()> {
        let mut retry = Retry::within(self.retry_timeout());
        let was_unavailable = self.unavailable.remove(&COORDINATOR);
        for _ in 0..MAX_REQUESTS_PER_POLL {
            let mark = Mark::now();
            while self.advance_member(member, is_slow, is_lost).await.is_none() {
                if was_unavailable || !retry.again().await {
                    self.unavailable.insert(COORDINATOR);
                    return None;
                }
                mark.rewind();
            }
            let consumer = self.consumers.running.get(&member);
            let is_joining = consumer.is_some_and(|it| it.is_classic() && !it.is_stable());
            if is_slow || is_lost || !is_joining || self.consumers.in_flight.contains_key(&member) {
                break;
            }
        }
        Some(())
    }

    /// Sends one request, or waits for the one in flight. Returns `None` after a transient failure.
    async fn advance_member(&mut self, member: u8, is_slow: bool, is_lost: bool) -> Option<()> {
        let mut call = if let Some(call) = self.consumers.in_flight.remove(&member) {
            call
        } else {
            let (mut connection, route) = self.routes.connect(COORDINATOR).await.ok()?;
            if self.consumers.running.get(&member)?.is_classic() {
                let result = self.refresh_sizes(&mut connection).await;
                result.inspect_err(|_| self.routes.invalidate(COORDINATOR)).ok()?;
            }
            let group = self.names.group();
            let message = self.update_member(member, |it, sizes| Message {
                group,
                request: it.request(is_slow, sizes),
                config: it.config.clone(),
                assignments: it.assignments.clone(),
            })?;
            self.start_exchange(connection, route.broker, message)
        };
        let api = call.exchange.request.api;
        let awaits_others = matches!(api, MemberApi::JoinGroup | MemberApi::SyncGroup);
        let result = if !awaits_others || self.compared.is_some() {
            call.task.await
        } else if let Ok(result) = timeout(POLL_TIMEOUT, &mut call.task).await {
            result
        } else {
            self.consumers.in_flight.insert(member, call);
            return Some(());
        };
        let response = result.unwrap_or(Response::NONE);
        self.finish_exchange(call.exchange, &response);
        if response.outcome == MemberOutcome::NoResponse {
            self.consumers.timed_out.insert(member);
        }
        let is_transient = response.is_transient();
        let seen = if is_lost { Response::NONE } else { response };
        if !self.update_member(member, |it, sizes| it.handle(seen, sizes))? {
            self.reset_member(member).await;
            self.consumers.running.remove(&member);
        }
        (!is_transient).then_some(())
    }

    fn start_exchange(
        &self,
        mut connection: Lease<'static>,
        broker: i32,
        message: Message,
    ) -> InFlight {
        let (request, sent_ns) = (message.request.clone(), self.brokers.journal.now_ns());
        // Other members can see this data before the exchange is recorded.
        match (request.api, &request.subscription) {
            (MemberApi::JoinGroup, Some(subscription)) if !request.id.is_empty() => {
                let (id, topics) = (request.id.clone(), subscription.names.clone());
                self.record_consumer(ConsumerEvent::Subscribes { id, topics });
            }
            (MemberApi::SyncGroup, _) if !message.assignments.is_empty() => {
                let (generation, assignments) = (request.epoch, message.assignments.clone());
                self.record_consumer(ConsumerEvent::Assigns { generation, assignments });
            }
            _ => {}
        }
        InFlight {
            exchange: MemberExchange {
                request,
                outcome: MemberOutcome::NoResponse,
                broker,
                sent_ns,
            },
            task: tokio::spawn(inherit(async move { message.exchange(&mut connection).await })),
        }
    }

    fn finish_exchange(&mut self, mut exchange: MemberExchange, response: &Response) {
        exchange.outcome = response.outcome.clone();
        if response.is_transient() {
            self.routes.invalidate(COORDINATOR);
        }
        if !matches!(response.outcome, MemberOutcome::Ok { .. }) {
            self.consumers.last_failure = Some((exchange.request.api, response.outcome.clone()));
        }
        self.record_consumer(ConsumerEvent::Exchange(Box::new(exchange)));
        if let Some((_, subscribers)) = response.joined.as_ref().filter(|it| !it.1.is_empty()) {
            let topics = subscribers.iter().map(|(id, it)| (id.clone(), it.0.clone()));
            self.record_consumer(ConsumerEvent::Subscribers(topics.collect()));
        }
    }

    /// Makes a member abandon its partitions and its request in flight.
    async fn reset_member(&mut self, member: u8) {
        if let Some(call) = self.consumers.in_flight.remove(&member) {
            call.task.abort();
            let response = call.task.await.unwrap_or(Response::NONE);
            self.finish_exchange(call.exchange, &response);
        }
        self.update_member(member, |it, _| it.reset());
    }

    async fn leave_member(&mut self, member: u8, is_permanent: bool, rejoins: bool) -> Option<()> {
        let request = self.consumers.running.get(&member)?.leave_request(is_permanent);
        self.reset_member(member).await;
        if !rejoins {
            self.consumers.running.remove(&member);
        }
        self.send_leave(request?).await
    }

    /// Sends the request once, as a closing consumer does.
    async fn send_leave(&mut self, request: MemberRequest) -> Option<()> {
        let (connection, route) = self.routes.connect(COORDINATOR).await.ok()?;
        let (group, config) = (self.names.group(), ConsumerConfig::default());
        let message = Message { group, request, config, assignments: BTreeMap::new() };
        let call = self.start_exchange(connection, route.broker, message);
        let response = call.task.await.unwrap_or(Response::NONE);
        self.finish_exchange(call.exchange, &response);
        Some(())
    }

    async fn commit_as_member(&mut self, member: u8, partition: u8) -> Option<()> {
        self.partition(0).await?;
        let (consumer, id) =
            (self.consumers.running.get(&member)?, self.routes.topic_id.to_string());
        let own = consumer.owned.iter().filter(|(topic, index)| {
            (*topic == id || *topic == self.names.topic) && *index < self.topic.partitions
        });
        let partition = u8::try_from(own.cycle().nth(partition.into())?.1).ok()?;
        self.member =
            Some(Member { id: consumer.id.clone(), generation: consumer.epoch, is_static: false });
        let result = self.commit(partition, false, 0).await;
        self.member = None;
        result.map(drop)
    }

    /// Reads the coordinator's metadata, so that no leader assigns a partition that it lacks.
    async fn refresh_sizes(&mut self, connection: &mut Connection) -> Result<(), WireError> {
        let request = requests::metadata(&[self.names.topic.as_str(), MARKER_TOPIC]);
        let mut sizes = TopicSizes::new();
        for topic in send(connection, METADATA, &request).await?.topics {
            if topic.error_code != ResponseError::UnknownTopicOrPartition.code() {
                check_code("Metadata", topic.error_code)?;
                let count = topic.partitions.len().try_into().unwrap_or(i32::MAX);
                let name = topic.name.unwrap_or_default().0.to_string();
                sizes.insert(name, (topic.topic_id.to_string(), count));
            }
        }
        if sizes != self.consumers.sizes {
            self.record_consumer(ConsumerEvent::Topics(sizes.clone()));
            self.consumers.sizes = sizes;
        }
        Ok(())
    }

    /// Records the group's members. It must follow an `OffsetFetch` with `require_stable` on the same
    /// connection, which waits until a new coordinator's high watermark covers what it has loaded.
    pub(super) async fn describe_consumers(
        &self,
        connection: &mut Connection,
    ) -> Result<(), WireError> {
        if self.consumers.is_used {
            let group = messages::describe(connection, self.names.group()).await?;
            self.record_consumer(ConsumerEvent::Described(group));
        }
        Ok(())
    }
}
