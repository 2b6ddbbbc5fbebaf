//! Makes the verdict unknown if an acknowledged offset commit was not read back after the last
//! fault. Without such a fetch, `offset_commit` has nothing to compare it with.

use std::collections::BTreeMap;

use history::{CommitPhase, History};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

pub(crate) const CHECKER: Checker = overall("final-offsets", &[], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    // The ledger reports a run that stopped before its final reads.
    if history.closing.is_empty() {
        return;
    }
    let last_fault = history.faults().last_verified().unwrap_or(0);
    let mut last_fetch = BTreeMap::new();
    for fetch in &history.committed {
        let group = fetch.value.group.as_str();
        last_fetch.extend(fetch.value.offsets.keys().map(|key| ((group, key), fetch.index)));
    }
    let (mut requests, mut unread) = (BTreeMap::new(), BTreeMap::new());
    for commit in &history.commits {
        let group = commit.value.group.as_str();
        let requested = *requests.entry(commit.value.id).or_insert(commit.index);
        if commit.value.phase != CommitPhase::Acknowledged {
            continue;
        }
        for key in commit.value.offsets.keys().filter(|key| !history.deleted.contains(*key)) {
            if last_fetch.get(&(group, key)).is_none_or(|fetch| *fetch < requested.max(last_fault))
            {
                unread.insert(group, (key, commit.index));
            }
        }
    }
    // `readable_offsets` reports the fetches that failed.
    for failed in &history.committed_unread {
        unread.remove(failed.value.group.as_str());
    }
    for (group, (key, index)) in unread {
        let reason = Sentence::new(format!("{key}: the offset that group {group} committed"))
            .at(index)
            .then(" was not read back");
        findings.unknown(Class::Safety, reason);
    }
}
