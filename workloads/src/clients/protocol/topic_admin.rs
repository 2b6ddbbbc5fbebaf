//! Admin requests about topics, sent to any broker.

use kafka_protocol::ResponseError;
use wire::{Router, WireError, requests, versions};

use super::observe::omitted;

/// The `timeout_ms` of admin requests, shorter than the client's own timeout.
pub(crate) const TIMEOUT_MS: i32 = 1_500;

/// Creates a topic with one partition unless it exists. Returns the error code.
pub(crate) async fn create_topic(
    router: &mut Router,
    name: &str,
    configs: &[(&'static str, String)],
) -> Result<i16, WireError> {
    let topic = requests::new_topic(name, 1, -1).with_configs(requests::topic_configs(configs));
    let request = requests::create_topics(vec![topic], TIMEOUT_MS);
    let response = router.send_to_any(versions::CREATE_TOPICS, &request).await?;
    let code = response.topics.first().ok_or_else(|| omitted(name))?.error_code;
    Ok(if code == ResponseError::TopicAlreadyExists.code() { 0 } else { code })
}
