//! Attributes the violations of one run to defects.
//!
//! A violation with a diagnosed cause belongs to that cause. The others are considered from the most
//! severe on, and each either leads a defect of its own or is a *symptom* of an earlier lead:
//!
//! - of a lead that is at least as severe, if all its partitions or nodes are those of such leads;
//! - of an earlier crash or blocked thread, if it is a failure to recover;
//! - of another undiagnosed failure to recover, because a cluster breaks only once.
//!
//! Invariants:
//! - A lost write, a failed lane and a diagnosed violation are never symptoms.
//! - A safety anomaly is a symptom only of another one on the same partitions.

use std::collections::BTreeSet;

use checkers::Class;
use checkers::internal::diagnosis::causes::Cause;

use super::finding::{Finding, is_specific};

pub(crate) const LOST_WRITE: &str = "lost-write";
const CRASHES: [&str; 3] = ["node-crash", "fatal-fault", "dead-thread"];

/// Returns true for the checks that any broken cluster fails, whatever broke it.
pub(crate) fn is_recovery_check(id: &str) -> bool {
    Cause::from_id(id).is_none()
        && (id.split('.').next() == Some("recovery")
            || ["scenario.recovery", "nodes.keep-running"].contains(&id))
}

/// A finding, with the place and the time of its occurrences.
pub(crate) struct Located {
    pub(crate) finding: Finding,
    /// The partitions or nodes. `None` stands for an occurrence without either.
    pub(crate) keys: BTreeSet<Option<String>>,
    /// The index of the event that completed the first occurrence.
    pub(crate) index: Option<u64>,
}

/// Marks the symptoms among the findings of one cluster. Keeps their order.
pub(crate) fn attribute(mut found: Vec<Located>) -> Vec<Finding> {
    let mut order: Vec<usize> = (0..found.len()).collect();
    // Apart from crashes, the order ignores time, so that a defect has the same lead in every run.
    order.sort_by_key(|position| {
        let Located { finding, index, .. } = &found[*position];
        let is_break = finding.breaks_cluster();
        let severity = (finding.class, finding.anomaly != LOST_WRITE, !is_break);
        (finding.diagnosis().is_none(), severity, index.filter(|_| is_break), finding.label())
    });
    let mut leads: Vec<usize> = Vec::new();
    for position in order {
        let earlier: Vec<&Located> = leads.iter().map(|lead| &found[*lead]).collect();
        match lead_of(&found[position], &earlier).map(|lead| lead.finding.own_name()) {
            Some(name) => found[position].finding.symptom_of = Some(name),
            None => leads.push(position),
        }
    }
    found.into_iter().map(|it| it.finding).collect()
}

fn lead_of<'a>(candidate: &Located, leads: &[&'a Located]) -> Option<&'a Located> {
    let Located { finding, keys, index } = candidate;
    if finding.diagnosis().is_some()
        || finding.is_of_lane()
        || finding.anomaly == LOST_WRITE
        || finding.class == Class::Performance
    {
        return None;
    }
    let leads = || leads.iter().copied().filter(|lead| !lead.finding.is_of_lane());
    let severe = || leads().filter(|it| it.finding.class <= finding.class.min(Class::Liveness));
    let is_covered =
        keys.iter().all(|key| key.is_some() && severe().any(|lead| lead.keys.contains(key)));
    let same_place = severe().find(|lead| is_covered && !lead.keys.is_disjoint(keys));
    let broke_cluster = |lead: &&Located| {
        if lead.finding.breaks_cluster() {
            lead.index.zip(*index).is_some_and(|(crash, failure)| crash <= failure)
        } else {
            lead.finding.is_recovery_failure()
        }
    };
    let outage = || leads().filter(|_| finding.is_recovery_failure()).find(broke_cluster);
    same_place.or_else(outage)
}

impl Finding {
    /// Returns the name of the defect to which the finding belongs.
    pub(crate) fn defect(&self) -> String {
        self.symptom_of.clone().unwrap_or_else(|| self.own_name())
    }

    /// Returns the name of a defect that this finding leads. It omits a check that only says when
    /// the cluster was found broken.
    pub(crate) fn own_name(&self) -> String {
        match self.cause() {
            Some(cause) => cause.to_owned(),
            None if !self.is_gap() && self.check.as_deref().is_some_and(is_recovery_check) => {
                self.anomaly.clone()
            }
            None => self.label(),
        }
    }

    /// Returns the cause or the crash id, unless it only names a symptom.
    pub(crate) fn diagnosis(&self) -> Option<&str> {
        self.cause().filter(|id| is_specific(id))
    }

    /// Returns true if the finding is a failure to recover from a crash or blocked thread in `leads`.
    pub(crate) fn follows_break_in(&self, leads: &[Self]) -> bool {
        let is_lead = |it: &Self| it.breaks_cluster() && Some(it.own_name()) == self.symptom_of;
        self.class == Class::Liveness && leads.iter().any(is_lead)
    }

    fn breaks_cluster(&self) -> bool {
        CRASHES.contains(&self.anomaly.as_str())
            || self.cause() == Some(Cause::BlockedByRemoteDeletion.id())
    }

    fn is_recovery_failure(&self) -> bool {
        self.class == Class::Liveness && self.diagnosis().is_none() && !self.breaks_cluster()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::Outcome;
    use crate::result::fixtures::{execution, record_of, signed};

    /// Attributes violations of the form `ANOMALY[/CHECK] KEY INDEX [CAUSE]`.
    fn attributed(violations: &[&str]) -> Vec<Finding> {
        let locate = |text: &&str| {
            let words: Vec<&str> = text.split(' ').collect();
            let finding = signed(words[0], words.get(3).copied());
            let (keys, index) = ([Some(words[1].to_owned())].into(), words[2].parse().ok());
            Located { finding, keys, index }
        };
        attribute(violations.iter().map(locate).collect())
    }

    const LOSS: &str = "lost-write t-0 5 a.b";
    const CRASH: &str = "node-crash/nodes.keep-running n1 5 crash:A:X.y";

    #[test]
    fn violation_is_a_symptom_only_of_a_defect_that_can_explain_it() {
        for (lead, other, expected) in [
            (LOSS, "hw-violation t-0 9", "a.b"),
            (LOSS, "stuck-replica/recovery.after-heal t-0 9", "a.b"),
            (LOSS, "hw-violation t-1 9", "hw-violation"),
            (LOSS, "lost-write t-0 9", "lost-write"),
            (LOSS, "duplicate t-0 9 c.d", "c.d"),
            (LOSS, "duplicate/lane.a t-0 9", "duplicate (lane.a)"),
            (CRASH, "leaderless/recovery.after-heal t-0 9", "crash:A:X.y"),
            (CRASH, "leaderless/recovery.after-heal t-0 4", "leaderless"),
            (CRASH, "node-crash/recovery.after-heal n1 9", "crash:A:X.y"),
            (CRASH, "node-crash/recovery.after-heal n2 9", "node-crash"),
            (CRASH, "hw-violation n1 9", "hw-violation"),
            (
                "leaderless/scenario.recovery t-0 9",
                "stuck-hw/recovery.after-heal t-1 4",
                "leaderless",
            ),
        ] {
            assert_eq!(attributed(&[other, lead])[0].defect(), expected, "{lead}, {other}");
        }
    }

    #[test]
    fn known_crash_accepts_the_failed_recovery_but_a_known_loss_accepts_no_symptom() {
        for (lead, other, expected) in [
            (CRASH, "leaderless/recovery.after-heal t-0 9", None),
            (CRASH, "lost-write t-0 9", Some("lost-write")),
            (LOSS, "hw-violation t-0 9", Some("hw-violation")),
            (LOSS, "stuck-hw t-0 9", Some("stuck-hw")),
        ] {
            let mut run = record_of(execution(attributed(&[lead, other])));
            run.decide(&|finding| finding.cause().is_some());
            let open = run.assessment.findings.first().map(Finding::defect);
            assert_eq!(open.as_deref(), expected, "{lead}, {other}");
            assert_eq!(run.outcome == Outcome::Known, expected.is_none());
        }
    }
}
