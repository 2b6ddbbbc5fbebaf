//! Decides whether a fault would destroy data, reach beyond its pod, or exceed a disruption budget.

use cluster::kubernetes::{BrokerPod, Budget, Pod, Storage};

use crate::faults::FaultKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodFault {
    Kill,
    Evict,
    Pause,
    Partition,
}

impl PodFault {
    pub(super) fn of(kind: FaultKind) -> Option<Self> {
        match kind.spec().name {
            "kill" => Some(Self::Kill),
            "stop" => Some(Self::Evict),
            "pause" => Some(Self::Pause),
            "partition" => Some(Self::Partition),
            _ => None,
        }
    }

    /// Returns true if the fault ends the broker's process, which Kubernetes then starts again.
    pub(super) const fn restarts(self) -> bool {
        matches!(self, Self::Kill | Self::Evict)
    }

    /// Fails if the fault is unsafe or impossible for `broker`, which runs in `pod`.
    pub(super) fn check(self, pod: &Pod, broker: &BrokerPod) -> Result<(), String> {
        let (name, spec) = (pod.name(), &pod.spec);
        let dirs = broker.log_dirs.iter().map(|dir| (pod.storage(&broker.container, dir), dir));
        let (storage, dir) = dirs.min().ok_or_else(|| {
            format!("{name} reports no log directories; grant the ACL Describe on the cluster")
        })?;
        let dir = dir.to_string_lossy().escape_debug().to_string();
        // A liveness probe can turn a pause or a partition into a restart.
        let may_restart = self == Self::Kill
            || spec
                .containers
                .iter()
                .any(|it| it.name == broker.container && it.liveness_probe.is_some());
        Err(match self {
            Self::Evict if storage < Storage::Persistent => {
                format!("deleting {name} would erase {dir}; put it on a PersistentVolumeClaim")
            }
            Self::Evict if !pod.is_recreated() => {
                format!("no StatefulSet or StrimziPodSet would recreate {name}")
            }
            _ if may_restart && storage == Storage::Container => {
                format!("a restart of {name} would erase {dir}; put it on a volume")
            }
            _ if may_restart && spec.restart_policy == "Never" => {
                format!("{name} has the restartPolicy Never")
            }
            Self::Kill | Self::Pause if spec.host_pid => {
                format!("{name} has hostPID, so the fault could hit another pod's process")
            }
            Self::Partition if spec.host_network => {
                format!("{name} has hostNetwork, so the fault would partition its whole node")
            }
            Self::Partition if pod.addresses().any(|address| address.is_ipv6()) => {
                format!("{name} has an IPv6 address, and only IPv4 can be blocked")
            }
            _ => return Ok(()),
        })
    }
}

/// Fails unless every budget allows the disruption of all `pods` at once.
pub(super) fn check_budgets(budgets: &[Budget], pods: &[&Pod]) -> Result<(), String> {
    for budget in budgets {
        // The budget has already counted the pods that are not ready. A paused pod may be ready.
        let needed = pods.iter().filter(|pod| pod.is_ready() && budget.covers(pod)).count();
        let (name, allowed) = (&budget.metadata.name, budget.status.disruptions_allowed);
        if needed > allowed {
            return Err(format!(
                "the PodDisruptionBudget {name} allows {allowed} disruptions, not {needed}; wait \
                 for its pods to be ready, or relax it"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::PodFault::{Evict, Kill, Partition, Pause};
    use super::*;

    fn pod() -> Value {
        let mounts = json!([
            { "name": "data", "mountPath": "/data" },
            { "name": "tmp", "mountPath": "/data/tmp" },
        ]);
        json!({
            "metadata": { "labels": { "app": "k" }, "ownerReferences": [{ "kind": "StatefulSet" }] },
            "spec": {
                "containers": [{ "volumeMounts": mounts, "livenessProbe": null }],
                "volumes": [{ "name": "data", "persistentVolumeClaim": {} }, { "name": "tmp" }],
                "hostNetwork": false, "hostPID": false, "restartPolicy": "Always",
            },
            "status": { "conditions": [{ "type": "Ready", "status": "True" }], "podIPs": [] },
        })
    }

    fn refused(pod: Value, dirs: &[&str]) -> Vec<PodFault> {
        let log_dirs = dirs.iter().map(Into::into).collect();
        let (pod, broker) =
            (from_value(pod).unwrap(), BrokerPod { log_dirs, ..BrokerPod::default() });
        let faults = [Kill, Evict, Pause, Partition].into_iter();
        faults.filter(|fault| fault.check(&pod, &broker).is_err()).collect()
    }

    #[test]
    fn fault_that_could_erase_data_is_refused() {
        assert_eq!(refused(pod(), &["/data/log"]), []);
        assert_eq!(refused(pod(), &["/data/log", "/data/tmp/log"]), [Evict]);
        assert_eq!(refused(pod(), &["/database"]), [Kill, Evict]);
        assert_eq!(refused(pod(), &[]).len(), 4);
        let mut probed = pod();
        probed["spec"]["containers"][0]["livenessProbe"] = json!({});
        assert_eq!(refused(probed, &["/database"]).len(), 4);
    }

    #[test]
    fn fault_that_would_last_or_leave_its_pod_is_refused() {
        for (field, value, expected) in [
            ("/metadata/ownerReferences", json!([]), &[Evict][..]),
            ("/spec/restartPolicy", json!("Never"), &[Kill]),
            ("/spec/hostPID", json!(true), &[Kill, Pause]),
            ("/spec/hostNetwork", json!(true), &[Partition]),
            ("/status/podIPs", json!([{ "ip": "fd00::1" }]), &[Partition]),
        ] {
            let mut pod = pod();
            *pod.pointer_mut(field).unwrap() = value;
            assert_eq!(refused(pod, &["/data"]), expected, "{field}");
        }
    }

    #[test]
    fn budget_limits_the_pods_that_it_selects() {
        let pod: Pod = from_value(pod()).unwrap();
        let expression = |operator| json!({ "matchExpressions": [{ "key": "app", "operator": operator, "values": ["k"] }] });
        for (selector, covers) in [
            (json!(null), false),
            (json!({}), true),
            (json!({ "matchLabels": { "app": "k" } }), true),
            (json!({ "matchLabels": { "app": "other" } }), false),
            (expression("In"), true),
            (expression("NotIn"), false),
        ] {
            let budget =
                json!({ "spec": { "selector": selector }, "status": { "disruptionsAllowed": 1 } });
            let budgets = [from_value(budget).unwrap()];
            assert_eq!(check_budgets(&budgets, &[&pod]), Ok(()));
            assert_eq!(check_budgets(&budgets, &[&pod, &pod]).is_err(), covers, "{selector}");
        }
    }
}
