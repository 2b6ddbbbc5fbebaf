//! Derives the typed fields that the nemesis events of earlier releases lack.
//!
//! Those releases recorded some facts only in descriptions. This is the one place that parses them,
//! and its wording is frozen. A recorded field always takes precedence.

use serde::Deserialize as _;
use serde_json::{Value as Json, json};

use crate::fault::{CRASHED, Evidence, FaultPhase, STEP, StepKind, StepResult, StepValue};
use crate::fault::{MessageAction, MessageRule, MessageSide};

pub(super) fn upgrade(function: &str, value: &mut Json) {
    if !value.is_object() {
        return;
    }
    match function {
        STEP => {
            let Ok(step) = StepValue::deserialize(&*value) else { return };
            supply(value, "kind", |_| step_kind(&step.step));
            supply(value, "result", |_| step_result(&step));
        }
        CRASHED => supply(value, "exit_code", |it| {
            it["found"].as_str()?.rsplit_once("exited with code ")?.1.parse::<i32>().ok()
        }),
        _ => {
            supply(value, "rule", |it| message_rule(it["messages"].as_str()?));
            supply(value, "corrupts_packets", |it| Some(it["by"].as_str()?.contains("corrupt=")));
            mark_kept_disks(value);
        }
    }
}

/// Sets the `field` of `object` if it is absent and can be derived.
fn supply<T: serde::Serialize>(
    object: &mut Json,
    field: &str,
    derive: impl FnOnce(&Json) -> Option<T>,
) {
    if object[field].is_null()
        && let Some(value) = derive(object)
    {
        object[field] = json!(value);
    }
}

fn mark_kept_disks(fault: &mut Json) {
    let problems = fault["problems"].as_object().into_iter().flatten();
    let is_kept =
        |problem: &Json| problem.as_str().is_some_and(|it| it.starts_with("its disk was kept"));
    let nodes: Vec<String> = problems.filter(|it| is_kept(it.1)).map(|it| it.0.clone()).collect();
    for node in nodes {
        supply(fault, "evidence", |_| Some(json!({})));
        if let Some(by_node) = fault["evidence"].as_object_mut() {
            let kept = Evidence { disk_kept: true, ..Evidence::default() };
            by_node.entry(node).or_insert_with(|| json!(kept));
        }
    }
}

/// Parses `VERB [SIDE] API from ENDS to ENDS [by Nms] [with ERROR] [after N] [first N]`.
fn message_rule(text: &str) -> Option<MessageRule> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let (verb, rest) = words.split_first()?;
    let (side, rest) = match rest {
        ["responses" | "answers", rest @ ..] => (MessageSide::Responses, rest),
        ["requests", rest @ ..] | rest => (MessageSide::Requests, rest),
    };
    let [api, "from", from, "to", to, clauses @ ..] = rest else { return None };
    let clause =
        |name| clauses.as_chunks::<2>().0.iter().find(|pair| pair[0] == name).map(|pair| pair[1]);
    let count = |name| clause(name)?.parse().ok();
    let action = match *verb {
        "hold" => MessageAction::Hold,
        "detach" => MessageAction::Detach,
        "delay" => {
            MessageAction::Delay { delay_ms: clause("by")?.strip_suffix("ms")?.parse().ok()? }
        }
        "drop" | "lose" => MessageAction::Drop,
        "reject" | "refuse" => MessageAction::Reject { error: clause("with")?.to_owned() },
        "observe" => MessageAction::Observe,
        _ => return None,
    };
    let [from, to] =
        [from, to].map(|ends| ends.split(',').map(|it| it.to_owned().into()).collect());
    let (skip, limit) = (count("after").unwrap_or(0), count("first"));
    Some(MessageRule { action, side, api: (*api).to_owned(), from, to, skip, limit })
}

fn step_kind(text: &str) -> Option<StepKind> {
    let command = text.split('#').next()?;
    let words = command.split_whitespace().skip_while(|word| ["then", "try"].contains(word));
    Some(match words.collect::<Vec<_>>()[..] {
        ["boot", ..] => StepKind::Boot,
        ["configure", partition, "with", config, ..] => {
            let name = config.split('=').next()?.to_owned();
            StepKind::Configure { partition: partition.to_owned(), name }
        }
        ["delete-records", partition, "before", offset] => StepKind::DeleteRecords {
            partition: partition.to_owned(),
            before: offset.parse().ok()?,
        },
        _ => StepKind::Other,
    })
}

fn step_result(step: &StepValue) -> Option<StepResult> {
    if step.unmet.is_some() {
        Some(StepResult::Unmet)
    } else if step.found.get("not").is_some() {
        Some(StepResult::Unsatisfied)
    } else {
        (step.phase == Some(FaultPhase::Done)).then_some(StepResult::Satisfied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn completed(function: &str, stored: &Json) -> Json {
        let mut value = stored.clone();
        upgrade(function, &mut value);
        value
    }

    #[test]
    fn exit_code_and_kept_disk_are_derived_from_descriptions() {
        let crash = json!({ "found": "its process had exited with code 3" });
        assert_eq!(completed("crashed", &crash)["exit_code"], 3);
        let problems = json!({ "problems": { "n1": "its disk was kept: busy", "n2": "timeout" } });
        let evidence = &completed("replace-disk", &problems)["evidence"];
        assert_eq!((&evidence["n1"]["disk_kept"], &evidence["n2"]), (&json!(true), &Json::Null));
    }

    #[test]
    fn rule_is_derived_from_both_wordings() {
        let rule = |text| completed("intercept", &json!({ "messages": text }))["rule"].take();
        assert_eq!(
            rule("refuse AlterPartition from n1 to n4,n5 with INVALID_REQUEST after 1"),
            json!({
                "action": "reject", "error": "INVALID_REQUEST", "side": "requests",
                "api": "AlterPartition", "from": ["n1"], "to": ["n4", "n5"], "skip": 1,
            })
        );
        assert_eq!(
            rule("delay responses any from clients to n1 by 20ms first 3"),
            json!({
                "action": "delay", "delay_ms": 20, "side": "responses", "api": "any",
                "from": ["clients"], "to": ["n1"], "skip": 0, "limit": 3,
            })
        );
        assert_eq!(rule("lose answers Fetch from n1 to n2")["side"], "responses");
        assert_eq!(rule("at entry of Log.roll from Log.append"), Json::Null);
    }

    #[test]
    fn step_kind_ignores_prefixes_and_comments() {
        let configure = StepKind::Configure { partition: "t-0".into(), name: "a.b".into() };
        for (text, kind) in [
            ("then try boot n1", StepKind::Boot),
            ("try configure t-0 with a.b=1 # retention.ms", configure.clone()),
            ("configure t-0 with a.b = 1", configure),
            ("expect rejected: configure t-0 with a.b=1", StepKind::Other),
            ("kill n1 # boot n1", StepKind::Other),
        ] {
            assert_eq!(step_kind(text), Some(kind), "{text}");
        }
    }

    #[test]
    fn step_result_is_derived_from_its_observations() {
        for (stored, result) in [
            (json!({ "phase": "begun" }), Json::Null),
            (json!({ "phase": "done", "found": ["n1"] }), json!("satisfied")),
            (json!({ "phase": "done", "found": { "not": "recovered" } }), json!("unsatisfied")),
            (json!({ "phase": "done", "unmet": "interrupted" }), json!("unmet")),
        ] {
            assert_eq!(completed("step", &stored)["result"], result);
        }
    }

    #[test]
    fn recorded_fields_take_precedence_over_descriptions() {
        let (kind, found) = (json!({ "action": "other" }), json!({ "not": 1 }));
        for (function, stored) in [
            (
                "step",
                json!({ "step": "boot", "kind": kind, "result": "satisfied", "found": found }),
            ),
            ("impair", json!({ "by": "corrupt=0%", "corrupts_packets": false })),
            (
                "crashed",
                json!({ "node": "n1", "found": "exited with code 1", "exit_code": 2, "done": "" }),
            ),
        ] {
            assert_eq!(completed(function, &stored), stored);
        }
    }
}
