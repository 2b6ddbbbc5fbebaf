//! Tests of formats, errors and limits. The driver's tests cover the resulting verdicts.

use history::History;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use crate::{ImportError, Input, Options, convert};

pub(crate) fn history_of(text: &str) -> Result<History, ImportError> {
    convert(&[&Input { name: "log".into(), bytes: text.into() }], &Options::default())?
        .into_history()
}

const CSV: &str = "time,event,topic,partition,offset,value\n\
    2026-12-20T10:00:00Z,send,orders,0,,1234\n\
    2026-12-20T10:00:01Z,acknowledged,orders,0,1007,1234\n\
    2026-12-20T10:00:02Z,read,orders,0,1007,1234\n";

const JSON: [&str; 3] = [
    r#"{"time":"2026-12-20T10:00:00Z","event":"send","topicPartition":"orders-0","value":1234}"#,
    r#"{"ts":1797760801,"event":"ack","topic":"orders","partition":0,"offset":1007,"value":"1234"}"#,
    r#"{"ts":1797760802000,"event":"read","kafka":{"topic":"orders","partition":0,"offset":[1007]},"value":1234}"#,
];

const EDN: &str = r#"{:time 0 :process :nemesis :type :info :f :kill :value {"n1" :killed}}
    {:time 1 :process 0 :type :ok :f :txn :value [[:send 4 [9 1]] [:poll {4 [[9 1]]}]]}"#;

fn quoted(cell: &str) -> String {
    format!("\"{}\"", cell.replace('"', "\"\""))
}

#[test]
fn all_input_formats_yield_same_operations() {
    let each = |wrap: fn(&str) -> String, separator: &str| JSON.map(wrap).join(separator);
    let expected = history_of(CSV).unwrap();
    assert_eq!(
        (expected.operations.len(), &expected.logs[0].records[..]),
        (2, &[(1007, 1234)][..])
    );
    for text in [
        CSV.replace(',', ";"),
        CSV.replace(',', "\t"),
        CSV.replace('\n', "\r\n"),
        CSV.replace('\n', "\n\n"),
        CSV.replace("value", "value,note").replace("1234", "1234,\"first\nsecond, third\""),
        CSV.repeat(2),
        format!("Incident of last night\n\n{CSV}"),
        format!("sep=;\n{}", CSV.replace(',', ";")),
        CSV.replace("time,event", "Timestamp,EVENT").replace("value", "Message ID"),
        CSV.replace("1007", "\"1,007\""),
        CSV.replace(",,", ",-1001,"),
        CSV.replace(",,", ",0,"),
        CSV.replace("acknowledged", "ACK").replace("read", "Consumed"),
        CSV.replace('T', " ").replace("Z,", ","),
        CSV.replace("2026-12-20T10:00:0", "179776080").replace("Z,", ","),
        CSV.replace("2026-12-20T", "\"Dec 20, 2026 @ ").replace('Z', "\"").replace(",,", ",-,"),
        CSV.replace("value", "value,message").replace("1234", "1234,\"two\nlines\""),
        JSON.join("\n"),
        JSON.join("\n") + "\n{\"ts\":17",
        format!("[{}]", JSON.join(",\n")),
        each(|row| format!("app-1 | {row}"), "\n[main] WARN {a=b}\n"),
        each(|row| json!({"log": format!("{row}\n"), "stream": "stdout"}).to_string(), "\n"),
        each(|row| format!(r#"{{"id":"x","offset":5,"result":{row}}}"#), "\n"),
        format!("Host,Content\n{}", each(|row| format!("h,{}", quoted(row)), "\n")),
        format!(
            r#"{{"hits":{{"hits":[{}]}}}}"#,
            each(|row| format!(r#"{{"_source":{row}}}"#), ",")
        ),
        format!("{:#}", json!({"events": JSON.map(|row| json!({"message": row}))})),
        json!({"results": JSON.map(|row| json!([{"field": "@message", "value": row}]))})
            .to_string(),
    ] {
        let history = history_of(&text).unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert_eq!(
            (&history.operations, &history.logs),
            (&expected.operations, &expected.logs),
            "{text}"
        );
    }
}

#[test]
fn errors_name_the_line_and_cause() {
    for (text, cause) in [
        (CSV.replace("read", "glimpsed"), "line 4: unknown event `glimpsed`"),
        (CSV.replace("1007", "10x7"), "line 3: invalid offset `10x7`"),
        (CSV.replace("2026-12-20T", "01/02/2026 "), "line 2: the date `01/02/2026` is ambiguous"),
        (CSV.replace("event", "colour"), "no column for the event among `time`, `colour`"),
        (CSV.replace("1234", "1.23457E+14"), "line 2: the value `1.23457E+14` was rounded"),
        (CSV.replace(",1234", ""), "line 2: the value is missing"),
        (CSV.replace("1007", "1,007"), "line 3: unexpected cell `1234`"),
        (CSV.replace(",,", ",,\""), "line 2: a quote opens"),
        (CSV.replace("1007,", "1007,\""), "line 3: a quote opens"),
        (
            CSV.replace(",,", ",,\"").replacen("1007,1234", "1007,1234\"", 1),
            "line 2: a quoted cell extends to line 3",
        ),
        (CSV.replace("value", "message,order_id").replace("1234", "hi,1"), "`message`, `order_id`"),
        (JSON.join("\n").replacen("value", "message", 1), "`message`, `value`"),
        (JSON.join("\n").replace("\"1234\"}", ""), "line 2: expected a JSON object"),
        (r#"{"name":"records_consumed","count":1}"#.into(), "only with --verbose"),
        ("event,topic,value\nack,t,1\nread,t,{}".into(), "line 3: the values read are JSON"),
        ("event,topic,value\n".into(), "no row describes a send or a read"),
        ("Partition:0\tOffset:1\tx".into(), "--fill"),
        ("0\t:invoke\t:poll\t[[:poll]]".into(), "history.edn"),
        (format!("{{:a {}", "[".repeat(200_000)), "limit of 64 levels"),
        (format!("{{:a {}", "#_".repeat(200_000)), "limit of 64 levels"),
        (format!("{}1{}", "{\"a\":".repeat(100), "}".repeat(100)), "limit of 64 levels"),
    ] {
        let error = history_of(&text).unwrap_err().to_string();
        assert!(error.contains(cause), "expected `{cause}` in: {error}");
    }
}

#[test]
fn logged_configs_are_kept_without_secrets() {
    let dump = "INFO ProducerConfig values: \n\tacks = -1\n\tssl.key.password = 123\n";
    let text = format!("{dump}done\n\tretries = 3\n{}", JSON[1]);
    let info = history_of(&text).unwrap().source.info;
    assert_eq!(info.configs, [("acks".into(), "all".into())].into());
    assert_eq!(info.files[0].skipped["unstructured text"].count, 2);
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn damaged_input_is_imported_or_error_names_the_file(
        sample in 0..4_usize,
        edits in prop::collection::vec((any::<prop::sample::Index>(), "[\\[\\]{}\"\\\\,:#\n0é -]{0,3}"), 1..4),
    ) {
        let samples = [CSV.into(), JSON.join("\n"), format!("[{}]", JSON.join(",")), EDN.into()];
        let mut chars: Vec<String> = samples[sample].chars().map(String::from).collect();
        for (index, replacement) in edits {
            *index.get_mut(&mut chars) = replacement;
        }
        match history_of(&chars.concat()) {
            Ok(history) => prop_assert!(history.source.info.files[0].used > 0),
            Err(error) => prop_assert_eq!(error.file, "log"),
        }
    }

    #[test]
    fn record_ids_round_trip_unchanged_through_history_file(id in "[0-9+]([0-9.,\"é ]{0,20}[0-9])?") {
        let file = Input { name: "log".into(), bytes: CSV.replace("1234", &quoted(&id)).into() };
        let conversion = convert(&[&file], &Options::default()).unwrap();
        let mut written = Vec::new();
        conversion.write(&mut written).unwrap();
        let history = History::read(written.as_slice()).unwrap();
        prop_assert_eq!(history.source.id(history.logs[0].records[0].1), id);
        prop_assert_eq!(history.source, conversion.into_history().unwrap().source);
    }

    #[test]
    fn every_row_is_used_or_skipped(rows in prop::collection::vec(
        "[1-3]?,(send|ack|failed|timeout|aborted|read),t,[01]?,[0-2]?,[ab]\n", 1..12,
    )) {
        let text = format!("time,event,topic,partition,offset,value\n{}", rows.concat());
        let file = history_of(&text).unwrap().source.info.files.remove(0);
        let skipped: u64 = file.skipped.values().map(|rows| rows.count).sum();
        prop_assert_eq!(file.used + skipped, rows.len() as u64);
    }
}

/// Returns the reasons for which the importer makes the verdict of `files` unknown.
fn unresolved(files: &[&str], options: &Options) -> String {
    let files: Vec<_> =
        files.iter().map(|text| Input { name: "log".into(), bytes: (*text).into() }).collect();
    let sources: Vec<_> = files.iter().map(|file| file as &dyn crate::Source).collect();
    let history = convert(&sources, options).unwrap().into_history().unwrap();
    history.source.info.client_logs.unwrap().unresolved.join("\n")
}

#[test]
fn window_without_an_acknowledged_send_makes_the_verdict_unknown() {
    let until = |time| Options { until_ns: crate::time_of(time).ok(), ..Options::default() };
    assert!(unresolved(&[CSV], &until("10:00:20")).contains("--until"));
    assert_eq!(unresolved(&[CSV], &until("2026-12-20T10:00:20Z")), "");
    let offsets =
        |range: &str| Options { offsets: vec![range.parse().unwrap()], ..Options::default() };
    assert!(unresolved(&[CSV], &offsets("orders-0@1008..2000")).contains("--offsets"));
    assert_eq!(unresolved(&[CSV], &offsets("orders-0@1007..2000")), "");
}

#[test]
fn acknowledged_record_beyond_the_log_end_of_a_dump_makes_the_verdict_unknown() {
    let with_end = |offset| {
        let dump =
            format!("{}\n% Reached end of topic orders [0] at offset {offset}: exiting", JSON[2]);
        unresolved(&[CSV, &dump], &Options::default())
    };
    assert!(with_end(1007).contains("beyond the log end"));
    assert_eq!(with_end(1008), "");
}

#[test]
fn failed_send_is_indeterminate_if_its_error_may_be_in_an_unmapped_column() {
    let failed = CSV.replace("acknowledged,orders,0,1007", "failed,orders,0,");
    assert_eq!(unresolved(&[&failed], &Options::default()), "");
    let with_note = failed.replace("value", "value,message").replace("1234", "1234,Timeout");
    assert!(unresolved(&[&with_note], &Options::default()).contains("--map error"));
}
