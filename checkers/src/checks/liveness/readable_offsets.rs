//! Reports `unavailable` if a group's committed offsets cannot be fetched after all faults were
//! healed.

use history::{At, CommitPhase, CommittedUnreadValue, History};

use super::timeouts::{CLIENT_STOPPED, unconfirmed_timeout};
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

const CHECK: &str = "recovery.serves-offsets";

pub(crate) const CHECKER: Checker = overall("readable-offsets", &[AnomalyKind::Unavailable], check)
    .listing(&[(CHECK, Class::Liveness, "no committed offset was fetched")]);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let closed = history.closing.first().map(|it| it.index);
    if closed.is_some() && history.committed.last().map(|it| it.index) > closed {
        findings.passed(CHECK, Class::Liveness);
    }
    for At { index, value: CommittedUnreadValue { group, error, timing }, .. } in
        &history.committed_unread
    {
        // A group that never worked may lack an ACL, and has no offset to lose.
        let mut commits = history.commits.iter().map(|commit| &commit.value);
        if !commits.any(|it| it.group == *group && it.phase == CommitPhase::Acknowledged) {
            continue;
        }
        let observed = format!(
            "the offsets of group {group} could not be fetched within {} ms after recovery",
            timing.waited_ms
        );
        let observed = Sentence::new(observed).at(*index).then(format!(": {error}"));
        match unconfirmed_timeout(history, *index, timing.expiry, CLIENT_STOPPED) {
            Some(reason) => {
                findings.inconclusive(CHECK, Class::Liveness, observed.then(format!("; {reason}")));
            }
            None => findings.failed(CHECK, Class::Liveness, AnomalyKind::Unavailable, || Example {
                ops: vec![*index],
                ..Example::new(group, format!("{observed}."))
            }),
        }
    }
}
