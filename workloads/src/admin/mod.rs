//! The `admin` workload: changes to topics, configs, users and replica assignments.

pub(crate) mod metadata;
pub(crate) mod producer_ids;
pub(crate) mod reassignment;
pub(crate) mod recreated_topic;
pub(crate) mod scram_users;
pub(crate) mod topic_limits;

use std::time::Duration;

use async_trait::async_trait;
use cluster::probe::TopicSpec;
use futures_util::future::BoxFuture;

use self::metadata::MetadataChanges;
use self::producer_ids::ProducerIds;
use self::reassignment::Reassignments;
use self::recreated_topic::{REMADE, RecreatedTopic};
use self::topic_limits::TopicLimits;
use crate::context::Context;
use crate::stop::Stop;
use crate::topics::{SHORT_TIMERS, compacted, expiring, ledger, topic};
use crate::workload::{Clients, Recovered, Setup, Workload};

pub(crate) struct Admin;

impl Workload for Admin {
    fn name(&self) -> &'static str {
        "admin"
    }

    fn summary(&self) -> &'static str {
        "Topic recreation, config changes, SCRAM users, producer IDs and reassignments."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        SHORT_TIMERS
    }

    fn topics(&self, setup: &Setup<'_>) -> Vec<TopicSpec> {
        vec![ledger(setup), compacted(setup), expiring(setup), topic(setup, REMADE, 1, &[])]
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(AdminClients {
            recreated: RecreatedTopic::new(context, seed),
            producer_ids: ProducerIds::new(context, seed),
            metadata: MetadataChanges::new(context, seed),
            reassignments: Reassignments::new(context, seed),
            limits: TopicLimits::new(context, seed),
        })
    }
}

struct AdminClients {
    recreated: RecreatedTopic,
    producer_ids: ProducerIds,
    metadata: MetadataChanges,
    reassignments: Reassignments,
    limits: TopicLimits,
}

#[async_trait(?Send)]
impl Clients for AdminClients {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            tokio::join!(
                self.recreated.run(duration, stop),
                self.producer_ids.run(duration, stop),
                self.metadata.run(duration, stop),
                self.reassignments.run(duration, stop)
            );
        })
    }

    async fn finish(&mut self, recovered: Recovered) {
        tokio::join!(
            self.recreated.finish(recovered.timeout),
            self.metadata.finish(recovered.timeout),
            self.reassignments.finish(recovered.timeout),
            self.limits.finish(recovered.timeout)
        );
    }

    async fn read_back(&mut self, timeout: Duration) {
        self.recreated.read_back(timeout).await;
    }
}
