//! The records of `__transaction_state`: Kafka's `TransactionLogKey` v0 and `TransactionLogValue`
//! v1, so that Kafka's tools read them.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use super::state::{Partitions, Protocol, State, Transaction, by_topic};
use crate::coordinator::records::{put_text, taken, text};
use crate::log::ProducerEpoch;
use crate::wire::varint;

const KEY_VERSION: i16 = 0;
const VALUE_VERSION: i16 = 1;
const PREVIOUS_PRODUCER_ID_TAG: u8 = 0;
const NEXT_PRODUCER_ID_TAG: u8 = 1;
const CLIENT_VERSION_TAG: u8 = 2;
/// A tag that Kafka does not define. It lets a new coordinator recognize a retry.
const PREVIOUS_EPOCH_TAG: u8 = 100;

pub(super) fn encode_key(transactional_id: &str) -> Bytes {
    let mut key = BytesMut::new();
    key.put_i16(KEY_VERSION);
    put_text(&mut key, transactional_id);
    key.freeze()
}

/// Returns the transactional ID, or `None` if the key is malformed or has another version.
pub(super) fn decode_key(mut key: Bytes) -> Option<String> {
    key.try_get_i16().ok().filter(|version| *version == KEY_VERSION)?;
    text(&mut key)
}

pub(super) fn encode_value(transaction: &Transaction) -> Bytes {
    let mut value = BytesMut::new();
    value.put_i16(VALUE_VERSION);
    value.put_i64(transaction.producer.id);
    value.put_i16(transaction.producer.epoch);
    value.put_i32(transaction.timeout_ms);
    let code = (0..).zip(State::ALL).find(|(_, (state, _))| *state == transaction.state);
    value.put_u8(code.map_or(0, |(code, _)| code));
    let topics = by_topic(&transaction.partitions);
    varint::put(&mut value, topics.len() + 1);
    for (topic, indexes) in topics {
        varint::put(&mut value, topic.len() + 1);
        value.put_slice(topic.as_bytes());
        varint::put(&mut value, indexes.len() + 1);
        value.extend(indexes.into_iter().flat_map(i32::to_be_bytes));
        // The topic has no tagged fields.
        value.put_u8(0);
    }
    value.put_i64(transaction.updated_ms);
    value.put_i64(transaction.started_ms);
    let previous = transaction.previous;
    let tags = [
        (PREVIOUS_PRODUCER_ID_TAG, previous.map(|it| it.id.to_be_bytes().to_vec())),
        (NEXT_PRODUCER_ID_TAG, transaction.next_producer_id.map(|id| id.to_be_bytes().to_vec())),
        (CLIENT_VERSION_TAG, (transaction.protocol == Protocol::V2).then(|| vec![0, 2])),
        (PREVIOUS_EPOCH_TAG, previous.map(|it| it.epoch.to_be_bytes().to_vec())),
    ];
    varint::put(&mut value, tags.iter().filter(|(_, field)| field.is_some()).count());
    for (tag, field) in tags {
        let Some(field) = field else { continue };
        value.put_u8(tag);
        varint::put(&mut value, field.len());
        value.put_slice(&field);
    }
    value.freeze()
}

/// Returns `None` if the value is malformed or has another version.
pub(super) fn decode_value(mut value: Bytes) -> Option<Transaction> {
    let value = &mut value;
    value.try_get_i16().ok().filter(|version| *version == VALUE_VERSION)?;
    let producer =
        ProducerEpoch { id: value.try_get_i64().ok()?, epoch: value.try_get_i16().ok()? };
    let timeout_ms = value.try_get_i32().ok()?;
    let (state, _) = *State::ALL.get(usize::from(value.try_get_u8().ok()?))?;
    let mut partitions = Partitions::new();
    for _ in 1..varint::get(value)? {
        let length = varint::get(value)?.checked_sub(1)?;
        let topic = String::from_utf8(taken(value, length)?.to_vec()).ok()?;
        for _ in 1..varint::get(value)? {
            partitions.insert((topic.clone(), value.try_get_i32().ok()?));
        }
        tagged_fields(value)?;
    }
    let (updated_ms, started_ms) = (value.try_get_i64().ok()?, value.try_get_i64().ok()?);
    let tags = tagged_fields(value)?;
    let field = |tag: u8| tags.iter().find(|it| it.0 == u64::from(tag)).map(|it| &it.1[..]);
    let int64 = |tag| field(tag)?.try_get_i64().ok();
    let int16 = |tag| field(tag)?.try_get_i16().ok();
    let previous = int64(PREVIOUS_PRODUCER_ID_TAG).zip(int16(PREVIOUS_EPOCH_TAG));
    Some(Transaction {
        producer,
        previous: previous.map(|(id, epoch)| ProducerEpoch { id, epoch }),
        next_producer_id: int64(NEXT_PRODUCER_ID_TAG),
        timeout_ms,
        state,
        partitions,
        started_ms,
        updated_ms,
        protocol: Protocol::of(int16(CLIENT_VERSION_TAG).unwrap_or(0), 2),
    })
}

fn tagged_fields(value: &mut Bytes) -> Option<Vec<(u64, Bytes)>> {
    let mut fields = Vec::new();
    for _ in 0..varint::get(value)? {
        let (tag, length) = (varint::get(value)?, varint::get(value)?);
        fields.push((tag, taken(value, length)?));
    }
    Some(fields)
}
