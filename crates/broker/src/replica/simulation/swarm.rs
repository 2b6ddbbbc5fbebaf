//! Derives a run from a seed.
//!
//! Each seed enables a random subset of the kinds of steps, with random weights (swarm testing).
//! Omitting some kinds lets the others repeat until they reach states that a uniform mix would undo.
//! No kind and no weight refers to a particular defect.

use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::cluster::Cluster;
use super::machine::{LAG_MAX_MS, PRODUCER_EXPIRATION_MS};
use super::recovery::routine;
use super::steps::{BROKERS, Crash, Hops, Id, Loss, NOW, PRODUCERS, Setup, Step};

/// The topic configs that a run starts with or changes, and their values.
const CONFIGS: &[(&str, &[&str])] = &[
    ("min.insync.replicas", &["1", "2", "2", "2", "3"]),
    ("cleanup.policy", &["delete", "compact", "compact,delete"]),
    ("segment.bytes", &["14", "200", "400", "1000", "100000"]),
    ("segment.ms", &["1000", "1000000000"]),
    ("retention.ms", &["-1", "1000", "5000", "100000"]),
    ("retention.bytes", &["-1", "-1", "200", "1000"]),
    ("min.cleanable.dirty.ratio", &["0", "0", "0.5"]),
    ("min.compaction.lag.ms", &["0", "0", "0", "1000"]),
    ("delete.retention.ms", &["1000", "5000", "1000000000"]),
    ("index.interval.bytes", &["0", "100", "4096"]),
    ("flush.messages", &["1", "3", "1000000", "1000000", "1000000"]),
    ("message.timestamp.type", &["CreateTime", "CreateTime", "LogAppendTime"]),
    ("compression.type", &["producer", "producer", "producer", "uncompressed", "snappy"]),
];

/// Generates a step that concerns a broker.
type Kind = fn(&mut Swarm, Id) -> Step;

/// The kinds that every run needs, besides writes.
const BASIC: &[Kind] = &[
    |it, _| Step::EndTransaction {
        producer: it.producer(),
        commit: it.rng.random(),
        to: it.leader,
        hops: it.hops(),
    },
    |it, _| Step::Retry {
        producer: it.producer(),
        back: it.rng.random_range(0..8),
        to: it.leader,
        hops: it.hops(),
    },
    |it, by| Step::Fetch { by, max_bytes: it.max_bytes(), hops: it.hops() },
    |it, _| Step::AlterPartition(it.leader, it.hops()),
    |it, _| Step::Deliver(it.rng.random_range(0..4), it.hops().max(1)),
    |_, id| Step::Start(id),
    |_, id| Step::CatchUp(id),
];

/// The optional kinds that leave the partition available.
const ORDINARY: &[Kind] = &[
    |it, from| Step::Read {
        from,
        back: it.rng.random_range(0..30),
        max_bytes: it.max_bytes(),
        committed: it.rng.random(),
    },
    |_, id| Step::ListOffsets(id),
    |it, _| Step::DeleteRecords { to: it.leader, back: it.rng.random_range(0..8) },
    |it, _| Step::Elapse(it.choose(&[LAG_MAX_MS / 2, LAG_MAX_MS + 1, 6_000])),
    |it, _| Step::Tick(it.leader),
    |it, _| Step::Sync { on: it.leader, completes: false },
    |_, id| Step::Flush(id),
    |_, id| Step::CheckpointHighWatermark(id),
    |_, id| Step::CheckpointEpochs(id),
    |_, id| Step::Retain(id),
    |it, on| Step::Compact { on, completes: it.hops() == NOW },
    |it, id| Step::Apply(id, it.rng.random_range(1..4)),
    |it, _| Step::TimeOut(it.rng.random_range(0..4)),
    |_, broker| Step::Register { broker, is_response_lost: true },
    |it, _| if it.elects_uncleanly { Step::ElectUnclean } else { Step::ElectPreferred },
];

/// The other optional kinds. A seed also selects how rare all of these are.
const DISRUPTIVE: &[Kind] = &[
    |it, _| Step::Elapse(it.choose(&[100_000, PRODUCER_EXPIRATION_MS])),
    |_, id| Step::Leave(id),
    |_, id| Step::Stop(id),
    |it, id| Step::Crash(id, it.crash()),
    |it, id| Step::CrashAtFsync(id, it.rng.random_range(0..8), it.crash()),
    |it, id| {
        Step::Remove(
            id,
            it.choose(&[Loss::Disk, Loss::PartitionDirectory, Loss::LastSegment, Loss::Sector]),
        )
    },
    |it, id| {
        let file = it.rng.random();
        Step::Remove(id, it.choose(&[Loss::File(file), Loss::HalfOfFile(file)]))
    },
    |_, id| Step::Lag(id),
    |_, id| Step::Fence(id),
    |it, id| {
        if it.rng.random_ratio(1, 8) { Step::Unregister(id) } else { Step::ControllerFailover }
    },
    |it, _| Step::ControllerStalls {
        stalled_ms: it.choose(&[500, 4_000, 20_000]),
        running_ms: it.choose(&[500, 4_000]),
    },
    |it, _| Step::Reassign(it.brokers(), it.choose(&[1, 2, 2, 3, 3, 3, 3, 3, 3, 4])),
    |_, _| Step::CancelReassignment,
    |it, _| {
        let (name, values) = it.choose(CONFIGS);
        Step::Configure(name, it.choose(values))
    },
];

pub(super) struct Swarm {
    rng: ChaCha8Rng,
    pub(super) setup: Setup,
    pub(super) length: usize,
    pub(super) loses_power: bool,
    elects_uncleanly: bool,
    kinds: Vec<(Kind, u32)>,
    producers: Vec<usize>,
    /// The probability that a message is delayed.
    lateness: f64,
    /// The probability that the brokers take their routine steps before the next random one.
    diligence: f64,
    /// The brokers that currently neither start nor take routine steps, as if they were cut off.
    stalled: [bool; BROKERS],
    stall_rate: f64,
    /// A broker that currently acts as the leader.
    leader: Id,
}

impl Swarm {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut kinds: Vec<_> =
            BASIC.iter().map(|kind| (*kind, 32 << rng.random_range(0..4))).collect();
        kinds.push((Self::write, 256 << rng.random_range(0..3)));
        for (optional, scale) in [(ORDINARY, 32), (DISRUPTIVE, 4 << rng.random_range(0..5))] {
            let share = rng.random_range(0.2..0.9);
            for kind in optional {
                if rng.random_bool(share) {
                    kinds.push((*kind, scale << rng.random_range(0..4)));
                }
            }
        }
        let mut producers: Vec<_> = (0..PRODUCERS).collect();
        producers.shuffle(&mut rng);
        producers.truncate(rng.random_range(1..=PRODUCERS));
        let configs =
            CONFIGS.iter().map(|(name, values)| (*name, *values.choose(&mut rng).unwrap()));
        let setup = Setup {
            configs: configs.collect(),
            replicas: if rng.random_ratio(1, 4) { 2 } else { 3 },
            snapshot_bytes: *[1, 500, u64::MAX].choose(&mut rng).unwrap(),
            has_elr: rng.random_ratio(7, 8),
            fsync: rng.random_ratio(1, 4),
        };
        Self {
            setup,
            length: 200 << rng.random_range(0..3),
            loses_power: rng.random(),
            elects_uncleanly: rng.random_ratio(1, 16),
            kinds,
            producers,
            lateness: *[0.0, 0.1, 0.5].choose(&mut rng).unwrap(),
            diligence: *[0.1, 0.2, 0.4].choose(&mut rng).unwrap(),
            stalled: [false; BROKERS],
            stall_rate: *[0.0, 0.01, 0.02, 0.05].choose(&mut rng).unwrap(),
            leader: 0,
            rng,
        }
    }

    /// Returns the next steps. Some may be impossible.
    pub(super) fn next(&mut self, cluster: &Cluster) -> Vec<Step> {
        let mut brokers = self.brokers();
        self.leader =
            brokers.into_iter().find(|id| cluster.machines[*id].leads()).unwrap_or(brokers[0]);
        if self.rng.random_bool(self.stall_rate) {
            self.stalled = [(); BROKERS].map(|()| self.rng.random_ratio(1, 5));
        }
        if self.rng.random_bool(self.diligence) {
            let mut steps = Vec::new();
            for id in brokers {
                match (&cluster.machines[id].process, self.stalled[id]) {
                    (Some(_), false) => steps.extend(routine(id, self.max_bytes())),
                    (None, false) => steps.push(self.choose(&[Step::Fence(id), Step::Start(id)])),
                    (_, true) => steps.extend(self.choose(&[Some(Step::Fence(id)), None])),
                }
            }
            let (producer, to) = (self.producer(), self.leader);
            let unacknowledged = cluster.clients.unacknowledged(producer);
            steps.extend(unacknowledged.map(|back| Step::Retry { producer, back, to, hops: NOW }));
            return steps;
        }
        if self.rng.random_ratio(1, 4) {
            brokers.sort_by_key(|id| *id != self.leader);
        }
        let (kind, _) = *self.kinds.choose_weighted(&mut self.rng, |(_, weight)| *weight).unwrap();
        // Some steps happen on several brokers in a row, as in a rolling restart or an outage.
        let count = self.choose(&[1, 1, 1, 1, 2, BROKERS]);
        let mut steps: Vec<_> = brokers[..count].iter().map(|id| kind(self, *id)).collect();
        steps.retain(|step| !matches!(step, Step::Fetch { by: id, .. } | Step::Start(id) if self.stalled[*id]));
        steps
    }

    fn write(&mut self, _: Id) -> Step {
        Step::Write {
            producer: self.producer(),
            shape: self.rng.random(),
            to: self.leader,
            hops: self.hops(),
        }
    }

    fn choose<T: Copy>(&mut self, values: &[T]) -> T {
        *values.choose(&mut self.rng).unwrap()
    }

    fn brokers(&mut self) -> [Id; BROKERS] {
        let mut brokers = std::array::from_fn(|id| id);
        brokers.shuffle(&mut self.rng);
        brokers
    }

    fn producer(&mut self) -> usize {
        *self.producers.choose(&mut self.rng).unwrap()
    }

    fn hops(&mut self) -> Hops {
        if self.rng.random_bool(self.lateness) { self.rng.random_range(0..NOW) } else { NOW }
    }

    fn max_bytes(&mut self) -> usize {
        self.choose(&[1, 200, 1 << 20, 1 << 20])
    }

    fn crash(&mut self) -> Crash {
        match self.rng.random_range(0..3) {
            1 if self.loses_power => Crash::PowerLoss(0),
            2 if self.loses_power => Crash::PowerLoss(self.rng.random()),
            _ => Crash::Kill,
        }
    }
}
