//! The fields of Kubernetes objects that the rig reads. They include no environment variables.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::IgnoredAny;

type Labels = BTreeMap<String, String>;

const POD_SET: &str = "StrimziPodSet";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Metadata {
    pub name: String,
    pub uid: String,
    pub labels: Labels,
    annotations: Annotations,
    owner_references: Vec<Owner>,
    deletion_timestamp: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Annotations {
    #[serde(rename = "strimzi.io/manual-rolling-update")]
    manual_rolling_update: String,
    #[serde(rename = "strimzi.io/delete-pod-and-pvc")]
    delete_pod_and_pvc: String,
}

impl Annotations {
    /// Returns the annotation that makes Strimzi's operator restart a pod, if one is set.
    fn restart(&self) -> Option<&'static str> {
        let all = [
            ("strimzi.io/manual-rolling-update", &self.manual_rolling_update),
            ("strimzi.io/delete-pod-and-pvc", &self.delete_pod_and_pvc),
        ];
        all.into_iter().find(|(_, value)| value.eq_ignore_ascii_case("true")).map(|it| it.0)
    }
}

/// A `StrimziPodSet`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct PodSet {
    metadata: Metadata,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Owner {
    kind: String,
    name: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Pod {
    pub metadata: Metadata,
    pub spec: PodSpec,
    status: PodStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodSpec {
    pub containers: Vec<Container>,
    pub ephemeral_containers: Vec<Container>,
    pub host_network: bool,
    #[serde(rename = "hostPID")]
    pub host_pid: bool,
    pub restart_policy: String,
    pub termination_grace_period_seconds: u32,
    volumes: Vec<Volume>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Container {
    pub name: String,
    pub image: String,
    pub liveness_probe: Option<IgnoredAny>,
    volume_mounts: Vec<Mount>,
    ports: Vec<Port>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Port {
    #[serde(alias = "containerPort")]
    port: u16,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Mount {
    name: String,
    #[serde(rename = "mountPath")]
    path: PathBuf,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Volume {
    name: String,
    persistent_volume_claim: Option<IgnoredAny>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodStatus {
    #[serde(rename = "podIPs")]
    addresses: Vec<Address>,
    conditions: Vec<Condition>,
    container_statuses: Vec<ContainerStatus>,
    ephemeral_container_statuses: Vec<ContainerStatus>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Address {
    ip: Option<IpAddr>,
    hostname: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Condition {
    r#type: String,
    status: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerStatus {
    name: String,
    restart_count: u32,
    state: ContainerState,
}

/// The state of a container. At most one field is set.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerState {
    pub waiting: Option<StateDetails>,
    pub running: Option<StateDetails>,
    pub terminated: Option<StateDetails>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StateDetails {
    pub reason: String,
    pub exit_code: i32,
}

/// The lifetime of a directory's contents, from the shortest to the longest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Storage {
    Container,
    /// An `emptyDir` or ephemeral volume, or a `hostPath`, which a new pod may not find again.
    Pod,
    Persistent,
}

impl Container {
    fn mount_of(&self, dir: &Path) -> Option<&Mount> {
        let mounts = self.volume_mounts.iter().filter(|mount| dir.starts_with(&mount.path));
        mounts.max_by_key(|mount| mount.path.components().count())
    }
}

impl Pod {
    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.status.addresses.iter().filter_map(|address| address.ip)
    }

    pub fn is_ready(&self) -> bool {
        self.metadata.deletion_timestamp.is_none()
            && self.status.conditions.iter().any(|it| it.r#type == "Ready" && it.status == "True")
    }

    /// Returns the annotation for which Strimzi's operator will restart the pod. Its Drain Cleaner
    /// requests that in place of an eviction.
    pub fn pending_restart(&self) -> Option<&'static str> {
        self.metadata.annotations.restart()
    }

    pub(super) fn is_of_pod_set(&self) -> bool {
        self.is_owned_by(POD_SET)
    }

    /// Takes over a rolling update from the pod's owner among `sets`, which applies to all its pods.
    pub(super) fn inherit_restart(&mut self, sets: &[PodSet]) {
        let Metadata { owner_references, annotations, .. } = &mut self.metadata;
        let owners = || owner_references.iter().filter(|owner| owner.kind == POD_SET);
        let own = sets.iter().filter(|set| owners().any(|owner| owner.name == set.metadata.name));
        let mut values = own.map(|set| &set.metadata.annotations.manual_rolling_update);
        if let Some(value) = values.find(|value| value.eq_ignore_ascii_case("true")) {
            annotations.manual_rolling_update.clone_from(value);
        }
    }

    /// Returns true if a controller recreates the pod with the same name and volumes.
    pub fn is_recreated(&self) -> bool {
        self.is_owned_by("StatefulSet") || self.is_of_pod_set()
    }

    /// Returns true for a pod that may share the brokers' labels but is no node, such as the rig's.
    pub(super) fn is_of_job(&self) -> bool {
        self.is_owned_by("Job")
    }

    fn is_owned_by(&self, kind: &str) -> bool {
        self.metadata.owner_references.iter().any(|owner| owner.kind == kind)
    }

    fn status_of(&self, container: &str) -> Option<&ContainerStatus> {
        let PodStatus { container_statuses, ephemeral_container_statuses, .. } = &self.status;
        container_statuses
            .iter()
            .chain(ephemeral_container_statuses)
            .find(|it| it.name == container)
    }

    pub fn state(&self, container: &str) -> ContainerState {
        self.status_of(container).map_or_default(|status| status.state.clone())
    }

    /// Identifies the running process of `container` by the pod's UID and the restart count.
    pub fn incarnation(&self, container: &str) -> Option<(&str, u32)> {
        let status = self.status_of(container).filter(|status| status.state.running.is_some())?;
        Some((&self.metadata.uid, status.restart_count))
    }

    pub fn storage(&self, container: &str, dir: &Path) -> Storage {
        let container = self.spec.containers.iter().find(|it| it.name == container);
        let Some(mount) = container.and_then(|it| it.mount_of(dir)) else {
            return Storage::Container;
        };
        let mut claims = self.spec.volumes.iter().filter(|it| it.persistent_volume_claim.is_some());
        if claims.any(|it| it.name == mount.name) { Storage::Persistent } else { Storage::Pod }
    }

    /// Returns the name of the container that most likely runs the broker. An agent confirms it.
    pub(super) fn main_container(&self, log_dirs: &[PathBuf], port: Option<u16>) -> String {
        let best = self.spec.containers.iter().rev().max_by_key(|container| {
            let has_data = log_dirs.iter().any(|dir| container.mount_of(dir).is_some());
            let has_port = container.ports.iter().any(|it| Some(it.port) == port);
            (has_data, has_port, container.name == "kafka")
        });
        best.map_or_default(|container| container.name.clone())
    }

    fn has_labels(&self, labels: &Labels) -> bool {
        labels.iter().all(|(key, value)| self.metadata.labels.get(key) == Some(value))
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Service {
    pub(super) metadata: Metadata,
    spec: ServiceSpec,
    status: ServiceStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ServiceSpec {
    selector: Labels,
    #[serde(rename = "clusterIPs")]
    cluster_ips: Vec<String>,
    ports: Vec<Port>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ServiceStatus {
    load_balancer: LoadBalancer,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LoadBalancer {
    ingress: Vec<Address>,
}

impl Service {
    pub(super) fn cluster_ips(&self) -> impl Iterator<Item = IpAddr> {
        self.spec.cluster_ips.iter().filter_map(|ip| ip.parse().ok())
    }

    pub(super) fn selects(&self, pod: &Pod) -> bool {
        !self.spec.selector.is_empty() && pod.has_labels(&self.spec.selector)
    }

    /// Returns true if the service listens on `port` at `host`, which resolves to `ips`.
    pub(super) fn serves(&self, host: &str, ips: &[IpAddr], port: u16) -> bool {
        let ingress = &self.status.load_balancer.ingress;
        let mut own = self.cluster_ips().chain(ingress.iter().filter_map(|it| it.ip));
        self.spec.ports.iter().any(|it| it.port == port)
            && (own.any(|ip| ips.contains(&ip))
                || ingress.iter().any(|it| it.hostname.as_deref() == Some(host)))
    }
}

/// A `PodDisruptionBudget`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Budget {
    pub metadata: Metadata,
    spec: BudgetSpec,
    pub status: BudgetStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct BudgetSpec {
    selector: Option<Selector>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BudgetStatus {
    pub disruptions_allowed: usize,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Selector {
    match_labels: Labels,
    match_expressions: Vec<Requirement>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Requirement {
    key: String,
    operator: String,
    values: Vec<String>,
}

impl Budget {
    pub fn covers(&self, pod: &Pod) -> bool {
        let holds = |requirement: &Requirement| {
            let value = pod.metadata.labels.get(&requirement.key);
            let is_listed = value.is_some_and(|value| requirement.values.contains(value));
            match requirement.operator.as_str() {
                "In" => is_listed,
                "NotIn" => !is_listed,
                "Exists" => value.is_some(),
                "DoesNotExist" => value.is_none(),
                _ => true,
            }
        };
        self.spec.selector.as_ref().is_some_and(|selector| {
            pod.has_labels(&selector.match_labels) && selector.match_expressions.iter().all(holds)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_is_pending_after_either_annotation_or_that_of_the_own_pod_set() {
        use serde_json::{from_value, json};
        let (rolling, deleting) =
            ("strimzi.io/manual-rolling-update", "strimzi.io/delete-pod-and-pvc");
        for (own, annotated_set, expected) in
            [("other", "b", None), (deleting, "b", Some(deleting)), ("other", "a", Some(rolling))]
        {
            let owners = json!([{ "kind": POD_SET, "name": "a" }]);
            let metadata = json!({ "annotations": { own: "true" }, "ownerReferences": owners });
            let mut pod: Pod = from_value(json!({ "metadata": metadata })).unwrap();
            let set = json!({ "name": annotated_set, "annotations": { rolling: "true" } });
            pod.inherit_restart(&[from_value(json!({ "metadata": set })).unwrap()]);
            assert_eq!(pod.pending_restart(), expected);
        }
    }
}
