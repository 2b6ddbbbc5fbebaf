//! Generates the lanes of the `mix` workload, one for each kind of traffic in a production cluster.
//!
//! The kinds follow the choices that the protocol gives a client, a topic's owner and an operator.
//! Every broker leads a partition of each, so a fault on any broker meets all of them.
//!
//! Like the presets, they keep apart what together triggers a known defect of Kafka. The episodes avoid
//! `skipped-marker`, by pausing transactions while a partition may have no leader.
//!
//! | rule | avoids, in `docs/findings/` |
//! |---|---|
//! | `DeleteRecords` and retention remove only records from long before any outage | `deleted-divergence` |
//! | no tombstone or marker expires | `missed-tombstone` |
//! | lookups use a topic that has one segment and loses no record | `empty-timestamp-lookup`, `lost-timestamp` |
//! | only a topic with `min.insync.replicas=1` and no compaction moves, and no move replaces another | `empty-elr-member`, `compacted-epoch-start`, `replaced-reassignment` |
//! | a recreated topic has no configs, and `min.insync.replicas` never changes | `inherited-topic-configs`, `erased-elr` |
//! | a recreated topic stays empty until the brokers' next checkpoint | `inherited-high-watermark` |
//! | no request of a transaction is delayed, and one that overlaps ends its producer epoch | `delayed-end-txn` |
//! | the members of a group agree on their protocol and assignor | `migration-during-rebalance`, `endless-rebalance` |

use history::lane::{
    Codec, Configs, DelayedApi, GroupProtocol, LanePlan, ProducerKind, RecordShape, Step,
};
use rand::RngExt as _;

use super::presets::{
    CANCEL, COMMIT, CONFIGURE, DESCRIBE, INDEX, LOOKUP, PRODUCE, READ_END, REASSIGN, SEGMENT_MS,
    Theme,
};
use super::{Generator, MIN_ISR, StepType};
use crate::lanes::sampler::Sampler as _;
use crate::lanes::values::{CODECS, ConfigChoices};
use crate::shared::rng::stream;

const HOUR_MS: i32 = 3_600_000;
/// More than the default of `replica.high.watermark.checkpoint.interval.ms`.
const CHECKPOINT_MS: u16 = 5_500;

const READ: &[StepType] = &[|it| Step::Read {
    partition: it.partition,
    percent: it.recent_percent(),
    committed: it.one_in(2),
    max_bytes: it.pick(&[1, 300, i32::MAX]),
}];
/// Reads as a consumer in another rack does (KIP-392).
const READ_REPLICA: &[StepType] = &[|it| {
    let (broker, percent) = (it.any_broker(), it.recent_percent());
    it.read_replica(broker, percent)
}];
const RESEND: &[StepType] = &[Generator::resend];
/// Elects another replica, as a balancer of leaders does, and makes it show its state.
const ROTATE: &[StepType] = &[Generator::rotate, READ[0], RESEND[0]];
const PLAIN: &[StepType] = &[(|it| it.batch(ProducerKind::Plain)) as StepType; 2];
const LEADER_ONLY: &[StepType] = &[(|it| it.batch(ProducerKind::LeaderOnly)) as StepType; 2];
/// The batch of a producer that lingers.
const LINGERED: &[StepType] = &[|it| {
    let (count, codec) = (it.pick(&[8, 8, 20, 70]), it.pick(CODECS));
    let records = it.keyed_records(count);
    it.write(ProducerKind::Idempotent, codec, records)
}];
/// Exceeds the default `batch.size`, and often a follower's `replica.fetch.max.bytes`.
const LARGE: &[StepType] = &[|it| {
    let bytes = Some(it.pick(&[5_000, 20_000, u16::MAX]));
    let record = RecordShape { key: Some(it.key()), bytes, age_ms: 0 };
    it.write(ProducerKind::Idempotent, Codec::None, vec![record; it.phase % 2 + 1])
}];
const TO_ALL: &[StepType] = &[Generator::produce_all];
const IN_TXN: &[StepType] = &[|it| it.batch(ProducerKind::Transactional)];
const END_TXN: &[StepType] = &[IN_TXN[0], |it| Step::EndTransaction { commit: !it.one_in(3) }];
const END_WITH_OFFSET: &[StepType] = &[|it| it.commit(true), END_TXN[1]];
const fn init_transactions<const V2: bool>(it: &mut Generator) -> Step {
    Step::InitTransactions { v2: V2, timeout_ms: 60_000, resume: it.phase % 2 == 1 }
}

const COMPACTION: &[ConfigChoices] =
    &[("cleanup.policy", &["compact"]), ("min.cleanable.dirty.ratio", &["0.01"]), SEGMENT_MS];
/// The configs that decide what a log keeps, and how it stores that.
const POLICIES: &[ConfigChoices] = &[
    ("cleanup.policy", &["compact", "compact", "compact,delete", "delete"]),
    ("delete.retention.ms", &["3600000"]),
    ("flush.messages", &["1"]),
    ("max.compaction.lag.ms", &["1000"]),
    ("message.timestamp.type", &["LogAppendTime", "CreateTime"]),
    ("min.compaction.lag.ms", &["0", "1000"]),
];
const ONE_IN_SYNC: ConfigChoices = (MIN_ISR, &["1"]);

const IDEMPOTENT: Theme = Theme {
    create: |it| it.spread_topic((3, 3), &[]),
    setup: &[],
    ages_ms: &[],
    sequences: &[
        PRODUCE,
        PRODUCE,
        PRODUCE,
        PRODUCE,
        READ_END,
        READ_END,
        READ,
        READ,
        READ_REPLICA,
        READ_REPLICA,
        RESEND,
        ROTATE,
    ],
    per_phase: 14,
};
const LARGE_RECORDS: Theme = Theme {
    create: |it| it.spread_topic((3, 3), &[("segment.bytes", &["1048576"])]),
    sequences: &[LARGE, LARGE, LARGE, PRODUCE, READ_END, READ, READ_REPLICA, RESEND],
    ..IDEMPOTENT
};
const ROLLED: Theme =
    Theme { create: |it| it.spread_topic((3, 3), &[SEGMENT_MS, INDEX]), ..IDEMPOTENT };
const COMPACTED: Theme = Theme { create: |it| it.spread_topic((3, 3), COMPACTION), ..IDEMPOTENT };
/// Like a repartition topic of Kafka Streams.
const PURGED: Theme = Theme {
    setup: &[|it| Step::ProduceAll { codec: Codec::None, records: it.records(40) }],
    sequences: &[
        PRODUCE,
        PRODUCE,
        PRODUCE,
        PRODUCE,
        PRODUCE,
        READ_END,
        READ_END,
        READ,
        READ_REPLICA,
        ROTATE,
        &[|it| Step::DeleteRecords { partition: it.partition, percent: Some(10) }],
    ],
    ..ROLLED
};
const BATCHED_ACROSS: Theme = Theme {
    create: |it| it.spread_topic((6, 3), &[]),
    sequences: &[TO_ALL, TO_ALL, TO_ALL, TO_ALL, READ, READ_REPLICA, RESEND],
    ..IDEMPOTENT
};
const TRANSACTIONS: &[&[StepType]] = &[
    IN_TXN,
    IN_TXN,
    IN_TXN,
    END_TXN,
    END_TXN,
    END_WITH_OFFSET,
    PRODUCE,
    READ,
    READ,
    READ,
    READ_REPLICA,
    ROTATE,
];
const TRANSACTIONAL: Theme =
    Theme { setup: &[init_transactions::<true>], sequences: TRANSACTIONS, ..IDEMPOTENT };

/// Reads the end of the log with `read_committed`, from the leader and from any replica.
const READ_STABLE: [StepType; 2] = [
    |_| Step::Read { partition: 0, percent: 99, committed: true, max_bytes: i32::MAX },
    |it| Step::ReadReplica { partition: 0, broker: it.any_broker(), percent: 99, committed: true },
];

/// Mixes transactions with writes that do not wait for replication, on a single partition. Other kinds
/// wait for a stalled partition, or write to another one.
///
/// A lane pauses after every fourth step. If the followers stall in the first pause, an uncommitted
/// record precedes the next transaction. If they do in the second, its marker is uncommitted. The last
/// stable offset must pass neither.
const TXN_MIXED: Theme = Theme {
    create: single_partition::<0>,
    setup: &[init_transactions::<true>, PRODUCE[0], PRODUCE[0]],
    sequences: &[&[
        LEADER_ONLY[0],
        IN_TXN[0],
        READ_STABLE[0],
        READ_STABLE[1],
        LEADER_ONLY[0],
        END_TXN[1],
        READ_STABLE[0],
        READ_STABLE[1],
    ]],
    per_phase: 4,
    ..IDEMPOTENT
};

/// The number of phases that a long transaction lasts, which is less than its timeout.
const LONG_TXN_PHASES: usize = 8;
/// A lane aborts after a write with an unknown outcome, which most faults cause. A transaction therefore
/// lasts only if it soon stops writing.
const IN_TXN_IF_NEW: StepType =
    |it| if it.phase % LONG_TXN_PHASES < 2 { IN_TXN[0](it) } else { READ_REPLICA[0](it) };
const END_IF_DUE: StepType =
    |it| if (it.phase + 1) % LONG_TXN_PHASES == 0 { END_TXN[1](it) } else { READ[0](it) };

/// Like a quiet sink that commits at its checkpoints. Its transaction stays open while replicas restart,
/// truncate and are elected, so each must restore it from its own files.
const TXN_LONG: Theme = Theme {
    sequences: &[
        &[IN_TXN_IF_NEW, PRODUCE[0], READ_REPLICA[0], END_IF_DUE],
        &[IN_TXN_IF_NEW, READ[0], ROTATE[0], READ[0], END_IF_DUE],
    ],
    per_phase: 4,
    ..TRANSACTIONAL
};

fn single_partition<const LEADER: u8>(_: &mut Generator) -> Step {
    Step::Create { replicas: vec![vec![LEADER, LEADER + 1, LEADER + 2]], configs: Configs::new() }
}

const KINDS: &[(&str, Theme)] = &[
    // Producers. The Java client and franz-go are idempotent, and batch across partitions.
    ("idempotent", IDEMPOTENT),
    ("batched", BATCHED_ACROSS),
    // The partitions of one request can then wait for different followers.
    (
        "batched-two-replicas",
        Theme { create: |it| it.spread_topic((6, 2), &[ONE_IN_SYNC]), ..BATCHED_ACROSS },
    ),
    (
        "lingered",
        Theme { sequences: &[LINGERED, LINGERED, PRODUCE, READ, READ_REPLICA, RESEND], ..ROLLED },
    ),
    ("large", LARGE_RECORDS),
    // librdkafka is not idempotent by default, and many other libraries use acks=1.
    ("plain", Theme { sequences: &[PLAIN, PLAIN, PLAIN, READ, READ, READ_REPLICA], ..IDEMPOTENT }),
    (
        "acks-1",
        Theme {
            sequences: &[LEADER_ONLY, LEADER_ONLY, LEADER_ONLY, READ_END, READ, READ, READ_REPLICA],
            ..IDEMPOTENT
        },
    ),
    (
        "short-lived",
        Theme {
            sequences: &[
                PRODUCE,
                PRODUCE,
                &[|_| Step::NewProducer, PRODUCE[0]],
                &[|_| Step::BumpEpoch, PRODUCE[0]],
                READ,
                RESEND,
                ROTATE,
            ],
            ..IDEMPOTENT
        },
    ),
    // A client whose requests time out while the broker is still processing them.
    (
        "overlapped",
        Theme {
            sequences: &[
                &[|it| it.overlap(DelayedApi::Produce), PRODUCE[0], READ_END[0], READ_END[1]],
                &[|it| it.overlap(DelayedApi::OffsetCommit), COMMIT[0], COMMIT[0], DESCRIBE[0]],
                PRODUCE,
                READ,
                ROTATE,
            ],
            per_phase: 8,
            ..IDEMPOTENT
        },
    ),
    // Transactions, with version 1 as in librdkafka, and version 2 as in the Java client.
    ("txn-v1", Theme { setup: &[init_transactions::<false>], ..TRANSACTIONAL }),
    ("txn-v2", TRANSACTIONAL),
    ("txn-rolled", Theme { create: ROLLED.create, ..TRANSACTIONAL }),
    ("txn-compacted", Theme { create: COMPACTED.create, ..TRANSACTIONAL }),
    (
        "txn-restarted",
        Theme {
            sequences: &[
                IN_TXN,
                IN_TXN,
                END_TXN,
                END_WITH_OFFSET,
                &[init_transactions::<false>],
                &[init_transactions::<true>],
                READ,
                READ,
            ],
            ..TRANSACTIONAL
        },
    ),
    // The successor of a producer initializes while its last transaction is still ending.
    (
        "txn-overlapped",
        Theme {
            sequences: &[
                &[IN_TXN[0], |it| it.overlap(DelayedApi::EndTxn), END_TXN[1], IN_TXN[0]],
                &[|it| it.overlap(DelayedApi::EndTxn), END_WITH_OFFSET[0], END_TXN[1], IN_TXN[0]],
                &[init_transactions::<false>, IN_TXN[0]],
                &[init_transactions::<true>, IN_TXN[0]],
                READ,
                READ,
            ],
            per_phase: 6,
            ..TRANSACTIONAL
        },
    ),
    // The coordinator aborts the transactions that a pause of the lane or a fault has prolonged.
    (
        "txn-expiring",
        Theme {
            setup: &[|it| Step::InitTransactions {
                v2: it.one_in(2),
                timeout_ms: 1_000,
                resume: false,
            }],
            sequences: &[IN_TXN, IN_TXN, END_TXN, READ, READ],
            per_phase: 6,
            ..TRANSACTIONAL
        },
    ),
    ("txn-long", TXN_LONG),
    ("txn-mixed-1", TXN_MIXED),
    ("txn-mixed-2", Theme { create: single_partition::<1>, ..TXN_MIXED }),
    ("txn-mixed-3", Theme { create: single_partition::<2>, ..TXN_MIXED }),
    // Topics.
    ("rolled", ROLLED),
    ("compacted", COMPACTED),
    (
        "compacted-lingered",
        Theme {
            sequences: &[LINGERED, PRODUCE, PRODUCE, READ, READ_REPLICA, RESEND, ROTATE],
            ..COMPACTED
        },
    ),
    ("purged", PURGED),
    // Records with the times of their events, which are out of order. Sarama has left the largest
    // timestamp of a batch unset.
    (
        "event-time",
        Theme {
            create: |it| it.spread_topic((3, 3), &[INDEX]),
            ages_ms: &[-5_000, 400, 5_000, HOUR_MS],
            sequences: &[
                PRODUCE,
                PRODUCE,
                PRODUCE,
                &[|it| it.batch_without_max_time(ProducerKind::Plain)],
                READ_END,
                READ,
                LOOKUP,
                ROTATE,
            ],
            ..IDEMPOTENT
        },
    ),
    // The log starts with expired records. Later ones are behind a current record, and so must stay.
    (
        "backfilled",
        Theme {
            create: |it| it.spread_topic((3, 3), &[("retention.ms", &["3600000"]), SEGMENT_MS]),
            setup: &[|it| it.aged_to_all(2 * HOUR_MS), |it| it.aged_to_all(0)],
            ages_ms: &[2 * HOUR_MS],
            ..IDEMPOTENT
        },
    ),
    (
        "rewritten",
        Theme {
            create: |it| {
                let codec = ("compression.type", &["uncompressed", "gzip", "lz4", "zstd"][..]);
                it.spread_topic((3, 3), &[codec, ("message.timestamp.type", &["LogAppendTime"])])
            },
            ..IDEMPOTENT
        },
    ),
    // A consumer that commits as a member of its group.
    (
        "group",
        Theme {
            sequences: &[COMMIT, COMMIT, COMMIT, DESCRIBE, &[|_| Step::Join { is_static: true }]],
            ..IDEMPOTENT
        },
    ),
    // The operator.
    (
        "configured",
        Theme {
            sequences: &[
                PRODUCE,
                PRODUCE,
                PRODUCE,
                READ,
                CONFIGURE,
                &[|_| Step::AddPartition, TO_ALL[0]],
                ROTATE,
            ],
            ..IDEMPOTENT
        },
    ),
    (
        "moved",
        Theme {
            create: |it| it.spread_topic((3, 2), &[ONE_IN_SYNC, SEGMENT_MS]),
            sequences: &[
                PRODUCE,
                PRODUCE,
                PRODUCE,
                READ_END,
                READ_REPLICA,
                &[
                    |it| Step::Lead { partition: it.partition, broker: Some(it.any_broker()) },
                    READ[0],
                    RESEND[0],
                ],
            ],
            ..IDEMPOTENT
        },
    ),
    (
        "resized",
        Theme {
            create: |it| it.spread_topic((3, 2), &[ONE_IN_SYNC, SEGMENT_MS]),
            sequences: &[
                PRODUCE,
                PRODUCE,
                READ_END,
                READ,
                RESEND,
                &[CANCEL, REASSIGN, PRODUCE[0]],
                &[|it| Step::Elect { partition: it.partition }],
            ],
            per_phase: 8,
            ..IDEMPOTENT
        },
    ),
    (
        "policy-changed",
        Theme {
            create: COMPACTED.create,
            sequences: &[
                PRODUCE,
                PRODUCE,
                PRODUCE,
                READ,
                READ_REPLICA,
                &[|it| {
                    let config = it.pick(POLICIES);
                    it.change(config)
                }],
            ],
            per_phase: 8,
            ..IDEMPOTENT
        },
    ),
    (
        "recreated",
        Theme {
            sequences: &[
                PRODUCE,
                PRODUCE,
                PRODUCE,
                TO_ALL,
                TO_ALL,
                READ_END,
                READ,
                READ_REPLICA,
                PRODUCE,
                PRODUCE,
                PRODUCE,
                READ_END,
                READ,
                &[IDEMPOTENT.create, |_| Step::Sleep { ms: CHECKPOINT_MS }],
            ],
            per_phase: 8,
            ..IDEMPOTENT
        },
    ),
];

/// The groups with several members, and the protocols from which each draws one.
const GROUPS: [(&str, &[GroupProtocol]); 2] = [
    ("classic-members", &[GroupProtocol::Eager, GroupProtocol::Cooperative]),
    ("consumer-members", &[GroupProtocol::Consumer]),
];

/// The kinds whose logs change with their age and size.
const LASTING: [Theme; 4] = [LARGE_RECORDS, ROLLED, COMPACTED, PURGED];
/// The number of lanes that can live as long as a cluster.
pub const LASTING_LANES: usize = LASTING.len();

pub(in crate::lanes) fn generate_mix(seed: u64, phases: usize) -> Vec<LanePlan> {
    let lane =
        |(kind, theme): &(&str, Theme)| themed_lane(format!("mix-{kind}"), theme, seed, phases);
    let group = |(kind, protocols)| {
        let name = format!("mix-{kind}");
        let mut generator = Generator::new(stream(seed, &name));
        let create = (IDEMPOTENT.create)(&mut generator);
        LanePlan {
            name,
            compared: false,
            phases: generator.uniform_phases(create, protocols, phases),
        }
    };
    KINDS.iter().map(lane).chain(GROUPS.map(group)).collect()
}

/// Generates one round of the lasting lane with this `number`.
pub fn generate_lasting_lane(name: String, number: usize, seed: u64, phases: usize) -> LanePlan {
    let theme = &LASTING[number % LASTING_LANES];
    let mut lane = themed_lane(name, &Theme { per_phase: 6, ..*theme }, seed, phases);
    if let Some(first) = lane.phases.first_mut() {
        first.insert(0, Step::Keep);
    }
    lane
}

fn themed_lane(name: String, theme: &Theme, seed: u64, phases: usize) -> LanePlan {
    let mut generator = Generator { has_cold_keys: true, ..Generator::new(stream(seed, &name)) };
    LanePlan { name, compared: false, phases: generator.themed_phases(theme, phases) }
}

impl Generator {
    /// Samples a position within about the last two phases' records, so that reads stay short.
    fn recent_percent(&mut self) -> u8 {
        let span = u8::try_from(200 / (self.phase + 2)).unwrap_or(100).max(1);
        100 - self.rng.random_range(1..=span)
    }

    /// Samples records that a compacted topic accepts.
    fn keyed_records(&mut self, count: usize) -> Vec<RecordShape> {
        let mut records = self.records(count);
        for record in &mut records {
            record.key.get_or_insert(0);
        }
        records
    }

    fn aged_to_all(&mut self, age_ms: i32) -> Step {
        let records = self.records(5).into_iter().map(|it| RecordShape { age_ms, ..it });
        Step::ProduceAll { codec: Codec::None, records: records.collect() }
    }

    /// Creates a topic whose partitions are led by three brokers in turn. The second three have
    /// their followers in the opposite order of the first.
    fn spread_topic(
        &mut self,
        (partitions, count): (u8, usize),
        configs: &[ConfigChoices],
    ) -> Step {
        let (first, is_reversed) = (self.any_broker(), self.one_in(2));
        let replicas = (0..partitions).map(|partition| {
            let steps = if is_reversed == (partition < 3) { [0, 2, 1] } else { [0, 1, 2] };
            steps[..count].iter().map(|step| first + partition % 3 + step).collect()
        });
        Step::Create { replicas: replicas.collect(), configs: self.one_of_each(configs) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::iter::repeat;

    use super::*;

    fn steps(lane: &LanePlan) -> impl Iterator<Item = &Step> {
        lane.phases.iter().flatten()
    }

    #[test]
    fn each_of_three_brokers_leads_every_kind_with_distinct_followers() {
        let mut kinds = BTreeMap::<_, Vec<Vec<u8>>>::new();
        for (seed, lane) in (0..10).flat_map(|it| repeat(it).zip(generate_mix(it, 1))) {
            let Step::Create { replicas, .. } = &lane.phases[0][0] else { panic!("{lane:?}") };
            let kind = if lane.name.contains("txn-mixed") { "txn-mixed" } else { &lane.name };
            kinds.entry((seed, kind.to_owned())).or_default().extend(replicas.clone());
        }
        for replicas in kinds.values() {
            let brokers = |all: &[u8]| all.iter().map(|it| it % 3).collect::<BTreeSet<_>>().len();
            assert_eq!(brokers(&replicas.iter().map(|it| it[0]).collect::<Vec<_>>()), 3);
            assert!(replicas.iter().all(|it| brokers(it) == it.len()), "{replicas:?}");
        }
    }

    #[test]
    fn no_lane_has_the_trigger_of_a_known_defect_of_kafka() {
        for lane in (0..5).flat_map(|seed| generate_mix(seed, 12)) {
            let has = |name| steps(&lane).any(|it| it.name() == name);
            let sets = |name| steps(&lane).flat_map(Step::configs).any(|it| it.0 == name);
            let moves = has("reassign")
                || steps(&lane).any(|it| matches!(it, Step::Lead { broker: Some(_), .. }));
            let replaces_move = (steps(&lane).zip(steps(&lane).skip(1)))
                .any(|(a, b)| b.name() == "reassign" && a.name() != "cancel-reassignment");
            let is_recreated = steps(&lane).filter(|it| it.name() == "create").count() > 1;
            let writes_at_once = (steps(&lane).zip(steps(&lane).skip(1)).skip(1))
                .any(|(a, b)| a.name() == "create" && *b != Step::Sleep { ms: CHECKPOINT_MS });
            let is_triggered = has("delay")
                || writes_at_once
                || replaces_move
                || (has("lookup") && (has("delete-records") || sets("segment.ms")))
                || (moves && (sets("cleanup.policy") || !sets(MIN_ISR)))
                || (is_recreated && steps(&lane).any(|it| !it.configs().is_empty()));
            assert!(!is_triggered, "{}", lane.name);
        }
    }

    #[test]
    fn long_transaction_writes_in_its_first_phases_and_ends_in_the_last() {
        let lane = themed_lane("a".into(), &TXN_LONG, 1, 2 * LONG_TXN_PHASES);
        let phases_with = |is_wanted: fn(&Step) -> bool| -> Vec<usize> {
            (0..lane.phases.len()).filter(|it| lane.phases[*it].iter().any(is_wanted)).collect()
        };
        assert_eq!(phases_with(|it| matches!(it, Step::EndTransaction { .. })), [7, 15]);
        let writes = phases_with(|it| {
            matches!(it, Step::Produce { producer: ProducerKind::Transactional, .. })
        });
        assert_eq!(writes, [0, 1, 8, 9]);
    }

    #[test]
    fn longer_run_starts_with_the_steps_of_a_shorter_one() {
        let (short, long) = (generate_mix(1, 2), generate_mix(1, 150));
        assert!(short.iter().zip(&long).all(|(short, long)| short.phases == long.phases[..2]));
    }

    #[test]
    fn lasting_lane_has_only_the_state_that_can_be_resumed() {
        let resumable =
            "keep create produce produce-all resend read read-replica lead delete-records";
        for number in 0..LASTING_LANES {
            let lane = generate_lasting_lane("a".into(), number, 1, 20);
            assert!(steps(&lane).all(|step| resumable.split(' ').any(|it| it == step.name())));
        }
    }
}
