//! Tests of a verdict's statistics: counts, latencies, fault windows and consumer lag.

use checkers::Verdict;
use checkers::{Availability, FaultWindow, Outcomes};
use serde_json::{Value as Json, json};

/// A history builder that assigns event indices.
#[derive(Default)]
struct Lines(String, u64);

impl Lines {
    fn add(&mut self, time: u64, process: impl Into<Json>, kind: &str, f: &str, rest: &Json) {
        let mut line = json!({
            "index": self.1, "time": time, "process": process.into(), "type": kind, "f": f,
        });
        if let (Some(line), Some(rest)) = (line.as_object_mut(), rest.as_object()) {
            line.extend(rest.clone());
        }
        self.0 += &line.to_string();
        self.0.push('\n');
        self.1 += 1;
    }

    fn send(&mut self, scheduled: u64, invoked: u64, done: u64, value: i64, offset: i64) {
        let process = u64::try_from(value).unwrap_or(0) + 100;
        let invoke = json!({"value": [["send", "k-0", value]], "scheduled": scheduled});
        self.add(invoked, process, "invoke", "send", &invoke);
        let ok = json!({"value": [["send", "k-0", [offset, value]]]});
        self.add(done, process, "ok", "send", &ok);
    }

    fn poll(&mut self, invoked: u64, done: u64, process: u64, records: &Json) {
        self.add(invoked, process, "invoke", "poll", &json!({"value": [["poll"]]}));
        self.add(done, process, "ok", "poll", &json!({"value": [["poll", records]]}));
    }

    fn judge(&self) -> Verdict {
        match history::History::read(self.0.as_bytes())
            .map(|it| diagnosis::judge(&it, &checkers::Options::default()))
        {
            Ok(verdict) => verdict,
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
fn late_sends_produce_warning() {
    let mut lines = Lines::default();
    lines.send(0, 1_000_000_000, 1_000_001_000, 0, 0);
    assert_eq!(lines.judge().stats.warnings, []);
    lines.send(1_000, 3_500_001_000, 3_500_002_000, 1, 1);
    let warnings = lines.judge().warnings_with_lines();
    assert!(
        warnings[0].starts_with("1 sends started over 1 s late (at most 3.5 s)"),
        "{warnings:?}"
    );
}

#[test]
fn send_timeouts_produce_warning_only_without_faults() {
    let mut lines = Lines::default();
    lines.send(0, 1_000, 2_000, 0, 0);
    let send = json!({"value": [["send", "k-0", 1]]});
    lines.add(3_000, 101, "invoke", "send", &send);
    let timed_out = json!({"value": [["send", "k-0", 1]], "error": "message-timed-out"});
    lines.add(4_000, 101, "info", "send", &timed_out);
    let warnings = lines.judge().warnings_with_lines();
    assert!(warnings[0].starts_with("1 of 2 sends timed out"), "{warnings:?}");
    let done =
        json!({"value": {"phase": "done", "id": 1, "nodes": ["n1"], "outcome": "installed"}});
    lines.add(5_000, "nemesis", "info", "kill", &done);
    let warnings = lines.judge().warnings_with_lines();
    assert!(!warnings.iter().any(|warning| warning.contains("timed out")), "{warnings:?}");
}

#[test]
fn latency_counts_from_the_scheduled_time() {
    let mut lines = Lines::default();
    lines.send(1_000, 6_000, 11_000, 0, 0);
    lines.poll(20_000, 23_000, 1, &json!({"k-0": [[0, 0]]}));
    let stats = lines.judge().stats;
    let latency = |f: &str| stats.by_f[f].latency.map(|latency| latency.max_ns);
    let near = |found: Option<u64>, expected: u64| {
        let found = found.unwrap_or_default();
        assert!(found.abs_diff(expected) <= expected / 500, "{found} instead of {expected}");
    };
    near(latency("send"), 10_000);
    near(latency("poll"), 3_000);
    assert_eq!(stats.keys["k-0"].acked, 1);
    assert_eq!(stats.keys["k-0"].read, 1);
    assert_eq!(stats.keys["k-0"].last_offset, Some(0));
    assert_eq!(stats.duration_ns, 23_000);
}

#[test]
fn fault_window_counts_operations_completed_within_it() {
    let mut lines = Lines::default();
    lines.send(0, 0, 1_000, 0, 0);
    let fault = |lines: &mut Lines, time: u64, f: &str, rest: Json| {
        lines.add(time, "nemesis", "info", f, &json!({ "value": rest }));
    };
    fault(&mut lines, 2_000, "kill", json!({"id": 3, "phase": "asked", "nodes": ["n1", "n2"]}));
    lines.send(2_500, 2_500, 2_600, 1, 1);
    fault(&mut lines, 3_000, "kill", json!({"id": 3, "phase": "done", "outcome": "installed"}));
    lines.add(4_000, 7, "invoke", "send", &json!({"value": [["send", "k-0", 2]]}));
    let failed = json!({"value": [["send", "k-0", 2]], "error": "timed-out: after 1 s"});
    lines.add(5_000, 7, "info", "send", &failed);
    lines.send(5_500, 5_500, 5_600, 3, 2);
    fault(&mut lines, 6_000, "pause", json!({"id": 4, "phase": "asked"}));
    fault(&mut lines, 6_100, "pause", json!({"id": 4, "phase": "done", "outcome": "skipped"}));
    fault(&mut lines, 7_000, "start", json!({"id": 3, "phase": "asked"}));
    fault(&mut lines, 8_000, "start", json!({"id": 3, "phase": "done", "outcome": "healed"}));
    lines.poll(9_000, 9_500, 1, &json!({"k-0": [[0, 0], [1, 1], [2, 3]]}));
    let stats = lines.judge().stats;
    let [window] = stats.fault_windows.as_slice() else {
        panic!("{:?}", stats.fault_windows);
    };
    assert_eq!((window.id, window.fault.as_str()), (3, "kill"));
    assert_eq!(window.target.as_deref(), Some("n1, n2"));
    assert_eq!((window.start_ns, window.end_ns, window.healed), (3_000, 8_000, true));
    assert_eq!(window.outcomes, Outcomes { ok: 1, fail: 0, info: 1 });
    assert!(window.affected_clients());
    assert_eq!(window.latency["send"].count, 1);
    assert_eq!(window.ops, [5, 13]);
    assert_eq!(stats.by_f.keys().collect::<Vec<_>>(), ["poll", "send"]);
    assert!(
        !FaultWindow { outcomes: Outcomes { ok: 1, fail: 0, info: 0 }, ..window.clone() }
            .affected_clients()
    );
    assert_eq!(stats.by_f["send"].errors["timed-out"], 1);
}

#[test]
fn reassignment_is_a_window_without_length() {
    let mut lines = Lines::default();
    let value = json!({ "value": { "key": "k-0", "to": ["n2", "n3"] } });
    lines.add(2_000, "nemesis", "info", "reassign", &value);
    lines.send(2_500, 2_500, 2_600, 1, 0);
    let stats = lines.judge().stats;
    let [window] = stats.fault_windows.as_slice() else { panic!("{:?}", stats.fault_windows) };
    assert_eq!(window.target.as_deref(), Some("k-0 to n2, n3"));
    assert_eq!((window.start_ns, window.end_ns, window.outcomes.ok), (2_000, 2_000, 0));
}

#[test]
fn availability_is_the_longest_wait_for_an_ok_send() {
    let second = 1_000_000_000;
    let mut lines = Lines::default();
    lines.send(0, 0, second / 10, 0, 0);
    // Acknowledged after three seconds.
    lines.send(second, second, 4 * second, 1, 1);
    // An idle minute does not count as a gap.
    lines.send(64 * second, 64 * second, 65 * second, 2, 2);
    lines.poll(66 * second, 67 * second, 1, &json!({"k-0": [[0, 0], [1, 1], [2, 2]]}));
    let gap = lines.judge().stats.availability;
    let longest_gap_ns = 3 * second;
    assert_eq!(gap, Some(Availability { longest_gap_ns, start_ns: second, end_ns: 4 * second }));
}

#[test]
fn lag_is_measured_from_first_evidence_of_newer_record() {
    let mut lines = Lines::default();
    lines.send(0, 0, 1_000, 0, 0);
    lines.poll(1_100, 1_200, 1, &json!({"k-0": [[0, 0]]}));
    lines.send(1_500, 1_500, 2_000, 1, 1);
    lines.poll(2_500, 2_600, 1, &json!({}));
    lines.poll(7_000, 7_100, 1, &json!({}));
    lines.poll(7_500, 7_600, 1, &json!({"k-0": [[1, 1]]}));
    let Some(lag) = lines.judge().stats.realtime_lag else {
        panic!("no lag");
    };
    assert_eq!((lag.max_ns, lag.key.as_str(), lag.time_ns), (5_000, "k-0", 7_000));
    assert_eq!(lag.ops, [5, 8, 9]);
}

#[test]
fn lag_excludes_time_before_seek_to_beginning() {
    let mut lines = Lines::default();
    lines.send(0, 0, 1_000, 0, 0);
    let assign = json!({"value": ["k-0"], "seek-to-beginning": true});
    lines.add(90_000, 1, "invoke", "assign", &assign);
    lines.add(90_100, 1, "ok", "assign", &assign);
    lines.poll(90_200, 90_300, 1, &json!({}));
    lines.poll(90_500, 90_600, 1, &json!({"k-0": [[0, 0]]}));
    let lag = lines.judge().stats.realtime_lag.map(|lag| lag.max_ns);
    assert_eq!(lag, Some(100));
}

/// Adds a send that completes with the given (time, type, error), or never if `done` is `None`.
fn ends(lines: &mut Lines, invoked: u64, done: Option<(u64, &str, &str)>, value: i64) {
    let process = u64::try_from(value).unwrap_or(0) + 100;
    let sent = json!([["send", "k-0", value]]);
    lines.add(invoked, process, "invoke", "send", &json!({ "value": sent }));
    if let Some((done, kind, error)) = done {
        lines.add(done, process, kind, "send", &json!({ "value": sent, "error": error }));
    }
}

#[test]
fn operations_are_counted_by_outcome() {
    let mut lines = Lines::default();
    lines.send(0, 0, 10, 0, 0);
    lines.send(20, 20, 30, 1, 1);
    ends(&mut lines, 40, Some((50, "fail", "refused: no")), 2);
    ends(&mut lines, 60, Some((70, "info", "timed-out: after 1 s")), 3);
    ends(&mut lines, 80, None, 4);
    ends(&mut lines, 90, None, 5);
    lines.poll(100, 110, 1, &json!({"k-0": [[0, 0]]}));
    let stats = lines.judge().stats;
    let sends = &stats.by_f["send"];
    assert_eq!((sends.invoked, sends.open), (6, 2));
    assert_eq!(sends.outcomes, Outcomes { ok: 2, fail: 1, info: 1 });
    let key = stats.keys["k-0"];
    assert_eq!((key.acked, key.read, key.unread), (2, 1, 1));
}

#[test]
fn only_most_frequent_error_codes_are_kept() {
    let mut lines = Lines::default();
    for value in 0..66_i64 {
        let code = format!("code-{:02}: again", value / 2);
        ends(&mut lines, 10, Some((20, "fail", &code)), value);
    }
    ends(&mut lines, 30, Some((40, "fail", "code-32: again")), 66);
    let errors = lines.judge().stats.by_f["send"].errors.clone();
    assert_eq!((errors.len(), errors.get("code-32")), (32, Some(&3)));
}

#[test]
fn long_idle_time_after_failed_send_ends_availability_gap() {
    let second = 1_000_000_000;
    let mut lines = Lines::default();
    ends(&mut lines, second, Some((4 * second, "fail", "refused: no")), 0);
    lines.send(64 * second, 64 * second, 65 * second, 1, 0);
    let gap = Availability { longest_gap_ns: 3 * second, start_ns: second, end_ns: 4 * second };
    assert_eq!(lines.judge().stats.availability, Some(gap));
    // A short pause does not end the gap.
    let mut lines = Lines::default();
    ends(&mut lines, second, Some((4 * second, "fail", "refused: no")), 0);
    lines.send(5 * second, 5 * second, 6 * second, 1, 0);
    let gap = Availability { longest_gap_ns: 5 * second, start_ns: second, end_ns: 6 * second };
    assert_eq!(lines.judge().stats.availability, Some(gap));
}

#[test]
fn incomplete_send_extends_availability_gap_to_end_of_history() {
    let mut lines = Lines::default();
    lines.send(0, 0, 1_000, 0, 0);
    ends(&mut lines, 5_000, None, 1);
    lines.poll(8_000, 9_000, 1, &json!({"k-0": [[0, 0]]}));
    let gap = Availability { longest_gap_ns: 4_000, start_ns: 5_000, end_ns: 9_000 };
    assert_eq!(lines.judge().stats.availability, Some(gap));
}

#[test]
fn unhealed_fault_produces_warning() {
    let mut lines = Lines::default();
    for (f, id, outcome) in [
        ("kill", 1, "installed"),
        ("start", 1, "healed"),
        ("cut", 2, "installed"),
        ("join", 2, "failed"),
        ("pause", 3, "installed"),
    ] {
        let done = json!({"value": {"id": id, "phase": "done", "outcome": outcome}});
        lines.add(1_000, "nemesis", "info", f, &done);
    }
    let warnings = lines.judge().warnings_with_lines();
    let expected = [
        "fault 2 (cut), injected at line 3, could not be healed (line 4)",
        "fault 3 (pause), injected at line 5, was never healed",
    ];
    assert_eq!(warnings, expected);
}

#[test]
fn second_seek_to_beginning_restarts_lag_measurement() {
    let mut lines = Lines::default();
    for value in 0..3 {
        lines.send(0, 0, 1_000, value, value);
    }
    let assign = json!({"value": ["k-0"], "seek-to-beginning": true});
    for time in [10_000, 90_000] {
        lines.add(time, 1, "invoke", "assign", &assign);
        lines.add(time, 1, "ok", "assign", &assign);
        if time == 10_000 {
            lines.poll(10_000, 10_100, 1, &json!({"k-0": [[0, 0], [1, 1], [2, 2]]}));
        }
    }
    lines.poll(95_000, 95_100, 1, &json!({}));
    let lag = lines.judge().stats.realtime_lag.map(|lag| lag.max_ns);
    assert_eq!(lag, Some(5_000));
}

#[test]
fn revoked_partition_has_no_lag() {
    let judged = |lost: &str| {
        let mut lines = Lines::default();
        lines.send(0, 0, 1_000, 0, 0);
        let subscribe = json!({"value": ["k"]});
        lines.add(1_000, 1, "invoke", "subscribe", &subscribe);
        lines.add(1_000, 1, "ok", "subscribe", &subscribe);
        lines.poll(1_100, 1_200, 1, &json!({"k-0": [[0, 0]]}));
        lines.send(1_500, 1_500, 2_000, 1, 1);
        lines.add(2_100, 1, "invoke", "poll", &json!({"value": [["poll"]]}));
        let log = json!([{"event": "revoke", "keys": [lost]}]);
        lines.add(2_200, 1, "ok", "poll", &json!({"value": [["poll", {}]], "rebalance-log": log}));
        lines.poll(9_000, 9_100, 1, &json!({}));
        lines.judge().stats.realtime_lag.map(|lag| lag.max_ns)
    };
    assert_eq!(judged("other-0"), Some(7_000));
    assert_eq!(judged("k-0"), None);
}

#[test]
fn availability_ignores_polls_and_reports_first_of_equal_gaps() {
    let second = 1_000_000_000;
    let mut lines = Lines::default();
    // Both sends start at 0. The second is still pending when the first completes.
    lines.add(0, 200, "invoke", "send", &json!({"value": [["send", "k-0", 1]]}));
    lines.add(0, 201, "invoke", "send", &json!({"value": [["send", "k-0", 2]]}));
    lines.add(2 * second, 200, "ok", "send", &json!({"value": [["send", "k-0", [0, 1]]]}));
    lines.add(5 * second, 201, "ok", "send", &json!({"value": [["send", "k-0", [1, 2]]]}));
    lines.send(6 * second, 6 * second, 9 * second, 3, 2);
    lines.poll(9 * second, 60 * second, 1, &json!({"k-0": [[0, 1], [1, 2]]}));
    let stats = lines.judge().stats;
    let gap = Availability { longest_gap_ns: 3 * second, start_ns: 2 * second, end_ns: 5 * second };
    assert_eq!(stats.availability, Some(gap));
    let key = stats.keys["k-0"];
    assert_eq!((key.acked, key.read, key.unread), (3, 2, 1));
}

#[test]
fn availability_gap_ends_at_last_failed_send() {
    let second = 1_000_000_000;
    let mut lines = Lines::default();
    ends(&mut lines, second, Some((2 * second, "fail", "refused: no")), 0);
    lines.poll(3 * second, 60 * second, 1, &json!({}));
    let gap = Availability { longest_gap_ns: second, start_ns: second, end_ns: 2 * second };
    assert_eq!(lines.judge().stats.availability, Some(gap));
}

#[test]
fn first_of_equal_lags_is_reported() {
    let mut lines = Lines::default();
    for key in ["a-0", "b-0"] {
        for value in 0..2_i64 {
            let sent = json!({"value": [["send", key, value]]});
            lines.add(1_000, 100, "invoke", "send", &sent);
            let ok = json!({"value": [["send", key, [value, value]]]});
            lines.add(1_000, 100, "ok", "send", &ok);
        }
    }
    lines.poll(1_100, 1_200, 1, &json!({"a-0": [[0, 0]], "b-0": [[0, 0]]}));
    lines.poll(2_100, 2_200, 1, &json!({}));
    let lag = lines.judge().stats.realtime_lag;
    assert_eq!(lag.map(|lag| (lag.key, lag.max_ns)), Some(("a-0".to_owned(), 1_000)));
}
