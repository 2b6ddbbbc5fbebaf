use history::{Event, History, MicroOp, Process, Rebalance, RebalanceKind, Value};
use serde_json::{Value as Json, json};

use super::edn::Parser;
use crate::tests::history_of;
use crate::{Format, Input, import, to_jepsen};

fn imported(text: &str) -> Result<Vec<Event>, String> {
    let file = Input { name: "h.edn".into(), bytes: text.into() };
    let imported = import(Format::Jepsen, &[file]).map_err(|error| error.to_string())?;
    Ok(imported.events)
}

const OPS: &str = r#"
{:index 0, :time 5, :type :invoke, :process 3, :f :txn, :value [[:send 2 1] [:poll]]}
{:process 3, :type :info, :index 1, :time 9, :f :txn, :value [[:send 2 [7 1]] [:poll]], :error {:type :abort, :why ["a \"b\"" #{1}]}}
{:index 2, :time 9, :type :info, :process :nemesis, :f :kill, :value {"n1" :killed}}
#jepsen.history.Op{:index 3, :time 10, :type :invoke, :process 4, :f :assign, :value (0 1), :seek-to-beginning? true}
{:index 4, :time 11, :type :ok, :process 4, :f :assign, :value (0 1), :seek-to-beginning? true}
{:index 5, :time 12, :type :invoke, :process 4, :f :poll, :value [[:poll]]}
{:index 6, :time 13, :type :ok, :process 4, :f :poll, :value [[:poll {2 [[7 1] [8 3]]}]], :rebalance-log [{:type :lost, :keys [0]}]}
"#;

#[test]
fn operations_parse_in_any_field_order() {
    let events = imported(OPS).unwrap();
    let (header, events) = events.split_first().unwrap();
    assert_eq!(header.body, history::Header::Import.into());
    assert_eq!(events.len(), 10, "7 operations, the request of the kill, and provenance");
    let sent = MicroOp::Sent { key: "2".into(), offset: Some(7), value: 1 };
    assert_eq!(events[1].body.value, Value::Ops(vec![sent, MicroOp::Poll]));
    assert!(events[1].body.error.as_ref().unwrap().contains("abort"));
    assert_eq!(events[2].body.process, Process::Nemesis);
    assert!(events[4].body.seek_to_beginning);
    let lost = Rebalance { event: RebalanceKind::Revoke, keys: vec!["0".into()] };
    assert_eq!(events[7].body.rebalance_log, [lost]);
}

#[test]
fn export_and_import_round_trip() {
    let events = imported(OPS).unwrap();
    assert_eq!(imported(&to_jepsen(&events)).unwrap(), events);
}

#[test]
fn floating_point_values_stay_numbers() {
    let line = "{:time 1, :type :info, :process :observer, :f :busy, :value {:share 0.5}}";
    let expected = Value::Json(serde_json::json!({"share": 0.5}));
    assert_eq!(imported(line).unwrap()[0].body.value, expected);
}

#[test]
fn parse_error_has_line_number_and_cause() {
    for (text, line, cause) in [
        (
            "{:index 0, :time 1, :type :invoke, :process 1, :f :poll, :value [[:poll]]}\n{:time 2}",
            2,
            ":f",
        ),
        ("\n\n{:time 1, :type :maybe, :process 1, :f :poll}", 3, "maybe"),
        ("{:time 1, :type :ok, :process 1, :f :send, :value [[:send]]}", 1, "[:send KEY VALUE]"),
        ("{:time 1", 1, "EDN"),
    ] {
        let error = imported(text).unwrap_err();
        assert!(
            error.contains(&format!("h.edn, line {line}:")) && error.contains(cause),
            "{error}"
        );
    }
}

fn nemesis(operations: &[&str]) -> String {
    let line = |(time, op): (usize, &&str)| {
        let (f, value) = op.split_once(' ').unwrap();
        format!("{{:time {time} :type :info :process :nemesis :f {f} :value {value}}}\n")
    };
    operations.iter().enumerate().map(line).collect()
}

/// Returns the time, name, id and victims of each completed injection and heal.
fn timeline(history: &History) -> Vec<String> {
    let done = history.nemesis.iter().filter(|note| note.value["phase"] == "done");
    done.map(|note| {
        let victims = note.value.get("links").unwrap_or(&note.value["nodes"]);
        format!("{} {} {} {victims}", note.time_ns, note.function, note.value["id"])
            .replace('"', "")
    })
    .collect()
}

#[test]
fn nemesis_operations_become_faults_and_round_trip_through_export() {
    let text = nemesis(&[
        ":kill :majority",
        r#":kill {"a" :killed, "b" :killed}"#,
        ":start-partition :one",
        r#":start-partition [:isolated {"c" #{"a" "b"}}]"#,
        ":start :one",
        r#":start {"a" :started}"#,
        ":stop-partition nil",
        ":stop-partition :network-healed",
        r#":bump-clock {"c" -250N}"#,
        r#":bump-clock {"c" -250N}"#,
        ":pause :one",
        ":pause :one :error :timeout",
    ]);
    let history = history_of(&text).unwrap();
    let expected = [
        "1 kill 1 [n2]",
        "1 kill 2 [n1]",
        "3 partition 3 [n1->n3,n2->n3]",
        "5 start 2 [n1]",
        "7 heal 3 [n1->n3,n2->n3]",
        "9 clock 4 [n3]",
    ];
    assert_eq!(timeline(&history), expected);
    assert!(history.warnings[0].ends_with(":pause"), "{:?}", history.warnings);

    let exported = to_jepsen(&imported(&text).unwrap());
    assert_eq!(history_of(&exported).unwrap().nemesis, history.nemesis);
    assert!(exported.contains(r#":value [:isolated {"n3" #{"n1" "n2"}}]"#), "{exported}");
    let standard_fields_only = history_of(&exported.replace(":highwater", ":unknown")).unwrap();
    assert!(timeline(&standard_fields_only).iter().any(|line| line == expected[2]));
}

#[test]
fn only_the_first_completion_of_a_process_may_lack_its_invocation() {
    let ok = "{:time 1 :process 0 :type :ok :f :send :value [[:send 4 [9 1]]]}\n";
    assert_eq!(history_of(ok).unwrap().operations.len(), 1);
    assert_eq!(history_of(&ok.repeat(2)).unwrap_err().line, Some(2));
}

#[test]
fn clojure_literals_are_parsed() {
    let text = r#"[250N 1.5M 1/2 ##-Inf "\b\u00e9" \] #_ x #object[a$b 0x1f] #:a{:b nil} ; c
        ]"#;
    let expected: Json =
        json!([250, 1.5, 0.5, "-Inf", "\u{8}é", "]", ["a$b", "0x1f"], {"b": null}]);
    assert_eq!(Parser { rest: text }.value(0), Ok(expected));
}
