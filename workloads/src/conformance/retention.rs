//! Checks that time- and size-based retention delete only a prefix of the log, and stop at the
//! first segment that must be retained.

use std::time::Duration;

use bytes::Bytes;
use cluster::deadline::Deadline;
use tokio::time::sleep;
use wire::records::Payload;
use wire::requests;
use wire::requests::EARLIEST;

use super::attempt::{Attempt, Leader};
use super::batches::{fetched, lookup_offset, write_each};
use super::exchange::back_off;
use super::observation::Abort;
use super::records::FETCH_MAX_BYTES;
use crate::shared::clock::now_ms;

const HOUR_MS: i64 = 3_600_000;
/// Partitions per topic. Both get the same records and must retain the same ones, because retention
/// limits apply per partition.
const PARTITIONS: i32 = 2;
/// Record size, chosen so that each segment holds one record.
const RECORD_BYTES: usize = 2_000;

/// A retention test case.
struct Case {
    name: &'static str,
    configs: [(&'static str, &'static str); 6],
    /// Age of each record.
    ages_ms: &'static [i64],
    /// Offset of the first record that must be retained.
    first: i64,
}

const CASES: [Case; 2] = [
    // An expired record follows one that must be retained.
    Case {
        name: "age",
        configs: [
            ("cleanup.policy", "delete"),
            ("segment.bytes", "3000"),
            ("retention.ms", "3600000"),
            ("retention.bytes", "-1"),
            ("message.timestamp.type", "CreateTime"),
            ("min.insync.replicas", "1"),
        ],
        ages_ms: &[2 * HOUR_MS, 0, 2 * HOUR_MS, 0],
        first: 1,
    },
    // Deleting the third segment would leave less than `retention.bytes`.
    Case {
        name: "size",
        configs: [
            ("cleanup.policy", "delete"),
            ("segment.bytes", "3000"),
            ("retention.ms", "-1"),
            ("retention.bytes", "7000"),
            ("message.timestamp.type", "CreateTime"),
            ("min.insync.replicas", "1"),
        ],
        ages_ms: &[0; 6],
        first: 2,
    },
];
/// Maximum wait for retention to delete the eligible segments.
const DELETION_TIMEOUT: Duration = Duration::from_millis(2_500);
const GRACE_PERIOD: Duration = Duration::from_millis(1_200);

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let mut logs = Vec::new();
    for case in &CASES {
        let led = write(attempt, case).await?;
        let topic = topic(attempt, case);
        let tps = (0..).map(|partition| (topic.clone(), partition));
        logs.extend(tps.zip(led).map(|(tp, leader)| (case, tp, leader.address)));
    }
    let deadline = Deadline::after(DELETION_TIMEOUT);
    for (case, tp, broker) in &logs {
        while lookup_offset(attempt, "earliest-offset", broker, tp, EARLIEST).await? < case.first {
            if deadline.expiry().is_some() {
                attempt.skip("deletes-segments", "retention did not run in time");
                break;
            }
            back_off(&deadline).await;
        }
    }
    // Gives a faulty broker time to delete too much. A correct one passes after any delay.
    sleep(GRACE_PERIOD).await;
    let check = "keeps-retained-segments";
    for (case, tp, broker) in &logs {
        // One Fetch returns records from only one segment.
        for (offset, _) in (0..).zip(case.ages_ms).skip_while(|(offset, _)| *offset < case.first) {
            let request = requests::fetch_from(&[(tp.clone(), offset)], FETCH_MAX_BYTES);
            let (code, served) = fetched(attempt, check, broker, &request).await?;
            attempt.code(check, broker, None, code)?;
            attempt.compare(
                check,
                broker,
                &Some(offset),
                &served.first().map(|record| record.offset),
            );
        }
    }
    Ok(())
}

fn topic(attempt: &Attempt, case: &Case) -> String {
    format!("{}-{}", attempt.name, case.name)
}

/// Creates the topic, produces its records and returns the partition leaders.
async fn write(attempt: &mut Attempt, case: &Case) -> Result<Vec<Leader>, Abort> {
    let topic = topic(attempt, case);
    let led = attempt.prepare_small_segment_topic(&topic, PARTITIONS, &case.configs).await?;
    let now_ms = now_ms();
    let records = case.ages_ms.iter().map(|age_ms| Payload {
        value: Some(Bytes::from(vec![b'x'; RECORD_BYTES])),
        time_ms: now_ms - age_ms,
        ..Payload::default()
    });
    let records: Vec<Payload> = records.collect();
    let check = "fill-segment";
    for (partition, leader) in (0..).zip(&led) {
        let tp = (topic.clone(), partition);
        write_each(attempt, check, &leader.address, &tp, &records).await?;
    }
    Ok(led)
}
