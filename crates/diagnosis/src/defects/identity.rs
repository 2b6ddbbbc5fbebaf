//! Names defects, and decides whether two failures are the same one.
//!
//! Causes are the same by one relation, that of [a parent](crate::causes) to its
//! children. An ID that a user writes [covers](DefectId::covers) its descendants. An ID that a run
//! has given is also [reproduced](DefectId::reproduces) by its ancestors, because another run can
//! have less evidence.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

use checkers::AnomalyKind;
use checkers::Class;
use checkers::LaneSignature;
use serde::{Deserialize, Serialize};

use crate::causes::{Cause, Replay, family_of};
use crate::finding::Diagnosis;

/// The start of the ID of a crash, which continues with its exception and stack frames.
pub const CRASH_PREFIX: &str = "crash:";

/// An ID by which a finding, a known issue or a scenario refers to a defect. It is stored, compared
/// and ordered as its text.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum DefectId {
    Cause(Cause),
    Crash(String),
    /// The rule that a lane broke, and its context.
    Lane(String),
    /// A check, an anomaly, a family of causes, a cause of another release, or the
    /// [name](Identified::name) of a defect without a cause.
    Other(String),
}

impl DefectId {
    /// Converts an ID that a file, a user or a checker gives as text.
    pub fn parse(id: &str) -> Self {
        match Cause::from_id(id) {
            Some(cause) => Self::Cause(cause),
            None if id.starts_with(CRASH_PREFIX) => Self::Crash(id.to_owned()),
            None if id.starts_with(LaneSignature::PREFIX) => Self::Lane(id.to_owned()),
            None => Self::Other(id.to_owned()),
        }
    }

    pub fn of_diagnosis(diagnosis: &Diagnosis) -> Self {
        Self::parse(&diagnosis.cause)
    }

    pub fn as_str(&self) -> &str {
        match self {
            Self::Cause(cause) => cause.id(),
            Self::Crash(id) | Self::Lane(id) | Self::Other(id) => id,
        }
    }

    /// Returns the cause, also for a signature with which that makes a lane fail.
    pub fn cause(&self) -> Option<Cause> {
        match self {
            Self::Cause(cause) => Some(*cause),
            Self::Lane(id) => {
                Cause::ALL.iter().copied().find(|it| it.spec().lanes.contains(&id.as_str()))
            }
            Self::Crash(_) | Self::Other(_) => None,
        }
    }

    /// Returns false for a pattern, and for an ID that describes only a symptom.
    pub fn is_specific(&self) -> bool {
        match self {
            Self::Cause(cause) => *cause != Cause::FailoverOffsetsReused,
            Self::Crash(id) | Self::Lane(id) | Self::Other(id) => {
                !(id.is_empty()
                    || id.contains(['*', ' '])
                    || id.rsplit('.').next() == Some("unexplained")
                    || AnomalyKind::named(id).is_some()
                    || Class::ALL.iter().any(|class| class.name() == id))
            }
        }
    }

    /// Returns true for a lane's signature that is the alias of a cause.
    pub fn is_lane_mechanism(&self) -> bool {
        matches!(self, Self::Lane(_) if self.cause().is_some())
    }

    /// Returns true for the checks that any broken cluster fails, whatever broke it.
    pub fn is_recovery_check(&self) -> bool {
        matches!(self, Self::Other(id) if id.split('.').next() == Some("recovery")
            || ["scenario.recovery", "nodes.keep-running"].contains(&id.as_str()))
    }

    /// Returns true if a failure with the ID `found` is this defect.
    pub fn covers(&self, found: &Self) -> bool {
        match (self, found) {
            (Self::Cause(cause), _) => found.cause().is_some_and(|it| it.is_within(*cause)),
            (Self::Other(check), Self::Lane(id)) => LaneSignature::fails(id, check),
            (Self::Other(family), Self::Cause(cause)) => family_of(cause.id()) == family,
            _ => self == found,
        }
    }

    /// Returns true if a failure with the ID `found` can be this defect in another run.
    pub fn reproduces(&self, found: &Self) -> bool {
        let rule = |id| LaneSignature::parse(id).map(LaneSignature::without_description);
        self.covers(found)
            || match (self.cause(), found.cause(), self, found) {
                (Some(own), Some(its), ..) => {
                    // `replay` simulates an election outside the ISR with an unclean one.
                    let is_substitute = (own.spec().replay, its)
                        == (Replay::UncleanElection, Cause::UncleanElection);
                    own.is_related_to(its)
                        || is_substitute
                        || family_of(own.id()) == family_of(its.id())
                }
                (None, None, Self::Lane(own), Self::Lane(its)) => {
                    rule(own).is_some_and(|it| Some(it) == rule(its))
                }
                _ => false,
            }
    }
}

impl Default for DefectId {
    fn default() -> Self {
        Self::Other(String::new())
    }
}

impl From<String> for DefectId {
    fn from(id: String) -> Self {
        Self::parse(&id)
    }
}

impl From<DefectId> for String {
    fn from(id: DefectId) -> Self {
        id.as_str().to_owned()
    }
}

impl Deref for DefectId {
    type Target = str;

    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl Borrow<str> for DefectId {
    fn borrow(&self) -> &str {
        self.as_str()
    }
}

impl fmt::Display for DefectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl<T: Borrow<str> + ?Sized> PartialEq<T> for DefectId {
    fn eq(&self, other: &T) -> bool {
        self.as_str() == other.borrow()
    }
}

impl Eq for DefectId {}

impl Ord for DefectId {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_str().cmp(other.as_str())
    }
}

impl PartialOrd for DefectId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for DefectId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

/// A violation of a run or a finding of a campaign, which its anomaly and two IDs identify.
pub trait Identified {
    fn anomaly(&self) -> &str;

    /// Returns the ID of the check that reported it.
    fn check_id(&self) -> Option<&DefectId>;

    /// Returns the diagnosed cause, or else the ID of a crash, or else that of the check.
    fn signature_id(&self) -> Option<&DefectId>;

    /// Iterates over the IDs by which a known issue or a target can refer to it.
    fn ids(&self) -> impl Iterator<Item = &DefectId> {
        self.signature_id().into_iter().chain(self.check_id())
    }

    fn cause_or_crash(&self) -> Option<&DefectId> {
        self.signature_id().filter(|id| self.check_id() != Some(id))
    }

    /// Returns the cause or the crash, unless that only names a symptom.
    fn diagnosis(&self) -> Option<&DefectId> {
        self.cause_or_crash().filter(|id| id.is_specific())
    }

    /// Returns the name of a defect that it leads: its cause or crash, or else its anomaly and as
    /// much of its check as another failure of that defect shares.
    fn name(&self) -> DefectId {
        let undiagnosed = || undiagnosed_name(self.anomaly(), self.check_id());
        self.cause_or_crash().cloned().unwrap_or_else(undiagnosed)
    }

    fn is_crash(&self) -> bool {
        matches!(self.cause_or_crash(), Some(DefectId::Crash(_)))
    }

    fn is_of_lane(&self) -> bool {
        matches!(self.check_id(), Some(DefectId::Lane(_)))
    }

    /// Returns true if it stops a node or one of its threads, and so can keep it from recovering.
    fn breaks_cluster(&self) -> bool {
        use AnomalyKind::{ControllerFault, DeadThread, FatalFault, NodeCrash};
        matches!(
            AnomalyKind::named(self.anomaly()),
            Some(ControllerFault | DeadThread | FatalFault | NodeCrash)
        ) || matches!(self.cause_or_crash(), Some(DefectId::Cause(Cause::BlockedByRemoteDeletion)))
    }
}

/// Returns the [name](Identified::name) of a failure without a cause or a crash.
pub(super) fn undiagnosed_name(anomaly: &str, check: Option<&DefectId>) -> DefectId {
    let Some(check) = check else { return DefectId::Other(anomaly.to_owned()) };
    if let (DefectId::Lane(_), Some(cause)) = (check, check.cause()) {
        return DefectId::Cause(cause);
    }
    let kind = AnomalyKind::named(anomaly);
    DefectId::Other(match LaneSignature::parse(check).map(LaneSignature::without_description) {
        Some(lane) if kind.is_some() && lane.shared_anomaly() == kind => anomaly.to_owned(),
        Some(lane) => format!("{anomaly} ({lane})"),
        // These checks say only when or where the anomaly was seen.
        None if kind.is_some() && (check.is_recovery_check() || check.starts_with("records.")) => {
            anomaly.to_owned()
        }
        None => format!("{anomaly} ({check})"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_reproduction_admits_another_timing_or_more_evidence() {
        for (own, found, covers, reproduces) in [
            ("acks-1.isolated-leader", "acks-1.isolated-leader", true, true),
            ("acks-1", "acks-1.failover-race", true, true),
            ("acks-1.isolated-leader", "acks-1.failover-race", false, true),
            ("election.outside-isr", "unclean-election", false, true),
            ("unclean-election", "election.outside-isr", false, false),
            ("isr.member-lacked-records", "elr.member-lacked-records", true, true),
            ("ack.not-committed", "isr.member-lacked-records", false, true),
            ("ack.not-committed", "isr.joined-without-records", false, false),
            ("unclean-election", "leader.lacked-records", false, true),
            ("unclean-election", "replication.lost-records", false, false),
            ("isr.member-lacked-records", "isr.member-lost-records", true, true),
            ("elr.interrupted-start", "elr.missing-log-elected", false, false),
            ("transaction.skipped-marker", "lane.hidden-record.skipped-marker", true, true),
            ("lane.hidden-record.skipped-marker", "transaction.skipped-marker", false, true),
            ("lane.hidden-record.skipped-marker", "lane.hidden-record", false, false),
            ("lane.lost-record.compacted", "lane.lost-record.recreated", false, true),
            ("lane.share-stuck.compacted", "lane.share-stuck.recreated", false, false),
            ("lane.lost-record", "lane.deleted-early", false, false),
        ] {
            let (a, b) = (DefectId::parse(own), DefectId::parse(found));
            assert_eq!((a.covers(&b), a.reproduces(&b)), (covers, reproduces), "{own}, {found}");
        }
    }

    #[test]
    fn name_omits_what_differs_between_failures_of_one_defect() {
        for (anomaly, check, expected) in [
            ("duplicate", "lane.duplicate-record.late-produce", "duplicate"),
            ("lost-write", "lane.lost-record.compacted", "lost-write (lane.lost-record)"),
            ("wrong-answer", "lane.vanished-record", "wrong-answer (lane.vanished-record)"),
            ("G1a", "lane.uncommitted-record.tiered", "tiered.producer-snapshot-deleted"),
            ("G1a", "lane.uncommitted-record.skipped-marker", "transaction.skipped-marker"),
            ("corrupt-record", "records.disks", "corrupt-record"),
            ("stuck-hw", "recovery.after-heal", "stuck-hw"),
            ("inconclusive", "recovery", "inconclusive (recovery)"),
        ] {
            assert_eq!(undiagnosed_name(anomaly, Some(&DefectId::parse(check))), expected);
        }
    }

    #[test]
    fn ids_are_stored_and_ordered_as_their_text() {
        let stored = r#"["a (b)","crash:E","lane.lost-record","unclean-election"]"#;
        let ids: std::collections::BTreeSet<DefectId> = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&ids).unwrap(), stored);
        assert!(matches!(
            Vec::from_iter(ids)[..],
            [DefectId::Other(_), DefectId::Crash(_), DefectId::Lane(_), DefectId::Cause(_)]
        ));
    }

    /// A name that is an anomaly would otherwise be read back as a cause.
    #[test]
    fn no_anomaly_has_the_id_of_a_cause() {
        let shared = checkers::ANOMALIES.iter().find(|name| Cause::from_id(name).is_some());
        assert_eq!(shared, None);
    }
}
