//! Topic configs and their broker-level defaults.

use std::collections::BTreeMap;

use crate::metadata::{Image, Resource};
use crate::types::NodeId;

/// A config's type and valid values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An integer in an inclusive range.
    Number { least: i64, most: i64 },
    /// true or false.
    Flag,
    /// A number from 0 to 1.
    Share,
    /// One of the listed values.
    OneOf(&'static [&'static str]),
    /// A comma-separated subset of the listed values.
    SomeOf(&'static [&'static str]),
    /// `*`, or a comma-separated list of `PARTITION:BROKER`.
    Replicas,
    /// The only supported value, and the reason why others are unsupported.
    Only(&'static str, &'static str),
}

/// A config definition.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Topic-level name.
    pub name: &'static str,
    /// Broker-level name.
    pub broker_name: &'static str,
    /// Kafka's default.
    pub default: &'static str,
    pub kind: Kind,
    /// True if Kafka's type of the config is INT.
    pub is_int: bool,
    /// False if Kafka takes the broker's default from a config in another unit, and lists no
    /// synonym for it.
    pub has_own_default: bool,
    pub doc: &'static str,
}

const fn setting(
    name: &'static str,
    broker_name: &'static str,
    default: &'static str,
    kind: Kind,
    doc: &'static str,
) -> Setting {
    let is_int = matches!(kind, Kind::Number { most, .. } if most <= i32::MAX as i64);
    Setting { name, broker_name, default, kind, is_int, has_own_default: true, doc }
}

pub(super) const fn number(
    name: &'static str,
    broker_name: &'static str,
    default: &'static str,
    least: i64,
    doc: &'static str,
) -> Setting {
    setting(name, broker_name, default, Kind::Number { least, most: i64::MAX }, doc)
}

const fn int(
    name: &'static str,
    broker_name: &'static str,
    default: &'static str,
    least: i64,
    doc: &'static str,
) -> Setting {
    let kind = Kind::Number { least, most: i32::MAX as i64 };
    setting(name, broker_name, default, kind, doc)
}

/// Defines a config of an unsupported feature, which accepts only its default.
const fn only(
    name: &'static str,
    broker_name: &'static str,
    default: &'static str,
    doc: &'static str,
) -> Setting {
    setting(name, broker_name, default, Kind::Only(default, doc), doc)
}

/// Marks a config without a broker-level name.
pub const NO_NAME: &str = "";
const NOT_TIERED: &str = "tiered storage is not supported";
const NOT_SHARED: &str = "share groups are not supported";

const fn replicas(name: &'static str, doc: &'static str) -> Setting {
    setting(name, NO_NAME, "", Kind::Replicas, doc)
}

/// Parses `PARTITION:BROKER`.
pub(super) fn replica(text: &str) -> Option<(i32, NodeId)> {
    let (index, broker) = text.trim().split_once(':')?;
    Some((index.parse().ok()?, NodeId(broker.parse().ok()?)))
}

/// All topic configs, with Kafka's defaults.
pub const SETTINGS: &[Setting] = &[
    setting(
        "cleanup.policy",
        "log.cleanup.policy",
        "delete",
        Kind::SomeOf(&["compact", "delete"]),
        "delete removes old segments; compact retains the latest record of each key",
    ),
    setting(
        "compression.gzip.level",
        "compression.gzip.level",
        "-1",
        Kind::Number { least: -1, most: 9 },
        "gzip compression level; -1 selects the default",
    ),
    Setting {
        is_int: true,
        ..only(
            "compression.lz4.level",
            "compression.lz4.level",
            "9",
            "LZ4 compression levels are not supported",
        )
    },
    setting(
        "compression.type",
        "compression.type",
        "producer",
        Kind::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        "compression codec of stored batches; producer retains the original codec",
    ),
    setting(
        "compression.zstd.level",
        "compression.zstd.level",
        "3",
        Kind::Number { least: -131_072, most: 22 },
        "Zstandard compression level",
    ),
    number(
        "delete.retention.ms",
        "log.cleaner.delete.retention.ms",
        "86400000",
        0,
        "retention time of tombstones in a compacted log",
    ),
    only("errors.deadletterqueue.group.enable", NO_NAME, "false", NOT_SHARED),
    number(
        "file.delete.delay.ms",
        "log.segment.delete.delay.ms",
        "60000",
        0,
        "time for which a deleted segment may still be read",
    ),
    number(
        "flush.messages",
        "log.flush.interval.messages",
        "9223372036854775807",
        1,
        "number of appended records that triggers an fsync",
    ),
    Setting {
        has_own_default: false,
        ..number(
            "flush.ms",
            "log.flush.interval.ms",
            "9223372036854775807",
            0,
            "time after which appended records are fsynced",
        )
    },
    replicas(
        "follower.replication.throttled.replicas",
        "followers that follower.replication.throttled.rate limits",
    ),
    int(
        "index.interval.bytes",
        "log.index.interval.bytes",
        "4096",
        0,
        "log bytes between offset index entries",
    ),
    replicas(
        "leader.replication.throttled.replicas",
        "leaders that leader.replication.throttled.rate limits",
    ),
    only("local.retention.bytes", "log.local.retention.bytes", "-2", NOT_TIERED),
    only("local.retention.ms", "log.local.retention.ms", "-2", NOT_TIERED),
    number(
        "max.compaction.lag.ms",
        "log.cleaner.max.compaction.lag.ms",
        "9223372036854775807",
        1,
        "maximum time before a record becomes eligible for compaction",
    ),
    int(
        "max.decompressed.message.bytes",
        "max.decompressed.message.bytes",
        "2147483639",
        0,
        "maximum size of a record after decompression",
    ),
    int("max.message.bytes", "message.max.bytes", "1048588", 0, "maximum size of a record batch"),
    number(
        "message.timestamp.after.max.ms",
        "log.message.timestamp.after.max.ms",
        "3600000",
        0,
        "maximum time by which a record's timestamp may be ahead of the broker's clock",
    ),
    number(
        "message.timestamp.before.max.ms",
        "log.message.timestamp.before.max.ms",
        "9223372036854775807",
        0,
        "maximum time by which a record's timestamp may be behind the broker's clock",
    ),
    setting(
        "message.timestamp.type",
        "log.message.timestamp.type",
        "CreateTime",
        Kind::OneOf(&["CreateTime", "LogAppendTime"]),
        "whether the producer or the broker sets record timestamps",
    ),
    setting(
        "min.cleanable.dirty.ratio",
        "log.cleaner.min.cleanable.ratio",
        "0.5",
        Kind::Share,
        "minimum fraction of the log that must be uncompacted before the cleaner runs",
    ),
    number(
        "min.compaction.lag.ms",
        "log.cleaner.min.compaction.lag.ms",
        "0",
        0,
        "minimum age of a record before it can be compacted",
    ),
    int(
        "min.insync.replicas",
        "min.insync.replicas",
        "1",
        1,
        "minimum ISR size for acks=all writes (R19)",
    ),
    setting(
        "preallocate",
        "log.preallocate",
        "false",
        Kind::Flag,
        "preallocate disk space for new segments",
    ),
    only("remote.copy.lag.bytes", "log.remote.copy.lag.bytes", "-1", NOT_TIERED),
    only("remote.copy.lag.ms", "log.remote.copy.lag.ms", "0", NOT_TIERED),
    only("remote.log.copy.disable", NO_NAME, "false", NOT_TIERED),
    only("remote.log.delete.on.disable", NO_NAME, "false", NOT_TIERED),
    only("remote.storage.enable", NO_NAME, "false", NOT_TIERED),
    number(
        "retention.bytes",
        "log.retention.bytes",
        "-1",
        -1,
        "log size above which old segments are deleted",
    ),
    Setting {
        has_own_default: false,
        ..number(
            "retention.ms",
            "log.retention.ms",
            "604800000",
            -1,
            "age after which segments are deleted",
        )
    },
    int("segment.bytes", "log.segment.bytes", "1073741824", 14, "maximum size of a segment"),
    int(
        "segment.index.bytes",
        "log.index.size.max.bytes",
        "10485760",
        4,
        "maximum size of a segment's index",
    ),
    Setting {
        has_own_default: false,
        ..number(
            "segment.jitter.ms",
            "log.roll.jitter.ms",
            "0",
            0,
            "maximum jitter subtracted from segment.ms, so that logs do not all roll at once",
        )
    },
    Setting {
        has_own_default: false,
        ..number(
            "segment.ms",
            "log.roll.ms",
            "604800000",
            1,
            "age at which the active segment is rolled",
        )
    },
    setting(
        "unclean.leader.election.enable",
        "unclean.leader.election.enable",
        "false",
        Kind::Flag,
        "as a last resort, elect a replica that may lack committed records (R29)",
    ),
];

/// Group configs. They apply to consumer groups (KIP-848).
pub const GROUP_SETTINGS: &[Setting] = &[
    int(
        "consumer.heartbeat.interval.ms",
        NO_NAME,
        "5000",
        1,
        "heartbeat interval of the members of a consumer group",
    ),
    int(
        "consumer.session.timeout.ms",
        NO_NAME,
        "45000",
        1,
        "session timeout of the members of a consumer group",
    ),
];

/// The source of a config value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Set for the topic.
    Topic,
    /// Dynamic per-broker config.
    Broker,
    /// Dynamic cluster-wide default.
    AllBrokers,
    /// Static broker config.
    File,
    /// Kafka's default.
    Default,
    /// Set for the group.
    Group,
}

/// Looks up a config by its topic-level name.
pub fn find(name: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.name == name)
}

/// Looks up a group config by name.
pub(crate) fn find_of_group(name: &str) -> Option<&'static Setting> {
    GROUP_SETTINGS.iter().find(|setting| setting.name == name)
}

/// Looks up a config by its broker-level name.
pub fn find_by_broker_name(name: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.broker_name == name && name != NO_NAME)
}

/// Returns true if `name` is the broker-level name of a topic config.
pub fn is_broker_level_name(name: &str) -> bool {
    find_by_broker_name(name).is_some()
}

impl Setting {
    /// Validates `value`. The error describes the valid values.
    pub fn check(&self, value: &str) -> Result<(), String> {
        let good = match self.kind {
            Kind::Number { least, most } => {
                value.parse::<i64>().is_ok_and(|number| (least..=most).contains(&number))
            }
            Kind::Flag => matches!(value, "true" | "false"),
            Kind::Share => value.parse::<f64>().is_ok_and(|share| (0.0..=1.0).contains(&share)),
            Kind::OneOf(values) => values.contains(&value),
            Kind::Replicas => {
                matches!(value, "" | "*") || value.split(',').all(|part| replica(part).is_some())
            }
            Kind::SomeOf(values) => {
                value.is_empty() || value.split(',').all(|part| values.contains(&part.trim()))
            }
            Kind::Only(only, _) => value == only,
        };
        if good { Ok(()) } else { Err(format!("{} is `{value}`; it must be {self}", self.name)) }
    }

    /// Normalizes and validates `value`: trims whitespace, lowercases booleans, formats ratios as
    /// decimals and deduplicates lists.
    pub(crate) fn accept(&self, value: &str) -> Result<String, String> {
        let value = value.trim();
        let value = match self.kind {
            Kind::Flag => value.to_ascii_lowercase(),
            Kind::Share => {
                value.parse::<f64>().map_or_else(|_| value.to_owned(), |share| format!("{share:?}"))
            }
            Kind::SomeOf(_) | Kind::Replicas => {
                let mut parts: Vec<&str> = Vec::new();
                for part in value.split(',').map(str::trim) {
                    if !parts.contains(&part) {
                        parts.push(part);
                    }
                }
                parts.join(",")
            }
            _ => value.to_owned(),
        };
        self.check(&value).map(|()| value)
    }
}

/// Describes the valid values.
impl std::fmt::Display for Setting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.kind {
            Kind::Number { least, most: i64::MAX } => write!(f, "an integer of at least {least}"),
            Kind::Number { least, most } => write!(f, "an integer from {least} to {most}"),
            Kind::Flag => write!(f, "true or false"),
            Kind::Share => write!(f, "a number from 0 to 1"),
            Kind::OneOf(values) => write!(f, "one of {}", values.join(", ")),
            Kind::Replicas => {
                write!(f, "* or a comma-separated list of PARTITION:BROKER")
            }
            Kind::SomeOf(values) => write!(f, "a comma-separated list of {}", values.join(", ")),
            Kind::Only(only, reason) => write!(f, "`{only}`: {reason}"),
        }
    }
}

/// Static configs from the broker's config file, by broker-level name.
pub type Defaults = BTreeMap<String, String>;

/// Returns a topic's effective config on `broker`, or on the controller if `None`. Precedence:
/// topic, broker, cluster-wide, static, Kafka's default.
pub fn effective(
    image: &Image,
    defaults: &Defaults,
    broker: Option<NodeId>,
    topic: &str,
    setting: &Setting,
) -> (String, Source) {
    let (value, source) = values_by_precedence(image, defaults, broker, topic, setting)
        .next()
        .unwrap_or((setting.default, Source::Default));
    (value.to_owned(), source)
}

/// Returns all values of a config, highest precedence first.
pub fn values_by_precedence<'a>(
    image: &'a Image,
    defaults: &'a Defaults,
    broker: Option<NodeId>,
    topic: &str,
    setting: &Setting,
) -> impl Iterator<Item = (&'a str, Source)> + use<'a> {
    let name = setting.broker_name;
    let of_topic = image.setting(&Resource::Topic(topic.to_owned()), setting.name);
    let of_broker = broker.and_then(|id| image.setting(&Resource::Broker(id), name));
    let of_all = image.setting(&Resource::AllBrokers, name);
    let in_file = defaults.get(name).map(String::as_str);
    let said = [
        (of_topic, Source::Topic),
        (of_broker, Source::Broker),
        (of_all, Source::AllBrokers),
        (in_file, Source::File),
        (Some(setting.default), Source::Default),
    ];
    said.into_iter().filter_map(|(value, source)| Some((value?, source)))
}

/// Returns a topic's effective config as an integer, or 0 if `name` is unknown or the value is not
/// an `i64`.
pub fn effective_number(
    image: &Image,
    defaults: &Defaults,
    broker: Option<NodeId>,
    topic: &str,
    name: &str,
) -> i64 {
    find(name)
        .and_then(|setting| effective(image, defaults, broker, topic, setting).0.parse().ok())
        .unwrap_or(0)
}

/// Returns a topic's effective config as a boolean, or false if `name` is unknown.
pub(crate) fn effective_flag(image: &Image, defaults: &Defaults, topic: &str, name: &str) -> bool {
    find(name).is_some_and(|setting| effective(image, defaults, None, topic, setting).0 == "true")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Record;

    #[test]
    fn defaults_are_valid() {
        for setting in SETTINGS {
            setting.check(setting.default).unwrap();
        }
    }

    #[test]
    fn most_specific_config_takes_precedence() {
        let setting = find("retention.ms").unwrap();
        let mut image = Image::default();
        let mut defaults = Defaults::new();
        let mut set = |resource, name: &str, value: &str| {
            let record =
                Record::Setting { resource, name: name.to_owned(), value: Some(value.to_owned()) };
            image.apply(1, &record).unwrap();
            image.clone()
        };
        let of = |image: &Image, defaults: &Defaults| {
            effective(image, defaults, Some(NodeId(1)), "orders", setting)
        };
        assert_eq!(of(&Image::default(), &defaults), ("604800000".to_owned(), Source::Default));
        defaults.insert("log.retention.ms".to_owned(), "4".to_owned());
        assert_eq!(of(&Image::default(), &defaults), ("4".to_owned(), Source::File));
        let all = set(Resource::AllBrokers, "log.retention.ms", "3");
        assert_eq!(of(&all, &defaults), ("3".to_owned(), Source::AllBrokers));
        let one = set(Resource::Broker(NodeId(1)), "log.retention.ms", "2");
        assert_eq!(of(&one, &defaults), ("2".to_owned(), Source::Broker));
        let topic = set(Resource::Topic("orders".to_owned()), "retention.ms", "1");
        assert_eq!(of(&topic, &defaults), ("1".to_owned(), Source::Topic));
    }

    #[test]
    fn config_values_are_normalized_as_in_kafka() {
        for (name, given, kept) in [
            ("retention.ms", " -1 ", "-1"),
            ("preallocate", "TRUE", "true"),
            ("min.cleanable.dirty.ratio", "1", "1.0"),
            ("cleanup.policy", "delete, compact,delete", "delete,compact"),
            ("compression.type", "zstd", "zstd"),
        ] {
            assert_eq!(find(name).unwrap().accept(given).as_deref(), Ok(kept), "{name}");
        }
        assert!(find("retention.ms").unwrap().accept("-2").is_err());
    }

    #[test]
    fn validation_error_lists_valid_values() {
        let error = find("cleanup.policy").unwrap().check("burn").unwrap_err();
        assert!(error.contains("compact, delete"), "{error}");
        let error = find("remote.storage.enable").unwrap().check("true").unwrap_err();
        assert!(error.contains("tiered storage"), "{error}");
        assert!(find("min.insync.replicas").unwrap().check("0").is_err());
        assert!(find("segment.bytes").unwrap().check("99999999999").is_err());
    }

    #[test]
    fn config_type_and_range_are_validated() {
        let takes = |name: &str, value: &str| find(name).unwrap().check(value).is_ok();
        for (name, good, bad) in [
            ("segment.bytes", ["14", "2147483647"], ["13", "2147483648"]),
            ("retention.ms", ["-1", "9223372036854775807"], ["-2", "1.5"]),
            ("compression.gzip.level", ["-1", "9"], ["-2", "10"]),
            ("compression.zstd.level", ["-131072", "22"], ["-131073", "23"]),
            ("preallocate", ["true", "false"], ["yes", ""]),
            ("min.cleanable.dirty.ratio", ["0", "1.0"], ["-0.1", "1.1"]),
            ("compression.type", ["zstd", "producer"], ["none", "lz4,gzip"]),
            ("cleanup.policy", ["", "delete, compact"], ["delete,", "delete,burn"]),
        ] {
            assert!(good.iter().all(|value| takes(name, value)), "{name}: {good:?}");
            assert!(!bad.iter().any(|value| takes(name, value)), "{name}: {bad:?}");
        }
    }

    #[test]
    fn configs_are_found_by_broker_and_group_name() {
        assert_eq!(find_by_broker_name("log.retention.ms").unwrap().name, "retention.ms");
        assert!(is_broker_level_name("log.retention.ms") && !is_broker_level_name("retention.ms"));
        // The placeholder of topic-only configs must not match.
        assert!(find_by_broker_name(NO_NAME).is_none());
        assert_eq!(find_of_group("consumer.session.timeout.ms").unwrap().default, "45000");
        assert!(find_of_group("retention.ms").is_none());
    }

    #[test]
    fn effective_configs_parse_as_numbers_and_booleans() {
        let mut image = Image::default();
        let file = Defaults::from([("message.max.bytes".to_owned(), "77".to_owned())]);
        let number = |name: &str| effective_number(&Image::default(), &file, None, "orders", name);
        assert_eq!(["max.message.bytes", "min.insync.replicas", "no.such"].map(number), [77, 1, 0]);
        let name = "unclean.leader.election.enable";
        assert!(!effective_flag(&image, &file, "orders", name));
        let record = Record::Setting {
            resource: Resource::Topic("orders".to_owned()),
            name: name.to_owned(),
            value: Some("true".to_owned()),
        };
        image.apply(1, &record).unwrap();
        assert!(effective_flag(&image, &file, "orders", name));
        assert!(!effective_flag(&image, &file, "others", name));
    }

    #[test]
    fn broker_config_overrides_cluster_default() {
        let mut image = Image::default();
        for (resource, value) in [(Resource::AllBrokers, "3"), (Resource::Broker(NodeId(1)), "2")] {
            let (name, value) = ("log.retention.ms".to_owned(), Some(value.to_owned()));
            image.apply(1, &Record::Setting { resource, name, value }).unwrap();
        }
        assert_eq!(
            effective_number(&image, &Defaults::new(), Some(NodeId(1)), "t", "retention.ms"),
            2
        );
    }
}
