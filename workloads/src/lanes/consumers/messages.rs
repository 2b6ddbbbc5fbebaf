//! Encodes the requests of group members, and decodes the responses.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use history::lane::{
    CLASSIC_SESSION_TIMEOUT_MS, ConsumerConfig, DescribedGroup, DescribedMember, GroupProtocol,
    MemberApi, MemberOutcome, MemberRequest, TopicPartitions, TopicSelection,
};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment,
    ConsumerProtocolSubscription, GroupId, consumer_group_describe_response,
    consumer_group_heartbeat_request, consumer_protocol_assignment, consumer_protocol_subscription,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use wire::requests::{self, JoinOptions, topic_name};
use wire::{Connection, WireError, check_code, error_name, versions};

use crate::lanes::consumer_member::{Response, Subscribers};
use crate::lanes::transcript::{send, send_within};
use crate::lanes::writes::first;

const PROTOCOL_TYPE: &str = "consumer";
/// The version of the embedded subscriptions and assignments.
const EMBEDDED_VERSION: i16 = 3;
/// Timeout for `JoinGroup` and `SyncGroup`, which wait for the other members.
const REBALANCE_REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The session timeout in a request for a member ID. An ID whose response is lost blocks rebalances
/// for that long, and no query lists it.
const PENDING_SESSION_TIMEOUT_MS: i32 = 6_000;

/// Everything that determines the bytes of a member's request.
pub(super) struct Message {
    pub(super) group: GroupId,
    pub(super) request: MemberRequest,
    pub(super) config: ConsumerConfig,
    pub(super) assignments: BTreeMap<String, TopicPartitions>,
}

impl Message {
    pub(super) async fn exchange(&self, connection: &mut Connection) -> Response {
        let result = match self.request.api {
            MemberApi::ConsumerGroupHeartbeat => self.consumer_heartbeat(connection).await,
            MemberApi::JoinGroup => self.join(connection).await,
            MemberApi::SyncGroup => self.sync(connection).await,
            MemberApi::Heartbeat => {
                let request = requests::heartbeat(&self.group, &self.identity());
                let result = send(connection, versions::HEARTBEAT, &request).await;
                result.map(|it| response(it.error_code, self.request.epoch, None))
            }
            MemberApi::LeaveGroup => {
                let request = requests::leave_group(&self.group, vec![self.identity()]);
                send(connection, versions::LEAVE_GROUP, &request).await.map(|it| {
                    let own = it.members.first().filter(|_| it.error_code == 0);
                    response(
                        own.map_or(it.error_code, |it| it.error_code),
                        self.request.epoch,
                        None,
                    )
                })
            }
        };
        result.unwrap_or_else(|error| {
            tracing::debug!(group = self.group.as_str(), "{error}");
            if matches!(error, WireError::Unsupported { .. }) {
                response(ResponseError::UnsupportedVersion.code(), 0, None)
            } else {
                Response::NONE
            }
        })
    }

    fn identity(&self) -> requests::Member {
        requests::Member {
            id: self.request.id.clone().into(),
            instance: self.request.instance.clone().map(Into::into),
            generation: self.request.epoch,
        }
    }

    fn classic_assignor(&self) -> &'static str {
        if self.config.protocol == GroupProtocol::Cooperative { "cooperative" } else { "eager" }
    }

    async fn consumer_heartbeat(&self, connection: &mut Connection) -> Result<Response, WireError> {
        let (own, subscription) = (self.identity(), self.request.subscription.as_ref());
        let owned = self.request.owned.as_ref().map(|owned| {
            by_topic(owned, |id, indexes| {
                consumer_group_heartbeat_request::TopicPartitions::default()
                    .with_topic_id(id.parse().unwrap_or_default())
                    .with_partitions(indexes)
            })
        });
        let names = subscription.map(|it| it.names.iter().map(|name| topic_name(name)).collect());
        let mut request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(own.id)
            .with_instance_id(own.instance)
            .with_member_epoch(own.generation)
            .with_subscribed_topic_names(names)
            .with_subscribed_topic_regex(subscription.map(|it| it.regex.clone().into()))
            .with_topic_partitions(owned);
        if subscription.is_some() && self.request.owned.is_some() {
            request.rebalance_timeout_ms = self.config.rebalance_timeout_ms;
            request.server_assignor = self.config.assignor.clone().map(Into::into);
        }
        // Version 1 has regular expressions and client-generated member IDs.
        let reply = send(connection, 1..=1, &request).await?;
        let assignment = reply.assignment.map(|assignment| {
            flatten(&assignment.topic_partitions, |it| (it.topic_id.to_string(), &it.partitions))
        });
        Ok(response(reply.error_code, reply.member_epoch, assignment))
    }

    async fn join(&self, connection: &mut Connection) -> Result<Response, WireError> {
        let MemberRequest { id, instance, epoch, subscription, owned, .. } = self.request.clone();
        let subscription = ConsumerProtocolSubscription::default()
            .with_topics(subscription.into_iter().flat_map(|it| it.names).map(Into::into).collect())
            .with_generation_id(epoch)
            .with_owned_partitions(by_topic(&owned.unwrap_or_default(), |name, indexes| {
                consumer_protocol_subscription::TopicPartition::default()
                    .with_topic(topic_name(name))
                    .with_partitions(indexes)
            }));
        let needs_id = id.is_empty() && instance.is_none();
        let session_timeout_ms =
            if needs_id { PENDING_SESSION_TIMEOUT_MS } else { CLASSIC_SESSION_TIMEOUT_MS };
        let options = JoinOptions {
            protocol_type: PROTOCOL_TYPE,
            session_timeout_ms,
            rebalance_timeout_ms: self.config.rebalance_timeout_ms,
        };
        let protocols = [(self.classic_assignor(), encode(&subscription)?)];
        let request = requests::join_group(&self.group, &self.identity(), options, &protocols);
        let reply =
            send_within(REBALANCE_REQUEST_TIMEOUT, connection, versions::JOIN_GROUP, &request)
                .await?;
        let mut subscribers = Subscribers::new();
        for member in reply.members {
            let found: ConsumerProtocolSubscription = decode(&member.metadata)?;
            let names = found.topics.iter().map(ToString::to_string).collect();
            let owned =
                flatten(&found.owned_partitions, |it| (it.topic.0.to_string(), &it.partitions));
            subscribers.insert(member.member_id.to_string(), (names, owned));
        }
        let joined = Some((reply.member_id.to_string(), subscribers));
        Ok(Response { joined, ..response(reply.error_code, reply.generation_id, None) })
    }

    async fn sync(&self, connection: &mut Connection) -> Result<Response, WireError> {
        let mut encoded = BTreeMap::new();
        for (id, partitions) in &self.assignments {
            let topics = by_topic(partitions, |name, indexes| {
                consumer_protocol_assignment::TopicPartition::default()
                    .with_topic(topic_name(name))
                    .with_partitions(indexes)
            });
            let assignment = ConsumerProtocolAssignment::default().with_assigned_partitions(topics);
            encoded.insert(StrBytes::from(id.clone()), encode(&assignment)?);
        }
        let (own, assignor) = (self.identity(), self.classic_assignor());
        let request = requests::sync_group(&self.group, &own, PROTOCOL_TYPE, assignor, &encoded);
        let reply =
            send_within(REBALANCE_REQUEST_TIMEOUT, connection, versions::SYNC_GROUP, &request)
                .await?;
        let found: ConsumerProtocolAssignment = decode(&reply.assignment)?;
        let assigned =
            flatten(&found.assigned_partitions, |it| (it.topic.0.to_string(), &it.partitions));
        Ok(response(reply.error_code, own.generation, Some(assigned)))
    }
}

/// Returns `None` unless `group` is a consumer group.
pub(super) async fn describe(
    connection: &mut Connection,
    group: GroupId,
) -> Result<Option<DescribedGroup>, WireError> {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group]);
    // Version 1 has the member type.
    let reply = match send(connection, 1..=1, &request).await {
        Err(WireError::Unsupported { .. }) => return Ok(None),
        result => result?,
    };
    let group = first(&reply.groups)?;
    if let Some(ResponseError::GroupIdNotFound | ResponseError::UnsupportedVersion) =
        ResponseError::try_from_code(group.error_code)
    {
        return Ok(None);
    }
    check_code("ConsumerGroupDescribe", group.error_code)?;
    let partitions = |assignment: &consumer_group_describe_response::Assignment| {
        flatten(&assignment.topic_partitions, |it| (it.topic_id.to_string(), &it.partitions))
    };
    let members = group.members.iter().map(|it| {
        let member = DescribedMember {
            instance: it.instance_id.as_deref().map(str::to_owned),
            is_classic: it.member_type == 0,
            epoch: it.member_epoch,
            subscription: TopicSelection {
                names: it.subscribed_topic_names.iter().map(|name| name.0.to_string()).collect(),
                regex: it.subscribed_topic_regex.as_deref().unwrap_or_default().to_owned(),
            },
            assignment: partitions(&it.assignment),
            target: partitions(&it.target_assignment),
        };
        (it.member_id.to_string(), member)
    });
    let (epoch, assignment_epoch) = (group.group_epoch, group.assignment_epoch);
    Ok(Some(DescribedGroup { epoch, assignment_epoch, members: members.collect() }))
}

fn response(code: i16, epoch: i32, assignment: Option<TopicPartitions>) -> Response {
    let outcome = ResponseError::try_from_code(code)
        .map_or(MemberOutcome::Ok { epoch, assignment }, |it| MemberOutcome::Error(error_name(it)));
    Response { outcome, joined: None }
}

fn by_topic<T>(partitions: &TopicPartitions, entry: impl Fn(&str, Vec<i32>) -> T) -> Vec<T> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions {
        topics.entry(topic).or_default().push(*index);
    }
    topics.into_iter().map(|(topic, indexes)| entry(topic, indexes)).collect()
}

fn flatten<T>(topics: &[T], fields: impl Fn(&T) -> (String, &Vec<i32>)) -> TopicPartitions {
    let topics = topics.iter().map(fields);
    topics.flat_map(|(topic, indexes)| indexes.iter().map(move |it| (topic.clone(), *it))).collect()
}

fn encode(message: &impl Encodable) -> Result<Vec<u8>, WireError> {
    let mut bytes = EMBEDDED_VERSION.to_be_bytes().to_vec();
    let result = message.encode(&mut bytes, EMBEDDED_VERSION);
    result.map(|()| bytes).map_err(|error| WireError::rejected("the consumer protocol", &error))
}

/// Decodes an embedded message, which is empty in an error response.
fn decode<T: Decodable + Default>(bytes: &Bytes) -> Result<T, WireError> {
    let Some(version) = bytes.first_chunk() else { return Ok(T::default()) };
    T::decode(&mut bytes.slice(2..), i16::from_be_bytes(*version))
        .map_err(|error| WireError::rejected("the consumer protocol", &error))
}
