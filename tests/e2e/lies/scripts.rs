//! The traffic in which the lies are told: short lanes with the steps of the mix, and a whole run.
//!
//! Each lane also sends requests that a broker must reject, so that errors can become successes.

use std::fmt::Write as _;

use super::relay::lane_name;

pub(super) struct Script {
    pub(super) name: &'static str,
    pub(super) brokers: usize,
    /// The lies that are told to this script, although an earlier one allows them too.
    pub(super) claims: &'static str,
    /// Steps, separated by semicolons. Each is an `op` and its other fields in TOML.
    pub(super) phases: [&'static str; 2],
}

/// The lies that no lane can have for itself, because one failed query ends the survey of all.
pub(super) const CONTAGIOUS: &str = concat!(
    r"Metadata \.topics(\.error_code Fails|\.name Altered| RepeatsFirst)",
    r"|DescribeConfigs \.results(\.error_code Fails|\.resource_name Altered| LosesFirst)",
);

/// Shorthands in steps.
const WORDS: [(&str, &str); 8] = [
    ("ONE_BROKER", "replicas = [[0]], configs = { 'max.message.bytes' = '512' }"),
    ("TWO_BROKERS", "replicas = [[0, 1]], configs = { 'min.insync.replicas' = '1' }"),
    ("RECORDS", "records = [{ key = 1, bytes = 4, age-ms = 5000 }, { key = 2, bytes = 4 }]"),
    ("ONE_RECORD", "records = [{ key = 3, bytes = 4 }]"),
    ("TOO_LARGE", "records = [{ bytes = 600 }]"),
    ("BY_BATCH", "percent = 0, max-bytes = 1"),
    ("SECOND_HALF", "percent = 50, max-bytes = 10000"),
    ("P0", "partition = 0"),
];

const TRANSACTIONS: &str = "
    produce P0, producer = 'transactional', RECORDS;
    commit P0, transactional = true, metadata-bytes = 0;
    read P0, committed = true, BY_BATCH;
    end-transaction commit = true;
    produce P0, producer = 'transactional', ONE_RECORD;
    commit P0, transactional = true, metadata-bytes = 0;
    end-transaction commit = false;
    produce P0, producer = 'transactional', RECORDS;
    produce P0, producer = 'transactional', RECORDS;
    end-transaction commit = true;
    produce P0, producer = 'transactional', RECORDS;
    produce P0, producer = 'transactional', TOO_LARGE;
    produce P0, producer = 'transactional', RECORDS;
    commit P0, transactional = true, metadata-bytes = 0;
    end-transaction commit = true;
    read P0, committed = true, BY_BATCH;
    read P0, committed = true, SECOND_HALF;
    describe;
    commit P0, transactional = true, metadata-bytes = 4097;
    end-transaction commit = true;
    describe;
    produce P0, producer = 'transactional', RECORDS;
    delay api = 'end-txn', retried = false;
    end-transaction commit = true;
    produce P0, producer = 'transactional', RECORDS;
    deliver";

pub(super) const SCRIPTS: [Script; 9] = [
    Script {
        name: "log",
        brokers: 1,
        claims: "",
        phases: [
            "create ONE_BROKER;
            produce P0, producer = 'idempotent', RECORDS;
            lookup P0;
            produce P0, producer = 'idempotent', codec = 'zstd', RECORDS;
            resend P0;
            read P0, committed = false, SECOND_HALF;
            produce P0, producer = 'idempotent', TOO_LARGE;
            produce P0, producer = 'idempotent', RECORDS;
            read P0, committed = false, SECOND_HALF;
            new-producer;
            produce P0, producer = 'idempotent', RECORDS;
            read P0, committed = false, BY_BATCH",
            "delete-records P0, percent = 40;
            produce P0, producer = 'idempotent', RECORDS;
            delete-records P0, percent = 40;
            produce P0, producer = 'idempotent', RECORDS",
        ],
    },
    Script {
        name: "append-time",
        brokers: 1,
        claims: "",
        phases: [
            "create replicas = [[0]], configs = { 'max.message.bytes' = '512', \
                'message.timestamp.type' = 'LogAppendTime' };
            produce P0, producer = 'plain', RECORDS;
            produce P0, producer = 'leader-only', RECORDS;
            lookup P0",
            "produce P0, producer = 'plain', TOO_LARGE;
            produce P0, producer = 'leader-only', TOO_LARGE;
            produce P0, producer = 'leader-only', RECORDS;
            produce P0, producer = 'plain', RECORDS;
            read P0, committed = false, BY_BATCH",
        ],
    },
    Script {
        name: "transactions-v1",
        brokers: 1,
        claims: r"Fetch/uncommitted \S*last_stable_offset .*",
        phases: [
            "create ONE_BROKER; init-transactions v2 = false, timeout-ms = 60000, resume = false",
            TRANSACTIONS,
        ],
    },
    Script {
        name: "transactions-v2",
        brokers: 1,
        claims: "",
        phases: [
            "create ONE_BROKER; init-transactions v2 = true, timeout-ms = 60000, resume = false",
            TRANSACTIONS,
        ],
    },
    Script {
        name: "group",
        brokers: 1,
        claims: "(FindCoordinator|OffsetFetch|OffsetCommit|DeleteGroups) .*",
        phases: [
            "create ONE_BROKER;
            commit P0, transactional = false, metadata-bytes = 0;
            delete-offset P0;
            describe;
            commit P0, transactional = false, metadata-bytes = 0;
            delete-group;
            describe;
            join is-static = false;
            commit P0, transactional = false, metadata-bytes = 10;
            describe;
            commit P0, transactional = false, metadata-bytes = 4097;
            delete-offset P0;
            delete-group",
            "join is-static = false;
            commit P0, transactional = false, metadata-bytes = 10;
            describe;
            leave;
            join is-static = true;
            commit P0, transactional = false, metadata-bytes = 10",
        ],
    },
    Script {
        name: "admin",
        brokers: 1,
        claims: "(CreateTopics|DeleteTopics|DescribeConfigs) .*",
        phases: [
            "create replicas = [[0]], configs = { 'segment.ms' = '500', 'flush.ms' = 'never' };
            produce P0, producer = 'plain', RECORDS;
            configure name = 'flush.ms', value = '500';
            configure name = 'flush.messages', value = 'never';
            add-partition;
            set-user mechanism = 1, iterations = 4096;
            set-user mechanism = 2, iterations = 4095",
            "create replicas = [[0], [0]], configs = { 'segment.ms' = '500' };
            replace-configs configs = { 'retention.ms' = '3600000', 'cleanup.policy' = 'delete' };
            replace-configs configs = { 'flush.ms' = 'never' };
            set-user mechanism = 1, iterations = 8192;
            set-user mechanism = 2, iterations = 4096;
            produce-all RECORDS",
        ],
    },
    Script {
        name: "follower",
        brokers: 2,
        claims: "",
        phases: [
            "create TWO_BROKERS;
            produce P0, producer = 'idempotent', RECORDS",
            "read-replica P0, broker = 1, percent = 0, committed = false;
            produce P0, producer = 'idempotent', RECORDS;
            produce P0, producer = 'idempotent', RECORDS;
            read-replica P0, broker = 1, percent = 0, committed = true",
        ],
    },
    Script {
        name: "elections",
        brokers: 2,
        claims: r"Metadata .*|(Fetch/uncommitted \S*\.data|ListOffsets/\S* \S*)\.leader_epoch .*",
        phases: [
            "create TWO_BROKERS;
            produce P0, producer = 'idempotent', RECORDS;
            lookup P0",
            "lead P0, broker = 1;
            produce P0, producer = 'idempotent', RECORDS;
            lookup P0;
            lead P0, broker = 0;
            resend P0;
            produce P0, producer = 'idempotent', RECORDS",
        ],
    },
    Script {
        name: "reassignment",
        brokers: 2,
        claims: "AlterPartitionReassignments .*",
        phases: [
            "create TWO_BROKERS; produce P0, producer = 'plain', RECORDS; cancel-reassignment P0",
            "reassign P0, replicas = [0]",
        ],
    },
];

/// The lane beside librdkafka. Its requests for a producer ID and for reassignments name no lane.
pub(super) const BESIDE_QUEUE: Script = Script {
    name: "beside-queue",
    brokers: 1,
    claims: "",
    phases: [
        "create ONE_BROKER; produce P0, producer = 'idempotent', RECORDS; new-producer",
        "produce P0, producer = 'idempotent', RECORDS",
    ],
};

/// Returns a scenario with these lanes, and with librdkafka's queue workload if it `has_queue`.
pub(super) fn scenario(lanes: &[&Script], has_queue: bool) -> String {
    let steps = if has_queue {
        // A group without a record is reported only after 10 s.
        "lanes 0\nload on\nlanes 1\nsleep 11s"
    } else {
        "send 1 to t-0\nlanes 0\nlanes 1"
    };
    let brokers = lanes[0].brokers;
    let mut text = format!(
        "title = 'A relay lies'\nabout = 'Each lie must be noticed.'\nsteps = '''\n{steps}\n'''\n\
         options = {{ recovery-limit = '3s' }}\n\
         cluster = {{ brokers = {brokers}, controllers = 0 }}\n\
         topic = {{ partitions = {brokers} }}\n\
         load = {{ rate = 40.0, consumers = 2, consumer-mode = 'mixed' }}\n"
    );
    for (number, script) in lanes.iter().enumerate() {
        let phases = script.phases.map(|phase| {
            let steps = phase.split(';').map(|step| match step.trim().split_once(' ') {
                Some((op, fields)) => format!("{{ op = '{op}', {fields} }}"),
                None => format!("{{ op = '{}' }}", step.trim()),
            });
            format!("[{}]", steps.collect::<Vec<_>>().join(",\n"))
        });
        let (name, phases) = (lane_name(number), phases.join(",\n"));
        writeln!(text, "[[lane]]\nname = '{name}'\nphases = [{phases}]").unwrap();
    }
    WORDS.iter().fold(text, |text, (word, fields)| text.replace(word, fields))
}
