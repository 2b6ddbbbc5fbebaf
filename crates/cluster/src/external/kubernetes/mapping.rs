//! Finds the pod of each broker.
//!
//! A name or an ordinal is no evidence: staging and production have pods of the same names. A pod
//! belongs to a broker only if the advertised address leads to it alone, or if Strimzi reports that
//! its cluster has the ID that the brokers report.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use kafka_protocol::messages::DescribeLogDirsRequest;
use serde_json::Value;

use super::kubectl::Scope;
use super::objects::{Pod, Service};
use crate::external::health::quorum;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::probe::client::send;
use crate::probe::effective_configs;

const TIMEOUT: Duration = Duration::from_secs(10);
const STRIMZI_CLUSTER: &str = "strimzi.io/cluster";

/// The place where a broker runs.
#[derive(Clone, Debug, Default)]
pub struct BrokerPod {
    pub pod: String,
    pub container: String,
    /// Empty if the broker does not report them.
    pub log_dirs: Vec<PathBuf>,
    pub evidence: String,
}

/// The selected pods at the start of a run.
#[derive(Clone, Debug, Default)]
pub struct PodMap {
    pub scope: Scope,
    pub brokers: BTreeMap<NodeName, BrokerPod>,
    /// The main container of each other pod, such as a controller's.
    pub others: BTreeMap<String, String>,
    /// The cluster IPs through which each pod can be reached.
    pub service_ips: BTreeMap<String, Vec<IpAddr>>,
    /// The number of voters that are not live brokers.
    pub dedicated_voters: usize,
}

struct Objects {
    pods: Vec<Pod>,
    services: Vec<Service>,
    /// The name of the `Kafka` resource that has the brokers' cluster ID.
    strimzi_cluster: Option<String>,
}

impl PodMap {
    /// Maps `nodes` to the pods of `scope`. Sends only read-only requests.
    pub async fn discover(
        scope: Scope,
        nodes: &[NodeSpec],
        cluster_id: Option<&str>,
    ) -> Result<Self, String> {
        let pods = scope.pods().await?;
        if pods.is_empty() {
            return Err(format!("there are no {scope}; check --namespace and --selector"));
        }
        let strimzi = strimzi_cluster(&scope, &pods, cluster_id).await;
        let note = strimzi.as_ref().err().map_or_default(|it| format!(" ({it})"));
        let services = scope.list("services").await?;
        let objects = Objects { pods, services, strimzi_cluster: strimzi.unwrap_or_default() };
        let mut map = Self { scope, ..Self::default() };
        for node in nodes {
            let (id, endpoint) = (node.name.id(), node.client_endpoint());
            let resolved = tokio::net::lookup_host(&endpoint).await;
            let ips: Vec<_> = resolved.into_iter().flatten().map(|it| it.ip()).collect();
            let (host, port) = endpoint.rsplit_once(':').unwrap_or_default();
            let port = port.parse().unwrap_or_default();
            let found = objects.find(id, host, &ips, port).filter(|(pod, _)| !map.has(pod));
            let (pod, evidence) = found.ok_or_else(|| {
                format!(
                    "broker {id} advertises {}, which does not lead to its own pod among the {}\
                     {note}; check --namespace and --selector, or use an internal listener",
                    endpoint.escape_debug(),
                    map.scope
                )
            })?;
            let log_dirs = log_dirs(node).await;
            let (pod, container) =
                (pod.name().to_owned(), pod.main_container(&log_dirs, Some(port)));
            map.brokers.insert(node.name, BrokerPod { pod, container, log_dirs, evidence });
        }
        for pod in &objects.pods {
            let services = objects.services.iter().filter(|service| service.selects(pod));
            map.service_ips
                .insert(pod.name().into(), services.flat_map(Service::cluster_ips).collect());
            if !map.has(pod) {
                map.others.insert(pod.name().to_owned(), pod.main_container(&[], None));
            }
        }
        if let Some(node) = nodes.first()
            && let Ok(Some(quorum)) = quorum(node).await
        {
            let ids = quorum.current_voters.iter().map(|it| it.replica_id.0.cast_unsigned());
            map.dedicated_voters =
                ids.filter(|id| !map.brokers.contains_key(&NodeName::new(*id))).count();
        }
        Ok(map)
    }

    fn has(&self, pod: &Pod) -> bool {
        self.brokers.values().any(|broker| broker.pod == pod.name())
    }
}

impl fmt::Display for PodMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.scope)?;
        for (node, BrokerPod { pod, container, evidence, .. }) in &self.brokers {
            write!(f, "\n  {node} is container {container} of {pod}: {evidence}")?;
        }
        self.others.keys().try_for_each(|pod| write!(f, "\n  {pod} runs no live broker"))?;
        let (voters, pods) = (self.dedicated_voters, self.others.len());
        if voters <= pods {
            return Ok(());
        }
        write!(
            f,
            "\n  warning: --selector omits controllers (voters that are not brokers: {voters}, \
             other pods: {pods}). `partition` does not cut a broker off from them, and their pods \
             are not checked"
        )
    }
}

impl Objects {
    /// Returns the pod of broker `id` and the evidence. Its advertised `host` resolves to `ips`.
    fn find(&self, id: u32, host: &str, ips: &[IpAddr], port: u16) -> Option<(&Pod, String)> {
        // With the host's network, the address is also that of pods which are not selected.
        let has_ip =
            |pod: &Pod| !pod.spec.host_network && pod.addresses().any(|it| ips.contains(&it));
        if let Some(pod) = self.only_pod(has_ip) {
            return Some((pod, "it advertises the pod's address".to_owned()));
        }
        for service in self.services.iter().filter(|service| service.serves(host, ips, port)) {
            if let Some(pod) = self.only_pod(|pod| service.selects(pod)) {
                return Some((pod, format!("it advertises the service {}", service.metadata.name)));
            }
        }
        let cluster = self.strimzi_cluster.as_ref()?;
        let pod = self.only_pod(|pod| {
            let label = |key: &str| pod.metadata.labels.get(key);
            label(STRIMZI_CLUSTER) == Some(cluster)
                && label("strimzi.io/name") == Some(&format!("{cluster}-kafka"))
                && pod.name().ends_with(&format!("-{id}"))
        })?;
        Some((pod, format!("it has the cluster ID of Strimzi's {cluster}")))
    }

    fn only_pod(&self, matches: impl Fn(&Pod) -> bool) -> Option<&Pod> {
        let mut pods = self.pods.iter().filter(|pod| matches(pod));
        pods.next().filter(|_| pods.next().is_none())
    }
}

async fn strimzi_cluster(
    scope: &Scope,
    pods: &[Pod],
    cluster_id: Option<&str>,
) -> Result<Option<String>, String> {
    let names = pods.iter().filter_map(|pod| pod.metadata.labels.get(STRIMZI_CLUSTER));
    for name in names.collect::<BTreeSet<_>>() {
        let kafka: Value = scope.get(&[&format!("kafkas.kafka.strimzi.io/{name}")]).await?;
        if cluster_id.is_some_and(|id| kafka["status"]["clusterId"] == id) {
            return Ok(Some(name.clone()));
        }
    }
    Ok(None)
}

/// Returns a broker's log directories, and then its `metadata.log.dir` if that can be read.
async fn log_dirs(node: &NodeSpec) -> Vec<PathBuf> {
    let request = DescribeLogDirsRequest::default().with_topics(Some(Vec::new()));
    let results = send(node, 1..=4, &request, TIMEOUT).await.into_iter().flat_map(|it| it.results);
    let mut dirs: Vec<_> = results.map(|result| PathBuf::from(result.log_dir.as_str())).collect();
    if !dirs.is_empty()
        && let Ok(configs) = effective_configs(node, TIMEOUT).await
    {
        dirs.extend(
            configs
                .get("metadata.log.dir")
                .and_then(|it| it.value.as_ref())
                .map(PathBuf::from)
                .filter(|it| it.is_absolute()),
        );
    }
    dirs
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn selector_without_the_controllers_gets_a_warning() {
        let others = BTreeMap::from([("c-0".to_owned(), "kafka".to_owned())]);
        for (dedicated_voters, warns) in [(0, false), (1, false), (3, true)] {
            let map = PodMap { dedicated_voters, others: others.clone(), ..PodMap::default() };
            assert_eq!(map.to_string().contains("omits controllers"), warns);
        }
    }

    #[test]
    fn broker_is_mapped_by_address_service_or_cluster_id_but_never_by_name() {
        let pods = [1, 11].map(|id| {
            let labels = json!({
                "id": id.to_string(), "strimzi.io/cluster": "c", "strimzi.io/name": "c-kafka",
            });
            json!({
                "metadata": { "name": format!("c-pool-{id}"), "labels": labels },
                "status": { "podIPs": [{ "ip": format!("10.0.0.{id}") }] },
            })
        });
        let services = [
            ("10.0.0.20", json!({ "id": "11" })),
            ("10.0.0.21", json!({ "strimzi.io/cluster": "c" })),
        ];
        let services = services.map(|(ip, selector)| {
            json!({ "spec": { "clusterIPs": [ip], "selector": selector, "ports": [{ "port": 1 }] } })
        });
        for (hosts, port, strimzi, expected) in [
            (&[11][..], 1, None, Some("c-pool-11")),
            (&[1, 11], 1, None, None),
            (&[20], 1, None, Some("c-pool-11")),
            (&[20], 2, None, None),
            (&[21], 1, None, None),
            (&[99], 1, None, None),
            (&[99], 1, Some("c"), Some("c-pool-1")),
            (&[99], 1, Some("other"), None),
        ] {
            let objects = Objects {
                pods: from_value(json!(pods)).unwrap(),
                services: from_value(json!(services)).unwrap(),
                strimzi_cluster: strimzi.map(str::to_owned),
            };
            let ips: Vec<_> = hosts.iter().map(|host| IpAddr::from([10, 0, 0, *host])).collect();
            let found = objects.find(1, "c-pool-1", &ips, port).map(|(pod, _)| pod.name());
            assert_eq!(found, expected, "{hosts:?} {port} {strimzi:?}");
        }
    }
}
