//! Recognizes the responses to periodic requests in which an authorizer denied everything, and
//! chooses their backoff. A response that served anything is not a denial.

use kafka_protocol::ResponseError::{
    self, ClusterAuthorizationFailed, GroupAuthorizationFailed, TopicAuthorizationFailed,
};
use kafka_protocol::messages::{
    DescribeConfigsResponse, DescribeQuorumResponse, DescribeTopicPartitionsResponse,
    FetchResponse, ListOffsetsResponse, MetadataResponse,
};

use crate::backoff::Backoff;

fn are_denials(codes: impl IntoIterator<Item = i16>) -> bool {
    let mut errors = codes.into_iter().map(ResponseError::try_from_code).peekable();
    errors.peek().is_some()
        && errors.all(|error| {
            matches!(
                error,
                Some(
                    TopicAuthorizationFailed
                        | GroupAuthorizationFailed
                        | ClusterAuthorizationFailed
                )
            )
        })
}

pub(crate) fn metadata(response: &MetadataResponse) -> Option<Backoff> {
    are_denials(response.topics.iter().map(|topic| topic.error_code)).then_some(Backoff::SHORT)
}

pub(crate) fn describe_topic_partitions(
    response: &DescribeTopicPartitionsResponse,
) -> Option<Backoff> {
    are_denials(response.topics.iter().map(|topic| topic.error_code)).then_some(Backoff::SHORT)
}

pub(crate) fn fetch(response: &FetchResponse) -> Option<Backoff> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    are_denials(partitions.map(|partition| partition.error_code)).then_some(Backoff::SHORT)
}

pub(crate) fn list_offsets(response: &ListOffsetsResponse) -> Option<Backoff> {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    are_denials(partitions.map(|partition| partition.error_code)).then_some(Backoff::SHORT)
}

pub(crate) fn describe_configs(response: &DescribeConfigsResponse) -> Option<Backoff> {
    let codes = response.results.iter().map(|result| result.error_code);
    are_denials(codes).then_some(Backoff::seconds(5, 600))
}

/// Kafka's controller logs each denial as an error, with a stack trace.
pub(crate) fn describe_quorum(response: &DescribeQuorumResponse) -> Option<Backoff> {
    are_denials([response.error_code]).then_some(Backoff::seconds(3_600, 86_400))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_a_denial_only_if_every_entry_is_denied() {
        let denied = TopicAuthorizationFailed.code();
        let codes: [&[i16]; 4] = [&[denied, denied], &[denied, 0], &[3], &[]];
        assert_eq!(codes.map(|codes| are_denials(codes.to_vec())), [true, false, false, false]);
    }
}
