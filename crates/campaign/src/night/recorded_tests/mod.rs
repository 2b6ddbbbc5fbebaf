//! The decisions of consecutive nights and their follow-ups, on [recorded builds](crate::runner::recorded).
//!
//! A build is written `LABEL: RUN...`, where a run is `killed` or a history that `record.sh` has stored
//! in this directory. The last run repeats. `shrink` and `explain` do not run, so each follow-up repeats
//! the whole scenario. `guide::test_your_fork` covers both with real clusters.

mod team;

use self::team::Team;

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
    /// Accepts the only finding.
    Accept,
}
use Step::{Accept, Baseline, Configure, Keep, Night};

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
    bisection_names_the_first_bad_kept_build: [
        Configure("follow-up = 0.5"),
        Night("v1: valid", &[PASSED]),
        Keep("v2: valid"),
        Keep("v3: loss"),
        Night("v4: loss", &[NEW, "first bad v3, last good v2"]),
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
    night_whose_runs_are_killed_fixes_nothing: [
        Night("v1: loss", &[NEW]),
        Night("v2: killed", &["INCOMPLETE"]),
        Night("v3: loss", &[ONGOING]),
    ],
}
