//! What an attempt must show to count as a reproduction, for `replay`, `shrink`, `bisect` and
//! `track-record`.

use std::fmt;

use diagnosis::causes::{Outage, Replay};
use diagnosis::{Cause, DefectId, Diagnosis, Identified};

use super::finding::Finding;

/// The findings that count as a reproduction. An empty list does not restrict them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// Empty if the target is an outage.
    pub anomalies: Vec<String>,
    /// The IDs of causes or checks, or the names of defects.
    pub defects: Vec<DefectId>,
}

/// Returns false if `diagnosis` names only a symptom. A rerun records more evidence than an imported
/// history, so it may find the actual cause.
fn is_explained(diagnosis: &Diagnosis) -> bool {
    !diagnosis.is(Cause::LogTruncated) && DefectId::of_diagnosis(diagnosis).is_specific()
}

impl Target {
    pub fn of_anomalies(anomalies: Vec<String>) -> Self {
        Self { anomalies, defects: Vec::new() }
    }

    pub(crate) fn is_shown_by(&self, finding: &Finding) -> bool {
        // The name of a defect without a cause stands only for findings without one.
        let name = finding.name();
        let is_named = |defect: &DefectId| {
            finding.ids().chain([&name]).any(|it| defect.reproduces(it))
                || (finding.diagnosis().is_none() && *defect == finding.label())
        };
        (self.defects.is_empty() || self.defects.iter().any(is_named))
            && (self.anomalies.is_empty() || self.anomalies.contains(&finding.anomaly))
    }

    /// Returns true if a run's `findings` show the target. Samples can miss the event on one partition,
    /// so an anomaly without a diagnosis also counts if another finding has the cause.
    pub(crate) fn is_shown_in(&self, findings: &[Finding]) -> bool {
        let has = |part: Self, is_wanted: fn(&Finding) -> bool| {
            findings.iter().any(|it| is_wanted(it) && part.is_shown_by(it))
        };
        let cause = Self { anomalies: Vec::new(), defects: self.defects.clone() };
        has(self.clone(), |_| true)
            || (has(Self::of_anomalies(self.anomalies.clone()), |it| it.diagnosis().is_none())
                && has(cause, |it| it.diagnosis().is_some()))
    }

    /// Returns the unhealthy state that a run must show, if the target is not an anomaly.
    pub fn outage(&self) -> Option<Outage> {
        let DefectId::Cause(cause) = self.defects.first()? else { return None };
        match cause.spec().replay {
            Replay::Outage(outage) if self.anomalies.is_empty() => Some(outage),
            _ => None,
        }
    }

    /// Returns the first diagnosis that accounts for one of the anomalies.
    pub fn diagnosis<'a>(&self, diagnoses: &'a [Diagnosis]) -> Option<&'a Diagnosis> {
        diagnoses.iter().find(|diagnosis| self.anomalies.contains(&diagnosis.anomaly))
    }

    /// Returns the distinct causes that explain the anomalies. One defect can have several.
    pub fn causes(&self, diagnoses: &[Diagnosis]) -> Vec<DefectId> {
        let mut causes = Vec::new();
        for it in diagnoses.iter().filter(|it| self.anomalies.contains(&it.anomaly)) {
            let cause = DefectId::of_diagnosis(it);
            if is_explained(it) && !causes.contains(&cause) {
                causes.push(cause);
            }
        }
        causes
    }

    /// Replaces a cause that is not among the `observed` ones. Another cause of its family, or the same
    /// check of a lane, also counts as a reproduction.
    #[must_use]
    pub fn as_observed(&self, observed: &[DefectId]) -> Self {
        let own = self.defects.iter().filter_map(|it| {
            if it.cause().is_none() || observed.contains(it) { Some(it) } else { observed.first() }
        });
        Self { anomalies: self.anomalies.clone(), defects: own.cloned().collect() }
    }

    /// Narrows the target to the anomaly of `diagnosis`, and to its cause if that is known.
    #[must_use]
    pub fn narrowed(&self, diagnosis: Option<&Diagnosis>) -> Self {
        let anomaly = diagnosis.map(|it| &it.anomaly).filter(|it| self.anomalies.contains(it));
        let explained = diagnosis.filter(|diagnosis| is_explained(diagnosis));
        Self {
            anomalies: anomaly.or(self.anomalies.first()).into_iter().cloned().collect(),
            defects: explained.into_iter().map(DefectId::of_diagnosis).collect(),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match [self.anomalies.join(" or "), self.defects.join(" or ")] {
            [anomalies, defects] if anomalies.is_empty() && defects.is_empty() => {
                f.write_str("a violation")
            }
            [one, other] if one.is_empty() || other.is_empty() => write!(f, "{one}{other}"),
            [anomalies, defects] => write!(f, "{anomalies} ({defects})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::fixtures::signed;

    #[test]
    fn same_anomaly_is_a_reproduction_only_with_a_cause_of_the_same_family() {
        for (defect, name, cause, expected) in [
            ("acks-1.isolated-leader", "lost-write", Some("acks-1.failover-race"), true),
            ("acks-1.isolated-leader", "lost-write", Some("unclean-election"), false),
            ("acks-1.isolated-leader", "lost-write", None, false),
            ("acks-1.isolated-leader", "duplicate", Some("acks-1.isolated-leader"), false),
            ("lost-write", "lost-write", Some("unclean-election"), false),
            ("lost-write", "lost-write", None, true),
            ("lost-write (lane.lost-record)", "lost-write/lane.lost-record.moved", None, true),
            (
                "lost-write (lane.lost-record.moved)",
                "lost-write/lane.lost-record.moved",
                None,
                true,
            ),
            ("lane.lost-record.moved", "lost-write/lane.lost-record", None, true),
        ] {
            let target = Target {
                anomalies: vec!["lost-write".into()],
                defects: vec![DefectId::parse(defect)],
            };
            assert_eq!(target.is_shown_by(&signed(name, cause)), expected, "{defect}, {cause:?}");
        }
    }

    #[test]
    fn only_a_cause_that_the_attempts_had_is_kept() {
        let ids = |text: &str| text.split_whitespace().map(DefectId::parse).collect::<Vec<_>>();
        for (recorded, observed, expected) in [
            ("log.record-skipped", "isr.member-lost-records", "isr.member-lost-records"),
            (
                "log.record-skipped",
                "isr.member-lost-records log.record-skipped",
                "log.record-skipped",
            ),
            ("log.record-skipped", "", ""),
            ("lane.lost-record", "isr.member-lost-records", "lane.lost-record"),
        ] {
            let target = Target { defects: ids(recorded), ..Target::default() };
            assert_eq!(target.as_observed(&ids(observed)).defects, ids(expected));
        }
    }

    #[test]
    fn undiagnosed_anomaly_reproduces_only_beside_the_cause() {
        let (cause, other) = (Some("election.outside-isr"), Some("disk.unsynced-data-lost"));
        let defects = cause.into_iter().map(DefectId::parse).collect();
        let target = Target { anomalies: vec!["lost-write".into()], defects };
        for (of_loss, of_other, expected) in
            [(None, cause, true), (None, other, false), (other, cause, false)]
        {
            let findings = [signed("lost-write", of_loss), signed("hw-regression", of_other)];
            assert_eq!(target.is_shown_in(&findings), expected, "{of_loss:?}, {of_other:?}");
        }
    }
}
