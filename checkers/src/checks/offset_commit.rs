//! `offset-commit-lost` and `offset-commit-ahead`: a fetched group offset must come from a commit
//! that no acknowledged commit has superseded. Offsets are fetched on partition assignment and
//! after healing.
//!
//! Commits may be concurrent, and an unacknowledged commit may take effect at any time, so its
//! offset is always accepted. A later commit on the same connection would supersede it, but the
//! history does not record the sender.

use std::collections::BTreeMap;

use history::{At, CommitPhase, CommitValue, CommittedValue, History};

use super::checker::{Checker, overall};
use crate::findings::Findings;
use crate::order::Orders;
use crate::removal::OffsetRetention;
use crate::verdict::{Example, Validity};

pub(crate) const LOST: &str = "offset-commit-lost";
pub(crate) const AHEAD: &str = "offset-commit-ahead";

/// A (group, partition) pair and an index into its commits.
type Place<'a> = ((&'a str, &'a str), usize);

/// An offset commit for one partition.
struct Commit {
    offset: i64,
    asked: u64,
    sent_ns: u64,
    /// The time and event index of the acknowledgement.
    acknowledged: Option<(u64, u64)>,
}

pub(super) const CHECKER: Checker = overall("offset-commit", &[LOST, AHEAD], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.committed.is_empty() {
        return;
    }
    let commits = commits(history);
    let retention = OffsetRetention::new(history);
    for answer in &history.committed {
        for (key, found) in &answer.value.offsets {
            let at = (answer.value.group.as_str(), key.as_str());
            let known = commits.get(&at).map_or(&[][..], Vec::as_slice);
            // Ignore commits sent after the response.
            let known = &known[..known.partition_point(|commit| commit.asked < answer.index)];
            judge(answer, key, *found, known, retention, findings);
        }
    }
}

/// Returns the commits for each group and partition, in send order.
fn commits(history: &History) -> BTreeMap<(&str, &str), Vec<Commit>> {
    let mut by_key: BTreeMap<(&str, &str), Vec<Commit>> = BTreeMap::new();
    let mut asked: BTreeMap<u64, Vec<Place<'_>>> = BTreeMap::new();
    for At { index, time_ns, value: CommitValue { id, group, phase, offsets } } in &history.commits
    {
        match phase {
            CommitPhase::Asked => {
                for (key, offset) in offsets {
                    let at = (group.as_str(), key.as_str());
                    let of_key = by_key.entry(at).or_default();
                    asked.entry(*id).or_default().push((at, of_key.len()));
                    of_key.push(Commit {
                        offset: *offset,
                        asked: *index,
                        sent_ns: *time_ns,
                        acknowledged: None,
                    });
                }
            }
            CommitPhase::Acknowledged => {
                for (at, place) in asked.get(id).into_iter().flatten() {
                    if offsets.contains_key(at.1)
                        && let Some(commit) = by_key.get_mut(at).and_then(|all| all.get_mut(*place))
                    {
                        commit.acknowledged = Some((*time_ns, *index));
                    }
                }
            }
            CommitPhase::Unknown => {}
        }
    }
    by_key
}

fn judge(
    answer: &At<CommittedValue>,
    key: &str,
    found: Option<i64>,
    known: &[Commit],
    retention: OffsetRetention,
    findings: &mut Findings,
) {
    // Of the commits acknowledged before the offset fetch, find the one sent last.
    let mut latest_first = known.iter().rev();
    let settled = latest_first.find_map(|commit| {
        let (time_ns, index) = commit.acknowledged?;
        (time_ns <= answer.value.asked_ns).then_some((commit, index))
    });
    let Some((last, last_index)) = settled else {
        if let Some(found) = found.filter(|found| known.iter().all(|one| one.offset != *found)) {
            ahead(answer, key, found, findings);
        }
        return;
    };
    // `last` supersedes every commit that was acknowledged before `last` was sent.
    let may_hold =
        |commit: &&Commit| commit.acknowledged.is_none_or(|(_, index)| index >= last.asked);
    let Some(found) = found else {
        if !retention.may_have_expired(last.sent_ns, answer.time_ns) {
            lost(answer, key, None, (last, last_index), findings);
        }
        return;
    };
    // Search backwards, because the latest commit almost always matches.
    if known.iter().rev().filter(may_hold).any(|commit| commit.offset == found) {
        return;
    }
    if known.iter().all(|commit| commit.offset < found) {
        ahead(answer, key, found, findings);
    } else {
        lost(answer, key, Some(found), (last, last_index), findings);
    }
}

fn lost(
    answer: &At<CommittedValue>,
    key: &str,
    found: Option<i64>,
    (last, acknowledged): (&Commit, u64),
    findings: &mut Findings,
) {
    findings.add(LOST, Validity::False, || {
        let found = found.map_or("no offset".to_owned(), |at| format!("offset {at}"));
        let text = format!(
            "{key}: the commit of offset {} for group {} was acknowledged, but a later \
             OffsetFetch returned {found}.",
            last.offset, answer.value.group
        );
        let mut example = Example::new(key, text).offsets([last.offset]);
        example.ops.extend([last.asked, acknowledged, answer.index]);
        example
    });
}

fn ahead(answer: &At<CommittedValue>, key: &str, found: i64, findings: &mut Findings) {
    findings.add(AHEAD, Validity::False, || {
        let text = format!(
            "{key}: OffsetFetch for group {} returned offset {found}, which was never committed.",
            answer.value.group
        );
        let mut example = Example::new(key, text).offsets([found]);
        example.ops.push(answer.index);
        example
    });
}
