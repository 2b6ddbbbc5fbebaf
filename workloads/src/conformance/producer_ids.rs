//! Checks that producer IDs are unique across the blocks of 1,000 that the controller allocates to
//! brokers.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use cluster::probe::Dialogue as Connection;
use kafka_protocol::messages::InitProducerIdResponse;

use super::attempt::Attempt;
use super::batches::producer_id;
use super::exchange::bounded;
use super::observation::Abort;
use crate::protocol::messages::{INIT_PRODUCER_ID, init_producer_id};

/// `InitProducerId` versions that carry the previous producer ID.
const RENEW: RangeInclusive<i16> = 3..=4;
/// Requests per broker. Exceeds one block of IDs.
const MANY: usize = 1_050;
/// Number of pipelined requests that share one request timeout.
const PIPELINE_DEPTH: usize = 50;

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    renew(attempt).await?;
    let check = "unique-across-blocks";
    let requests = vec![init_producer_id(); MANY];
    let (mut given, mut all) = (BTreeSet::new(), 0);
    for by in attempt.addresses.clone() {
        let mut connection = bounded(check, &by, Connection::open_at(by.clone())).await?;
        let mut responses: Vec<InitProducerIdResponse> = Vec::new();
        for chunk in requests.chunks(PIPELINE_DEPTH) {
            let exchange = async {
                let (received, result) =
                    connection.ask_at_once(INIT_PRODUCER_ID, chunk, Duration::MAX).await;
                result.map(|()| received)
            };
            responses.extend(bounded(check, &by, exchange).await?);
        }
        // A broker returns an error while it fetches the next block.
        let has_id = |response: &&InitProducerIdResponse| response.error_code == 0;
        let ids: Vec<i64> =
            responses.iter().filter(has_id).map(|response| response.producer_id.0).collect();
        all += ids.len();
        given.extend(ids);
        attempt.compare(check, &by, &all, &given.len());
    }
    Ok(())
}

/// Checks that `InitProducerId` with an existing ID returns a new ID or epoch, so that the producer
/// can reset its sequence numbers (KIP-360).
async fn renew(attempt: &mut Attempt) -> Result<(), Abort> {
    let by = attempt.anybody();
    let old = producer_id(attempt, &by).await?;
    let check = "renew";
    let request = init_producer_id().with_producer_id(old.id.into()).with_producer_epoch(old.epoch);
    let given = attempt.send(check, &by, RENEW, &request).await?;
    attempt.code(check, &by, None, given.error_code)?;
    let is_same = (given.producer_id.0, given.producer_epoch) == (old.id, old.epoch);
    attempt.compare(check, &by, &false, &is_same);
    Ok(())
}
