//! A test with a custom workload and checker: every broker must report the same cluster ID, also
//! after crashes. Run it with `cargo run --example custom_test`.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use highwater::checkers::{Class, CustomChecker, CustomFindings, Example};
use highwater::history::History;
use highwater::wire::{Router, Timeout, requests, versions};
use highwater::workloads::rng::stream;
use highwater::workloads::{BoxFuture, Clients, Context, Stop, Workload, async_trait};
use highwater::{Plan, Test};
use serde_json::json;

fn main() -> ExitCode {
    let mut plan = Plan::default();
    plan.name = "cluster-id".into();
    plan.time_limit_ms = 10_000;
    plan.nemesis.interval_ms = 3_000;
    plan.queue.rate_per_s = 100.0;
    Test::new(plan).workload(&ClusterId).checker(&StableClusterId).run()
}

struct ClusterId;

impl Workload for ClusterId {
    fn name(&self) -> &'static str {
        "cluster-id"
    }

    fn summary(&self) -> &'static str {
        "Reads the cluster ID from random brokers."
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        let timeout = Timeout::wall_clock(Duration::from_secs(1));
        let router = Router::new(context.bootstrap(), &[], stream(seed, "cluster id"), timeout);
        Box::new(Reader { context: context.clone(), router })
    }
}

struct Reader {
    context: Context,
    router: Router,
}

#[async_trait(?Send)]
impl Clients for Reader {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (started, request) = (Instant::now(), requests::metadata(&["orders"]));
            let mut interval = tokio::time::interval(Duration::from_millis(100));
            while started.elapsed() < duration && !stop.is_stopped() {
                interval.tick().await;
                match self.router.send_to_any(versions::METADATA, &request).await {
                    Ok(response) => {
                        self.context.observe("cluster-id", json!(response.cluster_id.as_deref()));
                    }
                    Err(error) => {
                        self.context.observe("cluster-id-error", json!(error.to_string()));
                    }
                }
            }
        })
    }
}

struct StableClusterId;

impl CustomChecker for StableClusterId {
    fn name(&self) -> &'static str {
        "stable-cluster-id"
    }

    fn check(&self, history: &History, findings: &mut CustomFindings<'_>) {
        let reads: Vec<_> =
            history.custom.iter().filter(|event| event.function == "custom.cluster-id").collect();
        let [first, _, ..] = reads[..] else {
            return findings.inconclusive(Class::Safety, "fewer than two Metadata responses");
        };
        match reads.iter().find(|read| read.value != first.value) {
            None => findings.passed(Class::Safety),
            Some(other) => {
                let text = format!("cluster ID changed from {} to {}", first.value, other.value);
                let example =
                    Example { text, ops: vec![first.index, other.index], ..Example::default() };
                findings.failed(Class::Safety, "cluster-id-changed", example);
            }
        }
    }
}
