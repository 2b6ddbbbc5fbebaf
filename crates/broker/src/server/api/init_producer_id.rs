//! InitProducerId: assigns IDs to idempotent producers.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};
use tracing::debug;

use crate::producers::ids::ProducerIds;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::Services;
use crate::wire::field::{Request, int16, int32, int64, string};

pub(in crate::server) static INIT_PRODUCER_ID: ServedApi = ServedApi::by_brokers(
    (0, 4),
    Request::of::<InitProducerIdRequest>(&[
        string("transactional_id").nullable(),
        int32("transaction_timeout_ms"),
        int64("producer_id").since(3),
        int16("producer_epoch").since(3),
    ]),
    handled_by!(handle),
);

async fn handle(
    request: InitProducerIdRequest,
    _incoming: &IncomingRequest,
    services: &Arc<Services>,
) -> InitProducerIdResponse {
    respond(&request, &services.producer_ids).await
}

/// Assigns a new ID to a non-transactional producer, even if it already has one (KIP-360).
async fn respond(request: &InitProducerIdRequest, ids: &ProducerIds) -> InitProducerIdResponse {
    let rejected = |error: ResponseError| {
        InitProducerIdResponse::default()
            .with_error_code(error.code())
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1)
    };
    if request.transactional_id.is_some() {
        return rejected(ResponseError::TransactionalIdAuthorizationFailed);
    }
    match ids.next().await {
        Ok(id) => InitProducerIdResponse::default()
            .with_producer_id(ProducerId(id))
            .with_producer_epoch(0),
        Err(error) => {
            debug!(%error, "cannot allocate a producer ID");
            rejected(ResponseError::CoordinatorLoadInProgress)
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::producers::ids::tests::TwoEach;

    /// The outcome of its last batches is unknown, so the producer cannot continue their sequence.
    #[test]
    fn reinitialized_producer_gets_new_id() {
        let ids = ProducerIds::new(Arc::new(TwoEach::default()));
        let request = InitProducerIdRequest::default()
            .with_transactional_id(None)
            .with_producer_id(ProducerId(7));
        assert_eq!(respond(&request, &ids).now_or_never().unwrap().producer_id.0, 0);
    }
}
