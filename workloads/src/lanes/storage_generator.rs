//! Adapts generated lanes to a cluster with tiered storage or several log directories.

use history::lane::{Configs, LanePlan, Step};
use rand::RngExt as _;

use super::sampler::Sampler;
use super::values::PERCENTAGES;
use crate::shared::rng::{Stream, stream};

pub(super) const REMOTE_STORAGE: &str = "remote.storage.enable";
const ADDED_STEPS_PER_PHASE: usize = 3;

/// The limits at which a broker deletes its copy of an uploaded segment. -2 is the total retention.
const LOCAL_RETENTION: &[(&str, &[&str])] = &[
    ("local.retention.bytes", &["0", "0", "1", "500", "-2"]),
    ("local.retention.ms", &["0", "1", "1000", "-2"]),
];
/// The configs that postpone, stop or undo uploads (KIP-950).
const COPYING: &[(&str, &[&str])] = &[
    ("remote.copy.lag.bytes", &["0", "1", "-1"]),
    ("remote.copy.lag.ms", &["0", "1", "-1"]),
    ("remote.log.copy.disable", &["true", "false"]),
    ("remote.log.delete.on.disable", &["true", "false"]),
];
const TOTAL_RETENTION: &[(&str, &[&str])] =
    &[("retention.bytes", &["-1", "1000"]), ("retention.ms", &["-1", "2000", "3600000"])];

/// The storage features of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct LaneStorage {
    pub is_tiered: bool,
    pub has_log_dirs: bool,
}

impl LaneStorage {
    /// Gives two in three lanes a tiered topic, and lets one in three move its replicas.
    pub fn adapt(self, mut lanes: Vec<LanePlan>) -> Vec<LanePlan> {
        for lane in &mut lanes {
            // The name of a generated lane contains its seed.
            let mut generator = Generator(stream(0, &format!("storage of {}", lane.name)));
            let (is_tiered, moves) = (!generator.one_in(3), generator.one_in(3));
            if self.is_tiered && is_tiered {
                generator.tier(lane);
            }
            if self.has_log_dirs && moves {
                generator.insert(
                    lane,
                    &[|it| Step::MoveReplica {
                        partition: it.index(),
                        replica: it.pick(&[0, 0, 1, 2]),
                        dir: it.index(),
                    }],
                );
            }
        }
        lanes
    }
}

type StepType = fn(&mut Generator) -> Step;

/// The steps that treat remote segments differently. A lane uses a random subset.
const TIERED_STEPS: &[StepType] = &[
    |it| Step::Lookup { partition: it.index() },
    |it| Step::DeleteRecords { partition: it.index(), percent: Some(it.pick(PERCENTAGES)) },
    |it| Step::Read {
        partition: it.index(),
        percent: it.pick(PERCENTAGES),
        committed: it.one_in(2),
        max_bytes: it.pick(&[1, 300, i32::MAX]),
    },
    |it| Step::Reassign {
        partition: it.index(),
        replicas: (0..it.pick(&[1, 2, 3])).map(|_| it.index()).collect(),
    },
    |it| Step::Elect { partition: it.index() },
    |it| it.configure(LOCAL_RETENTION),
    |it| it.configure(TOTAL_RETENTION),
];

/// The transitions of KIP-950: to a read-only remote log, to none, and back.
const SWITCHES: &[StepType] = &[
    |it| it.configure(COPYING),
    |it| {
        let (enabled, name) = it.pick(&[
            ("true", "remote.log.copy.disable"),
            ("false", "remote.log.delete.on.disable"),
        ]);
        Step::ReplaceConfigs { configs: configs(&[(REMOTE_STORAGE, enabled), (name, "true")]) }
    },
    |it| {
        let mut configs = Configs::new();
        it.enable(&mut configs);
        Step::ReplaceConfigs { configs }
    },
];

pub(super) fn configs(pairs: &[(&str, &str)]) -> Configs {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

struct Generator(Stream);

impl Sampler for Generator {
    fn stream(&mut self) -> &mut Stream {
        &mut self.0
    }
}

impl Generator {
    fn tier(&mut self, lane: &mut LanePlan) {
        let switches = self.one_in(5);
        for step in lane.phases.iter_mut().flatten() {
            match step {
                // `LocalTieredStorage` appends the topic's ID to its name in one file name.
                Step::Name { longest, .. } => *longest = false,
                // Kafka cannot tier a topic that was ever compacted.
                Step::Configure { name, .. } if name == "cleanup.policy" => {
                    *step = self.configure(LOCAL_RETENTION);
                }
                Step::Create { configs, .. } | Step::ReplaceConfigs { configs } => {
                    configs.remove("cleanup.policy");
                    if !(switches && self.one_in(2)) {
                        self.enable(configs);
                    }
                }
                _ => {}
            }
        }
        let mut types: Vec<StepType> =
            TIERED_STEPS.iter().copied().filter(|_| self.one_in(3)).collect();
        types.extend(SWITCHES.iter().filter(|_| switches));
        self.insert(lane, &types);
        for steps in &mut lane.phases {
            let position = self.0.random_range(steps.len() / 2..=steps.len());
            steps.insert(position, Step::Offload { partition: self.index() });
        }
    }

    fn enable(&mut self, all: &mut Configs) {
        let segment_ms = self.pick(&["1", "500"]);
        all.entry("segment.ms".to_owned()).or_insert_with(|| segment_ms.to_owned());
        all.extend(configs(&[(REMOTE_STORAGE, "true"), self.config(LOCAL_RETENTION)]));
    }

    fn insert(&mut self, lane: &mut LanePlan, types: &[StepType]) {
        for steps in lane.phases.iter_mut().filter(|_| !types.is_empty()) {
            for _ in 0..ADDED_STEPS_PER_PHASE {
                let step = self.pick(types)(self);
                steps.insert(self.0.random_range(0..=steps.len()), step);
            }
        }
    }

    fn config<'t>(&mut self, table: &[(&'t str, &[&'t str])]) -> (&'t str, &'t str) {
        let (name, values) = self.pick(table);
        (name, self.pick(values))
    }

    fn configure(&mut self, table: &[(&str, &[&str])]) -> Step {
        let (name, value) = self.config(table);
        Step::Configure { name: name.to_owned(), value: Some(value.to_owned()) }
    }

    /// Samples a partition, broker or log directory.
    fn index(&mut self) -> u8 {
        self.0.random_range(0..4)
    }
}
