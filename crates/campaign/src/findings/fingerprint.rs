//! Decides which later occurrences an accepted finding covers. The less is known about its cause,
//! the fewer it covers:
//!
//! | finding | covers |
//! |---|---|
//! | a crash id, or a cause that [names a mechanism](names_mechanism) | that cause |
//! | any other cause | that cause in the same cell |
//! | a symptom of a cause | that anomaly and check, as a symptom wherever the cause is covered |
//! | a lane's lost write without a context, or a safety anomaly outside of lanes | the same scenario, or the same cell and seed |
//! | a lane's other safety anomaly, unless its context names a mechanism | that anomaly and signature in the same cell |
//! | another failed lane, or a check of conformance | that anomaly and signature |
//! | another liveness anomaly, or missing evidence | that anomaly and check, in a run with all the same kinds of fault and the same first root exception |
//! | anything else | that anomaly in the same cell |
//!
//! A cell is the same only with the same broker configs.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use checkers::Class;
use serde::{Deserialize, Serialize};

use crate::known::names_mechanism;
use crate::result::{Assessment, Finding, LOST_WRITE, Outcome};

/// A finished run of a night.
pub(crate) struct Run<'a> {
    pub(crate) cell: &'a str,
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
    /// True if the cell passed on the previous build or configs.
    pub(crate) passed_before: bool,
    /// True if it has also violated safety in every run since.
    pub(crate) has_regressed: bool,
}

/// A kind of occurrence. A restriction that is `None` does not apply.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Fingerprint {
    pub(super) defect: String,
    /// The anomaly and its check. `None` for any anomaly that has the defect as its cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    label: Option<String>,
    /// The signature of a known issue that covers these occurrences, if one can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) signature: Option<String>,
    /// The anomaly to which that issue must be restricted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) anomaly: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    faults: Option<BTreeSet<String>>,
    /// Applies together with `faults`, and then `None` stands for a run without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    exception: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cell: Option<String>,
    /// Applies together with `cell`. Earlier releases did not store it.
    #[serde(skip_serializing_if = "Option::is_none")]
    configs: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seed: Option<u64>,
}

impl Fingerprint {
    pub(super) fn of(finding: &Finding, run: &Run<'_>) -> Self {
        let defect = finding.defect();
        let in_cell = |it: Self| Self {
            cell: Some(run.cell.into()),
            configs: Some(run.configs.into()),
            ..it
        };
        let of_cause = |it: Self| if names_mechanism(&it.defect) { it } else { in_cell(it) };
        if let Some(cause) = finding.diagnosis() {
            return of_cause(Self { defect, signature: Some(cause.to_owned()), ..Self::default() });
        }
        let has_cause = run.assessment.violations().any(|it| it.diagnosis() == Some(&defect));
        let general = Self { defect, label: Some(finding.label()), ..Self::default() };
        let signature = finding.signature.as_ref().map(|it| it.id.clone());
        let by_check =
            Self { signature, anomaly: Some(finding.anomaly.clone()), ..general.clone() };
        // A lane's signature is `lane.RULE`, and then its context if it has one.
        let with_context = finding.check.as_deref().filter(|it| it.split('.').count() > 2);
        match finding.class {
            _ if has_cause => of_cause(general),
            Class::Safety if finding.is_of_lane() => match with_context {
                Some(signature) if names_mechanism(signature) => by_check,
                None if finding.anomaly == LOST_WRITE => {
                    in_cell(Self { seed: run.seed, ..general })
                }
                _ => in_cell(by_check),
            },
            _ if finding.is_of_lane() => by_check,
            Class::Safety if !finding.is_gap() => in_cell(Self { seed: run.seed, ..general }),
            Class::Conformance if finding.check.is_some() && !finding.is_gap() => by_check,
            class if class == Class::Liveness || finding.is_gap() => {
                let Assessment { fault_kinds, root_exception, .. } = run.assessment;
                Self {
                    faults: Some(fault_kinds.clone()),
                    exception: root_exception.clone(),
                    ..general
                }
            }
            _ => in_cell(general),
        }
    }

    /// Returns true if accepting this fingerprint accepts `other`.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let has_faults = match (&self.faults, &other.faults) {
            // The empty set is a subset of all, but says nothing about runs with faults.
            (Some(own), Some(its)) if !own.is_empty() => own.is_subset(its),
            (own, its) => own == its,
        };
        has_faults
            && self.exception == other.exception
            && (&self.defect, &self.label, &self.anomaly)
                == (&other.defect, &other.label, &other.anomaly)
            && (self.cell.is_none() || self.cell == other.cell)
            && (self.configs.is_none() || self.configs == other.configs)
            && self.seed == other.seed
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.label {
            None => write!(f, "any anomaly with the cause {}", self.defect)?,
            Some(label) if label.starts_with(&self.defect) => f.write_str(label)?,
            Some(label) => write!(f, "{label} together with {}", self.defect)?,
        }
        match self.faults.clone().map(Vec::from_iter) {
            Some(faults) if faults.is_empty() => f.write_str(", in runs without faults")?,
            Some(faults) => write!(f, ", in runs with {}", faults.join(" and "))?,
            None => {}
        }
        self.exception.iter().try_for_each(|id| write!(f, ", after {id}"))?;
        self.cell.iter().try_for_each(|cell| write!(f, ", only in `{cell}`"))?;
        if self.configs.as_ref().is_some_and(|it| !it.is_empty()) {
            f.write_str(" with the same --system-config")?;
        }
        self.seed.iter().try_for_each(|seed| write!(f, " with seed {seed}"))
    }
}
