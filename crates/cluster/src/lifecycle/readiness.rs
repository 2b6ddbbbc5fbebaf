//! Waits for the startup conditions that a system declares.

use std::time::Duration;

use kafka_protocol::messages::MetadataResponse;
use thiserror::Error;
use tokio::time::sleep;
use wire::versions;

use crate::cluster::Cluster;
use crate::deadline::{Deadline, hard_limit};
use crate::node::{CLIENT_PORT, NodeName, NodeSpec};
use crate::probe::{log_tail, metadata_request, send_once};
use crate::system::ReadyCheck;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a node did not pass a [`ReadyCheck`].
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum NotReady {
    #[error("{node} is not ready after {waited_ms} ms: {reason}{log_tail}")]
    TimedOut { node: NodeName, waited_ms: u128, reason: String, log_tail: String },
    #[error(
        "Metadata lists {actual}, but the cluster has {expected}; check the broker ID (`first-id`) \
         and the advertised address"
    )]
    WrongIdentity { actual: String, expected: String },
}

impl Cluster {
    /// Waits up to `timeout` for each of the system's checks on each node.
    pub async fn await_ready_checks(&self, timeout: Duration) -> Result<(), NotReady> {
        for node in self.nodes() {
            for check in self.system().ready_checks(node, self.nodes()) {
                let deadline = Deadline::after(timeout);
                while let Some(reason) = self.unmet(node, &check).await? {
                    if deadline.expiry().is_some() {
                        let (node, waited_ms) = (node.name, deadline.elapsed().as_millis());
                        let log_tail = log_tail(self.nodes(), node);
                        return Err(NotReady::TimedOut { node, waited_ms, reason, log_tail });
                    }
                    sleep(POLL_INTERVAL).await;
                }
            }
        }
        Ok(())
    }

    /// Returns why the check does not pass yet, or an error if it never will.
    async fn unmet(&self, node: &NodeSpec, check: &ReadyCheck) -> Result<Option<String>, NotReady> {
        Ok(match check {
            ReadyCheck::Log(text) => {
                let log = tokio::fs::read(node.stdout_log()).await.unwrap_or_default();
                (!String::from_utf8_lossy(&log).contains(text))
                    .then(|| format!("it has not printed `{text}`"))
            }
            ReadyCheck::Command(launch) => {
                match self.backend().exec(node, launch, hard_limit(ATTEMPT_TIMEOUT)).await {
                    Ok(output) => (output.code != 0).then(|| {
                        let last_line = output.stderr.lines().last().unwrap_or("no error output");
                        format!(
                            "the readiness command exited with code {} ({last_line})",
                            output.code
                        )
                    }),
                    Err(error) => Some(error.to_string()),
                }
            }
            ReadyCheck::Advertised => {
                let request = metadata_request(&[]);
                match send_once(
                    node.address,
                    CLIENT_PORT,
                    versions::METADATA,
                    &request,
                    ATTEMPT_TIMEOUT,
                )
                .await
                {
                    Ok(response) => {
                        check_identities(&response, self.nodes())?;
                        let is_listed = response
                            .brokers
                            .iter()
                            .any(|it| it.node_id.0.cast_unsigned() == node.name.id());
                        (!is_listed).then(|| "its Metadata response does not list it".to_owned())
                    }
                    Err(error) => Some(error.to_string()),
                }
            }
        })
    }
}

/// Clients that were sent to another address or port would bypass the faults.
fn check_identities(metadata: &MetadataResponse, nodes: &[NodeSpec]) -> Result<(), NotReady> {
    let brokers = nodes.iter().filter(|node| node.role.is_broker());
    let expected: Vec<String> = brokers
        .map(|node| format!("broker {} at {}", node.name.id(), node.client_endpoint()))
        .collect();
    for broker in &metadata.brokers {
        let actual =
            format!("broker {} at {}:{}", broker.node_id.0, broker.host.as_str(), broker.port);
        if !expected.contains(&actual) {
            return Err(NotReady::WrongIdentity { actual, expected: expected.join(", ") });
        }
    }
    Ok(())
}
