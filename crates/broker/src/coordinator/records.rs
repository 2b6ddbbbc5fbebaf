//! The records of `__consumer_offsets`, in Kafka's formats, so that Kafka's tools read them.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use replication::types::TopicId;
use uuid::Uuid;

use super::Committed;
use super::group::{Group, Member};
use crate::wire::varint;

const OFFSET_KEY: i16 = 1;
const GROUP_KEY: i16 = 2;
const OFFSET_VALUE: i16 = 3;
/// First version with a topic ID, which Kafka writes since 4.1.
const OFFSET_VALUE_WITH_TOPIC: i16 = 4;
const TOPIC_TAG: u64 = 0;
const ID_BYTES: usize = 16;
const GROUP_VALUE: i16 = 3;

/// A decoded record key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Key {
    /// An offset commit.
    Offset { group: String, topic: String, partition: i32 },
    /// Group metadata.
    Group(String),
    /// Any other record type, such as those of consumer groups.
    Unknown(i16),
}

/// Group metadata decoded from `__consumer_offsets`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredGroup {
    /// The group's protocol type, such as `consumer`.
    pub protocol_type: String,
    pub generation: i32,
    /// The selected assignment protocol.
    pub protocol: Option<String>,
    /// Member ID of the group leader.
    pub leader: Option<String>,
    /// Time of the last state change in epoch ms. Absent in older record versions.
    pub since_ms: Option<i64>,
    pub members: Vec<StoredMember>,
}

/// A member's entry in the stored group metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredMember {
    pub id: String,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    pub subscription: Bytes,
    pub assignment: Bytes,
}

pub(crate) fn put_text(buffer: &mut BytesMut, text: &str) {
    // Truncation is not expected: callers enforce much lower length limits.
    let length = i16::try_from(text.len()).unwrap_or(i16::MAX);
    buffer.put_i16(length);
    buffer.put_slice(&text.as_bytes()[..usize::try_from(length).unwrap_or(0)]);
}

fn put_nullable(buffer: &mut BytesMut, text: Option<&str>) {
    match text {
        Some(text) => put_text(buffer, text),
        None => buffer.put_i16(-1),
    }
}

fn put_bytes(buffer: &mut BytesMut, bytes: &Bytes) {
    buffer.put_i32(i32::try_from(bytes.len()).unwrap_or(i32::MAX));
    buffer.put_slice(bytes);
}

/// Reads a length-prefixed string. Returns `None` if it is truncated or null.
pub(crate) fn text(bytes: &mut Bytes) -> Option<String> {
    nullable(bytes)?
}

#[expect(clippy::option_option, reason = "distinguishes truncated input from null")]
fn nullable(bytes: &mut Bytes) -> Option<Option<String>> {
    let length = bytes.try_get_i16().ok()?;
    let Ok(length) = usize::try_from(length) else { return Some(None) };
    if length > bytes.len() {
        return None;
    }
    String::from_utf8(bytes.split_to(length).to_vec()).ok().map(Some)
}

fn block(bytes: &mut Bytes) -> Option<Bytes> {
    let length = bytes.try_get_i32().ok()?;
    let Ok(length) = usize::try_from(length) else { return Some(Bytes::new()) };
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

/// Splits off `length` bytes, if available.
pub(crate) fn taken(bytes: &mut Bytes, length: u64) -> Option<Bytes> {
    let length = usize::try_from(length).ok().filter(|length| *length <= bytes.len())?;
    Some(bytes.split_to(length))
}

/// Encodes a committed-offset record key (`OffsetCommitKey` v1).
pub(crate) fn offset_key(group: &str, topic: &str, partition: i32) -> Bytes {
    let mut key = BytesMut::new();
    key.put_i16(OFFSET_KEY);
    put_text(&mut key, group);
    put_text(&mut key, topic);
    key.put_i32(partition);
    key.freeze()
}

/// Encodes a committed-offset record value (`OffsetCommitValue` v4, or v3 if the topic ID is
/// unknown).
pub(crate) fn offset_value(committed: &Committed) -> Bytes {
    let mut value = BytesMut::new();
    if let Some(topic) = committed.topic {
        value.put_i16(OFFSET_VALUE_WITH_TOPIC);
        value.put_i64(committed.offset);
        value.put_i32(committed.leader_epoch);
        varint::put(&mut value, committed.metadata.len() + 1);
        value.put_slice(committed.metadata.as_bytes());
        value.put_i64(committed.timestamp_ms);
        // Write the topic ID as the only tagged field: count 1, tag 0, length 16.
        value.put_slice(&[1, 0, 16]);
        value.put_slice(topic.0.as_bytes());
        return value.freeze();
    }
    value.put_i16(OFFSET_VALUE);
    value.put_i64(committed.offset);
    value.put_i32(committed.leader_epoch);
    put_text(&mut value, &committed.metadata);
    value.put_i64(committed.timestamp_ms);
    value.freeze()
}

/// Encodes a group metadata record key (`GroupMetadataKey` v2).
pub(crate) fn group_key(group: &str) -> Bytes {
    let mut key = BytesMut::new();
    key.put_i16(GROUP_KEY);
    put_text(&mut key, group);
    key.freeze()
}

/// Encodes a group metadata record value (`GroupMetadataValue` v3) with the group leader's
/// `assignments`.
pub(crate) fn group_value(group: &Group, assignments: &[(String, Bytes)], now_ms: i64) -> Bytes {
    let mut value = BytesMut::new();
    value.put_i16(GROUP_VALUE);
    put_text(&mut value, &group.protocol_type);
    value.put_i32(group.generation);
    put_nullable(&mut value, group.protocol.as_deref());
    put_nullable(&mut value, group.leader.as_deref());
    value.put_i64(now_ms);
    value.put_i32(i32::try_from(group.members.len()).unwrap_or(i32::MAX));
    for member in group.members.values() {
        put_member(&mut value, member, group.protocol.as_deref(), assignments);
    }
    value.freeze()
}

fn put_member(
    value: &mut BytesMut,
    member: &Member,
    protocol: Option<&str>,
    assignments: &[(String, Bytes)],
) {
    let millis =
        |duration: std::time::Duration| i32::try_from(duration.as_millis()).unwrap_or(i32::MAX);
    let assignment = assignments.iter().find(|(id, _)| *id == member.id).map(|(_, bytes)| bytes);
    put_text(value, &member.id);
    put_nullable(value, member.instance_id.as_deref());
    put_text(value, &member.client_id);
    put_text(value, &member.client_host);
    value.put_i32(millis(member.rebalance_timeout));
    value.put_i32(millis(member.session_timeout));
    put_bytes(value, &member.subscription(protocol));
    put_bytes(value, &assignment.cloned().unwrap_or_default());
}

/// Decodes a record key. Returns `None` if it is malformed.
pub(crate) fn read_key(mut key: Bytes) -> Option<Key> {
    match key.try_get_i16().ok()? {
        0 | OFFSET_KEY => Some(Key::Offset {
            group: text(&mut key)?,
            topic: text(&mut key)?,
            partition: key.try_get_i32().ok()?,
        }),
        GROUP_KEY => Some(Key::Group(text(&mut key)?)),
        other => Some(Key::Unknown(other)),
    }
}

/// Parses a committed-offset record value, schema versions 0 to 4.
pub(crate) fn read_offset(mut value: Bytes) -> Option<Committed> {
    let version = value.try_get_i16().ok().filter(|version| (0..=4).contains(version))?;
    let offset = value.try_get_i64().ok()?;
    let leader_epoch = if version >= 3 { value.try_get_i32().ok()? } else { -1 };
    let has_tags = version >= OFFSET_VALUE_WITH_TOPIC;
    let metadata = if has_tags {
        let length = varint::get(&mut value)?.checked_sub(1)?;
        String::from_utf8(taken(&mut value, length)?.to_vec()).ok()?
    } else {
        text(&mut value)?
    };
    let timestamp_ms = value.try_get_i64().ok()?;
    let topic = if has_tags { tagged_topic(&mut value)? } else { None };
    Some(Committed { offset, leader_epoch, metadata, timestamp_ms, topic })
}

/// Reads the topic ID from the tagged fields. Returns `Some(None)` if it is absent or nil, and
/// `None` if the input is malformed.
#[expect(clippy::option_option, reason = "distinguishes truncated input from an absent tag")]
fn tagged_topic(value: &mut Bytes) -> Option<Option<TopicId>> {
    let mut topic = None;
    for _ in 0..varint::get(value)? {
        let (tag, length) = (varint::get(value)?, varint::get(value)?);
        let field = taken(value, length)?;
        if tag == TOPIC_TAG {
            let id: [u8; ID_BYTES] = field[..].try_into().ok()?;
            topic = Some(Uuid::from_bytes(id)).filter(|id| !id.is_nil()).map(TopicId);
        }
    }
    Some(topic)
}

/// Parses a group metadata record value, schema versions 0 to 3.
pub(crate) fn read_group(mut value: Bytes) -> Option<StoredGroup> {
    let version = value.try_get_i16().ok().filter(|version| (0..=3).contains(version))?;
    let mut group = StoredGroup {
        protocol_type: text(&mut value)?,
        generation: value.try_get_i32().ok()?,
        protocol: nullable(&mut value)?,
        leader: nullable(&mut value)?,
        since_ms: None,
        members: Vec::new(),
    };
    if version >= 2 {
        group.since_ms = Some(value.try_get_i64().ok()?);
    }
    for _ in 0..value.try_get_i32().ok()? {
        let id = text(&mut value)?;
        let instance_id = if version >= 3 { nullable(&mut value)? } else { None };
        let (client_id, client_host) = (text(&mut value)?, text(&mut value)?);
        let rebalance = if version >= 1 { Some(value.try_get_i32().ok()?) } else { None };
        let session_timeout_ms = value.try_get_i32().ok()?;
        group.members.push(StoredMember {
            id,
            instance_id,
            client_id,
            client_host,
            rebalance_timeout_ms: rebalance.unwrap_or(session_timeout_ms),
            session_timeout_ms,
            subscription: block(&mut value)?,
            assignment: block(&mut value)?,
        });
    }
    Some(group)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn record_encoding_matches_kafka() {
        let key = offset_key("g", "t", 3);
        assert_eq!(&key[..], [0, 1, 0, 1, b'g', 0, 1, b't', 0, 0, 0, 3]);
        let metadata = "m".to_owned();
        let mut committed =
            Committed { offset: 5, leader_epoch: 2, metadata, timestamp_ms: 9, topic: None };
        let value = offset_value(&committed);
        assert_eq!(
            &value[..],
            [0, 3, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 2, 0, 1, b'm', 0, 0, 0, 0, 0, 0, 0, 9]
        );
        assert_eq!(read_offset(value), Some(committed.clone()));
        committed.topic = Some(TopicId(Uuid::from_bytes([7; 16])));
        let value = offset_value(&committed);
        let head = [0, 4, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 2, 2, b'm', 0, 0, 0, 0, 0, 0, 0, 9];
        assert_eq!(&value[..], [&head[..], &[1, 0, 16], &[7; 16]].concat());
        assert_eq!(read_offset(value), Some(committed));
        assert_eq!(&group_key("g")[..], [0, 2, 0, 1, b'g']);
        assert_eq!(read_key(group_key("g")), Some(Key::Group("g".to_owned())));
        assert_eq!(read_key(Bytes::from_static(&[0, 9])), Some(Key::Unknown(9)));
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes: Vec<u8>) {
            let bytes = Bytes::from(bytes);
            // Any result is acceptable except a panic.
            let _ = (read_key(bytes.clone()), read_offset(bytes.clone()), read_group(bytes));
        }
    }

    #[test]
    fn non_ascii_commit_metadata_round_trips() {
        let committed = Committed {
            offset: 5,
            leader_epoch: 2,
            metadata: "é".to_owned(),
            timestamp_ms: 9,
            topic: Some(TopicId(Uuid::from_u128(7))),
        };
        assert_eq!(
            read_offset(offset_value(&committed)).map(|read| read.metadata),
            Some("é".to_owned())
        );
    }
}
