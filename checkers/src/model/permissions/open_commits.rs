//! Grants `apply-commit` for the groups that have an open offset commit.
//!
//! A coordinator can append a commit, fail to replicate it in time, and keep serving the previous
//! offset. The commit then takes effect when a coordinator next loads the log. A commit is *open* if
//! its outcome is indeterminate, and no commit of the same partition that was sent after it ended
//! has been acknowledged.

use std::collections::BTreeMap;

use history::{At, CommitPhase, History, MemberValue};

use super::permission::{Act, Permission, Scope, Size};

/// The errors that Kafka may return after it has appended a commit: `UNKNOWN_SERVER_ERROR`,
/// `REQUEST_TIMED_OUT`, `COORDINATOR_NOT_AVAILABLE` and `NOT_COORDINATOR`.
const INDETERMINATE_ERRORS: [i16; 4] = [-1, 7, 15, 16];

/// A commit for one partition that was not definitely rejected.
struct Commit<'a> {
    /// The group and the partition.
    of: (&'a str, &'a str),
    index: u64,
    sent_ns: u64,
    ended_ns: u64,
    is_acknowledged: bool,
}

/// Returns one permission per group, from its earliest open commit on.
pub(super) fn permissions(history: &History) -> Vec<Permission> {
    // Only the conformance checker uses this permission.
    if history.conformance.is_empty() {
        return Vec::new();
    }
    let mut commits = consumer_commits(history);
    commits.extend(history.members.iter().filter_map(member_commit));
    commits.sort_by_key(|commit| commit.sent_ns);
    let acknowledged = commits.iter().filter(|commit| commit.is_acknowledged);
    let mut last_sent_ns = BTreeMap::new();
    last_sent_ns.extend(acknowledged.map(|commit| (commit.of, commit.sent_ns)));
    let mut by_group = BTreeMap::new();
    for commit in commits.iter().filter(|commit| !commit.is_acknowledged) {
        if last_sent_ns.get(&commit.of).is_none_or(|sent_ns| *sent_ns <= commit.ended_ns) {
            by_group.entry(commit.of.0).or_insert_with(|| {
                let (cause, scope) = ("an indeterminate commit", Scope::Group(commit.of.0.into()));
                Permission::draft(Act::ApplyCommit, cause, scope, Size::Unbounded)
                    .since(commit.index, commit.sent_ns)
                    .open("no later commit was acknowledged")
            });
        }
    }
    by_group.into_values().collect()
}

fn consumer_commits(history: &History) -> Vec<Commit<'_>> {
    let mut commits = BTreeMap::new();
    for At { index, time_ns, value } in &history.commits {
        for key in value.offsets.keys() {
            let commit = commits.entry((value.id, key)).or_insert(Commit {
                of: (&value.group, key),
                index: *index,
                sent_ns: *time_ns,
                ended_ns: u64::MAX,
                is_acknowledged: false,
            });
            if value.phase != CommitPhase::Asked {
                commit.ended_ns = *time_ns;
                commit.is_acknowledged |= value.phase == CommitPhase::Acknowledged;
            }
        }
    }
    commits.into_values().collect()
}

fn member_commit(event: &At<MemberValue>) -> Option<Commit<'_>> {
    let MemberValue::Committed { group, key, asked_ns, error, .. } = &event.value else {
        return None;
    };
    error.is_none_or(|code| code == 0 || INDETERMINATE_ERRORS.contains(&code)).then_some(Commit {
        of: (group, key),
        index: event.index,
        sent_ns: *asked_ns,
        ended_ns: event.time_ns,
        is_acknowledged: *error == Some(0),
    })
}
