//! Names defects, and decides whether two failures are the same one.
//!
//! | relation | admits | used by |
//! |---|---|---|
//! | [`covers`](DefectId::covers) | the same ID, and the other names of that defect | known issues, scenarios |
//! | [`reproduces`](DefectId::reproduces) | also what only the timing or the evidence of a run changes | `replay`, `shrink`, `bisect` |
//! | [`variants`](DefectId::variants) | the causes among which only the moment of an election decides | findings, and their acceptance in one cell |

use crate::Class;
use crate::diagnosis::causes::{Cause, family_of};
use crate::lanes::LaneSignature;
use crate::verdict::anomaly::AnomalyKind;

/// The start of the ID of a crash, which continues with its exception and stack frames.
pub const CRASH_PREFIX: &str = "crash:";

/// The causes among which only the moment of an election decides.
const VARIANTS: [&[Cause]; 2] = [
    &[Cause::AcksOneIsolatedLeader, Cause::AcksOnePausedLeader, Cause::AcksOneFailoverRace],
    &[Cause::IsrMemberLackedRecords, Cause::ElrMemberLackedRecords],
];

/// An ID by which a finding, a known issue or a scenario refers to a defect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefectId<'a> {
    Cause(Cause),
    Crash(&'a str),
    /// The rule that a lane broke, and its context.
    Lane(&'a str),
    /// A check, an anomaly, a family of causes, or a cause of another release.
    Other(&'a str),
}

impl<'a> DefectId<'a> {
    pub fn parse(id: &'a str) -> Self {
        match Cause::from_id(id) {
            Some(cause) => Self::Cause(cause),
            None if id.starts_with(CRASH_PREFIX) => Self::Crash(id),
            None if id.starts_with(LaneSignature::PREFIX) => Self::Lane(id),
            None => Self::Other(id),
        }
    }

    /// Returns the cause, also for a signature with which that makes a lane fail.
    pub fn cause(self) -> Option<Cause> {
        match self {
            Self::Cause(cause) => Some(cause),
            Self::Lane(id) => Cause::ALL.iter().copied().find(|it| it.spec().lanes.contains(&id)),
            Self::Crash(_) | Self::Other(_) => None,
        }
    }

    /// Returns false for a pattern, and for an ID that describes only a symptom.
    pub fn is_specific(self) -> bool {
        match self {
            Self::Cause(cause) => cause != Cause::FailoverOffsetsReused,
            Self::Crash(id) | Self::Lane(id) | Self::Other(id) => {
                !(id.is_empty()
                    || id.contains(['*', ' '])
                    || id.rsplit('.').next() == Some("unexplained")
                    || AnomalyKind::named(id).is_some()
                    || Class::ALL.iter().any(|class| class.name() == id))
            }
        }
    }

    /// Returns true for a lane's signature whose context needs evidence of a known defect.
    pub fn is_lane_mechanism(self) -> bool {
        matches!(self, Self::Lane(id) if self.cause().is_some()
            || LaneSignature::parse(id).is_some_and(|it| it.has_mechanism()))
    }

    /// Returns true for the checks that any broken cluster fails, whatever broke it.
    pub fn is_recovery_check(self) -> bool {
        matches!(self, Self::Other(id) if id.split('.').next() == Some("recovery")
            || ["scenario.recovery", "nodes.keep-running"].contains(&id))
    }

    /// Iterates over the other causes that this one becomes if an election comes earlier or later.
    pub fn variants(self) -> impl Iterator<Item = Cause> {
        let own = self.cause();
        let sets = VARIANTS.into_iter().filter(move |it| own.is_some_and(|own| it.contains(&own)));
        sets.flatten().copied().filter(move |it| Some(*it) != own)
    }

    /// Returns true for a cause that blames a leader without committed records, and neither a fault
    /// nor a config. A missed sample changes which of them is diagnosed.
    pub fn is_bad_leader(self) -> bool {
        matches!(
            self.cause(),
            Some(
                Cause::AckNotCommitted
                    | Cause::ElectionNoEligibleReplica
                    | Cause::ElectionOutsideIsr
                    | Cause::ElrMemberLackedRecords
                    | Cause::IsrMemberLackedRecords
                    | Cause::IsrMemberLostRecords
            )
        )
    }

    /// Returns true if a failure with the ID `found` is this defect.
    pub fn covers(self, found: DefectId<'_>) -> bool {
        match (self, found) {
            (Self::Cause(cause), DefectId::Lane(_)) => found.cause() == Some(cause),
            (Self::Other(former), DefectId::Lane(id)) => LaneSignature::replaces(id, former),
            (Self::Other(family), DefectId::Cause(cause)) => family_of(cause.id()) == family,
            _ => self == found,
        }
    }

    /// Returns true if a failure with the ID `found` can be this defect in another run.
    pub fn reproduces(self, found: DefectId<'_>) -> bool {
        let rule = |id| LaneSignature::parse(id).map(LaneSignature::without_description);
        self.covers(found)
            || match (self.cause(), found.cause(), self, found) {
                (Some(own), Some(its), ..) => {
                    family_of(own.id()) == family_of(its.id())
                        || own.spec().refined_by.contains(&its)
                        || self.variants().any(|it| it == its)
                }
                (None, None, Self::Lane(own), DefectId::Lane(its)) => {
                    rule(own).is_some_and(|it| Some(it) == rule(its))
                }
                _ => false,
            }
    }
}

/// Returns the name of the defect that a failure stands for: its cause or crash, or else its anomaly
/// and as much of its check as another failure of that defect shares.
pub fn defect_name(anomaly: &str, check: Option<&str>, cause: Option<&str>) -> String {
    let Some(check) = check.filter(|_| cause.is_none()) else {
        return cause.unwrap_or(anomaly).to_owned();
    };
    let (id, kind) = (DefectId::parse(check), AnomalyKind::named(anomaly));
    if let (DefectId::Lane(_), Some(cause)) = (id, id.cause()) {
        return cause.id().to_owned();
    }
    match LaneSignature::parse(check).map(LaneSignature::without_description) {
        Some(lane) if kind.is_some() && lane.shared_anomaly() == kind => anomaly.to_owned(),
        Some(lane) => format!("{anomaly} ({lane})"),
        // These checks say only when or where the anomaly was seen.
        None if kind.is_some() && (id.is_recovery_check() || check.starts_with("records.")) => {
            anomaly.to_owned()
        }
        None => format!("{anomaly} ({check})"),
    }
}

/// Returns true if a failure stops a node or one of its threads, and so can keep it from recovering.
pub fn breaks_cluster(anomaly: &str, cause: Option<&str>) -> bool {
    use AnomalyKind::{DeadThread, FatalFault, NodeCrash};
    matches!(AnomalyKind::named(anomaly), Some(DeadThread | FatalFault | NodeCrash))
        || cause == Some(Cause::BlockedByRemoteDeletion.id())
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
            ("isr.member-lacked-records", "elr.member-lacked-records", false, true),
            ("isr.member-lacked-records", "isr.member-lost-records", false, false),
            ("elr.interrupted-start", "elr.missing-log-elected", false, false),
            ("transaction.skipped-marker", "lane.hidden-record.skipped-marker", true, true),
            ("lane.hidden-record.skipped-marker", "transaction.skipped-marker", false, true),
            ("lane.hidden-record.skipped-marker", "lane.hidden-record", false, false),
            ("lane.lost-record.compacted", "lane.lost-record.recreated", false, true),
            ("lane.share-stuck.compacted", "lane.share-stuck.recreated", false, false),
            ("lane.lost-record", "lane.deleted-early", false, false),
        ] {
            let (a, b) = (DefectId::parse(own), DefectId::parse(found));
            assert_eq!((a.covers(b), a.reproduces(b)), (covers, reproduces), "{own}, {found}");
        }
    }

    #[test]
    fn name_omits_what_differs_between_failures_of_one_defect() {
        for (anomaly, check, expected) in [
            ("duplicate", "lane.duplicate-record.late-produce", "duplicate"),
            ("lost-write", "lane.lost-record.compacted", "lost-write (lane.lost-record)"),
            ("wrong-answer", "lane.vanished-record", "wrong-answer (lane.vanished-record)"),
            ("G1a", "lane.uncommitted-record.tiered", "G1a (lane.uncommitted-record.tiered)"),
            ("G1a", "lane.uncommitted-record.skipped-marker", "transaction.skipped-marker"),
            ("corrupt-record", "records.disks", "corrupt-record"),
            ("stuck-hw", "recovery.after-heal", "stuck-hw"),
            ("inconclusive", "recovery", "inconclusive (recovery)"),
        ] {
            assert_eq!(defect_name(anomaly, Some(check), None), expected);
        }
    }
}
