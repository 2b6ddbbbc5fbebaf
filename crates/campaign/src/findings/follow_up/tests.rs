use serde_json::json;

use super::*;

const DEFECT: &str = "a.b";

pub(crate) fn tried(name: &str) -> Tried {
    let build = json!({ "version": "kafka", "sha256": name, "label": name });
    Tried::new(name.to_owned(), serde_json::from_value(build).unwrap())
}

/// Does the tasks of `follow_up` until at most `limit` are done. A build has the defect if its name
/// starts with `b`, and cannot be judged if it starts with `i`.
pub(crate) fn play(follow_up: &mut FollowUp, limit: usize) -> Vec<Task> {
    let mut tasks = Vec::new();
    while let Some(task) = follow_up.next(true).filter(|_| tasks.len() < limit) {
        tasks.push(task);
        let shown = follow_up.defects.first().cloned();
        match task {
            Task::Shrink => {
                follow_up.add_test(RegressionTest { steps: 3, rate: Rate { hits: 4, runs: 4 } });
            }
            Task::DiscardTest => follow_up.discard_test(),
            Task::Try(which) => {
                let trial = &mut follow_up.tried_mut(which).unwrap().trial;
                if trial.system.starts_with('b') {
                    (trial.reproduced, trial.is_proven) = (trial.reproduced + 1, true);
                    trial.shown.extend(shown);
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
        ("g1 g2 g3 b4 b5 b6", "g", "only in this build", Some("first bad b4, last good g3")),
        ("g1 b2", "i", "undecided", Some("first bad b2, last good g1")),
        (
            "g1 i2 b3",
            "g",
            "only in this build",
            Some("first bad b3, last good g1; 1 build between them could not be judged"),
        ),
        (
            "b1 b2",
            "g",
            "only in this build",
            Some("no later than b1, the oldest build that could be tried"),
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
    follow_up.fingerprints =
        serde_json::from_value(json!([{ "defect": DEFECT }, { "defect": "c.d" }])).unwrap();
    play(&mut follow_up, usize::MAX);
    let conclusions = follow_up.conclusions("kafka");
    assert_eq!(conclusions.ownership.unwrap(), "undecided");
    assert!(conclusions.baseline.unwrap().ends_with("but without c.d"));
}

#[test]
fn stored_follow_up_continues_with_the_tasks_that_were_left() {
    let whole = play(&mut follow_up("g1 g2 b3 b4", "g"), usize::MAX);
    assert_eq!(whole[..2], [Task::Shrink, Task::Try(Which::Own)]);
    for limit in 0..whole.len() {
        let mut first = follow_up("g1 g2 b3 b4", "g");
        play(&mut first, limit);
        let conclusions = first.conclusions("kafka");
        assert!(conclusions.commits.is_none() && !first.is_finished(), "{conclusions:?}");
        let mut second: FollowUp = serde_json::from_value(json!(first)).unwrap();
        assert_eq!(play(&mut second, usize::MAX), whole[limit..]);
    }
}

#[test]
fn test_that_never_shows_the_finding_is_neither_offered_nor_counted() {
    let mut follow_up = follow_up("g1", "g");
    assert!(play(&mut follow_up, usize::MAX).contains(&Task::DiscardTest));
    let conclusions = follow_up.conclusions("kafka");
    assert_eq!(
        (conclusions.test_steps, &*conclusions.reproduces),
        (None, "in 0 of 19 attempts of the run's plan")
    );
}

#[test]
fn command_for_git_quotes_a_label() {
    let mut follow_up = follow_up("g;1 b2", "g");
    play(&mut follow_up, usize::MAX);
    let commands =
        follow_up.conclusions("kafka").commands("12345678", "kafka@./k", Path::new("/r s"));
    assert_eq!(
        commands[1].1,
        concat!(
            "git bisect start b2 'g;1' && git bisect run sh -c './gradlew clean jar || exit 125; ",
            r"highwater bisect 12345678 --git --systems kafka@. --results '\''/r s'\''",
            "'"
        )
    );
}
