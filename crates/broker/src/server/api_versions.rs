//! The registry of supported APIs and the ApiVersions handler.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, ApiVersionsResponse};

use crate::config::settings::MAX_TRANSACTION_VERSION;
use crate::server::api;
use crate::server::listener_kind::ListenerKind;
use crate::server::request::{IncomingRequest, Reply, encode};
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{Request, int32, string};
use crate::wire::header::Header;

/// All supported APIs, ordered by key.
pub static SERVED_APIS: &[&ServedApi] = &[
    &api::produce::PRODUCE,
    &api::fetch::FETCH,
    &api::list_offsets::LIST_OFFSETS,
    &api::metadata::METADATA,
    &api::groups::OFFSET_COMMIT,
    &api::groups::OFFSET_FETCH,
    &api::find_coordinator::FIND_COORDINATOR,
    &api::groups::JOIN_GROUP,
    &api::groups::HEARTBEAT,
    &api::groups::LEAVE_GROUP,
    &api::groups::SYNC_GROUP,
    &api::groups::DESCRIBE_GROUPS,
    &api::groups::LIST_GROUPS,
    &API_VERSIONS,
    &api::topics::CREATE_TOPICS,
    &api::topics::DELETE_TOPICS,
    &api::delete_records::DELETE_RECORDS,
    &api::init_producer_id::INIT_PRODUCER_ID,
    &api::leader_epoch::OFFSET_FOR_LEADER_EPOCH,
    &api::transactions::ADD_PARTITIONS_TO_TXN,
    &api::transactions::ADD_OFFSETS_TO_TXN,
    &api::transactions::END_TXN,
    &api::transactions::WRITE_TXN_MARKERS,
    &api::transactions::TXN_OFFSET_COMMIT,
    &api::acls::DESCRIBE_ACLS,
    &api::acls::CREATE_ACLS,
    &api::acls::DELETE_ACLS,
    &api::configs::DESCRIBE_CONFIGS,
    &api::configs::ALTER_CONFIGS,
    &api::log_dirs::DESCRIBE_LOG_DIRS,
    &api::topics::CREATE_PARTITIONS,
    &api::groups::DELETE_GROUPS,
    &api::elect_leaders::ELECT_LEADERS,
    &api::configs::INCREMENTAL_ALTER_CONFIGS,
    &api::reassignments::ALTER_PARTITION_REASSIGNMENTS,
    &api::reassignments::LIST_PARTITION_REASSIGNMENTS,
    &api::groups::OFFSET_DELETE,
    &api::quotas::DESCRIBE_CLIENT_QUOTAS,
    &api::scram::DESCRIBE_USER_SCRAM_CREDENTIALS,
    &api::scram::ALTER_USER_SCRAM_CREDENTIALS,
    &api::cluster::DESCRIBE_QUORUM,
    &api::controllers::ALTER_PARTITION,
    &api::cluster::DESCRIBE_CLUSTER,
    &api::producers::DESCRIBE_PRODUCERS,
    &api::controllers::BROKER_REGISTRATION,
    &api::controllers::BROKER_HEARTBEAT,
    &api::controllers::UNREGISTER_BROKER,
    &api::transaction_listing::DESCRIBE_TRANSACTIONS,
    &api::transaction_listing::LIST_TRANSACTIONS,
    &api::controllers::ALLOCATE_PRODUCER_IDS,
    &api::groups::CONSUMER_GROUP_HEARTBEAT,
    &api::groups::CONSUMER_GROUP_DESCRIBE,
    &api::configs::LIST_CONFIG_RESOURCES,
    &api::topic_partitions::DESCRIBE_TOPIC_PARTITIONS,
];

const TRANSACTION_VERSION: &str = "transaction.version";
/// First version with feature levels (KIP-584).
const FIRST_WITH_FEATURES: i16 = 3;
/// First version whose clients accept a minimum feature level of 0.
const FIRST_WITH_LEVEL_ZERO: i16 = 4;

static API_VERSIONS: ServedApi = ServedApi::by_all(
    (0, 4),
    Request::of::<ApiVersionsRequest>(&[
        string("client_software_name").since(3),
        string("client_software_version").since(3),
        string("cluster_id").since(5).nullable(),
        int32("node_id").since(5),
    ]),
    handled_by!(handle),
);

/// Returns the APIs served on this kind of listener.
fn served(listener_kind: ListenerKind) -> impl Iterator<Item = &'static ServedApi> {
    SERVED_APIS.iter().copied().filter(move |api| api.is_served_on(listener_kind))
}

/// Looks up an API among those served on this kind of listener.
pub(super) fn find(listener_kind: ListenerKind, key: ApiKey) -> Option<&'static ServedApi> {
    served(listener_kind).find(|api| api.request.key == key as i16)
}

async fn handle(
    _request: ApiVersionsRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> ApiVersionsResponse {
    let response = announcement(incoming.origin.listener_kind);
    let version = incoming.header.api_version;
    if version < FIRST_WITH_FEATURES {
        return response;
    }
    let level = services.config.transactions.version;
    let supported = SupportedFeatureKey::default()
        .with_name(TRANSACTION_VERSION.into())
        .with_min_version(i16::from(version < FIRST_WITH_LEVEL_ZERO))
        .with_max_version(MAX_TRANSACTION_VERSION);
    let finalized = FinalizedFeatureKey::default()
        .with_name(TRANSACTION_VERSION.into())
        .with_min_version_level(level)
        .with_max_version_level(level);
    // The level comes from the config file, so its epoch never changes.
    response
        .with_supported_features(vec![supported])
        .with_finalized_features_epoch(0)
        .with_finalized_features((level > 0).then_some(finalized).into_iter().collect())
}

fn announcement(listener_kind: ListenerKind) -> ApiVersionsResponse {
    let keys = served(listener_kind).map(|api| {
        // Clients disable compression unless Produce version 0 is advertised. Like Kafka 4.0,
        // advertise it but reject requests that use it.
        let is_produce = api.request.key == ApiKey::Produce as i16;
        ApiVersion::default()
            .with_api_key(api.request.key)
            .with_min_version(if is_produce { 0 } else { api.versions.0 })
            .with_max_version(api.versions.1)
    });
    ApiVersionsResponse::default().with_api_keys(keys.collect())
}

/// Builds the `ApiVersions` rejection for a client over the connection limit, with the error whose
/// client-side message fits best. Returns `None` for other requests.
pub(super) fn connection_limit_response(header: &Header) -> Option<Reply> {
    let known = find(ListenerKind::Clients, ApiKey::ApiVersions)?;
    if header.api_key != ApiKey::ApiVersions || header.api_version > known.versions.1 {
        return None;
    }
    let rejected = announcement(ListenerKind::Clients)
        .with_error_code(ResponseError::ThrottlingQuotaExceeded.code());
    encode(header, &rejected).ok()
}

/// Rejects an unsupported version with a version 0 response, which every client can parse.
pub(super) fn unsupported(header: &Header) -> anyhow::Result<Reply> {
    let mut response = announcement(ListenerKind::Clients)
        .with_error_code(ResponseError::UnsupportedVersion.code());
    response.api_keys.retain(|key| key.api_key == ApiKey::ApiVersions as i16);
    let v0_header = Header { api_version: 0, ..header.clone() };
    encode(&v0_header, &response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocol_library_supports_every_served_version() {
        for api in SERVED_APIS {
            let (oldest, newest) = api.versions;
            let known = &api.request;
            assert!(
                known.oldest <= oldest && oldest <= newest && newest <= known.newest,
                "{} {oldest} to {newest} of {} to {}",
                known.name(),
                known.oldest,
                known.newest
            );
        }
    }

    #[test]
    fn apis_are_served_only_on_their_listeners() {
        assert!(find(ListenerKind::Controllers, ApiKey::Produce).is_none());
        assert!(find(ListenerKind::Clients, ApiKey::AlterPartition).is_none());
        assert!(find(ListenerKind::Controllers, ApiKey::AddPartitionsToTxn).is_none());
    }

    /// Clients of every version parse this error response as version 0.
    #[test]
    fn unsupported_version_response_uses_version_zero() {
        let header = Header {
            api_key: ApiKey::ApiVersions,
            api_version: 9,
            correlation_id: 1,
            client_id: None,
        };
        let Reply::Frame { bytes, .. } = unsupported(&header).unwrap() else {
            panic!("expected a response")
        };
        // Length, correlation id and error code come before the number of keys.
        assert_eq!(bytes[10..14], 1_i32.to_be_bytes());
    }

    /// Clients disable compression unless Produce version 0 is advertised.
    #[test]
    fn produce_is_advertised_from_version_zero() {
        let announced = announcement(ListenerKind::Clients).api_keys;
        assert!(
            announced
                .iter()
                .any(|api| api.api_key == ApiKey::Produce as i16 && api.min_version == 0)
        );
    }
}
