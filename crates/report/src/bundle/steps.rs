//! Describes a scenario's steps to a reader who knows Kafka, but not their syntax.

use nemesis::{Acks, Action, RecordKey, Start, Step, TransactionStep};
use nemesis::{FaultKind, HealTarget, Selector};

/// Returns a sentence with code in backticks, or `None` for a step that only serves the rig.
pub(super) fn describe(step: &Step) -> Option<String> {
    let sentence = action(&step.action)?;
    Some(match &step.start {
        Start::Next => format!("{sentence}."),
        Start::At(time, _) => format!("At {time:?}: {sentence}."),
        Start::When(condition, _) => format!("Once `{condition}`: {sentence}."),
        Start::Logged(..) | Start::With(_) => format!("`{step}`"),
    })
}

fn nodes(selectors: &[Selector]) -> String {
    selectors.iter().map(Selector::to_string).collect::<Vec<_>>().join(", ")
}

fn records(count: usize, key: Option<&RecordKey>) -> String {
    let noun = if key.is_some_and(|it| it.is_tombstone) { "tombstone" } else { "record" };
    checkers::counted(count as u64, noun)
        + &key.map_or_default(|it| format!(" of key `{}`", it.name))
}

fn action(step: &Action) -> Option<String> {
    Some(match step {
        Action::Probe | Action::Aim(..) | Action::AwaitCycle(_) | Action::AwaitProgress(_) => {
            return None;
        }
        Action::Let(names, who) => format!("Let {} be the {}", names.join(", "), nodes(who)),
        Action::Send { count, key, acks, must, record_key, .. } => {
            let acks = match acks {
                Acks::None => "0",
                Acks::Leader => "1",
                Acks::All => "all",
            };
            let doubt = if *must { "" } else { ", which may fail" };
            let records = records(*count, record_key.as_ref());
            format!("Produce {records} to {key} with acks={acks}{doubt}")
        }
        Action::Transaction(producer, step) => {
            format!("With the transactional producer {producer}, {}", transaction(step))
        }
        Action::Read(key) => format!("Consume {key}"),
        Action::Load(true) | Action::Writes(true) => "Produce continuously".to_owned(),
        Action::Load(false) | Action::Writes(false) => "Stop producing".to_owned(),
        Action::FaultStep(fault) => match (fault.kind(), fault.who().next().map(nodes)) {
            (FaultKind::KILL, Some(who)) => format!("Kill {who} with SIGKILL"),
            (FaultKind::STOP, Some(who)) => format!("Shut down {who} with SIGTERM"),
            (FaultKind::PAUSE, Some(who)) => format!("Suspend {who} with SIGSTOP"),
            _ => format!("Inject the fault `{fault}`"),
        },
        Action::HealStep(heal) => match &heal.what {
            HealTarget::Nodes(who) => format!("Restart or resume {}", nodes(who)),
            HealTarget::All(kind) => format!("End the `{kind}` fault"),
            HealTarget::Label(label) => format!("End the fault `{label}`"),
        },
        Action::HealAll => "End all faults".to_owned(),
        Action::Reassign(key, who) => {
            format!("Reassign {key} to {} (AlterPartitionReassignments)", nodes(who))
        }
        Action::CancelReassign(key) => format!("Cancel the reassignment of {key}"),
        Action::Delete(topic) => format!("Delete the topic {topic}"),
        Action::Create(topic) => format!("Create the topic {topic} again"),
        Action::Elect(key) => format!("Elect the preferred leader of {key} (ElectLeaders)"),
        Action::Configure(key, name, value) => {
            format!("Set `{name}={value}` on the topic of {key} (IncrementalAlterConfigs)")
        }
        Action::DeleteRecords(key, offset) => {
            format!("Delete the records of {key} before offset {offset} (DeleteRecords)")
        }
        Action::Await(condition, _) => format!("Wait until `{condition}`"),
        Action::Expect(condition, limit) => format!("Expect `{condition}` within {limit:?}"),
        Action::ExpectFor(condition, time) => format!("Expect `{condition}` for {time:?}"),
        Action::Wait(time) => format!("Wait for {time:?}"),
        other => format!("`{other}`"),
    })
}

fn transaction(step: &TransactionStep) -> String {
    match step {
        TransactionStep::Begin { .. } => "begin a transaction".to_owned(),
        TransactionStep::Send { partition, count, record_key } => {
            format!("produce {} to {partition}", records(*count, record_key.as_ref()))
        }
        TransactionStep::SendOffsets { partition, offset, group } => {
            format!("send offset {offset} of {partition} for the group {group} (TxnOffsetCommit)")
        }
        TransactionStep::Commit => "commit (EndTxn)".to_owned(),
        TransactionStep::Abort => "abort (EndTxn)".to_owned(),
        TransactionStep::Abandon => "leave the transaction open".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use nemesis::Program;

    use super::*;

    #[test]
    fn steps_name_the_request_or_the_signal() {
        let steps =
            "attempt 1 to t-0 acks=1\nprobe\nlet F,G = followers of t-0\nat 2s: stop F,G\nstart F";
        let program: Program = steps.parse().unwrap();
        assert_eq!(
            program.steps.iter().filter_map(describe).collect::<Vec<_>>(),
            [
                "Produce 1 record to t-0 with acks=1, which may fail.",
                "Let F, G be the followers of t-0.",
                "At 2s: Shut down F, G with SIGTERM.",
                "Restart or resume F.",
            ]
        );
    }
}
