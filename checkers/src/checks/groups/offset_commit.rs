//! `offset-commit-lost` and `offset-commit-ahead`: a fetched group offset must come from a commit
//! that no acknowledged commit has superseded. Offsets are fetched on partition assignment and
//! after healing.
//!
//! Commits may be concurrent, and an unacknowledged commit may take effect at any time, so its
//! offset is always accepted. A later commit on the same connection would supersede it, but the
//! history does not record the sender.
//!
//! Offsets in a transaction count as acknowledged if it committed, and as never sent if no commit
//! was requested. Such a group's offsets are fetched with `require_stable`.

use std::collections::BTreeMap;

use history::{At, CommitPhase, CommitValue, CommittedValue, History};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::late_requests::LateCommits;
use crate::model::removal::OffsetRetention;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

/// A (group, partition) pair and an index into its commits.
type CommitRef<'a> = ((&'a str, &'a str), usize);

/// An offset commit for one partition.
struct Commit {
    offset: i64,
    sent: u64,
    sent_ns: u64,
    /// The time and event index of the acknowledgement.
    acknowledged: Option<(u64, u64)>,
    /// True if an attempt that arrives after the acknowledged one would be applied again.
    may_repeat: bool,
}

pub(crate) const CHECKER: Checker = overall(
    "offset-commit",
    &[AnomalyKind::OffsetCommitLost, AnomalyKind::OffsetCommitAhead],
    check,
)
.reading("committed offsets of a group", |history| !history.committed.is_empty());

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.committed.is_empty() {
        return;
    }
    let mut commits = commits(history);
    add_transactional_commits(orders, history, &mut commits);
    let retention = OffsetRetention::new(&orders.permissions);
    let late = LateCommits::new(history);
    for fetch in &history.committed {
        for (key, found) in &fetch.value.offsets {
            let at = (fetch.value.group.as_str(), key.as_str());
            let known = commits.get(&at).map_or(&[][..], Vec::as_slice);
            // Ignore commits sent after the response.
            let known = &known[..known.partition_point(|commit| commit.sent < fetch.index)];
            check_fetch(fetch, key, *found, known, &retention, &late, findings);
        }
    }
}

/// Returns the commits for each group and partition, in send order.
fn commits(history: &History) -> BTreeMap<(&str, &str), Vec<Commit>> {
    let mut per_partition: BTreeMap<(&str, &str), Vec<Commit>> = BTreeMap::new();
    let mut sent: BTreeMap<u64, Vec<CommitRef<'_>>> = BTreeMap::new();
    for At { index, time_ns, value: CommitValue { id, group, phase, offsets } } in &history.commits
    {
        match phase {
            CommitPhase::Asked => {
                for (key, offset) in offsets {
                    let at = (group.as_str(), key.as_str());
                    let of_key = per_partition.entry(at).or_default();
                    sent.entry(*id).or_default().push((at, of_key.len()));
                    of_key.push(Commit {
                        offset: *offset,
                        sent: *index,
                        sent_ns: *time_ns,
                        acknowledged: None,
                        may_repeat: true,
                    });
                }
            }
            CommitPhase::Acknowledged => {
                for (at, position) in sent.get(id).into_iter().flatten() {
                    if offsets.contains_key(at.1)
                        && let Some(commit) =
                            per_partition.get_mut(at).and_then(|all| all.get_mut(*position))
                    {
                        commit.acknowledged = Some((*time_ns, *index));
                    }
                }
            }
            CommitPhase::Unknown => {}
        }
    }
    per_partition
}

fn add_transactional_commits<'a>(
    orders: &Orders<'_>,
    history: &'a History,
    commits: &mut BTreeMap<(&'a str, &'a str), Vec<Commit>>,
) {
    let mut last_of_transaction = BTreeMap::new();
    for (op, event) in &history.transactions.offsets {
        let Some(end) = history.transactions.end(*op).filter(|end| end.commit) else { continue };
        // From the commit request on, a stable fetch either waits for the offsets or returns them.
        let acknowledged =
            orders.is_committed(history, *op).then_some((end.time_ns, end.index.into()));
        for (partition, offset) in &event.value.offsets {
            let known = commits.entry((&event.value.group, partition)).or_default();
            // A producer adds offsets in sequence, so these supersede its earlier ones.
            let at = (*op, &event.value.group, partition);
            if let Some(earlier) = last_of_transaction.insert(at, known.len()) {
                let earlier = &mut known[earlier];
                earlier.acknowledged = acknowledged.map(|(time_ns, _)| (time_ns, earlier.sent));
                earlier.may_repeat = true;
            }
            known.push(Commit {
                offset: *offset,
                sent: event.index,
                sent_ns: event.time_ns,
                acknowledged,
                may_repeat: false,
            });
        }
    }
    for commits in commits.values_mut() {
        commits.sort_by_key(|commit| commit.sent);
    }
}

fn check_fetch(
    fetch: &At<CommittedValue>,
    key: &str,
    found: Option<i64>,
    known: &[Commit],
    retention: &OffsetRetention<'_>,
    late: &LateCommits<'_>,
    findings: &mut Findings,
) {
    // Of the commits acknowledged before the offset fetch, find the one sent last.
    let mut latest_first = known.iter().rev();
    let settled = latest_first.find_map(|commit| {
        let (time_ns, index) = commit.acknowledged?;
        (time_ns <= fetch.value.asked_ns).then_some((commit, index))
    });
    let Some((last, last_index)) = settled else {
        if let Some(found) = found.filter(|found| known.iter().all(|one| one.offset != *found)) {
            ahead(fetch, key, found, findings);
        }
        return;
    };
    // `last` supersedes every commit that was acknowledged before `last` was sent.
    let may_hold =
        |commit: &&Commit| commit.acknowledged.is_none_or(|(_, index)| index >= last.sent);
    let Some(found) = found else {
        match retention.expiry(last.sent_ns, fetch.time_ns) {
            Some(expiry) => findings.waive(expiry, AnomalyKind::OffsetCommitLost),
            None => lost(fetch, key, None, (last, last_index), findings),
        }
        return;
    };
    // Search backwards, because the latest commit almost always matches.
    if known.iter().rev().filter(may_hold).any(|commit| commit.offset == found) {
        return;
    }
    let mut same = known.iter().filter(|commit| commit.offset == found && commit.may_repeat);
    let repeated = same.find_map(|commit| {
        let in_flight = commit.sent_ns..=commit.acknowledged?.0.saturating_sub(1);
        late.permission(&fetch.value.group, in_flight, last.sent_ns)
    });
    if let Some(repeated) = repeated {
        findings.waive(&repeated, AnomalyKind::OffsetCommitLost);
    } else if known.iter().all(|commit| commit.offset < found) {
        ahead(fetch, key, found, findings);
    } else {
        lost(fetch, key, Some(found), (last, last_index), findings);
    }
}

fn lost(
    fetch: &At<CommittedValue>,
    key: &str,
    found: Option<i64>,
    (last, acknowledged): (&Commit, u64),
    findings: &mut Findings,
) {
    findings.add(AnomalyKind::OffsetCommitLost, Validity::False, || {
        let found = found.map_or("no offset".to_owned(), |at| format!("offset {at}"));
        let text = format!(
            "{key}: the commit of offset {} for group {} was acknowledged, but a later \
             OffsetFetch returned {found}.",
            last.offset, fetch.value.group
        );
        let mut example = Example::new(key, text).offsets([last.offset]);
        example.ops.extend([last.sent, acknowledged, fetch.index]);
        example
    });
}

fn ahead(fetch: &At<CommittedValue>, key: &str, found: i64, findings: &mut Findings) {
    findings.add(AnomalyKind::OffsetCommitAhead, Validity::False, || {
        let text = format!(
            "{key}: OffsetFetch for group {} returned offset {found}, which was never committed.",
            fetch.value.group
        );
        let mut example = Example::new(key, text).offsets([found]);
        example.ops.push(fetch.index);
        example
    });
}
