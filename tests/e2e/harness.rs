//! Tests how the harness schedules and shards tests.

use libtest_mimic::Trial;

use crate::needs::queue::{Load, Queue};
use crate::needs::shard::Shard;
use crate::needs::trial;

pub(crate) fn trials() -> Vec<Trial> {
    let cases: [(&str, fn()); 4] = [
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
