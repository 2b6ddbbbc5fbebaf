//! Checks that producer IDs are unique across the blocks of 1,000 that the controller allocates to
//! brokers.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_protocol::messages::InitProducerIdResponse;
use wire::versions::Versions;
use wire::{Connection, requests, versions};

use super::attempt::Attempt;
use super::batches::producer_id;
use super::exchange::bounded;
use super::observation::Abort;

/// `InitProducerId` versions that carry the previous producer ID.
const RENEW_VERSIONS: Versions = 3..=4;
/// Requests per broker. Exceeds one block of IDs.
const REQUESTS_PER_BROKER: usize = 1_050;
/// Number of pipelined requests that share one request timeout.
const PIPELINE_DEPTH: usize = 50;

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    renew(attempt).await?;
    let check = "unique-across-blocks";
    let requests = vec![requests::init_producer_id(); REQUESTS_PER_BROKER];
    let (mut given, mut all) = (BTreeSet::new(), 0);
    for broker in attempt.addresses.clone() {
        let mut connection = bounded(check, &broker, Connection::open(&broker)).await?;
        let mut responses: Vec<InitProducerIdResponse> = Vec::new();
        for chunk in requests.chunks(PIPELINE_DEPTH) {
            let exchange = async {
                let (received, result) =
                    connection.pipeline(versions::INIT_PRODUCER_ID, chunk, Duration::MAX).await;
                result.map(|()| received)
            };
            responses.extend(bounded(check, &broker, exchange).await?);
        }
        // A broker returns an error while it fetches the next block.
        let has_id = |response: &&InitProducerIdResponse| response.error_code == 0;
        let ids: Vec<i64> =
            responses.iter().filter(has_id).map(|response| response.producer_id.0).collect();
        all += ids.len();
        given.extend(ids);
        attempt.compare(check, &broker, &all, &given.len());
    }
    Ok(())
}

/// Checks that `InitProducerId` with an existing ID returns a new ID or epoch, so that the producer
/// can reset its sequence numbers (KIP-360).
async fn renew(attempt: &mut Attempt) -> Result<(), Abort> {
    let broker = attempt.any_broker();
    let old = producer_id(attempt, &broker).await?;
    let check = "renew";
    let request =
        requests::init_producer_id().with_producer_id(old.id.into()).with_producer_epoch(old.epoch);
    let given = attempt.send(check, &broker, RENEW_VERSIONS, &request).await?;
    attempt.code(check, &broker, None, given.error_code)?;
    let is_same = (given.producer_id.0, given.producer_epoch) == (old.id, old.epoch);
    attempt.compare(check, &broker, &false, &is_same);
    Ok(())
}
