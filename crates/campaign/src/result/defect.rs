//! The defect to which a finding belongs. `checkers` names defects and attributes their symptoms.

use checkers::Class;
use diagnosis::{Attributed, DefectId, Identified};

use super::finding::Finding;
use super::harm::{Harm, LOST_WRITE};

impl Finding {
    /// Returns the name of the defect under which the finding is listed.
    pub(crate) fn defect(&self) -> String {
        self.symptom_of.clone().unwrap_or_else(|| self.own_name())
    }

    /// Returns its [name](Identified::name), as ledgers and other findings store it.
    pub(crate) fn own_name(&self) -> String {
        self.name().into()
    }

    /// Returns true if it has a cause or a crash, or a lane's context that stands for a cause.
    pub(crate) fn is_diagnosed(&self) -> bool {
        self.diagnosis().is_some() || self.has_mechanism()
    }

    /// Returns the harm that another run must have had to excuse it. Samples decide on which partitions a
    /// cause is seen without harming a record, so those places do not count.
    pub(crate) fn required_harm(&self) -> Option<Harm> {
        let is_placed =
            |it: &Harm| self.violates_safety() && (it.records > 0 || !self.is_diagnosed());
        self.harm.clone().map(|it| if is_placed(&it) { it } else { Harm::default() })
    }

    pub(crate) fn has_mechanism(&self) -> bool {
        self.ids().any(DefectId::is_lane_mechanism)
    }

    /// Returns true if the finding is listed with a defect that is not known to have reached it.
    fn is_only_listed(&self) -> bool {
        self.symptom_of.is_some() && self.reached_by.is_none()
    }

    /// Returns true for a violation of safety that nothing identifies but a defect on its partition.
    pub(crate) fn is_dependent(&self) -> bool {
        self.is_only_listed()
            && self.violates_safety()
            && !self.is_diagnosed()
            && self.anomaly != LOST_WRITE
    }

    /// Returns true if the finding is only listed with a defect, and can occur without that. A failure
    /// to recover has no meaning of its own.
    pub(crate) fn is_companion(&self) -> bool {
        let is_recovery = self.is_gap() || (self.class == Class::Liveness && !self.is_of_lane());
        self.is_only_listed() && !is_recovery && !self.is_dependent()
    }

    /// Makes the finding lead a defect of its own.
    pub(crate) fn detached(self) -> Self {
        Self { symptom_of: None, reached_by: None, ..self }
    }
}

impl Attributed for Finding {
    fn class(&self) -> Class {
        self.class
    }

    fn symptom_of(&self) -> Option<&str> {
        self.symptom_of.as_deref()
    }

    fn reached_by(&self) -> Option<&str> {
        self.reached_by.as_deref()
    }
}
