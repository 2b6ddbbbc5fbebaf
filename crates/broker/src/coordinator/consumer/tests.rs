//! Tests of the state machine, the assignors and the records, without a coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use replication::types::TopicId;
use tokio::time::Instant;
use uuid::Uuid;

use super::assignors::{Subscriber, TopicSizes, assign};
use super::group::{Accepted, ConsumerGroup, Context, Topics};
use super::member::{Heartbeat, Partitions, Pattern};
use super::records::{Replay, changes};

const SESSION: Duration = Duration::from_secs(10);
const REBALANCE_MS: i32 = 15_000;
const NAMES: [&str; 3] = ["a", "ab", "c"];

#[derive(Default)]
struct Catalog {
    version: u64,
    topics: BTreeMap<String, (TopicId, i32)>,
}

impl Topics for Catalog {
    fn version(&self) -> u64 {
        self.version
    }

    fn names(&self) -> Vec<String> {
        self.topics.keys().cloned().collect()
    }

    fn find(&self, name: &str) -> Option<(TopicId, i32)> {
        self.topics.get(name).copied()
    }
}

fn topic(id: u128) -> TopicId {
    TopicId(Uuid::from_u128(id))
}

/// Returns partitions of topic 1.
fn partitions(indexes: &[i32]) -> Partitions {
    indexes.iter().map(|index| (topic(1), *index)).collect()
}

/// A group with its topics, its clock and its compacted log.
struct World {
    group: ConsumerGroup,
    catalog: Catalog,
    now: Instant,
    log: BTreeMap<Bytes, Option<Bytes>>,
}

impl World {
    /// Topic `a` has ID 1 and two partitions.
    fn new() -> Self {
        let catalog = Catalog { version: 0, topics: [("a".to_owned(), (topic(1), 2))].into() };
        let group = ConsumerGroup::default();
        let log = changes("g", None, Some(&group)).into_iter().collect();
        Self { group, catalog, now: Instant::now(), log }
    }

    fn send(&mut self, heartbeat: &Heartbeat) -> Result<Accepted, ResponseError> {
        let context = Context {
            now: self.now,
            session_timeout: SESSION,
            max_size: 4,
            assignors: &["uniform", "range"],
            topics: &self.catalog,
        };
        let old = self.group.clone();
        let shortcut = old.clone().keep_alive(heartbeat, &context);
        let result = self.group.heartbeat(heartbeat, &context).map_err(|(error, _)| error);
        let records = changes("g", Some(&old), Some(&self.group));
        assert!(records.is_empty() || (result.is_ok() && shortcut.is_none()), "{heartbeat:?}");
        assert!(shortcut.is_none() || shortcut.as_ref() == result.as_ref().ok());
        self.log.extend(records);
        result
    }

    fn advance(&mut self, time: Duration) -> Vec<String> {
        self.now += time;
        let old = self.group.clone();
        let expired = self.group.expire(self.now);
        self.log.extend(changes("g", Some(&old), Some(&self.group)));
        expired
    }

    /// Replaces the group with what a new coordinator loads, which must be the same.
    fn fail_over(&mut self) {
        let mut replay = Replay::default();
        for (key, value) in self.log.clone() {
            replay.apply(key, value).unwrap();
        }
        let loaded = replay.into_groups(self.now, |_| SESSION).remove("g").unwrap();
        assert!(changes("g", Some(&self.group), Some(&loaded)).is_empty());
        assert_eq!(loaded.metadata_hash, self.group.metadata_hash);
        self.group = loaded;
    }

    fn set_topic(&mut self, name: &str, topic: Option<(TopicId, i32)>) {
        self.catalog.version += 1;
        self.catalog.topics.remove(name);
        self.catalog.topics.extend(topic.map(|topic| (name.to_owned(), topic)));
    }
}

fn beat(member: &str, epoch: i32, owned: Option<&[i32]>) -> Heartbeat {
    let owned = owned.map(partitions);
    Heartbeat { member_id: member.to_owned(), epoch, owned, ..Heartbeat::default() }
}

fn join(member: &str) -> Heartbeat {
    Heartbeat {
        topics: Some(["a".to_owned()].into()),
        rebalance_timeout_ms: Some(REBALANCE_MS),
        ..beat(member, 0, Some(&[]))
    }
}

fn assigned(epoch: i32, indexes: &[i32]) -> Accepted {
    Accepted { epoch, assignment: Some(partitions(indexes)) }
}

/// Returns a group in which `x` must release partition 1 to `y`.
fn revoking() -> World {
    let mut world = World::new();
    assert_eq!(world.send(&join("x")), Ok(assigned(1, &[0, 1])));
    assert_eq!(world.send(&join("y")), Ok(assigned(2, &[])));
    assert_eq!(world.send(&beat("x", 1, Some(&[0, 1]))), Ok(assigned(1, &[0])));
    world
}

#[test]
fn g2_epoch_advances_and_partition_moves_only_after_revocation() {
    let mut world = revoking();
    assert_eq!(world.send(&beat("x", 1, None)), Ok(assigned(1, &[0])));
    assert_eq!(world.send(&beat("x", 1, Some(&[0, 1]))), Ok(assigned(1, &[0])));
    assert_eq!(world.send(&beat("y", 2, None)), Ok(Accepted { epoch: 2, assignment: None }));
    assert_eq!(world.group.state(), "Reconciling");
    assert_eq!(world.send(&beat("x", 1, Some(&[0]))).unwrap().epoch, 2);
    assert_eq!(world.send(&beat("y", 2, None)), Ok(assigned(2, &[1])));
    assert_eq!(world.group.state(), "Stable");
}

#[test]
fn g3_previous_epoch_is_accepted_only_without_released_partitions() {
    let mut world = revoking();
    world.send(&beat("x", 1, Some(&[0]))).unwrap();
    for fenced in [beat("x", 1, Some(&[0, 1])), beat("x", 1, None), beat("x", 3, Some(&[0]))] {
        assert_eq!(world.send(&fenced), Err(ResponseError::FencedMemberEpoch));
    }
    assert_eq!(world.send(&beat("x", 1, Some(&[0]))).unwrap().epoch, 2);
    assert_eq!(world.send(&beat("z", 2, None)), Err(ResponseError::UnknownMemberId));
}

#[test]
fn g4_target_follows_the_topics_that_match_an_expression() {
    let mut world = World::new();
    let by_pattern = Heartbeat { topics: None, pattern: Pattern::new("b|a."), ..join("x") };
    assert_eq!(world.send(&by_pattern), Ok(assigned(1, &[])));
    world.set_topic("abc", Some((topic(2), 1)));
    assert_eq!(world.send(&beat("x", 1, None)).unwrap().epoch, 1);
    world.set_topic("ab", Some((topic(3), 1)));
    let accepted = world.send(&beat("x", 1, None)).unwrap();
    assert_eq!(accepted, Accepted { epoch: 2, assignment: Some([(topic(3), 0)].into()) });
    let unsubscribe = Heartbeat { pattern: Pattern::new(""), ..beat("x", 2, None) };
    assert_eq!(world.send(&unsubscribe), Ok(assigned(2, &[])));
    assert!(Pattern::new("a)(b").is_none());
}

#[test]
fn g4_range_is_contiguous_and_uniform_moves_the_fewest_partitions() {
    let topics: TopicSizes = [(topic(1), 7)].into();
    let previous = [partitions(&[0, 2, 4, 6]), partitions(&[1, 3, 5]), partitions(&[])];
    let members: Vec<_> = std::iter::zip([None, Some("j"), Some("i")], &previous)
        .map(|(instance_id, previous)| Subscriber { instance_id, topics: &topics, previous })
        .collect();
    let expected = [partitions(&[5, 6]), partitions(&[3, 4]), partitions(&[0, 1, 2])];
    assert_eq!(assign("range", &members), expected);
    let expected = [partitions(&[0, 2, 4]), partitions(&[1, 3]), partitions(&[5, 6])];
    assert_eq!(assign("uniform", &members), expected);
}

#[test]
fn g5_session_and_rebalance_timeouts_remove_members() {
    let mut world = revoking();
    assert!(world.advance(Duration::from_secs(9)).is_empty());
    world.send(&beat("x", 1, None)).unwrap();
    assert_eq!(world.advance(Duration::from_secs(1)), ["y"]);
    world.send(&beat("x", 1, None)).unwrap();
    assert!(world.advance(Duration::from_secs(4)).is_empty());
    assert_eq!(world.advance(Duration::from_secs(1)), ["x"]);
    assert_eq!((world.group.state(), world.group.epoch), ("Empty", 4));
}

#[test]
fn g6_static_member_is_replaced_only_after_it_has_left() {
    let mut world = World::new();
    let named = |heartbeat| Heartbeat { instance_id: Some("i".to_owned()), ..heartbeat };
    world.send(&named(join("x"))).unwrap();
    assert_eq!(world.send(&named(join("y"))), Err(ResponseError::UnreleasedInstanceId));
    assert_eq!(world.send(&named(beat("x", -2, None))).unwrap().epoch, -2);
    assert_eq!(world.send(&named(beat("x", 1, None))), Err(ResponseError::FencedMemberEpoch));
    world.fail_over();
    assert_eq!(world.send(&named(join("y"))), Ok(assigned(1, &[0, 1])));
    assert_eq!(world.send(&named(beat("x", 1, None))), Err(ResponseError::FencedInstanceId));
}

#[test]
fn g7_earlier_epoch_commits_only_partitions_that_were_held_since() {
    let commits = |world: &World, epoch, indexes: &[i32]| {
        let partitions: Vec<_> = partitions(indexes).into_iter().collect();
        world.group.check_commit("x", epoch, &partitions).is_ok()
    };
    let mut world = revoking();
    assert_eq!(world.send(&beat("x", 1, Some(&[0]))).unwrap().epoch, 2);
    assert!(commits(&world, 1, &[0]));
    assert!(!commits(&world, 1, &[0, 1]), "partition 1 was released");
    world.send(&beat("y", -1, None)).unwrap();
    assert_eq!(world.send(&beat("x", 2, None)), Ok(assigned(3, &[0, 1])));
    world.fail_over();
    assert!(commits(&world, 1, &[0]) && commits(&world, 3, &[0, 1]));
    assert!(!commits(&world, 1, &[1]) && !commits(&world, 2, &[1]), "it had another owner");
    assert!(!commits(&world, 0, &[0]) && !commits(&world, 4, &[0]));
}

#[test]
fn g8_records_have_the_layout_of_kafkas_schemas() {
    let mut world = World::new();
    world.send(&join("x")).unwrap();
    let value = |key: &[u8]| world.log[key].clone().unwrap().to_vec();
    let of_member = |kind: u8| value(&[0, kind, 0, 1, b'g', 0, 1, b'x']);
    let both = [&[2][..], topic(1).0.as_bytes(), &[3, 0, 0, 0, 0, 0, 0, 0, 1, 0]].concat();
    assert_eq!(value(&[0, 3, 0, 1, b'g'])[..9], [0, 0, 0, 0, 0, 1, 1, 0, 8]);
    assert_eq!(of_member(5), [0, 0, 0, 0, 1, 1, 2, 2, b'a', 1, 0, 0, 0x3a, 0x98, 0, 0]);
    assert_eq!(value(&[0, 6, 0, 1, b'g']), [0, 0, 0, 0, 0, 1, 0]);
    assert_eq!(of_member(7), [&[0, 0][..], &both, &[0]].concat());
    let current = |tags: &[u8]| {
        [&[0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0][..], &both[..both.len() - 1], tags, &[1, 0]].concat()
    };
    assert_eq!(of_member(8), current(&[1, 0, 9, 3, 0, 0, 0, 1, 0, 0, 0, 1]));
    // Earlier releases stored no assignment epochs. They default to the member epoch.
    world.log.insert(vec![0, 8, 0, 1, b'g', 0, 1, b'x'].into(), Some(current(&[0]).into()));
    world.fail_over();
    for (key, value) in &world.log {
        let truncated = value.as_ref().map(|value| value.slice(..3));
        assert_eq!(Replay::default().apply(key.clone(), truncated), None);
    }
}

/// A simulated consumer. It takes new partitions at once, and may be slow to release old ones.
#[derive(Default)]
struct Consumer {
    /// Has every field except `owned`.
    full: Heartbeat,
    owned: Partitions,
    assignment: Partitions,
    must_send_all: bool,
}

impl Consumer {
    fn new(slot: usize, rng: &mut ChaCha8Rng) -> Self {
        let instance_id = (slot < 2).then(|| format!("i{slot}"));
        let full = Heartbeat { instance_id, ..join(&rng.random::<u64>().to_string()) };
        let mut consumer = Self { full, ..Self::default() };
        consumer.subscribe(rng);
        consumer
    }

    fn subscribe(&mut self, rng: &mut ChaCha8Rng) {
        let names = NAMES.iter().filter(|_| rng.random_bool(0.6));
        self.full.topics = Some(names.map(ToString::to_string).collect());
        self.full.pattern = Pattern::new(if rng.random_bool(0.2) { "a.*" } else { "" });
        self.full.assignor = rng.random_bool(0.2).then(|| "range".to_owned());
        self.must_send_all = true;
    }

    fn heartbeat(&mut self, world: &mut World, releases: bool, loses_response: bool) {
        let has_released = releases && self.owned != self.assignment;
        if has_released {
            self.owned.clone_from(&self.assignment);
        }
        let request = if self.must_send_all || has_released {
            Heartbeat { owned: Some(self.owned.clone()), ..self.full.clone() }
        } else {
            beat(&self.full.member_id, self.full.epoch, None)
        };
        let result = world.send(&request);
        self.must_send_all = loses_response || result.is_err();
        match result {
            _ if loses_response => {}
            Ok(Accepted { epoch, assignment }) => {
                self.full.epoch = epoch;
                self.assignment = assignment.unwrap_or_else(|| self.assignment.clone());
                self.owned.extend(&self.assignment);
            }
            Err(error) => {
                assert_ne!(error, ResponseError::FencedMemberEpoch, "its epoch was valid");
                self.full.epoch = 0;
                self.owned.clear();
                self.assignment.clear();
            }
        }
    }
}

fn random_step(world: &mut World, consumers: &mut [Consumer], rng: &mut ChaCha8Rng) {
    let slot = rng.random_range(0..consumers.len());
    let consumer = &mut consumers[slot];
    match rng.random_range(0..30) {
        0 => consumer.subscribe(rng),
        1 => *consumer = Consumer::new(slot, rng),
        2 => {
            let epoch = if consumer.full.instance_id.is_some() { -2 } else { -1 };
            // The member may already have expired.
            let _ = world.send(&Heartbeat { epoch, ..consumer.full.clone() });
            *consumer = Consumer::new(slot, rng);
        }
        3 => {
            let name = NAMES[rng.random_range(0..NAMES.len())];
            let (id, size) = world.catalog.find(name).unwrap_or((topic(rng.random()), 2));
            world.set_topic(name, rng.random_bool(0.8).then_some((id, size + 1)));
        }
        4 => world.fail_over(),
        5 | 6 => drop(world.advance(Duration::from_secs(rng.random_range(0..6)))),
        _ => consumer.heartbeat(world, rng.random_bool(0.5), rng.random_bool(0.2)),
    }
}

fn assert_single_owners(world: &World, consumers: &[Consumer], seed: u64) {
    let group = &world.group;
    let mut held = BTreeSet::new();
    for (id, member) in &group.members {
        assert!(member.current.held().all(|partition| held.insert(*partition)), "seed {seed}");
        assert!(member.current.epoch <= group.assignment_epoch, "seed {seed}");
        for consumer in consumers.iter().filter(|consumer| consumer.full.member_id == *id) {
            let holds = |owned: &(TopicId, i32)| member.current.held().any(|it| it == owned);
            assert!(consumer.owned.iter().all(holds), "seed {seed}");
        }
    }
    assert!(group.assignment_epoch <= group.epoch, "seed {seed}");
}

#[test]
fn g1_partitions_have_one_owner_in_random_histories_and_the_group_converges() {
    for seed in 0..100 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut world = World::new();
        let mut consumers: Vec<_> = (0..4).map(|slot| Consumer::new(slot, rng)).collect();
        for _ in 0..150 {
            random_step(&mut world, &mut consumers, rng);
            assert_single_owners(&world, &consumers, seed);
        }
        // Crashed members expire after ten rounds.
        for _ in 0..20 {
            world.advance(SESSION / 10);
            for consumer in &mut consumers {
                consumer.heartbeat(&mut world, true, false);
            }
            assert_single_owners(&world, &consumers, seed);
        }
        let group = &world.group;
        assert_eq!((group.state(), group.members.len()), ("Stable", 4), "seed {seed}");
        for (name, (id, size)) in &world.catalog.topics {
            let subscribes =
                |it: &&Consumer| group.members[&it.full.member_id].metadata.subscribes_to(name);
            let count = |it: &Consumer| it.owned.iter().filter(|(of, _)| of == id).count();
            let owned: usize = consumers.iter().filter(subscribes).map(count).sum();
            let expected = if group.subscribes_to(name) { *size } else { 0 };
            assert_eq!(owned, usize::try_from(expected).unwrap(), "seed {seed}");
            if group.assignor(&["uniform", "range"]) == "uniform" {
                let least = consumers.iter().filter(subscribes).map(|it| it.owned.len()).min();
                let most = consumers.iter().filter(|it| count(it) > 0).map(|it| it.owned.len());
                assert!(most.max() <= least.map(|least| least + 1), "seed {seed}");
            }
        }
    }
}
