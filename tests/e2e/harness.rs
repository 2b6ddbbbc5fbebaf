//! Tests how the harness schedules and shards tests.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use libtest_mimic::Trial;

use crate::needs::queue::{Load, Queue};
use crate::needs::shard::{MAX_CHANGED, SHARD, Shard};
use crate::needs::trial;
use crate::selection::{ALWAYS, CHANGES, SUBJECTS};

pub(crate) fn trials() -> Vec<Trial> {
    let cases: [(&str, fn()); 8] = [
        ("shards_of_ci_run_every_test", shards_of_ci_run_every_test),
        ("large_change_adds_a_sample_only_to_a_shard", large_change_adds_a_sample_only_to_a_shard),
        ("change_adds_only_the_tests_of_its_subject", change_adds_only_the_tests_of_its_subject),
        ("subjects_exist", subjects_exist),
        ("cores_and_test_threads_limit_the_load", cores_and_test_threads_limit_the_load),
        ("serial_tests_overlap_only_with_others", serial_tests_overlap_only_with_others),
        ("each_test_is_in_one_shard", each_test_is_in_one_shard),
        ("changed_scenario_is_in_every_shard", changed_scenario_is_in_every_shard),
    ];
    cases.map(|(name, case)| trial(&format!("harness::{name}"), &[], case)).into()
}

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

fn queue_of(loads: [(usize, bool); 4], cores: usize, max_running: usize) -> Queue {
    let loads = loads.map(|(cpu_percent, is_serial)| Load { cpu_percent, is_serial });
    Queue::new(NAMES.map(str::to_owned).into_iter().zip(loads).collect(), cores, max_running)
}

fn started(queue: &Queue) -> String {
    NAMES.into_iter().filter(|name| !queue.is_waiting(name)).collect()
}

fn cores_and_test_threads_limit_the_load() {
    let loads = [(40, false), (40, false), (160, false), (160, false)];
    for (cores, threads, first) in [(1, 9, "c"), (2, 9, "ac"), (4, 9, "abcd"), (4, 2, "cd")] {
        assert_eq!(started(&queue_of(loads, cores, threads)), first, "{cores} cores, {threads}");
    }
    let mut queue = queue_of(loads, 2, 9);
    queue.finish("c");
    assert_eq!(started(&queue), "acd");
}

fn serial_tests_overlap_only_with_others() {
    let mut queue = queue_of([(40, true), (40, true), (40, false), (40, true)], 8, 9);
    assert_eq!(started(&queue), "ac");
    queue.finish("c");
    assert_eq!(started(&queue), "ac");
    queue.finish("a");
    assert_eq!(started(&queue), "abc");
}

fn each_test_is_in_one_shard() {
    let shards = ["1/3", "2/3", "3/3"].map(|text| Shard::parse(text).unwrap());
    for index in 0..7 {
        assert_eq!(shards.iter().filter(|shard| shard.contains(index)).count(), 1);
    }
    for invalid in ["", "2", "0/3", "4/3", "0/0", "a/b"] {
        assert!(Shard::parse(invalid).is_none(), "{invalid}");
    }
}

fn changed_scenario_is_in_every_shard() {
    let library = ["a", "b/one", "b/two", "bb", "c"];
    let selected =
        |shard, always: &[&str]| Shard::parse(shard).unwrap().scenarios(&library, always);
    assert_eq!(selected("1/1", &[]), library);
    assert_eq!(selected("1/4", &[]), ["a", "c"]);
    assert_eq!(selected("1/4", &["b", "deleted"]), ["a", "b/one", "b/two", "c"]);
}

/// Returns the tests that this program would run with only these `variables` of the harness.
fn selected(variables: &[(&str, &str)], includes_ignored: bool) -> BTreeSet<String> {
    let mut program = Command::new(env::current_exe().unwrap());
    program.env_remove(SHARD).env_remove(CHANGES).env_remove("HIGHWATER_EXCEPT");
    program.envs(variables.iter().copied()).arg("--list");
    let output = program.args(includes_ignored.then_some("--include-ignored")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let names = text.lines().filter_map(|line| {
        let name = line.strip_suffix(": test")?;
        name.strip_prefix("[long] ").map_or(Some(name), |it| includes_ignored.then_some(it))
    });
    names.map(str::to_owned).collect()
}

/// Combines the two commands of `.ci/run`: that of the clean root, and that for the other tests.
fn shards_of_ci_run_every_test() {
    let all = selected(&[], true);
    let shards = (1..=16).map(|number| {
        let shard = (SHARD, &*format!("{number}/16"));
        &selected(&[shard], false) | &selected(&[shard, ("HIGHWATER_EXCEPT", "namespaces")], true)
    });
    let shards: Vec<_> = shards.collect();
    let by_default = selected(&[], false);
    assert!(by_default.len() < all.len() / 2, "{by_default:?}");
    for name in &all {
        let expected = if by_default.contains(name) || ALWAYS.contains(&&**name) { 16 } else { 1 };
        assert_eq!(shards.iter().filter(|it| it.contains(name)).count(), expected, "{name}");
    }
}

fn change_adds_only_the_tests_of_its_subject() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (shard, changes) = ((SHARD, "3/8"), (CHANGES, file.path().to_str().unwrap()));
    let before = selected(&[shard], false);
    let mut of_watch = selected(&[], true);
    of_watch.retain(|name| name.starts_with("watch::"));
    for (path, is_subject) in
        [("src/watch/mod.rs", true), ("tests/e2e/watch.rs", true), ("src/watcher.rs", false)]
    {
        fs::write(&file, format!("README.md\n{path}\n")).unwrap();
        let expected = if is_subject { &before | &of_watch } else { before.clone() };
        assert_eq!(selected(&[shard, changes], false), expected, "{path}");
    }
}

fn large_change_adds_a_sample_only_to_a_shard() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let paths: Vec<_> = SUBJECTS.iter().map(|(module, _)| format!("tests/e2e/{module}")).collect();
    fs::write(&file, paths.join("\n")).unwrap();
    let (shard, changes) = ((SHARD, "3/16"), (CHANGES, file.path().to_str().unwrap()));
    let added = &selected(&[shard, changes], false) - &selected(&[shard], false);
    assert!((MAX_CHANGED / 2..=MAX_CHANGED).contains(&added.len()), "{added:?}");
    assert_eq!(selected(&[changes], false), selected(&[(SHARD, "1/1")], false));
}

fn subjects_exist() {
    let all = selected(&[], true);
    for (module, paths) in SUBJECTS {
        assert!(all.iter().any(|name| name.starts_with(&format!("{module}::"))), "{module}");
        for path in *paths {
            assert!(Path::new(env!("CARGO_MANIFEST_DIR")).join(path).exists(), "{path}");
        }
    }
}
