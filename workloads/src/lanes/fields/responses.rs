//! The fields of every response that a lane reads.
//!
//! `tests/e2e/lies/` expands this list with a macro of its own, to derive its lies.

structs! {
    add_offsets_to_txn_response {
        AddOffsetsToTxnResponse: throttle_time_ms error_code;
    }
    add_partitions_to_txn_response {
        AddPartitionsToTxnResponse: throttle_time_ms error_code results_by_transaction
            results_by_topic_v3_and_below;
        AddPartitionsToTxnPartitionResult: partition_index partition_error_code;
        AddPartitionsToTxnResult: transactional_id topic_results;
        AddPartitionsToTxnTopicResult: name results_by_partition;
    }
    alter_configs_response {
        AlterConfigsResponse: throttle_time_ms responses;
        AlterConfigsResourceResponse: error_code error_message resource_type resource_name;
    }
    alter_partition_reassignments_response {
        AlterPartitionReassignmentsResponse: throttle_time_ms allow_replication_factor_change
            error_code error_message responses;
        ReassignablePartitionResponse: partition_index error_code error_message;
        ReassignableTopicResponse: name partitions;
    }
    alter_user_scram_credentials_response {
        AlterUserScramCredentialsResponse: throttle_time_ms results;
        AlterUserScramCredentialsResult: user error_code error_message;
    }
    consumer_group_describe_response {
        ConsumerGroupDescribeResponse: throttle_time_ms groups;
        Assignment: topic_partitions;
        DescribedGroup: error_code error_message group_id group_state group_epoch assignment_epoch
            assignor_name members authorized_operations;
        Member: member_id instance_id rack_id member_epoch client_id client_host
            subscribed_topic_names subscribed_topic_regex assignment target_assignment member_type;
        TopicPartitions: topic_id topic_name partitions;
    }
    consumer_group_heartbeat_response {
        ConsumerGroupHeartbeatResponse: throttle_time_ms error_code error_message member_id
            member_epoch heartbeat_interval_ms assignment;
        Assignment: topic_partitions;
        TopicPartitions: topic_id partitions;
    }
    create_partitions_response {
        CreatePartitionsResponse: throttle_time_ms results;
        CreatePartitionsTopicResult: name error_code error_message;
    }
    create_topics_response {
        CreateTopicsResponse: throttle_time_ms topics;
        CreatableTopicConfigs: name value read_only config_source is_sensitive;
        CreatableTopicResult: name topic_id error_code error_message topic_config_error_code
            num_partitions replication_factor configs;
    }
    delete_groups_response {
        DeleteGroupsResponse: throttle_time_ms results;
        DeletableGroupResult: group_id error_code error_message;
    }
    delete_records_response {
        DeleteRecordsResponse: throttle_time_ms topics;
        DeleteRecordsPartitionResult: partition_index low_watermark error_code;
        DeleteRecordsTopicResult: name partitions;
    }
    delete_topics_response {
        DeleteTopicsResponse: throttle_time_ms responses;
        DeletableTopicResult: name topic_id error_code error_message;
    }
    describe_configs_response {
        DescribeConfigsResponse: throttle_time_ms results;
        DescribeConfigsResourceResult: name value read_only config_source is_sensitive synonyms
            config_type documentation;
        DescribeConfigsResult: error_code error_message resource_type resource_name configs;
        DescribeConfigsSynonym: name value source;
    }
    describe_groups_response {
        DescribeGroupsResponse: throttle_time_ms groups;
        DescribedGroup: error_code error_message group_id group_state protocol_type protocol_data
            members authorized_operations;
        DescribedGroupMember: member_id group_instance_id client_id client_host member_metadata
            member_assignment;
    }
    describe_producers_response {
        DescribeProducersResponse: throttle_time_ms topics;
        PartitionResponse: partition_index error_code error_message active_producers;
        ProducerState: producer_id producer_epoch last_sequence last_timestamp coordinator_epoch
            current_txn_start_offset;
        TopicResponse: name partitions;
    }
    describe_topic_partitions_response {
        DescribeTopicPartitionsResponse: throttle_time_ms topics next_cursor;
        Cursor: topic_name partition_index;
        DescribeTopicPartitionsResponsePartition: error_code partition_index leader_id leader_epoch
            replica_nodes isr_nodes eligible_leader_replicas last_known_elr offline_replicas;
        DescribeTopicPartitionsResponseTopic: error_code name topic_id is_internal partitions
            topic_authorized_operations;
    }
    describe_transactions_response {
        DescribeTransactionsResponse: throttle_time_ms transaction_states;
        TopicData: topic partitions;
        TransactionState: error_code transactional_id transaction_state transaction_timeout_ms
            transaction_start_time_ms producer_id producer_epoch topics;
    }
    describe_user_scram_credentials_response {
        DescribeUserScramCredentialsResponse: throttle_time_ms error_code error_message results;
        CredentialInfo: mechanism iterations;
        DescribeUserScramCredentialsResult: user error_code error_message credential_infos;
    }
    elect_leaders_response {
        ElectLeadersResponse: throttle_time_ms error_code replica_election_results;
        PartitionResult: partition_id error_code error_message;
        ReplicaElectionResult: topic partition_result;
    }
    end_txn_response {
        EndTxnResponse: throttle_time_ms error_code producer_id producer_epoch;
    }
    fetch_response {
        FetchResponse: throttle_time_ms error_code session_id responses node_endpoints;
        AbortedTransaction: producer_id first_offset;
        EpochEndOffset: epoch end_offset;
        FetchableTopicResponse: topic topic_id partitions;
        LeaderIdAndEpoch: leader_id leader_epoch;
        NodeEndpoint: node_id host port rack;
        PartitionData: partition_index error_code high_watermark last_stable_offset log_start_offset
            diverging_epoch current_leader snapshot_id aborted_transactions preferred_read_replica
            records = Batches;
        SnapshotId: end_offset epoch;
    }
    find_coordinator_response {
        FindCoordinatorResponse: throttle_time_ms error_code error_message node_id host port
            coordinators;
        Coordinator: key node_id host port error_code error_message;
    }
    heartbeat_response {
        HeartbeatResponse: throttle_time_ms error_code;
    }
    incremental_alter_configs_response {
        IncrementalAlterConfigsResponse: throttle_time_ms responses;
        AlterConfigsResourceResponse: error_code error_message resource_type resource_name;
    }
    init_producer_id_response {
        InitProducerIdResponse: throttle_time_ms error_code producer_id producer_epoch
            ongoing_txn_producer_id ongoing_txn_producer_epoch;
    }
    join_group_response {
        JoinGroupResponse: throttle_time_ms error_code generation_id protocol_type protocol_name
            leader skip_assignment member_id members;
        JoinGroupResponseMember: member_id group_instance_id metadata;
    }
    leave_group_response {
        LeaveGroupResponse: throttle_time_ms error_code members;
        MemberResponse: member_id group_instance_id error_code;
    }
    list_offsets_response {
        ListOffsetsResponse: throttle_time_ms topics;
        ListOffsetsPartitionResponse: partition_index error_code timestamp offset leader_epoch;
        ListOffsetsTopicResponse: name partitions;
    }
    list_partition_reassignments_response {
        ListPartitionReassignmentsResponse: throttle_time_ms error_code error_message topics;
        OngoingPartitionReassignment: partition_index replicas adding_replicas removing_replicas;
        OngoingTopicReassignment: name partitions;
    }
    metadata_response {
        MetadataResponse: throttle_time_ms brokers cluster_id controller_id topics
            cluster_authorized_operations error_code;
        MetadataResponseBroker: node_id host port rack;
        MetadataResponsePartition: error_code partition_index leader_id leader_epoch replica_nodes
            isr_nodes offline_replicas;
        MetadataResponseTopic: error_code name topic_id is_internal partitions
            topic_authorized_operations;
    }
    offset_commit_response {
        OffsetCommitResponse: throttle_time_ms topics;
        OffsetCommitResponsePartition: partition_index error_code;
        OffsetCommitResponseTopic: name topic_id partitions;
    }
    offset_delete_response {
        OffsetDeleteResponse: error_code throttle_time_ms topics;
        OffsetDeleteResponsePartition: partition_index error_code;
        OffsetDeleteResponseTopic: name partitions;
    }
    offset_fetch_response {
        OffsetFetchResponse: throttle_time_ms topics error_code groups;
        OffsetFetchResponseGroup: group_id topics error_code;
        OffsetFetchResponsePartition: partition_index committed_offset committed_leader_epoch
            metadata error_code;
        OffsetFetchResponsePartitions: partition_index committed_offset committed_leader_epoch
            metadata error_code;
        OffsetFetchResponseTopic: name partitions;
        OffsetFetchResponseTopics: name topic_id partitions;
    }
    offset_for_leader_epoch_response {
        OffsetForLeaderEpochResponse: throttle_time_ms topics;
        EpochEndOffset: error_code partition leader_epoch end_offset;
        OffsetForLeaderTopicResult: topic partitions;
    }
    produce_response {
        ProduceResponse: responses throttle_time_ms node_endpoints;
        BatchIndexAndErrorMessage: batch_index batch_index_error_message;
        LeaderIdAndEpoch: leader_id leader_epoch;
        NodeEndpoint: node_id host port rack;
        PartitionProduceResponse: index error_code base_offset log_append_time_ms log_start_offset
            record_errors error_message current_leader;
        TopicProduceResponse: name topic_id partition_responses;
    }
    sync_group_response {
        SyncGroupResponse: throttle_time_ms error_code protocol_type protocol_name assignment;
    }
    txn_offset_commit_response {
        TxnOffsetCommitResponse: throttle_time_ms topics;
        TxnOffsetCommitResponsePartition: partition_index error_code;
        TxnOffsetCommitResponseTopic: name topic_id partitions;
    }
}
