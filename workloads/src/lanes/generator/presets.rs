//! Generates the lanes of the presets `log`, `groups` and `admin`.
//!
//! A search draws the subjects of each lane. A preset has fixed themes instead, so that every run
//! tests all that its name promises, and its lanes are longer, so that logs grow old. The themes
//! keep apart what only triggers a known defect of Kafka: a lookup never follows the deletion of a
//! whole segment, and a reassignment is cancelled before the next one starts.

use history::lane::{Configs, DelayedApi, GroupProtocol, LanePlan, Step};
use rand::RngExt as _;

use super::{Generator, MAX_PARTITIONS, StepType};
use crate::lanes::sampler::Sampler as _;
use crate::lanes::values::{ConfigChoices, ITERATIONS};
use crate::shared::rng::stream;

/// The lanes of a preset.
pub(crate) struct LanePreset {
    pub(crate) name: &'static str,
    pub(crate) has_groups: bool,
    /// Each theme is one lane.
    themes: &'static [Theme],
    /// The protocol of each further lane, whose group has several members.
    rebalances: &'static [&'static [GroupProtocol]],
}

pub(super) struct Theme {
    pub(super) create: StepType,
    /// The steps that follow the creation.
    pub(super) setup: &'static [StepType],
    /// The ages that some records have.
    pub(super) ages_ms: &'static [i32],
    /// The sequences from which each phase draws. One that is listed twice is twice as likely.
    pub(super) sequences: &'static [&'static [StepType]],
    pub(super) per_phase: usize,
}

pub(super) const PRODUCE: &[StepType] = &[Generator::produce, Generator::produce];
/// Writes a batch, and sends it again after the next step.
const RESEND: &[StepType] =
    &[|_| Step::Deliver, |_| Step::Delay { api: DelayedApi::Produce, retried: true }, PRODUCE[0]];
/// Reads from inside the log, and so often from inside a batch.
const READ: &[StepType] = &[READ_INSIDE; 3];
const READ_INSIDE: StepType = |it| Step::Read {
    partition: it.partition,
    percent: it.rng.random_range(0..100),
    committed: it.one_in(2),
    max_bytes: it.pick(&[1, 300, i32::MAX]),
};
/// Observes the end offset right after a write, which a new leader must not report too low.
pub(super) const READ_END: &[StepType] = &[PRODUCE[0], |it| Step::Read {
    partition: it.partition,
    percent: 100,
    committed: false,
    max_bytes: i32::MAX,
}];
pub(super) const LOOKUP: &[StepType] = &[|it| Step::Lookup { partition: it.partition }];
const DELETE_RECORDS: &[StepType] =
    &[|it| Step::DeleteRecords { partition: it.partition, percent: Some(it.pick(&[10, 25, 50])) }];

/// A lookup between two entries of a sparse index takes another code path.
pub(super) const INDEX: ConfigChoices = ("index.interval.bytes", &["0", "200", "1000"]);
/// Kafka 4 rejects this size, and then rolls its segments only by time.
const SEGMENT_BYTES: ConfigChoices = ("segment.bytes", &["4096"]);
pub(super) const SEGMENT_MS: ConfigChoices = ("segment.ms", &["500"]);
const COMPACTED: &[ConfigChoices] = &[
    ("cleanup.policy", &["compact"]),
    ("min.cleanable.dirty.ratio", &["0.01"]),
    // Brokers must ignore it, because the policy lacks `delete`.
    ("retention.ms", &["1000"]),
    SEGMENT_BYTES,
    SEGMENT_MS,
];

const WRITTEN: Theme = Theme {
    create: |it| it.topic(3, &[INDEX, SEGMENT_BYTES, SEGMENT_MS]),
    setup: &[],
    ages_ms: &[],
    sequences: &[PRODUCE, PRODUCE, PRODUCE, RESEND, READ_END, READ_END, READ, LOOKUP],
    per_phase: 16,
};

const EXPIRING: Theme = Theme {
    ages_ms: &[1, 500],
    sequences: &[PRODUCE, PRODUCE, READ_END, READ_END, READ],
    ..WRITTEN
};

pub(crate) const LOG: LanePreset = LanePreset {
    name: "log",
    has_groups: false,
    themes: &[
        Theme { ages_ms: &[1, 100, 400], ..WRITTEN },
        Theme { ages_ms: &[-300, 400, 5_000], ..WRITTEN },
        Theme {
            sequences: &[PRODUCE, PRODUCE, PRODUCE, RESEND, READ_END, READ, DELETE_RECORDS],
            ..WRITTEN
        },
        Theme {
            create: |it| it.topic(3, &[INDEX]),
            sequences: &[PRODUCE, PRODUCE, PRODUCE, READ_END, LOOKUP, DELETE_RECORDS],
            ..WRITTEN
        },
        Theme { create: |it| it.topic(3, COMPACTED), ..WRITTEN },
        Theme {
            create: |it| it.topic(3, &[COMPACTED, &[("delete.retention.ms", &["200"])]].concat()),
            sequences: &[PRODUCE, PRODUCE, RESEND, READ_END, READ],
            ..WRITTEN
        },
        Theme { create: |it| it.topic(3, &[("retention.ms", &["1000"]), SEGMENT_MS]), ..EXPIRING },
        Theme {
            create: |it| {
                let policy = ("cleanup.policy", &["compact,delete"][..]);
                it.topic(3, &[policy, ("retention.ms", &["1000"]), SEGMENT_MS])
            },
            ..EXPIRING
        },
    ],
    rebalances: &[],
};

pub(super) const COMMIT: &[StepType] = &[|it| it.commit(false), |it| it.commit(false)];
pub(super) const DESCRIBE: &[StepType] = &[|_| Step::Describe];
/// Sends a commit after the member has rejoined or was replaced.
const fn fenced_commit(join: StepType) -> [StepType; 5] {
    [
        |_| Step::Delay { api: DelayedApi::OffsetCommit, retried: false },
        COMMIT[0],
        join,
        |_| Step::Deliver,
        DESCRIBE[0],
    ]
}

const OFFSETS: Theme = Theme {
    create: |it| it.topic(3, &[]),
    setup: &[],
    ages_ms: &[],
    sequences: &[
        COMMIT,
        COMMIT,
        COMMIT,
        COMMIT,
        DESCRIBE,
        DESCRIBE,
        &[|it| Step::DeleteOffset { partition: it.partition }],
        &[|it| if it.one_in(2) { Step::DeleteGroup } else { Step::Describe }],
    ],
    per_phase: 12,
};

pub(crate) const GROUPS: LanePreset = LanePreset {
    name: "groups",
    has_groups: true,
    themes: &[
        // Several groups, so that they have different coordinators.
        OFFSETS,
        OFFSETS,
        // With few writes, a deletion is often the last one before a fault.
        Theme { per_phase: 3, ..OFFSETS },
        Theme { per_phase: 3, ..OFFSETS },
        Theme {
            sequences: &[
                COMMIT,
                COMMIT,
                &fenced_commit(|_| Step::Join { is_static: false }),
                &[|_| Step::Leave, |_| Step::Join { is_static: false }],
            ],
            per_phase: 6,
            ..OFFSETS
        },
        Theme {
            sequences: &[COMMIT, &fenced_commit(|_| Step::Join { is_static: true })],
            per_phase: 6,
            ..OFFSETS
        },
    ],
    rebalances: &[&[GroupProtocol::Eager], &[GroupProtocol::Cooperative]],
};

/// Configs that permit no deletion of a lane's records.
const HARMLESS: &[ConfigChoices] = &[
    ("compression.type", &["lz4", "producer"]),
    ("index.interval.bytes", &["0", "4096"]),
    ("max.message.bytes", &["100000", "1000000"]),
    ("retention.bytes", &["-1", "1000000000", "2000000000"]),
    ("retention.ms", &["-1", "86400000"]),
    ("segment.ms", &["500", "60000"]),
];
pub(super) const CONFIGURE: &[StepType] = &[|it| {
    let config = it.pick(HARMLESS);
    it.change(config)
}];
pub(super) const CANCEL: StepType = |it| Step::CancelReassignment { partition: it.partition };
pub(super) const REASSIGN: StepType = |it| {
    let count = it.pick(&[1, 2, 3]);
    Step::Reassign { partition: it.partition, replicas: it.replicas(count) }
};

const RECREATED: Theme = Theme {
    create: |it| it.topic(3, &[]),
    setup: &[],
    ages_ms: &[],
    sequences: &[
        PRODUCE,
        READ_END,
        CONFIGURE,
        CONFIGURE,
        DELETE_RECORDS,
        &[|_| Step::AddPartition],
        &[|_| Step::NewProducer],
        &[|it| it.topic(3, &[]), PRODUCE[0], READ_INSIDE],
    ],
    per_phase: 8,
};

const MOVED: Theme = Theme {
    create: |it| it.topic(2, &[("min.insync.replicas", &["1"])]),
    setup: &[],
    ages_ms: &[],
    // The result of a cancellation is certain only after a partition's first reassignment.
    sequences: &[
        &[PRODUCE[0], CANCEL, REASSIGN],
        &[|it| it.topic(2, &[("min.insync.replicas", &["1"])]), REASSIGN, CANCEL],
    ],
    per_phase: 1,
};

pub(crate) const ADMIN: LanePreset = LanePreset {
    name: "admin",
    has_groups: false,
    themes: &[
        RECREATED,
        RECREATED,
        Theme {
            create: |it| it.topic(3, HARMLESS),
            sequences: &[
                CONFIGURE,
                &[|_| Step::NewProducer],
                &[|it| {
                    let iterations = (!it.one_in(5)).then(|| it.pick(ITERATIONS));
                    Step::SetUser { mechanism: it.pick(&[1, 2]), iterations }
                }],
            ],
            per_phase: 16,
            ..RECREATED
        },
        MOVED,
        MOVED,
        Theme { per_phase: 4, ..MOVED },
    ],
    rebalances: &[],
};

impl LanePreset {
    pub(crate) fn generate(&self, seed: u64, phases: usize) -> Vec<LanePlan> {
        let lanes = (0..self.themes.len() + self.rebalances.len()).map(|number| {
            let mut generator = Generator::new(stream(seed, &format!("{} {number}", self.name)));
            let phases = match self.themes.get(number) {
                Some(theme) => generator.themed_phases(theme, phases),
                None => generator
                    .rebalancing_phases(self.rebalances[number - self.themes.len()], phases),
            };
            LanePlan { name: format!("s{seed:x}{}{number}", self.name), compared: false, phases }
        });
        lanes.collect()
    }
}

impl Generator {
    pub(super) fn themed_phases(&mut self, theme: &Theme, count: usize) -> Vec<Vec<Step>> {
        (self.is_idempotent, self.ages_ms) = (true, theme.ages_ms);
        let mut steps = vec![(theme.create)(self)];
        steps.extend(theme.setup.iter().map(|step_type| step_type(self)));
        let phases = (0..count).map(|phase| {
            self.phase = phase;
            for _ in 0..theme.per_phase {
                self.partition = self.rng.random_range(0..MAX_PARTITIONS);
                steps.extend(self.pick(theme.sequences).iter().map(|step_type| step_type(self)));
            }
            std::mem::take(&mut steps)
        });
        phases.collect()
    }

    /// Creates a topic with two partitions, and one of the values of each config.
    fn topic(&mut self, replicas: u8, configs: &[ConfigChoices]) -> Step {
        let replicas = vec![self.replicas(replicas), self.replicas(replicas)];
        Step::Create { replicas, configs: self.one_of_each(configs) }
    }

    pub(super) fn one_of_each(&mut self, configs: &[ConfigChoices]) -> Configs {
        configs.iter().map(|(name, it)| ((*name).into(), self.pick(it).to_owned())).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_run_of_a_preset_has_the_steps_that_its_name_promises() {
        for (preset, promised) in [
            (LOG, "delete-records deliver lookup produce read"),
            (GROUPS, "commit consumer delete-offset deliver join"),
            (ADMIN, "cancel-reassignment configure new-producer reassign set-user"),
        ] {
            for seed in 0..20 {
                let lanes = preset.generate(seed, 3);
                let steps = lanes.iter().flat_map(|lane| &lane.phases).flatten();
                let names: BTreeSet<_> = steps.map(Step::name).collect();
                let missing: Vec<_> =
                    promised.split(' ').filter(|it| !names.contains(it)).collect();
                assert_eq!(missing, [""; 0], "{} with seed {seed}", preset.name);
            }
        }
    }

    #[test]
    fn lanes_of_different_presets_can_share_a_cluster() {
        let mut lanes = [LOG, GROUPS, ADMIN].map(|it| it.generate(1, 1)).concat();
        lanes.extend(crate::lanes::generate_lanes(1, 40, 1));
        assert_eq!(lanes.iter().map(|it| &it.name).collect::<BTreeSet<_>>().len(), lanes.len());
    }
}
