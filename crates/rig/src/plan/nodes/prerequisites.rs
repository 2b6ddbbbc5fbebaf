//! Derives what a cluster must be created with from the faults of its run. `preflight.rs` checks that
//! the host can provide it.

use cluster::kafka::FAULTY_REMOTE_STORAGE;
use nemesis::{FaultKind, Needs};
use nemesis::{Program, Step};

use crate::plan::{ClusterPlan, Plan};

impl ClusterPlan {
    /// Adds the prerequisites of every step of `program`.
    pub(crate) fn provide_for(&mut self, program: &Program) {
        self.node_needs.extend(program.steps.iter().flat_map(Step::needs));
        for fault in program.steps.iter().filter_map(Step::fault) {
            self.instrument_for(fault);
        }
    }

    pub(crate) fn instrument_for(&mut self, fault: FaultKind) {
        self.failpoints |= fault.is_failpoint();
        self.client_proxies |= fault.intercepts_clients();
        // Without the wrapper, an upload that overlaps a move can succeed without its files.
        let needs_wrapper = matches!(fault, FaultKind::REMOTE_STORE | FaultKind::MOVE_LOG_DIR);
        if needs_wrapper && self.features.tiered_storage {
            self.add_default_config(FAULTY_REMOTE_STORAGE.0, FAULTY_REMOTE_STORAGE.1);
        }
    }
}

impl Plan {
    /// Adds the prerequisites of the script, and of every program that the plan can generate. Faults
    /// that this seed does not draw count too, so that all seeds test the same cluster.
    pub(crate) fn add_prerequisites(&mut self) {
        self.cluster.provide_for(&self.nemesis.script_track());
        for fault in FaultKind::all().filter(|fault| self.nemesis.uses(*fault)) {
            // A script's rule for a service needs no proxies between the nodes.
            let is_covered = fault == FaultKind::INTERCEPT && !self.nemesis.faults.contains(&fault);
            let needs = if is_covered { Needs::Nothing } else { fault.spec().needs };
            self.cluster.node_needs.extend((needs != Needs::Nothing).then_some(needs));
            self.cluster.instrument_for(fault);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::options::patch::tests::plan;

    #[test]
    fn cluster_provides_for_every_step_of_a_generated_program() {
        let swarm = (0..20).map(|seed| format!("--swarm --seed {seed}"));
        for flags in swarm.chain(
            ["", "--upgrade-to highwater", "--nemesis intercept-clients,crash-at"]
                .map(String::from),
        ) {
            let plan = plan(&flags).unwrap();
            let mut cluster = plan.cluster.clone();
            cluster.provide_for(&plan.program().unwrap());
            assert_eq!(cluster, plan.cluster, "{flags}");
        }
    }
}
