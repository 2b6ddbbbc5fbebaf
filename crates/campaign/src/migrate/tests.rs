use serde_json::json;

use super::*;
use crate::findings::{FollowUp, Register, Tracked};
use crate::night::Entry;
use crate::rounds::Coverage;

fn session_counts(experiments: &Value) -> Coverage {
    let entry = json!({
        "cell": "a", "seed": 7, "why": "new", "outcome": "passed", "command": "", "run": "runs/a",
        "took_ms": 1, "ended_ms": 1, "experiments": experiments,
    });
    ENTRY.read::<Entry>(entry).unwrap().experiments.unwrap()
}

#[test]
fn classes_of_shards_add_up_only_for_sessions_without_lanes() {
    for (lanes, expected) in [(None, 7), (Some(json!({ "judged": 1 })), 4)] {
        let shards = [("1/2", 3), ("2/2", 4)].map(|(shard, covered)| {
            let mut stored = json!({ "judged": 1, "covered": covered, "shard": shard });
            stored.as_object_mut().unwrap().extend(lanes.clone().map(|it| ("lanes".into(), it)));
            session_counts(&stored)
        });
        assert_eq!(json!(Coverage::combine(&shards).unwrap())["covered"], expected);
    }
}

#[test]
fn untraced_operation_is_listed_as_omitted() {
    let counts = session_counts(&json!({ "untraced": ["failover"], "omitted": ["power loss"] }));
    assert_eq!(
        Vec::from_iter(counts.omitted),
        ["power loss", "precise faults in failover (not traced)"]
    );
}

/// Returns the finding of a register whose baseline has reproduced it, with `fields` in its follow-up.
fn finding_in_baseline(fields: &Value) -> Tracked {
    let mut stored: Value =
        include_str!("../findings/findings-with-follow-up.json").parse().unwrap();
    let follow_up = &mut stored["findings"][0]["follow_up"];
    follow_up["baseline"]["reproduced"] = json!(2);
    follow_up.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    FINDINGS.read::<Register>(stored).unwrap().findings()[0].clone()
}

#[test]
fn baseline_that_was_compared_by_name_keeps_its_conclusion_until_a_night_repeats_it() {
    for (fields, ownership, is_kept) in [
        (json!({ "has_accepted": true }), "also in the baseline", false),
        (json!({ "has_accepted": false }), "undecided", false),
        (json!({ "has_accepted": false, "lacking": [] }), "also in the baseline", true),
    ] {
        let finding = finding_in_baseline(&fields);
        assert_eq!(finding.conclusions().unwrap().ownership.unwrap(), ownership, "{fields}");
        let mut follow_up: FollowUp = finding.follow_up.unwrap();
        let mut fresh = follow_up.baseline.clone().unwrap();
        fresh.trial.reproduced = 0;
        follow_up.set_baseline(Some(&fresh));
        assert_eq!(json!(follow_up).get("is_compared_by_name"), None);
        assert_eq!(follow_up.baseline.unwrap().trial.reproduced == 2, is_kept, "{fields}");
    }
}
