//! Describes a lane as the requests that a plain client would send.

use history::lane::{ProducerKind, Step};
use serde_json::{Value as Json, json};

/// Returns one line for each step of `phases`, and one for the restart between two phases.
pub(super) fn request_lines(phases: &[Vec<Step>]) -> Vec<String> {
    let phases = phases.iter().map(|steps| steps.iter().map(line).collect::<Vec<_>>());
    let mut lines = phases.collect::<Vec<_>>().join(&"restart the cluster".to_owned());
    // A phase without steps needs no restart before it.
    lines.truncate(lines.iter().rposition(|it| it.contains('`')).map_or(0, |last| last + 1));
    lines
}

fn line(step: &Step) -> String {
    let Json::Object(mut fields) = json!(step) else { return format!("`{}`", step.name()) };
    fields.remove("op");
    if let Some(Json::Array(records)) =
        fields.get("records").filter(|it| it[MAX_RECORDS].is_object())
    {
        fields.insert("records".to_owned(), records.len().into());
    }
    let arguments = fields.iter().map(|(name, value)| format!(" {name}={value}"));
    let call = format!("`{}{}`", step.name(), arguments.collect::<String>());
    apis(step).map_or(call.clone(), |apis| format!("{apis}: {call}"))
}

/// A longer batch is shown by its number of records.
const MAX_RECORDS: usize = 3;

/// Returns the requests of a step, unless it only changes the client or has no fixed ones.
const fn apis(step: &Step) -> Option<&'static str> {
    Some(match step {
        Step::Create { .. } => "CreateTopics",
        Step::Delete => "DeleteTopics",
        Step::AddPartition => "CreatePartitions",
        Step::Configure { .. } => "IncrementalAlterConfigs",
        Step::ReplaceConfigs { .. } => "AlterConfigs",
        Step::Produce { producer: ProducerKind::Transactional, .. } => {
            "AddPartitionsToTxn, Produce"
        }
        Step::Produce { .. } | Step::ProduceAll { .. } | Step::Resend { .. } => "Produce",
        Step::NewProducer | Step::InitTransactions { .. } => "InitProducerId",
        Step::DeleteRecords { .. } => "DeleteRecords",
        Step::Read { .. } | Step::Lookup { .. } => "ListOffsets, Fetch",
        Step::EndTransaction { .. } => "EndTxn",
        Step::Commit { transactional: true, .. } => "AddOffsetsToTxn, TxnOffsetCommit",
        Step::Commit { .. } => "OffsetCommit",
        Step::DeleteOffset { .. } => "OffsetDelete",
        Step::DeleteGroup => "DeleteGroups",
        Step::Join { .. } => "JoinGroup, SyncGroup",
        Step::Leave => "LeaveGroup",
        Step::Describe => "OffsetFetch, DescribeGroups, DescribeTransactions",
        Step::Inspect => "every query of the topic, its group and its producers",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_is_listed_only_before_a_step() {
        let commit = Step::EndTransaction { commit: true };
        let lines = request_lines(&[vec![Step::BumpEpoch], vec![commit], Vec::new()]);
        let expected =
            ["`bump-epoch`", "restart the cluster", "EndTxn: `end-transaction commit=true`"];
        assert_eq!(lines, expected);
    }
}
