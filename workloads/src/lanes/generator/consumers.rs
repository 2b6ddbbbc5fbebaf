//! Generates the lanes whose group has several members.
//!
//! Each lane selects the protocols and features of its members, and omits some step types, so that a
//! defect of one feature does not hide those of the others.

use std::collections::BTreeSet;

use history::lane::SubscribedTopic::{Missing, Own, Shared};
use history::lane::{
    Configs, ConsumerConfig, ConsumerStep, DelayedApi, GroupProtocol, Step, SubscribedTopic,
    Subscription,
};

use super::Generator;
use crate::lanes::sampler::Sampler as _;
use crate::lanes::values::{ID_SUFFIXES, TOPIC_SUFFIXES};

/// More than other lanes have, because most steps are a single heartbeat.
const STEPS_PER_PHASE: usize = 16;

type StepType = fn(&mut Members<'_>) -> Step;

const POLL_ALL: StepType = |_| Step::Consumer(ConsumerStep::PollAll);
const SUBSCRIBE: StepType = |it| {
    let (member, subscription) = (it.member(), it.subscription());
    Step::Consumer(ConsumerStep::Subscribe { member, subscription })
};
const LEAVE: StepType = |it| {
    let (permanent, rejoins) = (it.generator.one_in(2), it.generator.one_in(2));
    Step::Consumer(ConsumerStep::Leave { member: it.member(), permanent, rejoins })
};
const LOSE_RESPONSE: StepType = |it| {
    let slow = it.generator.one_in(2);
    it.poll(slow, true)
};
const ESSENTIAL: &[StepType] = &[|it| it.start(), |it| it.poll(false, false), POLL_ALL];
const VARIED: &[&[SubscribedTopic]] =
    &[&[Own], &[Own], &[Own, Shared], &[Own, Missing], &[Shared], &[Missing]];

/// Each entry is selected or omitted as a whole.
const OPTIONAL: &[&[StepType]] = &[
    &[|it| it.poll(true, false)],
    &[LOSE_RESPONSE],
    &[SUBSCRIBE],
    &[LEAVE],
    &[
        |it| Step::Consumer(ConsumerStep::Crash { member: it.member() }),
        |_| Step::Consumer(ConsumerStep::Evict),
    ],
    &[|it| it.commit()],
    &[
        |it| it.commit(),
        |it| Step::Delay { api: DelayedApi::OffsetCommit, retried: it.generator.one_in(2) },
        |_| Step::Deliver,
    ],
    &[|it| match it.generator.pick(&[0, 1, 2]) {
        0 => Step::DeleteGroup,
        1 => Step::DeleteOffset { partition: it.generator.partition },
        _ => it.generator.commit(false),
    }],
    &[|_| Step::AddPartition],
    &[|_| Step::Describe],
    &[|it| Step::Sleep { ms: it.generator.pick(&[20, 200, 1_000]) }],
];

struct Members<'a> {
    generator: &'a mut Generator,
    numbers: &'static [u8],
    protocols: &'static [GroupProtocol],
    is_static: &'static [bool],
    uses_pattern: &'static [bool],
    assignors: &'static [Option<&'static str>],
    topics: &'static [&'static [SubscribedTopic]],
    rebalance_timeout_ms: i32,
}

impl Generator {
    pub(super) fn consumer_phases(&mut self, count: usize) -> Vec<Vec<Step>> {
        let mut types = ESSENTIAL.repeat(2);
        types.extend(OPTIONAL.iter().filter(|_| self.one_in(2)).copied().flatten());
        // The model checks less after a deletion.
        if self.one_in(4) {
            types.push(|it| if it.generator.one_in(3) { Step::Delete } else { it.create() });
        }
        let mut steps = Vec::from_iter(self.one_in(3).then(|| Step::Name {
            topic: self.pick(TOPIC_SUFFIXES).to_owned(),
            ids: self.pick(ID_SUFFIXES).to_owned(),
            longest: self.one_in(4),
        }));
        let mut members = Members::new(self);
        steps.push(members.create());
        members.phases(steps, &types, count)
    }

    /// Generates a lane whose classic group keeps rebalancing, because its subscriptions change.
    pub(super) fn rebalancing_phases(
        &mut self,
        protocols: &'static [GroupProtocol],
        count: usize,
    ) -> Vec<Vec<Step>> {
        let mut types = ESSENTIAL.to_vec();
        types.extend([POLL_ALL, POLL_ALL, SUBSCRIBE, SUBSCRIBE, |it| it.commit()]);
        let mut members =
            Members { protocols, numbers: &[0, 1, 2], topics: VARIED, ..Members::new(self) };
        let create = members.create();
        members.phases(vec![create], &types, count)
    }

    /// Generates a lane whose members come and go, all with one of `protocols` and one assignor.
    pub(super) fn uniform_phases(
        &mut self,
        create: Step,
        protocols: &'static [GroupProtocol],
        count: usize,
    ) -> Vec<Vec<Step>> {
        const ASSIGNORS: &[&[Option<&str>]] = &[&[None], &[Some("range")]];
        let mut types = ESSENTIAL.to_vec();
        types.extend([
            SUBSCRIBE,
            LEAVE,
            LOSE_RESPONSE,
            |it| it.poll(true, false),
            |it| it.commit(),
        ]);
        let members = Members {
            protocols: self.pick(&protocols.chunks(1).collect::<Vec<_>>()),
            assignors: self.pick(ASSIGNORS),
            numbers: &[0, 1, 2],
            is_static: &[false, true],
            // The end of the run would wait for its evaluation.
            uses_pattern: &[false],
            topics: VARIED,
            rebalance_timeout_ms: 300_000,
            ..Members::new(self)
        };
        members.phases(vec![create], &types, count)
    }
}

impl<'a> Members<'a> {
    /// Returns `count` phases, the first of which starts with `steps`. Those create the topic.
    fn phases(mut self, mut steps: Vec<Step>, types: &[StepType], count: usize) -> Vec<Vec<Step>> {
        steps.push(self.start());
        let phases = (1..=count).map(|phase| {
            // A new pattern can take 10 s to resolve, for which the whole round would wait.
            if phase == count && phase > 1 {
                self.uses_pattern = &[false];
            }
            for _ in 0..STEPS_PER_PHASE {
                steps.push(self.generator.pick(types)(&mut self));
            }
            // The next phase observes the state after its fault before changing it.
            std::mem::replace(&mut steps, vec![Step::Describe])
        });
        phases.collect()
    }

    fn new(generator: &'a mut Generator) -> Self {
        use GroupProtocol::{Consumer, Cooperative, Eager};
        const NUMBERS: &[&[u8]] = &[&[0, 1], &[0, 1, 2], &[0, 1, 2, 3]];
        const PROTOCOLS: &[&[GroupProtocol]] =
            &[&[Consumer], &[Consumer], &[Consumer, Eager], &[Consumer, Cooperative], &[Eager]];
        const FEATURE: &[&[bool]] = &[&[false], &[false], &[false, true], &[true]];
        const ASSIGNORS: &[&[Option<&str>]] =
            &[&[None], &[Some("range")], &[None, Some("range"), Some("uniform")]];
        const TOPICS: &[&[&[SubscribedTopic]]] = &[&[&[Own, Shared]], VARIED, VARIED];
        Self {
            numbers: generator.pick(NUMBERS),
            protocols: generator.pick(PROTOCOLS),
            is_static: generator.pick(FEATURE),
            uses_pattern: generator.pick(FEATURE),
            assignors: generator.pick(ASSIGNORS),
            topics: generator.pick(TOPICS),
            rebalance_timeout_ms: generator.pick(&[500, 300_000, 300_000, 300_000]),
            generator,
        }
    }

    fn member(&mut self) -> u8 {
        self.generator.pick(self.numbers)
    }

    fn create(&mut self) -> Step {
        let partitions = self.generator.pick(&[1, 2, 3, 4]);
        let replicas = (0..partitions).map(|_| self.generator.replicas(2)).collect();
        Step::Create { replicas, configs: Configs::new() }
    }

    fn subscription(&mut self) -> Subscription {
        let topics = self.generator.pick(self.topics).iter();
        let (pattern, names): (BTreeSet<_>, _) =
            topics.copied().partition(|_| self.generator.pick(self.uses_pattern));
        Subscription { names, pattern }
    }

    fn start(&mut self) -> Step {
        let protocol = self.generator.pick(self.protocols);
        let assignor = self.generator.pick(self.assignors).map(str::to_owned);
        let config = ConsumerConfig {
            protocol,
            is_static: self.generator.pick(self.is_static),
            assignor: assignor.filter(|_| protocol == GroupProtocol::Consumer),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
        };
        let (member, subscription) = (self.member(), self.subscription());
        Step::Consumer(ConsumerStep::Start { member, config, subscription })
    }

    fn poll(&mut self, slow: bool, lost: bool) -> Step {
        Step::Consumer(ConsumerStep::Poll { member: self.member(), slow, lost })
    }

    fn commit(&mut self) -> Step {
        let partition = self.generator.pick(&[0, 1, 2, 3]);
        Step::Consumer(ConsumerStep::Commit { member: self.member(), partition })
    }
}
