//! The mechanism of a metadata barrier: a timestamp in a topic config.
//!
//! Brokers apply the metadata log in order, so a broker that returns time `t` has applied every
//! write that was acknowledged before `t`, whichever client wrote the timestamp.

use kafka_protocol::ResponseError;
use wire::{Connection, WireError, check_code, requests, versions};

use super::configs::topic_overrides;
use super::observe::omitted;

/// A config that accepts any timestamp and has no effect on its empty topic. All writers of a
/// marker must use the same clock.
pub(crate) struct Marker {
    pub(crate) topic: &'static str,
    pub(crate) config: &'static str,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// The broker has applied all writes that were acknowledged before this time.
    AsOf(u64),
    /// The broker's marker is too old. A new one was written, with this result.
    Stale { write_error_code: i16 },
}

impl Marker {
    /// Checks whether the connected broker has reached the time `required`, and writes `now` if
    /// not. Every poll writes, because a delayed write may have restored an older time.
    pub(crate) async fn poll(
        &self,
        connection: &mut Connection,
        required: u64,
        now: u64,
    ) -> Result<Freshness, WireError> {
        let request = requests::describe_topic_configs(self.topic, Some(self.config));
        let mut response = connection.send(versions::DESCRIBE_CONFIGS, &request).await?;
        let result = response.results.pop().ok_or_else(|| omitted(self.topic))?;
        if result.error_code != ResponseError::UnknownTopicOrPartition.code() {
            check_code(self.topic, result.error_code)?;
        }
        let time = topic_overrides([result]).get(self.config).and_then(|value| value.parse().ok());
        if let Some(time) = time.filter(|time| *time >= required) {
            return Ok(Freshness::AsOf(time));
        }
        let request = requests::set_topic_config(self.topic, self.config, Some(&now.to_string()));
        let response = connection.send(versions::INCREMENTAL_ALTER_CONFIGS, &request).await?;
        let result = response.responses.first().ok_or_else(|| omitted(self.topic))?;
        Ok(Freshness::Stale { write_error_code: result.error_code })
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_response::{
        DescribeConfigsResourceResult, DescribeConfigsResult,
    };
    use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
    use kafka_protocol::messages::{
        ApiKey, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsResponse,
    };
    use wire::mock::MockBroker;

    use super::*;

    #[tokio::test]
    async fn marker_is_fresh_only_if_topic_override_reaches_required_time() {
        const STALE: Freshness = Freshness::Stale { write_error_code: 0 };
        // Config source 1 is a topic override, and 5 is the default.
        for (value, source, expected) in
            [("10", 1, Freshness::AsOf(10)), ("9", 1, STALE), ("86400000", 5, STALE)]
        {
            let broker = MockBroker::start(move |request| {
                if request.api == ApiKey::DescribeConfigs {
                    let config = DescribeConfigsResourceResult::default()
                        .with_name("c".into())
                        .with_value(Some(value.into()))
                        .with_config_source(source);
                    let results = vec![DescribeConfigsResult::default().with_configs(vec![config])];
                    return request
                        .reply(&DescribeConfigsResponse::default().with_results(results));
                }
                let write: IncrementalAlterConfigsRequest = request.decode()?;
                assert_eq!(write, requests::set_topic_config("t", "c", Some("12")));
                let results = vec![AlterConfigsResourceResponse::default()];
                request.reply(&IncrementalAlterConfigsResponse::default().with_responses(results))
            });
            let broker = broker.await.unwrap();
            let mut connection = Connection::open(broker.address()).await.unwrap();
            let marker = Marker { topic: "t", config: "c" };
            assert_eq!(marker.poll(&mut connection, 10, 12).await.unwrap(), expected);
        }
    }
}
