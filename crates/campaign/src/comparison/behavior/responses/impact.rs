//! Says what a difference means to an application: the behavior that it concerns, and its harm.

use serde::Serialize;

use super::lane::{Key, LANE, RESPONSE, VERDICT};

/// What a difference can do to a client, from the worst to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Harm {
    Data,
    Outcome,
    State,
    Description,
}

/// The APIs that only tools call, or whose responses a client does not act on.
const DESCRIBING: [&str; 2] = ["Describe", "ListPartition"];
/// Clients treat these alike.
const EMPTY: [&str; 2] = ["[]", "null"];
const DATA_FIELDS: [&str; 4] = ["records", "aborted_transactions", "offset", "watermark"];
const STATE_FIELDS: [&str; 6] =
    ["epoch", "generation_id", "timestamp", "time_ms", "metadata", "assignment"];

impl Harm {
    pub(super) fn of(Key { api, field, values }: &Key) -> Self {
        let is_among = |endings: &[&str]| endings.iter().any(|it| field.ends_with(it));
        if api == LANE {
            if field == VERDICT { Self::Data } else { Self::Outcome }
        } else if DESCRIBING.iter().any(|it| api.starts_with(it))
            || values.iter().all(|it| EMPTY.contains(&it.as_str()))
        {
            Self::Description
        } else if is_among(&[RESPONSE, "error_code"]) {
            Self::Outcome
        } else if is_among(&STATE_FIELDS) {
            Self::State
        } else if is_among(&DATA_FIELDS) || field.contains("records.") {
            Self::Data
        } else {
            Self::Description
        }
    }

    pub(super) const fn heading(self) -> &'static str {
        match self {
            Self::Data => "other records or offsets",
            Self::Outcome => "a request has another outcome",
            Self::State => "other epochs, times or metadata",
            Self::Description => "only descriptions",
        }
    }
}

/// Each behavior, and the APIs and omitted features that belong to it.
pub(super) const BEHAVIORS: [(&str, &[&str]); 7] = [
    (
        "writing records",
        &["Produce", "InitProducerId", "DescribeProducers", "idempotent-producers"],
    ),
    ("reading records", &["Fetch", "ListOffsets", "OffsetForLeaderEpoch"]),
    (
        "transactions",
        &[
            "AddPartitionsToTxn",
            "AddOffsetsToTxn",
            "TxnOffsetCommit",
            "EndTxn",
            "DescribeTransactions",
            "transactions",
            "transactional-offsets",
            "transaction version 2",
        ],
    ),
    (
        "committed offsets",
        &["OffsetCommit", "OffsetFetch", "OffsetDelete", "offset-commits", "offset-deletion"],
    ),
    (
        "groups",
        &[
            "JoinGroup",
            "SyncGroup",
            "Heartbeat",
            "LeaveGroup",
            "DescribeGroups",
            "DeleteGroups",
            "ConsumerGroupHeartbeat",
            "ConsumerGroupDescribe",
            "group-members",
            "group-deletion",
        ],
    ),
    (
        "topics and their configs",
        &[
            "CreateTopics",
            "CreatePartitions",
            "DeleteTopics",
            "DeleteRecords",
            "DescribeConfigs",
            "AlterConfigs",
            "IncrementalAlterConfigs",
            "record-deletion",
        ],
    ),
    ("finding brokers", &["Metadata", "FindCoordinator", "DescribeTopicPartitions"]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_outrank_errors_and_descriptions_come_last() {
        for (api, field, expected) in [
            ("Fetch", "responses.partitions.records", Harm::Data),
            ("Fetch", "responses.partitions.last_stable_offset", Harm::Data),
            (LANE, "verdict", Harm::Data),
            ("Produce", "responses.partition_responses.error_code", Harm::Outcome),
            ("OffsetFetch", "topics.partitions.committed_leader_epoch", Harm::State),
            ("DescribeProducers", "topics.partitions.current_txn_start_offset", Harm::Description),
            ("Metadata", "cluster_id", Harm::Description),
        ] {
            let key = Key { api: api.into(), field: field.into(), values: Default::default() };
            assert_eq!(Harm::of(&key), expected, "{api} {field}");
        }
    }

    #[test]
    fn empty_list_in_place_of_null_is_harmless() {
        for (other, expected) in [("null", Harm::Description), ("a list of 1", Harm::Data)] {
            let (api, field) = ("Fetch".into(), "aborted_transactions".into());
            let key = Key { api, field, values: ["[]".into(), other.into()] };
            assert_eq!(Harm::of(&key), expected);
        }
    }
}
