//! Derives from its configs when a replica syncs its log. Planners, faults and checkers all use this.

/// When a replica syncs its log, besides at a segment roll and at a clean shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlushPolicy {
    /// The number of unsynced records that triggers a sync.
    max_records: Option<u64>,
    has_timer: bool,
}

impl FlushPolicy {
    /// The topic configs that decide the policy.
    pub const TOPIC_CONFIGS: [&str; 2] = ["flush.messages", "flush.ms"];

    /// `config` returns the value of a topic config or of a broker config.
    pub fn of<'a>(config: impl Fn(&str) -> Option<&'a str>) -> Self {
        let limit = |of_topic, of_broker| {
            let value = config(of_topic).or_else(|| config(of_broker))?.trim();
            // Kafka's default is the largest long. An invalid value counts as a limit that is reached.
            Some(value.parse().unwrap_or(0)).filter(|it: &u64| *it < i64::MAX.unsigned_abs())
        };
        let [messages, ms] = Self::TOPIC_CONFIGS;
        let is_fsync = config("log.durability").is_some_and(|it| it.trim() == "fsync");
        Self {
            max_records: is_fsync.then_some(1).or(limit(messages, "log.flush.interval.messages")),
            has_timer: limit(ms, "log.flush.interval.ms").is_some(),
        }
    }

    /// Returns true if the replica syncs each write before it acknowledges it.
    pub fn syncs_each_write(self) -> bool {
        self.max_records == Some(1)
    }

    /// Returns true if the replica may have synced some of the first `records` after a sync.
    pub fn may_sync_within(self, records: u64) -> bool {
        self.has_timer || self.max_records.is_some_and(|max| records >= max)
    }

    /// Returns true if the replica ever syncs a segment that it still writes to.
    pub fn may_sync(self) -> bool {
        self.may_sync_within(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_counts_and_a_topic_overrides_its_broker() {
        // Whether it syncs each write, within nine records, and ever.
        for (configs, expected) in [
            ("", [false, false, false]),
            ("log.durability=page-cache flush.ms=9223372036854775807", [false, false, false]),
            ("log.durability=fsync flush.messages=50", [true, true, true]),
            ("flush.messages=1", [true, true, true]),
            ("log.flush.interval.messages=1", [true, true, true]),
            ("log.flush.interval.messages=1 flush.messages=10", [false, false, true]),
            ("flush.messages=9", [false, true, true]),
            ("flush.ms=0", [false, true, true]),
            ("log.flush.interval.ms=200", [false, true, true]),
        ] {
            let pairs = || configs.split(' ').filter_map(|it| it.split_once('='));
            let it = FlushPolicy::of(|name| Some(pairs().find(|it| it.0 == name)?.1));
            let found = [it.syncs_each_write(), it.may_sync_within(9), it.may_sync()];
            assert_eq!(found, expected, "{configs}");
        }
    }
}
