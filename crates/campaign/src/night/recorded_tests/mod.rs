//! The decisions of consecutive nights and their follow-ups, on [recorded builds](crate::runner::recorded).
//!
//! A build is written `LABEL: RUN...`, where a run is `killed` or a history that `record.sh` has stored
//! in this directory. The last run repeats. `shrink` and `explain` do not run.

mod every_record;
mod team;

use self::team::{BUDGET_MS, SCENARIO, Team};

/// Something that a team does.
#[derive(Clone, Copy)]
enum Step {
    /// Runs a night on a build. Its report starts with the first text, and contains the others.
    Night(&'static str, &'static [&'static str]),
    /// Keeps a build without testing it.
    Keep(&'static str),
    /// Makes a build the baseline of the following nights.
    Baseline(&'static str),
    /// Adds a line to the suite.
    Configure(&'static str),
    /// Accepts the finding.
    Accept,
    /// Does anything else.
    Do(fn(&mut Team)),
}
use Step::{Accept, Baseline, Configure, Do, Keep, Night};

const RESTART: &str = include_str!("restart.toml");
const PASSED: &str = "PASSED: no findings";
const NEW: &str = "FAILED: 1 new finding";
const ONGOING: &str = "FAILED: 1 ongoing finding";
const FIXED: &str = "PASSED: 1 fixed finding";

fn play(steps: &[Step]) {
    let mut team = Team::new();
    for (number, step) in (1..).zip(steps) {
        match *step {
            Night(build, expected) => {
                let report = team.night(build);
                let words = report.split_whitespace().collect::<Vec<_>>().join(" ");
                assert!(
                    words.starts_with(expected[0]) && expected.iter().all(|it| words.contains(it)),
                    "step {number} should report {expected:?}:\n{report}"
                );
            }
            Keep(build) => team.keep(build),
            Baseline(build) => team.set_baseline(build),
            Configure(line) => team.configure(line),
            Accept => team.accept(),
            Do(action) => action(&mut team),
        }
    }
}

macro_rules! cases {
    ($($name:ident: $steps:expr,)+) => {$(
        #[test]
        fn $name() {
            play(&$steps);
        }
    )+};
}

cases! {
    defect_is_new_then_ongoing_then_fixed_and_can_return: [
        Night("v1: valid", &[PASSED]),
        Night("v2: loss", &[NEW, "CHANGED", " 5 lost"]),
        Night("v2: loss", &[ONGOING, "unchanged"]),
        Night("v3: valid", &[FIXED]),
        Night("v4: loss", &["FAILED: 1 ", "back"]),
    ],
    bisection_names_the_kept_builds_between_which_the_defect_appeared: [
        Configure("follow-up = 0.5"),
        Night("v1: valid", &[PASSED]),
        Keep("v2: valid"),
        Keep("v3: loss"),
        Night("v4: loss", &[NEW, "after v2, at or before v3", "attempts of a test of 3 steps"]),
    ],
    night_without_time_for_a_bisection_takes_its_range_from_the_night_before: [
        Configure("follow-up = 0.5"),
        Night("v1: valid", &[PASSED]),
        Do(|team| {
            let report = team.night_within("v2: loss", BUDGET_MS, 0);
            let words = report.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(words.contains("Introduced: probably after v1, at or before v2"), "{report}");
            assert!(words.contains(" --commits v1..v2"), "{report}");
        }),
    ],
    follow_up_starts_before_the_other_test_cases: [
        Do(|team| team.add_scenario("second.toml")),
        Configure("follow-up = 0.5"),
        // The attempts take the build's second to fourth run, and the other scenario its fifth.
        Night("v1: loss loss loss loss valid", &[NEW, "Reproduces: in 4 of 4 attempts", "4 failed, 1 passed"]),
    ],
    defect_that_the_baseline_lacks_is_only_in_this_build: [
        Baseline("release: valid"),
        Configure("accept-baseline = true"),
        Night("v1: loss", &[NEW, "Baseline: only in this build"]),
    ],
    defect_of_the_baseline_fails_unless_the_suite_accepts_it: [
        Baseline("release: loss"),
        Night("v1: loss", &[NEW, "Baseline: also in the baseline"]),
    ],
    defect_of_the_baseline_passes_until_the_baseline_is_fixed: [
        Baseline("release: loss"),
        Configure("accept-baseline = true"),
        Night("v1: loss", &["PASSED", "Baseline: also in the baseline"]),
        Baseline("patch: valid"),
        Night("v1: loss", &["FAILED", "Baseline: only in this build"]),
    ],
    build_is_not_its_own_baseline_under_another_path: [
        Do(|team| {
            let path = team.write("build", "").with_file_name("./build");
            team.configure(&format!("baseline = 'highwater@{}'", path.display()));
        }),
        Configure("accept-baseline = true"),
        Night("v1: loss", &[NEW, "is the only system"]),
    ],
    baseline_without_a_verdict_accepts_nothing: [
        Baseline("release: killed"),
        Configure("accept-baseline = true"),
        Night("v1: loss", &[NEW, "Baseline: undecided"]),
    ],
    loss_that_never_recurs_still_fails_its_night: [
        Configure("follow-up = 0.5"),
        Night("v1: loss valid", &[NEW, "Reproduces: in 0 of"]),
    ],
    accepted_defect_passes_the_next_night: [
        Night("v1: loss", &[NEW]),
        Accept,
        Night("v1: loss", &["PASSED", "accepted"]),
    ],
    reproduction_by_the_follow_up_fails_a_night_whose_own_run_has_passed: [
        Night("v1: loss valid loss", &[NEW]),
        Baseline("release: valid"),
        Night("v1: loss valid loss", &[ONGOING, " 20 lost", "4 failed, 1 passed", "only in this build"]),
    ],
    open_finding_is_listed_with_its_conclusions_although_nothing_has_run: [
        Baseline("release: valid"),
        Night("v1: loss", &[NEW]),
        Do(|team| {
            let report = team.night_within("v2: valid", 0, 0);
            for part in ["INCOMPLETE", "did not recur", "only in this build", "highwater explain"] {
                assert!(report.contains(part), "{part}: {report}");
            }
        }),
    ],
    time_that_the_follow_up_has_not_used_goes_to_the_test_cases: [
        Night("v1: loss", &[NEW]),
        Baseline("release: valid"),
        Do(|team| drop(team.night_within("v1: loss", BUDGET_MS, 1))),
        Do(|team| {
            let report = team.night_within("v2: valid", BUDGET_MS, BUDGET_MS);
            assert!(report.starts_with(FIXED), "{report}");
        }),
    ],
    only_a_change_of_the_build_or_of_the_test_case_fixes_a_finding: [
        Night("v1: loss valid", &[NEW]),
        Configure("rounds = false"),
        Do(|team| drop(team.write(SCENARIO, &RESTART.replace("must survive", "survive")))),
        Night("v1: loss valid", &["PASSED: 1 open finding that did not recur; 1 run", "0 runs passed after"]),
        Do(|team| drop(team.write(SCENARIO, &RESTART.replace("stop n1", "kill n1")))),
        Night("v1: loss valid", &["PASSED", "5 runs passed after a change"]),
    ],
    acceptance_in_a_file_needs_no_register_and_ends_with_its_entry: [
        Do(|team| team.know("")),
        Night("v1: valid", &[PASSED]),
        Night("v2: loss", &[NEW]),
        Do(|team| team.accept_elsewhere()),
        Night("v2: loss", &["PASSED: 1 accepted finding", "Accepted until 2999-01-01"]),
        Do(|team| team.lose_results()),
        Night("v2: loss", &["PASSED: 1 known issue"]),
        Do(|team| team.know("")),
        Night("v2: loss", &[NEW]),
    ],
    acceptance_in_a_file_ends_with_the_fix: [
        Do(|team| team.know("")),
        Night("v1: loss", &[NEW]),
        Accept,
        Night("v2: valid", &[FIXED, "Remove its entries"]),
        Night("v1: loss", &["FAILED: 1 finding back"]),
        Accept,
        Night("v1: loss", &["PASSED: 1 accepted finding"]),
    ],
    night_whose_runs_are_killed_fixes_nothing: [
        Night("v1: loss", &[NEW]),
        Night("v2: killed", &["INCOMPLETE"]),
        Night("v3: loss", &[ONGOING]),
    ],
}
