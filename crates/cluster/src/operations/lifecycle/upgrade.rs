//! Runs nodes on two releases, and finalizes an upgrade.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{ApiVersionsRequest, UpdateFeaturesRequest};
use serde_json::{Value, json};

use crate::backend::BackendError;
use crate::cluster::{Cluster, UpgradeTarget};
use crate::nodes::node::{NodeName, NodeSpec, OBSERVER_PORT};
use crate::nodes::system::{System, SystemError};
use crate::probe::retries::Retries;
use crate::probe::send_once;

const METADATA_VERSION: &str = "metadata.version";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// One of the two releases of a cluster that can be upgraded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    Initial,
    Target,
}

/// The levels of `metadata.version` that one broker reports.
#[derive(Clone, Copy)]
struct Levels {
    max_supported: i16,
    finalized: i16,
}

impl Cluster {
    /// Sets the release that [`Cluster::install`] can upgrade nodes to.
    pub fn set_upgrade_target(&mut self, system: Box<dyn System>) {
        self.upgrade = Some(UpgradeTarget { system, nodes: Mutex::default() });
    }

    /// Returns the release that the node runs from its next start on.
    pub fn system_of(&self, node: NodeName) -> &dyn System {
        match &self.upgrade {
            Some(target)
                if target.nodes.lock().unwrap_or_else(PoisonError::into_inner).contains(&node) =>
            {
                &*target.system
            }
            _ => self.system(),
        }
    }

    /// Selects the release for the node's next start, and writes its config files.
    ///
    /// # Errors
    /// Fails if the cluster has no upgrade target.
    pub fn install(&self, node: NodeName, release: Release) -> Result<(), SystemError> {
        let target = self.upgrade.as_ref().ok_or_else(|| {
            let reason = "the cluster was started without --upgrade-to".to_owned();
            BackendError::State { node, action: "change its release", reason }
        })?;
        let mut nodes = target.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        match release {
            Release::Initial => nodes.remove(&node),
            Release::Target => nodes.insert(node),
        };
        drop(nodes);
        self.backend().select_release(node, release == Release::Target);
        self.system_of(node).write_config(self.spec(node)?, self.nodes())
    }

    /// Raises `metadata.version` to the highest level that every broker supports, and waits until
    /// all report it. Returns the old and the new level, or null if the system has no such feature.
    pub async fn finalize_upgrade(&self, timeout: Duration) -> Result<Value, String> {
        let mut retries = Retries::new(self.nodes(), timeout);
        let mut initial = None;
        while let Some(broker) = retries.next_broker().await {
            let levels = match self.levels().await {
                Ok(levels) => levels,
                Err(error) => {
                    retries.last_error = error;
                    continue;
                }
            };
            let target = levels.iter().map(|it| it.max_supported).min();
            let current = levels.iter().map(|it| it.finalized).min();
            let Some((target, current)) = target.zip(current) else { return Ok(Value::Null) };
            let from = *initial.get_or_insert(current);
            if current >= target {
                return Ok(json!({ "from": from, "to": current }));
            }
            retries.last_error = match update(broker, target).await {
                Ok(()) => format!("a broker still reports level {current} instead of {target}"),
                Err(error) => error,
            };
        }
        Err(retries.timed_out("raising metadata.version").to_string())
    }

    async fn levels(&self) -> Result<Vec<Levels>, String> {
        let request = ApiVersionsRequest::default()
            .with_client_software_name("highwater".into())
            .with_client_software_version(env!("CARGO_PKG_VERSION").into());
        let mut levels = Vec::new();
        for node in self.nodes().iter().filter(|node| node.role.is_broker()) {
            let response = send_once(node.address, OBSERVER_PORT, 3..=4, &request, REQUEST_TIMEOUT);
            let response = response.await.map_err(|error| error.to_string())?;
            let supported =
                response.supported_features.iter().find(|it| *it.name == *METADATA_VERSION);
            let finalized =
                response.finalized_features.iter().find(|it| *it.name == *METADATA_VERSION);
            levels.extend(supported.map(|supported| Levels {
                max_supported: supported.max_version,
                finalized: finalized.map_or(0, |it| it.max_version_level),
            }));
        }
        Ok(levels)
    }
}

async fn update(broker: &NodeSpec, level: i16) -> Result<(), String> {
    let feature = FeatureUpdateKey::default()
        .with_feature(METADATA_VERSION.into())
        .with_max_version_level(level);
    let request =
        UpdateFeaturesRequest::default().with_timeout_ms(4_000).with_feature_updates(vec![feature]);
    let response = send_once(broker.address, OBSERVER_PORT, 0..=1, &request, REQUEST_TIMEOUT).await;
    let response = response.map_err(|error| error.to_string())?;
    let results = response.results.iter().map(|it| (it.error_code, &it.error_message));
    for (code, message) in results.chain([(response.error_code, &response.error_message)]) {
        if let Some(error) = ResponseError::try_from_code(code) {
            return Err(format!("{error}: {}", message.as_deref().unwrap_or_default()));
        }
    }
    Ok(())
}
