//! The `conformance` workload.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use cluster::probe::TopicSpec;
use futures_util::future::BoxFuture;

use super::commits::LEDGER;
use super::{Conformance, SHORT_TIMERS, Selection};
use crate::shared::stop::Stop;
use crate::workload::context::Context;
use crate::workload::{Clients, Recovered, Setup, Workload};

pub(crate) struct ConformanceChecks;

impl Workload for ConformanceChecks {
    fn name(&self) -> &'static str {
        "conformance"
    }

    fn summary(&self) -> &'static str {
        "Requests that have exactly one correct response, sent after recovery."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        SHORT_TIMERS
    }

    fn topics(&self, setup: &Setup<'_>) -> Vec<TopicSpec> {
        let (name, replication_factor) = (LEDGER.to_owned(), setup.replication_factor);
        vec![TopicSpec { name, partitions: 2, replication_factor, config: BTreeMap::new() }]
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(ConformanceClients {
            checks: Conformance::new(context, seed, Selection::All),
            is_durable: context.plan.keeps_acknowledged,
        })
    }
}

struct ConformanceClients {
    checks: Conformance,
    /// Acknowledged state must survive this run's faults, so recorded sessions can span them.
    is_durable: bool,
}

#[async_trait(?Send)]
impl Clients for ConformanceClients {
    fn run<'a>(&'a mut self, _duration: Duration, _stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if self.is_durable {
                self.checks.begin().await;
            }
        })
    }

    async fn finish(&mut self, recovered: Recovered) {
        Box::pin(self.checks.finish(recovered)).await;
    }
}
