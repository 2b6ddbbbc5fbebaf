//! The lies that a valid run may contain.
//!
//! Each entry has regular expressions for whole lies, and a reason. A lie is harmless only if no
//! client loses, repeats, misreads or stops reading data because of it.

pub(super) const HARMLESS: &[(&[&str], &str)] = &[
    (&[r"\S+ .throttle_time_ms \w+"], "It delays the next request by at most a millisecond."),
    (&[r"\S+ \S+error_message Altered"], "Clients act on the error code, and only print the text."),
    (
        &[
            r"(Alter\w+|IncrementalAlterConfigs|CreatePartitions) \S*error_code Fails",
            r"(CreateTopics|DeleteTopics|DeleteGroups|OffsetDelete) \S*\.error_code Fails",
            r"ElectLeaders \S*error_code (Fails|Rejected)",
            r"EndTxn/abort-v. .error_code (Fails|Rejected)",
        ],
        "The caller learns of a failure that leaves the outcome open, or after which it wants the \
         same outcome.",
    ),
    (
        &[r"AlterPartitionReassignments \S+error_code Succeeds"],
        "It cancels a reassignment that did not exist.",
    ),
    (
        &[r"LeaveGroup (. Dropped|.(error_code|members)\S* \w+)"],
        "Consumers neither retry a leave nor read its result. The next rebalance removes the member.",
    ),
    (
        &[r"JoinGroup .members.group_instance_id Altered"],
        "An assignor uses it only to prefer one valid assignment to another.",
    ),
    (
        &[
            r"InitProducerId/idempotent .( Dropped|producer_id PlusOne|producer_epoch (Plus|Minus)One)",
        ],
        "A leader accepts any ID and first epoch, and the IDs remain unique.",
    ),
    (
        &[r"Heartbeat (. Dropped|.error_code (Fails|Rejected))"],
        "At worst the member loses its partitions, which a consumer must expect at any time.",
    ),
    (&[r"JoinGroup .error_code Succeeds"], "Its SyncGroup fails, and the member joins again."),
    (
        &[r"OffsetFetch .groups.(group_id Altered|topics(.partitions)? RepeatsFirst)"],
        "A consumer requests one group, and sets the same offset twice.",
    ),
    (
        &[r"FindCoordinator .node_id Stale"],
        "Clients connect to a coordinator by its host and port.",
    ),
    (
        &[r"(FindCoordinator |Metadata .brokers).port MinusOne"],
        "That port is another listener of the same broker.",
    ),
    (
        &[r"Metadata .topics.partitions.error_code Fails"],
        "Clients use a partition that has a leader, whatever its error.",
    ),
    // Produce and Fetch.
    (
        &[r"(Produce|Fetch)/\S+ \S+current_leader.\w+ PlusOne"],
        "Clients read it only with an error about the leader.",
    ),
    (
        &[r"Produce/\S+ \S+log_start_offset \w+"],
        "Producers read it only with the error UNKNOWN_PRODUCER_ID.",
    ),
    (
        &[r"Fetch/\S+ \S+(diverging_epoch|snapshot_id).\w+ PlusOne"],
        "Only replicas read it, and their requests do not pass the relay.",
    ),
    (
        &[
            r"Fetch/\S+ \S+log_start_offset (MinusOne|Stale)",
            r"Fetch/follower \S+(high_watermark|last_stable_offset) \w+",
        ],
        "Consumers derive only metrics from it. The broker decides which records they get.",
    ),
    (
        &[r"Fetch/\S+ .session_id \w+"],
        "A consumer whose session is unknown gets an error, and sends a full request.",
    ),
    (&[r"Fetch/\S+ \S+partitions.records LosesLast"], "The next Fetch returns that batch."),
    (
        &[r"Fetch/committed \S+aborted_transactions RepeatsFirst"],
        "A consumer adds the producer to the same set twice.",
    ),
    (
        &[
            r"Fetch/\S+ \S+(base_sequence|producer_epoch) \w+",
            r"Fetch/\S+ \S+has_delete_horizon Set",
            r"Fetch/\S+ \S+data.max_timestamp \w+",
            r"Fetch/\S+ \S+marker.records.value Altered",
        ],
        "Only the replicas' indexes, cleaners and producer states depend on it.",
    ),
    (
        &[
            r"Fetch/(uncommitted|follower) \S+(producer_id|is_transactional) \w+",
            r"Fetch/committed \S+(data.is_transactional Set|marker.is_transactional Cleared)",
        ],
        "It matters only in the batches of a transaction that a response lists as aborted.",
    ),
    (
        &[r"Fetch/\S+ \S+stamped.(base_timestamp|records.timestamp_delta) \w+"],
        "With LogAppendTime, every record has the batch's largest timestamp.",
    ),
    (
        &[
            r"Fetch/\S+ \S+marker.(\w+_timestamp|is_append_time|records.\w+_delta) \w+",
            r"Fetch/\S+ \S+marker.records RepeatsFirst",
            r"Fetch/uncommitted \S+marker(.records)? LosesFirst",
            r"Fetch/uncommitted \S+marker.records.key Altered",
        ],
        "Consumers deliver no marker, and only those with read_committed read its type.",
    ),
    (
        &[
            r"Fetch/\S+ \S+(marker|stamped).leader_epoch MinusOne",
            r"ListOffsets/earliest \S+leader_epoch (MinusOne|Stale)",
        ],
        "Epoch 0 becomes unknown, or no record precedes the offset. No consumer rewinds.",
    ),
    (
        &[r"ListOffsets/(earliest|latest) \S+timestamp PlusOne"],
        "These offsets have no timestamp, and clients ignore it.",
    ),
    // Metadata and descriptions.
    (
        &[r"Metadata .(brokers RepeatsFirst|cluster_id Altered|controller_id \w+)"],
        "Clients keep brokers by ID, only report the cluster's ID, and may send any request for \
         the controller to any broker.",
    ),
    (
        &[
            r"CreateTopics .topics.(configs\S*|num_partitions|replication_factor|topic_config_error_code) \w+",
            r"DeleteTopics .responses.name Altered",
        ],
        "It only describes a topic, which clients learn from Metadata and DescribeConfigs.",
    ),
    (
        &[
            r"\S+ \S+authorized_operations PlusOne",
            r"DescribeConfigs .results( RepeatsFirst|.resource_type \w+)",
            r"DescribeConfigs .results.configs( LosesLast| RepeatsFirst|.(config_type|is_sensitive|read_only) \w+)",
            r"DescribeGroups .groups.(group_state|protocol_\w+) Altered",
            r"DescribeGroups .groups.members( RepeatsFirst|.(client_\w+|group_instance_id|member_metadata) Altered)",
            r"DescribeProducers \S+active_producers( RepeatsFirst|.(last_sequence|producer_epoch) PlusOne)",
            r"DescribeProducers \S+(coordinator_epoch|current_txn_start_offset|last_timestamp) \w+",
            r"DescribeTransactions \S+states.(producer_id|topics\S*|transaction_(start_time_ms|state|timeout_ms)) \w+",
            r"DescribeTransactions \S+producer_epoch PlusOne",
            r"DescribeUserScramCredentials .results(.credential_infos)? RepeatsFirst",
            r"DescribeUserScramCredentials .results.error_code Fails",
        ],
        "Only an operator's tools show it. No producer or consumer reads it.",
    ),
];

/// The lies that can do harm, and why no rule catches them.
pub(super) const KNOWN: &[(&[&str], &str)] = &[
    (
        &[r"Fetch/(uncommitted|follower) \S+preferred_read_replica PlusOne"],
        "Lanes choose their replica themselves. Only librdkafka follows this field.",
    ),
    (
        &[r"(CreateTopics|DeleteTopics) \S+\.error_code Rejected"],
        "A lane repeats the request at once, and a broker may have forwarded that one twice.",
    ),
    (
        &[r"EndTxn/commit-v2 .producer_id Stale"],
        "The value is -1, as in the versions without a producer, so the lane requests a new one.",
    ),
    (
        &[r"OffsetFetch .groups.topics.partitions.committed_leader_epoch PlusOne"],
        "Only lanes record the leader epoch of a commit, and they use an earlier version.",
    ),
    (
        &[r"Fetch/follower \S+data.last_offset_delta Stale"],
        "No rule compares this field with the records of its batch.",
    ),
    (
        &[r"Fetch/uncommitted \S+data.leader_epoch Stale"],
        "A batch's epoch is compared only with another read of the same record.",
    ),
    (
        &[r"ElectLeaders . Dropped"],
        "Any fault or balancer may move the leader again before a lane sees it.",
    ),
];
