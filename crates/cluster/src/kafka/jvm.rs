//! JVM flags for Kafka nodes.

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
pub(super) const LOG_CONFIG: &str = include_str!("../../docker/kafka/log4j2.properties");
/// The same configuration for Log4j 1.
pub(super) const LOG4J1_CONFIG: &str = include_str!("../../docker/kafka/log4j.properties");
