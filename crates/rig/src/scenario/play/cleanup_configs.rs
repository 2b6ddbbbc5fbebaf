//! Records changes to the retention and compaction of topics, and then samples what the brokers
//! report, so that checkers can determine when an old value stopped applying.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::probe::topic_configs;
use futures_util::future::try_join_all;
use history::Key;
use history::{CleanupConfig, CleanupValue, ObserverEvent, topic_of};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Player;
use crate::plan::Plan;
use crate::plan::run_config::initial_compaction;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct AlteredTopics {
    initial: Vec<CleanupConfig>,
    /// Maps the name that brokers use to the one in the history.
    names: watch::Sender<BTreeMap<String, String>>,
}

impl AlteredTopics {
    pub(super) fn new(plan: &Plan) -> Self {
        Self { initial: initial_compaction(plan), names: watch::Sender::default() }
    }

    /// Stops sampling a deleted topic, whose name may be reused.
    pub(super) fn remove(&self, topic: &str) {
        self.names.send_modify(|names| drop(names.remove(topic)));
    }
}

impl Player<'_> {
    pub(super) fn record_cleanup_config(&self, key: &Key, config: CleanupConfig) {
        let record = |value| self.recorder.record(ObserverEvent::Cleanup(value).into());
        let topic = topic_of(self.clients.key_in_history(key).as_str()).to_owned();
        self.altered.names.send_modify(|names| {
            if names.insert(topic_of(key.as_str()).to_owned(), topic.clone()).is_none() {
                let (topic, configs) = (topic.clone(), self.altered.initial.clone());
                record(CleanupValue::Initial { topic, configs });
            }
        });
        record(CleanupValue::Requested { topic, config });
    }

    /// Adds a task that samples the configs of the altered topics until `tasks` is dropped.
    pub(crate) fn sample_cleanup_configs(&self, tasks: &mut JoinSet<()>) {
        let brokers = self.cluster.nodes().iter().filter(|node| node.role.is_broker());
        let brokers: Vec<_> = brokers.cloned().collect();
        let (recorder, mut names) = (Arc::clone(&self.recorder), self.altered.names.subscribe());
        tasks.spawn(async move {
            while let Ok(topics) = names.wait_for(|it| !it.is_empty()).await.map(|it| it.clone()) {
                for (name, topic) in topics {
                    let requested_ns = recorder.now_ns();
                    let requests =
                        brokers.iter().map(|node| topic_configs(node, &name, REQUEST_TIMEOUT));
                    // A broker that does not respond may still apply any earlier value.
                    if let Ok(responses) = try_join_all(requests).await {
                        let all = responses.iter().flatten();
                        let configs =
                            all.flat_map(|(name, it)| CleanupConfig::parse(name, it)).collect();
                        let report = CleanupValue::Reported { topic, requested_ns, configs };
                        recorder.record(ObserverEvent::Cleanup(report).into());
                    }
                }
                sleep(SAMPLE_INTERVAL).await;
            }
        });
    }
}
