//! Converts a run's plan to a scenario.

use nemesis::{Acks, Action, Program};
use rig::plan::nodes::system::SystemKind;
use rig::plan::options::patch::LOAD_OPTIONS;
use rig::plan::{Expectation, Plan, ScenarioPlan};
use rig::scenario::{LoadShape, Scenario};

/// Builds a scenario from `program` and the options of `plan`, for any host and seed.
pub fn to_scenario(plan: &Plan, program: &Program) -> Scenario {
    let mut plan = plan.clone().portable();
    plan.queue.producer = plan.queue.producer.settled();
    let (name, steps) = ("replay".to_owned(), program.to_string());
    plan.scenario = Some(ScenarioPlan { name, steps, expected: Expectation::Valid });
    let mut scenario = Scenario::of(&plan).without_programs();
    scenario.options = scenario.options.filtered(|name, _| match name {
        "seed" | "name" | "drawn" | "keep-data" => false,
        "system" => !matches!(plan.cluster.system, SystemKind::Directory(_)),
        name => program.has_load() || !LOAD_OPTIONS.contains(&name),
    });
    // Nobody can download a development build, so `--system` must name it.
    if plan.cluster.system == SystemKind::Kafka && plan.cluster.version.ends_with("-SNAPSHOT") {
        scenario.options.cluster.system = Some(plan.cluster.system.to_string());
    }
    // The file's name makes `scenario run` ask for `--app`.
    scenario.options.workload.app = plan.cluster.app.map(|app| app.file);
    if !program.has_load() {
        scenario.load = LoadShape::default();
    }
    scenario
}

/// Returns the effective `acks` of the producers of `plan`.
pub(super) fn step_acks(plan: &Plan) -> Acks {
    match plan.queue.producer.clone().settled().acks {
        workloads::Acks::None => Acks::None,
        workloads::Acks::Leader => Acks::Leader,
        workloads::Acks::All => Acks::All,
    }
}

/// Makes all send steps use the `acks` of `plan`. Changed steps become `attempt` steps, because a
/// write that succeeded with `acks=1` can legitimately time out with `acks=all`.
pub fn override_acks(program: &mut Program, plan: &Plan) {
    let planned = step_acks(plan);
    for step in &mut program.steps {
        if let Action::Send { acks, must, .. } = &mut step.action
            && *acks != planned
        {
            (*acks, *must) = (planned, false);
        }
    }
}

#[cfg(test)]
mod tests {
    use rig::plan::options::resolve::resolve;

    use super::super::fixtures::patch;
    use super::*;

    #[test]
    fn development_build_is_replaced_by_a_system_that_can_be_downloaded() {
        for (version, expected) in [("4.4.1-SNAPSHOT", "kafka"), ("4.1.1", "kafka:4.1.1")] {
            let mut plan = Plan::default();
            (plan.cluster.system, plan.cluster.version) = (SystemKind::Kafka, version.to_owned());
            let scenario = to_scenario(&plan, &"kill n1".parse().unwrap());
            assert_eq!(scenario.options.cluster.system.as_deref(), Some(expected));
        }
    }

    #[test]
    fn scenario_keeps_every_option_of_the_run() {
        let steps = &"let L = leader of orders-0\nload on\nkill L".parse().unwrap();
        let plan = resolve(&[&patch(
            "--seed 1 --name a --brokers 4 --acks 1 --retries 3 --consumer-config fetch.min.bytes=1 \
             --system kafka --stock-timeouts --workload queue,log --pipelined-producers 2 \
             --vary-records 99 --compression zstd --crash-every 1s --final-restart --allow liveness",
        )])
        .unwrap();
        let text = to_scenario(&plan, steps).to_toml().unwrap();
        let read = Scenario::parse("replay", &text).unwrap().plan(&patch("--seed 1 --name a"));
        let read = read.unwrap();
        assert_eq!(read, plan.with_scenario(read.scenario.clone().unwrap()).unwrap(), "{text}");
    }

    #[test]
    fn acks_override_rewrites_only_sends_with_other_acks() {
        let steps = "send 1 to t-0\ntry send 2 to t-0 acks = 1 within 3s\nkill n1";
        let mut program = steps.parse().unwrap();
        override_acks(&mut program, &Plan::default());
        assert_eq!(program.to_string(), "send 1 to t-0\ntry attempt 2 to t-0 within 3s\nkill n1");
    }
}
