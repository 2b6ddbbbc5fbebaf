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
                follow_up.test = Some(RegressionTest { steps: 3, rate, is_whole: false });
            }
            Task::Try(which) => {
                let trial = &mut follow_up.tried_mut(which).unwrap().trial;
                if trial.system.starts_with('b') {
                    (trial.reproduced, trial.is_proven) = (trial.reproduced + 1, true);
                    if which == Which::Baseline {
                        follow_up.compare_with_baseline(&run, &run[..1]);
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
    let conclusions = follow_up.conclusions("kafka");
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
    let conclusions = follow_up.conclusions("kafka");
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
        let conclusions = first.conclusions("kafka");
        assert_eq!(conclusions.commits.is_some(), whole[limit] == Task::Shrink, "{conclusions:?}");
        assert!(!first.is_finished());
        let mut second: FollowUp = serde_json::from_value(json!(first)).unwrap();
        assert_eq!(play(&mut second, usize::MAX), whole[limit..]);
    }
}

#[test]
fn finding_that_never_recurs_gets_no_test() {
    let mut follow_up = follow_up("g1", "g");
    assert!(!play(&mut follow_up, usize::MAX).contains(&Task::Shrink));
    let conclusions = follow_up.conclusions("kafka");
    assert_eq!(
        (conclusions.test_steps, &*conclusions.reproduces),
        (None, "in 0 of 19 attempts of the run's plan")
    );
}

#[test]
fn command_for_git_quotes_its_arguments_and_has_no_path_of_the_nights_host() {
    let mut follow_up = follow_up("g;1 b2", "g");
    play(&mut follow_up, usize::MAX);
    let step =
        "sh -c './gradlew clean jar || exit 125; highwater bisect 12345678 --git --systems kafka@.";
    for (system, results, git, end) in [
        ("kafka@.", "results", "git", "'"),
        ("kafka@./k", "results", "git -C ./k", r#" --results "$0"' "$PWD"/results"#),
        ("kafka@./k", "/r s", "git -C ./k", r" --results '\''/r s'\'''"),
    ] {
        let commands =
            follow_up.conclusions("kafka").commands("12345678", system, results.as_ref());
        let expected = format!("{git} bisect start b2 'g;1' && {git} bisect run {step}{end}");
        assert_eq!(commands[1].1, expected);
    }
}
