//! Removes evidence from the logs of Kafka 4.4.0, and holds the overview against the run's history.
//!
//! Each file in `runs/` has a line of [`Truth`], and then the nodes' logs in the order of time. A
//! subset keeps some nodes and the lines that match one `grep` pattern, and is then cut at one line.
//! The tests take a seeded sample of them, unless `HIGHWATER_LOG_SUBSETS` is `all`.

use std::collections::{BTreeMap, BTreeSet};
use std::{env, fs};

use chrono::NaiveDateTime;
use diagnosis::overview::{Overview, overview};
use diagnosis::{Condition, Period, Severity};
use import::{Input, Options, Source, convert};
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde::Deserialize;

use super::screen;

const RUNS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/explain/log_tests/runs");
const SAMPLES: usize = 120;
/// Alternatives, as for `grep -E`. Those in lowercase ignore the case.
const PATTERNS: [&str; 14] = [
    "",
    "ERROR",
    "WARN|ERROR|FATAL",
    "error|exception|fail",
    "t-0",
    "ISR",
    "Shrinking|Expanding",
    "leader",
    "Leader",
    "truncat",
    "shut",
    "start",
    "fenc",
    "ReplicaFetcher",
];
const REASSURANCES: [&str; 3] = ["no sign of harm", "Nothing found", "only routine events"];
/// The conditions whose duration is that of a state, and not the time between two entries.
const STATES: [Condition; 8] = [
    Condition::Shutdown,
    Condition::Fenced,
    Condition::Crashed,
    Condition::Starting,
    Condition::Offline,
    Condition::UnderMinIsr,
    Condition::UnderReplicated,
    Condition::FollowerStuck,
];
/// Allows for the interval of the probes that found a node back in service.
const MARGIN_MS: i64 = 1_500;

/// What the history of a run shows. Times are in Unix milliseconds.
#[derive(Deserialize)]
struct Truth {
    /// The first and last acknowledged offset that `t-0` lost, and the time of that election.
    lost: Option<(i64, i64, i64)>,
    /// The ranges of `t-0` that a replica truncated, and that nobody had acknowledged.
    unacknowledged: Vec<(i64, i64)>,
    is_graceful: bool,
    /// Each time during which a node was starting, faulty or out of sync. That of the final shutdown is
    /// empty.
    absences: Vec<(String, i64, i64)>,
}

#[derive(Clone, Copy)]
struct Line<'a> {
    node: &'a str,
    time_ms: i64,
    text: &'a str,
}

#[derive(Clone, Copy, Debug)]
enum Cut {
    /// All files end before the line.
    End,
    /// All files start with the line.
    Start,
    /// The file that has the line ends before it.
    OneFile,
}

fn lines(text: &str) -> Vec<Line<'_>> {
    let mut time_ms = 0;
    let lines = text.lines().map(|line| {
        let (node, text) = line.split_once(' ').unwrap();
        let time = NaiveDateTime::parse_and_remainder(text, "[%FT%T,%3f]");
        time_ms = time.map_or(time_ms, |it| it.0.and_utc().timestamp_millis());
        Line { node, time_ms, text }
    });
    lines.collect()
}

/// Keeps the lines that match `pattern`, of the nodes whose bit is set in `nodes`.
fn select<'a>(all: &[Line<'a>], nodes: u8, pattern: &str) -> Vec<Line<'a>> {
    let ignores_case = pattern == pattern.to_lowercase();
    let is_kept = |line: &&Line<'_>| {
        let text = if ignores_case { line.text.to_lowercase() } else { line.text.to_owned() };
        nodes >> (line.node.as_bytes()[1] - b'1') & 1 == 1
            && pattern.split('|').any(|it| text.contains(it))
    };
    all.iter().filter(is_kept).copied().collect()
}

fn cut<'a>(lines: &[Line<'a>], cut: Cut, at: usize) -> Vec<Line<'a>> {
    let is_kept = |(position, line): &(usize, &Line<'_>)| match cut {
        Cut::End => *position < at,
        Cut::Start => *position >= at,
        Cut::OneFile => *position < at || lines.get(at).is_some_and(|it| it.node != line.node),
    };
    lines.iter().enumerate().filter(is_kept).map(|it| *it.1).collect()
}

/// Returns `None` if the import rejects the files, as it does those without any known line.
fn explain(lines: &[Line<'_>]) -> Option<Overview> {
    let mut files: BTreeMap<&str, Input> = BTreeMap::new();
    for Line { node, text, .. } in lines {
        let new = || Input { name: format!("{node}/server.log"), bytes: Vec::new() };
        files.entry(node).or_insert_with(new).bytes.extend([text.as_bytes(), b"\n"].concat());
    }
    let files: Vec<&dyn Source> = files.values().map(|it| it as &dyn Source).collect();
    overview(&convert(&files, &Options::default()).ok()?.into_history().ok()?, &[])
}

impl Truth {
    /// Returns the kinds of false statements in the overview of `lines`.
    fn errors(&self, lines: &[Line<'_>], cut: Cut, overview: &Overview) -> Vec<&'static str> {
        let text = screen(overview);
        let reaches = |time_ms| lines.iter().any(|it| it.node != "n4" && it.time_ms >= time_ms);
        let absences = self.absences.iter().filter(|it| it.1 < it.2);
        let recovered_ms = absences.map(|it| it.2).max();
        let is_later =
            matches!(cut, Cut::Start) && lines.first().map(|it| it.time_ms) > recovered_ms;
        let has = |severity| {
            overview.partitions.iter().any(|it| it.severity == severity)
                || overview.unhealthy.iter().any(|it| it.severity == severity)
        };
        let ranges = self.lost.iter().map(|it| (it.0, it.1)).chain(self.unacknowledged.clone());
        let partitions = overview.partitions.iter().filter(|it| it.partition == "t-0");
        let has_false_offset = partitions.flat_map(|it| &it.at_risk).any(|risk| {
            !ranges.clone().any(|(first, last)| {
                risk.first_offset.is_none_or(|it| it == first)
                    && risk
                        .last_offset
                        .is_none_or(|it| it == last || (it < last && risk.is_lower_bound))
            })
        });
        // Without a loss, a leader that may lack records still starts at an offset of its own.
        let has_range = overview
            .partitions
            .iter()
            .flat_map(|it| &it.at_risk)
            .any(|it| it.last_offset.is_some());
        let errors = [
            (
                self.lost.is_some_and(|it| reaches(it.2) && !is_later)
                    && REASSURANCES.iter().any(|it| text.contains(it)),
                "a loss is called harmless",
            ),
            (self.lost.is_none() && has(Severity::Lost), "a healthy run has a loss"),
            (self.is_graceful && has(Severity::Unavailable), "a healthy run has an outage"),
            (has_false_offset && (has_range || self.lost.is_some()), "false offset"),
            (overview.unhealthy.iter().any(|it| self.is_too_long(it)), "false duration"),
        ];
        errors.into_iter().filter(|it| it.0).map(|it| it.1).collect()
    }

    fn is_too_long(&self, period: &Period) -> bool {
        let Some(start_ns) = period.started_ns.filter(|_| STATES.contains(&period.condition))
        else {
            return false;
        };
        let is_of_node = period.partition.is_none() || period.condition == Condition::FollowerStuck;
        let named = period.node.as_deref().filter(|it| is_of_node && it.len() == 2);
        let mut covered_ms = start_ns / 1_000_000;
        let end_ms = covered_ms.saturating_add_unsigned(period.duration_ms);
        for (_, from_ms, to_ms) in
            self.absences.iter().filter(|it| named.is_none_or(|node| it.0 == node))
        {
            if from_ms - MARGIN_MS <= covered_ms {
                covered_ms = covered_ms.max(to_ms + MARGIN_MS);
            }
        }
        covered_ms < end_ms
    }
}

fn check(run: &str) {
    let bytes = zstd::decode_all(fs::File::open(format!("{RUNS}/{run}.zst")).unwrap()).unwrap();
    let text = String::from_utf8(bytes).unwrap();
    let (truth, logs) = text.split_once('\n').unwrap();
    let (truth, all): (Truth, _) = (serde_json::from_str(truth).unwrap(), lines(logs));
    let is_exhaustive = env::var_os("HIGHWATER_LOG_SUBSETS").is_some_and(|it| it == "all");
    let (mut random, mut selections) = (Xoshiro256PlusPlus::seed_from_u64(1), Vec::new());
    for (nodes, pattern) in (1..16).flat_map(|nodes| PATTERNS.map(|it| (nodes, it))) {
        selections.push((nodes, pattern, select(&all, nodes, pattern)));
    }
    let cuts = [Cut::End, Cut::Start, Cut::OneFile];
    let subsets: Vec<_> = if is_exhaustive {
        let each = selections.iter().flat_map(|it| cuts.map(|cut| (it, cut)));
        each.flat_map(|(it, cut)| (0..=it.2.len()).map(move |at| (it, cut, at))).collect()
    } else {
        let draw = |_| {
            let it = selections.choose(&mut random).unwrap();
            (it, *cuts.choose(&mut random).unwrap(), random.random_range(0..=it.2.len()))
        };
        (0..SAMPLES).map(draw).collect()
    };
    let (mut wrong, mut seen, mut read) = (BTreeMap::new(), BTreeSet::new(), 0);
    for ((nodes, pattern, selected), kind, at) in subsets {
        let lines = cut(selected, kind, at);
        let sum = lines.iter().map(|it| it.text.as_ptr().addr()).fold(0, usize::wrapping_add);
        if !seen.insert((lines.len(), sum)) {
            continue;
        }
        let Some(overview) = explain(&lines) else { continue };
        read += 1;
        for error in truth.errors(&lines, kind, &overview) {
            let example = || format!("nodes {nodes:04b}, {kind:?} at {at}: {}", screen(&overview));
            wrong.entry((error, pattern)).or_insert_with(|| (0, example())).0 += 1;
        }
    }
    println!("{run}: {read} subsets were read");
    assert!(read > SAMPLES / 3 && wrong.is_empty(), "{wrong:#?}");
    let whole = explain(&all).unwrap();
    assert_eq!(truth.errors(&all, Cut::End, &whole), [""; 0]);
    let is_calm = whole.severity() <= Some(Severity::Changed);
    assert_eq!(is_calm, truth.is_graceful, "{}", screen(&whole));
    assert_eq!(screen(&whole).contains(REASSURANCES[0]), is_calm, "{}", screen(&whole));
}

#[test]
fn isolated_leader_with_acks_1() {
    check("acks-1");
}

#[test]
fn unclean_election() {
    check("unclean-election");
}

#[test]
fn power_loss_of_all_replicas() {
    check("power-loss");
}

#[test]
fn power_loss_of_the_last_replica() {
    check("last-replica");
}

#[test]
fn rolling_restart_without_a_loss() {
    check("rolling-restart");
}

#[test]
fn killed_leader_without_a_loss() {
    check("killed-leader");
}
