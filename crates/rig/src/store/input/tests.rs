//! Verdicts for imported client logs.

use std::fs;

use checkers::Verdict;
use import::Options;

/// Checks rows of `SECOND EVENT PARTITION OFFSET VALUE [KEY [CLIENT [TXN]]]`, separated by commas.
/// `option` is a config to assume or a range of offsets.
fn check(rows: &str, option: &str) -> Verdict {
    let rows: Vec<String> = rows.split(", ").map(|row| format!("t {row}\n")).collect();
    let table =
        format!("topic time event partition offset value key client txn\n{}", rows.concat());
    let mut options = Options::default();
    options.assume.extend(option.parse().ok());
    options.offsets.extend(option.parse().ok());
    check_files(&[&table.replace(' ', ",")], &options)
}

fn check_files(contents: &[&str], options: &Options) -> Verdict {
    let directory = tempfile::tempdir().unwrap();
    for (index, text) in contents.iter().enumerate() {
        fs::write(directory.path().join(format!("file{index}")), text).unwrap();
    }
    super::load(&[directory.path().to_owned()], directory.path(), options).unwrap().verdict
}

fn summary(verdict: &Verdict) -> String {
    let names = verdict.anomalies.iter().map(|(name, found)| format!(" {name}:{}", found.count));
    std::iter::once(verdict.valid.to_string()).chain(names).collect()
}

const COMPACT: &str = "t:cleanup.policy=compact";
const HOLE: &str = "1 ack 0 0 a, 3 ack 0 2 c k, 8 read 0 0 a, 9 read 0 2 c";
const READ: &str = "1 ack 0 0 a, 2 ack 0 1 b, 3 ack 0 2 c, 10 read 0 0 a - x, 15 read 0 1 b - y";
const REPLACED: &str =
    "1 ack 0 0 a, 2 ack 0 1 b k, 3 ack 0 2 c k - x, 5 ack 0 4 d, 8 read 0 0 a, 9 read 0 4 d";
const DELETED: &str = "1 ack 0 0 a k, 2 ack 0 1 - k, 3 ack 0 2 c, 8 read 0 0 a";
const EXPIRED: &str =
    "1 ack 0 0 a, 2 ack 0 1 b k, 3 ack 0 2 - k, 4 ack 0 3 c, 90000 read 0 0 a, 90001 read 0 3 c";
const LOST: &str = "invalid lost-write:1";

#[rustfmt::skip]
const CASES: &[(&[&str], &str, &str)] = &[
    // Cases in which the logs cover only some of the sends or reads.
    (&[HOLE], "", "valid"),
    (&[HOLE, "2 ack 0 1 b"], "", LOST),
    (&[HOLE, "2 produce 0 1 b"], "", LOST),
    (&[HOLE, "2 timeout - - b"], "", "valid"),
    (&[HOLE, "2 ack - - b"], "", "unknown unseen:1"),
    (&[HOLE, "2 ack - - b, 7 read - - b"], "", "valid"),
    (&[HOLE, "2 ack 0 1 b, 7 read - - b"], "", "valid"),
    (&[HOLE, "2 ack 0 - b"], "", "unknown unseen:1"),
    (&[HOLE, "2 ack 0 - b, 3 send - - c"], "", LOST),
    (&["1 ack 0 0 a, 2 ack 0 1 b, 3 read 0 1 b"], "", "unknown unseen:1"),
    (&["1 ack 0 0 a, 2 ack 0 1 b, 3 read 0 1 b"], "t-0@1..", "valid"),
    // Retries.
    (&[HOLE, "8 read 0 1 c"], "", "invalid duplicate:1"),
    (&[HOLE, "8 read 0 1 c, 2 timeout - - c"], "", "valid"),
    (&[HOLE, "8 read 0 1 c, 2 failed - - c"], "", "invalid G1a:1"),
    (&[HOLE, "8 read 1 1 c, 2 timeout 1 - c"], "", "valid"),
    (&[HOLE, "2 ack 0 1 c"], "", LOST),
    (&[HOLE, HOLE], "", "valid"),
    // Compaction and tombstones.
    (&[HOLE, "2 ack 0 1 b k"], "", "unknown unseen:1"),
    (&[HOLE, "2 ack 0 1 b k"], "t:cleanup.policy=delete", LOST),
    (&[HOLE, "2 ack 0 1 b other"], "", LOST),
    (&[HOLE, "2 ack 0 1 b k"], COMPACT, "valid"),
    (&[HOLE, "2 ack 0 1 b other"], COMPACT, LOST),
    (&[HOLE, "2 ack 0 1 b"], COMPACT, "unknown unseen:1"),
    (&[HOLE, "2 ack 0 1 - other"], COMPACT, LOST),
    (&[HOLE, "2 ack 0 1 - k"], COMPACT, "valid"),
    (&[EXPIRED], COMPACT, "valid"),
    (&[EXPIRED, "8 read 0 0 a - x, 9 read 0 3 c - x"], COMPACT, LOST),
    (&[EXPIRED, "9 read 0 3 c - x"], COMPACT, "valid"),
    (&[HOLE, "4 ack 0 3 - other"], COMPACT, "unknown unseen:1"),
    (&[REPLACED, "4 committed - - - - - x, 9 read 0 2 c"], COMPACT, "valid"),
    (&[REPLACED, "4 aborted - - - - - x"], COMPACT, LOST),
    (&[DELETED, "9 read 0 2 c"], COMPACT, "invalid lost-write:1 wrong-compaction:1"),
    (&[DELETED, "9 read 0 1 - k x, 10 read 0 2 c"], COMPACT, "valid"),
    (&[DELETED, "9 read 0 1 - k, 90000 read 0 0 a - x, 90001 read 0 2 c - x"], COMPACT, "invalid wrong-compaction:1"),
    (&[DELETED, "90000 read 0 2 c"], COMPACT, "valid"),
    (&[DELETED, "9 read 0 2 c, 4 ack 0 3 d k, 9 read 0 3 d"], COMPACT, "valid"),
    // Transactions.
    (&[HOLE, "2 ack 0 1 b, 4 aborted - - b"], "", "valid"),
    (&[HOLE, "2 ack 0 1 b - - x, 4 aborted - - - - - x"], "", "valid"),
    (&[HOLE, "2 ack 0 1 b - - x, 3 committed - - - - - x, 4 aborted - - - - - x"], "", LOST),
    (&[HOLE, "4 aborted - - c"], "", "unknown"),
    (&[HOLE, "4 aborted - - c"], "isolation.level=read_committed", "invalid G1a:1"),
    // A rebalance, a later consumer with a gap, and a truncation.
    (&[READ, "20 read 0 2 c - x"], "", "valid"),
    (&[READ, "30 read 0 0 a - z, 31 read 0 2 c - z"], "", "unknown"),
    (&[READ, "20 ack 0 1 d, 30 read 0 1 d"], "", "invalid inconsistent-offsets:1 lost-write:2"),
    (&[READ, "20 ack 0 1 d, 16 read 0 2 c"], "", "invalid inconsistent-offsets:1 unseen:1"),
    // Cases with clock differences between clients.
    (&[HOLE, "7 read 0 1 b, 6 ack 0 1 b"], "", "valid"),
    (&[HOLE, "7 read 0 1 b, 3.5 send 0 - b"], "", "invalid realtime-order:1"),
    (&[HOLE, "7 read 0 1 b, 3.5 send 0 - b - other"], "", "valid"),
    (&[HOLE, "7 read 0 1 b, 6 send 0 - b - other"], "", "unknown realtime-order:1"),
    (&["23:59 ack 0 0 a, 00:01 send 0 - b, 00:02 read 0 0 a, 00:02 read 0 1 b"], "", "valid"),
];

#[test]
fn rows_give_the_expected_verdict_in_either_order() {
    for (rows, option, expected) in CASES {
        let rows = rows.join(", ");
        let reversed = rows.rsplit(", ").collect::<Vec<_>>().join(", ");
        for rows in [rows, reversed] {
            assert_eq!(summary(&check(&rows, option)), *expected, "{rows} {option}");
        }
    }
}

#[test]
fn findings_cite_record_ids_and_lines_and_latency_requires_send_rows() {
    let verdict = check(&format!("2 ack 0 1 ord-b2, {HOLE}"), "acks=1");
    let example = &verdict.anomalies["lost-write"].examples[0];
    assert!(example.text.starts_with("t-0: ord-b2 at offset 1"), "{}", example.text);
    assert!(example.sources[0].ends_with("file0:2"), "{:?}", example.sources);
    assert!(verdict.headline().contains("acks=1"));
    assert_eq!(verdict.stats.by_f["send"].latency, None);
    assert!(check("1 send 0 - a, 2 ack 0 0 a", "").stats.by_f["send"].latency.is_some());
}

#[test]
fn files_of_different_formats_are_merged() {
    let files = [
        r#"{"name":"producer_send_success","topic":"t","partition":0,"offset":0,"value":"a"}"#,
        "topic,partition,offset,order\nt,0,1,b\nt,0,2,c",
        r#"{"topic":"t","partition":0,"offset":0,"key":null,"payload":"{\"order\":\"a\"}"}"#,
        "CreateTime:1\tPartition:0\tOffset:2\tkey\tc",
    ];
    let mut options = Options::default();
    options.map.push("value=order".parse().unwrap());
    options.fill.push("file1:event=ack".parse().unwrap());
    let verdict = check_files(&files, &options);
    assert_eq!(summary(&verdict), LOST);
    let formats: Vec<&str> = verdict.inputs.iter().map(|file| file.format.as_str()).collect();
    assert_eq!(formats, ["verifiable", "records", "kcat", "console-consumer"]);
}

#[test]
fn earlier_read_does_not_verify_a_record_that_a_dump_lacks() {
    let rows = (0..4).map(|n| format!("{n},ack,t,0,{n},v{n}\n{n}.5,read,t,0,{n},v{n}\n"));
    let log = format!("time,event,topic,partition,offset,value\n{}", rows.collect::<String>());
    let end = "% Reached end of topic t [0] at offset 4: exiting";
    for (offsets, last_line, window, unverified) in [
        (0..4, end, "", 0),
        (0..4, "", "", 0),
        (0..2, end, "", 2),
        (0..2, "", "", 2),
        (1..4, end, "", 1),
        (0..2, "", "t-0@..1", 0),
    ] {
        let record = |n| {
            format!(r#"{{"topic":"t","partition":0,"offset":{n},"key":null,"payload":"v{n}"}}"#)
        };
        let dump = offsets.map(record).chain([last_line.to_owned()]).collect::<Vec<_>>().join("\n");
        let mut options = Options::default();
        options.offsets.extend(window.parse().ok());
        let verdict = check_files(&[&log, &dump], &options);
        let expected = if unverified == 0 { "valid" } else { "unknown" };
        assert_eq!(
            (&*summary(&verdict), verdict.ledger.unwrap().unverified),
            (expected, unverified),
            "{dump}"
        );
    }
}

#[test]
fn rejected_send_that_was_read_is_an_aborted_read_only_if_no_attempt_was_appended() {
    for (error, config, expected) in [
        ("NotEnoughReplicasException", "retries=3", "valid"),
        ("NotEnoughReplicasException", "", "valid"),
        ("TOPIC_AUTHORIZATION_FAILED", "retries=3", "valid"),
        ("NotEnoughReplicasException", "retries=0", "invalid G1a:1"),
        ("NOT_ENOUGH_REPLICAS_AFTER_APPEND", "retries=0", "valid"),
        ("SerializationException", "retries=3", "invalid G1a:1"),
    ] {
        let log = format!(
            "time,event,topic,partition,offset,value,error\n1,ack,t,0,0,a,\n2,failed,t,0,,b,{error}\n\
             3,read,t,0,0,a,\n4,read,t,0,1,b,\n"
        );
        let mut options = Options::default();
        options.assume.extend(config.parse().ok());
        assert_eq!(summary(&check_files(&[&log], &options)), expected, "{error} {config}");
    }
}

#[test]
fn end_of_daylight_saving_time_is_not_a_reordering() {
    let verdict = |date: &str, zone: &str, order: [usize; 4], read: usize| {
        let times = ["02:58", "02:59", "02:00", "02:01"];
        let rows = order.map(|n| {
            let time = |second| format!("{date} {}:{second}{zone}", times[n]);
            format!("{},send,t,0,,{n}\n{},ack,t,0,{n},{n}\n", time(10), time(11))
        });
        let reads = [0, read, 2, 3].map(|n| format!("{date} 09:00:00{zone},read,t,0,{n},{n}\n"));
        let header = "time,event,topic,partition,offset,value";
        summary(&check_files(
            &[&format!("{header}\n{}{}", rows.concat(), reads.concat())],
            &Options::default(),
        ))
    };
    let (logged, sorted) = ([0, 1, 2, 3], [2, 3, 0, 1]);
    assert_eq!(verdict("2025-10-26", "", logged, 1), "valid");
    assert_eq!(verdict("2025-10-26", "", sorted, 1), "unknown");
    assert_eq!(verdict("2025-10-26", "", logged, 0), LOST);
    assert!(verdict("2025-10-26", " GMT", logged, 1).contains("invalid"));
    assert!(verdict("2025-10-28", "", logged, 1).contains("invalid"));
}

#[test]
fn values_of_an_earlier_verifiable_producer_are_not_duplicates() {
    let verdict = |acknowledged: [u8; 2], topic: &[u8], window: &str| {
        let row = |name, (value, offset): (u8, u8)| {
            format!(
                r#"{{"name":"{name}","topic":"t","partition":0,"offset":{offset},"value":"{value}"}}"#
            )
        };
        let sent = (0..).zip(acknowledged).map(|it| row("producer_send_success", it));
        let read = topic.iter().copied().zip(0..).map(|it| row("record_data", it));
        let files = [sent.collect::<Vec<_>>().join("\n"), read.collect::<Vec<_>>().join("\n")];
        let mut options = Options::default();
        options.offsets.extend(window.parse().ok());
        summary(&check_files(&[&files[0], &files[1]], &options))
    };
    assert_eq!(verdict([2, 3], &[0, 1, 0, 1], ""), "unknown no-writer:2");
    assert_eq!(verdict([2, 3], &[0, 1, 0, 1], "t-0@2.."), "valid");
    assert!(verdict([2, 3], &[0, 1, 0, 7], "").contains("lost-write:1"));
    assert_eq!(verdict([0, 2], &[0, 1, 1], ""), "invalid duplicate:1");
}

#[test]
fn consumer_may_rewind_but_not_skip_around_an_aborted_transaction() {
    let txn = |process: u8, kind: &str, invoked: &str, completed: &str| {
        let op = |kind, value| {
            format!("{{:time 0 :process {process} :f :txn :type :{kind} :value [{value}]}}")
        };
        op("invoke", invoked) + &op(kind, completed)
    };
    let poll = |process, kind: &str, n: u8| {
        txn(process, kind, "[:poll]", &format!("[:poll {{0 [[{n} {n}]]}}]"))
    };
    let write_and_read = |n: u8| {
        txn(0, "ok", &format!("[:send 0 {n}]"), &format!("[:send 0 [{n} {n}]]")) + &poll(1, "ok", n)
    };
    for (aborted, next, expected) in
        [(1, 1, "valid"), (1, 2, "valid"), (2, 1, "invalid poll-skip:1")]
    {
        let polls = [poll(2, "ok", 0), poll(2, "fail", aborted), poll(2, "ok", next)];
        let history = [0, 1, 2].map(write_and_read).concat() + &polls.concat();
        assert_eq!(summary(&check_files(&[&history], &Options::default())), expected);
    }
}

#[test]
fn stored_import_still_cites_the_original_file() {
    let history = include_str!("../../../../../tests/stored/imported-1.jsonl");
    let verdict = check_files(&[history], &Options::default());
    let example = &verdict.anomalies["lost-write"].examples[0];
    assert_eq!((&*example.ids[0], &*example.sources[0]), ("b", "orders.csv:3"));
}
