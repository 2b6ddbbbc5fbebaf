//! Rejects a new way to excuse a finding that does not go through a permission.
//!
//! A check can excuse a finding by itself in two ways: it reads the faults, or it reports an anomaly
//! as allowed. Outside `model/permissions/`, each file may do so only as often as it is listed here.
//! Do not add to the lists to excuse a finding: grant a permission, and call `Findings::add_unless`.

use std::collections::BTreeMap;
use std::fs;

use super::{crate_dir, sources};

/// The parts of `checkers/src/` that grant permissions, or that cannot change a verdict.
const EXEMPT: [&str; 4] = ["fixture.rs", "measure/", "model/permissions/", "verdict/"];

/// A file, its number of uses, and why they need no permission.
type Uses = (&'static str, usize, &'static str);

/// The accessors of the faults, and the queries that are derived from them.
const READING: &[&str] = &[
    "faults()",
    "::faults",
    "::all_faults",
    ".nemesis",
    ".disturbed_brokers(",
    ".has_had(",
    ".has_intercepted_markers(",
    ".has_restart(",
    ".is_disturbed(",
    ".longest_ns(",
];

const EXPOSURE: &str = "requires writes before the last fault, or reads after it";
const FINAL_READS: &str = "finds the reads that follow the last fault";
const SIGNATURE: &str = "chooses the context of a failure, which stays one";
const SUBJECT: &str = "checks the cluster's reaction to that fault";
const UNHEALED: &str = "a wait during a fault is inconclusive, which is never valid";

const READERS: &[Uses] = &[
    ("application/checks/exposure.rs", 1, EXPOSURE),
    ("application/checks/logs.rs", 1, EXPOSURE),
    ("application/model/exposure.rs", 1, EXPOSURE),
    ("application/model/fate.rs", 2, UNHEALED),
    ("checks/coverage/evidence.rs", 3, "reports faults and steps that did not end"),
    ("checks/coverage/exposure.rs", 2, EXPOSURE),
    ("checks/coverage/failed_writes.rs", 1, "finds a gap in the fault-free intervals"),
    ("checks/coverage/final_offsets.rs", 1, EXPOSURE),
    ("checks/coverage/idle_groups.rs", 1, "attributes a gap, which stays one"),
    ("checks/coverage/obligations.rs", 3, "requires steps, and evidence after the last fault"),
    ("checks/coverage/unconfirmed_faults.rs", 2, "reports faults that had no effect or never came"),
    ("checks/decisions/departures.rs", 1, SUBJECT),
    ("checks/liveness/node_exits.rs", 2, "an injected stop is not a crash"),
    ("checks/liveness/recovery.rs", 3, UNHEALED),
    ("checks/liveness/sluggish.rs", 3, "measures only fault-free intervals"),
    ("checks/liveness/stuck_shutdown.rs", 2, "times only undisturbed restarts"),
    ("checks/liveness/timeouts.rs", 1, UNHEALED),
    ("checks/liveness/waits.rs", 2, UNHEALED),
    ("checks/liveness/writable.rs", 1, UNHEALED),
    ("checks/records/client_errors/ended_transactions.rs", 1, "narrows a permission"),
    ("checks/records/client_errors/lost_position.rs", 2, "narrows a permission, or finds a gap"),
    ("checks/records/client_errors/rejections.rs", 1, "a retry can hide an earlier append"),
    ("checks/replication/isr_thrash.rs", 1, SUBJECT),
    ("checks/replication/operator.rs", 1, "another fault can delay a procedure"),
    ("checks/replication/reassignments.rs", 2, SUBJECT),
    ("lanes/judge/conclusion.rs", 2, "counts exposed records, and attributes a gap"),
    ("lanes/rules/conditions.rs", 4, "defines the queries for contexts, and lists reassignments"),
    ("lanes/judge/contexts.rs", 1, SIGNATURE),
    ("lanes/judge/inheritance.rs", 1, SIGNATURE),
    ("lanes/judge/lane.rs", 1, SIGNATURE),
    ("lanes/judge/lane.rs", 1, UNHEALED),
    ("lanes/judge/observations.rs", 3, SIGNATURE),
    ("legacy/log_workload/mod.rs", 1, EXPOSURE),
    ("legacy/log_workload/survival.rs", 1, FINAL_READS),
    ("legacy/stalls.rs", 1, "finds a gap in the fault-free intervals"),
    ("model/cleanup_configs.rs", 5, "bounds the periods of permissions"),
    ("model/decisions/mod.rs", 1, "explains a gap by a damaged quorum, which the verdict states"),
    ("model/downtime.rs", 2, "finds when a node had no process"),
    ("model/held_requests.rs", 1, "bounds the periods of permissions"),
    ("model/horizon.rs", 2, FINAL_READS),
    ("model/removal/mod.rs", 1, "bounds a permission without probes"),
    ("model/replicas/assignments.rs", 1, "a reassignment changes the replicas"),
    ("model/survival/expected_loss.rs", 1, "labels losses, which stay anomalies"),
    ("judge/registry/events.rs", 1, "reports unknown events"),
];

/// The ways to make an occurrence valid. `True` also matches the imported variant.
const ALLOWING: &[&str] =
    &["True", "Validity::default", "findings.allow(", "findings.excuse(", "findings.limit("];

const ALLOWERS: &[Uses] = &[
    ("checks/findings.rs", 3, "implements permissions, `--allow` and the initial result"),
    ("checks/records/poll_order.rs", 1, "a rebalance moves a consumer's position"),
    ("checks/records/send_order.rs", 1, "other producers write between two sends"),
    ("checks/transactions/cycles.rs", 1, "Kafka does not isolate concurrent writes"),
    ("checks/transactions/last_stable.rs", 1, "a deposed leader responds for a while"),
    ("checks/transactions/read_uncommitted.rs", 1, "read_uncommitted shows aborted records"),
    ("checks/transactions/zombie.rs", 1, "a leader may not know the new epoch yet"),
    ("lanes/judge/judgment.rs", 1, "the result of a lane without failures"),
    (
        "judge/registry/mod.rs",
        2,
        "applies `--allow`, and makes the problems of the host or the rig unknown",
    ),
    ("windows/merge.rs", 1, "a window needs no writes of its own"),
];

#[test]
fn only_permissions_and_the_listed_files_read_the_faults() {
    compare(READING, READERS, "READERS");
}

#[test]
fn only_permissions_and_the_listed_files_allow_an_anomaly() {
    compare(ALLOWING, ALLOWERS, "ALLOWERS");
}

#[test]
fn use_is_counted_in_code_but_not_in_comments_tests_or_comparisons() {
    for (patterns, code, count) in [
        (READING, "if history.faults().active_at(index).is_some() {", 1),
        (READING, "history\n    .all_faults()\n    .possible()", 1),
        (READING, "history.nemesis.is_empty() && !configs.is_disturbed(0, now)", 2),
        (READING, "#[cfg(test)]\nmod tests;\nlet all = History::faults(history);", 1),
        (READING, "// history.faults()", 0),
        (READING, "let configs = metadata.defaults();", 0),
        (READING, "#[cfg(test)]\nmod tests {\n    history.faults();\n}", 0),
        (ALLOWING, "findings.add(Duplicate, Validity::True, example);", 1),
        (ALLOWING, "let valid = if is_retry { True } else { False };", 1),
        (ALLOWING, "findings.add_unless(permission, Duplicate, example);", 0),
        (ALLOWING, "if result.valid == Validity::True || other != Validity::True {", 0),
    ] {
        assert_eq!(uses(code, patterns), count, "{code}");
    }
}

fn compare(patterns: &[&str], listed: &[Uses], list: &str) {
    let directory = crate_dir("checkers").join("src");
    let mut counts: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    for file in sources() {
        let Some(name) = file.strip_prefix(&directory).ok().and_then(|it| it.to_str()) else {
            continue;
        };
        let is_test = name.ends_with("tests.rs") || name.contains("tests/");
        if !is_test && !EXEMPT.iter().any(|it| name.starts_with(it)) {
            let source = fs::read_to_string(&file).expect("a source file");
            counts.entry(name.to_owned()).or_default().0 = uses(&source, patterns);
        }
    }
    for (name, count, _) in listed {
        counts.entry((*name).to_owned()).or_default().1 += count;
    }
    let describe = |(name, (found, listed)): (&String, &(usize, usize))| {
        let advice = if found > listed { "use a permission" } else { "shorten the list" };
        (found != listed).then(|| format!("{name}: {found} uses, {listed} in {list}; {advice}"))
    };
    let changes: Vec<String> = counts.iter().filter_map(describe).collect();
    assert!(changes.is_empty(), "uses of {patterns:?}:\n{}", changes.join("\n"));
}

/// Counts the occurrences of `patterns` in `source`, up to its test module.
fn uses(source: &str, patterns: &[&str]) -> usize {
    let lines = source.lines().map(str::trim).take_while(|line| !line.ends_with("mod tests {"));
    let code: Vec<&str> = lines.filter(|line| !line.starts_with("//")).collect();
    let mut code = code.join("\n");
    for harmless in ["== Validity::True", "!= Validity::True", "defaults()"] {
        code = code.replace(harmless, "");
    }
    patterns.iter().map(|pattern| code.matches(pattern).count()).sum()
}
