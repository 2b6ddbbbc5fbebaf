//! Reports `unavailable` if a group's committed offsets cannot be fetched after all faults were
//! healed.

use history::{At, CommitPhase, CommittedUnreadValue, Expiry, History};

use super::after_recovery::UNAVAILABLE;
use super::checker::{Checker, overall};
use crate::class::Class;
use crate::faults::not_healed_by;
use crate::findings::Findings;
use crate::order::Orders;
use crate::verdict::Example;

const CHECK: &str = "recovery.serves-offsets";

pub(super) const CHECKER: Checker = overall("readable-offsets", &[UNAVAILABLE], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value: CommittedUnreadValue { group, error, timing }, .. } in
        &history.committed_unread
    {
        // A group that never worked may lack an ACL, and has no offset to lose.
        let mut commits = history.commits.iter().map(|commit| &commit.value);
        if !commits.any(|it| it.group == *group && it.phase == CommitPhase::Acknowledged) {
            continue;
        }
        let observed = format!(
            "the offsets of group {group} could not be fetched within {} ms after recovery (index \
             {index}): {error}",
            timing.waited_ms
        );
        let excuse = match (not_healed_by(history, *index), timing.expiry) {
            (Some(fault), _) => format!("the {} fault was not healed", fault.name),
            (None, None) => "the client stopped before its deadline".to_owned(),
            (None, Some(Expiry::HardLimit)) => "the wait reached its hard limit".to_owned(),
            (None, Some(Expiry::Elapsed)) => {
                findings.failed(CHECK, Class::Liveness, UNAVAILABLE, || Example {
                    ops: vec![*index],
                    ..Example::new(group, format!("{observed}."))
                });
                continue;
            }
        };
        findings.inconclusive(CHECK, Class::Liveness, format!("{observed}; {excuse}"));
    }
}
