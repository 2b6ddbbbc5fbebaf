use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use history::lane::{
    Batch, Codec, Goal, LanePlan, LogRead, Producer, ReadRecord, RecordShape, Step, Txn,
};
use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::fetch_response::{AbortedTransaction, PartitionData};

use super::batches::{decode, encode, new_record};
use super::closing::is_shortened;
use super::reads::{check_complete, has_invisible_record};
use super::routes::Names;
use super::{LaneStorage, generate_lanes};

/// Each API that lanes send, and the code that builds its request.
const USED_APIS: &[(ApiKey, &str)] = &[
    (ApiKey::AddOffsetsToTxn, "AddOffsetsToTxnRequest::"),
    (ApiKey::AddPartitionsToTxn, "AddPartitionsToTxnRequest::"),
    (ApiKey::AlterConfigs, "AlterConfigsRequest::"),
    (ApiKey::AlterPartitionReassignments, "requests::reassignment("),
    (ApiKey::AlterShareGroupOffsets, "AlterShareGroupOffsetsRequest::"),
    (ApiKey::AlterReplicaLogDirs, "log_dirs::alter("),
    (ApiKey::AlterUserScramCredentials, "alter_credential("),
    (ApiKey::ApiVersions, "ApiVersionsRequest::"),
    (ApiKey::ConsumerGroupDescribe, "ConsumerGroupDescribeRequest::"),
    (ApiKey::ConsumerGroupHeartbeat, "ConsumerGroupHeartbeatRequest::"),
    (ApiKey::CreatePartitions, "requests::create_partitions("),
    (ApiKey::CreateTopics, "requests::create_topics("),
    (ApiKey::DeleteGroups, "requests::delete_group("),
    (ApiKey::DeleteRecords, "requests::delete_records("),
    (ApiKey::DeleteShareGroupOffsets, "DeleteShareGroupOffsetsRequest::"),
    (ApiKey::DeleteTopics, "requests::delete_topics_by_id("),
    (ApiKey::DescribeConfigs, "requests::describe_configs("),
    (ApiKey::DescribeGroups, "DescribeGroupsRequest::"),
    (ApiKey::DescribeLogDirs, "DescribeLogDirsRequest::"),
    (ApiKey::DescribeProducers, "requests::describe_producers("),
    (ApiKey::DescribeShareGroupOffsets, "DescribeShareGroupOffsetsRequest::"),
    (ApiKey::DescribeTopicPartitions, "requests::describe_topic_partitions("),
    (ApiKey::DescribeTransactions, "DescribeTransactionsRequest::"),
    (ApiKey::DescribeUserScramCredentials, "DescribeUserScramCredentialsRequest::"),
    (ApiKey::ElectLeaders, "requests::elect_leaders("),
    (ApiKey::EndTxn, "EndTxnRequest::"),
    (ApiKey::Fetch, "requests::fetch("),
    (ApiKey::FindCoordinator, "requests::find_coordinator("),
    (ApiKey::Heartbeat, "requests::heartbeat("),
    (ApiKey::IncrementalAlterConfigs, "requests::set_topic_config("),
    (ApiKey::InitProducerId, "InitProducerIdRequest::"),
    (ApiKey::JoinGroup, "requests::join_group("),
    (ApiKey::LeaveGroup, "requests::leave_group("),
    (ApiKey::ListOffsets, "requests::list_offsets("),
    (ApiKey::ListPartitionReassignments, "ListPartitionReassignmentsRequest::"),
    (ApiKey::Metadata, "requests::metadata("),
    (ApiKey::OffsetCommit, "requests::offset_commit("),
    (ApiKey::OffsetDelete, "requests::offset_delete("),
    (ApiKey::OffsetFetch, "requests::offset_fetch("),
    (ApiKey::OffsetForLeaderEpoch, "requests::offset_for_leader_epoch("),
    (ApiKey::Produce, "requests::produce("),
    (ApiKey::ShareAcknowledge, "ShareAcknowledgeRequest::"),
    (ApiKey::ShareFetch, "ShareFetchRequest::"),
    (ApiKey::ShareGroupHeartbeat, "ShareGroupHeartbeatRequest::"),
    (ApiKey::SyncGroup, "requests::sync_group("),
    (ApiKey::TxnOffsetCommit, "TxnOffsetCommitRequest::"),
];

/// A reason, and the names that it applies to.
type Unused = &'static [(&'static str, &'static str)];

const UNUSED_APIS: Unused = &[
    (
        "only nodes send them",
        "AllocateProducerIds AlterPartition AssignReplicasToDirs BeginQuorumEpoch BrokerHeartbeat
         BrokerRegistration ControllerRegistration DeleteShareGroupState EndQuorumEpoch Envelope
         FetchSnapshot InitializeShareGroupState ReadShareGroupState ReadShareGroupStateSummary
         UpdateRaftVoter Vote WriteShareGroupState WriteTxnMarkers",
    ),
    (
        "they concern the whole cluster, not one lane",
        "AddRaftVoter DescribeCluster DescribeQuorum RemoveRaftVoter UnregisterBroker
         UnregisterController UpdateFeatures",
    ),
    (
        "the rig's clusters have no authentication or authorizer",
        "CreateAcls CreateDelegationToken DeleteAcls DescribeAcls DescribeDelegationToken
         ExpireDelegationToken RenewDelegationToken SaslAuthenticate SaslHandshake",
    ),
    (
        "there is no model of streams groups",
        "StreamsGroupDescribe StreamsGroupHeartbeat StreamsGroupTopologyDescriptionUpdate",
    ),
    ("there is no model of quotas", "AlterClientQuotas DescribeClientQuotas"),
    (
        "they list state that lanes read through another API",
        "ListConfigResources ListGroups ListTransactions ShareGroupDescribe",
    ),
    ("they change no stored state", "GetTelemetrySubscriptions PushTelemetry"),
];

const UNUSED_CONFIGS: Unused = &[
    ("there is no model of dead-letter queues", "errors.deadletterqueue.group.enable"),
    (
        "they need a broker-wide rate, which all lanes would share",
        "follower.replication.throttled.replicas leader.replication.throttled.replicas",
    ),
    ("a lane's records are far below any useful limit", "max.decompressed.message.bytes"),
    ("whole segments for each replica would fill the host's disk", "preallocate"),
    ("it permits any loss, so the lane would check nothing", "unclean.leader.election.enable"),
];

fn source(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

fn names(unused: Unused) -> BTreeSet<String> {
    unused.iter().flat_map(|(_, names)| names.split_whitespace()).map(str::to_owned).collect()
}

fn steps() -> impl Iterator<Item = Step> {
    let storage = LaneStorage { is_tiered: true, has_log_dirs: true };
    let mut lanes = storage.adapt(generate_lanes(1, 120, 3));
    super::add_share_steps(&mut lanes, 1);
    lanes.extend(super::generate_compared_lanes(1, 1));
    lanes.extend(super::generator::generate_mix(1, 2));
    lanes.push(super::generate_lasting_lane("a".into(), 0, 1, 1));
    lanes.into_iter().flat_map(|lane| lane.phases).flatten()
}

#[test]
fn every_api_is_used_or_has_a_reason() {
    let files = [
        "brokers",
        "closing",
        "compared",
        "consumers/messages",
        "inspect",
        "producers",
        "reads",
        "routes",
        "share/coordinator",
        "share/sessions",
        "storage",
        "survey",
        "writes",
    ];
    let code = files.map(|file| source(&format!("src/lanes/{file}.rs"))).concat();
    let is_used = |api: &ApiKey| USED_APIS.iter().any(|it| it.0 == *api && code.contains(it.1));
    let unused: BTreeSet<_> =
        ApiKey::iter().filter(|api| !is_used(api)).map(|api| format!("{api:?}")).collect();
    assert_eq!(unused, names(UNUSED_APIS));
}

/// Reads the broker's table as text, because this crate must not depend on the broker.
#[test]
fn every_topic_config_is_used_or_has_a_reason() {
    let source = source("../crates/replication/src/metadata/settings.rs");
    let table = source.split("pub const SETTINGS").nth(1).unwrap().split("\n];").next().unwrap();
    let entries = table.split("\n    ").filter(|line| line.starts_with(char::is_alphabetic));
    let starts = entries.map(|line| line.as_ptr().addr() - table.as_ptr().addr());
    let mut unused: BTreeSet<_> =
        starts.map(|at| table[at..].split('"').nth(1).unwrap().to_owned()).collect();
    for step in steps() {
        if let Step::Create { configs, .. } = step {
            unused.retain(|name| !configs.contains_key(name));
        } else if let Step::Configure { name, .. } = step {
            unused.remove(&name);
        }
    }
    assert_eq!(unused, names(UNUSED_CONFIGS));
}

#[test]
fn every_step_is_generated_stored_and_documented() {
    let mut generated = BTreeSet::new();
    for step in steps() {
        let json = serde_json::json!(step);
        assert_eq!(json["op"], step.name());
        assert_eq!(serde_json::from_value::<Step>(json).unwrap(), step);
        assert!(!step.simpler().contains(&step));
        generated.insert(step.name());
    }
    // The error lists every variant.
    let error = serde_json::from_str::<Step>(r#"{"op": ""}"#).unwrap_err().to_string();
    assert_eq!(generated, error.split('`').skip(3).step_by(2).collect());
    let page = source("../docs/reference/lanes.md");
    for name in generated {
        assert!(page.contains(&format!("`{name}`")), "{name}");
    }
}

#[test]
fn lane_depends_only_on_seed_and_number() {
    assert_eq!(generate_lanes(7, 2, 3), generate_lanes(7, 5, 3)[..2]);
    assert_ne!(generate_lanes(7, 1, 3)[0].phases, generate_lanes(8, 1, 3)[0].phases);
}

#[test]
fn lanes_use_only_the_clusters_storage_and_never_compact_a_tiered_topic() {
    let lanes = generate_lanes(1, 60, 3);
    let adapt = |is_tiered| LaneStorage { is_tiered, has_log_dirs: false }.adapt(lanes.clone());
    assert_eq!(adapt(false), lanes);
    let texts = adapt(true).into_iter().map(|lane| serde_json::json!(lane).to_string());
    let tiered: Vec<_> = texts.filter(|it| it.contains("remote.storage.enable")).collect();
    assert!(tiered.len() > 10 && tiered.iter().all(|it| !it.contains("cleanup.policy")));
}

#[test]
fn longest_topic_name_keeps_its_suffix() {
    let step = Step::Name { topic: "-0".into(), ids: " x".into(), longest: true };
    let names = Names::of(&LanePlan {
        name: "a".into(),
        compared: false,
        phases: vec![vec![], vec![step]],
    });
    assert_eq!((names.topic.len(), names.id.as_str()), (249, "lane-a x"));
    assert!(names.topic.ends_with("x-0"));
}

#[test]
fn largest_timestamp_is_replaced_only_in_the_header() {
    let records = vec![new_record("a", 1, RecordShape::default(), 100)];
    let (sequence, txn, max_time_ms) = (None, None, Some(7));
    let batch =
        Batch { partition: 0, acks: -1, codec: Codec::None, sequence, txn, records, max_time_ms };
    let bytes = encode("a", &batch).unwrap();
    assert_eq!(bytes[35..43], 7_i64.to_be_bytes());
    let (read, _) = decode("a", PartitionData::default().with_records(Some(bytes)), 0).unwrap();
    assert_eq!(read[0].time_ms, 100);
}

#[test]
fn transactional_batch_is_decoded_unless_it_is_aborted() {
    let producer = Producer { id: 7, epoch: 0 };
    let shapes = [RecordShape::default(), RecordShape { key: Some(0), bytes: Some(0), age_ms: 5 }];
    let records: Vec<_> =
        (1..).zip(shapes).map(|(id, shape)| new_record("a", id, shape, 100)).collect();
    let expected: Vec<_> = records.iter().map(|it| (it.id, it.time_ms, it.digest)).collect();
    let (sequence, txn) = (Some((producer, 0)), Some(Txn { number: 1, producer, v2: true }));
    let batch = Batch {
        partition: 0,
        acks: -1,
        codec: Codec::Zstd,
        sequence,
        txn,
        records,
        max_time_ms: None,
    };
    for (first_offset, expected) in [(2, expected), (0, Vec::new())] {
        let aborted = AbortedTransaction::default()
            .with_producer_id(7.into())
            .with_first_offset(first_offset);
        let data = PartitionData::default()
            .with_records(Some(encode("a", &batch).unwrap()))
            .with_aborted_transactions(Some(vec![aborted]));
        let (read, next) = decode("a", data, 0).unwrap();
        assert_eq!(
            read.iter().map(|it| (it.id, it.time_ms, it.digest)).collect::<Vec<_>>(),
            expected
        );
        assert_eq!(next, 2);
    }
}

#[test]
fn final_read_must_reach_the_closing_write_or_the_end_of_its_isolation_level() {
    for (committed, next, limit, is_complete) in [
        (false, 2, 7, false),
        (false, 6, 7, false),
        // Compaction has removed the marker at offset 7.
        (false, 7, 7, true),
        (false, 7, i64::MAX, false),
        (false, 8, i64::MAX, true),
        (true, 4, 7, false),
        (true, 5, 7, true),
    ] {
        let read =
            LogRead { committed, next, last_stable: 5, high_watermark: 8, ..LogRead::default() };
        assert_eq!(check_complete(&read, limit).is_ok(), is_complete, "{read:?}, {limit}");
    }
}

#[test]
fn only_a_failure_that_prevents_reading_shortens_the_wait_for_reads() {
    for (goal, unmet, expected) in [
        (Goal::Reads, &[Goal::FullIsr, Goal::Writes, Goal::ShareGroup][..], false),
        (Goal::Reads, &[Goal::Leaders], true),
        (Goal::RemoteReads, &[Goal::Assignment], false),
        (Goal::RemoteReads, &[Goal::Reads], true),
        (Goal::Assignment, &[Goal::ShareGroup], true),
        (Goal::Assignment, &[], false),
    ] {
        assert_eq!(is_shortened(goal, unmet), expected, "{goal:?} after {unmet:?}");
    }
}

#[test]
fn record_at_the_high_watermark_needs_another_read_but_one_below_does_not() {
    for (offset, expected) in [(3, true), (2, false)] {
        let record =
            ReadRecord { offset, id: 1, time_ms: 0, append_time: false, epoch: 0, digest: 0 };
        let read = LogRead { records: vec![record], high_watermark: 3, ..LogRead::default() };
        assert_eq!(has_invisible_record(&read), expected, "{offset}");
    }
}
