//! After recovery, produces records inside and outside a topic's timestamp and size limits.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use history::Key;
use history::observation::{Check, Observed, RecordLimits, SAMPLES, Sample};
use kafka_protocol::ResponseError;
use wire::records::{NO_SEQUENCE, Payload, ProducerId};
use wire::{Router, WireError, check_code, versions};

use crate::context::Context;
use crate::journal::Journal;
use crate::protocol::barrier::Barrier;
use crate::protocol::client::{connect, new_router, send};
use crate::protocol::observe::{CheckLog, Wait, omitted};
use crate::protocol::produce::{PartitionBatch, now_ms, produce};
use crate::protocol::topic_admin::{TIMEOUT_MS, create_topic};
use crate::rng::stream;

const TOPIC: &str = "highwater-limits";
const MINUTE_MS: i64 = 60_000;
/// The timestamp limits differ, so that a broker that swaps them is detected.
const LIMITS: RecordLimits =
    RecordLimits { before_max_ms: 60 * MINUTE_MS, after_max_ms: 10 * MINUTE_MS, max_bytes: 10_000 };

struct Case {
    check: Check,
    age_ms: i64,
    bytes: usize,
}

const CASES: [Case; 4] = [
    Case { check: Check::WithinLimits, age_ms: 30 * MINUTE_MS, bytes: 9 },
    Case { check: Check::PastTimestamp, age_ms: 120 * MINUTE_MS, bytes: 9 },
    Case { check: Check::FutureTimestamp, age_ms: -30 * MINUTE_MS, bytes: 9 },
    Case { check: Check::RecordSize, age_ms: 0, bytes: 20_000 },
];

pub(crate) struct TopicLimits {
    journal: Arc<Journal>,
    router: Router,
    barrier: Barrier,
}

impl TopicLimits {
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let rng = stream(seed, "topic limits, brokers");
        Self {
            journal: Arc::clone(&context.journal),
            router: new_router(&context.bootstrap, &[Key::new(TOPIC, 0)], rng),
            barrier: Barrier::new(context, seed, "topic limits"),
        }
    }

    /// Creates the topic and records the response to each case.
    pub(crate) async fn finish(&mut self, budget: Duration) {
        let logs = CASES.map(|case| CheckLog::new(&self.journal, case.check, TOPIC));
        let mut wait = Wait::new(budget);
        while let Err(error) = self.create().await {
            if !wait.retry(&error, &logs[0]).await {
                for log in &logs[1..] {
                    log.skip(&format!("the topic could not be created: {error}"));
                }
                return;
            }
        }
        let mut wait = self.barrier.raise(budget);
        for (case, log) in CASES.iter().zip(&logs) {
            let mut taken = 0;
            while taken < SAMPLES {
                match self.produce(case).await {
                    Ok(sample) => {
                        log.record(sample);
                        taken += 1;
                    }
                    Err(error) if wait.retry(&error, log).await => self.router.invalidate_leaders(),
                    Err(_) => break,
                }
            }
        }
    }

    async fn create(&mut self) -> Result<(), WireError> {
        let configs = [
            ("message.timestamp.before.max.ms", LIMITS.before_max_ms.to_string()),
            ("message.timestamp.after.max.ms", LIMITS.after_max_ms.to_string()),
            ("max.message.bytes", LIMITS.max_bytes.to_string()),
            ("min.insync.replicas", "1".to_owned()),
        ];
        let code = create_topic(&mut self.router, TOPIC, &configs).await?;
        if code == ResponseError::InvalidConfig.code() {
            return Err(WireError::Unsupported {
                address: TOPIC.to_owned(),
                api: "CreateTopics".to_owned(),
                theirs: "no timestamp limit configs".to_owned(),
                ours: "KIP-937".to_owned(),
            });
        }
        check_code(TOPIC, code)
    }

    async fn produce(&mut self, case: &Case) -> Result<Observed, WireError> {
        let Case { age_ms, bytes, .. } = *case;
        let (broker, _) = self.router.leader(&(TOPIC.to_owned(), 0)).await?;
        let mut connection = connect(&broker).await?;
        self.barrier.pass(&mut connection, &broker).await?;
        let record = Payload {
            value: Some(Bytes::from(vec![b'x'; bytes])),
            time_ms: now_ms() - age_ms,
            ..Payload::default()
        };
        let batch = PartitionBatch {
            topic: TOPIC,
            partition: 0,
            sequence: NO_SEQUENCE,
            records: vec![record],
        };
        let request = produce(ProducerId::NONE, [batch], TIMEOUT_MS)?;
        let response = send(&mut connection, versions::PRODUCE, &request).await?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let error_code = partitions.next().ok_or_else(|| omitted(TOPIC))?.error_code;
        // Treat any other error as a failed request, since it does not show whether the record is
        // within the limits.
        if !matches!(
            ResponseError::try_from_code(error_code),
            Some(ResponseError::InvalidTimestamp | ResponseError::MessageTooLarge)
        ) {
            check_code(TOPIC, error_code)?;
        }
        let sample = Sample::Produce { limits: LIMITS, age_ms, bytes, error_code };
        Ok(Observed::Sample { broker, sample })
    }
}
