//! Waits for the startup conditions that a system declares.

use std::time::Duration;

use futures_util::future::join_all;
use kafka_protocol::messages::MetadataResponse;
use thiserror::Error;
use tokio::time::sleep;
use wire::WireError;

use super::description::Description;
use crate::cluster::Cluster;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::nodes::system::ReadyCheck;
use crate::probe::log_tail;
use crate::shared::deadline::{Deadline, hard_limit};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a node did not pass a [`ReadyCheck`].
#[derive(Debug, Error)]
pub enum NotReady {
    #[error("{node} is not ready after {waited_ms} ms: {reason}{log_tail}")]
    TimedOut { node: NodeName, waited_ms: u128, reason: String, log_tail: String },
    #[error(
        "Metadata lists {actual}, but the cluster has {expected}; make each broker advertise \
         {{{{address}}}}"
    )]
    WrongIdentity { actual: String, expected: String },
    #[error("{reason}; Highwater cannot test this broker")]
    Unsupported { reason: String },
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
                        let reason = reason + self.standby_hint(&check).await;
                        return Err(NotReady::TimedOut { node, waited_ms, reason, log_tail });
                    }
                    sleep(POLL_INTERVAL).await;
                }
            }
        }
        Ok(())
    }

    /// Suggests `standby` if one broker fails `check` while another serves clients.
    async fn standby_hint(&self, check: &ReadyCheck) -> &'static str {
        let serves =
            async |node| Description::of(node).await.is_ok_and(|it| it.entry(node).is_some());
        let is_served = *check == ReadyCheck::Advertised
            && join_all(self.nodes().iter().map(serves)).await.contains(&true);
        if is_served { "; if it is a standby, set `standby = true` in system.toml" } else { "" }
    }

    /// Returns why the check does not pass yet, or an error if it never will.
    async fn unmet(&self, node: &NodeSpec, check: &ReadyCheck) -> Result<Option<String>, NotReady> {
        Ok(match check {
            ReadyCheck::Log(text) => {
                let log = tokio::fs::read(node.stdout_log()).await.unwrap_or_default();
                (!String::from_utf8_lossy(&log).contains(text))
                    .then(|| node.hide_secrets(&format!("it has not printed `{text}`")))
            }
            ReadyCheck::Command(launch) => {
                match self.backend().exec(node, launch, hard_limit(ATTEMPT_TIMEOUT)).await {
                    Ok(output) => (output.code != 0).then(|| {
                        let last_line = output.stderr.lines().last().unwrap_or("no error output");
                        let last_line = node.hide_secrets(last_line);
                        format!(
                            "the readiness command exited with code {} ({last_line})",
                            output.code
                        )
                    }),
                    Err(error) => Some(error.to_string()),
                }
            }
            ReadyCheck::Advertised => match Description::of(node).await {
                Ok(description) => {
                    check_hosts(&description.metadata, self.nodes())?;
                    let is_listed = description.entry(node).is_some();
                    (!is_listed).then(|| "its Metadata response does not list it".to_owned())
                }
                Err(error @ WireError::Unsupported { .. }) => {
                    return Err(NotReady::Unsupported { reason: error.to_string() });
                }
                Err(error) => Some(error.to_string()),
            },
        })
    }
}

/// Clients that were sent to another address would bypass the faults.
pub(super) fn check_hosts(metadata: &MetadataResponse, nodes: &[NodeSpec]) -> Result<(), NotReady> {
    let brokers = nodes.iter().filter(|node| node.role.is_broker());
    let hosts: Vec<String> = brokers.map(|node| node.address.to_string()).collect();
    let is_known = |host: &str| hosts.iter().any(|known| known == host);
    let Some(other) = metadata.brokers.iter().find(|it| !is_known(it.host.as_str())) else {
        return Ok(());
    };
    Err(NotReady::WrongIdentity {
        actual: format!("broker {} at {}:{}", other.node_id.0, other.host.as_str(), other.port),
        expected: format!("brokers at {}", hosts.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use kafka_protocol::messages::BrokerId;
    use kafka_protocol::messages::metadata_response::MetadataResponseBroker;

    use super::*;

    #[test]
    fn broker_may_advertise_any_id_but_only_its_own_address() {
        let nodes = [NodeSpec::sample(1, Path::new("/"))];
        let check = |host: String| {
            let broker = MetadataResponseBroker::default()
                .with_node_id(BrokerId(111))
                .with_host(host.into());
            check_hosts(&MetadataResponse::default().with_brokers(vec![broker]), &nodes)
        };
        check(nodes[0].address.to_string()).unwrap();
        let error = check("localhost".to_owned()).unwrap_err().to_string();
        assert!(error.ends_with("advertise {{address}}"), "{error}");
    }
}
