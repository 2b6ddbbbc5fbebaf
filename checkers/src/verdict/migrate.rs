//! Upgrades a `verdict.json` of format 1, which stands for those of all earlier releases.
//!
//! A count that a release did not have becomes zero. The ledger and the two guarantees stay absent,
//! because only the history could supply them.

use serde::Serialize;
use serde_json::{Map, Value, json};

use super::application_ledger::{ApplicationLedger, FailoverLedger};
use super::class::Class;
use super::guarantees::VisibilityEvidence;
use super::names::IDLE_GROUPS;
use super::sentence::GapKind;
use super::stats::{FaultWindow, FunctionStats, KeyStats, RealtimeLag, Stats};

/// The wording of the reasons that had no recorded kind.
const PREFIXES: [(&str, GapKind); 3] = [
    ("the condition of step ", GapKind::UnmetStep),
    ("no requested fault took effect", GapKind::NoFault),
    ("the application processed no record", GapKind::NothingProcessed),
];

#[allow(clippy::unnecessary_wraps, reason = "the signature of an upgrade")]
pub(super) fn upgrade(object: &mut Map<String, Value>, _from: u64) -> Result<(), String> {
    object.entry("classes").or_insert_with(|| json!({}));
    object.entry("stats").or_insert_with(|| json!({}));
    for (name, anomaly) in
        object.get_mut("anomalies").and_then(Value::as_object_mut).into_iter().flatten()
    {
        fill(anomaly, &[], &json!({ "class": Class::of(name) }));
    }
    for (field, value) in object.iter_mut() {
        match field.as_str() {
            "stats" => {
                fill(value, &[], &Stats::default());
                fill(value, &["by_f", "*"], &FunctionStats::default());
                fill(value, &["realtime_lag"], &RealtimeLag::default());
                fill(value, &["keys", "*"], &KeyStats::default());
                fill(value, &["fault_windows", "*"], &FaultWindow::default());
            }
            "ledger" => {
                fill(value, &["application"], &ApplicationLedger::default());
                fill(value, &["application", "failover"], &FailoverLedger::default());
            }
            "visibility" => fill(value, &["evidence"], &VisibilityEvidence::default()),
            _ => {}
        }
    }
    if !object.contains_key("sentences") {
        let sentences = sentences(object);
        object.insert("sentences".to_owned(), sentences.into());
    }
    Ok(())
}

/// Adds the fields of `defaults` that the objects at `path` lack. `*` stands for every member.
fn fill(value: &mut Value, path: &[&str], defaults: &impl Serialize) {
    match (path, value) {
        ([], Value::Object(fields)) => {
            let Value::Object(defaults) = json!(defaults) else { return };
            for (name, default) in defaults {
                fields.entry(name).or_insert(default);
            }
        }
        (["*", rest @ ..], Value::Array(items)) => {
            for item in items {
                fill(item, rest, defaults);
            }
        }
        ([name, rest @ ..], Value::Object(fields)) => {
            let members = fields.iter_mut().filter(|(key, _)| *name == "*" || key == name);
            members.for_each(|(_, member)| fill(member, rest, defaults));
        }
        _ => {}
    }
}

/// Derives the kinds of the reasons, and the summaries of those that a headline may quote. Their
/// citations cannot be told from quotations, so they remain text.
fn sentences(verdict: &Map<String, Value>) -> Vec<Value> {
    let members = |name: &str| verdict.get(name).and_then(Value::as_object).into_iter().flatten();
    let of_checkers = members("checkers").flat_map(|(name, checker)| {
        let reasons = checker["reasons"].as_array().into_iter().flatten();
        reasons.map(move |reason| (reason, name == IDLE_GROUPS))
    });
    let of_checks =
        members("checks").map(|(_, it)| (&it["reason"], it["status"] == "inconclusive"));
    let entries = of_checkers.chain(of_checks).filter_map(|(reason, is_quoted)| {
        let text = reason.as_str()?;
        let kind = PREFIXES.iter().find(|it| text.starts_with(it.0)).map(|it| it.1);
        let summary = text.split_once(": ").filter(|_| is_quoted).map(|it| it.0);
        (kind.is_some() || summary.is_some()).then(
            || json!({ "kind": kind.unwrap_or_default(), "summary": summary, "parts": [text] }),
        )
    });
    entries.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Verdict;
    use crate::verdict::ledger::Ledger;

    fn stored(checker: &str, reason: &str) -> Verdict {
        let verdict = json!({
            "valid": "unknown",
            "anomalies": { "leaderless": { "count": 1, "valid": "unknown", "examples": [] } },
            "checkers": { checker: { "valid": "unknown", "reasons": [reason] } },
            "stats": { "keys": { "t-0": { "acked": 2 } }, "fault_windows": [{ "id": 3 }] },
        });
        let ledger = Ledger { acknowledged: 1, ..Ledger::default() };
        Verdict { ledger: Some(ledger), ..serde_json::from_value(verdict).unwrap() }
    }

    #[test]
    fn verdict_keeps_its_text_its_headline_and_its_unmet_step() {
        let step = "the condition of step `await x` was never met (index 4): end index 70";
        assert_eq!(stored("coverage", step).unmet_step().as_deref(), Some(step));
        let no_fault =
            "no requested fault took effect; the last attempt, kill (index 4), was skipped";
        let headline = stored("exposure", no_fault).headline();
        assert_eq!(headline, "nothing was tested (no requested fault took effect)");
        assert_eq!(stored("idle-groups", "g was idle: a: b").headline(), "g was idle");
    }

    #[test]
    fn only_format_1_may_lack_a_field_and_a_higher_one_is_named() {
        let verdict = stored("a", "b");
        assert_eq!(verdict.anomalies["leaderless"].class, Class::Liveness);
        assert_eq!((verdict.stats.keys["t-0"].acked, verdict.stats.fault_windows[0].id), (2, 3));
        let mut json = json!(verdict);
        json["anomalies"]["leaderless"].as_object_mut().unwrap().remove("class");
        for (format, cause) in [(2, "missing field `class`"), (3, "verdict.json has format 3")] {
            json["format"] = format.into();
            let error = serde_json::from_value::<Verdict>(json.clone()).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
