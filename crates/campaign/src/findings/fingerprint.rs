//! Decides which later occurrences an accepted finding covers. The less is known about its cause,
//! the fewer it covers:
//!
//! | finding | covers |
//! |---|---|
//! | a crash id, or a cause or a lane's context that [names a mechanism](names_mechanism) | that defect |
//! | a lost write without a cause | the same scenario, or the same test case and seed; with a lane's context, the same test case |
//! | another violation of safety without a cause, on the partition of a defect | that anomaly on a partition of that defect, in the same test case |
//! | another failed lane that does not violate safety, or a check of conformance | that defect |
//! | another liveness anomaly, or missing evidence | that anomaly and check, in a run with all the same kinds of fault and the same first root exception |
//! | anything else | that defect in the same test case, also with [a more or less specific cause](is_same_defect) |
//!
//! A finding without a cause covers none with a cause. In a scenario without load, a violation of safety that
//! names no mechanism covers only [the same records](Harm). Whatever a defect has reached needs no fingerprint, because it is
//! [excused](diagnosis::excused) with that defect.
//!
//! A test case is the same only with the same broker configs.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use checkers::Class;
use checkers::counted;
use diagnosis::{Cause, DefectId, Identified};
use serde::{Deserialize, Serialize};

use crate::known::{Accepted, Issue, is_same_defect, names_mechanism};
use crate::result::{Assessment, Finding, Harm, LOST_WRITE, Outcome};

/// A finished run of a night.
pub(crate) struct Run<'a> {
    pub(crate) case: &'a str,
    /// A digest of the night's `--system-config` values, which is empty if it has none.
    pub(crate) configs: &'a str,
    /// `None` for a scenario, whose steps do not depend on the seed.
    pub(crate) seed: Option<u64>,
    pub(crate) outcome: Outcome,
    pub(crate) assessment: &'a Assessment,
    /// The job's directory.
    pub(crate) dir: PathBuf,
    pub(crate) command: &'a str,
    pub(crate) took_ms: u64,
    /// True if the test case passed on the previous build or configs.
    pub(crate) passed_before: bool,
    /// True if it has also violated safety in every run since.
    pub(crate) has_regressed: bool,
    /// The ID of the finding whose follow-up has made the run.
    pub(crate) attempt_of: Option<&'a str>,
}

/// A kind of occurrence. A restriction that is `None` does not apply.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    pub(super) defect: String,
    /// The anomaly and its check. `None` for any finding that leads the defect.
    #[serde(skip_serializing_if = "Option::is_none")]
    label: Option<String>,
    /// The signature of a known issue that covers these occurrences, if one can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) signature: Option<DefectId>,
    /// The anomaly to which that issue must be restricted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) anomaly: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    faults: Option<BTreeSet<String>>,
    /// Applies together with `faults`, and then `None` stands for a run without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    exception: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "cell")]
    pub(super) case: Option<String>,
    /// Applies together with `case`.
    #[serde(skip_serializing_if = "Option::is_none")]
    configs: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    harm: Option<Harm>,
}

impl Fingerprint {
    /// Returns what an acceptance of `finding` of `run` covers, or `None` if a defect has reached it.
    pub(super) fn of(finding: &Finding, run: &Run<'_>) -> Option<Self> {
        let any = Self::of_any_records(finding, run);
        let harm = finding.required_harm().filter(|_| any.case.is_some());
        finding.reached_by.is_none().then_some(Self { harm, ..any })
    }

    /// Adds the fingerprint to `all`, which keeps one for those that differ only in their records.
    pub(super) fn add_to(mut self, all: &mut BTreeSet<Self>) {
        let scope = self.clone().without_harm();
        let is_same = |it: &&Self| it.harm.is_some() && (*it).clone().without_harm() == scope;
        if let Some(same) = all.iter().find(is_same).filter(|_| self.harm.is_some()).cloned() {
            all.remove(&same);
            self.harm = self.harm.zip(same.harm).map(|(own, its)| own.with(&its));
        }
        all.insert(self);
    }

    pub(super) fn without_harm(self) -> Self {
        Self { harm: None, ..self }
    }

    fn in_case(self, run: &Run<'_>) -> Self {
        Self { case: Some(run.case.into()), configs: Some(run.configs.into()), ..self }
    }

    fn of_any_records(finding: &Finding, run: &Run<'_>) -> Self {
        let in_case = |it: Self| it.in_case(run);
        let by_name = Self { defect: finding.own_name(), ..Self::default() };
        if let Some(cause) = finding.diagnosis() {
            let own = Self { signature: Some(cause.clone()), ..by_name };
            return if names_mechanism(cause) { own } else { in_case(own) };
        }
        let (label, check) = (Some(finding.label()), finding.check.as_deref());
        let signature = finding.signature.as_ref().map(|it| it.id.clone());
        let by_check =
            Self { signature, anomaly: Some(finding.anomaly.clone()), ..by_name.clone() };
        match finding.class {
            _ if finding.has_mechanism() => by_check,
            _ if finding.is_dependent() => {
                in_case(Self { defect: finding.defect(), label, ..by_name })
            }
            // A lane's signature is `lane.RULE`, and then its context if it has one.
            _ if finding.anomaly == LOST_WRITE => {
                if finding.is_of_lane() && check.is_some_and(|it| it.split('.').count() > 2) {
                    in_case(Self { label, ..by_check })
                } else {
                    in_case(Self { label, seed: run.seed, ..by_name })
                }
            }
            Class::Safety if finding.is_of_lane() => in_case(by_check),
            _ if finding.is_of_lane() => by_check,
            class if class == Class::Liveness || finding.is_gap() => Self {
                defect: finding.defect(),
                label,
                faults: Some(run.assessment.fault_kinds.clone()),
                exception: run.assessment.root_exception.clone(),
                ..by_name
            },
            Class::Conformance if check.is_some() => by_check,
            _ => in_case(by_name),
        }
    }

    /// Returns the defect, if that was diagnosed.
    pub(super) fn cause(&self) -> Option<&DefectId> {
        self.signature.as_ref().filter(|it| **it == self.defect)
    }

    /// Returns true if accepting this fingerprint accepts `finding` of `run`.
    pub(super) fn covers(&self, finding: &Finding, run: &Run<'_>) -> bool {
        let Assessment { fault_kinds, root_exception, .. } = run.assessment;
        let is_same = match &self.label {
            // The label of a lane's mechanism is one of its names.
            None if finding.has_mechanism() && self.defect == finding.label() => true,
            None => {
                is_same_defect(&self.defect, &finding.own_name())
                    && (finding.is_diagnosed() || finding.anomaly != LOST_WRITE)
            }
            Some(label) => {
                *label == finding.label()
                    && finding.diagnosis().is_none()
                    && names_of(finding).iter().any(|it| is_same_defect(it, &self.defect))
            }
        };
        let has_harm = |own: &Harm| finding.required_harm().is_none_or(|it| own.includes(&it));
        let has_faults = |own: &BTreeSet<String>| {
            // The empty set is a subset of all, but says nothing about runs with faults.
            own.is_subset(fault_kinds)
                && own.is_empty() == fault_kinds.is_empty()
                && self.exception == *root_exception
        };
        is_same
            && self.faults.as_ref().is_none_or(has_faults)
            && self.case.as_ref().is_none_or(|it| it == run.case)
            && self.configs.as_ref().is_none_or(|it| it == run.configs)
            && self.seed.is_none_or(|it| Some(it) == run.seed)
            && self.harm.as_ref().is_none_or(has_harm)
    }

    /// Restricts `issue`, which is an accepted finding, to this fingerprint.
    pub(super) fn restrict(&self, issue: &Issue) -> Issue {
        let Self {
            defect,
            label,
            signature,
            anomaly,
            faults,
            exception,
            case,
            configs,
            seed,
            harm,
        } = self.clone();
        let signature = signature.filter(DefectId::is_specific).unwrap_or_default();
        let accepted = issue.accepted.clone().map(|finding| Accepted {
            defect: Some(defect).filter(|it| signature != *it),
            label,
            test_case: case,
            configs: configs.filter(|it| !it.is_empty()),
            seed: seed.map(|it| it.to_string()),
            faults,
            exception,
            harm,
            ..finding
        });
        Issue { signature, anomaly, accepted, ..issue.clone() }
    }

    /// Returns what `issue` covers, if it is an accepted finding.
    pub(super) fn of_issue(issue: &Issue) -> Option<Self> {
        let Accepted { defect, label, test_case, configs, seed, faults, exception, harm, .. } =
            issue.accepted.clone()?;
        Some(Self {
            defect: defect.unwrap_or_else(|| issue.signature.to_string()),
            label,
            signature: Some(issue.signature.clone()).filter(|it| !it.is_empty()),
            anomaly: issue.anomaly.clone(),
            faults,
            exception,
            configs: test_case.is_some().then(|| configs.unwrap_or_default()),
            case: test_case,
            seed: seed.map(|it| it.parse()).transpose().ok()?,
            harm,
        })
    }
}

/// Iterates over `all`, without the causes that another one refines in the same test case. The
/// specific cause covers the general one, which would also cover every other defect of its kind.
pub(super) fn most_specific(all: &BTreeSet<Fingerprint>) -> impl Iterator<Item = &Fingerprint> {
    let cause = |it: &Fingerprint| it.cause().and_then(DefectId::cause);
    all.iter().filter(move |general| {
        !all.iter().any(|it| {
            (&it.case, &it.configs) == (&general.case, &general.configs)
                && it.harm.as_ref().zip(general.harm.as_ref()).is_none_or(|(a, b)| a.includes(b))
                && is_same_defect(&it.defect, &general.defect)
                && cause(it).zip(cause(general)).is_some_and(|(a, b)| a != b && a.is_within(b))
        })
    })
}

/// Returns the names under which a register may have `finding`, the closest first.
pub(super) fn names_of(finding: &Finding) -> Vec<String> {
    [own_names(finding), vec![finding.defect()]].concat()
}

/// Like [`names_of`], without a defect that only lists `finding`. They include its label, because a
/// register never renames a finding.
pub(super) fn own_names(finding: &Finding) -> Vec<String> {
    let is_own = finding.symptom_of.is_none() || finding.is_companion();
    let lead = finding.reached_by.clone().or_else(|| (!is_own).then(|| finding.defect()));
    let has_label = finding.is_of_lane() || finding.cause_or_crash().is_none();
    lead.into_iter().chain(has_label.then(|| finding.label())).chain([finding.own_name()]).collect()
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.label {
            None => write!(f, "{} and its effects", self.defect)?,
            Some(label) if label.starts_with(self.defect.trim_end_matches(')')) => {
                f.write_str(label)?;
            }
            Some(label) => write!(f, "{label} together with {}", self.defect)?,
        }
        let general = self.cause().and_then(DefectId::cause).filter(|it| !names_mechanism(it.id()));
        let is_below = |it: &&Cause| general.is_some_and(|own| **it != own && it.is_within(own));
        let specific = Cause::ALL.iter().filter(is_below).count() as u64;
        if specific > 0 {
            write!(f, ", including {}", counted(specific, "more specific cause"))?;
        }
        match &self.harm {
            Some(harm) if *harm == Harm::default() => {
                f.write_str(", as long as no record is harmed")?;
            }
            Some(harm) => write!(f, ", at most{harm}")?,
            None => {}
        }
        match self.faults.clone().map(Vec::from_iter) {
            Some(faults) if faults.is_empty() => f.write_str(", in runs without faults")?,
            Some(faults) => write!(f, ", in runs with {}", faults.join(" and "))?,
            None => {}
        }
        self.exception.iter().try_for_each(|id| write!(f, ", after {id}"))?;
        self.case.iter().try_for_each(|case| write!(f, ", only in the test case `{case}`"))?;
        if self.configs.as_ref().is_some_and(|it| !it.is_empty()) {
            f.write_str(" with the same --system-config")?;
        }
        self.seed.iter().try_for_each(|seed| write!(f, " with seed {seed}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::result::fixtures::caused_by;

    #[test]
    fn description_says_that_more_specific_causes_are_covered() {
        for (cause, is_general) in
            [("isr.member-lacked-records", true), ("isr.spoofed-fetch", false)]
        {
            let stored = json!({"defect": cause, "signature": cause});
            let text = from_value::<Fingerprint>(stored).unwrap().to_string();
            assert_eq!(text.contains("more specific causes"), is_general, "{text}");
        }
    }

    #[test]
    fn finding_that_was_stored_under_the_signature_of_a_lane_keeps_its_name_and_acceptance() {
        const ALIAS: &str = "lane.deleted-early.tiered-again";
        let name = format!("lost-write ({ALIAS})");
        let stored = json!({"defect": name, "signature": ALIAS, "anomaly": "lost-write"});
        let stored: Fingerprint = from_value(stored).unwrap();
        for (signature, expected) in [(ALIAS, true), ("lane.deleted-early.tiered", false)] {
            let assessment =
                &caused_by(signature, &[&format!("lost-write/{signature}")]).assessment;
            let run = Run {
                case: "a",
                configs: "",
                seed: None,
                outcome: Outcome::Failed,
                assessment,
                dir: PathBuf::new(),
                command: "",
                took_ms: 0,
                passed_before: false,
                has_regressed: false,
                attempt_of: None,
            };
            let finding = &assessment.findings[0];
            assert_eq!(stored.covers(finding, &run), expected);
            assert_eq!(names_of(finding)[0] == name, expected);
        }
    }
}
