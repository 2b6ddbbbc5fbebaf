use history::History;
use history::source::{Origin, SourceFile};
use serde_json::{Value, json};

use crate::fixture::Fixture;
use crate::{Verdict, judge};

/// Returns a history whose event 2 is an offset fetch that failed with `error`.
fn unread_offsets(error: &str, expiry: &str) -> History {
    let commit = |phase| json!({ "id": 1, "group": "g", "phase": phase, "offsets": { "t-0": 1 } });
    let unread =
        json!({ "group": "g", "error": error, "budget_ms": 9, "waited_ms": 9, "expiry": expiry });
    let mut run = Fixture::default();
    run.observe("commit", commit("asked")).observe("commit", commit("acknowledged"));
    run.observe("committed-unread", unread).history()
}

fn stored(checker: &str, reason: &str, sentences: &Value) -> Verdict {
    let verdict = json!({
        "valid": "unknown",
        "anomalies": {},
        "checkers": { checker: { "valid": "unknown", "reasons": [reason] } },
        "sentences": sentences,
    });
    let ledger = crate::Ledger { acknowledged: 1, ..crate::Ledger::default() };
    Verdict { ledger: Some(ledger), ..serde_json::from_value(verdict).unwrap() }
}

#[test]
fn quoted_index_survives_even_if_the_reason_cites_that_event() {
    let error = "range end index 2 out of range, index 70";
    let verdict = judge(&unread_offsets(error, "hard-limit"), &crate::Options::default());
    let verdict: Verdict = serde_json::from_value(json!(verdict)).unwrap();
    let reason = &verdict.checkers["readable-offsets"].reasons[0];
    assert!(reason.to_string().contains(&format!("(index 2): {error};")), "{reason}");
    assert!(reason.with_lines().contains(&format!("(line 3): {error};")), "{verdict:?}");
}

#[test]
fn import_cites_its_files_only_outside_of_quotations() {
    let error = "range end index 1 out of range";
    for expiry in ["hard-limit", "elapsed"] {
        let mut history = unread_offsets(error, expiry);
        history.source.info.files = vec![SourceFile { name: "a".into(), ..SourceFile::default() }];
        history.source.origins = (7..10).map(|line| Origin { file: 0, line, flags: 0 }).collect();
        let verdict = judge(&history, &crate::Options::default());
        let examples = verdict.anomalies.values().flat_map(|it| &it.examples);
        let mut texts = examples.map(|it| it.text.clone()).chain(verdict.reasons_with_lines());
        assert!(texts.any(|it| it.contains(&format!("(a:9): {error}"))), "{verdict:?}");
    }
}

#[test]
fn warning_of_the_reader_cites_a_line() {
    let verdict = judge(
        &Fixture::default().send(0, 1).observe("interrupted", json!({})).history(),
        &crate::Options::default(),
    );
    let warning = verdict.stats.warnings[0].with_lines();
    assert!(warning.contains("(line 3)"), "{warning}");
}

#[test]
fn stored_sentence_is_read_whole_and_an_unknown_kind_decides_nothing() {
    let sentences = json!([{ "kind": "unmet-step", "summary": "a", "parts": ["a: (", 4, ")"] }]);
    let verdict = stored("coverage", "a: (index 4)", &sentences);
    assert_eq!(json!(verdict)["sentences"], sentences);
    assert_eq!(verdict.unmet_step().as_deref(), Some("a: (line 5)"));
    let later = stored("coverage", "a", &json!([{ "kind": "later", "parts": ["a"] }]));
    assert_eq!(later.unmet_step(), None);
}

#[test]
fn headline_follows_the_kind_and_the_summary_instead_of_the_wording() {
    for (checker, sentence, expected) in [
        ("exposure", json!({ "kind": "no-fault", "parts": ["reworded"] }), "no requested fault"),
        ("exposure", json!({ "parts": ["reworded"] }), "no write was exposed"),
        ("idle-groups", json!({ "summary": "g: idle", "parts": ["reworded"] }), "g: idle"),
    ] {
        let headline = stored(checker, "reworded", &json!([sentence])).headline();
        assert!(headline.contains(expected), "{headline}");
    }
}
