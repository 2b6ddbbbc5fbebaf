//! Removes the choices that the user has overridden or that the system cannot run.

use history::Capability;
use nemesis::NodeTarget;
use nemesis::{Needs, Rhythm};

use super::choice::Choice;
use super::configs::MIN_ISR;
use super::draw::Draw;
use super::timeouts::CONSUMER_PROTOCOL;
use crate::plan::options::patch::PlanPatch;
use crate::plan::syntax::scope::Scope;
use crate::systems::SystemKind;

impl Draw<'_> {
    pub(super) fn into_usable(mut self) -> Vec<Choice> {
        let (given, system) = (self.given, self.system);
        self.remove(|it| it.is_set_in(given) || conflicts(it, given) || !is_supported(it, system));
        if self.runs_episodes() {
            // Episodes choose their own nodes, and an interval would leave room for fewer of them.
            self.remove(|choice| matches!(choice, Choice::Targets(_) | Choice::Interval(_)));
        }
        self.choices
    }
}

/// Returns true if another of the user's options rules `choice` out.
pub(super) fn conflicts(choice: &Choice, given: &PlanPatch) -> bool {
    let has_script = given.nemesis.nemesis_script.is_some();
    match choice {
        Choice::Faults(_) | Choice::Interval(_) | Choice::Rhythm(_) => has_script,
        // A target among the brokers would spare an application's instances.
        Choice::Targets(_) => has_script || given.workload.app.is_some(),
        Choice::ValueBytes(_) => given.workload.vary_records.is_some(),
        Choice::Config(_, (MIN_ISR, "3")) => given.cluster.brokers.is_some_and(|count| count < 3),
        _ => false,
    }
}

fn is_supported(choice: &Choice, system: SystemKind) -> bool {
    let definition = system.definition();
    let topology = definition.topology();
    match choice {
        Choice::Brokers(count) => *count <= topology.max_brokers && topology.fixed_roles.is_none(),
        Choice::Controllers(_) => topology.has_controllers,
        Choice::Targets(targets) => targets.iter().all(|target| match target {
            NodeTarget::Controller => topology.has_controllers,
            NodeTarget::Followers(_) => {
                let has_followers = system.supports(Capability::ReplicaProbes)
                    || definition.lacks(Needs::Relays).is_none();
                has_followers && topology.max_brokers >= 3
            }
            NodeTarget::Nodes(nodes) => {
                topology.max_brokers >= 3 && nodes.iter().all(|it| it.id() >= topology.first_id)
            }
            _ => true,
        }),
        Choice::ExtraTopics(_)
        | Choice::CompareAfterRestart(_)
        | Choice::FinalElection(_)
        | Choice::Rhythm(Rhythm::Incidents) => system.supports(Capability::ReplicaProbes),
        // Another broker may reject any config, and the run would then have no topic. Lanes omit those.
        Choice::Config(Scope::Topic, _) if !system.supports(Capability::ReplicaProbes) => false,
        Choice::Config(_, (MIN_ISR, "3")) => topology.max_brokers >= 3,
        // Without a short session, a crashed member would block its group for the whole run.
        Choice::Config(_, CONSUMER_PROTOCOL) => {
            definition.receives_config("group.consumer.session.timeout.ms")
        }
        Choice::Config(Scope::System, (name, _)) => definition.receives_config(name),
        _ => true,
    }
}
