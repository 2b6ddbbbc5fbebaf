//! The records of consumer groups in `__consumer_offsets`, in Kafka's formats (G8).
//!
//! A key is a record type, a group ID and, for a member's record, a member ID. A value is version 0
//! of a flexible schema: lengths are varints, and each structure ends with tagged fields.
//!
//! Replay keeps the last value of each key and assembles the groups at the end. It therefore does
//! not depend on intermediate states, which compaction can leave inconsistent.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use replication::types::TopicId;
use tokio::time::Instant;
use uuid::Uuid;

use super::group::ConsumerGroup;
use super::member::{
    AssignmentEpochs, CurrentAssignment, Member, MemberMetadata, Partitions, Pattern, by_topic,
};
use crate::coordinator::records::{put_text, taken, text};
use crate::wire::varint;

/// `ConsumerGroupMetadata`.
const GROUP: i16 = 3;
/// `ConsumerGroupMemberMetadata`.
const MEMBER: i16 = 5;
/// `ConsumerGroupTargetAssignmentMetadata`.
const TARGET_EPOCH: i16 = 6;
/// `ConsumerGroupTargetAssignmentMember`.
const TARGET: i16 = 7;
/// `ConsumerGroupCurrentMemberAssignment`.
const CURRENT: i16 = 8;

const VALUE_VERSION: i16 = 0;
const NO_TAGS: u8 = 0;
const METADATA_HASH_TAG: u8 = 0;
const ASSIGNMENT_EPOCHS_TAG: u8 = 0;

/// Kafka's member states.
const STABLE: i8 = 0;
const UNREVOKED_PARTITIONS: i8 = 1;
const UNRELEASED_PARTITIONS: i8 = 2;

/// G8: returns the records that change a group from `old` to `new`, in the order that Kafka's
/// replay requires. `None` is a group that does not exist.
pub(crate) fn changes(
    name: &str,
    old: Option<&ConsumerGroup>,
    new: Option<&ConsumerGroup>,
) -> Vec<(Bytes, Option<Bytes>)> {
    let mut records = Vec::new();
    let mut push = |kind: i16, member: Option<&str>, value: Option<Bytes>| {
        let mut key = BytesMut::new();
        key.put_i16(kind);
        for part in [Some(name), member].into_iter().flatten() {
            put_text(&mut key, part);
        }
        records.push((key.freeze(), value));
    };
    for id in old.iter().flat_map(|old| old.members.keys()) {
        if new.is_none_or(|new| !new.members.contains_key(id)) {
            for kind in [CURRENT, TARGET, MEMBER] {
                push(kind, Some(id), None);
            }
        }
    }
    let Some(new) = new else {
        push(TARGET_EPOCH, None, None);
        push(GROUP, None, None);
        return records;
    };
    let changed = |is_same: fn(&Member, &Member) -> bool| {
        new.members.iter().filter(move |(id, member)| {
            old.and_then(|old| old.members.get(*id)).is_none_or(|old| !is_same(old, member))
        })
    };
    for (id, member) in changed(|old, new| old.metadata == new.metadata) {
        push(MEMBER, Some(id), Some(value(|out| put_metadata(out, &member.metadata))));
    }
    if old.is_none_or(|old| old.epoch != new.epoch) {
        push(GROUP, None, Some(group_value(new)));
    }
    for (id, member) in changed(|old, new| old.target == new.target) {
        push(TARGET, Some(id), Some(value(|out| put_partitions(out, &member.target, None))));
    }
    if old.is_none_or(|old| old.assignment_epoch != new.assignment_epoch) {
        push(TARGET_EPOCH, None, Some(value(|out| out.put_i32(new.assignment_epoch))));
    }
    for (id, member) in changed(|old, new| old.current == new.current) {
        push(CURRENT, Some(id), Some(value(|out| put_current(out, &member.current))));
    }
    records
}

/// Encodes a value without tagged fields.
fn value(put_fields: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(VALUE_VERSION);
    put_fields(&mut out);
    out.put_u8(NO_TAGS);
    out.freeze()
}

fn group_value(group: &ConsumerGroup) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(VALUE_VERSION);
    out.put_i32(group.epoch);
    // One tagged field of eight bytes.
    out.put_slice(&[1, METADATA_HASH_TAG, 8]);
    out.put_i64(group.metadata_hash);
    out.freeze()
}

fn put_string(out: &mut BytesMut, string: Option<&str>) {
    varint::put(out, string.map_or(0, |string| string.len() + 1));
    out.put_slice(string.unwrap_or_default().as_bytes());
}

fn put_metadata(out: &mut BytesMut, metadata: &MemberMetadata) {
    put_string(out, metadata.instance_id.as_deref());
    put_string(out, metadata.rack_id.as_deref());
    put_string(out, Some(&metadata.client_id));
    put_string(out, Some(&metadata.client_host));
    varint::put(out, metadata.topics.len() + 1);
    for topic in &metadata.topics {
        put_string(out, Some(topic));
    }
    put_string(out, Some(metadata.pattern.as_ref().map_or("", |pattern| &pattern.source)));
    out.put_i32(metadata.rebalance_timeout_ms);
    put_string(out, metadata.assignor.as_deref());
}

fn put_partitions(out: &mut BytesMut, partitions: &Partitions, epochs: Option<&AssignmentEpochs>) {
    let topics = by_topic(partitions);
    varint::put(out, topics.len() + 1);
    for (topic, indexes) in topics {
        out.put_slice(topic.0.as_bytes());
        put_int32s(out, &indexes);
        let epochs: Option<Vec<i32>> =
            indexes.iter().map(|index| epochs?.get(&(topic, *index)).copied()).collect();
        if let Some(epochs) = epochs {
            let mut field = BytesMut::new();
            put_int32s(&mut field, &epochs);
            out.put_slice(&[1, ASSIGNMENT_EPOCHS_TAG]);
            varint::put(out, field.len());
            out.put_slice(&field);
        } else {
            out.put_u8(NO_TAGS);
        }
    }
}

fn put_int32s(out: &mut BytesMut, numbers: &[i32]) {
    varint::put(out, numbers.len() + 1);
    for number in numbers {
        out.put_i32(*number);
    }
}

fn put_current(out: &mut BytesMut, current: &CurrentAssignment) {
    out.put_i32(current.epoch);
    out.put_i32(current.previous_epoch);
    out.put_i8(match (current.revoking.is_empty(), current.awaits_release) {
        (false, _) => UNREVOKED_PARTITIONS,
        (true, true) => UNRELEASED_PARTITIONS,
        (true, false) => STABLE,
    });
    put_partitions(out, &current.assigned, Some(&current.held_since));
    put_partitions(out, &current.revoking, Some(&current.held_since));
}

/// The last value of each of a group's keys.
#[derive(Debug, Default)]
struct StoredGroup {
    /// The group epoch and the metadata hash.
    epoch: Option<(i32, i64)>,
    assignment_epoch: Option<i32>,
    metadata: BTreeMap<String, MemberMetadata>,
    targets: BTreeMap<String, Partitions>,
    assignments: BTreeMap<String, CurrentAssignment>,
}

/// The consumer group records replayed so far.
#[derive(Debug, Default)]
pub(crate) struct Replay(BTreeMap<String, StoredGroup>);

impl Replay {
    /// Applies a record, unless it has another type. Returns `None` if it is malformed.
    pub(crate) fn apply(&mut self, mut key: Bytes, mut value: Option<Bytes>) -> Option<()> {
        let kind = key.try_get_i16().ok()?;
        if ![GROUP, MEMBER, TARGET_EPOCH, TARGET, CURRENT].contains(&kind) {
            return Some(());
        }
        if let Some(value) = &mut value {
            value.try_get_i16().ok().filter(|version| *version == VALUE_VERSION)?;
        }
        let group = self.0.entry(text(&mut key)?).or_default();
        match (kind, value) {
            (GROUP, None) => group.epoch = None,
            (GROUP, Some(mut value)) => group.epoch = Some(read_group(&mut value)?),
            (TARGET_EPOCH, None) => group.assignment_epoch = None,
            (TARGET_EPOCH, Some(mut value)) => {
                group.assignment_epoch = Some(value.try_get_i32().ok()?);
            }
            (MEMBER, value) => set(&mut group.metadata, key, value, read_metadata)?,
            (TARGET, value) => set(&mut group.targets, key, value, read_target)?,
            (_, value) => set(&mut group.assignments, key, value, read_current)?,
        }
        Some(())
    }

    /// Returns the groups. Each member's session and rebalance timeouts start again at `now`.
    pub(crate) fn into_groups(
        self,
        now: Instant,
        session_timeout: impl Fn(&str) -> Duration,
    ) -> BTreeMap<String, ConsumerGroup> {
        let restore = |(name, mut stored): (String, StoredGroup)| {
            let (epoch, metadata_hash) = stored.epoch?;
            let assignment_epoch = stored.assignment_epoch.unwrap_or(0);
            let mut group =
                ConsumerGroup { epoch, assignment_epoch, metadata_hash, ..Default::default() };
            let session_timeout = session_timeout(&name);
            for (id, metadata) in stored.metadata {
                let mut member = Member::new(now, session_timeout);
                member.metadata = metadata;
                member.target = stored.targets.remove(&id).unwrap_or_default();
                member.current = stored.assignments.remove(&id).unwrap_or_default();
                group.members.insert(id, member);
            }
            Some((name, group))
        };
        self.0.into_iter().filter_map(restore).collect()
    }
}

/// Stores or deletes the value of the member whose ID is the rest of `key`.
fn set<T>(
    values: &mut BTreeMap<String, T>,
    mut key: Bytes,
    value: Option<Bytes>,
    read: fn(&mut Bytes) -> Option<T>,
) -> Option<()> {
    let member_id = text(&mut key)?;
    match value {
        Some(mut value) => values.insert(member_id, read(&mut value)?),
        None => values.remove(&member_id),
    };
    Some(())
}

fn read_tags(value: &mut Bytes) -> Option<BTreeMap<u64, Bytes>> {
    let count = varint::get(value)?;
    let field = |_| {
        let (tag, length) = (varint::get(value)?, varint::get(value)?);
        Some((tag, taken(value, length)?))
    };
    (0..count).map(field).collect()
}

/// Reads the length of an array or string, where null counts as empty.
fn read_length(value: &mut Bytes) -> Option<u64> {
    Some(varint::get(value)?.saturating_sub(1))
}

/// Reads a string, where null counts as empty. Optional fields are never stored as empty strings.
fn read_string(value: &mut Bytes) -> Option<String> {
    let length = read_length(value)?;
    String::from_utf8(taken(value, length)?.to_vec()).ok()
}

fn read_group(value: &mut Bytes) -> Option<(i32, i64)> {
    let epoch = value.try_get_i32().ok()?;
    let hash = read_tags(value)?.remove(&u64::from(METADATA_HASH_TAG));
    Some((epoch, hash.map_or(Some(0), |mut hash| hash.try_get_i64().ok())?))
}

fn read_metadata(value: &mut Bytes) -> Option<MemberMetadata> {
    let optional = |string: String| Some(string).filter(|string| !string.is_empty());
    Some(MemberMetadata {
        instance_id: optional(read_string(value)?),
        rack_id: optional(read_string(value)?),
        client_id: read_string(value)?,
        client_host: read_string(value)?,
        topics: (0..read_length(value)?).map(|_| read_string(value)).collect::<Option<_>>()?,
        pattern: match optional(read_string(value)?) {
            Some(source) => Some(Pattern::new(&source)?),
            None => None,
        },
        rebalance_timeout_ms: value.try_get_i32().ok()?,
        assignor: optional(read_string(value)?),
    })
}

fn read_int32s(value: &mut Bytes) -> Option<Vec<i32>> {
    (0..read_length(value)?).map(|_| value.try_get_i32().ok()).collect()
}

/// Reads partitions and their assignment epochs, which are optional.
fn read_partitions(value: &mut Bytes, default_epoch: i32) -> Option<AssignmentEpochs> {
    let mut partitions = AssignmentEpochs::new();
    for _ in 0..read_length(value)? {
        let topic = TopicId(Uuid::from_u128(value.try_get_u128().ok()?));
        let indexes = read_int32s(value)?;
        let epochs = match read_tags(value)?.remove(&u64::from(ASSIGNMENT_EPOCHS_TAG)) {
            Some(mut field) => read_int32s(&mut field)?,
            None => Vec::new(),
        };
        let epochs = epochs.into_iter().chain(std::iter::repeat(default_epoch));
        partitions.extend(indexes.into_iter().map(|index| (topic, index)).zip(epochs));
    }
    Some(partitions)
}

fn read_target(value: &mut Bytes) -> Option<Partitions> {
    Some(read_partitions(value, 0)?.into_keys().collect())
}

fn read_current(value: &mut Bytes) -> Option<CurrentAssignment> {
    let (epoch, previous_epoch) = (value.try_get_i32().ok()?, value.try_get_i32().ok()?);
    let awaits_release = value.try_get_i8().ok()? == UNRELEASED_PARTITIONS;
    let assigned = read_partitions(value, epoch.max(0))?;
    let revoking = read_partitions(value, epoch.max(0))?;
    Some(CurrentAssignment {
        epoch,
        previous_epoch,
        awaits_release,
        assigned: assigned.keys().copied().collect(),
        revoking: revoking.keys().copied().collect(),
        held_since: assigned.into_iter().chain(revoking).collect(),
    })
}
