//! The partitions that a fetch visits, and its wait for their records.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchPartition;
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use tokio::time::{Instant, timeout_at};

use crate::replica::cleaned_to;
use crate::replica::{
    FetchedByFollower, Isolation, Partition, Quota, ReadRequest, Requester, Slot, Subscriber,
};
use crate::server::fetch_session::FetchSession;
use crate::server::read_replica::preferred_follower;
use crate::server::services::{NodeServices, TopicRef};

/// First version that allows fetching from a follower (KIP-392).
const FIRST_WITH_FOLLOWER_FETCH: i16 = 11;
/// Minimum response memory to reserve for a fetch.
pub(super) const MIN_RESERVATION_BYTES: usize = 64 * 1024;

/// One partition of a fetch.
pub(super) struct FetchTarget {
    /// Index of its topic in the request.
    pub(super) topic: usize,
    pub(super) index: i32,
    /// `None` if the request that creates a session also removes the partition from it.
    pub(super) slot: Option<Slot>,
    pub(super) replica: Result<Arc<Partition>, ResponseError>,
    pub(super) read: ReadRequest,
    pub(super) isolation: Isolation,
    /// The follower to which the consumer is directed instead of receiving records.
    pub(super) redirect: Option<NodeId>,
    /// For a follower that serves consumers, the high watermark that it knows, or -1.
    known_high_watermark: Option<i64>,
    /// For a follower with a session, the highest log start offset that it has or was sent.
    known_log_start: Option<Offset>,
    /// The quota of a throttled follower.
    pub(super) quota: Option<Quota>,
    /// False for a consumer that is redirected, or a follower that has exceeded its quota.
    pub(super) gets_records: bool,
}

/// The result of the check of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchStatus {
    /// An error, a redirect or log divergence, which waiting cannot change.
    Settled,
    /// More records may come.
    CanWait,
}

/// Returns true if the response must be sent immediately. Must not short-circuit: each check
/// records the follower's position, without which it would drop out of the ISR.
pub(super) fn is_settled(statuses: impl Iterator<Item = FetchStatus>) -> bool {
    let mut settled = false;
    for inspect in statuses {
        settled |= inspect == FetchStatus::Settled;
    }
    settled
}

pub(super) fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

/// Returns the partitions of the request's topics from index `first` on.
pub(super) fn targets_of(
    (request, version): (&FetchRequest, i16),
    first: usize,
    session: Option<&FetchSession>,
    services: &NodeServices,
) -> Vec<FetchTarget> {
    let follower = follower_of(request);
    let mut all = Vec::new();
    for (topic, requested) in request.topics.iter().enumerate().skip(first) {
        let of = TopicRef { name: &requested.topic, id: requested.topic_id };
        for partition in &requested.partitions {
            let index = partition.partition;
            let mut target = FetchTarget::new(
                (topic, index),
                services.replica(of, index),
                read_request(partition, follower, version),
                Isolation::from_level(request.isolation_level),
            );
            target.slot = session.map_or(Some(all.len()), |it| it.slot(requested, index));
            target.prepare_for_follower(session);
            if services.config.racks.selects_by_rack {
                target.enable_follower_reads(request, session, services);
            }
            all.push(target);
        }
    }
    all
}

/// Returns the fetching broker, or `None` for a consumer (replica ID -1).
pub(super) fn follower_of(request: &FetchRequest) -> Option<(NodeId, BrokerEpoch)> {
    let (id, epoch) = match request.replica_id.0 {
        -1 => (request.replica_state.replica_id.0, request.replica_state.replica_epoch),
        id => (id, -1),
    };
    (id >= 0).then_some((NodeId(id), BrokerEpoch(epoch)))
}

fn read_request(
    partition: &FetchPartition,
    follower: Option<(NodeId, BrokerEpoch)>,
    version: i16,
) -> ReadRequest {
    let known = |epoch: i32| (epoch >= 0).then_some(LeaderEpoch(epoch));
    let requester = match follower {
        None => Requester::Consumer { leader_only: version < FIRST_WITH_FOLLOWER_FETCH },
        Some((from, broker_epoch)) => Requester::Follower(FetchedByFollower {
            from,
            broker_epoch,
            log_start: Offset(partition.log_start_offset),
            cleaned_to: cleaned_to::from_tags(&partition.unknown_tagged_fields),
        }),
    };
    ReadRequest {
        requester,
        from: Offset(partition.fetch_offset),
        max_bytes: size(partition.partition_max_bytes),
        at_least_one: false,
        current_leader_epoch: known(partition.current_leader_epoch),
        last_fetched_epoch: known(partition.last_fetched_epoch),
        records_progress: true,
    }
}

impl FetchTarget {
    const fn new(
        (topic, index): (usize, i32),
        replica: Result<Arc<Partition>, ResponseError>,
        read: ReadRequest,
        isolation: Isolation,
    ) -> Self {
        Self {
            topic,
            index,
            slot: None,
            replica,
            read,
            isolation,
            redirect: None,
            known_high_watermark: None,
            known_log_start: None,
            quota: None,
            gets_records: true,
        }
    }

    /// Applies a follower's quota, and ends its wait when the log start offset advances, for which
    /// DeleteRecords waits. The session keeps one that cannot adopt that offset from spinning.
    fn prepare_for_follower(&mut self, session: Option<&FetchSession>) {
        let (Ok(replica), Requester::Follower(follower)) = (&self.replica, self.read.requester)
        else {
            return;
        };
        self.quota = replica.leader_quota(follower.from);
        self.gets_records = !self.quota.as_ref().is_some_and(Quota::is_exceeded);
        self.known_log_start = session.map(|session| {
            let sent = self.slot.and_then(|slot| session.sent(slot));
            sent.map_or(Offset::ZERO, |(_, log_start)| Offset(log_start)).max(follower.log_start)
        });
    }

    /// Directs a consumer to its rack, and ends a follower's wait when the high watermark advances,
    /// so that its consumers do not lag by `replica.fetch.wait.max.ms` (KIP-392).
    fn enable_follower_reads(
        &mut self,
        request: &FetchRequest,
        session: Option<&FetchSession>,
        services: &NodeServices,
    ) {
        match (&self.replica, self.read.requester) {
            (_, Requester::Follower(_)) => {
                let sent = |it: &FetchSession| self.slot.and_then(|slot| it.sent(slot));
                self.known_high_watermark = session.map(|it| sent(it).map_or(-1, |sent| sent.0));
            }
            (Ok(replica), _) if !request.rack_id.is_empty() => {
                let image = &services.image().0;
                self.redirect =
                    preferred_follower(replica, image, &request.rack_id, self.read.from);
                self.gets_records = self.redirect.is_none();
            }
            _ => {}
        }
    }

    /// Checks the partition without reading records. Only the first check records a follower's
    /// position. An error becomes the partition's response, because later reads do not check the
    /// follower's broker epoch again (R7).
    pub(super) fn inspect(&mut self) -> FetchStatus {
        let read = self.read.without_records();
        self.read.records_progress = false;
        match self.replica.as_ref().map_err(|error| *error).and_then(|it| it.read(&read)) {
            Ok(found) if found.diverging.is_none() && self.redirect.is_none() => {
                return FetchStatus::CanWait;
            }
            Ok(_) => {}
            Err(error) => self.replica = Err(error),
        }
        FetchStatus::Settled
    }

    /// Returns true if the follower must learn of an offset without waiting for records.
    fn has_new_offsets(&self) -> bool {
        let Ok(replica) = &self.replica else { return false };
        self.known_high_watermark.is_some_and(|known| replica.progress().high_watermark.0 != known)
            || self.known_log_start.is_some_and(|known| replica.log_start() > known)
    }

    pub(super) fn readable_bytes(&self) -> u64 {
        let (Ok(replica), true) = (&self.replica, self.gets_records) else { return 0 };
        // The first batch is returned regardless of its size.
        let limit = self.read.max_bytes.max(MIN_RESERVATION_BYTES) as u64;
        replica.readable_bytes(&self.read.requester, self.read.from, self.isolation, limit)
    }
}

/// Waits until `least` bytes are readable, a partition change requires a response, or the deadline
/// `until` passes. Adds the targets that `unpark` returns for the parked partitions that change.
///
/// A change costs only the time to check its own partition.
pub(super) async fn await_bytes(
    targets: &mut Vec<FetchTarget>,
    (subscriber, mut unpark): (&Subscriber, impl FnMut(Vec<Slot>) -> Vec<FetchTarget>),
    least: u64,
    until: Instant,
) {
    // The index and the readable bytes of each slot's target.
    let (mut known, mut total) = (BTreeMap::<Slot, (usize, u64)>::new(), 0);
    let mut changed: Vec<usize> = (0..targets.len()).collect();
    loop {
        for index in changed.drain(..) {
            let (target, bytes) = (&targets[index], targets[index].readable_bytes());
            let before = target.slot.and_then(|slot| known.insert(slot, (index, bytes)));
            total = total + bytes - before.map_or(0, |(_, bytes)| bytes);
            if target.has_new_offsets() {
                return;
            }
        }
        if total >= least {
            return;
        }
        let Ok(slots) = timeout_at(until, subscriber.changes()).await else { return };
        let (visited, parked): (Vec<_>, _) =
            slots.into_iter().partition(|it| known.contains_key(it));
        changed.extend(visited.iter().map(|slot| known[slot].0));
        for mut target in unpark(parked) {
            // This fetch has already counted for the partition, as of its start.
            target.read.records_progress = false;
            changed.push(targets.len());
            targets.push(target);
        }
        // Constant changes must not keep the deadline from being checked.
        if is_settled(changed.iter().map(|it| targets[*it].inspect())) || Instant::now() >= until {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::log::batch::tests::batch;
    use crate::replica::Watchlist;
    use crate::replica::tests::edge_cases::leader_with;

    #[test]
    fn initial_check_visits_every_partition() {
        for (statuses, settled) in [
            (vec![FetchStatus::Settled, FetchStatus::CanWait, FetchStatus::CanWait], true),
            (vec![FetchStatus::CanWait, FetchStatus::Settled, FetchStatus::CanWait], true),
            (vec![FetchStatus::CanWait, FetchStatus::CanWait], false),
            (vec![], false),
        ] {
            let mut looked_at = 0;
            let all = statuses.len();
            let statuses = statuses.into_iter().inspect(|_| looked_at += 1);
            assert_eq!(is_settled(statuses), settled);
            assert_eq!(looked_at, all);
        }
    }

    const MAX_WAIT: Duration = Duration::from_millis(500);

    fn consumer_fetch(replica: &Arc<Partition>) -> FetchTarget {
        let partition = FetchPartition::default().with_partition_max_bytes(1_000);
        let read = read_request(&partition, None, FIRST_WITH_FOLLOWER_FETCH);
        FetchTarget::new((0, 0), Ok(Arc::clone(replica)), read, Isolation::ReadCommitted)
    }

    /// Returns the time for which a fetch of `targets` waits.
    async fn wait(mut targets: Vec<FetchTarget>, least: u64) -> Duration {
        let (mut watchlist, start) = (Watchlist::default(), Instant::now());
        for (slot, target) in targets.iter_mut().enumerate() {
            target.slot = Some(slot);
            watchlist.watch(slot, target.replica.as_ref().unwrap());
        }
        let changes = (&*watchlist.subscriber(), |_| Vec::new());
        await_bytes(&mut targets, changes, least, start + MAX_WAIT).await;
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn new_log_start_offset_ends_the_wait_of_a_follower_with_a_session() {
        let leader = leader_with(3);
        let (follower, request) = (Some((NodeId(2), BrokerEpoch(12))), FetchRequest::default());
        let read = read_request(&FetchPartition::default().with_fetch_offset(3), follower, 16);
        let mut target = FetchTarget { read, ..consumer_fetch(&leader.partition) };
        let mut session = None;
        FetchSession::apply(&mut session, &mut request.with_session_epoch(0), 16).unwrap();
        target.prepare_for_follower(session.as_ref());
        let delete = async {
            tokio::time::sleep(MAX_WAIT / 2).await;
            leader.partition.delete_records(Some(Offset(1))).unwrap();
        };
        assert_eq!(tokio::join!(wait(vec![target], 1), delete).0, MAX_WAIT / 2);
    }

    #[test]
    fn r7_rejection_of_a_stale_broker_epoch_is_the_response() {
        let leader = leader_with(1);
        let stale = Some((NodeId(2), BrokerEpoch(1)));
        let read = read_request(&FetchPartition::default(), stale, FIRST_WITH_FOLLOWER_FETCH);
        let mut target = FetchTarget { read, ..consumer_fetch(&leader.partition) };
        assert_eq!(target.inspect(), FetchStatus::Settled);
        assert_eq!(target.replica.err(), Some(ResponseError::NotLeaderOrFollower));
    }

    #[tokio::test(start_paused = true)]
    async fn append_below_min_bytes_does_not_extend_the_wait() {
        let leader = leader_with(1);
        let append = async {
            tokio::time::sleep(MAX_WAIT / 2).await;
            leader.partition.append(&batch(0, 0, 1).into(), true, None).unwrap();
        };
        let targets = vec![consumer_fetch(&leader.partition)];
        assert_eq!(tokio::join!(wait(targets, u64::MAX), append).0, MAX_WAIT);
    }

    #[tokio::test(start_paused = true)]
    async fn min_bytes_counts_all_partitions() {
        let leaders = [leader_with(3), leader_with(3)];
        let targets: Vec<_> = leaders.iter().map(|it| consumer_fetch(&it.partition)).collect();
        let both = 2 * targets[0].readable_bytes();
        assert_eq!(wait(targets, both).await, Duration::ZERO);
    }
}
