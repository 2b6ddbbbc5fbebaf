//! Encodes a Fetch response in pieces, so that records can be sent from files between them.
//!
//! The library can only encode whole structures. Each level is therefore encoded with empty arrays,
//! and their contents are spliced in.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchResponse, ResponseHeader};
use kafka_protocol::protocol::{Encodable, HeaderVersion};

use super::varint;

/// First Fetch version with varint lengths and tagged fields (KIP-482).
const FIRST_FLEXIBLE: i16 = 12;
/// First Fetch version whose response has an error code and a session ID after the throttle time.
const FIRST_WITH_SESSION: i16 = 7;

/// Records that are sent separately from the encoded pieces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outside {
    /// Index of the topic in the response, and of the partition in the topic.
    pub place: (usize, usize),
    pub bytes: usize,
}

/// Encodes `response` as `outside.len() + 1` pieces, between which the records belong. `outside`
/// must be in response order.
///
/// # Errors
///
/// Fails if `version` cannot represent the response, or the frame is too long.
pub(crate) fn encode_split(
    version: i16,
    correlation_id: i32,
    mut response: FetchResponse,
    outside: &[Outside],
) -> anyhow::Result<Vec<Bytes>> {
    let mut frame =
        Frame { version, pieces: Vec::with_capacity(outside.len()), open: BytesMut::new() };
    frame.open.put_u32(0);
    let header = ResponseHeader::default().with_correlation_id(correlation_id);
    header.encode(&mut frame.open, FetchResponse::header_version(version))?;
    let topics = std::mem::take(&mut response.responses);
    let mut around = BytesMut::new();
    response.encode(&mut around, version)?;
    let behind = around.split_off(if version >= FIRST_WITH_SESSION { 10 } else { 4 });
    frame.open.put_slice(&around);
    frame.length(topics.len())?;
    let mut left = outside;
    for (number, topic) in topics.into_iter().enumerate() {
        frame.topic(number, topic, &mut left)?;
    }
    frame.open.put_slice(&behind[frame.empty_length()..]);
    frame.pieces.push(frame.open);
    let inside: usize = frame.pieces.iter().map(BytesMut::len).sum();
    let length = inside - 4 + outside.iter().map(|records| records.bytes).sum::<usize>();
    if let Some(first) = frame.pieces.first_mut() {
        first[..4].copy_from_slice(&u32::try_from(length)?.to_be_bytes());
    }
    Ok(frame.pieces.into_iter().map(BytesMut::freeze).collect())
}

struct Frame {
    version: i16,
    pieces: Vec<BytesMut>,
    /// The piece currently being written.
    open: BytesMut,
}

impl Frame {
    const fn is_flexible(&self) -> bool {
        self.version >= FIRST_FLEXIBLE
    }

    /// Returns the encoded size of an empty array or record set.
    const fn empty_length(&self) -> usize {
        if self.is_flexible() { 1 } else { 4 }
    }

    /// Like `empty_length`, plus the terminator of the enclosing structure.
    const fn empty_end(&self) -> usize {
        if self.is_flexible() { 2 } else { 4 }
    }

    /// Writes the length of an array or record set.
    fn length(&mut self, length: usize) -> anyhow::Result<()> {
        if self.is_flexible() {
            varint::put(&mut self.open, u32::try_from(length + 1)? as usize);
        } else {
            self.open.put_i32(i32::try_from(length)?);
        }
        Ok(())
    }

    /// Ends a structure without tagged fields.
    fn end(&mut self) {
        if self.is_flexible() {
            self.open.put_u8(0);
        }
    }

    fn topic(
        &mut self,
        number: usize,
        mut topic: FetchableTopicResponse,
        left: &mut &[Outside],
    ) -> anyhow::Result<()> {
        let partitions = std::mem::take(&mut topic.partitions);
        topic.encode(&mut self.open, self.version)?;
        self.open.truncate(self.open.len() - self.empty_end());
        self.length(partitions.len())?;
        for (index, partition) in partitions.into_iter().enumerate() {
            match left.split_first() {
                Some((records, others)) if records.place == (number, index) => {
                    *left = others;
                    self.partition_around(partition, records.bytes)?;
                }
                _ => partition.encode(&mut self.open, self.version)?,
            }
        }
        self.end();
        Ok(())
    }

    /// Ends the open piece where the `bytes` of the partition's records belong.
    fn partition_around(&mut self, partition: PartitionData, bytes: usize) -> anyhow::Result<()> {
        // Tagged fields of any size follow the records. The encodings with null and with empty
        // records first differ at their length.
        let (mut null, mut empty) = (BytesMut::new(), BytesMut::new());
        let partition = partition.with_records(None);
        partition.encode(&mut null, self.version)?;
        partition.with_records(Some(Bytes::new())).encode(&mut empty, self.version)?;
        let before = null.iter().zip(&empty).take_while(|(one, other)| one == other).count();
        self.open.put_slice(&empty[..before]);
        self.length(bytes)?;
        let piece = self.open.split();
        self.pieces.push(piece);
        self.open.put_slice(&empty[before + self.empty_length()..]);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::TopicName;
    use kafka_protocol::messages::fetch_response::NodeEndpoint;
    use kafka_protocol::protocol::StrBytes;
    use uuid::Uuid;

    use super::*;
    use crate::wire::frame::encode_response;

    fn response(records: &[&[u8]]) -> FetchResponse {
        let topics = records.chunks(2).zip(1_u128..).map(|(records, id)| {
            let partitions = records.iter().zip(0..).map(|(records, index)| {
                PartitionData::default()
                    .with_partition_index(index)
                    .with_high_watermark(77)
                    .with_records(Some(Bytes::copy_from_slice(records)))
            });
            FetchableTopicResponse::default()
                .with_topic(TopicName(StrBytes::from_string(format!("topic-{id}"))))
                .with_topic_id(Uuid::from_u128(id))
                .with_partitions(partitions.collect())
        });
        FetchResponse::default().with_responses(topics.collect())
    }

    /// The library's encoding is the reference.
    #[test]
    fn pieces_and_records_concatenate_to_full_response() {
        let long = vec![7; 300];
        let records: [&[u8]; 5] = [b"first", b"", &long, b"inside", b"last"];
        let outside = [(0, 0, 5), (1, 0, 300), (2, 0, 4)]
            .map(|(topic, partition, bytes)| Outside { place: (topic, partition), bytes });
        for version in 4..=18 {
            let mut whole = response(&records);
            let mut hollow = response(&[b"", b"", b"", b"inside", b""]);
            if version >= 16 {
                let endpoint = NodeEndpoint::default().with_port(9);
                whole.node_endpoints.push(endpoint.clone());
                hollow.node_endpoints.push(endpoint);
            }
            if version >= FIRST_FLEXIBLE {
                for response in [&mut whole, &mut hollow] {
                    let partition = &mut response.responses[1].partitions[0];
                    partition.current_leader.leader_epoch = 3;
                    partition.unknown_tagged_fields.insert(100, Bytes::from_static(b"cleaned"));
                }
            }
            let expected = encode_response(version, 42, &whole).unwrap();
            let pieces = encode_split(version, 42, hollow, &outside).unwrap();
            let between = [records[0], records[2], records[4], b""];
            let sent: Vec<u8> = pieces
                .iter()
                .zip(between)
                .flat_map(|(piece, records)| [piece, records].concat())
                .collect();
            assert_eq!(pieces.len(), 4);
            assert_eq!(sent, expected, "version {version}");
        }
    }

    /// Before version 12, the records' length is the last four bytes of the preceding piece.
    #[test]
    fn length_prefix_covers_separately_sent_records() {
        let outside = [Outside { place: (0, 0), bytes: 5 }];
        let pieces = encode_split(11, 42, response(&[b""]), &outside).unwrap();
        assert_eq!(pieces[0].last().copied(), Some(5));
    }
}
