//! Applies the permissions to remove records to one partition.
//!
//! `DeleteRecords` and retention advance the log start offset, so they remove only a prefix. A
//! permission covers a record if its size does (age, offset, or distance from the log end), and if
//! the log start offset may have passed the record. It covers no record that was sent after its end.
//!
//! A replica's log start offset only increases. If the leader reports its offsets after the time in
//! question, and no replica was ever seen with a log start offset above the record, it had not
//! passed the record. That reasoning needs the other replicas to have been observed: a former leader
//! may have deleted more than its successor, and may then have lost its data.

mod deletions;

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{At, History, KeyLog, Operation, Sent};

use self::deletions::Deletions;
use crate::model::compaction::sends::key_table;
use crate::model::permissions::{Act, Permission, Permissions, Size, Skew, Subject, due_ns};

/// The time within which probes show a replica's new log start offset.
const PROBE_DELAY_NS: u64 = 5_000_000_000;

/// The highest log start offset of any replica until `until_ns`.
#[derive(Clone, Debug, Default)]
struct PrefixBound {
    offset: i64,
    until_ns: u64,
    /// The intervals in which a replica's log start offset may have advanced unobserved.
    blind: Vec<(u64, u64)>,
}

impl PrefixBound {
    fn excludes(&self, offset: i64, time_ns: u64) -> bool {
        offset >= self.offset
            && time_ns <= self.until_ns
            && !self.blind.iter().any(|(from_ns, to_ns)| (*from_ns..=*to_ns).contains(&time_ns))
    }
}

/// A log start offset that a replica reported in the event at `index`.
#[derive(Clone, Debug)]
pub(crate) struct LogStart {
    pub(crate) offset: i64,
    pub(crate) index: u64,
    pub(crate) time_ns: u64,
    pub(crate) node: String,
    pub(crate) leads: bool,
}

/// The properties of a record that decide whether it may be removed.
#[derive(Clone, Copy, Default)]
pub(crate) struct Write<'a> {
    pub(crate) offset: Option<i64>,
    /// A lower bound for its timestamp.
    pub(crate) sent_ns: u64,
    /// The expiry time, if the history states it for each record.
    pub(crate) expires_ns: Option<u64>,
    /// The time from which compaction may remove it, and the permission for that.
    pub(crate) compaction: Option<(u64, &'a Arc<Permission>)>,
}

impl<'a> Write<'a> {
    pub(super) fn compacted_by(self, time_ns: u64) -> Option<&'a Arc<Permission>> {
        self.compaction.filter(|(from_ns, _)| *from_ns <= time_ns).map(|(_, permission)| permission)
    }
}

/// The removals permitted on one partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removal {
    deletions: Deletions,
    retention: Vec<Arc<Permission>>,
    bound: Option<PrefixBound>,
    pub(crate) skew: Skew,
    /// An upper bound on the log end offset at the end of each `retention.bytes`, by that time.
    max_log_ends: BTreeMap<u64, i64>,
    /// The earliest permission to compact.
    pub(crate) compaction: Option<Arc<Permission>>,
    /// [`Write::compaction`] by the invocation index of the send and the record's offset. An entry
    /// without an offset applies to every record of that send.
    compactable: BTreeMap<(u32, Option<i64>), (u64, Arc<Permission>)>,
    pub(crate) topic_deletion: Option<Arc<Permission>>,
    /// Each log start offset that is higher than all earlier ones of leaders, in order. That of a
    /// follower is also higher than its own earlier ones.
    pub(crate) log_starts: Vec<LogStart>,
}

impl Removal {
    fn new(partition: &str, permissions: &Permissions<'_>) -> Self {
        let subject = Subject::Partition(partition);
        let mut removal = Self {
            skew: permissions.skew(subject),
            compaction: permissions.all(Act::Compact, subject).next().cloned(),
            topic_deletion: permissions.all(Act::DeleteTopic, subject).next().cloned(),
            ..Self::default()
        };
        let mut requests = Vec::new();
        for permission in permissions.all(Act::RemovePrefix, subject).cloned() {
            match permission.size {
                Size::Below(end) => requests.push((end, permission)),
                _ => removal.retention.push(permission),
            }
        }
        Self { deletions: Deletions::new(requests), ..removal }
    }

    /// The log workload configures its own topics, so the run's retention does not apply.
    pub(crate) fn of_log_workload(partition: &str, permissions: &Permissions<'_>) -> Self {
        let mut removal = Self::new(partition, permissions);
        removal.retention.retain(|permission| permission.size == Size::Expired);
        removal
    }

    /// Returns the first `DeleteRecords` request that covers a record at `offset` that was sent at
    /// `sent_ns`.
    pub(crate) fn request(&self, offset: i64, sent_ns: u64) -> Option<&Arc<Permission>> {
        self.deletions.covering(offset, sent_ns)
    }

    /// Returns the offset below which `DeleteRecords` may have removed records by `time_ns`.
    pub(crate) fn deleted_below(&self, time_ns: u64) -> i64 {
        self.deletions.highest_by(time_ns)
    }

    /// Returns true if the record that `send` wrote at `offset` may be gone by `time_ns`.
    pub(crate) fn permits(&self, offset: i64, send: Option<&Operation>, time_ns: u64) -> bool {
        self.permission(offset, send, time_ns).is_some()
    }

    /// Returns the permission under which that record may be gone.
    pub(crate) fn permission(
        &self,
        offset: i64,
        send: Option<&Operation>,
        time_ns: u64,
    ) -> Option<&Arc<Permission>> {
        self.covering(self.write(Some(offset), send), time_ns)
    }

    pub(super) fn write(&self, offset: Option<i64>, send: Option<&Operation>) -> Write<'_> {
        let entry = |offset| self.compactable.get(&(send?.invoked, offset));
        let compactable = [offset, None].into_iter().filter_map(entry).min_by_key(|it| it.0);
        Write {
            offset,
            sent_ns: send.map_or(0, |send| send.invoked_ns),
            expires_ns: None,
            compaction: compactable.map(|(from_ns, permission)| (*from_ns, permission)),
        }
    }

    /// Returns the permission under which `write` may be gone by `time_ns`.
    pub(crate) fn covering<'a>(
        &'a self,
        write: Write<'a>,
        time_ns: u64,
    ) -> Option<&'a Arc<Permission>> {
        // A record with an unknown offset may be the first in the log.
        let offset = write.offset.unwrap_or(0);
        let mut started = self.retention.iter().take_while(|it| it.from_ns <= time_ns);
        let retention = started.find_map(|permission| match permission.size {
            _ if write.sent_ns > permission.until_ns => None,
            Size::AllButLast(count) => {
                let log_end = self.max_log_ends.get(&permission.until_ns)?;
                (offset < log_end.saturating_sub_unsigned(count)).then_some(permission)
            }
            Size::Expired => (write.expires_ns? <= time_ns).then_some(permission),
            _ => self.skew.expiry(permission, write.sent_ns, time_ns.min(permission.until_ns)),
        });
        let request = || self.request(offset, write.sent_ns).filter(|it| it.from_ns <= time_ns);
        let is_retained = || self.bound.as_ref().is_some_and(|it| it.excludes(offset, time_ns));
        let prefix = retention.or_else(request).filter(|_| !is_retained());
        prefix.or_else(|| write.compacted_by(time_ns))
    }

    /// Permits compaction to remove the records of `send` at any time.
    pub(crate) fn permit_compaction(&mut self, send: &Operation) {
        self.compactable.extend(self.compaction.clone().map(|it| ((send.invoked, None), (0, it))));
    }
}

/// The evidence about log start offsets that all partitions share.
pub(crate) struct Removals<'a> {
    history: &'a History,
    /// The highest log start offset that a replica of each probed partition reported.
    probed_starts: BTreeMap<&'a str, i64>,
    log_starts: BTreeMap<&'a str, Vec<LogStart>>,
}

impl<'a> Removals<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let probes = history.probes.iter().map(|probe| (probe.key, probe.state.log_start));
        let fetches = history.fetches.iter().chain(&history.follower_fetches);
        let fetches = fetches.map(|fetched| (fetched.key, fetched.value.log_start));
        let disks = history.disks.iter().map(|disk| (disk.key, disk.value.log_start));
        let mut starts = vec![None; history.probed.len()];
        for (key, start) in probes.chain(fetches).chain(disks) {
            starts[key as usize] = starts[key as usize].max(Some(start));
        }
        let named = history.probed.iter().zip(starts);
        let probed_starts = named.filter_map(|(name, start)| Some((name, start?))).collect();
        Self { history, probed_starts, log_starts: log_starts(history) }
    }

    pub(crate) fn of(
        &self,
        partition: &str,
        log: &KeyLog,
        permissions: &Permissions<'_>,
    ) -> Removal {
        let mut removal = Removal::new(partition, permissions);
        removal.log_starts = self.log_starts.get(partition).cloned().unwrap_or_default();
        removal.bound = self.prefix_bound(partition, permissions);
        for permission in permissions.all(Act::Compact, Subject::Partition(partition)) {
            let Size::Superseded { tombstone_ms } = permission.size else { continue };
            let expires_ns =
                |sent_ns| removal.skew.earliest(sent_ns, due_ns(sent_ns, tombstone_ms));
            let table = key_table(self.history, (partition, log), permission.until_ns, expires_ns);
            for (_, version) in table.versions() {
                let (record, mut from_ns) = (version.source, version.superseded_ns);
                let Some(send) = record.send else { continue };
                if record.is_tombstone {
                    from_ns = from_ns.min(expires_ns(send.invoked_ns));
                }
                let (copy, from_ns) =
                    ((send.invoked, record.offset), from_ns.max(permission.from_ns));
                if from_ns < removal.compactable.get(&copy).map_or(u64::MAX, |(ns, _)| *ns) {
                    removal.compactable.insert(copy, (from_ns, Arc::clone(permission)));
                }
            }
        }
        let by_size = removal.retention.iter().filter(|it| matches!(it.size, Size::AllButLast(_)));
        removal.max_log_ends =
            by_size.map(|it| (it.until_ns, max_log_end(self.history, log, it.until_ns))).collect();
        removal
    }

    fn prefix_bound(&self, partition: &str, permissions: &Permissions<'_>) -> Option<PrefixBound> {
        let bounds = self.history.log_bounds.iter().map(|event| &event.value);
        let bounds = bounds.filter(|bounds| bounds.partition == partition);
        let current = bounds.clone().filter(|bounds| bounds.unreachable.is_empty());
        let until_ns = current.map(|bounds| bounds.requested_ns).max()?;
        let probed = self.probed_starts.get(partition).copied();
        let offset = bounds.map(|bounds| bounds.log_start).chain(probed).max()?;
        // A consumer's poll may complete long after the fetch, if a fault delays it.
        let around = |from_ns: u64, to_ns: u64| {
            (from_ns.saturating_sub(PROBE_DELAY_NS), to_ns.saturating_add(PROBE_DELAY_NS))
        };
        let blind = if probed.is_some() {
            permissions.losses(partition).starts_ns().map(|ns| around(ns, ns)).collect()
        } else {
            let faults = self.history.faults().possible();
            faults.map(|fault| around(fault.requested.time_ns, fault.end().time_ns)).collect()
        };
        Some(PrefixBound { offset, until_ns, blind })
    }
}

/// Returns [`Removal::log_starts`] by partition, from `ListOffsets`, Fetch and probes.
fn log_starts(history: &History) -> BTreeMap<&str, Vec<LogStart>> {
    let probes = history.probes.iter();
    let probes =
        probes.map(|it| (it.index, it.answered_ns, it.key, it.node, it.leads, it.state.log_start));
    let fetches = [(&history.fetches, true), (&history.follower_fetches, false)].into_iter();
    let fetches = fetches.flat_map(|(fetches, leads)| {
        fetches
            .iter()
            .map(move |it| (it.index, it.answered_ns, it.key, it.node, leads, it.value.log_start))
    });
    let samples = probes.chain(fetches).map(|(index, time_ns, key, node, leads, offset)| {
        (index, time_ns, history.probed.get(key), history.probed.get(node), leads, offset)
    });
    // Samples have the same name in every incarnation of a topic.
    let samples = samples.filter(|(_, _, partition, ..)| !history.deleted.contains(*partition));
    let bounds = history.log_bounds.iter().map(|At { index, time_ns, value }| {
        (*index, *time_ns, value.partition.as_str(), value.leader.as_str(), true, value.log_start)
    });
    let mut all: Vec<_> = samples.chain(bounds).filter(|(.., offset)| *offset > 0).collect();
    all.sort_unstable();
    let mut starts: BTreeMap<&str, Vec<LogStart>> = BTreeMap::new();
    // The highest offset of each partition's leaders (`None`), and of each of its followers.
    let mut highest: BTreeMap<(&str, Option<&str>), i64> = BTreeMap::new();
    for (index, time_ns, partition, node, leads, offset) in all {
        let own = (partition, (!leads).then_some(node));
        if [(partition, None), own].iter().all(|key| highest.get(key) < Some(&offset)) {
            highest.insert(own, offset);
            let start = LogStart { offset, index, time_ns, node: node.to_owned(), leads };
            starts.entry(partition).or_default().push(start);
        }
    }
    starts
}

/// The permission to delete committed offsets. The history does not show when a group became empty,
/// so the age counts from the commit.
pub(crate) struct OffsetRetention<'a> {
    retention: Option<&'a Arc<Permission>>,
    skew: Skew,
}

impl<'a> OffsetRetention<'a> {
    pub(crate) fn new(permissions: &'a Permissions<'_>) -> Self {
        let retention = permissions.all(Act::ExpireOffsets, Subject::Cluster).next();
        Self { retention, skew: permissions.skew(Subject::Cluster) }
    }

    /// Returns the permission under which a commit may have expired before it was fetched.
    pub(crate) fn expiry(&self, commit_sent_ns: u64, fetched_ns: u64) -> Option<&Arc<Permission>> {
        self.skew.expiry(self.retention?, commit_sent_ns, fetched_ns)
    }
}

/// Returns an upper bound on the log end offset until `until_ns`, by assuming that every send without
/// a known offset was appended after the highest known one.
fn max_log_end(history: &History, log: &KeyLog, until_ns: u64) -> i64 {
    let is_later = |sent: &&Sent| history.op(sent.op).invoked_ns > until_ns;
    let next = log.sends.iter().filter(is_later).filter_map(Sent::offset).min();
    let polled = || log.records.iter().map(|(offset, _)| *offset).max();
    let last = next.map(|offset| offset - 1).or_else(polled);
    let earlier = log.sends.iter().filter(|sent| !is_later(sent));
    let highest = earlier.clone().filter_map(Sent::offset).chain(last).max().unwrap_or(-1);
    let unplaced = earlier.filter(|sent| sent.offset().is_none()).count() as u64;
    highest.saturating_add_unsigned(unplaced + 1)
}
