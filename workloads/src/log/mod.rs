//! The `log` workload: offset lookups, `DeleteRecords`, compaction and retention.

pub(crate) mod topics;

use std::time::Duration;

use async_trait::async_trait;
use cluster::probe::TopicSpec;
use futures_util::future::BoxFuture;

use self::topics::LogTopics;
use crate::context::Context;
use crate::stop::Stop;
use crate::topics::{SHORT_TIMERS, compacted, expiring, ledger};
use crate::workload::{Clients, Recovered, Setup, Workload};

pub(crate) struct Log;

impl Workload for Log {
    fn name(&self) -> &'static str {
        "log"
    }

    fn summary(&self) -> &'static str {
        "Offset and timestamp lookups, DeleteRecords, compaction and retention."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        SHORT_TIMERS
    }

    fn topics(&self, setup: &Setup<'_>) -> Vec<TopicSpec> {
        vec![ledger(setup), compacted(setup), expiring(setup)]
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(LogClients(LogTopics::new(context, seed)))
    }
}

struct LogClients(LogTopics);

#[async_trait(?Send)]
impl Clients for LogClients {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.0.run(duration, stop).await;
        })
    }

    async fn finish(&mut self, recovered: Recovered) {
        self.0.finish(recovered.timeout, recovered.retention_timeout).await;
    }

    async fn read_back(&mut self, timeout: Duration) {
        self.0.read_back(timeout).await;
    }
}
