//! Makes background work run within a short test, by shortening the intervals in the config table.
//!
//! Topic configs are set under their broker-level names, which also apply to the internal topics.

use broker::config::settings::described;
use broker::topic_settings::SETTINGS;

/// The candidate values for each config whose name ends like this. These configs only decide when
/// work is done. Retention and expiration times are absent, because they change what must survive.
/// The first match applies.
const BY_SUFFIX: [(&str, &[&str]); 9] = [
    // Each check deletes the groups whose first member is still joining, which can take a second.
    ("offsets.retention.check.interval.ms", &["5000"]),
    (".interval.ms", &["100", "500"]),
    (".interval.seconds", &["1"]),
    (".interval.bytes", &["100"]),
    (".cleaner.backoff.ms", &["100", "500"]),
    (".cleanable.ratio", &["0.01"]),
    (".delay.ms", &["100", "500"]),
    (".roll.ms", &["500", "2000"]),
    (".between.snapshots", &["1000"]),
];

/// Parts of the names of configs that match a suffix but are timeouts, or are chosen elsewhere.
const EXCLUDED: [&str; 3] = ["heartbeat", "rebalance", "entries"];

/// Returns each config that paces background work, with its candidate values. `others` are a
/// system's configs that the table lacks.
pub(crate) fn configs(others: &[&'static str]) -> Vec<(&'static str, &'static [&'static str])> {
    let of_topics = SETTINGS.iter().map(|setting| setting.broker_name);
    let names =
        described().map(|(config, _)| config.name).chain(of_topics).chain(others.iter().copied());
    let names = names.filter(|name| !EXCLUDED.iter().any(|part| name.contains(part)));
    let values = |name: &str| BY_SUFFIX.iter().find(|(suffix, _)| name.ends_with(suffix));
    names.filter_map(|name| Some((name, values(name)?.1))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::SystemKind;

    #[test]
    fn group_cleanup_leaves_time_to_join() {
        assert!(configs(&[]).contains(&("offsets.retention.check.interval.ms", &["5000"])));
    }

    #[test]
    fn internal_topics_can_be_compacted_and_nothing_expires_early() {
        let others = SystemKind::Kafka.tuning().background_configs;
        let names: Vec<&str> = configs(others).into_iter().map(|(name, _)| name).collect();
        let compaction =
            ["log.roll.ms", "log.cleaner.backoff.ms", "log.cleaner.min.cleanable.ratio"];
        for name in compaction.iter().chain(others) {
            assert!(names.contains(name), "{name}");
        }
        for name in names.iter().filter(|name| !name.contains(".check.interval.")) {
            assert!(!name.contains("retention") && !name.contains("expiration"), "{name}");
        }
    }
}
