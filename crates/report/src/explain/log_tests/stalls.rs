//! Tests the lines that state for how long a node was paused, blocked or cut off.

use diagnosis::Severity;
use import::Options;

use super::{assert_has, explain, overview_with};

const READY: &str = "08:00:00 INFO [KafkaServer id=1] started";
const IDLE: &str = "12:00:00 INFO [Broker id=1] Idle";
const SILENCE: &str = "WARN Client session timed out, have not heard from server in $ms for session \
    id 0x1 (org.apache.zookeeper.ClientCnxn)";
const CANCELLED: &str = "Cancelled in-flight BROKER_HEARTBEAT request with correlation id 7 due to \
    node 4 being disconnected (elapsed time since creation: 900000ms, elapsed time since send: $ms, \
    throttle time: 0ms, request timeout: 9000ms)";

/// Explains `message` at 10:00. Its `$` stands for `ms`.
fn with(message: &str, ms: u64) -> String {
    explain(&[READY, &format!("10:00:00 {}", message.replace('$', &ms.to_string())), IDLE])
}

#[test]
fn stated_stall_is_an_alarm_of_that_length_unless_it_is_short() {
    for (message, expected) in [
        (SILENCE, "n1 was paused or cut off from ZooKeeper"),
        (
            "WARN Session 0x1 for server z, Closing socket connection. Attempting reconnect\n\
             a.SessionTimeoutException: Client session timed out, have not heard from server in $ms",
            "n1 was paused or cut off from ZooKeeper",
        ),
        (
            "INFO [RaftManager id=1] Did not receive fetch request from the majority of the voters \
             within $ms. Current fetched voters are [].",
            "n1 was paused or cut off from a majority of the voters",
        ),
        (
            "ERROR [QuorumController id=1] Exceptionally slow controller event a took $ ms.",
            "n1 was stuck in one event of the controller",
        ),
        (&format!("INFO [RaftManager id=1] {CANCELLED}"), "n1 was paused or cut off from n4"),
        (
            "INFO [LocalLog partition=t-0, dir=/d] Rolled new log segment at offset 5 in $ ms.",
            "n1 was blocked in rolling a segment of t-0",
        ),
        (
            "INFO [ProducerStateManager partition=t-0] Wrote producer snapshot at offset 5 with 2 \
             producer ids in $ ms.",
            "n1 was blocked in writing a producer snapshot",
        ),
        (
            "WARN Detected pause in JVM or host machine (eg GC): pause of approximately $ ms \
             (org.apache.zookeeper.server.util.JvmPauseMonitor)",
            "ZooKeeper was paused",
        ),
        (
            "WARN fsync-ing the write ahead log in SyncThread:0 took $ms which will adversely \
             effect operation latency. (org.apache.zookeeper.server.persistence.FileTxnLog)",
            "ZooKeeper was blocked in an fsync of its log",
        ),
    ] {
        let period =
            format!("resolved {expected} for 12 min. (2026-03-04 09:48:00 to 2026-03-04 10:00:00,");
        assert_has(&with(message, 720_000), &["show 1 unhealthy node.", &period], &[]);
        assert_has(&with(message, 4_000), &[], &["unhealthy", expected]);
    }
}

#[test]
fn period_of_a_stall_has_the_stated_start_and_length() {
    let log = format!("2026-03-04 {READY}\n2026-03-04 10:00:00 {}", SILENCE.replace('$', "90000"));
    let overview = overview_with("n1", log.as_bytes(), &Options::default());
    let [period] = &overview.unhealthy[..] else { panic!("{overview:?}") };
    assert_eq!((period.severity, period.duration_ms), (Severity::Unavailable, 90_000));
    assert_eq!(period.seen_ns(), 90_000_000_000);
}

#[test]
fn request_that_ends_at_its_timeout_or_belongs_to_a_client_is_no_stall() {
    let own = format!("INFO [RaftManager id=1] {CANCELLED}");
    assert_has(&with(&own, 17_000), &["1 x [RaftManager id=*] Cancelled"], &["unhealthy"]);
    let of_client = format!("INFO [Consumer clientId=c] {CANCELLED}");
    assert_has(&with(&of_client, 720_000), &[], &["unhealthy", "paused"]);
}

#[test]
fn long_stall_is_found_in_a_flood_of_short_ones_and_during_a_shutdown() {
    let entry = |ms: u64| format!("10:00:01 {}", SILENCE.replace('$', &ms.to_string()));
    let (short, long) = (entry(4_000), entry(600_000));
    let flood = [&[READY][..], &[&*short; 99], &[&*long, &*short, IDLE]].concat();
    assert_has(&explain(&flood), &["ZooKeeper for 10 min"], &[]);
    let stop = "10:00:00 INFO [KafkaServer id=1] shutting down";
    assert_has(&explain(&[READY, stop, &long]), &["ZooKeeper for 10 min"], &[]);
    assert_has(&explain(&[READY, stop, &entry(12_000)]), &[], &["ZooKeeper for"]);
}

#[test]
fn expired_session_is_an_alarm_even_after_a_brief_retry() {
    let retry = format!("10:00:00 {}", SILENCE.replace('$', "4000"));
    let expiry = "10:00:02 INFO [ZooKeeperClient Kafka server] Session expired.";
    assert_has(
        &explain(&[READY, &retry, expiry, IDLE]),
        &["1 unhealthy node", "Its session expired."],
        &[],
    );
}
