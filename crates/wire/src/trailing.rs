//! Responses that have more than the fields of their version: bytes after the last field, or a
//! tagged field of a later version.
//!
//! Such a response is malformed. Most client libraries ignore the excess, however, so a broker that
//! sends it can still be tested. For a broker that is [tolerated](tolerate), it is only noted.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::Decodable;

/// The versions whose successor only adds tags. Any other layout would misread the lengths of arrays,
/// for which the codec allocates memory.
const BEFORE_NEW_TAGS: [(i16, i16); 1] = [(ApiKey::Produce as i16, 9)];

/// What the responses of one version had beyond its fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Excess {
    /// The most extra bytes in one response.
    pub bytes: usize,
    pub has_undefined_tag: bool,
}

/// The excess by API name and version.
pub type TrailingBytes = BTreeMap<(String, i16), Excess>;

/// What has been noted, by prefix of the brokers' addresses.
static TOLERATED: Mutex<BTreeMap<String, TrailingBytes>> = Mutex::new(BTreeMap::new());

fn tolerated() -> MutexGuard<'static, BTreeMap<String, TrailingBytes>> {
    TOLERATED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Accepts trailing bytes from the brokers whose `host:port` starts with `prefix`.
pub fn tolerate(prefix: &str) {
    tolerated().entry(prefix.to_owned()).or_default();
}

/// Returns what has been noted for `prefix`.
pub fn noted(prefix: &str) -> TrailingBytes {
    tolerated().get(prefix).cloned().unwrap_or_default()
}

/// Fails if a response has an `excess`, unless its broker is tolerated.
pub(crate) fn check(
    address: &str,
    api_key: i16,
    version: i16,
    excess: Excess,
) -> anyhow::Result<()> {
    if excess == Excess::default() {
        return Ok(());
    }
    let mut tolerated = tolerated();
    let found = tolerated.iter_mut().find(|(prefix, _)| address.starts_with(prefix.as_str()));
    let Some((_, noted)) = found else {
        anyhow::ensure!(!excess.has_undefined_tag, "a tagged field of a later version");
        anyhow::bail!("{} trailing bytes", excess.bytes)
    };
    let most = noted.entry((api_name(api_key), version)).or_default();
    most.bytes = most.bytes.max(excess.bytes);
    most.has_undefined_tag |= excess.has_undefined_tag;
    Ok(())
}

/// Decodes the body of a response, and returns what it has beyond the fields of `version`.
pub(crate) fn decode<T: Decodable>(
    body: &Bytes,
    api_key: i16,
    version: i16,
) -> anyhow::Result<(T, Excess)> {
    let decode_as = |own: i16| {
        let mut rest = body.clone();
        let response = T::decode(&mut rest, own)?;
        Ok((response, Excess { bytes: rest.len(), has_undefined_tag: own != version }))
    };
    decode_as(version).or_else(|error: anyhow::Error| {
        let may_have_tag = BEFORE_NEW_TAGS.contains(&(api_key, version));
        may_have_tag.then(|| decode_as(version + 1).ok()).flatten().ok_or(error)
    })
}

pub(crate) fn api_name(api_key: i16) -> String {
    ApiKey::try_from(api_key).map_or_else(|()| format!("API {api_key}"), |api| format!("{api:?}"))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::produce_response::{
        LeaderIdAndEpoch, PartitionProduceResponse, TopicProduceResponse,
    };
    use kafka_protocol::messages::{MetadataResponse, ProduceResponse};
    use kafka_protocol::protocol::Encodable as _;

    use super::*;
    use crate::mock::{MockBroker, Reply};
    use crate::{Connection, requests};

    #[tokio::test]
    async fn trailing_byte_is_an_error_that_names_its_api_unless_it_is_tolerated() {
        let broker = MockBroker::start(|request| {
            let mut reply = request.reply(&MetadataResponse::default())?;
            if let Reply::Payload(payload) = &mut reply {
                payload.extend_from_slice(&[0]);
            }
            Ok(reply)
        });
        let (broker, request) = (broker.await.unwrap(), requests::metadata(&[]));
        let mut connection = Connection::open(broker.address()).await.unwrap();
        let error = connection.send(9..=9, &request).await.unwrap_err().to_string();
        assert!(error.ends_with("Metadata v9 response: 1 trailing bytes"), "{error}");
        tolerate(broker.address());
        connection.send(9..=9, &request).await.unwrap();
        let excess = Excess { bytes: 1, has_undefined_tag: false };
        assert_eq!(noted(broker.address()), [(("Metadata".to_owned(), 9), excess)].into());
    }

    #[test]
    fn tag_is_an_excess_only_in_a_version_that_does_not_define_it() {
        let leader = LeaderIdAndEpoch::default().with_leader_epoch(0);
        let partition = PartitionProduceResponse::default().with_current_leader(leader);
        let topic = TopicProduceResponse::default().with_partition_responses(vec![partition]);
        let mut body = Vec::new();
        ProduceResponse::default().with_responses(vec![topic]).encode(&mut body, 10).unwrap();
        let body = Bytes::from(body);
        let excess = |version| decode::<ProduceResponse>(&body, 0, version).unwrap().1;
        assert_eq!([9, 10].map(|it| excess(it).has_undefined_tag), [true, false]);
        assert!(check("untolerated:1", 0, 9, excess(9)).is_err());
        assert!(decode::<ProduceResponse>(&body.slice(..body.len() - 1), 0, 9).is_err());
    }
}
