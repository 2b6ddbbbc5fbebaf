//! Tries the metadata barrier and the surveys.
//!
//! Lanes cannot run with a barrier or a survey that does not work, so they do without it whatever the
//! cause. A broker that responds without an error, but does not report a config, merely lacks that.

use std::sync::Arc;

use wire::{WireError, requests, versions};

use super::responses::setback;
use super::{BASICS, Failures, TIMEOUT, note};
use crate::lanes::brokers::{Brokers, CREATE_TOPICS, MARKER_TOPIC, Retry};
use crate::lanes::survey::snapshot;
use crate::lanes::transcript::{send, transcribe};
use crate::shared::lane_support::{BARRIER_CONFIGS, LaneFeature, LaneSupport};
use crate::shared::setback::Setback;

/// Each config that a broker accepts but does not report costs a whole wait.
const MAX_BARRIER_CONFIGS: usize = 2;

/// Updates the support of `brokers`. Fails if no lane can run.
pub(super) async fn try_all(brokers: &mut Brokers, failures: &mut Failures) -> Result<(), String> {
    create_marker_topic(brokers).await.map_err(|it| note(failures, BASICS, &it))?;
    let barrier =
        try_barrier(brokers).await.map_err(|it| note(failures, LaneSupport::BARRIER, &it));
    // A lane could then return to a deposed leader, and take its old state for a loss.
    if let (Err(reason), 2..) = (&barrier, brokers.ids().len()) {
        return Err(format!("several brokers need a metadata barrier, but {reason}"));
    }
    Arc::make_mut(&mut brokers.support).barrier = barrier;
    let Err(error) = persist(|| try_surveys(brokers)).await else { return Ok(()) };
    let feature = LaneFeature::TopicConfigs;
    let reason = note(failures, feature.name(), &classify(brokers, &error, None).await);
    Arc::make_mut(&mut brokers.support).lacking.insert(feature, reason);
    persist(|| try_surveys(brokers)).await.map_err(|error| {
        let is_refusal = matches!(error, WireError::Unsupported { .. });
        note(failures, BASICS, &Setback::new(is_refusal, error.to_string()))
    })
}

/// Asks the brokers in turn, because only the controller may accept the request, as with `ZooKeeper`.
async fn create_marker_topic(brokers: &Brokers) -> Result<(), Setback> {
    let (request, mut retry, mut turn) = (brokers.marker_creation(), Retry::within(TIMEOUT), 0);
    loop {
        let responses = transcribe(async {
            send(&mut *brokers.connect(brokers.nth(turn)).await?, CREATE_TOPICS, &request).await
        });
        let responses = responses.await;
        let (setback, is_curable) = match setback(&responses, None) {
            Some(found) => found,
            None if responses.is_empty() => (Setback::Failed("no broker responded".into()), true),
            None => return Ok(()),
        };
        turn += 1;
        if turn >= brokers.ids().len() && !(is_curable && retry.again().await) {
            return Err(setback);
        }
    }
}

/// Returns a config with which every broker passes the barrier.
async fn try_barrier(brokers: &Brokers) -> Result<&'static str, Setback> {
    let described = persist(|| described_configs(brokers)).await.unwrap_or_default();
    let mut configs = BARRIER_CONFIGS;
    configs.sort_by_key(|config| !described.iter().any(|it| it == config));
    let mut setbacks = Vec::new();
    for config in configs.into_iter().take(MAX_BARRIER_CONFIGS) {
        match persist(|| pass_barrier(brokers, config)).await {
            Ok(()) => return Ok(config),
            Err(error) => setbacks.push(classify(brokers, &error, Some(config)).await),
        }
    }
    Err(setbacks.swap_remove(0))
}

async fn pass_barrier(brokers: &Brokers, config: &'static str) -> Result<(), WireError> {
    for id in brokers.ids() {
        let mut connection = brokers.connect(id).await?;
        brokers.await_marker(config, &mut connection, brokers.now_us()).await?;
    }
    Ok(())
}

/// Returns the names of the configs that a broker reports for the barrier's topic.
async fn described_configs(brokers: &Brokers) -> Result<Vec<String>, WireError> {
    let mut connection = brokers.connect(brokers.nth(0)).await?;
    let (request, mut retry) =
        (requests::describe_topic_configs(MARKER_TOPIC, None), Retry::within(TIMEOUT));
    loop {
        let results = send(&mut connection, versions::DESCRIBE_CONFIGS, &request).await?.results;
        let unknown = kafka_protocol::ResponseError::UnknownTopicOrPartition.code();
        if results.iter().all(|it| it.error_code != unknown) || !retry.again().await {
            let configs = results.iter().flat_map(|it| &it.configs);
            return Ok(configs.map(|it| it.name.to_string()).collect());
        }
    }
}

async fn try_surveys(brokers: &Brokers) -> Result<(), WireError> {
    for id in brokers.ids() {
        snapshot(brokers, id, &[MARKER_TOPIC], brokers.now_us()).await?;
    }
    Ok(())
}

/// Repeats `requests` while they time out.
async fn persist<T, F: Future<Output = Result<T, WireError>>>(
    requests: impl Fn() -> F,
) -> Result<T, WireError> {
    let mut retry = Retry::within(TIMEOUT);
    loop {
        let result = requests().await;
        if !matches!(result, Err(WireError::Deadline { .. })) || !retry.again().await {
            return result;
        }
    }
}

/// Classifies the `error` of reading the configs, or of writing the `written` one. It has no error
/// code, so those requests are repeated.
async fn classify(brokers: &Brokers, error: &WireError, written: Option<&str>) -> Setback {
    if !matches!(error, WireError::Refused { .. }) {
        return Setback::new(matches!(error, WireError::Unsupported { .. }), error.to_string());
    }
    let responses = transcribe(async {
        let mut connection = brokers.connect(brokers.nth(0)).await?;
        let request = requests::describe_topic_configs(MARKER_TOPIC, None);
        send(&mut connection, versions::DESCRIBE_CONFIGS, &request).await?;
        if let Some(config) = written {
            let value = brokers.now_us().to_string();
            let request = requests::set_topic_config(MARKER_TOPIC, config, Some(&value));
            send(&mut connection, versions::INCREMENTAL_ALTER_CONFIGS, &request).await?;
        }
        Ok::<_, WireError>(())
    });
    setback(&responses.await, None).map_or_else(|| Setback::Refused(error.to_string()), |it| it.0)
}
