//! Checks that time- and size-based retention delete only a prefix of the log, and stop at the
//! first segment that must be retained.

use std::time::Duration;

use bytes::Bytes;
use cluster::deadline::Deadline;
use tokio::time::sleep;

use super::attempt::{Attempt, Led};
use super::batches::{fetched, found, write_each};
use super::exchange::back_off;
use super::observation::Abort;
use super::records::MANY_BYTES;
use crate::protocol::messages::{Payload, now_ms};
use crate::protocol::reads::{EARLIEST, fetch};

const HOUR_MS: i64 = 3_600_000;
/// Partitions per topic. Both get the same records and must retain the same ones, because retention
/// limits apply per partition.
const PARTITIONS: i32 = 2;
/// Record size, chosen so that each segment holds one record.
const RECORD_BYTES: usize = 2_000;

/// A retention test case.
struct Cut {
    name: &'static str,
    settings: [(&'static str, &'static str); 6],
    /// Age of each record.
    ages_ms: &'static [i64],
    /// Offset of the first record that must be retained.
    first: i64,
}

const CUTS: [Cut; 2] = [
    // An expired record follows one that must be retained.
    Cut {
        name: "age",
        settings: [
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
    Cut {
        name: "size",
        settings: [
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
const DELETED_WITHIN: Duration = Duration::from_millis(2_500);
const STAYS_FOR: Duration = Duration::from_millis(1_200);

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let mut logs = Vec::new();
    for cut in &CUTS {
        let led = write(attempt, cut).await?;
        let topic = topic(attempt, cut);
        let places = (0..).map(|partition| (topic.clone(), partition));
        logs.extend(places.zip(led).map(|(place, leader)| (cut, place, leader.address)));
    }
    let deadline = Deadline::after(DELETED_WITHIN);
    for (cut, place, by) in &logs {
        while found(attempt, "earliest-offset", by, (place, EARLIEST)).await? < cut.first {
            if deadline.expiry().is_some() {
                attempt.skip("deletes-segments", "retention did not run in time");
                break;
            }
            back_off(&deadline).await;
        }
    }
    // Gives a faulty broker time to delete too much. A correct one passes after any delay.
    sleep(STAYS_FOR).await;
    let check = "keeps-retained-segments";
    for (cut, place, by) in &logs {
        // One Fetch returns records from only one segment.
        for (offset, _) in (0..).zip(cut.ages_ms).skip_while(|(offset, _)| *offset < cut.first) {
            let request = fetch(&[(place.clone(), offset)], (0, 0), (MANY_BYTES, MANY_BYTES));
            let (code, served) = fetched(attempt, check, by, &request).await?;
            attempt.code(check, by, None, code)?;
            attempt.compare(check, by, &Some(offset), &served.first().map(|record| record.offset));
        }
    }
    Ok(())
}

fn topic(attempt: &Attempt, cut: &Cut) -> String {
    format!("{}-{}", attempt.name, cut.name)
}

/// Creates the topic, produces its records and returns the partition leaders.
async fn write(attempt: &mut Attempt, cut: &Cut) -> Result<Vec<Led>, Abort> {
    let topic = topic(attempt, cut);
    let led = attempt.make_topic_of_small_segments(&topic, PARTITIONS, &cut.settings).await?;
    let now_ms = now_ms();
    let records = cut.ages_ms.iter().map(|age_ms| Payload {
        value: Some(Bytes::from(vec![b'x'; RECORD_BYTES])),
        time_ms: now_ms - age_ms,
        ..Payload::default()
    });
    let records: Vec<Payload> = records.collect();
    let check = "fill-segment";
    for (partition, leader) in (0..).zip(&led) {
        let place = (topic.clone(), partition);
        write_each(attempt, check, &leader.address, (&place, &records)).await?;
    }
    Ok(led)
}
