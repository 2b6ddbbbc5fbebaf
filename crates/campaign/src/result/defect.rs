//! The defect to which a finding belongs. `checkers` names defects and attributes their symptoms.

use checkers::Class;
use checkers::internal::diagnosis::Identified;

use super::finding::Finding;

pub(crate) const LOST_WRITE: &str = "lost-write";

impl Finding {
    /// Returns the name of the defect under which the finding is listed.
    pub(crate) fn defect(&self) -> String {
        self.symptom_of.clone().unwrap_or_else(|| self.own_name())
    }

    /// Returns its [name](Identified::name), as ledgers and other findings store it.
    pub(crate) fn own_name(&self) -> String {
        self.name().into()
    }

    /// Returns true if the finding is listed with a defect that is not known to have reached it, and
    /// can occur without that. A failure to recover has no meaning of its own.
    pub(crate) fn is_companion(&self) -> bool {
        let is_recovery = self.is_gap() || (self.class == Class::Liveness && !self.is_of_lane());
        self.symptom_of.is_some() && self.reached_by.is_none() && !is_recovery
    }

    /// Returns true if one of `leads` has reached the finding, or is the crash or blocked thread that
    /// it failed to recover from.
    pub(crate) fn follows_from(&self, leads: &[Self]) -> bool {
        leads.iter().filter(|it| it.reached_by.is_none()).any(|lead| {
            let is_break = self.class == Class::Liveness && lead.breaks_cluster();
            let name = Some(lead.own_name());
            self.reached_by == name || (is_break && self.symptom_of == name)
        })
    }

    /// Makes the finding lead a defect of its own.
    pub(crate) fn detached(self) -> Self {
        Self { symptom_of: None, reached_by: None, ..self }
    }
}
