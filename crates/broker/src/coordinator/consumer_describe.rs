//! ConsumerGroupDescribe.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, TopicName,
};

use super::consumer::group::ConsumerGroup;
use super::consumer::member::{Partitions, by_topic};
use super::{Coordinator, text};

/// The member type of a member that uses the consumer protocol (KIP-1099).
const CONSUMER_MEMBER: i8 = 1;

impl Coordinator {
    /// Describes consumer groups. For a classic group, the error makes clients use DescribeGroups.
    pub(crate) async fn consumer_group_describe(
        &self,
        request: &ConsumerGroupDescribeRequest,
    ) -> ConsumerGroupDescribeResponse {
        let mut groups = Vec::with_capacity(request.group_ids.len());
        for id in &request.group_ids {
            let name = id.as_str();
            let found = self.once_committed(name, |_, shard| {
                shard.consumer_groups.get(name).map(|group| self.describe_consumer_group(group))
            });
            let group = match found.await {
                Ok(Some(group)) => group,
                Ok(None) => DescribedGroup::default()
                    .with_error_code(ResponseError::GroupIdNotFound.code())
                    .with_error_message(Some(text(format!("{name} is not a consumer group")))),
                Err(error) => DescribedGroup::default().with_error_code(error.code()),
            };
            groups.push(group.with_group_id(id.clone()));
        }
        ConsumerGroupDescribeResponse::default().with_groups(groups)
    }

    fn describe_consumer_group(&self, group: &ConsumerGroup) -> DescribedGroup {
        let members = group.members.iter().map(|(id, member)| {
            let metadata = member.metadata.clone();
            let topics = metadata.topics.into_iter().map(|name| TopicName(text(name)));
            let regex = metadata.pattern.map_or_default(|pattern| pattern.source);
            // A member has a partition until it confirms the revocation.
            let held = &member.current.assigned | &member.current.revoking;
            Member::default()
                .with_member_id(text(id.clone()))
                .with_instance_id(metadata.instance_id.map(text))
                .with_rack_id(metadata.rack_id.map(text))
                .with_member_epoch(member.current.epoch)
                .with_client_id(text(metadata.client_id))
                .with_client_host(text(metadata.client_host))
                .with_subscribed_topic_names(topics.collect())
                .with_subscribed_topic_regex(Some(text(regex)))
                .with_assignment(self.describe_assignment(&held))
                .with_target_assignment(self.describe_assignment(&member.target))
                .with_member_type(CONSUMER_MEMBER)
        });
        DescribedGroup::default()
            .with_group_state(text(group.state()))
            .with_group_epoch(group.epoch)
            .with_assignment_epoch(group.assignment_epoch)
            .with_assignor_name(text(group.assignor(&self.consumer_settings.assignors)))
            .with_members(members.collect())
    }

    /// Omits deleted topics.
    fn describe_assignment(&self, partitions: &Partitions) -> Assignment {
        let topics = by_topic(partitions).into_iter().filter_map(|(id, indexes)| {
            let name = TopicName(text(self.store.topic_name(id)?));
            let topic = TopicPartitions::default().with_topic_id(id.0).with_topic_name(name);
            Some(topic.with_partitions(indexes))
        });
        Assignment::default().with_topic_partitions(topics.collect())
    }
}
