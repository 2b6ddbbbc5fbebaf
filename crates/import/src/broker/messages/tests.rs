use serde_json::Value;

use super::*;

/// Describes the changes as `PARTITION KIND FIELD=VALUE...`, without absent fields.
fn describe(message: &str) -> String {
    assert!(may_matter(message), "{message}");
    let Meaning::Changes(partition, changes) = parse(message) else {
        return format!("{:?}", parse(message));
    };
    let changes = changes.iter().map(|change| {
        let Ok(Value::Object(mut fields)) = serde_json::to_value(change) else { panic!() };
        let kind = fields.remove("kind").unwrap().to_string();
        let present = fields.iter().filter(|(_, value)| !value.is_null());
        let mut words: Vec<_> = present.map(|(name, value)| format!("{name}={value}")).collect();
        words.sort();
        [vec![kind], words].concat().join(" ").replace('"', "")
    });
    format!("{} {}", partition.as_deref().unwrap_or("node"), changes.collect::<Vec<_>>().join(", "))
}

/// Checks pairs of lines: a message, and its description.
fn check(cases: &str) {
    let lines: Vec<&str> = cases.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    for case in lines.chunks(2) {
        assert_eq!(describe(case[0]), case[1].trim_start_matches("=> "), "{}", case[0]);
    }
}

#[test]
fn leadership_and_isr_messages_of_all_releases_are_recognized() {
    check(
        "INFO [Partition t-0 broker=0] t-0 starts at Leader Epoch 4 from offset 7. Previous Leader Epoch was: 3
        => t-0 leader epoch=4 log_end=7
        INFO [Partition t-0 broker=0] t-0 starts at leader epoch 4 from offset 7 with high watermark 6. Previous
        => t-0 leader epoch=4 high_watermark=6 log_end=7
        INFO [Broker id=2] Leader t-0 starts at leader epoch 1 from offset 7 with high watermark 6 ISR [2,3] addingReplicas []
        => t-0 leader epoch=1 high_watermark=6 isr=[2,3] log_end=7
        INFO [Broker id=1] Follower t-0 starts at leader epoch 2 from offset 9 with high watermark 5. Previous
        => t-0 follower epoch=2 high_watermark=5 log_end=9
        INFO [Broker id=1] Follower t-0 starts at leader epoch 2 from offset 9 with partition epoch 2 and high watermark 5. Current leader is -1.
        => t-0 follower epoch=2 high_watermark=5 log_end=9, offline epoch=2
        INFO [Broker id=2] Leader t-0 starts at leader epoch 1 from offset 7 with ISR [2]. Previous leader Some(1) and previous leader epoch was 0.
        => t-0 previous-role epoch=0 leader=1, leader epoch=1 isr=[2] log_end=7
        INFO [Broker id=1] Follower t-0 starts at leader epoch 1 from offset 9. Previous leader None and previous leader epoch was -1.
        => t-0 previous-role epoch=-1, follower epoch=1 log_end=9
        INFO [Broker id=1] The topic partition t-0 was marked as RECOVERING. Marking the topic partition as RECOVERED.
        => t-0 leader-recovering
        INFO [Partition t-0 broker=1] Shrinking ISR from 1,3 to 1 (kafka.cluster.Partition)
        => t-0 isr-shrink-requested isr=[1]
        INFO [Partition t-0 broker=1] Cached zkVersion [4] not equal to that in zookeeper, skip updating ISR
        => t-0 isr-change-rejected
        INFO [Partition t-0 broker=1] ISR updated to [1,3] and zkVersion updated to [5]
        => t-0 isr isr=[1,3]
        INFO [Partition t-0 broker=1] ISR updated from AlterIsr to 1,3 and version updated to [5]
        => t-0 isr isr=[1,3]
        INFO [Partition t-0 broker=1] ISR updated to 3 (under-min-isr) and version updated to 1
        => t-0 isr isr=[3], under-min-isr
        INFO [Broker id=1] Skipped the become-leader state change for t-0 with topic id x since it is already the leader with leader epoch 0. Current high watermark 4, ISR [1,2], adding
        => t-0 isr isr=[1,2]
        INFO [Broker id=3] Skipped the become-follower state change for t-0 with topic id x, partition registration PartitionRegistration(elr=[], leader=1, leaderEpoch=2) and isNew=false since it is already a follower with leader epoch 2.
        => t-0 previous-role epoch=2 leader=1
        INFO [Partition t-0 broker=1] Replacing the ISR with 3
        => Unrecognized",
    );
}

#[test]
fn controller_messages_of_both_modes_are_recognized() {
    check(
        "INFO UNCLEAN partition change for t-0 with topic ID x: isr: [] -> [2], leader: -1 -> 2, leaderEpoch: 3 -> 4, lastKnownElr: [1] -> []
        => t-0 elected election=unclean epoch=4 leader=2 previous_isr=[]
        INFO UNCLEAN partition change for t-0 with topic ID x: isr: [] -> [2], leader: -1 -> 2, leaderEpoch: 3 -> 4, lastKnownElr: [2] -> []
        => t-0 elected election=last-known-leader epoch=4 leader=2 previous_isr=[]
        INFO UNCLEAN partition change for t-0 with topic ID x: isr: [] -> [2], leader: -1 -> 2, leaderEpoch: 3 -> 4, elr: [2, 3] -> [3]
        => t-0 elected election=elr epoch=4 leader=2 previous_isr=[]
        DEBUG partition change for t-0 with topic ID x: leader: 1 -> -1, leaderEpoch: 3 -> 4
        => t-0 offline epoch=4
        TRACE [Controller id=2 epoch=7] Changed partition t-0 state from NonExistentPartition to NewPartition with assigned replicas 1,2
        => t-0 assigned replicas=[1,2]
        TRACE [Controller id=2 epoch=7] Changed partition t-0 from OfflinePartition to OnlinePartition with state LeaderAndIsr(leader=1, leaderEpoch=8, isr=List(1), zkVersion=15)
        => t-0 elected election=unmarked epoch=8 leader=1, isr isr=[1]
        ERROR [Controller id=2 epoch=7] Controller 2 epoch 7 failed to change state for partition t-0 from OfflinePartition to OnlinePartition
        => t-0 offline
        INFO [Controller id=2 epoch=7] Partition t-0 state changed to (Leader:-1,ISR:3,LeaderEpoch:7,ZkVersion:9) after removing replica 3 from the ISR as part
        => t-0 isr isr=[3], offline epoch=7
        INFO [Controller id=2] Broker failure callback for 1,3 (kafka.controller.KafkaController)
        => node fenced broker=1, fenced broker=3",
    );
}

#[test]
fn truncation_recovery_and_deletion_messages_are_recognized() {
    check(
        "WARN [ReplicaFetcher replicaId=2, leaderId=0, fetcherId=0] Truncating t-0 to offset 3 below high watermark 10
        => t-0 truncated high_watermark=10 offset=3
        INFO [ReplicaFetcherThread-0-2] Log - [Log partition=t-0, dir=/d] Truncating to offset 3
        => t-0 truncated offset=3
        INFO [UnifiedLog partition=t-0, dir=/d] Truncating to 0 has no effect as the largest offset in the log is -1
        => Routine
        INFO [UnifiedLog partition=__cluster_metadata-0, dir=/d] Truncating to offset 219
        => Routine
        WARN Reset fetch offset for partition t-0 from 5 to current leader's start offset 9
        => t-0 log-reset offset=9
        WARN Reset fetch offset for partition t-0 from 5 to current leader's start offset 0
        => Routine
        WARN Reset fetch offset for partition t-0 from 5 to current leader's latest offset 2
        => t-0 ahead-of-leader leader_end=2 log_end=5
        FATAL Exiting because log truncation is not allowed for partition t-0, Current leader 1's latest offset 0 is less than replica 2's latest offset 9
        => t-0 ahead-of-leader leader_end=0 log_end=9
        WARN [ReplicaFetcher replicaId=1, leaderId=2] Partition t-0 marked as failed
        => t-0 fetcher-failed
        WARN [UnifiedLog partition=t-0, dir=/d] Non-monotonic update of high watermark from (offset=9, segment=[0:1]) to (offset=4, segment=[-1:-1])
        => t-0 high-watermark-decreased from=9 to=4
        INFO Completed load of Log(dir=/d/t-0, topic=t, partition=0, logEndOffset=2) with 1 segments
        => t-0 loaded log_end=2
        INFO [Log partition=t-0, dir=/d] Completed load of log with 1 segments, log start offset 0 and log end offset 2 in 9 ms
        => t-0 loaded log_end=2
        INFO [Log partition=t-0, dir=/d] Recovering unflushed segment 0 (kafka.log.Log)
        => node unclean-start
        INFO [LogLoader partition=__cluster_metadata-0, dir=/d] Recovering unflushed segment 0. 0/1 recovered
        => Routine
        INFO [Log partition=t-0, dir=/d] Incrementing log start offset to 43 (kafka.log.Log)
        => t-0 log-start offset=43 reason=
        INFO [MergedLog partition=t-0, dir=/d] Incrementing merged log start offset to 43 due to segment deletion (kafka.log.MergedLog)
        => t-0 log-start offset=43 reason=segment deletion
        INFO [Log partition=t-0, dir=/d] Found deletable segments with base offsets [5] due to retention size in bytes 99 breach
        => t-0 segment-deleted base_offset=5 config=retention.bytes limit=99
        INFO [UnifiedLog partition=t-0, dir=/d] Deleting segment LogSegment(baseOffset=5, size=1, largestRecordTimestamp=Some(0)) due to log retention time 60ms breach
        => t-0 segment-deleted base_offset=5 config=retention.ms largest_timestamp_ms=0 limit=60
        INFO [UnifiedLog partition=t-0, dir=/d] Deleting segment LogSegment(baseOffset=5, size=1) due to local log retention time 60ms breach
        => Routine",
    );
}

#[test]
fn lifecycle_releases_and_only_harmless_configs_are_recognized() {
    check(
        "INFO starting (kafka.server.KafkaServer)
        => node started
        INFO [main] KafkaServer:66 - starting
        => node started
        INFO [KafkaServer id=1] shut down completed (kafka.server.KafkaServer)
        => node stopped
        INFO [BrokerServer id=1] Transition from STARTED to SHUTTING_DOWN (kafka.server.BrokerServer)
        => Routine
        INFO Kafka version : 2.1.1-cp1 (org.apache.kafka.common.utils.AppInfoParser)
        => node version version=2.1.1
        INFO Kafka version: 6.2.1-ccs
        => node version version=2.8
        INFO Kafka version: 7.6.1-ce
        => node version version=3.6
        INFO Created log for partition t-0 in /d with properties {cleanup.policy -> [compact, delete], a -> b, retention.ms -> 5}.
        => t-0 log-created, config name=cleanup.policy topic=t value=compact,delete, config name=retention.ms topic=t value=5
        INFO Processing override for entityPath: topics/t with config: Map(unclean.leader.election.enable -> true)
        => node config name=unclean.leader.election.enable topic=t value=true
        INFO Updating topic t with new configuration : min.insync.replicas -> 2,flush.ms -> 1 (DynamicConfigPublisher)
        => node config name=min.insync.replicas topic=t value=2, config name=flush.ms topic=t value=1
        INFO Replayed ConfigRecord for ConfigResource(type=BROKER, name='') which set configuration ssl.key.password to x
        => Routine",
    );
}

#[test]
fn offset_resets_and_truncation_notices_of_both_clients_are_recognized() {
    check(
        "INFO [Consumer clientId=c] Fetch offset 9 is out of range for partition t-0, resetting offset
        => t-0 offset-reset from=9 to=
        INFO [Consumer clientId=c] Fetch position FetchPosition{offset=9, offsetEpoch=Optional[1]} is out of range for partition t-0, resetting offset
        => t-0 offset-reset from=9 to=
        INFO [Consumer clientId=c] Resetting offset for partition t-0 to offset 4.
        => t-0 offset-reset to=4
        INFO Truncation detected for partition t-0 at offset FetchPosition{offset=9}, resetting offset to the first offset known to diverge FetchPosition{offset=4}
        => t-0 truncation-detected offset=4 position=9
        [thrd:main]: t [0]: offset reset (at offset 9) to END: fetch failed
        => t-0 offset-reset from=9 to=latest
        [thrd:main]: t [0]: offset reset (at offset 9 (leader epoch 1), broker 2) to offset 4 (leader epoch 1): Partition log truncation detected at offset 9 (leader epoch 1): broker end offset is 4
        => t-0 truncation-detected offset=4 position=9, offset-reset from=9 to=4",
    );
}

#[test]
fn each_event_of_a_run_comes_from_a_rule_for_imports() {
    let cases = "
        [Broker id=2] Leader t-0 starts at leader epoch 1 from offset 7 => election t-0 7
        [Broker id=1] Follower t-0 starts at leader epoch 2 from offset 9 and high watermark 5. => following t-0 5
        [Partition t-0 broker=1] Shrinking ISR from 1,3 to 1. Leader: (highWatermark: 4, => isr-shrink t-0 4
        [Partition t-0 broker=1] ISR updated to 1,3 => isr-expansion t-0
        [Broker id=1] Skipped the become-leader state change for t-0 already the leader, ISR [1] =>
        [UnifiedLog partition=t-0, dir=/d] Truncating to offset 3 => truncation t-0 3
        Truncate fully and reset fetch offset for partition t-0 from 0 to the current leader's start offset 1 because => log-reset t-0 1
        Truncating t-0 to offset 3 below high watermark 10 => truncation-below-high-watermark t-0 3
        [Log partition=t-0, dir=/d] Non-monotonic update of high watermark from (offset=9) to (offset=4) => high-watermark-decrease t-0 4
        [Log partition=t-0, dir=/d] Deleting segment LogSegment(baseOffset=5, largestRecordTimestamp=0) due to log retention time 6ms => undated-segment-deletion t-0 5
        Becoming the active controller at epoch 2 => controller-election
        Successfully wrote snapshot 0-1 => snapshot
        Unable to start fetching t-0 with topic ID x due to IOException => follower-io-error t-0
        Unable to start fetching t-0 with topic ID x due to FileSystemException => follower-io-error t-0
        Unable to start fetching t-0 with topic ID x due to InconsistentTopicIdException =>
        Encountered metadata publishing fault: Error applying topics delta => topic-change-error
        [kafka-log-cleaner-thread-0]: Error due to => thread-death
        Uncaught exception in thread 'a' => thread-death
        Encountered fatal fault: x => fatal-fault
        Encountered quorum controller fault: registerBroker: event failed with RuntimeException => registration-fault
        Encountered quorum controller fault: registerBroker: event failed with NullPointerException => controller-fault
        Encountered quorum controller fault: processBrokerHeartbeat: event failed with RuntimeException => controller-fault
        Deleting the remote log segments task for partition: x:t-0 => remote-deletion
        Updating assignments for partitions added: [] and removed: [x:t-0] => remote-stop
        Updating assignments for partitions added: [x:t-0] and removed: [] =>
        Initialize request state epoch is smaller than last recorded current: 5 => fenced-share-state
        Couldn't find leader endpoint for partitions Set(t-0, u.v-1) while trying to send transaction markers for a-1, => skipped-marker t-0 skipped-marker u.v-1
        Exiting Kafka due to fatal exception =>";
    for (line, expected) in cases.lines().filter_map(|case| case.split_once("=>")) {
        let events = node_events::kafka_node_events(line).into_iter();
        let words = events.flat_map(|(event, partition, offset)| {
            [Some(event.to_string()), partition, offset.map(|it| it.to_string())]
        });
        assert_eq!(words.flatten().collect::<Vec<_>>().join(" "), expected.trim(), "{line}");
    }
}
