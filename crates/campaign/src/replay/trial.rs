//! A series of attempts with one candidate of `shrink`, and what it shows.

use std::collections::BTreeSet;

use diagnosis::DefectId;
use rig::process::exit::Failure;
use rig::scenario::Scenario;
use serde::{Deserialize, Serialize};

use super::attempts::Tally;

/// The numbers of the steps that succeeded, starting at 1.
pub(super) type Satisfied = BTreeSet<u64>;

/// A series of attempts with one candidate. It may end as soon as too few attempts remain to reach
/// `required` reproductions.
#[derive(Clone, Copy, Debug)]
pub struct Trial {
    pub(super) purpose: Purpose,
    pub(super) attempts: u32,
    pub(super) required: u32,
    /// True if it replaces attempts that had no verdict. It runs one at a time, because the others
    /// may have overloaded the host.
    pub(super) is_repeat: bool,
    /// The number of later attempts for which the budget must still have room when it ends.
    pub(super) reserved: usize,
}

/// What the attempts of a trial show about a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Accepted,
    /// Too many attempts had all their evidence, and not the defect.
    Rejected,
    /// Too few attempts had a verdict.
    Undecided,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Baseline,
    /// One run in which each lane is a candidate.
    Lanes,
    /// A quick test of a reduced candidate. It does not measure a rate, so it ends after `required`
    /// reproductions.
    Screening,
    /// One run on a correct broker, which shows the states that a test can require.
    Reference,
    Confirmation,
}

impl Trial {
    pub(super) fn new(purpose: Purpose, attempts: u32, rate: f64) -> Self {
        let required = (1..attempts).find(|count| f64::from(*count) / f64::from(attempts) >= rate);
        let required = required.unwrap_or(attempts);
        Self { purpose, attempts, required, is_repeat: false, reserved: 0 }
    }

    pub(super) fn once(purpose: Purpose) -> Self {
        Self::new(purpose, 1, 1.0)
    }

    /// Returns the text under which `shrink.json` stores the result.
    pub(super) fn id(self) -> String {
        let Self { purpose, attempts, required, is_repeat, .. } = self;
        let kind = if is_repeat { "Repeat" } else { "Trial" };
        format!("{kind} {{ purpose: {purpose:?}, attempts: {attempts}, required: {required} }}")
    }

    /// Returns true if the remaining attempts cannot change whether the trial accepts the candidate.
    pub(super) fn is_decided(self, tally: Tally) -> bool {
        tally.conclusive - tally.reproduced + tally.inconclusive > self.attempts - self.required
            || self.purpose == Purpose::Screening && self.accepts(tally)
    }

    pub(super) const fn accepts(self, tally: Tally) -> bool {
        tally.reproduced >= self.required
    }

    pub(super) const fn decide(self, tally: Tally) -> Decision {
        if self.accepts(tally) {
            Decision::Accepted
        } else if tally.conclusive - tally.reproduced > self.attempts - self.required {
            Decision::Rejected
        } else {
            Decision::Undecided
        }
    }

    /// Returns the trial that makes up for the attempts without a verdict, if it may decide.
    pub(super) fn repeat(self, result: &TrialResult) -> Option<Self> {
        let Tally { reproduced, conclusive, .. } = result.tally;
        (self.decide(result.tally) == Decision::Undecided && !result.is_untestable).then(|| Self {
            attempts: self.attempts - conclusive,
            required: self.required - reproduced,
            is_repeat: true,
            ..self
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialResult {
    #[serde(flatten)]
    pub(super) tally: Tally,
    /// The steps that succeeded in every reproduction of a baseline or a screening, or in a reference
    /// that passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) satisfied: Option<Satisfied>,
    /// The names of the lanes that showed the defect.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) failed_lanes: BTreeSet<String>,
    /// An anomaly of the recording that every attempt had, unless all reproduced the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) substitute: Option<String>,
    /// The diagnosed causes that every reproduction had.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) causes: Vec<DefectId>,
    /// True if some attempts had no verdict, and all of those because of the candidate's own steps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_untestable: bool,
}

impl TrialResult {
    /// Adds the result of the trial's repeat.
    pub(super) fn merge(&mut self, repeat: Self) {
        if self.tally.reproduced == 0 {
            self.causes = repeat.causes;
        } else if repeat.tally.reproduced > 0 {
            self.causes.retain(|it| repeat.causes.contains(it));
        }
        self.tally.reproduced += repeat.tally.reproduced;
        self.tally.conclusive += repeat.tally.conclusive;
        self.tally.inconclusive += repeat.tally.inconclusive;
        let satisfied = self.satisfied.take().into_iter().chain(repeat.satisfied);
        self.satisfied = satisfied.reduce(|all, next| &all & &next);
        self.failed_lanes.extend(repeat.failed_lanes);
        self.substitute = self.substitute.take().or(repeat.substitute);
    }
}

/// Runs the candidates of a search.
pub trait Trials {
    /// Runs the attempts of `trial` on each of `scenarios`, or as many as precede the search's end.
    fn run(
        &mut self,
        scenarios: &[Scenario],
        trial: Trial,
    ) -> impl Future<Output = Result<Vec<TrialResult>, Failure>>;

    /// Returns the number of attempts that can run at once.
    fn jobs(&self) -> usize;

    /// Returns true if this many attempts should end within the budget, and the user has not
    /// interrupted the search.
    fn has_time_for(&self, attempts: usize) -> bool;

    fn has_spent_half(&self) -> bool;

    /// Makes `anomaly` the one that later attempts must show.
    fn substitute(&mut self, anomaly: &str);

    fn has_ended(&self) -> bool {
        !self.has_time_for(0)
    }
}
