//! One finding over the nights.
//!
//! ```text
//! new ──> ongoing ──> fixed ──> back ──> ongoing
//!            │          ^        ^
//!            └──> accepted ──────┘ if it occurs outside of its acceptance
//! ```
//!
//! A finding is fixed once so many runs of its test cases have passed that a build with the defect
//! would have done so with at most [`FIXED_RISK`]. Its acceptance ends then, so that a recurrence
//! fails. The runs of a build that has shown it only lower its rate, unless their own test case has
//! changed since.
//!
//! Invariant: a night that is recorded again, after a resume or a second merge, replaces its own
//! observation, but cannot erase a sighting.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use checkers::{ANOMALIES, Class};
use serde::{Deserialize, Serialize};

use super::conclusions::{Conclusions, NEXT_NIGHT};
use super::fingerprint::{Fingerprint, names_of};
use super::follow_up::{FollowUp, Tried};
use crate::known::LastDay;
use crate::result::{Finding, Rate, Release, is_within};

const FIXED_RISK: f64 = 0.05;

/// The state of a finding, most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    New,
    /// It had been fixed, or occurred outside of the scope or period of its acceptance.
    Back,
    Ongoing,
    Accepted,
    Fixed,
}

impl State {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Back => "back",
            Self::Ongoing => "ongoing",
            Self::Accepted => "accepted",
            Self::Fixed => "fixed",
        }
    }
}

/// A night, and what it tested on one system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stamp {
    /// An id that stays the same when the night is resumed or merged again.
    pub(crate) night: String,
    /// Start time in UTC, in RFC 3339 format.
    pub(crate) begun_at: String,
    /// The identity of the build.
    pub(crate) build: String,
    /// The same with its commit or label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shown_build: Option<String>,
    /// A digest of the suite and the broker configs.
    pub(crate) setup: String,
    /// A digest of what each test case runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) setups: BTreeMap<String, String>,
}

impl Stamp {
    pub(super) fn day(&self) -> &str {
        self.begun_at.split('T').next().unwrap_or_default()
    }

    pub(super) fn build_text(&self) -> &str {
        self.shown_build.as_ref().unwrap_or(&self.build)
    }

    fn tests_the_same_as(&self, other: &Self, case: &str) -> bool {
        let setups = self.setups.get(case).zip(other.setups.get(case));
        self.build == other.build && setups.is_none_or(|(own, its)| own == its)
    }
}

/// What one night showed of a finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Observation {
    #[serde(flatten)]
    pub(super) stamp: Stamp,
    pub(super) state: State,
    /// The runs of the test cases that have ever had the finding.
    #[serde(rename = "cells")]
    pub(super) cases: BTreeMap<String, Rate>,
}

impl Observation {
    pub(super) fn is_sighting(&self) -> bool {
        self.cases.values().any(|rate| rate.hits > 0)
    }
}

/// The smallest run that has shown a finding.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Example {
    /// The directory with the evidence, relative to the results directory.
    pub(super) run: PathBuf,
    /// The job's command. `None` for a lane, which is repeated from the plan in `run`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) command: Option<String>,
    pub(super) text: String,
    /// Whether it lacks a lost write, whether its faults or requests are random, and its duration.
    pub(super) size: (bool, bool, u64),
    /// The occurrences in this run.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) fingerprints: BTreeSet<Fingerprint>,
    /// The output of `explain`, which outlasts the run's history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) explanation: Option<String>,
}

impl Example {
    /// Lets the next sighting replace this example.
    pub(super) const fn expire(&mut self) {
        self.size = (true, true, u64::MAX);
    }
}

/// A team's decision that a finding does not fail the night.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Acceptance {
    pub(super) fingerprints: BTreeSet<Fingerprint>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
    pub(super) until: LastDay,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) baseline: Option<BaselineShare>,
}

/// The part of an acceptance that a night has added, because the suite's baseline has the finding too.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct BaselineShare {
    /// The identity of that build.
    pub(super) build: String,
    pub(super) fingerprints: BTreeSet<Fingerprint>,
}

/// A finding of the register.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tracked {
    pub id: String,
    /// The value of `--system`.
    pub(crate) system: String,
    /// The release on which it was last seen.
    pub(super) release: Release,
    pub(crate) name: String,
    /// The names of the findings that were merged into this one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) merged: BTreeSet<String>,
    /// The names that a user has split off.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) separate: BTreeSet<String>,
    /// The build with which it appeared in test cases that then violated safety in every run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) regressed_in: Option<String>,
    pub(crate) class: Class,
    pub(crate) anomalies: BTreeSet<String>,
    /// The occurrences that have failed a night, or left it incomplete.
    pub(super) fingerprints: BTreeSet<Fingerprint>,
    pub(super) example: Example,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) acceptance: Option<Acceptance>,
    /// The acceptance that a known-issues file had when it was last read. It is only for display.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) filed: Option<Acceptance>,
    /// True if a webhook has received it since it appeared or came back, and has not received its fix.
    pub(crate) is_announced: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) follow_up: Option<FollowUp>,
    /// Oldest first.
    pub(super) nights: Vec<Observation>,
}

impl Tracked {
    pub(crate) fn state(&self) -> State {
        self.nights.last().map_or(State::New, |night| night.state)
    }

    /// Returns true unless the finding is accepted or fixed.
    pub(crate) fn is_open(&self) -> bool {
        self.state() < State::Accepted
    }

    /// Returns false for missing evidence and missed expectations, which no attempt can reproduce.
    pub(crate) fn has_anomaly(&self) -> bool {
        self.anomalies.iter().any(|name| ANOMALIES.contains(&name.as_str()))
    }

    pub(crate) fn conclusions(&self) -> Option<Conclusions> {
        self.follow_up.as_ref().map(|it| it.conclusions(&self.release.system, NEXT_NIGHT))
    }

    pub(crate) fn explanation(&self) -> Option<&str> {
        self.example.explanation.as_deref()
    }

    pub(crate) fn set_explanation(&mut self, text: String) {
        self.example.explanation = Some(text);
    }

    /// Starts a follow-up on the build `own`, if that has had the finding. Returns true if it did.
    /// `kept` are the builds before it, oldest first.
    pub(crate) fn begin_follow_up(&mut self, own: Tried, mut kept: Vec<Tried>) -> bool {
        let is_of = |stamp: &Stamp, it: &Tried| {
            stamp.build.split("; ").any(|name| it.build.is_shown_as(name))
        };
        if !self.sightings().any(|stamp| is_of(stamp, &own)) {
            return false;
        }
        // The builds up to an earlier fix would break the order of good and bad ones.
        let fix = self.nights.iter().rposition(|night| night.state == State::Fixed).unwrap_or(0);
        let had_it = |it: &Tried| {
            self.nights[..fix].iter().any(|night| night.is_sighting() && is_of(&night.stamp, it))
        };
        kept.drain(..kept.iter().rposition(had_it).map_or(0, |last| last + 1));
        let accepted = self.acceptances().flat_map(|it| &it.fingerprints).collect::<Vec<_>>();
        let is_accepted = |name: &&String| accepted.iter().any(|it| it.defect == **name);
        let of_run = self.example.fingerprints.iter().map(|it| &it.defect);
        let mut defects: BTreeSet<_> = self
            .merged
            .iter()
            .chain([&self.name])
            .filter(|it| !is_accepted(it))
            .chain(of_run)
            .collect();
        defects.extend(defects.is_empty().then_some(&self.name));
        self.follow_up = Some(FollowUp {
            run: self.example.run.clone(),
            fingerprints: self.example.fingerprints.clone(),
            defects: defects.into_iter().cloned().collect(),
            own,
            earlier: kept,
            problem: (!self.has_anomaly())
                .then(|| "the finding has no anomaly to reproduce".to_owned()),
            ..FollowUp::default()
        });
        true
    }

    /// Discards what is known of earlier occurrences, if those were fixed or accepted. Call this when
    /// an open one is about to be recorded.
    pub(super) fn start_over_if_settled(&mut self) {
        if !self.is_open() || self.follow_up.as_ref().is_some_and(|it| it.has_accepted) {
            self.start_over();
        }
    }

    /// Discards its follow-up, and lets the next sighting replace its example.
    pub(crate) fn start_over(&mut self) {
        self.follow_up = None;
        self.example.expire();
    }

    pub(crate) fn is_seen_in(&self, night: &str) -> bool {
        self.sightings().any(|it| it.night == night)
    }

    /// Returns the state that `night` gave the finding, if it observed it.
    pub(crate) fn state_in(&self, night: &str) -> Option<State> {
        self.nights.iter().rfind(|it| it.stamp.night == night).map(|it| it.state)
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.name == name || self.merged.contains(name)
    }

    /// Returns true if `violation` is an occurrence of the finding.
    pub(crate) fn includes(&self, violation: &Finding) -> bool {
        names_of(violation).iter().any(|name| self.has_name(name))
    }

    /// Returns true if a night may merge the defect `name` into the finding.
    pub(super) fn may_include(&self, name: &str) -> bool {
        self.is_open() && self.acceptances().next().is_none() && !self.separate.contains(name)
    }

    /// Returns the smallest run that has shown the finding, relative to the results directory.
    pub fn run(&self) -> &Path {
        &self.example.run
    }

    pub(super) fn sightings(&self) -> impl DoubleEndedIterator<Item = &Stamp> {
        self.nights.iter().filter(|night| night.is_sighting()).map(|night| &night.stamp)
    }

    pub(super) fn acceptances(&self) -> impl Iterator<Item = &Acceptance> {
        self.filed.iter().chain(&self.acceptance)
    }

    /// Returns true if a night has had the finding with the build and the `case` of `stamp`.
    fn was_seen_with(&self, stamp: &Stamp, case: &str) -> bool {
        self.sightings().any(|it| it.tests_the_same_as(stamp, case))
    }

    /// Returns true if an accepted night had the finding in `case`, on `build` if that is given.
    pub(super) fn was_accepted_in(&self, case: &str, build: Option<&str>) -> bool {
        self.nights.iter().any(|night| {
            night.state == State::Accepted
                && night.cases.get(case).is_some_and(|rate| rate.hits > 0)
                && build.is_none_or(|it| it == night.stamp.build)
        })
    }

    /// Returns, by test case, the rate on the builds that had the defect and the runs that have passed
    /// since on other builds.
    pub(super) fn evidence(&self) -> BTreeMap<&str, (Rate, u32)> {
        let last = self.nights.iter().rposition(Observation::is_sighting).unwrap_or(0);
        let mut cases: BTreeMap<&str, (Rate, u32)> = BTreeMap::new();
        for (position, night) in self.nights.iter().enumerate() {
            for (case, rate) in &night.cases {
                let (own, passed) = cases.entry(case).or_default();
                if position <= last || self.was_seen_with(&night.stamp, case) {
                    *own += *rate;
                } else {
                    *passed += rate.runs;
                }
            }
        }
        cases
    }

    /// Returns true if the runs since the last sighting, with `extra` runs of one test case, rule
    /// it out.
    fn is_ruled_out(&self, extra: Option<(&str, u32)>) -> bool {
        let probabilities = self.evidence().into_iter().map(|(case, (rate, passed))| {
            rate.miss_probability(passed + extra.filter(|it| it.0 == case).map_or(0, |it| it.1))
        });
        is_within(probabilities.product(), FIXED_RISK)
    }

    /// Returns true if more than `passed` runs of `case` tonight could show that it is fixed.
    pub(super) fn needs_runs(&self, tonight: &Stamp, case: &str, passed: u32) -> bool {
        self.state() != State::Fixed
            && self.evidence().contains_key(case)
            && !self.was_seen_with(tonight, case)
            && !self.is_ruled_out(Some((case, passed)))
    }

    /// Records a night. `is_open` says that a run had the finding, and that nothing accepted it.
    pub(super) fn observe(&mut self, stamp: &Stamp, cases: BTreeMap<String, Rate>, is_open: bool) {
        let mut night = Observation { stamp: stamp.clone(), state: State::New, cases };
        night.stamp.setups.retain(|case, _| night.cases.contains_key(case));
        let is_seen = night.is_sighting();
        let replaced = self
            .nights
            .pop_if(|it| it.stamp.night == stamp.night && (is_seen || !it.is_sighting()));
        let is_stale =
            |it: &Observation| it.stamp.night == stamp.night || it.stamp.begun_at > stamp.begun_at;
        let before = self.nights.last().map(|it| it.state);
        let is_news = is_seen || (before != Some(State::Fixed) && !night.cases.is_empty());
        if !is_news || self.nights.last().is_some_and(is_stale) {
            self.nights.extend(replaced);
            return;
        }
        let has_expired =
            self.acceptances().map(|it| it.until).max().is_some_and(|it| it.is_before(stamp.day()));
        night.state = match before {
            _ if is_seen && !is_open => State::Accepted,
            None => State::New,
            Some(State::Fixed | State::Accepted) if is_seen => State::Back,
            Some(State::Accepted) if !has_expired => State::Accepted,
            Some(_) => State::Ongoing,
        };
        let is_repeated = replaced.is_some_and(|it| it.state == night.state);
        self.is_announced &= is_repeated || night.state > State::Back;
        self.nights.push(night);
        if !is_seen && self.is_ruled_out(None) {
            self.acceptance = None;
            self.set_state(State::Fixed);
        }
    }

    pub(super) fn set_state(&mut self, state: State) {
        if let Some(night) = self.nights.last_mut() {
            night.state = state;
        }
    }

    /// Makes `other` a part of this finding. Each keeps the scope of its own acceptance.
    pub(super) fn absorb(&mut self, other: Self) {
        let states = [&self.nights, &other.nights].map(|it| Some(it.last()?.state));
        let state = states.into_iter().flatten().min().unwrap_or(State::New);
        self.separate.extend(other.separate);
        self.filed = self.filed.take().or(other.filed);
        self.merged.extend(other.merged.into_iter().chain([other.name]));
        self.class = self.class.min(other.class);
        self.anomalies.extend(other.anomalies);
        self.fingerprints.extend(other.fingerprints);
        if other.example.size < self.example.size {
            self.example = other.example;
        }
        self.acceptance = match (self.acceptance.take(), other.acceptance) {
            (Some(mut own), Some(its)) => {
                own.fingerprints.extend(its.fingerprints);
                if let Some(share) = its.baseline {
                    own.baseline
                        .get_or_insert_with(|| share.clone())
                        .fingerprints
                        .extend(share.fingerprints);
                }
                Some(Acceptance { until: own.until.min(its.until), ..own })
            }
            (own, its) => own.or(its),
        };
        for night in other.nights {
            match self.nights.iter_mut().find(|it| it.stamp.night == night.stamp.night) {
                Some(own) => {
                    // A run may have had both, so the sum could exceed the number of runs.
                    for (case, rate) in night.cases {
                        let sum = own.cases.entry(case).or_default();
                        *sum =
                            Rate { hits: sum.hits.max(rate.hits), runs: sum.runs.max(rate.runs) };
                    }
                }
                None => self.nights.push(night),
            }
        }
        self.nights.sort_by(|a, b| a.stamp.begun_at.cmp(&b.stamp.begun_at));
        self.set_state(state);
    }
}
