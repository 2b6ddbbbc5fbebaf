//! Metadata reads that are provably not stale.
//!
//! Clients write the current run time into a config of an empty topic. Brokers apply the metadata
//! log in order, so a broker that returns time `t` has applied every write acknowledged before `t`.
//! The read follows on the same connection, which rules out a restart in between.

use std::sync::Arc;
use std::time::Duration;

use cluster::probe::{Dialogue as Connection, ProbeError};
use history::observation::Observed;
use kafka_protocol::ResponseError;

use super::brokers::{Brokers, connect, refused};
use super::metadata_query::{Query, topic_configs};
use super::observe::{CheckLog, Wait, not_ready};
use super::topic_admin::{alter_config, create_topic};
use crate::context::Context;
use crate::journal::Journal;
use crate::rng::stream;

const TOPIC: &str = "highwater-barrier";
/// Accepts any 64-bit value and has no effect on an empty topic.
const CONFIG: &str = "retention.bytes";

pub(crate) struct Barrier {
    journal: Arc<Journal>,
    brokers: Brokers,
    /// Reads must reflect all writes acknowledged before this run time.
    required_ns: u64,
}

impl Barrier {
    pub(crate) fn new(context: &Context, seed: u64, client: &str) -> Self {
        let rng = stream(seed, &format!("{client}, barrier"));
        let brokers = Brokers::new(Arc::clone(&context.bootstrap), &[], rng);
        Self { journal: Arc::clone(&context.journal), brokers, required_ns: 0 }
    }

    /// Requires later reads to reflect every write acknowledged so far, and starts their wait.
    pub(crate) fn raise(&mut self, budget: Duration) -> Wait {
        self.required_ns = self.journal.now_ns();
        Wait::new(budget)
    }

    /// Records each broker's value, or the error that prevented reading it.
    pub(crate) async fn read_back(&mut self, log: &CheckLog, query: Query, wait: &mut Wait) {
        for broker in self.brokers.addresses() {
            while let Err(error) = self.read(&broker, log, query).await {
                if !wait.retry(&error, log).await {
                    break;
                }
            }
        }
    }

    /// Waits until each of `brokers` has applied a metadata write that is made after this call.
    pub(crate) async fn sync(
        &mut self,
        brokers: &[String],
        budget: Duration,
    ) -> Result<(), ProbeError> {
        let mut wait = self.raise(budget);
        for broker in brokers {
            while let Err(error) = self.pass(&mut connect(broker).await?, broker).await {
                if !wait.again().await {
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Makes one attempt to read and record a broker's value.
    pub(crate) async fn read(
        &mut self,
        broker: &str,
        log: &CheckLog,
        query: Query,
    ) -> Result<(), ProbeError> {
        let mut connection = connect(broker).await?;
        let as_of_ns = self.pass(&mut connection, broker).await?;
        let value = query.read(&mut connection, log.subject()).await?;
        log.record(Observed::Read { broker: broker.to_owned(), as_of_ns, value });
        Ok(())
    }

    /// Returns the time that the broker has reached, or an error if that is before the barrier.
    pub(crate) async fn pass(
        &mut self,
        connection: &mut Connection,
        broker: &str,
    ) -> Result<u64, ProbeError> {
        let configs = topic_configs(connection, TOPIC).await?;
        let as_of_ns = configs.and_then(|configs| configs.get(CONFIG)?.parse::<u64>().ok());
        if let Some(as_of_ns) = as_of_ns.filter(|as_of_ns| *as_of_ns >= self.required_ns) {
            return Ok(as_of_ns);
        }
        // Written on every attempt, because a delayed write may have restored an older time.
        self.write_time().await?;
        Err(not_ready(broker, "a metadata write has not propagated to this broker"))
    }

    /// Writes the current time, creating the topic if necessary.
    pub(crate) async fn write_time(&mut self) -> Result<(), ProbeError> {
        let now = self.journal.now_ns().to_string();
        let mut code = alter_config(&mut self.brokers, TOPIC, CONFIG, Some(&now)).await?;
        if code == ResponseError::UnknownTopicOrPartition.code() {
            code = create_topic(&mut self.brokers, TOPIC, &[(CONFIG, now)]).await?;
        }
        refused(TOPIC, code)
    }
}
