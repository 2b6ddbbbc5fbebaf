//! Chooses the size, key and headers of a producer's records.
//!
//! With a [`Variety`], the shape is a function of the seed, the partition and the sequence number.
//! Most values have at most [`MAX_SMALL_BYTES`]. Every `period`th sequence number of a partition
//! gets a large one, which bounds the volume and keeps two of them out of one pipelined batch.

use history::{Key, KeyedRecordsValue, ObserverEvent};
use rand::RngExt as _;

use super::codec::{Codec, Encoded, MAX_HEADERS, Origin, Shape, fill};
use super::stamp::{Body, topic_tag};
use crate::shared::rng::stream;

const MAX_SMALL_BYTES: u32 = 1_000;
const MAX_KEY_BYTES: u32 = 60;
/// Mean time between the large records of the scheduled sends.
const LARGE_INTERVAL_S: f64 = 4.0;
/// Limits the large records of pipelined producers, whose rate does not depend on the plan.
const MIN_PERIOD: u32 = 400;

/// The record key of scripted sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordKey {
    pub name: String,
    /// Send a null value, which deletes the key from a compacted topic.
    pub is_tombstone: bool,
}

impl RecordKey {
    /// Returns the event that must precede the sends of `values` with this key.
    pub(crate) fn event(&self, partition: &Key, values: Vec<i64>) -> ObserverEvent {
        ObserverEvent::KeyedRecords(KeyedRecordsValue {
            partition: partition.to_string(),
            key: self.name.clone(),
            tombstones: self.is_tombstone,
            values,
        })
    }
}

/// The parameters of `--vary-records`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Variety {
    seed: u64,
    max_value_bytes: u32,
    period: u64,
}

impl Variety {
    pub(crate) fn new(seed: u64, max_value_bytes: u32, sends_per_s: f64) -> Self {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a valid rate")]
        let period = MIN_PERIOD.max((sends_per_s * LARGE_INTERVAL_S) as u32).into();
        Self { seed: stream(seed, "record shapes").random(), max_value_bytes, period }
    }

    fn shape(self, origin: Origin<'_>, sequence: i64) -> Shape {
        let place =
            u64::from(topic_tag(origin.topic)) << 32 | u64::from(origin.partition.cast_unsigned());
        let of_partition = mix(self.seed ^ place);
        let mut state = of_partition ^ sequence.cast_unsigned();
        let mut below = |limit: u32| {
            state = mix(state);
            u32::try_from(state % u64::from(limit)).unwrap_or_default()
        };
        let max = self.max_value_bytes;
        let is_large = sequence.cast_unsigned() % self.period == of_partition % self.period;
        let body = match below(10) {
            0..5 if is_large => Body::Padded(max),
            _ if is_large => Body::Padded(below(max + 1)),
            0 => Body::Null,
            1 => Body::Empty,
            2..6 => Body::Padded(0),
            _ => Body::Padded(below(max.min(MAX_SMALL_BYTES) + 1)),
        };
        let key = match below(4) {
            0 | 1 => None,
            2 => Some(String::new()),
            _ => {
                let mut key = unique_key(sequence);
                fill(&mut key, below(MAX_KEY_BYTES + 1) as usize, below(u32::MAX));
                Some(key)
            }
        };
        let headers = u8::try_from(below(2 * u32::from(MAX_HEADERS))).unwrap_or_default();
        Shape { body, key, headers: headers.saturating_sub(MAX_HEADERS - 1) }
    }
}

/// The `SplitMix64` function. A named stream per record would be too slow.
const fn mix(state: u64) -> u64 {
    let mut bits = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ bits >> 31
}

/// `#` starts a comment in scenarios, so these keys never collide with scripted ones.
fn unique_key(sequence: i64) -> String {
    format!("#{sequence}")
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Sizing {
    /// Values have at least this many bytes.
    AtLeast(u32),
    Varied(Variety),
}

impl Sizing {
    pub(crate) const MINIMAL: Self = Self::AtLeast(0);
}

/// Encodes the records of one producer instance.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordWriter {
    pub(crate) codec: Codec,
    pub(crate) producer: u64,
    pub(crate) sizing: Sizing,
    /// The topics may be compacted, so a record needs a unique key and a value in order to stay.
    pub(crate) is_compacted: bool,
    /// False if a client driver cannot carry ordered headers, or identify an empty value.
    pub(crate) has_whole_records: bool,
}

impl RecordWriter {
    pub(crate) fn encode(
        &self,
        origin: Origin<'_>,
        sequence: i64,
        time_ms: Option<i64>,
        scripted_key: Option<&RecordKey>,
    ) -> Encoded {
        let mut shape = match self.sizing {
            Sizing::AtLeast(bytes) => Shape { body: Body::Padded(bytes), key: None, headers: 0 },
            Sizing::Varied(variety) => variety.shape(origin, sequence),
        };
        if self.is_compacted {
            shape.key = Some(unique_key(sequence));
            if shape.body == Body::Null {
                shape.body = Body::Empty;
            }
        }
        if !self.has_whole_records {
            shape.headers = 0;
            if shape.body == Body::Empty {
                shape.body = Body::Padded(0);
            }
        }
        if let Some(RecordKey { name, is_tombstone }) = scripted_key {
            shape.key = Some(name.clone());
            if *is_tombstone {
                shape.body = Body::Null;
            }
        }
        self.codec.encode(origin, self.producer, sequence, time_ms, shape)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::codec::tests::{CODEC, ORIGIN, read};
    use super::*;

    fn records(seed: u64, is_compacted: bool, has_whole_records: bool) -> Vec<Encoded> {
        let sizing = Sizing::Varied(Variety::new(seed, 50_000, 10.0));
        let writer =
            RecordWriter { codec: CODEC, producer: 0, sizing, is_compacted, has_whole_records };
        (0..4_000).map(|sequence| writer.encode(ORIGIN, sequence, Some(0), None)).collect()
    }

    #[test]
    fn varied_records_cover_every_shape_within_a_bounded_volume() {
        let all = records(1, false, true);
        assert_eq!(all, records(1, false, true));
        assert_ne!(all, records(2, false, true));
        assert!(all.iter().all(|it| CODEC.compare(ORIGIN, &read(it)).differences.is_empty()));
        let sizes: Vec<_> = all.iter().map(|it| it.value.as_ref().map(String::len)).collect();
        assert!(sizes.contains(&None) && sizes.contains(&Some(0)));
        assert_eq!(sizes.iter().max(), Some(&Some(50_000)));
        assert!(sizes.iter().filter(|size| **size > Some(1_000)).count() <= 10);
        let keys: BTreeSet<_> =
            all.iter().map(|it| it.key.as_ref().map(String::is_empty)).collect();
        let headers: BTreeSet<_> = all.iter().map(|it| it.headers.len()).collect();
        assert_eq!((keys.len(), headers.len()), (3, usize::from(MAX_HEADERS) + 2));
    }

    #[test]
    fn compaction_cannot_remove_varied_records() {
        let all = records(1, true, true);
        assert!(all.iter().all(|record| record.value.is_some()));
        assert_eq!(all.iter().flat_map(|it| &it.key).collect::<BTreeSet<_>>().len(), all.len());
    }

    #[test]
    fn limited_driver_gets_headers_only_with_null_values() {
        for record in records(1, false, false) {
            assert_ne!(record.value.as_deref(), Some(""));
            assert_eq!(record.headers.len(), usize::from(record.value.is_none()));
        }
    }
}
