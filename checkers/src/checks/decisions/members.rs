//! Reports `isr-invalid` if a member of the ISR or the ELR lacked a committed record.
//!
//! The controller may elect a member at any moment, so a member holds everything that has been
//! committed, also before it joined. It never truncates those records after it has left. A log end
//! that is read after a replica has joined must therefore reach every claim that was made before both
//! that read and the end of the membership. This also convicts a member that could not be probed
//! while it was one.
//!
//! One sweep per replica merges its log ends, its memberships and the claims, each in order of time.
//! A claim binds the replica unless a loss can have taken its records. The sweep compares each log end
//! with the latest claim above it, which is the hardest to excuse, so a loss hides no later violation.
//!
//! A replica's own loss excuses no membership that begins after it. From its entry into the ISR on,
//! every claim binds it again that the partition itself has not lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::{History, OnDisk};

use super::rule::example;
use crate::checks::findings::Findings;
use crate::model::decisions::partition::{Membership, PartitionRecord};
use crate::model::order::Orders;
use crate::model::permissions::{Act, Losses, Missing, Permission, Permissions, Subject};
use crate::model::replicas::{ReplicatedLog, Sample};
use crate::model::timeline::{Claim, Source, Timelines};
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind::IsrInvalid;

/// A replica's log end offset, from a probe or from its disk.
struct LogEnd {
    offset: i64,
    index: u64,
    from_ns: u64,
    to_ns: u64,
}

pub(super) struct Evidence<'a> {
    history: &'a History,
    permissions: &'a Permissions<'a>,
    timelines: Timelines<'a>,
    disks: BTreeMap<&'a str, Vec<&'a OnDisk>>,
}

impl<'a> Evidence<'a> {
    pub(super) fn new(orders: &'a Orders<'a>, history: &'a History) -> Self {
        let mut disks: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for disk in &history.disks {
            disks.entry(&disk.value.key).or_default().push(disk);
        }
        Self {
            history,
            permissions: &orders.permissions,
            timelines: Timelines::new(history),
            disks,
        }
    }

    pub(super) fn check(
        &self,
        log: &'a ReplicatedLog<'a>,
        record: &PartitionRecord<'_>,
        findings: &mut Findings,
    ) {
        let mut claims = self.timelines.of(log).claims;
        // A follower's high watermark can stem from a damaged checkpoint or a replaced log.
        claims.retain(|it| !matches!(it.source, Source::Replica(Sample { leads: false, .. })));
        claims.sort_by_key(|claim| claim.time_ns);
        let losses = &self.permissions.losses(log.name);
        let brokers: BTreeSet<i32> =
            record.states.iter().flat_map(|it| it.value.members()).collect();
        for broker in brokers {
            let (partition, node) = (log.name, &self.history.brokers.name(broker));
            let probes = log.probes_from(0).filter(|(own, _)| own == node).map(|(_, it)| LogEnd {
                offset: it.state.log_end,
                index: it.index,
                from_ns: it.asked_ns,
                to_ns: it.answered_ns,
            });
            let mut ends: Vec<_> = probes.chain(self.on_disk(record, broker, node)).collect();
            ends.sort_by_key(|end| end.from_ns);
            let name = log.client_name.unwrap_or(partition);
            let replica = Replica {
                name,
                partition,
                node,
                permissions: self.permissions,
                losses,
                memberships: record.memberships(broker),
            };
            replica.check(&ends, &claims, findings);
        }
    }

    /// Returns the log end on the disk of a final member. Disks are read after the record has ended.
    /// Their reader stops at a corrupt length, so such a disk shows no log end.
    fn on_disk(&self, record: &PartitionRecord<'_>, broker: i32, node: &str) -> Option<LogEnd> {
        let OnDisk { index, value, .. } =
            self.disks.get(record.name)?.iter().find(|it| it.value.node == node)?;
        let (end_ns, subject) =
            (record.known_until_ns, Subject::Replica { partition: record.name, node });
        let is_comparable = record.is_complete
            && record.deleted.is_none()
            && record.certain_members(end_ns, end_ns).isr_or_elr.contains(&broker)
            && self.permissions.at(Act::Corrupt, subject, end_ns).is_none();
        let offset = value.log_end.max(value.log_start);
        is_comparable.then_some(LogEnd { offset, index: *index, from_ns: end_ns, to_ns: end_ns })
    }
}

/// The claims that no later one has reached, so in descending order.
#[derive(Default)]
struct Peaks<'c, 'a>(Vec<&'c Claim<'a>>);

impl<'c, 'a> Peaks<'c, 'a> {
    fn add(&mut self, claim: &'c Claim<'a>) {
        self.0.truncate(self.0.partition_point(|it| it.end > claim.end));
        self.0.push(claim);
    }

    fn latest_beyond(&self, end: &LogEnd) -> Option<&'c Claim<'a>> {
        self.0[..self.0.partition_point(|it| it.end > end.offset)].last().copied()
    }
}

struct Replica<'s> {
    /// The partition, as clients and as brokers name it.
    name: &'s str,
    partition: &'s str,
    node: &'s str,
    permissions: &'s Permissions<'s>,
    losses: &'s Losses<'s>,
    memberships: Vec<Membership<'s>>,
}

impl<'s> Replica<'s> {
    fn check(&self, ends: &[LogEnd], claims: &[Claim<'_>], findings: &mut Findings) {
        let mut claims = claims.iter().peekable();
        // A claim without a date is easier to excuse, and so must not replace one that has a date.
        let (mut dated, mut undated) = (Peaks::default(), Peaks::default());
        let (mut reported, mut waived) = (None, None);
        for end in ends {
            let begun =
                self.memberships.partition_point(|it| it.joined.at.latest_ns <= end.from_ns);
            let last = self.memberships[..begun].last();
            let Some(membership) = last.filter(|it| end.to_ns <= it.assigned_until_ns) else {
                continue;
            };
            let due_ns = end.from_ns.min(membership.until_ns);
            while let Some(claim) = claims.next_if(|it| it.time_ns <= due_ns) {
                if claim.sent_ns > 0 { dated.add(claim) } else { undated.add(claim) }
            }
            let lacked = [&dated, &undated].into_iter().filter_map(|it| it.latest_beyond(end));
            let lacked = lacked.map(|claim| (claim, self.permission(membership, claim, end)));
            let Some((claim, permission)) =
                lacked.min_by_key(|(claim, permission)| (permission.is_some(), -claim.end))
            else {
                continue;
            };
            match permission {
                None if reported.replace(begun) != Some(begun) => {
                    self.report(membership, claim, end, findings);
                }
                Some(permission) if waived.replace(begun) != Some(begun) => {
                    findings.waive(permission, IsrInvalid);
                }
                _ => {}
            }
        }
    }

    /// Returns why the member may lack the records of `claim`.
    fn permission(
        &self,
        membership: &Membership<'_>,
        claim: &Claim<'_>,
        end: &LogEnd,
    ) -> Option<&'s Arc<Permission>> {
        let (partition, node) = (self.partition, self.node);
        let missing = Missing {
            asked_ns: end.from_ns,
            member_in: membership.joined.at.index,
            ..claim.missing(end.offset, end.to_ns)
        };
        let since_ns = membership.joined.at.earliest_ns.min(claim.since_ns);
        let loss = self.losses.of(node, missing);
        let subject = Subject::Replica { partition, node };
        loss.or_else(|| self.permissions.find(Act::RebuildReplica, subject, since_ns..=end.to_ns))
    }

    fn report(
        &self,
        membership: &Membership<'_>,
        claim: &Claim<'_>,
        end: &LogEnd,
        findings: &mut Findings,
    ) {
        findings.add(IsrInvalid, Validity::False, || {
            let (joined, committed, read) = (membership.joined, claim.index, end.index);
            // The first event dates an example, so a membership that began earlier is not cited.
            let events = [committed, committed.max(joined.at.index), read];
            let text = format!(
                "the controller had {} in the {} (since partition epoch {}) after offset {} was \
                 committed (index {committed}), but its log then ended at {} (index {read})",
                self.node,
                if membership.is_in_isr { "ISR" } else { "ELR" },
                joined.value.partition_epoch,
                claim.last(),
                end.offset,
            );
            example(self.name, &text, &events).offsets([end.offset, claim.last()])
        });
    }
}
