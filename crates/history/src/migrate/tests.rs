use serde_json::{Value as Json, json};

use crate::fault::{FaultEvent, StepKind};
use crate::{CleanupConfig, CleanupValue, Event, History, Unrecorded};

/// The process, `f` and value of an event. A client's is an invocation.
type Line = (Json, &'static str, Json);

fn observer(function: &'static str, value: Json) -> Line {
    (json!("observer"), function, value)
}

fn text(lines: &[Line]) -> String {
    let line = |(index, (process, f, value)): (usize, &Line)| {
        let kind = if process.is_u64() { "invoke" } else { "info" };
        let event = json!({
            "index": index, "time": index, "process": process, "type": kind, "f": f, "value": value,
        });
        event.to_string() + "\n"
    };
    lines.iter().enumerate().map(line).collect()
}

fn read(lines: &[Line]) -> Result<History, String> {
    History::read(text(lines).as_bytes()).map_err(|error| error.to_string())
}

fn send() -> Line {
    (json!(0), "send", json!([["send", "t-0", 1]]))
}

fn header(value: Json) -> Line {
    observer("header", value)
}

/// Returns a run of version 2 up to its first send.
fn run() -> Vec<Line> {
    let producer = json!({ "process": 0, "producer": 0, "idempotent": true, "max_in_flight": 5, "retries": true });
    let started =
        crate::record_check::RecordCheckValue::Started(crate::record_check::RecordSetup::default());
    vec![
        header(json!({ "format": 2, "kind": "run", "plan": { "seed": 7 } })),
        observer("record-check", json!(started)),
        observer("system", json!({ "name": "a", "version": "1", "capabilities": [] })),
        observer("run-config", json!({ "format": 2, "acks": "all" })),
        observer("promise", json!({ "topics": {} })),
        observer("producer", producer),
        send(),
    ]
}

#[test]
fn every_prefix_of_a_run_has_its_plan_and_omits_nothing() {
    let run = run();
    for length in 1..=run.len() {
        let history = read(&run[..length]).unwrap();
        assert_eq!(history.plan, Some(json!({ "seed": 7 })));
        assert!(history.unrecorded.is_empty() && history.promises.is_empty());
    }
}

#[test]
fn run_without_its_header_or_an_event_before_its_workload_is_an_error() {
    for position in 0..run().len() - 1 {
        let mut run = run();
        let (_, name, _) = run.remove(position);
        let error = read(&run).unwrap_err();
        assert!(error.contains(&format!("lacks a `{name}` event")), "{error}");
    }
    let mut run = run();
    run[0].2["plan"]["slos"] = json!([{}]);
    assert!(read(&run).unwrap_err().contains("`slo`"));
}

#[test]
fn run_of_version_1_needs_its_configs_only_if_it_has_a_plan() {
    let system = run().remove(2);
    assert!(read(&[system.clone(), send()]).is_ok());
    let error = read(&[system, observer("plan", json!({})), send()]).unwrap_err();
    assert!(error.contains("`run-config`"), "{error}");
}

#[test]
fn both_readers_name_a_higher_version_and_a_malformed_header() {
    for (value, cause) in [
        (json!({ "format": 3, "kind": "later" }), "has format 3"),
        (json!({ "kind": "watch" }), "needs a `format`"),
        (json!({ "format": 2 }), "missing field `kind`"),
    ] {
        let text = text(&[header(value)]) + "a line of another shape\n";
        let errors = [History::read(text.as_bytes()).err(), Event::read_all(text.as_bytes()).err()];
        for error in errors.map(|it| it.unwrap().to_string()) {
            assert!(error.contains(cause), "{error}");
        }
    }
    let late = read(&[send(), header(json!({ "format": 2, "kind": "import" }))]).unwrap_err();
    assert!(late.starts_with("line 2: expected a header only as the first"), "{late}");
}

#[test]
fn descriptions_are_parsed_only_in_version_1() {
    let step = (json!("nemesis"), "step", json!({ "step": "boot n1" }));
    let import = header(json!({ "format": 2, "kind": "import" }));
    for (lines, kind) in
        [(vec![step.clone()], StepKind::Boot), (vec![import, step], StepKind::Other)]
    {
        let flat = Event::read_all(text(&lines).as_bytes()).unwrap().pop().unwrap();
        for value in [read(&lines).unwrap().nemesis.remove(0).value, json!(flat.body.value)] {
            let parsed = FaultEvent::parse("step", &value);
            assert!(matches!(parsed, Some(FaultEvent::Step(it)) if it.kind == kind), "{value}");
        }
    }
}

#[test]
fn version_1_gets_its_acks_compacted_topics_cleanup_requests_and_marks() {
    let history = read(&[
        observer("run-config", json!({ "tombstone_retention_ms": 5 })),
        observer("promise", json!({ "topics": {} })),
        observer("retention", json!({ "topic": "t", "retention": { "ms": 9 } })),
        send(),
    ]);
    let history = history.unwrap();
    assert!(history.has_acks_all && history.omits(Unrecorded::ConsumerGroups));
    let config = CleanupConfig::RetentionMs(Some(9));
    let requested = CleanupValue::Requested { topic: "t".to_owned(), config };
    assert_eq!(history.cleanup_configs[0].value, requested);
    assert_eq!(history.run_config.unwrap().compacted_topics, [("t".to_owned(), 5)].into());
}
