//! Tests what processes, root exceptions, harmless warnings and Kafka's tools say about a broker.

use super::{assert_has, explain, overview_of_files, screen};

#[test]
fn start_that_finds_the_lock_of_a_running_node_is_a_second_process() {
    let log = |error: &str| {
        explain(&[
            "10:00:00 INFO [KafkaServer id=1] started",
            "10:05:00 INFO starting (kafka.server.KafkaServer)",
            &format!(
                "10:05:04 ERROR [KafkaServer id=1] Fatal error during KafkaServer startup.\n{error}"
            ),
            "10:05:04 INFO [KafkaServer id=1] shutting down",
            "10:05:05 ERROR Exiting Kafka due to fatal exception during startup.",
            "10:45:00 INFO [KafkaServer id=1] shutting down",
            "10:45:20 INFO starting (kafka.server.KafkaServer)",
            "10:45:30 INFO [KafkaServer id=1] started",
        ])
    };
    let locked = log("a.KafkaException: Failed to acquire lock on file .lock in /d.");
    assert_has(&locked, &["a second process", "was down for 30.0 s"], &["failed to start"]);
    let broken = log("a.ConfigException: Missing log.dirs");
    assert_has(&broken, &["n1 failed to start"], &["second process"]);
}

#[test]
fn remedy_for_a_log_directory_follows_from_the_root_exception() {
    let log = |error: &str| {
        explain(&[
            &format!(
                "10:00:00 ERROR Error while renaming dir for t-0 in log dir d (kafka.server.A)\n{error}"
            ),
            "10:00:01 WARN [ReplicaManager broker=1] Stopping serving replicas in dir d",
            "10:00:02 ERROR Shutdown broker because all log dirs in d have failed",
        ])
    };
    let disk = "replace the disk";
    assert_has(
        &log(r"a.AccessDeniedException: E:\d\t-0 -> E:\d\t-0.1-delete"),
        &["Windows"],
        &[disk],
    );
    assert_has(&log("a.AccessDeniedException: /d/t-0"), &["broker's user"], &[disk, "Windows"]);
    assert_has(&log("java.io.IOException: Input/output error"), &[disk], &["Windows"]);
}

#[test]
fn warning_is_harmless_only_with_the_values_of_a_healthy_broker() {
    let cleaner = |checkpoint| {
        format!(
            "Resetting first dirty offset of t-0 to log start offset 70 since the checkpointed \
             offset {checkpoint} is invalid."
        )
    };
    let epoch = |oldest| {
        format!(
            "New epoch entry EpochEntry[epoch=9, startOffset=70] caused truncation of conflicting \
             entries [EpochEntry[epoch=8, startOffset=70], EpochEntry[epoch=7, startOffset={oldest}]]."
        )
    };
    for (message, expected) in [
        (
            "Attempting to close NetworkClient that has already been closed.".to_owned(),
            "1 harmless",
        ),
        (cleaner(8), "1 harmless"),
        (cleaner(700), "1 unexplained"),
        (epoch(70), "1 harmless"),
        (epoch(61), "1 unexplained"),
    ] {
        assert_has(
            &explain(&[&format!("10:00:00 WARN [Broker id=1] {message}")]),
            &[expected],
            &[],
        );
    }
}

#[test]
fn find_hanging_lists_transactions_that_block_their_partitions() {
    let with = |rows: &str| {
        let heading = "Topic \tPartition\tProducerId\tProducerEpoch\tCoordinatorEpoch\tStartOffset\t\
            LastTimestamp\tDuration(min)\t\n";
        screen(&overview_of_files(&[("out", &format!("{heading}{rows}"))]))
    };
    assert_has(
        &with(
            "bills\t2\t7\t1\t3\t90\t1772618400000\t20\nbills\t2\t8\t0\t3\t40\t1772618400000\t180\n",
        ),
        &[
            "Broker files show 1 partition with an outage.",
            "bills-2 from 40 transaction.missing-marker",
            "producer 7 (epoch 1) has an open transaction from offset 90. The last stable offset is \
             held at 40. It is hanging, and had no write for 20 min",
        ],
        &["inferred"],
    );
    assert_has(&with(""), &["Nothing found in the broker files: no hanging transaction."], &[]);
    assert_has(
        &with("bills\t2\t7\t1\t3\t9"),
        &["1 x WARN"],
        &["Nothing found", "offset 9", "lists none"],
    );
}
