//! Sets up the client drivers that `--swarm` may choose, and rules out those that are unavailable.

use std::collections::{BTreeMap, BTreeSet};

use rig::plan::ClusterPlan;
use rig::plan::load::client::ClientChoice;
use rig::plan::options::patch::PlanPatch;
use rig::run::clients::client_driver;

/// The drivers that a campaign has tried to set up, each with its error if that failed.
#[derive(Debug, Default)]
pub(crate) struct OptionalClients(BTreeMap<String, Option<String>>);

impl OptionalClients {
    /// Sets up the driver that the seeds of `patch` may choose. If that fails, selects the built-in
    /// client in `patch` and in the `words` that repeat a run. Blocks the thread.
    pub(crate) fn prepare(
        &mut self,
        cluster: &ClusterPlan,
        patch: &mut PlanPatch,
        words: &mut Vec<String>,
    ) {
        let Some(client) = patch.optional_client(cluster) else { return };
        let attempt =
            || client_driver::prepare(&client, cluster).err().map(|failure| failure.message);
        if self.0.entry(client.to_string()).or_insert_with(attempt).is_some() {
            words.push(format!(
                "--client={}",
                patch.workload.client.insert(ClientChoice::default())
            ));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Describes the drivers that are not tested.
    pub(crate) fn omitted(self) -> BTreeSet<String> {
        self.0
            .into_values()
            .flatten()
            .map(|error| error.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect()
    }
}
