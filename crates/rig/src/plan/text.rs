//! Formats a plan for `--print-plan`.

use std::fmt::Write as _;

use nemesis::{Step, StepAction};

use crate::plan::Plan;

/// Formats the seed, the randomized options and the fault schedule.
pub fn plan_text(plan: &Plan) -> String {
    let mut text = format!(
        "{}, {} brokers, {:.0} operations per second for {:.0} s, seed {}\n",
        plan.cluster.label(),
        plan.cluster.brokers,
        plan.queue.rate_per_s,
        seconds(plan.duration_ms()),
        plan.seed
    );
    if !plan.client.is_built_in() {
        let _ = writeln!(text, "client {}", plan.client);
    }
    if let Some(app) = &plan.cluster.app {
        let _ = writeln!(text, "application {}, {} instances", app.file.display(), app.instances);
    }
    text.push_str(&drawn_text(&plan.drawn));
    if let Some(steps) = plan.steps() {
        let _ = write!(
            text,
            "\n  steps (until the time limit)\n    {}\n",
            steps.replace('\n', "\n    ")
        );
        return text;
    }
    let steps = plan.schedule();
    if steps.is_empty() {
        text.push_str("\nno faults\n");
    } else {
        text.push_str("\n  from       to         fault\n");
    }
    for step in &steps {
        let Some(what) = words(&step.action) else { continue };
        let heal = steps.iter().find(|heal| heal.id == step.id && heal.action == StepAction::Heal);
        let until = heal.map_or_else(String::new, at);
        let _ = writeln!(text, "  {:<10} {until:<10} {what}", at(step));
    }
    text
}

/// Formats the randomized options, one per line. Returns an empty string if there are none.
pub fn drawn_text(drawn: &[String]) -> String {
    let mut text = String::new();
    if !drawn.is_empty() {
        text.push_str("\n  drawn from the seed\n");
    }
    for flag in drawn {
        let _ = writeln!(text, "    {flag}");
    }
    text
}

fn words(action: &StepAction) -> Option<String> {
    match action {
        StepAction::Inject(inject) => Some(inject.to_string()),
        StepAction::FaultStep(step) => Some(step.to_string()),
        StepAction::HealStep(step) => Some(step.to_string()),
        StepAction::Heal => None,
    }
}

fn at(step: &Step) -> String {
    format!("{:.1} s", seconds(step.at_ms))
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
