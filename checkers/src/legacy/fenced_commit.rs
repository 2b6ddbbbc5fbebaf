//! Checks the fencing of replaced group members.
//!
//! A replaced member must not change the group's offsets (`fenced-commit`). A replaced static
//! member must receive `FENCED_INSTANCE_ID` (`unfenced-instance`), or it would rejoin and evict its
//! successor.

use std::collections::{BTreeMap, BTreeSet};

use history::observation::Check;
use history::{At, History, MemberValue};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::removal::OffsetRetention;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = overall(
    "fenced-commit",
    &[
        AnomalyKind::FencedCommit,
        AnomalyKind::UnfencedInstance,
        AnomalyKind::OffsetCommitLost,
        AnomalyKind::OffsetCommitAhead,
    ],
    check,
);

/// `UNKNOWN_MEMBER_ID`
const UNKNOWN_MEMBER: i16 = 25;

/// An acknowledged offset commit.
struct AckedCommit<'a> {
    asked_ns: u64,
    response_ns: u64,
    index: u64,
    member: &'a str,
    offset: i64,
}

/// A fenced static member's heartbeat that failed with `UNKNOWN_MEMBER_ID`.
struct RejectedHeartbeat<'a> {
    asked_ns: u64,
    response_ns: u64,
    index: u64,
    member: &'a str,
}

/// The state of a group, accumulated from its events.
#[derive(Default)]
struct Group<'a> {
    /// The time, event index and member id of each join.
    joined: Vec<(u64, u64, &'a str)>,
    /// Unacknowledged commits of fenced members, by partition and offset. Each entry has the event
    /// indices of the successor's join and of the commit.
    fenced: BTreeMap<(&'a str, i64), [u64; 2]>,
    /// The partition and offset of every commit, whatever its outcome.
    requested: BTreeSet<(&'a str, i64)>,
    acked: BTreeMap<&'a str, Vec<AckedCommit<'a>>>,
    /// Partitions with an unacknowledged offset deletion, which may take effect at any time.
    may_be_deleted: BTreeSet<&'a str>,
    rejected: Vec<RejectedHeartbeat<'a>>,
}

impl<'a> Group<'a> {
    /// Returns the event index of the join that replaced `member` before `by_ns`, if any.
    fn successor(&self, member: &str, by_ns: u64) -> Option<u64> {
        let own = self.joined.iter().rposition(|(.., known)| *known == member)?;
        let later = self.joined[own + 1..].iter().find(|(joined_ns, ..)| *joined_ns < by_ns);
        later.map(|(_, index, _)| *index)
    }

    /// Returns the last acknowledged commit if the fetched `offset` proves that it was lost. This
    /// is the case if the group has no offset, or if the commit of `offset` completed before
    /// another acknowledged commit began. Unacknowledged commits may take effect at any time.
    fn lost(&self, key: &str, offset: i64) -> Option<&AckedCommit<'a>> {
        let acked = self.acked.get(key)?;
        let last = acked.last()?;
        let is_lost = if offset < 0 {
            last.offset >= 0 && !self.may_be_deleted.contains(key)
        } else {
            let read = acked.iter().find(|acked| acked.offset == offset)?;
            acked.iter().any(|later| later.asked_ns > read.response_ns)
        };
        is_lost.then_some(last)
    }

    /// Finds successful commits by one other member before and after the heartbeat. They prove that
    /// the coordinator knew the owner of the instance id throughout.
    fn holder(&self, one: &RejectedHeartbeat<'a>) -> Option<[u64; 2]> {
        let mut acked = self.acked.values().flatten().filter(|acked| acked.member != one.member);
        let before = acked.clone().rfind(|acked| acked.response_ns < one.asked_ns)?;
        let after = acked
            .find(|acked| acked.asked_ns > one.response_ns && acked.member == before.member)?;
        Some([before.index, after.index])
    }
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let retention = OffsetRetention::new(&orders.permissions);
    let mut groups: BTreeMap<&str, Group<'_>> = BTreeMap::new();
    for At { index, time_ns, value } in &history.members {
        let group = groups.entry(value.group()).or_default();
        match value {
            MemberValue::Joined { member, .. } => group.joined.push((*time_ns, *index, member)),
            MemberValue::Committed { member, asked_ns, key, offset, error, .. } => {
                group.requested.insert((key, *offset));
                let successor = group.successor(member, *asked_ns);
                match (successor, *error == Some(0)) {
                    (Some(joined), true) => {
                        let text = format!(
                            "{key}: the coordinator accepted a commit of offset {offset} from \
                             member {member} after another member had replaced it (index \
                             {index})."
                        );
                        let ops = vec![joined, *index];
                        findings.add(AnomalyKind::FencedCommit, Validity::False, || {
                            example(key, ops, text)
                        });
                    }
                    (Some(joined), false) => {
                        group.fenced.insert((key, *offset), [joined, *index]);
                    }
                    (None, true) => group.acked.entry(key).or_default().push(AckedCommit {
                        asked_ns: *asked_ns,
                        response_ns: *time_ns,
                        index: *index,
                        member,
                        offset: *offset,
                    }),
                    (None, false) if *offset < 0 => {
                        group.may_be_deleted.insert(key);
                    }
                    (None, false) => {}
                }
            }
            MemberValue::Heartbeat { member, asked_ns, error, .. } => {
                if *error == UNKNOWN_MEMBER && group.successor(member, *asked_ns).is_some() {
                    let (asked_ns, response_ns, index) = (*asked_ns, *time_ns, *index);
                    group.rejected.push(RejectedHeartbeat { asked_ns, response_ns, index, member });
                }
            }
            MemberValue::Read { key, offset, settled, .. } => {
                let id = Check::GroupOffsets.id();
                if *offset < 0
                    && let Some(last) = group.lost(key, *offset)
                    && let Some(expiry) = retention.expiry(last.asked_ns, *time_ns)
                {
                    findings.waive(expiry, AnomalyKind::OffsetCommitLost);
                    let reason = format!("{key}: the committed offset may have expired");
                    findings.skipped(id, Class::Safety, reason);
                    continue;
                }
                for (anomaly, ops, text) in read_violations(group, key, (*index, *offset), *settled)
                {
                    findings.failed(id, Class::Safety, anomaly, || example(key, ops, text));
                }
                if *settled {
                    findings.passed(id, Class::Safety);
                }
            }
            MemberValue::Mistold { .. } | MemberValue::JoinedLast { .. } => {}
        }
    }
    for (name, group) in &groups {
        for one in &group.rejected {
            let Some([before, after]) = group.holder(one) else { continue };
            let text = format!(
                "{name}: static member {} was replaced, but its Heartbeat returned \
                 UNKNOWN_MEMBER_ID instead of FENCED_INSTANCE_ID (index {}).",
                one.member, one.index
            );
            let ops = vec![before, one.index, after];
            findings
                .add(AnomalyKind::UnfencedInstance, Validity::False, || example(name, ops, text));
        }
    }
}

fn example(key: &str, mut ops: Vec<u64>, text: String) -> Example {
    ops.sort_unstable();
    Example { ops, ..Example::new(key, text) }
}

/// Returns the violations shown by the committed `offset` fetched in event `index`.
fn read_violations(
    group: &Group<'_>,
    key: &str,
    (index, offset): (u64, i64),
    settled: bool,
) -> Vec<(AnomalyKind, Vec<u64>, String)> {
    let mut violations = Vec::new();
    if let Some([joined, commit]) = group.fenced.get(&(key, offset)) {
        let text = format!(
            "{key}: OffsetFetch returned offset {offset} (index {index}), which only a fenced \
             member tried to commit (index {commit})."
        );
        violations.push((AnomalyKind::FencedCommit, vec![*joined, *commit, index], text));
    }
    if offset >= 0 && !group.requested.contains(&(key, offset)) {
        let text = format!(
            "{key}: OffsetFetch returned offset {offset} (index {index}), which was never committed."
        );
        violations.push((AnomalyKind::OffsetCommitAhead, vec![index], text));
    }
    if let Some(last) = group.lost(key, offset).filter(|_| settled) {
        let returned = if offset < 0 { "no offset".to_owned() } else { format!("offset {offset}") };
        let done = match last.offset {
            ..0 => "the committed offset was deleted".to_owned(),
            committed => format!("offset {committed} was committed"),
        };
        let text = format!(
            "{key}: {done} (index {}), but OffsetFetch returned {returned} (index {index}).",
            last.index
        );
        violations.push((AnomalyKind::OffsetCommitLost, vec![last.index, index], text));
    }
    violations
}
