//! Converts responses to JSON, field by field. The protocol library has no such conversion.

use bytes::{Buf as _, Bytes};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::TimestampType;
use serde_json::{Map, Value as Json, json};
use uuid::Uuid;
use wire::error_name;
use wire::records::{Payload, decode_batches, split_batch};

use super::batches::digest;

/// The size of a batch's header, and of its fields before the leader epoch.
const HEADER_BYTES: usize = 61;
const LOG_OVERHEAD: usize = 12;

pub(super) trait Fields {
    fn to_json(&self) -> Json;
}

impl<T: Fields> Fields for Option<T> {
    fn to_json(&self) -> Json {
        self.as_ref().map_or(Json::Null, T::to_json)
    }
}

impl<T: Fields> Fields for Vec<T> {
    fn to_json(&self) -> Json {
        self.iter().map(T::to_json).collect()
    }
}

macro_rules! values {
    ($($($type:ty),+ => |$it:ident| $json:expr;)+) => {$($(
        impl Fields for $type {
            fn to_json(&self) -> Json {
                let $it = self;
                $json.into()
            }
        }
    )+)+};
}

values! {
    bool, i8, i16, i32, i64 => |it| *it;
    BrokerId, ProducerId => |it| it.0;
    StrBytes, GroupId, TopicName, TransactionalId => |it| it.as_str();
    Uuid => |it| it.to_string();
    Bytes => |it| it.escape_ascii().to_string();
}

fn object(fields: &[(&str, &dyn Fields)]) -> Json {
    let entries = fields.iter().map(|(name, value)| {
        let value = value.to_json();
        let code = value.as_i64().filter(|_| name.ends_with("error_code"));
        let error = code.and_then(|it| i16::try_from(it).ok()).map(ResponseError::try_from_code);
        let value = error.map_or(value, |it| it.map_or("NONE".to_owned(), error_name).into());
        ((*name).to_owned(), value)
    });
    Json::Object(entries.collect::<Map<_, _>>())
}

/// The complete batches in the records of a Fetch response.
struct Batches<'a>(&'a Option<Bytes>);

impl Fields for Batches<'_> {
    fn to_json(&self) -> Json {
        let Some(mut rest) = self.0.clone() else { return Json::Null };
        std::iter::from_fn(|| split_batch(&mut rest)).map(|(bytes, _)| batch(&bytes)).collect()
    }
}

fn batch(bytes: &Bytes) -> Json {
    let (Some(mut header), Ok((records, _))) =
        (bytes.get(..HEADER_BYTES), decode_batches(bytes.clone(), 0))
    else {
        return json!("a corrupt batch");
    };
    let records = records.into_iter().map(|it| {
        // A marker's value has the epoch of its coordinator.
        let value = it.value.filter(|_| !it.control);
        let payload = Payload { key: it.key, value, time_ms: 0, headers: it.headers };
        // With `LogAppendTime`, consumers use the batch's largest timestamp instead.
        let timestamp = (it.timestamp_type == TimestampType::Creation).then_some(it.timestamp);
        json!({ "offset": it.offset, "timestamp": timestamp, "digest": digest(&payload) })
    });
    let base_offset = header.split_off(..LOG_OVERHEAD).map(|mut it| it.get_i64());
    let (leader_epoch, magic, _crc) = (header.get_i32(), header.get_i8(), header.get_u32());
    json!({
        "base_offset": base_offset,
        "leader_epoch": leader_epoch,
        "magic": magic,
        "attributes": header.get_i16(),
        "last_offset_delta": header.get_i32(),
        "base_timestamp": header.get_i64(),
        "max_timestamp": header.get_i64(),
        "producer_id": header.get_i64(),
        "producer_epoch": header.get_i16(),
        "base_sequence": header.get_i32(),
        "records": records.collect::<Json>(),
    })
}

/// Implements [`Fields`] for the structs in modules of [`kafka_protocol::messages`].
macro_rules! structs {
    (@value $value:expr) => { $value };
    (@value $value:expr, $wrapper:ident) => { &super::$wrapper($value) };
    ($($module:ident { $($type:ident: $($field:ident $(= $wrapper:ident)?)+;)+ })+) => {
        $($(impl super::Fields for kafka_protocol::messages::$module::$type {
            fn to_json(&self) -> serde_json::Value {
                super::object(&[$((stringify!($field), structs!(@value &self.$field $(, $wrapper)?))),+])
            }
        })+)+

        #[test]
        fn every_field_of_the_protocol_library_is_listed() {
            use kafka_protocol::messages;
            $($(super::tests::assert_complete(&messages::$module::$type::default());)+)+
        }
    };
}

mod responses;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Debug;

    use history::lane::{Batch, Codec, Producer, RecordShape};
    use kafka_protocol::messages::fetch_response::PartitionData;

    use super::*;
    use crate::lanes::batches::{encode, new_record};

    pub(super) fn assert_complete(value: &(impl Fields + Debug)) {
        let text = format!("{value:#?}");
        let own = text.lines().filter_map(|line| line.strip_prefix("    ")?.split_once(':'));
        let names = own.map(|it| it.0).filter(|it| !it.starts_with([' ', 'u']) || *it == "user");
        let json = value.to_json();
        let listed: BTreeSet<_> = json.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(listed, names.collect(), "{text}");
    }

    #[test]
    fn error_codes_have_names_and_batches_are_decoded() {
        let batch = Batch {
            partition: 0,
            acks: -1,
            codec: Codec::Zstd,
            sequence: Some((Producer { id: 7, epoch: 2 }, 3)),
            txn: None,
            records: vec![new_record("a", 1, RecordShape::default(), 100)],
            max_time_ms: Some(101),
        };
        let records = Some(encode("a", &batch).unwrap());
        let json = PartitionData::default().with_error_code(1).with_records(records).to_json();
        assert_eq!(json["error_code"], "OFFSET_OUT_OF_RANGE");
        let found = &json["records"][0];
        let names =
            ["attributes", "max_timestamp", "producer_id", "producer_epoch", "base_sequence"];
        assert_eq!(names.map(|it| found[it].as_i64().unwrap()), [4, 101, 7, 2, 3]);
        assert_eq!(found["records"][0]["digest"], batch.records[0].digest);
    }
}
