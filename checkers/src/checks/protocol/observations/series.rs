//! Groups observations by check and by subject (a topic, partition, user or group).

use std::collections::BTreeMap;

use history::observation::{Check, Observed};
use history::{At, History};

use crate::checks::findings::Findings;
use crate::checks::liveness::recovery::unhealthy_reason;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;

pub(crate) struct Series<'a> {
    pub(crate) check: Check,
    pub(crate) subject: &'a str,
    /// In history order.
    pub(crate) events: Vec<At<&'a Observed>>,
}

/// An anomaly and the event that shows it.
pub(crate) struct Violation {
    pub(crate) anomaly: AnomalyKind,
    pub(crate) index: u64,
    pub(crate) text: String,
}

pub(crate) fn group(history: &History) -> impl Iterator<Item = Series<'_>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for At { index, time_ns, value } in &history.observations {
        let event = At { index: *index, time_ns: *time_ns, value: &value.observed };
        groups.entry((value.check, value.subject.as_str())).or_default().push(event);
    }
    groups.into_iter().map(|((check, subject), events)| Series { check, subject, events })
}

impl Series<'_> {
    const fn class(&self) -> Class {
        match self.check {
            Check::Available
            | Check::DeleteRecords
            | Check::LastMember
            | Check::PendingBatches
            | Check::ReassignmentCompletes
            | Check::Retention => Class::Liveness,
            Check::FetchWakesUp => Class::Performance,
            Check::GroupOffsets => Class::Safety,
            _ => Class::Conformance,
        }
    }

    pub(crate) fn pass(&self, findings: &mut Findings) {
        findings.passed(self.check.id(), self.class());
    }

    pub(crate) fn skip(&self, reason: &str, findings: &mut Findings) {
        findings.skipped(self.check.id(), self.class(), format!("{}: {reason}", self.subject));
    }

    pub(crate) fn inconclusive(&self, reason: &str, findings: &mut Findings) {
        findings.inconclusive(self.check.id(), self.class(), format!("{}: {reason}", self.subject));
    }

    pub(crate) fn fail(&self, violation: Violation, findings: &mut Findings) {
        let Violation { anomaly, index, text } = violation;
        findings.failed(self.check.id(), self.class(), anomaly, || {
            let text = format!("{}: {text} (index {index}).", self.subject);
            Example { ops: vec![index], ..Example::new(self.subject, text) }
        });
    }

    /// Reports a violation if the cluster had recovered when it was observed. Otherwise the check
    /// is inconclusive.
    pub(crate) fn fail_if_recovered(
        &self,
        violation: Violation,
        history: &History,
        findings: &mut Findings,
    ) {
        match unhealthy_reason(history, violation.index) {
            Some(reason) => {
                self.inconclusive(&format!("{}, but {reason}", violation.text), findings);
            }
            None => self.fail(violation, findings),
        }
    }

    /// Makes the check inconclusive if the history ends before the subject was read back.
    pub(crate) fn require_final_read(&self, findings: &mut Findings) {
        let last = self.events.last().map(|event| event.value);
        if !matches!(
            last,
            Some(Observed::Read { .. } | Observed::Skipped(_) | Observed::Waited { .. })
        ) {
            self.inconclusive("not read back after the last write", findings);
        }
    }
}
