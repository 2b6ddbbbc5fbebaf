//! The server-side assignors (G4). Each gives every partition of a subscribed topic to exactly one
//! subscriber.
//!
//! `uniform` keeps the previous target where it is still valid, and gives each other partition to
//! the subscriber with the fewest. The member with the most partitions then gives one to a
//! subscriber that has at least two fewer, until no member can. Each move lowers the sum of the
//! squared counts, so this ends. With equal subscriptions, the counts differ by at most one.

use std::collections::{BTreeMap, BTreeSet};

use replication::types::TopicId;

use super::member::Partitions;

/// Partition counts by topic.
pub(crate) type TopicSizes = BTreeMap<TopicId, i32>;

/// A member, as an assignor sees it.
#[derive(Debug)]
pub(super) struct Subscriber<'a> {
    pub(super) instance_id: Option<&'a str>,
    pub(super) topics: &'a TopicSizes,
    pub(super) previous: &'a Partitions,
}

/// Returns each member's target assignment, in the order of `members`.
pub(super) fn assign(assignor: &str, members: &[Subscriber<'_>]) -> Vec<Partitions> {
    let topics: TopicSizes =
        members.iter().flat_map(|member| member.topics).map(|(id, size)| (*id, *size)).collect();
    if assignor == "range" { range(members, &topics) } else { uniform(members, &topics) }
}

/// Splits each topic into contiguous ranges, so that equally sized topics are co-partitioned.
fn range(members: &[Subscriber<'_>], topics: &TopicSizes) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); members.len()];
    // Static members keep their position when their member IDs change.
    let mut order: Vec<usize> = (0..members.len()).collect();
    order.sort_by_key(|member| {
        let instance_id = members[*member].instance_id;
        (instance_id.is_none(), instance_id)
    });
    for (topic, size) in topics {
        let subscribers: Vec<usize> =
            order.iter().copied().filter(|it| members[*it].topics.contains_key(topic)).collect();
        let mut indexes = 0..*size;
        for (position, member) in subscribers.iter().enumerate() {
            let share = indexes.len().div_ceil(subscribers.len() - position);
            targets[*member].extend(indexes.by_ref().take(share).map(|index| (*topic, index)));
        }
    }
    targets
}

/// Members as (partition count, index), in ascending order.
type ByLoad = BTreeSet<(usize, usize)>;

fn uniform(members: &[Subscriber<'_>], topics: &TopicSizes) -> Vec<Partitions> {
    let mut unassigned: Partitions =
        topics.iter().flat_map(|(topic, size)| (0..*size).map(|index| (*topic, index))).collect();
    let mut targets: Vec<Partitions> = Vec::with_capacity(members.len());
    for member in members {
        let subscribed = member.previous.iter().filter(|it| member.topics.contains_key(&it.0));
        targets.push(subscribed.filter_map(|partition| unassigned.take(partition)).collect());
    }
    let mut by_load: ByLoad = targets.iter().map(Partitions::len).zip(0..).collect();
    for partition in unassigned {
        let least = by_load.iter().find(|(_, it)| members[*it].topics.contains_key(&partition.0));
        if let Some(&(load, member)) = least {
            targets[member].insert(partition);
            set_load(&mut by_load, (load, member), load + 1);
        }
    }
    while balance(members, &mut targets, &mut by_load) {}
    targets
}

/// Lets each member give away partitions until it cannot. Returns true if any partition moved.
fn balance(members: &[Subscriber<'_>], targets: &mut [Partitions], by_load: &mut ByLoad) -> bool {
    let mut donors = by_load.clone();
    let mut has_moved = false;
    while let Some((high, from)) = donors.pop_last() {
        let mut receivers = by_load.iter().take_while(|(low, _)| low + 1 < high);
        let found = receivers.find_map(|&(low, to)| {
            let partition = targets[from].iter().rfind(|it| members[to].topics.contains_key(&it.0));
            Some((low, to, *partition?))
        });
        let Some((low, to, partition)) = found else { continue };
        targets[from].remove(&partition);
        targets[to].insert(partition);
        set_load(by_load, (high, from), high - 1);
        set_load(by_load, (low, to), low + 1);
        set_load(&mut donors, (low, to), low + 1);
        donors.insert((high - 1, from));
        has_moved = true;
    }
    has_moved
}

/// Changes the load of a member, if it is in `members`.
fn set_load(members: &mut ByLoad, (old, member): (usize, usize), new: usize) {
    if members.remove(&(old, member)) {
        members.insert((new, member));
    }
}
