//! InitProducerId: assigns IDs and epochs to idempotent and transactional producers.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};
use tracing::debug;

use super::transactions::error_code;
use crate::log::ProducerEpoch;
use crate::producers::ids::ProducerIds;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{Request, int16, int32, int64, string};

/// First version with `PRODUCER_FENCED`.
const FIRST_WITH_PRODUCER_FENCED: i16 = 4;

pub(in crate::server) static INIT_PRODUCER_ID: ServedApi = ServedApi::by_brokers(
    (0, 5),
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
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> InitProducerIdResponse {
    let Some(id) = &request.transactional_id else {
        return respond(&request, &services.producer_ids).await;
    };
    let expected = match (request.producer_id.0, request.producer_epoch) {
        (-1, -1) => None,
        (-1, _) | (_, -1) => return rejected(ResponseError::InvalidRequest.code()),
        (id, epoch) => Some(ProducerEpoch { id, epoch }),
    };
    match services
        .transactions
        .coordinator
        .init_producer(id, expected, request.transaction_timeout_ms)
        .await
    {
        Ok(producer) => accepted(producer),
        Err(error) => {
            rejected(error_code(error, incoming.header.api_version >= FIRST_WITH_PRODUCER_FENCED))
        }
    }
}

fn accepted(producer: ProducerEpoch) -> InitProducerIdResponse {
    InitProducerIdResponse::default()
        .with_producer_id(ProducerId(producer.id))
        .with_producer_epoch(producer.epoch)
}

fn rejected(error_code: i16) -> InitProducerIdResponse {
    accepted(ProducerEpoch { id: -1, epoch: -1 }).with_error_code(error_code)
}

/// Assigns a new ID to a non-transactional producer, even if it already has one (KIP-360).
async fn respond(request: &InitProducerIdRequest, ids: &ProducerIds) -> InitProducerIdResponse {
    match ids.next().await {
        Ok(id) => accepted(ProducerEpoch { id, epoch: 0 }),
        Err(error) => {
            debug!(%error, previous_id = request.producer_id.0, "cannot allocate a producer ID");
            rejected(ResponseError::CoordinatorLoadInProgress.code())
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
