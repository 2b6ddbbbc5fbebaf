//! The parts of a plan that concern share groups (KIP-932).

use cluster::kafka::{DEFAULT_VERSION, apache_release};
use history::Capability;
use workloads::SHARE;

use super::client::{ClientChoice, JavaVersion};
use crate::plan::{ClusterPlan, Plan};

/// The first release whose brokers enable share groups, and whose Java client has their final API.
const FIRST_RELEASE: (u32, u32) = (4, 2);

/// Returns true if a release or `metadata.version` has share groups.
pub(crate) fn has_share_groups(version: &str) -> bool {
    apache_release(version.split("-IV").next().unwrap_or(version)) >= Some(FIRST_RELEASE)
}

impl ClusterPlan {
    /// Returns true if share groups are enabled, also after an upgrade or downgrade.
    pub fn has_share_groups(&self) -> bool {
        self.supports(Capability::ShareGroups)
            && self.system_config.get("metadata.version").is_none_or(|it| has_share_groups(it))
            && self.upgraded().is_none_or(|it| it.has_share_groups())
    }
}

impl Plan {
    pub(crate) fn has_share_workload(&self) -> bool {
        self.workload.contains(SHARE)
    }

    /// Selects the Java client for the `share` workload, because librdkafka has no share consumer.
    pub(crate) fn select_share_client(&mut self) {
        if self.has_share_workload() && self.client.is_built_in() {
            self.client = ClientChoice::Java(JavaVersion(DEFAULT_VERSION.to_owned()));
        }
    }

    /// Rejects the `share` workload if the cluster or the client lacks share groups.
    pub(crate) fn check_share_workload(&self) -> Result<(), String> {
        let has_client = match &self.client {
            ClientChoice::Librdkafka | ClientChoice::Wire => false,
            ClientChoice::Java(JavaVersion(version)) => has_share_groups(version),
            ClientChoice::Exec(_) => true,
        };
        match (self.has_share_workload(), self.cluster.has_share_groups(), has_client) {
            (true, false, _) => Err(format!(
                "the share workload needs the capability {}; use --system kafka with a release \
                 and a metadata.version from 4.2 on",
                Capability::ShareGroups
            )),
            (true, _, false) => Err(format!(
                "--client {}: the share workload needs the Java client from 4.2.0 on",
                self.client
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::Plan;
    use crate::plan::nodes::system::SystemKind;

    #[test]
    fn share_workload_needs_a_recent_cluster_and_client() {
        let mut plan = crate::plan::options::resolve::resolve(&[]).unwrap();
        plan.workload = "share".to_owned().into();
        let error = |plan: &Plan| plan.check_share_workload().unwrap_err();
        assert!(error(&plan).contains("capability share-groups"));
        (plan.cluster.system, plan.cluster.version) = (SystemKind::Kafka, "4.2.0".to_owned());
        assert!(error(&plan).contains("Java client"));
        plan.select_share_client();
        assert_eq!(plan.check_share_workload(), Ok(()));
        for (level, expected) in [("4.1", false), ("4.2-IV1", true)] {
            plan.cluster.system_config.insert("metadata.version".to_owned(), level.to_owned());
            assert_eq!(plan.cluster.has_share_groups(), expected);
        }
    }
}
