//! Definitions of the benchmark's measurements and metrics.
//!
//! The method of each is in `docs/comparison.md#benchmarks`.

use clap::ValueEnum;
use serde::Serialize;

/// A measurement that can be selected individually.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Measure {
    /// Time from the first process start until a topic with a full ISR accepts an acks=all write.
    Start,
    /// Memory of the brokers, idle and after the produce phase.
    Memory,
    /// Maximum produce throughput, for each record size.
    Produce,
    /// Consume throughput, for each record size.
    Consume,
    /// Fetch throughput of a client that does not decode records.
    Fetch,
    /// Latency at a modest, fixed rate.
    Latency,
    /// Transaction throughput and commit latency.
    Transactions,
    /// Time from the SIGKILL of a leader to the partition's next acknowledged send.
    Failover,
    /// CPU time of a write and of a creation, and a rolling restart, with up to 5,000 idle
    /// partitions. Runs only if it is named.
    Scale,
}

impl Measure {
    /// All measurements, in the order that a trial runs them.
    pub(crate) const ALL: [Self; 9] = [
        Self::Start,
        Self::Memory,
        Self::Produce,
        Self::Consume,
        Self::Fetch,
        Self::Latency,
        Self::Transactions,
        Self::Failover,
        Self::Scale,
    ];

    /// Returns the name used on the command line and in JSON.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Memory => "memory",
            Self::Produce => "produce",
            Self::Consume => "consume",
            Self::Fetch => "fetch",
            Self::Latency => "latency",
            Self::Transactions => "transactions",
            Self::Failover => "failover",
            Self::Scale => "scale",
        }
    }
}

/// The direction in which a metric improves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Better {
    Higher,
    Lower,
}

/// A value by which systems are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Metric {
    pub measure: Measure,
    /// Key in the measurement's values, including the unit.
    pub name: &'static str,
    /// Display label.
    pub label: &'static str,
    pub(crate) better: Better,
}

const fn metric(
    measure: Measure,
    name: &'static str,
    label: &'static str,
    better: Better,
) -> Metric {
    Metric { measure, name, label, better }
}

pub(crate) const COLD_START_MS: &str = "cold_start_ms";
pub(crate) const COLD_START_WITH_FORMAT_MS: &str = "cold_start_with_format_ms";
pub(crate) const RSS_SUM_MIB: &str = "rss_sum_mib";
pub(crate) const RSS_MAX_MIB: &str = "rss_max_mib";
pub(crate) const PSS_SUM_MIB: &str = "pss_sum_mib";
pub(crate) const PSS_MAX_MIB: &str = "pss_max_mib";
pub(crate) const MB_PER_S: &str = "throughput_mb_per_s";
pub(crate) const RECORDS_PER_S: &str = "throughput_records_per_s";
pub(crate) const CPU_PER_GB_MS: &str = "broker_cpu_per_gb_ms";
pub(crate) const SENDFILE_PERCENT: &str = "share_of_sendfile_percent";
pub(crate) const ACK_P50_MS: &str = "ack_p50_ms";
pub(crate) const ACK_P99_MS: &str = "ack_p99_ms";
pub(crate) const ACK_P999_MS: &str = "ack_p999_ms";
pub(crate) const END_TO_END_P50_MS: &str = "end_to_end_p50_ms";
pub(crate) const END_TO_END_P99_MS: &str = "end_to_end_p99_ms";
pub(crate) const TRANSACTIONS_PER_S: &str = "throughput_transactions_per_s";
pub(crate) const COMMIT_P50_MS: &str = "commit_p50_ms";
pub(crate) const COMMIT_P99_MS: &str = "commit_p99_ms";
pub(crate) const TRANSACTION_P50_MS: &str = "transaction_p50_ms";
pub(crate) const TIME_TO_OK_MS: &str = "time_to_ok_ms";
pub(crate) const TIME_TO_LEADER_MS: &str = "time_to_leader_ms";
pub(crate) const CREATE_CPU_MS: &str = "create_cpu_ms";
pub(crate) const WRITE_CPU_MS: &str = "write_cpu_ms";
pub(crate) const RESTART_MS: &str = "rolling_restart_ms";

/// All compared metrics, in table order.
pub(crate) const METRICS: [Metric; 32] = {
    use Better::{Higher, Lower};
    use Measure::{Consume, Failover, Fetch, Latency, Memory, Produce, Scale, Start, Transactions};
    [
        metric(Start, COLD_START_MS, "first process to acks=all write, ms", Lower),
        metric(Start, COLD_START_WITH_FORMAT_MS, "including storage formatting, ms", Lower),
        metric(Memory, RSS_SUM_MIB, "RSS of all brokers, MiB", Lower),
        metric(Memory, RSS_MAX_MIB, "RSS of the largest, MiB", Lower),
        metric(Memory, PSS_SUM_MIB, "PSS of all brokers, MiB", Lower),
        metric(Memory, PSS_MAX_MIB, "PSS of the largest, MiB", Lower),
        metric(Produce, MB_PER_S, "throughput, MB/s", Higher),
        metric(Produce, RECORDS_PER_S, "throughput, records/s", Higher),
        metric(Produce, ACK_P50_MS, "send to ack p50, ms", Lower),
        metric(Produce, ACK_P99_MS, "send to ack p99, ms", Lower),
        metric(Produce, ACK_P999_MS, "send to ack p99.9, ms", Lower),
        metric(Produce, CPU_PER_GB_MS, "broker CPU per GB, ms", Lower),
        metric(Consume, MB_PER_S, "throughput, MB/s", Higher),
        metric(Consume, RECORDS_PER_S, "throughput, records/s", Higher),
        metric(Consume, CPU_PER_GB_MS, "broker CPU per GB, ms", Lower),
        metric(Fetch, MB_PER_S, "throughput, MB/s", Higher),
        metric(Fetch, SENDFILE_PERCENT, "share of a sendfile loop, %", Higher),
        metric(Fetch, CPU_PER_GB_MS, "broker CPU per GB, ms", Lower),
        metric(Latency, ACK_P50_MS, "send to ack p50, ms", Lower),
        metric(Latency, ACK_P99_MS, "send to ack p99, ms", Lower),
        metric(Latency, ACK_P999_MS, "send to ack p99.9, ms", Lower),
        metric(Latency, END_TO_END_P50_MS, "send to read p50, ms", Lower),
        metric(Latency, END_TO_END_P99_MS, "send to read p99, ms", Lower),
        metric(Transactions, TRANSACTIONS_PER_S, "throughput, transactions/s", Higher),
        metric(Transactions, COMMIT_P50_MS, "commit p50, ms", Lower),
        metric(Transactions, COMMIT_P99_MS, "commit p99, ms", Lower),
        metric(Transactions, TRANSACTION_P50_MS, "begin to committed p50, ms", Lower),
        metric(Failover, TIME_TO_OK_MS, "SIGKILL to next ok send, ms", Lower),
        metric(Failover, TIME_TO_LEADER_MS, "SIGKILL to next leader, ms", Lower),
        metric(Scale, CREATE_CPU_MS, "broker CPU for their creation, ms", Lower),
        metric(Scale, WRITE_CPU_MS, "broker CPU per write, ms", Lower),
        metric(Scale, RESTART_MS, "rolling restart, ms", Lower),
    ]
};

/// The values that are stored, but not compared. Each is proportional to a compared metric.
pub(crate) const STORED_ONLY: [(Measure, &str); 1] = [(Measure::Fetch, RECORDS_PER_S)];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn metrics_cover_every_measure_and_have_unique_names_with_units() {
        for measure in Measure::ALL {
            assert!(METRICS.iter().any(|metric| metric.measure == measure), "{measure:?}");
            let on_the_command_line = measure.to_possible_value().unwrap();
            assert_eq!(on_the_command_line.get_name(), measure.name());
        }
        let places: BTreeSet<_> =
            METRICS.iter().map(|metric| (metric.measure, metric.name)).collect();
        assert_eq!(places.len(), METRICS.len());
        for metric in METRICS {
            let unit = metric.name.rsplit_once('_').unwrap().1;
            assert!(["ms", "mib", "s", "percent"].contains(&unit), "{}", metric.name);
        }
    }
}
