//! Derives a run from a seed, which enables a random subset of the faults with random weights. No kind
//! of step and no weight refers to a particular defect.
//!
//! A delayed request matters only if something changes before it arrives. Some runs therefore follow
//! it with a fault that its recipient does not learn of.

use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::super::steps::Id;
use super::steps::{
    Action, BROKERS, Change, Lag, MAX_PARTITIONS, Move, NOW, PRODUCERS, Place, Setup, Step, TOPICS,
    Via,
};
use crate::log::Outcome;
use crate::replica::offsets_topic::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::transactions::state::Protocol;

/// Generates a step that concerns a broker.
type Kind = fn(&mut Swarm, Id) -> Step;

/// The kinds that every run has.
const BASIC: &[Kind] = &[
    |it, _| it.consume(),
    |_, id| Step::Inspect(id),
    |it, id| Step::Routine(id, it.choose(&[1, 2])),
    |it, _| Step::Deliver(it.message()),
    |_, id| Step::Start(id),
    |it, id| Step::Lag(id, it.choose(&[Lag::Everything, Lag::Everything, Lag::Replicas])),
    |_, id| Step::CatchUp(id),
    |it, id| Step::Create(it.topic(), it.choose(&[1, MAX_PARTITIONS]), id),
];

const DEPOSE: Kind = |it, _| Step::Depose(it.message());

const OPTIONAL: &[Kind] = &[
    |it, _| Step::Reset(it.message()),
    |it, _| Step::Lose(it.message()),
    |it, _| Step::Elapse(it.choose(&[100, 1_100, 1_100, 6_000])),
    |_, id| Step::Compact(id),
    |it, id| it.choose(&[Step::Stop(id), Step::Kill(id)]),
    |it, id| Step::Apply(id, it.choose(&[1, 2, 4])),
    |_, id| Step::Fence(id),
    DEPOSE,
    |it, id| {
        let (topic, index) = it.place();
        Step::Elect((it.choose(&[topic, OFFSETS_TOPIC, TRANSACTIONS_TOPIC]), index), id)
    },
    |it, _| Step::Delete(it.topic()),
    |it, _| Step::Grow(it.topic()),
];

pub(super) struct Swarm {
    rng: ChaCha8Rng,
    pub(super) setup: Setup,
    pub(super) length: usize,
    kinds: Vec<(Kind, u32)>,
    /// The weights of a write, an offset, a commit, an abort and a restart.
    actions: [u32; 5],
    producers: Vec<usize>,
    topics: &'static [&'static str],
    /// The probability of a round in which every producer and broker takes its next step.
    diligence: f64,
    /// The probability that a step's messages are delayed.
    lateness: f64,
    /// The probability that a round delivers a delayed message.
    flow: f64,
    /// The probability that a producer stops waiting in a round.
    impatience: f64,
    /// The probability that a client uses some broker's metadata instead of the current one.
    staleness: f64,
    /// The probability that a fault overtakes a producer's delayed request.
    pursuit: f64,
}

impl Swarm {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut kinds: Vec<_> =
            BASIC.iter().map(|kind| (*kind, 8 << rng.random_range(0..5))).collect();
        let (share, scale) = (rng.random_range(0.4..1.0), 2_u32 << rng.random_range(0..4));
        for kind in OPTIONAL {
            if rng.random_bool(share) {
                kinds.push((*kind, scale << rng.random_range(0..4)));
            }
        }
        let mut producers: Vec<_> = (0..PRODUCERS).collect();
        producers.truncate(*[1, 2, 2, 2, 3].choose(&mut rng).unwrap());
        let setup = Setup {
            replicas: (rng.random_range(2..=BROKERS), rng.random_range(1..=BROKERS)),
            min_isr: rng.random_range(1..=2),
            shards: *[1, 1, 2].choose(&mut rng).unwrap(),
            leaders: std::array::from_fn(|_| rng.random_range(0..BROKERS)),
            protocols: std::array::from_fn(|_| {
                *[Protocol::V1, Protocol::V2].choose(&mut rng).unwrap()
            }),
            timeout_ms: *[3_000, 10_000, 30_000, 30_000].choose(&mut rng).unwrap(),
        };
        Self {
            setup,
            length: 400 << rng.random_range(0..2),
            kinds,
            actions: [32_u32, 16, 16, 8, 1].map(|weight| weight << rng.random_range(0..3)),
            producers,
            topics: &TOPICS[..rng.random_range(1..=TOPICS.len())],
            diligence: *[0.2, 0.4, 0.6].choose(&mut rng).unwrap(),
            lateness: *[0.0, 0.03, 0.1, 0.2].choose(&mut rng).unwrap(),
            flow: *[0.0, 0.3, 0.8].choose(&mut rng).unwrap(),
            impatience: *[0.05, 0.2, 0.5].choose(&mut rng).unwrap(),
            staleness: *[0.0, 0.5, 1.0].choose(&mut rng).unwrap(),
            pursuit: *[0.0, 0.5, 1.0].choose(&mut rng).unwrap(),
            rng,
        }
    }

    /// Returns the next steps. Some may be impossible.
    pub(super) fn next(&mut self) -> Vec<Move> {
        let mut brokers: [Id; BROKERS] = std::array::from_fn(|id| id);
        brokers.shuffle(&mut self.rng);
        let mut steps = Vec::new();
        if self.rng.random_bool(self.diligence) {
            for index in self.producers.clone() {
                steps.extend(self.rng.random_bool(self.impatience).then_some(Step::TimeOut(index)));
                steps.push(Step::Produce(index, self.action(), self.via()));
            }
            steps.extend(self.rng.random_bool(self.flow).then(|| Step::Deliver(self.message())));
            steps.extend(brokers.map(|id| Step::Routine(id, 2)));
        } else {
            let (kind, _) =
                *self.kinds.choose_weighted(&mut self.rng, |(_, weight)| *weight).unwrap();
            let count = self.choose(&[1, 1, 1, 2]);
            steps = self.steps_of(kind, &brokers[..count]);
        }
        let mut moves = Vec::new();
        for step in steps {
            let is_late = self.rng.random_bool(self.lateness);
            moves.push((step, if is_late { self.rng.random_range(0..3) } else { NOW }));
            if is_late && matches!(step, Step::Produce(..)) && self.rng.random_bool(self.pursuit) {
                let other = self.choose(OPTIONAL);
                let kind = self.choose(&[DEPOSE, other]);
                let fault = self.steps_of(kind, &brokers[..1]);
                moves.extend([Step::LagRecipient].into_iter().chain(fault).map(|it| (it, NOW)));
            }
        }
        moves
    }

    fn steps_of(&mut self, kind: Kind, brokers: &[Id]) -> Vec<Step> {
        let mut steps: Vec<_> = brokers.iter().map(|id| kind(self, *id)).collect();
        // A topic that stays deleted would stop its clients for most of the run.
        if let Some(&Step::Delete(topic)) = steps.last()
            && self.rng.random_ratio(3, 4)
        {
            steps.push(Step::Create(topic, self.choose(&[1, MAX_PARTITIONS]), brokers[0]));
        }
        steps
    }

    fn choose<T: Copy>(&mut self, values: &[T]) -> T {
        *values.choose(&mut self.rng).unwrap()
    }

    fn message(&mut self) -> usize {
        self.rng.random_range(0..12)
    }

    fn topic(&mut self) -> &'static str {
        self.choose(self.topics)
    }

    fn place(&mut self) -> Place {
        (self.topic(), self.choose(&[0, 0, 0, MAX_PARTITIONS - 1]))
    }

    fn via(&mut self) -> Via {
        self.rng.random_bool(self.staleness).then(|| self.rng.random_range(0..BROKERS))
    }

    fn action(&mut self) -> Action {
        let (place, end) = (self.place(), Action::End);
        let all = [
            Action::Write(place),
            Action::Commit(place),
            end(Outcome::Commit),
            end(Outcome::Abort),
            Action::Restart,
        ];
        let weighted: Vec<_> = all.into_iter().zip(self.actions).collect();
        weighted.choose_weighted(&mut self.rng, |(_, weight)| *weight).unwrap().0
    }

    fn consume(&mut self) -> Step {
        let change = match self.rng.random_range(0..8) {
            0 => Change::Delete(self.place()),
            1 => Change::DeleteGroup,
            _ => Change::Commit([self.place(), self.place()]),
        };
        Step::Consume(change, self.via())
    }
}
