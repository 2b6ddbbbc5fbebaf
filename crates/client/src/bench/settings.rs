//! librdkafka configs of the load drivers.

use std::collections::BTreeMap;

use rdkafka::ClientConfig;
use workloads::driver::librdkafka::config;
use workloads::{Acks, ConsumerPlan, ProducerPlan};

/// Maximum in-flight payload bytes at full speed. This saturates every broker; a higher limit would
/// only add queueing time in the client.
pub(super) const OPEN_BYTES: usize = 4 << 20;
/// Lower and upper bound on the limit of in-flight records.
const OPEN_RECORDS: (usize, usize) = (16, 90_000);
/// Largest batch of a producer at full speed.
const BATCH_BYTES: u32 = 128 << 10;

/// Returns the in-flight record limit at full speed for records of size `record_bytes`.
pub(super) fn open_records(record_bytes: usize) -> usize {
    (OPEN_BYTES / record_bytes.max(1)).clamp(OPEN_RECORDS.0, OPEN_RECORDS.1)
}

/// Returns the throughput config: 5 ms linger and five in-flight requests per broker, Kafka's
/// maximum for idempotent producers. No faults are injected here, so the rig's usual limit of one
/// is not needed.
pub(super) fn full_speed(bootstrap: &str) -> ClientConfig {
    let plan = ProducerPlan {
        linger_ms: 5,
        batch_bytes: BATCH_BYTES,
        max_in_flight: 5,
        extra: [
            ("queue.buffering.max.messages".to_owned(), "100000".to_owned()),
            ("queue.buffering.max.kbytes".to_owned(), (4 * OPEN_BYTES / 1024).to_string()),
        ]
        .into(),
        ..safe()
    };
    config::producer(&plan, bootstrap, "highwater-bench-produce")
}

/// Returns the latency config, which disables linger.
pub(super) fn paced(bootstrap: &str) -> ClientConfig {
    let plan = ProducerPlan { linger_ms: 0, max_in_flight: 5, ..safe() };
    config::producer(&plan, bootstrap, "highwater-bench-latency")
}

/// Returns the config of a transactional producer, except for its ID. The linger time lets each
/// transaction write one batch per partition.
pub(super) fn transactional(bootstrap: &str) -> ClientConfig {
    let plan = ProducerPlan { linger_ms: 1, max_in_flight: 5, ..safe() };
    let mut config = config::producer(&plan, bootstrap, "highwater-bench-transactions");
    // librdkafka derives the message timeout from the transaction's.
    config.remove("message.timeout.ms").remove("enable.gapless.guarantee");
    config
}

/// Returns the config of the default workload producer, with linger disabled.
pub(super) fn beacon(bootstrap: &str, idempotent: bool) -> ClientConfig {
    let plan = ProducerPlan { linger_ms: 0, idempotence: Some(idempotent), ..safe() };
    config::producer(&plan, bootstrap, "highwater-bench-beacon")
}

/// Returns the config for tailing a topic, with Kafka's default fetch limits.
pub(super) fn tail_reader(bootstrap: &str) -> ClientConfig {
    consumer(bootstrap, 500)
}

/// Returns the config for reading existing records. The fetch wait is short, because a fetch still
/// parked at a broker would delay the next pass.
pub(super) fn bulk_reader(bootstrap: &str) -> ClientConfig {
    consumer(bootstrap, 10)
}

/// Returns a consumer config that resumes fetching soon after the local queue was full.
/// librdkafka's default backoff of 1 s would dominate the measurement.
fn consumer(bootstrap: &str, fetch_wait_ms: u32) -> ClientConfig {
    let plan = ConsumerPlan {
        fetch_min_bytes: 1,
        fetch_wait_ms,
        extra: [
            ("fetch.queue.backoff.ms".to_owned(), "10".to_owned()),
            ("queued.max.messages.kbytes".to_owned(), "65536".to_owned()),
        ]
        .into(),
        ..ConsumerPlan::default()
    };
    config::consumer(&plan, bootstrap, "highwater-bench-consume", "highwater-bench", None)
}

fn safe() -> ProducerPlan {
    ProducerPlan { acks: Acks::All, idempotence: Some(true), ..ProducerPlan::default() }
}

/// Returns each load driver's librdkafka config overrides, to be stored with the results.
pub fn client_settings() -> BTreeMap<String, BTreeMap<String, String>> {
    let describe = |config: &ClientConfig| {
        config
            .config_map()
            .into_iter()
            // Omit the bootstrap servers, which differ between clusters.
            .filter(|(key, _)| *key != "bootstrap.servers")
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    };
    [
        ("produce", full_speed("")),
        ("consume", bulk_reader("")),
        ("latency", paced("")),
        ("latency-reader", tail_reader("")),
        ("transactions", transactional("")),
        ("failover", beacon("", true)),
        ("start", beacon("", false)),
    ]
    .into_iter()
    .map(|(driver, config)| (driver.to_owned(), describe(&config)))
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bench_configs_are_valid_and_producers_use_acks_all() {
        for config in [full_speed("127.0.0.1:1"), paced("127.0.0.1:1"), beacon("127.0.0.1:1", true)]
        {
            assert_eq!(config.get("acks"), Some("all"));
            assert_eq!(config.get("enable.idempotence"), Some("true"));
            config.create_native_config().unwrap();
        }
        let plain = beacon("127.0.0.1:1", false);
        assert_eq!(
            (plain.get("acks"), plain.get("enable.idempotence")),
            (Some("all"), Some("false"))
        );
        plain.create_native_config().unwrap();
        for config in [bulk_reader("127.0.0.1:1"), tail_reader("127.0.0.1:1")] {
            config.create_native_config().unwrap();
        }
        assert_eq!(client_settings()["produce"]["linger.ms"], "5");
        assert!(!client_settings()["consume"].contains_key("bootstrap.servers"));
    }

    #[test]
    fn in_flight_limit_fits_in_client_queue() {
        assert_eq!(open_records(1 << 10), 4096);
        assert_eq!(open_records(1), 90_000);
        assert_eq!(open_records(0), 90_000);
        assert_eq!(open_records(1_000_000), 16);
        let most = full_speed("").get("queue.buffering.max.messages").map(str::to_owned);
        assert!(most.unwrap().parse::<usize>().unwrap() > OPEN_RECORDS.1);
    }
}
