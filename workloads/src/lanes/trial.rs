//! Finds out what lanes can do on a healthy cluster, by doing it.
//!
//! One lane performs each kind of traffic once, with the code of all lanes, and records nothing. A
//! feature works if its requests succeed. Whether their responses are right is left to the run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::internal::lane::{
    Codec, Configs, GroupRequest, LanePlan, NewTopic, Outcome, ProducerKind, Request, Response,
    ResponseBody,
};
use history::{Draft, Record};
use serde_json::Value as Json;
use wire::{WireError, requests, versions};

use super::brokers::{Brokers, MARKER_TOPIC, Retry};
use super::closing::CLOSING_RECORD;
use super::lane::Lane;
use super::reads::{Query, check_complete};
use super::routes::Role;
use super::survey::snapshot;
use super::transcript::transcribe;
use super::transient::is_transient;
use crate::clients::protocol::client::send;
use crate::shared::journal::Journal;
use crate::shared::lane_support::{BARRIER_CONFIGS, LaneFeature, LaneSupport};
use crate::shared::live::LiveStats;

/// How long a feature may fail with errors that a retry can cure. A coordinator starts on first use.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Each config that a broker accepts but does not report costs a whole wait.
const MAX_BARRIER_CONFIGS: usize = 2;

/// Each feature in the order of the trial, with those that its requests and their checks need.
const FEATURES: [(LaneFeature, &[LaneFeature]); 11] = {
    use LaneFeature as F;
    [
        (F::Idempotence, &[]),
        (F::EpochBumps, &[F::Idempotence]),
        (F::ProducerStates, &[F::Idempotence]),
        (F::Transactions, &[F::Idempotence]),
        (F::TransactionStates, &[F::Transactions]),
        (F::Commits, &[]),
        (F::TransactionalCommits, &[F::Transactions, F::Commits]),
        (F::OffsetDeletion, &[F::Commits]),
        (F::Membership, &[F::Commits]),
        (F::GroupDeletion, &[F::Commits]),
        (F::RecordDeletion, &[]),
    ]
};

/// A history that keeps nothing.
struct Unrecorded(Instant);

impl Record for Unrecorded {
    fn record(&self, _: Draft) -> u64 {
        0
    }

    fn now_ns(&self) -> u64 {
        self.0.elapsed().as_nanos().try_into().unwrap_or(u64::MAX)
    }
}

/// Returns what lanes can do on the healthy cluster at `bootstrap`.
///
/// # Errors
/// Names a request without which no lane can run, and its response.
pub async fn try_lanes(bootstrap: &str, is_plain: bool) -> Result<LaneSupport, String> {
    let journal = Journal::new(Arc::new(Unrecorded(Instant::now())), LiveStats::new(&[]).into());
    let journal = Arc::new(journal);
    let connect = |support: &LaneSupport| {
        Brokers::discover(Arc::clone(&journal), bootstrap, Arc::new(support.clone()))
    };
    let mut support = LaneSupport { is_tried: true, ..LaneSupport::complete(is_plain) };
    let brokers = connect(&support).await;
    support.barrier = try_barrier(&brokers).await;
    // A lane could then return to a deposed leader, and take its old state for a loss.
    if let (Err(reason), 2..) = (&support.barrier, brokers.ids().len()) {
        return Err(format!("several brokers need a metadata barrier, but {reason}"));
    }
    if let Err(error) = try_surveys(&connect(&support).await).await {
        support.lacking.insert(LaneFeature::TopicConfigs, error.to_string());
    }
    let brokers = Arc::new(connect(&support).await);
    try_surveys(&brokers).await.map_err(|error| error.to_string())?;
    let plan = LanePlan { name: "trial".to_owned(), compared: false, phases: Vec::new() };
    let mut lane = Lane::start(&brokers, &plan, 0, None);
    let lacking = Box::pin(lane.try_features()).await;
    support.lacking.extend(lacking?);
    Ok(support)
}

/// Returns a config with which every broker passes the barrier.
async fn try_barrier(brokers: &Brokers) -> Result<&'static str, String> {
    let described = described_configs(brokers).await.map_err(|error| error.to_string())?;
    let mut configs = BARRIER_CONFIGS;
    configs.sort_by_key(|config| !described.iter().any(|it| it == config));
    let mut reasons = Vec::new();
    for config in configs.into_iter().take(MAX_BARRIER_CONFIGS) {
        let passing = async {
            for id in brokers.ids() {
                let mut connection = brokers.connect(id).await?;
                brokers.await_marker(config, &mut connection, brokers.now_us()).await?;
            }
            Ok::<_, WireError>(config)
        };
        match passing.await {
            Ok(config) => return Ok(config),
            Err(error) => reasons.push(error.to_string()),
        }
    }
    Err(reasons.swap_remove(0))
}

/// Creates the barrier's topic, and returns the names of the configs that a broker reports for it.
async fn described_configs(brokers: &Brokers) -> Result<Vec<String>, WireError> {
    let mut connection = brokers.connect(brokers.nth(0)).await?;
    let mut created = brokers.create_marker_topic(&mut connection).await?;
    // Only the controller may accept that request, as in Kafka with ZooKeeper.
    for id in brokers.ids().into_iter().skip(1) {
        if created.is_ok() {
            break;
        }
        connection = brokers.connect(id).await?;
        created = brokers.create_marker_topic(&mut connection).await?;
    }
    created?;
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

impl Lane {
    /// Returns the features that do not work. Fails unless a record can be written and read.
    async fn try_features(&mut self) -> Result<BTreeMap<LaneFeature, String>, String> {
        self.persist(None).await?;
        let mut lacking = BTreeMap::<_, String>::new();
        for (feature, needed) in FEATURES {
            let reason = match needed.iter().find_map(|it| lacking.get(it)) {
                Some(reason) => Some(reason.clone()),
                None => self.persist(Some(feature)).await.err(),
            };
            lacking.extend(reason.map(|reason| (feature, reason)));
        }
        Ok(lacking)
    }

    /// Uses `feature`, or else what every lane needs, until that succeeds or no retry can help.
    async fn persist(&mut self, feature: Option<LaneFeature>) -> Result<(), String> {
        let mut retry = Retry::within(TIMEOUT);
        loop {
            self.unavailable.clear();
            let mut result = Ok(false);
            let using = Box::pin(async { result = self.exercise(feature).await });
            let responses = transcribe(using).await;
            let reason = match (result, responses.iter().find_map(failure)) {
                (Ok(true), _) => return Ok(()),
                (_, Some((reason, false))) => return Err(reason),
                (Err(error @ WireError::Unsupported { .. }), _) => return Err(error.to_string()),
                (_, Some((reason, true))) => reason,
                (Err(error), None) => error.to_string(),
                (Ok(false), None) => "no broker served its requests".to_owned(),
            };
            if !retry.again().await {
                return Err(reason);
            }
        }
    }

    /// Returns true if every request has succeeded.
    async fn exercise(&mut self, feature: Option<LaneFeature>) -> Result<bool, WireError> {
        use LaneFeature as F;
        let Some(feature) = feature else { return self.write_and_read().await };
        Ok(match feature {
            F::Idempotence => self.write_one(ProducerKind::Idempotent).await,
            F::EpochBumps => {
                self.bump_epoch();
                self.write_one(ProducerKind::Idempotent).await
            }
            F::ProducerStates => self.read(0, Query::END).await.map(|_| true)?,
            F::Transactions => {
                self.routes.connect(Role::TxnCoordinator).await?;
                self.init_transactions(false).await.is_ok()
                    && self.write_one(ProducerKind::Transactional).await
                    && self.end_transaction(true).await
            }
            F::TransactionStates => {
                self.query_coordinator(Role::TxnCoordinator).await.map(|()| true)?
            }
            F::Commits => {
                self.routes.connect(Role::GroupCoordinator).await?;
                self.commit(0, false, 0).await == Some(true)
                    && self.query_coordinator(Role::GroupCoordinator).await.map(|()| true)?
            }
            F::TransactionalCommits => {
                self.commit(0, true, 0).await == Some(true) && self.end_transaction(true).await
            }
            F::OffsetDeletion => self
                .write(Request::Group(GroupRequest::DeleteOffset { partition: 0 }))
                .await
                .is_ok(),
            F::Membership => self.join_and_leave().await?,
            F::GroupDeletion => {
                // A member that could not leave keeps the group, and an empty one may be gone.
                let outcome = self.write(Request::Group(GroupRequest::Delete)).await;
                outcome.is_ok() || outcome.is_error(&["GROUP_ID_NOT_FOUND", "NON_EMPTY_GROUP"])
            }
            F::RecordDeletion => {
                self.write(Request::DeleteRecords { partition: 0, before: 1 }).await.is_ok()
            }
            // The surveys have tried it.
            F::TopicConfigs => true,
        })
    }

    async fn write_and_read(&mut self) -> Result<bool, WireError> {
        if self.topic.partitions == 0 {
            let replicas = vec![self.brokers.assign(&[0, 1, 2])];
            self.replace_topic(Some(NewTopic { replicas, configs: Configs::new() })).await;
        }
        if self.topic.partitions == 0 {
            return Ok(false);
        }
        self.routes.connect(Role::Leader(0)).await?;
        if !self.write_one(ProducerKind::Plain).await {
            return Ok(false);
        }
        let read = self.read(0, Query::ALL).await?;
        check_complete(&read, i64::MAX).map_err(|error| WireError::rejected("Fetch", &error))?;
        Ok(!read.records.is_empty())
    }

    async fn write_one(&mut self, kind: ProducerKind) -> bool {
        let outcome = self.produce(0, kind, Codec::None, &[CLOSING_RECORD], None).await;
        outcome.is_some_and(|it| it.is_ok())
    }

    async fn join_and_leave(&mut self) -> Result<bool, WireError> {
        if !self.join(false).await {
            return Ok(false);
        }
        let described = self.query_coordinator(Role::GroupCoordinator).await;
        let Some(member) = self.member.take() else { return Ok(false) };
        let outcome = self.write(Request::Group(GroupRequest::Leave { member })).await;
        described.map(|()| outcome.is_ok())
    }
}

/// Describes a response that shows a failure, and says whether a retry can cure that.
fn failure(Response { api, body, .. }: &Response) -> Option<(String, bool)> {
    match body {
        ResponseBody::Unsupported => {
            Some((format!("the brokers lack {api} in the versions that lanes use"), false))
        }
        ResponseBody::Missing => Some((format!("{api} got no valid response"), true)),
        ResponseBody::Fields(fields) => {
            let code = error_code(fields)?;
            let is_curable = is_transient(&Outcome::Error(code.to_owned()))
                || ["OFFSET_NOT_AVAILABLE", "NOT_ENOUGH_REPLICAS", "UNSTABLE_OFFSET_COMMIT"]
                    .contains(&code);
            Some((format!("{api} got {code}"), is_curable))
        }
    }
}

/// Returns the first error at any depth, except the one with which every join starts.
fn error_code(value: &Json) -> Option<&str> {
    match value {
        Json::Array(entries) => entries.iter().find_map(error_code),
        Json::Object(fields) => fields.iter().find_map(|(name, value)| match value.as_str() {
            Some("NONE" | "MEMBER_ID_REQUIRED") => None,
            Some(code) => name.ends_with("error_code").then_some(code),
            None => error_code(value),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn failure_names_the_request_and_its_error() {
        let of = |code: &str| {
            let fields =
                json!({"error_code": "NONE", "name": "X", "topics": [{"error_code": code}]});
            failure(&Response {
                api: "A".into(),
                is_write: true,
                body: ResponseBody::Fields(fields),
            })
        };
        assert_eq!(of("INVALID_REQUEST"), Some(("A got INVALID_REQUEST".to_owned(), false)));
        assert_eq!(of("NOT_COORDINATOR"), Some(("A got NOT_COORDINATOR".to_owned(), true)));
        assert_eq!((of("NONE"), of("MEMBER_ID_REQUIRED")), (None, None));
    }
}
