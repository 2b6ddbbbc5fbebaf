//! Converts the record batches of a Fetch response to a tree and back.
//!
//! Each batch is the only element of a list that is named after its kind: `data`, `stamped` if it
//! has `LogAppendTime`, or `marker`. Each kind thereby has its own lies. Batches are encoded without
//! compression and with a new CRC, to which the field `crc` is added.

use bytes::{Buf as _, BufMut as _, Bytes};
use kafka_protocol::records::Compression;
use wire::decompress;
use wire::records::split_batch;

use super::tree::{Node, Tree as _};

const CODECS: [Compression; 5] = [
    Compression::None,
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];
const CODEC_MASK: u16 = 7;
const APPEND_TIME: u16 = 1 << 3;
const CONTROL: u16 = 1 << 5;
const FLAGS: [(&str, u16); 4] = [
    ("is_append_time", APPEND_TIME),
    ("is_transactional", 1 << 4),
    ("is_control", CONTROL),
    ("has_delete_horizon", 1 << 6),
];
/// The numbers between the attributes and the record count, with their sizes.
const HEADER: [(&str, usize); 6] = [
    ("last_offset_delta", 4),
    ("base_timestamp", 8),
    ("max_timestamp", 8),
    ("producer_id", 8),
    ("producer_epoch", 2),
    ("base_sequence", 4),
];
/// The size of the leader epoch, the magic byte and the CRC.
const UNCHECKED_BYTES: usize = 9;

pub(super) struct Batches;

impl Batches {
    #[expect(clippy::ref_option, reason = "the macro `structs` passes each field by reference")]
    pub(super) fn to_node(records: &Option<Bytes>) -> Node {
        let Some(mut rest) = records.clone() else { return Node::Null };
        Node::List(std::iter::from_fn(|| Some(decode(split_batch(&mut rest)?.0))).collect())
    }

    pub(super) fn from_node(node: &Node) -> Option<Bytes> {
        let kinds = node
            .elements()
            .iter()
            .flat_map(|it| ["data", "stamped", "marker"].map(|kind| it.field(kind)));
        (*node != Node::Null).then(|| kinds.flat_map(Node::elements).flat_map(encode).collect())
    }
}

fn decode(mut bytes: Bytes) -> Node {
    let (base_offset, _length) = (bytes.get_i64(), bytes.get_i32());
    let (leader_epoch, magic, _crc) = (bytes.get_i32(), bytes.get_i8(), bytes.get_u32());
    let attributes = bytes.get_u16();
    let mut fields = vec![
        ("base_offset", base_offset.to_node()),
        ("leader_epoch", leader_epoch.to_node()),
        ("magic", magic.to_node()),
        ("crc", Node::Number(0)),
        ("codec", Node::Number(0)),
    ];
    fields.extend(FLAGS.map(|(name, bit)| (name, Node::Flag(attributes & bit != 0))));
    fields.extend(HEADER.map(|(name, size)| (name, Node::Number(bytes.get_int(size)))));
    let count = bytes.get_i32();
    let mut bytes = decompress(&mut bytes, CODECS[usize::from(attributes & CODEC_MASK)]).unwrap();
    fields.push(("records", Node::List((0..count).map(|_| decode_record(&mut bytes)).collect())));
    let kind = match attributes {
        it if it & CONTROL != 0 => "marker",
        it if it & APPEND_TIME != 0 => "stamped",
        _ => "data",
    };
    Node::Struct(vec![(kind, Node::List(vec![Node::Struct(fields)]))])
}

fn encode(batch: &Node) -> Vec<u8> {
    let flags = FLAGS.iter().filter(|it| batch.get(it.0)).map(|it| it.1).sum::<u16>();
    let codec = batch.get::<i16>("codec").cast_unsigned() & CODEC_MASK;
    let mut checked = (flags | codec).to_be_bytes().to_vec();
    for (name, size) in HEADER {
        checked.put_int(batch.get(name), size);
    }
    let records = batch.field("records").elements();
    checked.put_i32(records.len().try_into().unwrap());
    for record in records {
        put_bytes(&mut checked, Some(&encode_record(record)));
    }
    let mut bytes = Vec::new();
    bytes.put_i64(batch.get("base_offset"));
    bytes.put_i32((UNCHECKED_BYTES + checked.len()).try_into().unwrap());
    bytes.put_i32(batch.get("leader_epoch"));
    bytes.put_i8(batch.get("magic"));
    bytes.put_u32(crc32c(&checked).wrapping_add_signed(batch.get("crc")));
    [bytes, checked].concat()
}

fn decode_record(bytes: &mut Bytes) -> Node {
    let bytes = &mut get_bytes(bytes).unwrap();
    let _unused_attributes = bytes.get_i8();
    let mut fields = vec![
        ("timestamp_delta", get_varint(bytes).to_node()),
        ("offset_delta", get_varint(bytes).to_node()),
    ];
    let pair = |bytes: &mut Bytes| ["key", "value"].map(|name| (name, get_bytes(bytes).to_node()));
    fields.extend(pair(bytes));
    let headers = (0..get_varint(bytes)).map(|_| Node::Struct(pair(bytes).into()));
    fields.push(("headers", Node::List(headers.collect())));
    Node::Struct(fields)
}

fn encode_record(record: &Node) -> Vec<u8> {
    let put_pair = |bytes: &mut Vec<u8>, node: &Node| {
        for name in ["key", "value"] {
            put_bytes(bytes, node.get::<Option<Bytes>>(name).as_deref());
        }
    };
    let (mut bytes, headers) = (vec![0], record.field("headers").elements());
    put_varint(&mut bytes, record.get("timestamp_delta"));
    put_varint(&mut bytes, record.get("offset_delta"));
    put_pair(&mut bytes, record);
    put_varint(&mut bytes, headers.len().try_into().unwrap());
    for header in headers {
        put_pair(&mut bytes, header);
    }
    bytes
}

fn get_varint(bytes: &mut Bytes) -> i64 {
    let length = bytes.iter().position(|it| *it < 0x80).unwrap() + 1;
    let groups = bytes.split_to(length);
    let zigzag = groups.iter().rev().fold(0, |all, it| all << 7 | u64::from(it & 0x7f));
    (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed()
}

fn put_varint(bytes: &mut Vec<u8>, value: i64) {
    let mut zigzag = (value << 1 ^ value >> 63).cast_unsigned();
    while zigzag >= 0x80 {
        bytes.push(zigzag.to_le_bytes()[0] | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag.to_le_bytes()[0]);
}

fn get_bytes(bytes: &mut Bytes) -> Option<Bytes> {
    usize::try_from(get_varint(bytes)).ok().map(|length| bytes.split_to(length))
}

fn put_bytes(bytes: &mut Vec<u8>, value: Option<&[u8]>) {
    put_varint(bytes, value.map_or(-1, |it| it.len().try_into().unwrap()));
    bytes.extend(value.unwrap_or_default());
}

/// Computes the checksum of a batch, independently of the library that the clients use.
pub(super) fn crc32c(bytes: &[u8]) -> u32 {
    let step = |crc: u32, _| (crc >> 1) ^ (0x82F6_3B78 * (crc & 1));
    !bytes.iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step))
}
