//! Validates and writes the `[[lane]]` tables of a scenario.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use history::lane::{LanePlan, Step as LaneStep};
use nemesis::{Action, Step};
use toml::Value;

/// Leaves room for suffixes in a topic's name.
const MAX_NAME_BYTES: usize = 100;
const MAX_COPIES: u32 = 100;

/// Checks the names of `lanes`, and that `steps` run each of their phases once.
pub(super) fn check(lanes: &[LanePlan], steps: &[Step]) -> Result<(), String> {
    let mut names = BTreeSet::new();
    for LanePlan { name, phases, .. } in lanes {
        let is_legal = name.chars().all(|it| it.is_ascii_alphanumeric() || it == '-');
        if !is_legal || !(1..=MAX_NAME_BYTES).contains(&name.len()) {
            return Err(format!(
                "lane `{name}`: a name must have 1 to {MAX_NAME_BYTES} letters, digits or hyphens"
            ));
        }
        let own = || phases.iter().flatten();
        if own().any(|it| matches!(it, LaneStep::Join { .. }))
            && own().any(|it| matches!(it, LaneStep::Consumer(_)))
        {
            return Err(format!("lane `{name}`: `join` cannot be combined with `consumer` steps"));
        }
        if !names.insert(name) {
            return Err(format!("two lanes have the name `{name}`"));
        }
    }
    let phases = lanes.iter().map(|lane| lane.phases.len()).max().unwrap_or(0);
    let is_brief = |step: &Step| matches!(step.action, Action::LanesWithin(..));
    if steps.iter().any(is_brief) && lanes.iter().any(|lane| lane.compared) {
        return Err("`lanes N within TIME` cannot be combined with a compared lane".to_owned());
    }
    let played = steps.iter().filter_map(|step| step.action.lane_phase());
    match phases.checked_sub(1) {
        _ if played.eq(0..phases) => Ok(()),
        None => Err("a `lanes` step needs a `[[lane]]` table with phases".to_owned()),
        Some(last) => Err(format!("the steps must run `lanes 0` to `lanes {last}` once, in order")),
    }
}

pub(super) fn check_copies(lanes: &[LanePlan], copies: Option<u32>) -> Result<(), String> {
    match copies {
        Some(_) if lanes.is_empty() => Err("`lane-copies` needs a `[[lane]]` table".to_owned()),
        Some(count) if !(1..=MAX_COPIES).contains(&count) => {
            Err(format!("`lane-copies` must be between 1 and {MAX_COPIES}, got {count}"))
        }
        _ => Ok(()),
    }
}

/// Returns the lanes that run. The names of copies give them different coordinators.
pub(super) fn copied(lanes: &[LanePlan], copies: Option<u32>) -> Vec<LanePlan> {
    let Some(count) = copies else { return lanes.to_vec() };
    let copy =
        |it: &LanePlan, number| LanePlan { name: format!("{}-{number}", it.name), ..it.clone() };
    lanes.iter().flat_map(|lane| (1..=count).map(move |number| copy(lane, number))).collect()
}

/// Formats serialized lanes with one step per line.
pub(super) fn to_toml(lanes: &Value) -> String {
    let items = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut text = String::new();
    for lane in items(lanes) {
        let compared = if lane.get("compared").is_some() { "compared = true\n" } else { "" };
        let _ = writeln!(text, "\n[[lane]]\nname = {}\n{compared}phases = [", lane["name"]);
        for (number, phase) in items(&lane["phases"]).iter().enumerate() {
            let _ = writeln!(text, "    [ # lanes {number}");
            for step in items(phase) {
                let _ = writeln!(text, "        {step},");
            }
            text.push_str("    ],\n");
        }
        text.push_str("]\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use crate::plan::options::patch::PlanPatch;
    use crate::scenario::Scenario;

    const LANE: &str = "[[lane]]\nname = 'a'\nphases = [[{ op = 'describe' }]]";

    fn parse(copies: &str, steps: &str, lane: &str) -> Result<Scenario, String> {
        Scenario::parse(
            "s",
            &format!("title = 't'\nabout = 'a'\nsteps = '{steps}'\n{copies}\n{lane}"),
        )
    }

    #[test]
    fn copies_of_a_lane_have_their_own_names() {
        let names = |copies| {
            let scenario = parse(copies, "lanes 0", LANE).unwrap();
            assert_eq!(
                Scenario::parse("s", &scenario.to_toml().unwrap()).unwrap().lane_copies,
                scenario.lane_copies
            );
            let lanes = scenario.plan(&PlanPatch::default()).unwrap().lanes;
            lanes.into_iter().map(|it| it.name).collect::<Vec<_>>()
        };
        assert_eq!(names(""), ["a"]);
        assert_eq!(names("lane-copies = 3"), ["a-1", "a-2", "a-3"]);
    }

    #[test]
    fn copies_need_a_lane_and_a_sensible_count() {
        assert!(parse("lane-copies = 2", "heal", "").unwrap_err().contains("needs a `[[lane]]`"));
        for count in ["lane-copies = 0", "lane-copies = 101"] {
            assert!(parse(count, "lanes 0", LANE).unwrap_err().contains("between 1 and 100"));
        }
    }
}
