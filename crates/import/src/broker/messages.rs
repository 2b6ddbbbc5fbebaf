//! Recognizes the log messages of Kafka brokers and controllers.

use history::broker::{BrokerChange, Election};

use super::fields::{after, ids, is_partition, name, number};

/// The configs that are imported. Others are irrelevant to a diagnosis and may contain secrets.
const CONFIGS: &[&str] = &[
    "broker.session.timeout.ms",
    "cleanup.policy",
    "min.insync.replicas",
    "replica.lag.time.max.ms",
    "retention.bytes",
    "retention.ms",
    "unclean.leader.election.enable",
];

/// Labels that precede the id of the node that logs a message.
const NODE_LABELS: &[&str] = &[
    "[Broker id=",
    "[BrokerServer id=",
    "[BrokerLifecycleManager id=",
    "[KafkaServer id=",
    "[Controller id=",
    "[ControllerServer id=",
    "[QuorumController id=",
    "[RaftManager id=",
    "[ReplicaManager broker=",
    "[ReplicaFetcher replicaId=",
];

const PARTITION_LABELS: &[&str] =
    &["Partition ", " partition=", "Leader ", "Follower ", "change for ", "partition ", "] "];

/// Returns the id of the node that logged `message`, if the message contains it.
pub(super) fn node_id(message: &str) -> Option<i32> {
    let labelled = NODE_LABELS.iter().find_map(|label| number(message, label));
    labelled.or_else(|| number(after(message, "[Partition ")?, " broker="))
}

/// Returns the changes that `message` reports, each with its partition.
pub(super) fn parse(message: &str) -> Vec<(Option<String>, BrokerChange)> {
    let change =
        role(message).or_else(|| controller_change(message)).or_else(|| replica_change(message));
    if let Some(change) = change {
        // Ignore the metadata log: it is replicated by Raft, where truncation is routine.
        let partition = partition(message).filter(|name| name != "__cluster_metadata-0");
        return partition.map(|name| (Some(name), change)).into_iter().collect();
    }
    let changes = node_change(message).into_iter().chain(log_configs(message).unwrap_or_default());
    changes.map(|change| (None, change)).collect()
}

/// Parses a line of the `KafkaConfig values:` listing.
pub(super) fn listed_config(line: &str) -> Option<BrokerChange> {
    let (left, value) = line.split_once(" = ")?;
    config(None, left.split_whitespace().next_back()?, value)
}

fn config(topic: Option<&str>, name: &str, value: &str) -> Option<BrokerChange> {
    CONFIGS.contains(&name).then(|| BrokerChange::Config {
        topic: topic.map(str::to_owned),
        name: name.to_owned(),
        value: value.trim().trim_matches('"').to_owned(),
    })
}

/// Returns the topic's overrides, which a broker lists when it creates a log.
fn log_configs(message: &str) -> Option<Vec<BrokerChange>> {
    let (topic, _) = name(message, "Created log for partition ")?.rsplit_once('-')?;
    let (properties, _) = after(message, "with properties {")?.rsplit_once('}')?;
    let pairs =
        properties.split(", ").filter_map(|pair| pair.split_once(" -> ").or(pair.split_once('=')));
    Some(pairs.filter_map(|(name, value)| config(Some(topic), name, value)).collect())
}

fn partition(message: &str) -> Option<String> {
    let mut names = PARTITION_LABELS.iter().filter_map(|label| name(message, label));
    names.find(|name| is_partition(name)).map(str::to_owned).or_else(|| {
        Some(format!("{}-{}", name(message, " topic=")?, number::<u32>(message, " partition=")?))
    })
}

fn role(message: &str) -> Option<BrokerChange> {
    let epoch = number(message, "starts at leader epoch ")
        .or_else(|| number(message, "starts at Leader Epoch "))?;
    let log_end = number(message, "from offset ")?;
    let high_watermark = number(message, "high watermark ");
    Some(if message.contains(" Follower ") {
        let leader = number(message, "Current leader is ").filter(|id: &i32| *id >= 0);
        BrokerChange::Follower { epoch, log_end, high_watermark, leader }
    } else {
        BrokerChange::Leader { epoch, log_end, high_watermark, isr: ids(message, " ISR ") }
    })
}

fn controller_change(message: &str) -> Option<BrokerChange> {
    if message.contains("Replayed PartitionRecord for new partition") {
        return Some(BrokerChange::Assigned { replicas: ids(message, "(replicas=")? });
    }
    if message.contains("Changed partition ") {
        // A ZooKeeper-mode controller does not log whether the election was clean.
        return Some(BrokerChange::Elected {
            leader: number(message, "LeaderAndIsr(leader=")?,
            epoch: number(message, "leaderEpoch=")?,
            previous_isr: None,
            election: Election::Unmarked,
        });
    }
    // The rest of the message lists the changed fields as `name: old -> new`.
    let diff = after(message, "partition change for ")?;
    let new_value = |field| number::<i32>(after(diff, field)?, "-> ");
    let Some(leader) = new_value(" leader: ").filter(|id| *id >= 0) else {
        return Some(BrokerChange::Isr { isr: ids(after(diff, " isr: ")?, "-> ")? });
    };
    let was_in = |field| ids(diff, field).is_some_and(|ids| ids.contains(&leader));
    let election = if was_in(" elr: ") {
        Election::Elr
    } else if !message.contains("UNCLEAN partition change") {
        Election::Unmarked
    } else if was_in(" lastKnownElr: ") {
        Election::LastKnownLeader
    } else {
        Election::Unclean
    };
    let (epoch, previous_isr) = (new_value(" leaderEpoch: ")?, ids(diff, " isr: "));
    Some(BrokerChange::Elected { leader, epoch, previous_isr, election })
}

fn replica_change(message: &str) -> Option<BrokerChange> {
    let has = |text| message.contains(text);
    Some(if let Some(rest) = after(message, "Shrinking ISR from ") {
        BrokerChange::IsrShrinkRequested {
            isr: ids(rest, " to ")?,
            high_watermark: number(rest, "highWatermark: "),
            log_end: number(rest, "endOffset: "),
        }
    } else if let Some(rest) = after(message, "Expanding ISR from ") {
        BrokerChange::Isr { isr: ids(rest, " to ")? }
    } else if let Some(isr) = ids(message, "ISR updated to ") {
        BrokerChange::Isr { isr }
    } else if has("Skipped the become-leader state change") {
        // This is the leader's only record of an ISR change that the controller made by itself.
        BrokerChange::Isr { isr: ids(message, " isr=")? }
    } else if has("Truncating to offset ") || (has("Truncating ") && has("below high watermark")) {
        BrokerChange::Truncated {
            offset: number(message, " to offset ")?,
            high_watermark: number(message, "below high watermark "),
        }
    } else if has("was marked as RECOVERING") {
        BrokerChange::LeaderRecovering
    } else if has("Completed load of ") {
        let log_end = number(message, "logEndOffset=").or(number(message, "log end offset "))?;
        BrokerChange::Loaded { log_end }
    } else if has("Found invalid offset during recovery") || has("Corruption found in segment") {
        BrokerChange::RecoveryTruncated
    } else if let Some(offset) = number(message, "Incremented log start offset to ") {
        let reason = after(message, " due to ")?.split(" (").next()?.trim().to_owned();
        BrokerChange::LogStart { offset, reason }
    } else if has("Log for partition ") && has("is scheduled for deletion") {
        BrokerChange::Deleted
    } else if has(" marked as failed") {
        BrokerChange::FetcherFailed
    } else {
        return None;
    })
}

fn node_change(message: &str) -> Option<BrokerChange> {
    let has = |text| message.contains(text);
    let is_server = has("[BrokerServer id=") || has("[KafkaServer id=");
    Some(
        if (is_server && has("from SHUTDOWN to STARTING"))
            || has(" starting (kafka.server.KafkaServer)")
        {
            BrokerChange::Started
        } else if is_server && has("] shutting down") {
            BrokerChange::ShuttingDown
        } else if has("since no clean shutdown file was found") {
            BrokerChange::UncleanStart
        } else if let Some(version) = name(message, "Kafka version: ") {
            BrokerChange::Version { version: version.to_owned() }
        } else if let Some(broker) = number(message, "Fencing broker ") {
            BrokerChange::Fenced { broker }
        } else if has("to unfence has been granted") {
            BrokerChange::Unfenced { broker: number(message, "from broker ")? }
        } else {
            let (key, value) = after(message, "which set configuration ")?.split_once(" to ")?;
            let topic = name(message, "type=TOPIC, name='");
            return config(topic, key, value.split(' ').next()?);
        },
    )
}
