use diagnosis::diagnose;
use serde_json::json;

use super::explain::{Context, explain, explanation_report, subjects};
use super::fixture::Fixture;
use super::offset_events::events_at;
use super::verdict_summary::summary_rows;

#[test]
fn explain_selector_accepts_offset_record_id_anomaly_or_cause() {
    let mut fixture = Fixture::default();
    fixture.observe("exempt", json!({ "key": "t-0", "first": 0, "last": 99 }));
    fixture.send(0, 10).leader(1, 0, 1, &[1, 2]).send(1, 11).send(2, 12).leader(1, 0, 3, &[1, 2]);
    fixture.leader(2, 2, 1, &[2]).send(1, 21).send(2, 22).send(3, 23).read(&[10, 21, 22, 23]);
    let history = fixture.history();
    let diagnoses =
        [diagnose(&history, &diagnosis::judge(&history, &checkers::Options::default())).remove(0)];
    let select = |text| {
        subjects(
            &history,
            &diagnosis::judge(&history, &checkers::Options::default()),
            &diagnoses,
            Some(text),
        )
    };
    let causes = ["acks-1.failover-race", "acks-1.unreplicated-writes"];
    for text in ["t-0@1", " t-0:11 ", "11", "Lost-Write"].into_iter().chain(causes) {
        let subject = select(text).unwrap().remove(0);
        assert_eq!(
            (subject.record.unwrap().value, &subject.diagnoses[..]),
            (Some(11), &diagnoses[..]),
            "{text}"
        );
    }
    for text in ["t-0@9", "t-0:99", "t-1", "duplicate"] {
        assert!(select(text).is_err(), "{text}");
    }
    let error = select("unclean-election").unwrap_err().to_string();
    assert!(error.ends_with("; causes found: acks-1.failover-race"), "{error}");
}

#[test]
fn timeline_shows_a_cited_fetch() {
    let mut fixture = Fixture::default();
    let fetch = json!({
        "node": "n1", "key": "t-0", "asked_ns": 0, "leader_epoch": 0, "from": 0,
        "high_watermark": 16, "last_stable": 16, "log_start": 0, "batches": [],
    });
    fixture.observe("fetch", fetch).leader(1, 0, 1, &[1]);
    let history = fixture.history();
    let verdict = diagnosis::judge(&history, &checkers::Options::default());
    let context = Context {
        history: &history,
        verdict: &verdict,
        history_file: "h",
        run_dir: None,
        started_ns: None,
    };
    let mut subject = subjects(&history, &verdict, &[], Some("t-0")).unwrap().remove(0);
    subject.cited = vec![history.fetches[0].index];
    let text = explanation_report(&[explain(&context, subject)], None);
    assert!(text.contains("answers a fetch from offset 0 in epoch 0: high watermark 16"), "{text}");
}

#[test]
fn offset_timeline_shows_the_transaction_the_lso_and_the_marker() {
    let mut fixture = Fixture::default();
    fixture.init(1).begin().last_stable(0, 0, 1).last_stable(0, 0, 1).end(false);
    fixture
        .complete("fail", &[(0, 10)])
        .last_stable(0, 2, 2)
        .markers(json!([[0, 0, 7, 0, "data"], [1, 1, 7, 0, "abort"]]));
    let timeline = |at: &str| -> Vec<String> {
        let events = events_at(&fixture.history(), &at.parse().unwrap()).unwrap();
        events.into_iter().map(|event| event.description).collect()
    };
    let expected = [
        "transaction that sends 10: begin",
        "leader in epoch 0: last stable offset 0, high watermark 1",
        "abort requested",
        "transaction that sends 10 at offset 0: not committed",
        "leader in epoch 0: last stable offset 2, high watermark 2",
        "final log has a record of producer id 7, epoch 0, followed by an abort marker at offset 1 \
         (producer epoch 0)",
    ];
    assert_eq!(timeline("t-0@0"), expected);
    let marker = "final log has an abort marker at offset 1 (producer epoch 0) for producer id 7";
    assert_eq!(timeline("t-0@1")[1], marker);
}

#[test]
fn verdict_names_the_omitted_episodes() {
    for (is_completed, expected) in
        [(true, "2 of 2 completed"), (false, "1 of 2 completed; omitted: two leaders fail")]
    {
        let mut fixture = Fixture::default();
        fixture.observe("episodes", json!({ "other": true, "two leaders fail": is_completed }));
        let rows =
            summary_rows(&diagnosis::judge(&fixture.history(), &checkers::Options::default()));
        assert!(rows.contains(&("episodes", expected.to_owned())), "{rows:?}");
    }
}

#[test]
fn explain_shows_the_commit_and_the_kill_that_lost_an_application_record() {
    let mut fixture = Fixture::default();
    fixture.declare("processor", "at-least-once").offsets(0, "app1").inputs(10..13).outputs(&[10]);
    fixture.offsets(3, "app1").fault("kill", "app1").heal().idle().read_application();
    let history = fixture.history();
    let verdict = diagnosis::judge(&history, &checkers::Options::default());
    let diagnoses = diagnose(&history, &verdict);
    let context = Context {
        history: &history,
        verdict: &verdict,
        history_file: "h",
        run_dir: None,
        started_ns: None,
    };
    let report = |selector| {
        let subjects = subjects(&history, &verdict, &diagnoses, selector).unwrap();
        let explanations: Vec<_> = subjects.into_iter().map(|it| explain(&context, it)).collect();
        explanation_report(&explanations, None)
    };
    for selector in [None, Some("11"), Some("in-0@1"), Some("in-0:11"), Some("missing-output")] {
        let text = report(selector);
        for part in
            ["application.commit-before-output", "committed offset 3, owner app1", "kill app1"]
        {
            assert!(text.contains(part), "{selector:?}: {text}");
        }
    }
    assert!(report(Some("10")).contains("Its output is at out-0@0."));
    let rows = summary_rows(&verdict);
    assert_eq!([rows[0].0, rows[1].0], ["durability", "visibility"]);
    assert_eq!(rows[2], ("application", "3 ids: 1 delivered once, 0 repeated, 2 lost".to_owned()));
}
