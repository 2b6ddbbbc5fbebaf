//! Record deletion, retention, compaction and validation.

use std::time::SystemTime;

use rdkafka::Offset;
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::producer::{FutureProducer, FutureRecord};

use super::client::{Client, config};
use super::node::{Cluster, eventually};

const HOUR_MS: i64 = 3_600_000;

/// Milliseconds since 1970.
fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    i64::try_from(since.as_millis()).unwrap()
}

/// Regression: the node was killed before it checkpointed the log start offset.
pub(crate) fn deleted_records_do_not_reappear() {
    let mut cluster = Cluster::start(1, &[]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    client.write_many("t", 300);
    for offset in [49, 150, 299] {
        // A client that has lost every broker still caches their leadership, and so finds no leader.
        let client = Client::of(&cluster);
        assert_eq!(client.delete_records("t", Offset::Offset(offset)), Ok(Offset::Offset(offset)));
        cluster.kill(1);
        cluster.begin(1);
        assert_eq!(client.ends("t"), (offset, 300));
    }
}

/// A compacted topic must retain the latest value of each key.
pub(crate) fn delete_records_is_rejected_on_compacted_topic() {
    let cluster = Cluster::start(1, &[]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[("cleanup.policy", "compact")]);
    client.write_many("t", 10);
    assert_eq!(client.delete_records("t", Offset::End), Err(RDKafkaErrorCode::PolicyViolation));
    assert_eq!(client.ends("t"), (0, 10));
}

/// Regression: retention counted from the tombstone's timestamp, so consumers missed backdated
/// ones.
pub(crate) fn tombstone_retention_starts_at_first_compaction() {
    let cluster = Cluster::start(1, &[("log.cleaner.backoff.ms", "100")]);
    let client = Client::of(&cluster);
    // Each record is a segment of its own.
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "14"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    client.create_with_retry("t", 1, &settings);
    let write = |key, value, ms| client.write("t", key, value, ms).unwrap();
    let is_gone = |value: &str| {
        let value = Some(value.to_owned());
        eventually("compaction", || {
            client.contents("t").iter().all(|(_, left)| *left != value).then_some(())
        });
    };
    let old_ms = now_ms() - 48 * HOUR_MS;
    write("a", Some("a-0"), old_ms);
    write("a", None, old_ms);
    write("b", Some("b-0"), now_ms());
    is_gone("a-0");
    write("b", Some("b-1"), now_ms());
    write("b", Some("b-2"), now_ms());
    is_gone("b-0");
    assert_eq!(client.contents("t")[0], ("a".to_owned(), None));
}

/// Regression: expired records stayed in the active segment forever.
pub(crate) fn retention_applies_to_idle_topic() {
    let cluster = Cluster::start(1, &[("log.retention.check.interval.ms", "100")]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[("retention.ms", "1000")]);
    client.write_many("t", 3);
    eventually("retention", || (client.ends("t") == (3, 3)).then_some(()));
}

/// Regression: one future timestamp blocked the deletion of all later records.
pub(crate) fn future_timestamp_is_rejected() {
    let cluster = Cluster::start(1, &[]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[]);
    let written = client.write("t", "k", Some("v"), now_ms() + 2 * HOUR_MS);
    assert_eq!(written, Err(RDKafkaErrorCode::InvalidTimestamp));
    client.write("t", "k", Some("v"), now_ms() - 2 * HOUR_MS).unwrap();
}

/// Regression: every record in the batch was reported as invalid.
pub(crate) fn record_errors_identify_invalid_records() {
    let cluster = Cluster::start(1, &[]);
    let client = Client::of(&cluster);
    client.create_with_retry("t", 1, &[("cleanup.policy", "compact")]);
    // Linger so that the records form one batch.
    let mut config = config(&cluster.bootstrap());
    let producer: FutureProducer = config.set("linger.ms", "1000").create().unwrap();
    let sent = [Some("a"), None, Some("b"), None].map(|key| {
        let mut record = FutureRecord::<str, str>::to("t").payload("v");
        record.key = key;
        producer.send_result(record).ok().unwrap()
    });
    let result = sent.map(|sent| client.wait(sent).unwrap().unwrap_err().0.rdkafka_error_code());
    let (bad, beside) =
        (Some(RDKafkaErrorCode::InvalidRecord), Some(RDKafkaErrorCode::InvalidDifferentRecord));
    assert_eq!(result, [beside, bad, beside, bad]);
}
