//! Converts a run's plan to a scenario.

use nemesis::internal::{self, Action, numbered_steps};
use rig::internal::plan::{Expectation, Plan, ScenarioPlan, system::SystemKind};
use rig::internal::scenario::{LoadShape, Scenario};
use workloads::Acks;

/// Builds a scenario from `steps` and the options of `plan`, for any host and seed.
pub fn to_scenario(plan: &Plan, steps: &str) -> Scenario {
    let mut plan = plan.clone().portable();
    plan.queue.producer = plan.queue.producer.settled();
    let (name, has_load) = ("replay".to_owned(), steps.contains("load on"));
    plan.scenario =
        Some(ScenarioPlan { name, steps: steps.to_owned(), expected: Expectation::Valid });
    let mut scenario = Scenario::of(&plan).without_programs();
    scenario.options = scenario.options.filtered(|name, _| match name {
        "seed" | "name" | "drawn" | "keep-data" => false,
        "system" => !matches!(plan.cluster.system, SystemKind::Directory(_)),
        // Only the load uses these. Each send step specifies its own `acks`.
        "acks" | "workload" | "extra-topics" | "pipelined-producers" => has_load,
        _ => true,
    });
    if !has_load {
        scenario.load = LoadShape::default();
    }
    scenario
}

/// Makes all send steps use `acks`. Changed steps become `attempt` steps, which may fail, because a
/// write that succeeded with `acks=1` can legitimately time out with `acks=all`.
pub fn with_acks(steps: &str, acks: Acks) -> String {
    let acks = match acks {
        Acks::None => internal::Acks::None,
        Acks::Leader => internal::Acks::Leader,
        Acks::All => internal::Acks::All,
    };
    let rewrite = |line: &str| {
        let mut step = numbered_steps(line).next()?.2.ok()?;
        match &mut step.action {
            Action::Send { acks: current, must, .. } if *current != acks => {
                (*current, *must) = (acks, false);
            }
            _ => return None,
        }
        Some(step.to_string())
    };
    let lines = steps.lines().map(|line| rewrite(line).unwrap_or_else(|| line.to_owned()));
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use rig::internal::plan::patch::resolve;

    use super::super::fixtures::patch;
    use super::*;

    #[test]
    fn scenario_keeps_every_option_of_the_run() {
        let steps = "let L = leader of orders-0\nload on\nkill L\n";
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
        assert_eq!(
            with_acks("send 1 to t-0\ntry send 2 to t-0 acks = 1 within 3s\nkill n1", Acks::All),
            "send 1 to t-0\ntry attempt 2 to t-0 within 3s\nkill n1"
        );
    }
}
