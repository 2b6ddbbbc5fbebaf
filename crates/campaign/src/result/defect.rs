//! The defect to which a finding belongs. `checkers` names defects and attributes their symptoms.

use checkers::Class;
use checkers::internal::diagnosis::{DefectId, breaks_cluster, defect_name};

use super::finding::Finding;

pub(crate) const LOST_WRITE: &str = "lost-write";

impl Finding {
    /// Returns the name of the defect under which the finding is listed.
    pub(crate) fn defect(&self) -> String {
        self.symptom_of.clone().unwrap_or_else(|| self.own_name())
    }

    /// Returns the name of a defect that this finding leads.
    pub(crate) fn own_name(&self) -> String {
        defect_name(&self.anomaly, self.check.as_deref(), self.cause())
    }

    /// Returns the cause or the crash id, unless it only names a symptom.
    pub(crate) fn diagnosis(&self) -> Option<&str> {
        self.cause().filter(|id| DefectId::parse(id).is_specific())
    }

    /// Iterates over the IDs by which a known issue or a target can refer to the finding.
    pub(crate) fn ids(&self) -> impl Iterator<Item = DefectId<'_>> {
        let signature = self.signature.iter().map(|it| &it.id);
        signature.chain(&self.check).map(|it| DefectId::parse(it))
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
            let is_break =
                self.class == Class::Liveness && breaks_cluster(&lead.anomaly, lead.cause());
            let name = Some(lead.own_name());
            self.reached_by == name || (is_break && self.symptom_of == name)
        })
    }

    /// Makes the finding lead a defect of its own.
    pub(crate) fn detached(self) -> Self {
        Self { symptom_of: None, reached_by: None, ..self }
    }
}
