//! Derives a record from its [`Stamp`], and compares a record that was read with that derivation.
//!
//! | part | content |
//! |---|---|
//! | value | the stamp, then a space and filler up to the requested size |
//! | headers | the stamp if the value is null or empty, then the derived headers |
//! | key | any; the stamp has its checksum |
//! | timestamp | the send time, which the stamp has too |
//!
//! Filler depends on the stamp's checksum, so the bytes of two records cannot be exchanged. All
//! derived bytes are ASCII, which lets the client driver protocol carry them as strings.

use std::sync::LazyLock;

use history::record_check::{RecordDefect, TimestampType};
use wire::records::Payload;

use super::stamp::{Body, Sealed, Stamp, key_tag, leading_number, prefix, topic_tag};

/// The header with the stamp of a record that has a null or empty value.
const STAMP_HEADER: &str = "highwater-value";
pub(crate) const MAX_HEADERS: u8 = 3;
const MAX_HEADER_VALUE_BYTES: u32 = 40;
/// The length of the value prefix that every client driver returns.
const PREFIX_BYTES: usize = 32;
const MAX_EXCERPT_BYTES: usize = 24;

/// Filler repeats after this many bytes, so that large records compress quickly. A prime reveals
/// data that moved by whole sectors or pages.
const FILLER_PERIOD: usize = 4093;

static FILLER: LazyLock<String> = LazyLock::new(|| {
    let letter =
        |index: usize| b'a' + crc32c::crc32c(index.to_string().as_bytes()).to_be_bytes()[0] % 26;
    (0..FILLER_PERIOD).map(letter).map(char::from).collect()
});

/// Extends `text` to `length` bytes with the filler that `seed` selects.
pub(crate) fn fill(text: &mut String, length: usize, seed: u32) {
    let mut start = seed as usize % FILLER_PERIOD;
    text.reserve(length.saturating_sub(text.len()));
    while text.len() < length {
        text.push_str(&FILLER[start..FILLER_PERIOD.min(start + length - text.len())]);
        start = 0;
    }
}

/// The partition that a record is written to or read from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    /// A reader accepts later incarnations too: it may have missed that the topic was recreated.
    pub(crate) incarnation: u32,
}

impl<'a> Origin<'a> {
    /// Returns the origin for a reader that cannot know which incarnation it reads.
    pub(crate) const fn any_incarnation(topic: &'a str, partition: i32) -> Self {
        Self { topic, partition, incarnation: 0 }
    }
}

/// The choices that a producer makes for one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Shape {
    pub(crate) body: Body,
    pub(crate) key: Option<String>,
    /// The number of derived headers.
    pub(crate) headers: u8,
}

/// A record to send.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Encoded {
    pub(crate) key: Option<String>,
    pub(crate) value: Option<String>,
    pub(crate) headers: Vec<(String, Option<String>)>,
    /// `None` lets the client library choose the timestamp.
    pub(crate) time_ms: Option<i64>,
}

impl From<Encoded> for Payload {
    fn from(record: Encoded) -> Self {
        let headers = record.headers.into_iter();
        Self {
            key: record.key.map(Into::into),
            value: record.value.map(Into::into),
            time_ms: record.time_ms.unwrap_or(-1),
            headers: headers.map(|(name, value)| (name.into(), value.map(Into::into))).collect(),
        }
    }
}

pub(crate) type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// A record as a reader received it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadRecord<'a> {
    pub(crate) offset: i64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) headers: Vec<Header<'a>>,
    pub(crate) time_ms: i64,
    pub(crate) timestamp_type: TimestampType,
}

impl ReadRecord<'_> {
    /// Returns the bytes that should start with the stamp.
    fn stamped_bytes(&self) -> Option<&[u8]> {
        let header = || self.headers.iter().find(|(name, _)| *name == STAMP_HEADER.as_bytes())?.1;
        self.value.filter(|value| !value.is_empty()).or_else(header)
    }

    /// Returns the number that identifies the record in the history.
    pub(crate) fn sequence(&self) -> Option<i64> {
        leading_number(self.stamped_bytes()?)
    }
}

/// A difference between a record and its derivation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    pub(crate) defect: RecordDefect,
    pub(crate) expected: String,
    pub(crate) actual: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Comparison {
    pub(crate) differences: Vec<Difference>,
    /// The timestamp that the producer set, if the stamp is this run's and has one.
    pub(crate) sent_ms: Option<i64>,
}

/// The codec of one run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Codec {
    /// The start of the run in epoch milliseconds. Unlike the seed, it differs in a repeated run.
    pub(crate) start_ms: i64,
}

impl Codec {
    /// Returns the number that identifies the run in stamps.
    pub(crate) fn run(self) -> u32 {
        u32::try_from(self.start_ms & i64::from(u32::MAX)).unwrap_or_default()
    }

    pub(crate) fn encode(
        self,
        origin: Origin<'_>,
        producer: u64,
        sequence: i64,
        time_ms: Option<i64>,
        shape: Shape,
    ) -> Encoded {
        let stamp = Stamp {
            sequence,
            run: self.run(),
            topic: topic_tag(origin.topic),
            partition: origin.partition.cast_unsigned(),
            incarnation: origin.incarnation,
            producer,
            elapsed_ms: time_ms.map(|ms| ms - self.start_ms),
            body: shape.body,
            key: key_tag(shape.key.as_deref().map(str::as_bytes)),
            headers: shape.headers,
        };
        let Sealed { text, checksum, .. } = stamp.seal();
        let sealed = Sealed { stamp, text: text.as_str(), checksum };
        Encoded { key: shape.key, value: value_of(&sealed), headers: headers_of(&sealed), time_ms }
    }

    /// Compares every part of `record`, except a timestamp that the broker assigned.
    pub(crate) fn compare(self, origin: Origin<'_>, record: &ReadRecord<'_>) -> Comparison {
        let only = |difference| Comparison { differences: vec![difference], sent_ms: None };
        let Some(sealed) = record.stamped_bytes().and_then(Stamp::parse) else {
            return only(unstamped("a value with an intact checksum".to_owned(), record));
        };
        let stamp = &sealed.stamp;
        if let Some(difference) = self.compare_origin(origin, stamp) {
            return only(difference);
        }
        let mut differences = Vec::new();
        let mut differ =
            |defect, expected, actual| differences.push(Difference { defect, expected, actual });
        let value = value_of(&sealed);
        let value = value.as_deref().map(str::as_bytes);
        if value != record.value {
            let pairs = value.unwrap_or_default().iter().zip(record.value.unwrap_or_default());
            let start = pairs.take_while(|(expected, actual)| expected == actual).count();
            differ(RecordDefect::Value, excerpt(value, start), excerpt(record.value, start));
        }
        if key_tag(record.key) != stamp.key {
            let expected = match stamp.key {
                0 => "null".to_owned(),
                tag => format!("a key with checksum {tag:08x}"),
            };
            differ(RecordDefect::Key, expected, excerpt(record.key, 0));
        }
        let headers = headers_of(&sealed);
        let headers = borrow_headers(&headers);
        if headers != record.headers {
            let [expected, actual] = [&headers, &record.headers].map(|it| describe_headers(it));
            differ(RecordDefect::Headers, expected, actual);
        }
        let sent_ms = stamp.elapsed_ms.map(|ms| self.start_ms.saturating_add(ms));
        if let Some(sent_ms) = sent_ms
            && record.timestamp_type == TimestampType::CreateTime
            && record.time_ms != sent_ms
        {
            differ(RecordDefect::Timestamp, sent_ms.to_string(), record.time_ms.to_string());
        }
        Comparison { differences, sent_ms }
    }

    /// Compares the run and partition in the first bytes of a value, for a client driver that
    /// returns no more than those.
    pub(crate) fn compare_prefix(
        self,
        origin: Origin<'_>,
        record: &ReadRecord<'_>,
    ) -> Option<Difference> {
        let (topic, partition) = (topic_tag(origin.topic), origin.partition.cast_unsigned());
        let expected = prefix(record.sequence()?, self.run(), topic, partition);
        let pairs = expected.as_bytes().iter().zip(record.stamped_bytes()?);
        let differs = pairs.take(PREFIX_BYTES).any(|(expected, actual)| expected != actual);
        differs.then(|| unstamped(format!("a value that starts with `{expected}`"), record))
    }

    fn compare_origin(self, origin: Origin<'_>, stamp: &Stamp) -> Option<Difference> {
        let (defect, expected, actual) = if stamp.run != self.run() {
            let [expected, actual] = [self.run(), stamp.run].map(|run| format!("run {run:x}"));
            (RecordDefect::OtherRun, expected, actual)
        } else if stamp.topic != topic_tag(origin.topic) {
            let actual = format!("partition {} of another topic", stamp.partition);
            (RecordDefect::OtherPartition, format!("topic {}", origin.topic), actual)
        } else if stamp.partition != origin.partition.cast_unsigned() {
            let expected = format!("partition {}", origin.partition);
            (RecordDefect::OtherPartition, expected, format!("partition {}", stamp.partition))
        } else if stamp.incarnation < origin.incarnation {
            let [expected, actual] =
                [origin.incarnation, stamp.incarnation].map(|it| format!("incarnation {it}"));
            (RecordDefect::OtherIncarnation, expected, actual)
        } else {
            return None;
        };
        let actual = format!("{actual} (value {} of producer {})", stamp.sequence, stamp.producer);
        Some(Difference { defect, expected, actual })
    }
}

fn value_of(sealed: &Sealed<&str>) -> Option<String> {
    let length = match sealed.stamp.body {
        Body::Null => return None,
        Body::Empty => return Some(String::new()),
        Body::Padded(bytes) => bytes as usize,
    };
    let mut value = sealed.text.to_owned();
    if value.len() < length {
        value.push(' ');
        fill(&mut value, length, sealed.checksum);
    }
    Some(value)
}

fn headers_of(sealed: &Sealed<&str>) -> Vec<(String, Option<String>)> {
    let mut headers = Vec::new();
    if !matches!(sealed.stamp.body, Body::Padded(_)) {
        headers.push((STAMP_HEADER.to_owned(), Some(sealed.text.to_owned())));
    }
    // Descending names reveal a broker or client that sorts the headers.
    for number in (0..sealed.stamp.headers).rev() {
        let seed = sealed.checksum.rotate_right(u32::from(number) * 8);
        let length = match seed % 4 {
            0 => None,
            1 => Some(0),
            _ => Some(1 + seed / 4 % MAX_HEADER_VALUE_BYTES),
        };
        let value = length.map(|length| {
            let mut value = String::new();
            fill(&mut value, length as usize, seed);
            value
        });
        headers.push((format!("h{number}"), value));
    }
    headers
}

pub(crate) fn borrow_headers(headers: &[(String, Option<String>)]) -> Vec<Header<'_>> {
    let pairs = headers.iter();
    pairs.map(|(name, value)| (name.as_bytes(), value.as_deref().map(str::as_bytes))).collect()
}

fn unstamped(expected: String, record: &ReadRecord<'_>) -> Difference {
    let actual = excerpt(record.stamped_bytes().or(record.value), 0);
    Difference { defect: RecordDefect::Unrecognized, expected, actual }
}

/// Describes `bytes` from position `start` in one short line of ASCII.
fn excerpt(bytes: Option<&[u8]>, start: usize) -> String {
    let Some(bytes) = bytes else { return "null".to_owned() };
    let shown = &bytes[start..bytes.len().min(start + MAX_EXCERPT_BYTES)];
    if shown.len() == bytes.len() {
        return format!("`{}`", shown.escape_ascii());
    }
    format!("`{}` from byte {start} of {}", shown.escape_ascii(), bytes.len())
}

fn describe_headers(headers: &[Header<'_>]) -> String {
    let shown = headers.iter().take(usize::from(MAX_HEADERS) + 2);
    let shown =
        shown.map(|(name, value)| format!("{}={}", excerpt(Some(name), 0), excerpt(*value, 0)));
    format!("[{}]", shown.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const CODEC: Codec = Codec { start_ms: 1_800_000_000_000 };
    pub(crate) const ORIGIN: Origin<'_> = Origin { topic: "t", partition: 1, incarnation: 2 };

    pub(crate) fn encoded(body: Body) -> Encoded {
        let shape = Shape { body, key: Some("key".to_owned()), headers: MAX_HEADERS };
        CODEC.encode(ORIGIN, 3, 42, Some(CODEC.start_ms - 5), shape)
    }

    pub(crate) fn read(record: &Encoded) -> ReadRecord<'_> {
        ReadRecord {
            offset: 0,
            key: record.key.as_deref().map(str::as_bytes),
            value: record.value.as_deref().map(str::as_bytes),
            headers: borrow_headers(&record.headers),
            time_ms: record.time_ms.unwrap_or(0),
            timestamp_type: TimestampType::CreateTime,
        }
    }

    fn defects(record: &ReadRecord<'_>) -> Vec<RecordDefect> {
        CODEC.compare(ORIGIN, record).differences.iter().map(|it| it.defect).collect()
    }

    #[test]
    fn unchanged_record_of_any_shape_has_no_defect() {
        let sizes = (0..80).chain([10_000]).map(Body::Padded);
        for body in sizes.chain([Body::Null, Body::Empty]) {
            let record = encoded(body);
            assert_eq!((defects(&read(&record)), read(&record).sequence()), (vec![], Some(42)));
            if let (Body::Padded(bytes), Some(value)) = (body, &record.value) {
                assert!(value.starts_with("42 "));
                assert!(value.len() == bytes as usize || bytes < 60, "{bytes}: {value}");
            }
        }
    }

    #[test]
    fn every_changed_bit_and_length_of_a_value_is_detected() {
        let record = encoded(Body::Padded(90));
        let value = record.value.clone().unwrap().into_bytes();
        let flipped = (0..value.len() * 8).map(|bit| {
            let mut value = value.clone();
            value[bit / 8] ^= 1 << (bit % 8);
            value
        });
        let truncated = (0..value.len()).map(|length| value[..length].to_vec());
        for changed in flipped.chain(truncated).chain([[&value[..], b"a"].concat()]) {
            let found = defects(&ReadRecord { value: Some(&changed), ..read(&record) });
            let is_corrupt =
                matches!(found[..], [RecordDefect::Value | RecordDefect::Unrecognized]);
            assert!(is_corrupt, "{}: {found:?}", changed.escape_ascii());
        }
    }

    #[test]
    fn changed_part_is_named() {
        use RecordDefect::{Headers, Key, Timestamp, Value};
        type Change = fn(&mut ReadRecord<'_>);
        let cases: [(Change, &[RecordDefect]); 8] = [
            (|it| it.key = None, &[Key]),
            (|it| it.key = Some(b"kez"), &[Key]),
            (|it| it.value = Some(b""), &[Value]),
            (|it| it.headers.truncate(3), &[Headers]),
            (|it| it.headers.swap(1, 2), &[Headers]),
            (|it| it.headers.push((b"x", None)), &[Headers]),
            (|it| it.time_ms += 1, &[Timestamp]),
            (|it| (it.time_ms, it.timestamp_type) = (1, TimestampType::LogAppendTime), &[]),
        ];
        let tombstone = encoded(Body::Null);
        for (change, expected) in cases {
            let mut record = read(&tombstone);
            change(&mut record);
            assert_eq!(defects(&record), expected, "{record:?}");
        }
    }

    #[test]
    fn record_of_another_partition_incarnation_or_run_is_recognized() {
        use RecordDefect::{OtherIncarnation, OtherPartition, OtherRun};
        let record = encoded(Body::Padded(0));
        for (codec, origin, expected, differs_in_prefix) in [
            (CODEC, Origin { partition: 0, ..ORIGIN }, Some(OtherPartition), true),
            (CODEC, Origin { topic: "u", ..ORIGIN }, Some(OtherPartition), true),
            (CODEC, Origin { incarnation: 3, ..ORIGIN }, Some(OtherIncarnation), false),
            (CODEC, Origin::any_incarnation("t", 1), None, false),
            (Codec { start_ms: CODEC.start_ms + 1 }, ORIGIN, Some(OtherRun), true),
        ] {
            let differences = codec.compare(origin, &read(&record)).differences;
            assert_eq!(differences.first().map(|it| it.defect), expected);
            assert_eq!(codec.compare_prefix(origin, &read(&record)).is_some(), differs_in_prefix);
        }
    }
}
