//! JVM flags and log levels for Kafka nodes.

use std::fmt::Write as _;
use std::path::Path;

/// Broker heap size. Three brokers share a small host and hold little data.
pub(super) const HEAP: [&str; 2] = ["-Xms256m", "-Xmx512m"];
/// Flags for JVMs that run for a minute or two: a single GC thread and only the C1 compiler. The
/// perf data file is disabled because it is named after the pid, and every node is pid 1 in its
/// namespace.
pub(super) const JVM: [&str; 3] =
    ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"];
/// The heap size and flags that Kafka's start scripts (`kafka-server-start.sh`,
/// `kafka-run-class.sh`) use. Suited to long-running brokers.
pub(super) const STOCK: [&str; 9] = [
    "-Xms1G",
    "-Xmx1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-XX:-UsePerfData",
];
/// The log4j2 configuration of all nodes.
pub(super) const LOG_CONFIG: &str = include_str!("../../../docker/kafka/log4j2.properties");
/// The same configuration for Log4j 1.
const LOG4J1_CONFIG: &str = include_str!("../../../docker/kafka/log4j.properties");

/// What a user adds to the JVM of each node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JvmOptions {
    /// They follow the rig's flags, and so take precedence.
    pub flags: Vec<String>,
    /// Pairs of a logger and its level. The root logger has no name.
    pub log_levels: Vec<(Option<String>, String)>,
}

impl JvmOptions {
    /// Returns the jar or the library of the agent that `flag` loads.
    pub fn agent_of(flag: &str) -> Option<&Path> {
        let agent =
            flag.strip_prefix("-javaagent:").or_else(|| flag.strip_prefix("-agentpath:"))?;
        agent.split('=').next().map(Path::new)
    }

    /// Returns the flags. A JVM with two collectors does not start, so a chosen one deselects the rig's.
    pub(super) fn effective_flags(&self) -> impl Iterator<Item = &str> {
        let has_collector =
            self.flags.iter().any(|it| it.starts_with("-XX:+Use") && it.ends_with("GC"));
        let deselected =
            ["-XX:-UseSerialGC", "-XX:-UseG1GC"].into_iter().filter(move |_| has_collector);
        deselected.chain(self.flags.iter().map(String::as_str))
    }

    /// Returns the configurations for Log4j 2 and Log4j 1. A later property replaces an earlier one.
    pub(super) fn log_configs(&self) -> [String; 2] {
        let (mut new, mut old) = (LOG_CONFIG.to_owned(), LOG4J1_CONFIG.to_owned());
        for (number, (logger, level)) in self.log_levels.iter().enumerate() {
            let Some(logger) = logger else {
                let _ = writeln!(new, "rootLogger.level = {level}");
                let _ = writeln!(old, "log4j.rootLogger = {level}, out");
                continue;
            };
            // Log4j 2 would choose either of two entries for one logger.
            let suffix = format!(".name = {logger}");
            let existing = LOG_CONFIG.lines().find_map(|line| line.strip_suffix(&suffix));
            let key = existing.map_or_else(|| format!("logger.user{number}"), str::to_owned);
            let _ = writeln!(new, "{key}{suffix}\n{key}.level = {level}");
            let _ = writeln!(old, "log4j.logger.{logger} = {level}");
        }
        [new, old]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_replaces_that_of_a_configured_logger_and_adds_any_other() {
        let loggers = [None, Some("org.apache.kafka.clients"), Some("kafka.cluster")];
        let log_levels = loggers.map(|it| (it.map(str::to_owned), "DEBUG".to_owned())).to_vec();
        let [new, old] = JvmOptions { log_levels, ..JvmOptions::default() }.log_configs();
        for line in [
            "rootLogger.level = DEBUG",
            "logger.0.level = DEBUG",
            "logger.user2.name = kafka.cluster",
        ] {
            assert!(new.lines().any(|it| it == line), "{line}: {new}");
        }
        assert!(old.ends_with("log4j.logger.kafka.cluster = DEBUG\n"), "{old}");
    }

    #[test]
    fn chosen_collector_deselects_those_of_the_rig() {
        for (flag, count) in [("-XX:+UseZGC", 3), ("-XX:+UseCompressedOops", 1)] {
            let options = JvmOptions { flags: vec![flag.to_owned()], ..JvmOptions::default() };
            let flags: Vec<_> = options.effective_flags().collect();
            assert_eq!((flags.len(), flags.last()), (count, Some(&flag)));
        }
    }
}
