//! Sends Fetch requests with followers' replica IDs, so that the leader considers them caught up.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use cluster::{Cluster, NodeName, pretend_caught_up};
use history::fault::FaultTargets;
use history::{Effect, Key};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

/// Fetch interval. Kept short so that writes appear replicated soon after the leader appends them.
const FETCH_INTERVAL: Duration = Duration::from_millis(50);
/// Request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "spoof",
    heal_name: "unspoof",
    sentence: "Impersonate followers in Fetch requests, so that the leader considers them caught \
        up. Healed by stopping the requests, which does not undo their effect.",
    effects: &[Effect::ForgedFetches],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::NoStep,
    steps: &[StepForm {
        pattern: "spoof NODES at KEY",
        read: |args| Ok(shared(SpoofArgs { key: args.required_key()? })),
    }],
    by_schedule: None,
    heal_fallback: HealFallback::Nothing,
};

#[derive(Debug)]
struct SpoofArgs {
    /// The partition whose current leader gets the requests.
    key: Key,
}

impl FaultArgs for SpoofArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let leader = resolved.situation.keys.get(&self.key).and_then(|known| known.leader);
        let leader = leader.ok_or_else(|| format!("{} has no leader", self.key))?;
        Ok(Box::new(Spoof::new(leader, resolved.nodes(), self.key.clone())))
    }

    fn key(&self) -> Option<&Key> {
        Some(&self.key)
    }
}

/// Impersonates each of `followers` until healed, fetching `key` at the leader's log end offset.
struct Spoof {
    leader: NodeName,
    followers: BTreeSet<NodeName>,
    key: Key,
    accepted_rounds: Arc<AtomicU64>,
    impostor: Option<JoinHandle<()>>,
}

impl Spoof {
    fn new(leader: NodeName, followers: BTreeSet<NodeName>, key: Key) -> Self {
        Self { leader, followers, key, accepted_rounds: Arc::default(), impostor: None }
    }

    /// Sends one round of fetches and, if the leader accepts it, spawns the fetch loop.
    async fn begin(&mut self, cluster: &Arc<Cluster>) -> Result<Value, String> {
        let leader = cluster.spec(self.leader).map_err(|error| error.to_string())?.clone();
        let (followers, key) = (self.followers.clone(), self.key.clone());
        let end = pretend_caught_up(&leader, &followers, &key, REQUEST_TIMEOUT).await?;
        let accepted_rounds = Arc::clone(&self.accepted_rounds);
        accepted_rounds.fetch_add(1, Ordering::Relaxed);
        self.impostor = Some(tokio::spawn(async move {
            loop {
                sleep(FETCH_INTERVAL).await;
                if pretend_caught_up(&leader, &followers, &key, REQUEST_TIMEOUT).await.is_ok() {
                    accepted_rounds.fetch_add(1, Ordering::Relaxed);
                }
            }
        }));
        Ok(json!({ "believed_as": self.followers, "at_offset": end }))
    }

    fn end(&mut self) {
        if let Some(impostor) = self.impostor.take() {
            impostor.abort();
        }
    }
}

impl Drop for Spoof {
    fn drop(&mut self) {
        self.end();
    }
}

#[async_trait]
impl Fault for Spoof {
    fn targets(&self) -> FaultTargets {
        FaultTargets { key: Some(self.key.to_string()), ..FaultTargets::default() }
            .with_detail("leader", self.leader)
            .with_detail("as", &self.followers)
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        results.add(&self.leader.clone(), self.begin(cluster).await);
        Outcome::of_injection(results, false)
    }

    /// Stops fetching. The leader keeps the spoofed offsets until the real followers fetch again.
    async fn heal(&mut self, _: &Arc<Cluster>) -> Outcome {
        self.end();
        let mut results = TargetResults::default();
        let rounds = self.accepted_rounds.load(Ordering::Relaxed);
        results.evidence.insert(self.leader.to_string(), json!({ "rounds_believed": rounds }));
        Outcome::of_heal(results)
    }
}
