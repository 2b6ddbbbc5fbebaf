use serde_json::json;

use super::*;
use crate::result::fixtures::signed;

const DEFECT: &str = "a.b";

pub(crate) fn tried(name: &str) -> Tried {
    let build = json!({ "version": "kafka", "sha256": name, "label": name });
    Tried::new(name.to_owned(), serde_json::from_value(build).unwrap())
}

/// Does the tasks of `follow_up` until at most `limit` are done. A build has the defect if its name
/// starts with `b`, and cannot be judged if it starts with `i`.
pub(crate) fn play(follow_up: &mut FollowUp, limit: usize) -> Vec<Task> {
    let mut tasks = Vec::new();
    while let Some(task) = follow_up.next(Stage::Shrinking).filter(|_| tasks.len() < limit) {
        tasks.push(task);
        let run: Vec<_> =
            follow_up.defects.iter().map(|it| signed("lost-write", Some(it))).collect();
        match task {
            Task::Shrink => {
                let rate = Rate { hits: 4, runs: 4 };
                let test =
                    RegressionTest { steps: 3, rate, is_whole: false, fails_on_baseline: false };
                follow_up
                    .set_test(test, Trial { reproduced: 1, is_proven: true, ..Trial::default() });
            }
            Task::Try(which) => {
                let trial = &mut follow_up.tried_mut(which).unwrap().trial;
                if trial.system.starts_with('b') {
                    (trial.reproduced, trial.is_proven) = (trial.reproduced + 1, true);
                    if which == Which::Baseline {
                        follow_up.compare_with_baseline(&run, &run[..1]);
                        follow_up.distrust_test();
                    }
                } else if trial.system.starts_with('i') {
                    trial.inconclusive += 1;
                } else {
                    trial.passed += 1;
                }
            }
        }
    }
    tasks
}

/// `builds` ends with the one that had the finding.
fn follow_up(builds: &str, baseline: &str) -> FollowUp {
    let mut earlier: Vec<_> = builds.split(' ').map(tried).collect();
    FollowUp {
        fingerprints: serde_json::from_value(json!([{ "defect": DEFECT }])).unwrap(),
        defects: vec![DEFECT.to_owned()],
        own: earlier.pop().unwrap(),
        earlier,
        baseline: Some(tried(baseline)),
        ..FollowUp::default()
    }
}

fn concluded(mut follow_up: FollowUp) -> (String, Option<String>) {
    play(&mut follow_up, usize::MAX);
    let conclusions = follow_up.conclusions("kafka", "it goes on");
    (conclusions.ownership.unwrap(), conclusions.introduced)
}

#[test]
fn baseline_and_kept_builds_give_the_owner_and_the_first_bad_build() {
    for (builds, baseline, ownership, introduced) in [
        ("g1 g2 g3 b4 b5 b6", "g", "only in this build", Some("after g3, at or before b4")),
        ("g1 b2", "i", "undecided", Some("after g1, at or before b2")),
        (
            "g1 i2 b3",
            "g",
            "only in this build",
            Some("after g1, at or before b3; 1 build between them could not be judged"),
        ),
        (
            "b1 b2",
            "g",
            "only in this build",
            Some("at or before b1, the oldest build that could be tried"),
        ),
        ("g1 b2", "b", "also in the baseline", None),
        ("g1 g2", "g", "undecided", None),
        ("g1 g2", "b", "undecided", None),
    ] {
        let expected = (ownership.to_owned(), introduced.map(str::to_owned));
        assert_eq!(concluded(follow_up(builds, baseline)), expected, "{builds}, {baseline}");
    }
}

#[test]
fn run_with_two_defects_is_undecided_if_the_baseline_shows_only_one() {
    let mut follow_up = follow_up("b1", "b");
    follow_up.defects.push("c.d".to_owned());
    play(&mut follow_up, usize::MAX);
    let conclusions = follow_up.conclusions("kafka", "it goes on");
    assert_eq!(conclusions.ownership.unwrap(), "undecided");
    assert!(conclusions.baseline.unwrap().ends_with("but no attempt on the baseline had c.d"));
}

#[test]
fn stored_follow_up_continues_with_the_tasks_that_were_left() {
    let whole = play(&mut follow_up("g1 g2 b3 b4", "g"), usize::MAX);
    let mut order = whole.clone();
    order.dedup_by_key(|it| if let Task::Try(Which::Earlier(_)) = it { None } else { Some(*it) });
    let tried = [Which::Own, Which::Baseline, Which::Earlier(0)].map(Task::Try);
    assert_eq!(order, [&tried[..], &[Task::Shrink]].concat());
    for limit in 0..whole.len() {
        let mut first = follow_up("g1 g2 b3 b4", "g");
        play(&mut first, limit);
        let conclusions = first.conclusions("kafka", "it goes on");
        let is_confirmed = conclusions.introduced.as_deref() == Some("after g2, at or before b3");
        assert_eq!(is_confirmed, whole[limit] == Task::Shrink, "{conclusions:?}");
        assert!(!first.is_finished());
        let mut second: FollowUp = serde_json::from_value(json!(first)).unwrap();
        assert_eq!(play(&mut second, usize::MAX), whole[limit..]);
    }
}

#[test]
fn finding_that_never_recurs_gets_no_test() {
    let mut follow_up = follow_up("g1", "g");
    assert!(!play(&mut follow_up, usize::MAX).contains(&Task::Shrink));
    let conclusions = follow_up.conclusions("kafka", "it goes on");
    assert_eq!(
        (conclusions.test_steps, &*conclusions.reproduces),
        (None, "in 0 of 19 attempts of the run's plan")
    );
}

#[test]
fn test_from_a_head_start_replaces_the_plan_unless_the_baseline_fails_it() {
    let played = |baseline| {
        let mut follow_up = follow_up("g1 b2", baseline);
        follow_up.give_head_start(300_000);
        let tasks = play(&mut follow_up, usize::MAX);
        assert_eq!(tasks[..2], [Task::Shrink, Task::Try(Which::Baseline)]);
        let own = tasks.iter().filter(|it| **it == Task::Try(Which::Own)).count();
        (own, follow_up.conclusions("kafka", "").reproduces)
    };
    assert_eq!(played("g"), (0, "in 5 of 5 attempts of a test of 3 steps".to_owned()));
    let both = "in 4 of 4 attempts of the run's plan, and in 4 of 4 of a test of 3 steps, which the \
                baseline fails too";
    assert_eq!(played("b"), (4, both.to_owned()));
}

#[test]
fn head_start_without_a_test_leaves_the_rest_of_the_time_for_the_end() {
    let mut follow_up = follow_up("b1", "g");
    follow_up.give_head_start(60_000);
    assert_eq!(follow_up.shrink_time_left().as_secs(), 360);
    follow_up.shrink_ms = 350_000;
    follow_up.end_shrink_time();
    assert_eq!(follow_up.next(Stage::Shrinking), Some(Task::Try(Which::Own)));
    assert_eq!(follow_up.shrink_time_left().as_secs(), 1_450);
    assert_eq!(play(&mut follow_up, usize::MAX).last(), Some(&Task::Shrink));
    assert!(!follow_up.runs_test);
}

#[test]
fn own_runs_of_a_night_count_only_for_a_finding_that_recurs() {
    for (builds, attempts, expected) in [("b1", 1, "in 4 of 4"), ("g1", 19, "in 0 of 19")] {
        let own_runs = Rate { hits: 3, runs: 3 };
        let mut follow_up = FollowUp { own_runs, ..follow_up(builds, "g") };
        play(&mut follow_up, usize::MAX);
        assert_eq!(follow_up.own.trial.attempts(), attempts);
        assert!(follow_up.conclusions("kafka", "").reproduces.starts_with(expected), "{builds}");
    }
}

#[test]
fn earlier_night_gives_a_range_of_commits_before_any_attempt() {
    let mut follow_up = follow_up("g1 g;2 g3 b4", "g");
    assert_eq!(follow_up.conclusions("kafka", "").commits, None);
    follow_up.earlier[1].trial.has_passed_night = true;
    let conclusions = follow_up.conclusions("kafka", "it goes on");
    assert_eq!(
        conclusions.commands("12345678", "kafka@./k", "r s".as_ref())[0].1,
        "highwater bisect 12345678 --systems kafka@./k --commits 'g;2..b4' --results 'r s'"
    );
    assert_eq!(conclusions.introduced.unwrap(), "probably after g;2, at or before b4; it goes on");
}
