//! The record of the existing cluster that a run tested.

use std::collections::BTreeMap;

use cluster::NodeName;
use cluster::compose::Project;
use serde::{Deserialize, Serialize};

use crate::plan::syntax::durations::as_millis;

/// A description for reports. Connections are made only from `--bootstrap-server`, never from this,
/// so a stored plan cannot reach the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExistingPlan {
    pub bootstrap: String,
    pub cluster_id: Option<String>,
    /// The run used `--existing-topics`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) named_topics: bool,
    pub security_protocol: String,
    /// The advertised address of each broker.
    pub brokers: BTreeMap<NodeName, String>,
    /// The pod of each broker, if the run used `--selector`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pods: BTreeMap<NodeName, String>,
    /// Set if the run used `--compose`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<ProjectPlan>,
}

/// A project of Docker Compose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProjectPlan {
    pub name: String,
    /// The container of each broker and controller.
    pub containers: BTreeMap<NodeName, String>,
    pub(crate) session_timeout_ms: u64,
}

impl From<&Project> for ProjectPlan {
    fn from(project: &Project) -> Self {
        let (name, session_timeout_ms) =
            (project.name().to_owned(), as_millis(project.session_timeout()));
        Self { name, containers: project.containers(), session_timeout_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_plan_of_a_project_is_read_whole() {
        let stored = serde_json::json!({
            "bootstrap": "b1:9092", "cluster_id": "c", "security_protocol": "PLAINTEXT",
            "brokers": { "n1": "b1:9092" },
            "project": { "name": "team", "containers": { "n1": "team-b1-1" }, "session_timeout_ms": 9000 },
        });
        assert_eq!(serde_json::json!(ExistingPlan::deserialize(&stored).unwrap()), stored);
    }
}
