//! Tries the rig's own mechanisms on a healthy discovered cluster, before a run depends on them.
//!
//! | mechanism | if the brokers lack it |
//! |---|---|
//! | closing writes and final reads with the rig's own client | librdkafka makes them |
//! | a Fetch request that returns at once | each gets the shortest wait that works |
//! | the Fetch probe of leaders | its checkers are skipped, with the reason |
//! | the barrier, traffic and queries of lanes | see `lane_support.rs` |
//!
//! The trials use topics of their own, and the history has every failure that is not a refusal.
//! Such a failure leaves the rig's own client in use, so the ledger judges the same requests.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::Cluster;
use cluster::external::{Feature, SupportedApis};
use cluster::probe::create_on_demand;
use cluster::probe::{RawConsumer, TopicSpec, await_leaders, create_topics};
use history::Key;
use workloads::{PromptFetches, Setback, set_fetch_wait_ms, try_direct_client};

use crate::plan::Plan;

const TOPIC: &str = "highwater-trial";
const TIMEOUT: Duration = Duration::from_secs(15);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE_ATTEMPTS: usize = 3;

/// The results of the trials that every run needs.
#[derive(Clone, Debug, Default)]
pub(super) struct Trials {
    /// Why the rig's own client cannot write and read back.
    pub(super) direct_setback: Option<Setback>,
    /// Why leaders cannot be probed.
    pub(super) probe_failure: Option<String>,
    pub(super) fetches: PromptFetches,
}

impl Trials {
    pub(super) fn direct_refusal(&self) -> Option<&Setback> {
        self.direct_setback.as_ref().filter(|it| it.is_refusal())
    }

    /// Runs the trials. From then on, the Fetch requests of this process have the wait that they need.
    pub(super) async fn run(plan: &Plan, cluster: &Cluster, apis: &SupportedApis) -> Self {
        if let Err(reason) = create_topic(plan, cluster, apis).await {
            // The mechanisms may work nevertheless, and the verdict shows it if they do not.
            tracing::warn!("cannot try the rig's requests on a topic of their own: {reason}");
            return Self::default();
        }
        let direct = Box::pin(try_direct_client(&cluster.bootstrap(), TOPIC)).await;
        let direct_setback = direct.as_ref().err().cloned();
        let fetches = direct.unwrap_or_default();
        set_fetch_wait_ms(fetches.wait_ms);
        Self { direct_setback, probe_failure: try_probe(cluster).await.err(), fetches }
    }
}

async fn create_topic(plan: &Plan, cluster: &Cluster, apis: &SupportedApis) -> Result<(), String> {
    // Another config could expire the trial's record, or reject it.
    let config = plan.topic_config.get_key_value("min.insync.replicas");
    let topics = [TopicSpec {
        name: TOPIC.to_owned(),
        partitions: 1,
        replication_factor: i16::try_from(plan.replication_factor).unwrap_or(i16::MAX),
        config: config.iter().map(|it| (it.0.clone(), it.1.clone())).collect::<BTreeMap<_, _>>(),
    }];
    let created = match apis.missing(Feature::TopicCreation) {
        None => create_topics(cluster.nodes(), &topics, TIMEOUT).await,
        Some(_) => create_on_demand(cluster.nodes(), &topics, TIMEOUT).await,
    };
    created.map_err(|error| error.to_string())?;
    await_leaders(cluster.nodes(), &[Key::new(TOPIC, 0)], TIMEOUT).await
}

/// Succeeds if any broker serves a probe, as the observer sends it.
async fn try_probe(cluster: &Cluster) -> Result<(), String> {
    let brokers = cluster.nodes().iter().filter(|node| node.role.is_broker());
    let (keys, mut error) = ([Key::new(TOPIC, 0)], None);
    for node in std::iter::repeat_n(brokers, PROBE_ATTEMPTS).flatten() {
        match RawConsumer::default().fetch(node, &keys, PROBE_TIMEOUT).await {
            Ok(served) if served.is_empty() => {}
            Ok(_) => return Ok(()),
            Err(failure) => error = Some(format!("a Fetch probe failed: {failure}")),
        }
    }
    Err(error.unwrap_or_else(|| {
        "no leader served a Fetch with the leader epoch from its Metadata response".to_owned()
    }))
}
