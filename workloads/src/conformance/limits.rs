//! Checks that a topic's limits on timestamps and sizes are enforced.

use bytes::Bytes;
use history::observation::Check;
use kafka_protocol::ResponseError as Error;
use wire::records::Payload;

use super::attempt::Attempt;
use super::batches::{single, write};
use super::observation::Abort;
use crate::shared::clock::now_ms;

const MINUTE_MS: i64 = 60_000;
/// The timestamp limits differ, so that a broker that swaps them is detected.
const CONFIGS: [(&str, &str); 5] = [
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", "3600000"),
    ("message.timestamp.after.max.ms", "600000"),
    ("max.message.bytes", "10000"),
    ("min.insync.replicas", "1"),
];

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let (topic, check) = (attempt.name.clone(), "create-topic");
    let code = attempt.create_topic(check, &topic, 1, &CONFIGS).await?;
    if code == Error::InvalidConfig.code() {
        return Err(Abort::skipped(check, "the broker lacks the timestamp limits of KIP-937"));
    }
    attempt.code(check, &attempt.any_broker(), None, code)?;
    let led = attempt.leaders(&topic, 1).await?;
    let [leader] = &led[..] else { return Ok(()) };
    attempt.await_metadata().await?;
    for (check, age_minutes, bytes, expected) in [
        (Check::WithinLimits, 30, 9, None),
        (Check::PastTimestamp, 120, 9, Some(Error::InvalidTimestamp)),
        (Check::FutureTimestamp, -30, 9, Some(Error::InvalidTimestamp)),
        (Check::RecordSize, 0, 20_000, Some(Error::MessageTooLarge)),
    ] {
        let (value, time_ms) = (Bytes::from(vec![b'x'; bytes]), now_ms() - age_minutes * MINUTE_MS);
        let request =
            single(&topic, Payload { value: Some(value), time_ms, ..Payload::default() })?;
        for (code, _) in write(attempt, check.id(), &leader.address, &request).await? {
            attempt.code(check.id(), &leader.address, expected, code)?;
        }
    }
    Ok(())
}
