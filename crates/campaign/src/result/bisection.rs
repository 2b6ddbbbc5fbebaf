//! A binary search in which a build with the defect may pass any number of attempts.
//!
//! A reproduction proves that a build is bad. A build is good once it has passed so many attempts
//! that a bad one would rarely do so, at the [rate](crate::result::Rate) measured on the bad builds. The
//! accepted risk is divided among the builds that the search can mistake for good ones.
//!
//! 1. The two ends take turns until one reproduces the defect. That decides whether the search is
//!    for the build that introduced it or for the one that fixed it.
//! 2. That end continues until [`MIN_HITS`] reproductions have measured the rate.
//! 3. The other end must seem good, for which a few passes are enough.
//! 4. The middle of the remaining builds is tried in the same way. One that cannot be judged is skipped.
//! 5. The neighbor of the first bad build must be good. If it is bad, the search continues beyond it.
//!
//! So a result rests only on the attempts on two neighbors. Each step starts from all counts again. If
//! later builds lower the rate, a build that seemed good gets further attempts.
//!
//! The search assumes that the defect comes or goes only once in the list.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::rate::Rate;

const MIN_HITS: u32 = 4;
/// The accepted probability that a bad build seems good. That costs only further attempts.
const DETOUR_RISK: f64 = 0.2;
/// A build is skipped after this many attempts without a result, if most of its attempts had none.
const MAX_INCONCLUSIVE: u32 = 3;

/// The attempts on one build.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Trial {
    /// The value of `--system`.
    pub(crate) system: String,
    pub(crate) reproduced: u32,
    pub(crate) passed: u32,
    /// The attempts without a verdict, or with only other violations, which may have masked it.
    pub(crate) inconclusive: u32,
    /// True if a reproduction does not rest on a timeout. Otherwise a second one must confirm it.
    pub(crate) is_proven: bool,
    /// True if the build cannot run the plan.
    pub(crate) is_unusable: bool,
    /// The reason for that, or the result of the last inconclusive attempt.
    pub(crate) problem: Option<String>,
    /// The defects of the target that the reproductions had.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) shown: BTreeSet<String>,
    /// True if a night has passed the test case on this build, possibly with other steps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_passed_night: bool,
}

impl Trial {
    pub(crate) const fn attempts(&self) -> u32 {
        self.reproduced + self.passed + self.inconclusive
    }

    pub(crate) const fn is_bad(&self) -> bool {
        self.reproduced >= 2 || self.is_proven
    }

    pub(crate) const fn rate(&self) -> Rate {
        Rate { hits: self.reproduced, runs: self.reproduced + self.passed }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Undecided,
    Good,
    Bad,
    Skipped,
}

impl Standing {
    const fn name(self) -> &'static str {
        match self {
            Self::Undecided => "undecided",
            Self::Good => "good",
            Self::Bad => "bad",
            Self::Skipped => "skipped",
        }
    }
}

/// The end of a search. Its numbers are positions in the list of builds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Conclusion {
    /// The builds between the two, if any, were skipped.
    Boundary { good: usize, bad: usize },
    /// The only build, or both ends, have the defect.
    Bad,
    /// The only build, or both ends, passed.
    Good,
    /// Too few builds could be judged.
    Undecided,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Try(usize),
    Done(Conclusion),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Search {
    /// Oldest first.
    pub(crate) builds: Vec<Trial>,
    /// The accepted probability of taking a bad build for a good one.
    pub(crate) risk: f64,
    pub(crate) max_attempts: u32,
    /// The rate that earlier searches have measured.
    pub(crate) earlier: Rate,
}

impl Search {
    pub(crate) fn rate(&self) -> Rate {
        Rate::sum(
            self.builds.iter().filter(|it| it.is_bad()).map(Trial::rate).chain([self.earlier]),
        )
    }

    /// Returns the number of passed attempts that make a build good.
    pub(crate) fn required_passes(&self) -> u32 {
        // The good end, and one build for each halving.
        let expected = 1 + self.builds.len().saturating_sub(1).next_power_of_two().ilog2();
        // A detour adds builds. The bad end was never a candidate.
        let tried = self.builds.iter().filter(|it| it.attempts() > 0).skip(1).count();
        let candidates = expected.max(u32::try_from(tried).unwrap_or(u32::MAX));
        let rate = self.rate();
        rate.runs_to_exclude(self.risk / f64::from(if rate.hits == 0 { 1 } else { candidates }))
    }

    /// Returns for each build whether the search may go on as if it were good.
    pub(crate) fn presumed_good(&self) -> Vec<bool> {
        let passes = self.rate().runs_to_exclude(DETOUR_RISK).min(self.required_passes());
        let seems_good = |it: &Trial| it.has_passed_night || it.passed >= passes;
        self.builds.iter().map(|it| it.reproduced == 0 && seems_good(it)).collect()
    }

    fn standings(&self) -> Vec<Standing> {
        let required = self.required_passes();
        let standing = |trial: &Trial| {
            let is_hopeless = trial.inconclusive >= MAX_INCONCLUSIVE.max(trial.rate().runs + 1);
            if trial.is_bad() {
                Standing::Bad
            } else if trial.reproduced == 0 && trial.passed >= required {
                Standing::Good
            } else if trial.is_unusable || is_hopeless || trial.attempts() >= self.max_attempts {
                Standing::Skipped
            } else {
                Standing::Undecided
            }
        };
        self.builds.iter().map(standing).collect()
    }

    /// Names the standing of each build. `None` if it was not tried.
    pub(crate) fn results(&self) -> Vec<Option<&'static str>> {
        let builds = self.builds.iter().zip(self.standings()).zip(self.presumed_good());
        let result = |((trial, standing), is_presumed): ((&Trial, Standing), bool)| match standing {
            Standing::Undecided if is_presumed => Some("probably good"),
            Standing::Undecided if trial.attempts() == 0 => None,
            standing => Some(standing.name()),
        };
        builds.map(result).collect()
    }

    /// Returns a lower bound of the probability that no good build has the defect.
    pub(crate) fn confidence(&self) -> f64 {
        let good = self.builds.iter().zip(self.standings()).filter(|it| it.1 == Standing::Good);
        let risk: f64 = good.map(|(trial, _)| self.rate().miss_probability(trial.passed)).sum();
        (1.0 - risk).max(0.0)
    }

    pub(crate) fn next(&self) -> Step {
        let standings = self.standings();
        let is_bad = |position: &usize| standings[*position] == Standing::Bad;
        let is_good = |position: &usize| standings[*position] == Standing::Good;
        let is_undecided = |position: &usize| standings[*position] == Standing::Undecided;
        let mut usable: Vec<usize> =
            (0..standings.len()).filter(|it| standings[*it] != Standing::Skipped).collect();
        let (Some(&first), Some(&last)) = (usable.first(), usable.last()) else {
            return Step::Done(Conclusion::Undecided);
        };
        let is_decidable = first != last || self.builds.len() == 1;
        let done = |result| Step::Done(if is_decidable { result } else { Conclusion::Undecided });
        let Some(bad_end) = [last, first].into_iter().find(is_bad) else {
            let ends = [last, first].into_iter().filter(is_undecided);
            let turn = |it: &usize| (self.builds[*it].reproduced == 0, self.builds[*it].attempts());
            return ends.min_by_key(turn).map_or_else(|| done(Conclusion::Good), Step::Try);
        };
        if self.rate().hits < MIN_HITS && self.builds[bad_end].attempts() < self.max_attempts {
            return Step::Try(bad_end);
        }
        // From here on, the good end comes first.
        if bad_end != last {
            usable.reverse();
        }
        let (presumed, bad) = (self.presumed_good(), usable.iter().position(is_bad).unwrap_or(0));
        match usable[..bad].iter().rposition(|it| presumed[*it]) {
            None if bad == 0 => done(Conclusion::Bad),
            None => Step::Try(usable[0]),
            Some(good) if good + 1 < bad => Step::Try(usable[good.midpoint(bad)]),
            Some(good) if is_good(&usable[good]) => {
                Step::Done(Conclusion::Boundary { good: usable[good], bad: usable[bad] })
            }
            Some(good) => Step::Try(usable[good]),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::RngExt as _;
    use workloads::rng::stream;

    use super::*;

    /// Searches builds that are each `b`ad, `g`ood, `u`nusable or `i`nconclusive.
    /// A capital letter is a build that has passed a night.
    fn search(builds: &str, rate: f64, seed: u64) -> (Conclusion, Search) {
        let (kinds, mut rng) = (builds.to_lowercase().into_bytes(), stream(seed, "attempts"));
        let trial = |it: char| Trial { has_passed_night: it.is_uppercase(), ..Trial::default() };
        let builds = builds.chars().map(trial).collect();
        let mut search = Search { builds, risk: 0.05, max_attempts: 60, earlier: Rate::default() };
        loop {
            let position = match search.next() {
                Step::Try(position) => position,
                Step::Done(conclusion) => return (conclusion, search),
            };
            let trial = &mut search.builds[position];
            match kinds[position] {
                b'u' => trial.is_unusable = true,
                b'i' => trial.inconclusive += 1,
                b'b' if rng.random_bool(rate) => {
                    (trial.reproduced, trial.is_proven) = (trial.reproduced + 1, true);
                }
                _ => trial.passed += 1,
            }
        }
    }

    #[test]
    fn search_finds_either_boundary_and_claims_none_across_unjudged_ends() {
        for (builds, expected) in [
            ("gggbbbbb", Conclusion::Boundary { good: 2, bad: 3 }),
            ("bbbbbbgg", Conclusion::Boundary { good: 6, bad: 5 }),
            ("uggiubbu", Conclusion::Boundary { good: 2, bad: 5 }),
            ("gb", Conclusion::Boundary { good: 0, bad: 1 }),
            ("bgb", Conclusion::Bad),
            ("gbg", Conclusion::Good),
            ("uib", Conclusion::Undecided),
            ("b", Conclusion::Bad),
            ("g", Conclusion::Good),
            ("i", Conclusion::Undecided),
        ] {
            assert_eq!(search(builds, 1.0, 0).0, expected, "{builds}");
        }
    }

    #[test]
    fn only_the_parent_of_the_culprit_needs_all_passes() {
        let attempts = |builds| {
            let (found, search) = search(builds, 1.0, 0);
            (found, search.builds.iter().map(Trial::attempts).collect::<Vec<_>>())
        };
        let boundary = |good| Conclusion::Boundary { good, bad: good + 1 };
        assert_eq!(attempts("gggggbbb"), (boundary(4), vec![1, 0, 0, 1, 3, 1, 0, 4]));
        assert_eq!(attempts("ggggggGb"), (boundary(6), vec![0, 0, 0, 0, 0, 0, 4, 4]));
        assert_eq!(attempts("ggbBb").0, boundary(1), "a night can miss the defect");
    }

    #[test]
    fn defect_in_a_third_of_the_runs_is_found_with_the_stated_confidence() {
        let mut wrong = 0;
        for seed in 0..140 {
            let bad = 1 + usize::try_from(seed % 7).unwrap();
            let (found, search) =
                search(&("g".repeat(bad) + &"b".repeat(8 - bad)), 1.0 / 3.0, seed);
            wrong += u32::from(found != Conclusion::Boundary { good: bad - 1, bad });
            assert!(!matches!(found, Conclusion::Boundary { .. }) || search.confidence() >= 0.95);
        }
        assert!(wrong <= 7, "{wrong} of 140");
    }

    #[test]
    fn single_reproduction_that_rests_on_a_timeout_makes_a_build_neither_good_nor_bad() {
        let (_, mut search) = search("g", 1.0, 0);
        search.builds[0].reproduced = 1;
        assert_eq!(search.next(), Step::Try(0));
        search.builds[0].passed = search.max_attempts;
        assert_eq!(search.next(), Step::Done(Conclusion::Undecided));
    }
}
