//! Generates the steps of share groups, by swarm testing like the other steps.

use history::lane::{
    AckType, Codec, Configs, LanePlan, ProducerKind, RecordShape, ShareLimits, ShareStep, Step,
};
use rand::RngExt as _;

use crate::lanes::sampler::Sampler;
use crate::lanes::share_state::MEMBERS;
use crate::lanes::values::{KEYS, PERCENTAGES};
use crate::shared::rng::{Stream, stream};

/// One in this many lanes has a share group.
const STRIDE: usize = 4;
/// The number of batches that a lane of the `share` workload writes in each phase.
const BATCHES_PER_PHASE: usize = 12;

const OFFSET_RESET: &str = "share.auto.offset.reset";
const ISOLATION: &str = "share.isolation.level";
const DELIVERY_LIMIT: &str = "share.delivery.count.limit";
/// Group configs. A release rejects those that it lacks.
const CONFIGS: &[(&str, &[&str])] = &[
    (OFFSET_RESET, &["earliest", "latest", "by_duration:PT2S"]),
    (ISOLATION, &["read_committed", "read_committed", "read_uncommitted"]),
    (DELIVERY_LIMIT, &["2", "3", "25"]),
    ("share.partition.max.record.locks", &["100"]),
    ("share.record.lock.duration.ms", &["1000", "1000", "10000"]),
    ("share.renew.acknowledge.enable", &["true", "true", "false"]),
];

type StepType = fn(&mut Generator) -> ShareStep;

const ESSENTIAL: &[StepType] = &[Generator::fetch, Generator::acknowledge];
const OF_MEMBERS: &[StepType] = &[
    |it| ShareStep::Close { member: it.member, abrupt: it.one_in(2) },
    |it| ShareStep::Leave { member: it.member },
    |_| ShareStep::Describe,
];
/// These discard state or widen what the model allows, so fewer lanes have them.
const OF_OPERATORS: &[StepType] = &[
    |it| ShareStep::AlterOffset { partition: it.partition(), percent: it.pick(PERCENTAGES) },
    |_| ShareStep::DeleteOffsets,
    |_| ShareStep::DeleteGroup,
    |it| {
        let (name, values) = it.pick(CONFIGS);
        let value = (!it.one_in(4)).then(|| it.pick(values).to_owned());
        ShareStep::Configure { name: name.to_owned(), value }
    },
];

/// Gives some of `lanes` a share group, whose steps alternate with their others.
pub fn add_share_steps(lanes: &mut [LanePlan], seed: u64) {
    for (number, lane) in lanes.iter_mut().enumerate().step_by(STRIDE) {
        let mut generator = Generator::new(seed, number);
        let mut types = ESSENTIAL.repeat(5);
        types.extend(OF_MEMBERS.iter().filter(|_| !generator.one_in(3)));
        types.extend(OF_OPERATORS.iter().filter(|_| generator.one_in(5)));
        let mut steps = generator.configs();
        for phase in &mut lane.phases {
            // A late transactional request has known effects on every kind of consumer.
            for step in phase.drain(..).filter(|it| !matches!(it, Step::Delay { .. })) {
                steps.push(step);
                if generator.one_in(4) {
                    steps.push(generator.produce(ProducerKind::Plain));
                }
                for _ in 0..generator.pick(&[0, 1, 2, 3]) {
                    steps.push(generator.step(&types));
                }
            }
            *phase = std::mem::take(&mut steps);
        }
    }
}

/// Generates a lane that only produces and consumes, on a topic with default configs.
pub(super) fn consuming_lane(seed: u64, number: usize, phases: usize) -> LanePlan {
    let mut generator = Generator::new(seed, number);
    generator.members = MEMBERS;
    generator.acks.extend([AckType::Accept; 4]);
    let is_transactional = number % 3 == 1;
    let replicas = vec![vec![0, 1, 2], vec![1, 2, 0], vec![2, 0, 1]];
    let mut steps = vec![
        Step::Create { replicas, configs: Configs::new() },
        configure(OFFSET_RESET, "earliest"),
        configure(DELIVERY_LIMIT, if number % 3 == 2 { "3" } else { "25" }),
    ];
    if is_transactional {
        steps.push(configure(ISOLATION, "read_committed"));
        steps.push(Step::InitTransactions { v2: true, timeout_ms: 10_000, resume: false });
    }
    let phases = (0..phases).map(|_| {
        for _ in 0..BATCHES_PER_PHASE {
            if is_transactional && generator.one_in(2) {
                steps.push(generator.produce(ProducerKind::Transactional));
                steps.push(Step::EndTransaction { commit: !generator.one_in(3) });
            } else {
                steps.push(generator.produce(ProducerKind::Idempotent));
            }
            steps.extend(ESSENTIAL.repeat(2).into_iter().map(|it| generator.step(&[it])));
        }
        steps.push(generator.step(OF_MEMBERS));
        std::mem::take(&mut steps)
    });
    LanePlan { name: format!("s{seed:x}share{number}"), compared: false, phases: phases.collect() }
}

fn configure(name: &str, value: &str) -> Step {
    Step::Share(ShareStep::Configure { name: name.to_owned(), value: Some(value.to_owned()) })
}

struct Generator {
    rng: Stream,
    members: u8,
    member: u8,
    acks: Vec<AckType>,
}

impl Sampler for Generator {
    fn stream(&mut self) -> &mut Stream {
        &mut self.rng
    }
}

impl Generator {
    fn new(seed: u64, number: usize) -> Self {
        let mut rng = stream(seed, &format!("share group {number}"));
        let mut acks = vec![AckType::Release, AckType::Reject, AckType::Renew, AckType::Keep];
        acks.retain(|_| rng.random_ratio(2, 3));
        acks.push(AckType::Accept);
        Self { members: rng.random_range(1..=MEMBERS), rng, member: 0, acks }
    }

    fn partition(&mut self) -> u8 {
        self.rng.random_range(0..3)
    }

    fn step(&mut self, types: &[StepType]) -> Step {
        if self.one_in(3) {
            self.member = self.rng.random_range(0..self.members);
        }
        Step::Share(self.pick(types)(self))
    }

    fn configs(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for &(name, values) in CONFIGS {
            // Only `earliest` makes a group responsible for every record.
            if name == OFFSET_RESET && !self.one_in(4) {
                steps.push(configure(name, "earliest"));
            } else if self.one_in(2) {
                steps.push(configure(name, self.pick(values)));
            }
        }
        steps
    }

    fn produce(&mut self, producer: ProducerKind) -> Step {
        let count = self.pick(&[1, 2, 3, 5, 20]);
        let shape = |_| RecordShape { key: Some(self.pick(KEYS)), bytes: Some(1), age_ms: 0 };
        let records = (0..count).map(shape).collect();
        Step::Produce {
            partition: self.partition(),
            producer,
            codec: Codec::None,
            records,
            max_time_ms: None,
        }
    }

    fn fetch(&mut self) -> ShareStep {
        let limits = ShareLimits {
            records: self.pick(&[1, 2, 5, 500, 500]),
            bytes: self.pick(&[1, 300, 1 << 20, 1 << 20]),
            batch: self.pick(&[1, 3, 500]),
            strict: self.one_in(3),
        };
        ShareStep::Fetch { member: self.member, partition: self.partition(), limits }
    }

    fn acknowledge(&mut self) -> ShareStep {
        let acks = self.acks.clone();
        let types = (0..self.pick(&[1, 1, 2, 3])).map(|_| self.pick(&acks)).collect();
        ShareStep::Acknowledge { member: self.member, types, fetch: self.one_in(3) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::lanes::generator::generate_lanes;

    #[test]
    fn every_share_step_is_generated_and_documented() {
        let mut lanes = generate_lanes(1, 120, 3);
        add_share_steps(&mut lanes, 1);
        let steps = lanes.into_iter().flat_map(|lane| lane.phases).flatten();
        let generated: BTreeSet<String> =
            steps.filter_map(|it| Some(serde_json::json!(it)["do"].as_str()?.to_owned())).collect();
        // The error lists every variant.
        let error = serde_json::from_str::<ShareStep>(r#"{"do": ""}"#).unwrap_err().to_string();
        assert_eq!(generated, error.split('`').skip(3).step_by(2).map(str::to_owned).collect());
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/lanes.md");
        let page = std::fs::read_to_string(path).unwrap();
        for name in generated {
            assert!(page.contains(&format!("`{name}`")), "{name}");
        }
    }
}
