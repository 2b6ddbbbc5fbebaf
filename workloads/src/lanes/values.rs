//! The boundary values and legal oddities from which the generator samples arguments.

use std::ops::RangeInclusive;

use history::lane::Codec;

/// A topic config, with values in the form that `DescribeConfigs` returns.
pub(super) type ConfigChoices = (&'static str, &'static [&'static str]);

const MAX_LONG: &str = "9223372036854775807";

/// The configs that decide whether a short log rolls, is indexed, is cleaned or accepts writes at
/// all. The others have little effect without them, so these are sampled more often.
pub(super) const MAIN_CONFIGS: &[ConfigChoices] = &[
    ("cleanup.policy", &["compact", "compact", "delete", "compact,delete"]),
    ("index.interval.bytes", &["0", "1", "200"]),
    ("min.insync.replicas", &["1", "2", "3"]),
    ("retention.ms", &["-1", "0", "2000", "3600000", MAX_LONG]),
    ("segment.ms", &["1", "1", "500", MAX_LONG]),
];

pub(super) const OTHER_CONFIGS: &[ConfigChoices] = &[
    ("compression.gzip.level", &["1", "9"]),
    ("compression.lz4.level", &["1", "17"]),
    ("compression.type", &["uncompressed", "gzip", "snappy", "lz4", "zstd", "producer"]),
    ("compression.zstd.level", &["-7", "1"]),
    ("delete.retention.ms", &["0", "1000"]),
    ("file.delete.delay.ms", &["0", "1000"]),
    ("flush.messages", &["1", "3"]),
    ("flush.ms", &["0", "500"]),
    ("max.compaction.lag.ms", &["1", "2000"]),
    ("max.message.bytes", &["512", "2147483647"]),
    ("message.timestamp.after.max.ms", &["60000", MAX_LONG]),
    ("message.timestamp.before.max.ms", &["600000", MAX_LONG]),
    ("message.timestamp.type", &["LogAppendTime", "CreateTime"]),
    ("min.cleanable.dirty.ratio", &["0.0", "0.01", "1.0"]),
    ("min.compaction.lag.ms", &["0", "1000"]),
    ("retention.bytes", &["-1", "0", "1000", MAX_LONG]),
    ("segment.bytes", &["4096", "1048576"]),
    ("segment.index.bytes", &["48", "1024"]),
    ("segment.jitter.ms", &["1", "1000"]),
];

/// Returns the names of the topic configs that lanes set.
pub fn lane_configs() -> impl Iterator<Item = &'static str> {
    MAIN_CONFIGS.iter().chain(OTHER_CONFIGS).map(|(name, _)| *name)
}

/// Endings of topic names that resemble the names of a broker's own files and directories.
pub(super) const TOPIC_SUFFIXES: &[&str] =
    &["", "-0", "-", ".", "..", "_A", "-delete", "-future", "-stray", ".log", ".deleted", ".tmp"];

/// Endings of group IDs, transactional IDs and user names, which may contain any character.
pub(super) const ID_SUFFIXES: &[&str] = &["", " x", ":0", "/..", "=,", "%2F", "\"\\", "ä𝄞"];

/// Key lengths. Few keys make compaction likely.
pub(super) const KEYS: &[u8] = &[0, 1, 2, 3, 64];

/// The lengths of the keys that rarely recur.
pub(super) const COLD_KEYS: RangeInclusive<u8> = 10..=200;

pub(super) const CODECS: &[Codec] = &[Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// Value lengths, including those at which the length's varint grows.
pub(super) const VALUE_BYTES: &[u16] = &[0, 1, 10, 63, 64, 500];

/// Ages of timestamps: in the future, out of order, and beyond each `retention.ms` and its default.
pub(super) const AGES_MS: &[i32] = &[-1_800_000, -5_000, 1, 5_000, 7_200_000, 700_000_000];

/// Lengths of commit metadata, around the default `offset.metadata.max.bytes`.
pub(super) const METADATA_BYTES: &[u16] = &[0, 0, 0, 1, 10, 127, 4_096, 4_097];

/// Returns commit metadata of this length. Kafka applies its limit to characters, so only values
/// far below it have multibyte ones.
pub(super) fn commit_metadata(bytes: usize) -> String {
    const MAX_MULTIBYTE_LENGTH: usize = 1_024;
    let pairs = if bytes <= MAX_MULTIBYTE_LENGTH { bytes / 2 } else { 0 };
    "ä".repeat(pairs) + &"m".repeat(bytes - 2 * pairs)
}

/// The default `transaction.max.timeout.ms`.
pub(super) const MAX_TXN_TIMEOUT_MS: i32 = 900_000;

/// SCRAM iteration counts, around Kafka's limits.
pub(super) const ITERATIONS: &[i32] = &[4_095, 4_096, 4_097, 8_192, 16_384];

pub(super) const PERCENTAGES: &[u8] = &[0, 25, 50, 75, 99, 100];
