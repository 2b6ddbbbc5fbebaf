//! Decides which lanes of a [shared cluster](super::shared_cluster) continue in its next run.
//!
//! The next history repeats a lane's events, but not this run's faults. Invariant: a lane continues
//! only if its events need no fault to explain them, now or later.

use std::collections::BTreeSet;

use checkers::LaneReport;
use checkers::Validity;
use history::lane::{LaneEvent, LanePlan, Outcome, Request, Write};
use history::{Effect, History};
use workloads::{PastEvents, events_to_carry};

/// The faults whose consequences a later run may be the first to see. A power loss can damage an
/// index without any effect until retention next runs, and a lane does not record an operator's moves.
const LASTING_EFFECTS: [Effect; 4] =
    [Effect::UnsyncedDataLoss, Effect::Reassignment, Effect::LogDirMove, Effect::ClockSkew];

/// Returns the events of the lanes in `plans` that can continue.
pub(super) fn continuing(
    plans: &[LanePlan],
    history: &History,
    lanes: &[LaneReport],
) -> PastEvents {
    if history.faults().with_effects(&LASTING_EFFECTS).next().is_some() {
        return PastEvents::new();
    }
    let is_kept = |name: &str| plans.iter().any(|it| it.name == name && it.is_kept());
    let sound = lanes.iter().filter(|it| it.valid == Validity::True && !it.has_waivers);
    let events = |name: &String| {
        events_to_carry(history.lanes.iter().map(|it| &it.value).filter(|it| it.lane == *name))
    };
    sound.filter(|it| is_kept(&it.name)).map(|it| (it.name.clone(), events(&it.name))).collect()
}

/// Returns the number of acknowledged records that lanes have repeated from earlier runs.
pub(crate) fn count_in(history: &History) -> u64 {
    let (mut resumed, mut records) = (BTreeSet::new(), BTreeSet::new());
    for value in history.lanes.iter().rev().map(|it| &it.value) {
        match &value.event {
            LaneEvent::Resumed => resumed.extend([&value.lane]),
            LaneEvent::Write(Write {
                request: Request::Produce(batch),
                outcome: Outcome::Ok(_),
                ..
            }) if batch.acks == -1 && resumed.contains(&value.lane) => {
                records.extend(batch.records.iter().map(|it| (&value.lane, it.id)));
            }
            _ => {}
        }
    }
    records.len() as u64
}

#[cfg(test)]
mod tests {
    use history::lane::Step;
    use serde_json::{from_value, json};

    use super::*;

    fn names(fault: &str) -> Vec<String> {
        let value = json!({ "id": 1, "outcome": "installed", "nodes": ["n1"] });
        let event = json!({
            "index": 0, "time": 0, "process": "nemesis", "type": "info", "f": fault, "value": value,
        });
        let history = History::read(format!("{event}\n").as_bytes()).unwrap();
        let lanes: Vec<LaneReport> = from_value(json!([
            { "name": "sound", "valid": true },
            { "name": "excused", "valid": true, "has_waivers": true },
            { "name": "failed", "valid": false },
            { "name": "brief", "valid": true },
        ]))
        .unwrap();
        let plan = |it: &LaneReport| {
            let steps = Vec::from_iter((it.name != "brief").then_some(Step::Keep));
            LanePlan { name: it.name.clone(), compared: false, phases: vec![steps] }
        };
        let plans: Vec<_> = lanes.iter().map(plan).collect();
        continuing(&plans, &history, &lanes).into_keys().collect()
    }

    #[test]
    fn lane_continues_only_if_no_fault_is_needed_to_explain_it() {
        assert_eq!(names("kill"), ["sound"]);
        assert!(names("power-off").is_empty());
    }
}
