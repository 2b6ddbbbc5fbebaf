//! Recorded sessions that span the fault phase. State acknowledged before the faults must survive
//! them.

use std::time::Duration;

use futures_util::future::join_all;
use history::ObserverEvent;
use history::conformance::AttemptValue;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use tokio::time::timeout;
use wire::requests::config_op;
use wire::{requests, versions};

use super::player::{Player, SessionState};
use super::recording::{lines, read, require_recorded_version};
use super::replay::{Exchange, replay};
use super::step::{GroupStep, LogStep, Step, TopicStep, TopicsStep};
use crate::conformance::attempt::Attempt;
use crate::conformance::observation::{Abort, first_attempt};
use crate::shared::journal::Journal;
use crate::shared::rng::stream;

const SUITE: &str = "interrupted-session";
/// Number of sessions started per run.
const SESSIONS_PER_RUN: usize = 5;
/// Timeout for the initial steps. A session that exceeds it has probably hit a fault.
const START_TIMEOUT: Duration = Duration::from_secs(8);
/// Minimum number of steps before the faults.
const MIN_STEPS: usize = 4;
const MAX_STEPS: usize = 20;

/// A session whose initial steps matched the recording.
pub(in super::super) struct Interrupted {
    number: usize,
    /// Number of steps already replayed.
    replayed: usize,
    rest: Vec<Exchange>,
    attempt: Attempt,
    known: SessionState,
}

/// Starts some sessions. A fault may already be active, so one that fails is recorded as skipped.
pub(in super::super) async fn begin(
    bootstrap: &str,
    seed: u64,
    journal: &Journal,
) -> Vec<Interrupted> {
    let mut rng = stream(seed, "interrupted sessions");
    let mut order: Vec<_> = lines().collect();
    order.shuffle(&mut rng);
    let mut started = Vec::new();
    for (number, session) in order.into_iter().filter_map(read) {
        let indexes: Vec<usize> = (MIN_STEPS..=MAX_STEPS.min(session.0.len().saturating_sub(1)))
            .filter(|index| is_durable(&session.0[..*index]))
            .collect();
        let Some(index) = indexes.choose(&mut rng) else { continue };
        let mut first = session.0;
        let rest = first.split_off(*index);
        let name = format!("highwater-interrupted-{number}");
        let attempt = Attempt::new(name, bootstrap, stream(seed, &format!("interrupted {number}")));
        let beginning = start_session(number, first, rest, attempt);
        started.push(async move {
            let result = timeout(START_TIMEOUT, Box::pin(beginning)).await;
            let result = result.unwrap_or_else(|_| Err(not_started("timed out")));
            let record = |Abort(skip)| {
                let event = first_attempt(SUITE, vec![*skip]);
                journal.observe(ObserverEvent::Conformance(AttemptValue {
                    session: Some(number),
                    ..event
                }));
            };
            result.map_err(record).ok()
        });
        if started.len() == SESSIONS_PER_RUN {
            break;
        }
    }
    join_all(started).await.into_iter().flatten().collect()
}

async fn start_session(
    number: usize,
    first: Vec<Exchange>,
    rest: Vec<Exchange>,
    mut attempt: Attempt,
) -> Result<Interrupted, Abort> {
    let skip = |abort: Abort| {
        if abort.0.is_unexpected() {
            not_started(&format!("got {}", abort.0.actual))
        } else {
            abort
        }
    };
    require_recorded_version(&mut attempt).await.map_err(skip)?;
    let mut player = Player::new(&mut attempt);
    replay(&mut player, number, first.iter().enumerate()).await.map_err(skip)?;
    let known = player.known;
    if !attempt.is_clean() {
        return Err(not_started("were disturbed"));
    }
    Ok(Interrupted { number, replayed: first.len(), rest, attempt, known })
}

fn not_started(cause: &str) -> Abort {
    Abort::skipped("start", format!("the steps before the faults {cause}"))
}

impl Interrupted {
    /// Replays the remaining steps after recovery.
    pub(in super::super) async fn end(mut self) -> AttemptValue {
        self.attempt.watch_cluster().await;
        let rest = (self.replayed..).zip(&self.rest);
        let rest = rest.take_while(|(_, (step, _))| !matches!(step, Step::Logs(_)));
        let rest = rest.filter(|(_, (step, _))| !depends_on_elections(step));
        let mut player = Player { attempt: &mut self.attempt, known: self.known };
        let result = match await_recovery(&mut player).await {
            Ok(()) => replay(&mut player, self.number, rest).await,
            failed => failed,
        };
        let event = self.attempt.finish(SUITE, result).await;
        AttemptValue { session: Some(self.number), one_shot: true, ..event }
    }
}

/// Waits until the session's partitions are served. The run only waits for the workload's topics.
async fn await_recovery(player: &mut Player<'_>) -> Result<(), Abort> {
    player.attempt.await_metadata().await?;
    let (broker, prefix) = (player.attempt.any_broker(), player.qualify(""));
    let request = requests::metadata_of_all_topics();
    let metadata = player.attempt.send("resume", &broker, versions::METADATA, &request).await?;
    for topic in metadata.topics {
        if let Some(name) = topic.name.filter(|name| name.starts_with(&prefix)) {
            let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
            player.attempt.leaders(&name, partitions).await?;
        }
    }
    Ok(())
}

/// Returns true if the response depends on leader elections during the faults. Such a step can be
/// skipped without affecting later ones.
///
/// Multi-partition log steps also depend on leadership, but later steps need their effects, so the
/// session ends at the first of them.
const fn depends_on_elections(step: &Step) -> bool {
    matches!(
        step,
        Step::Log(LogStep::EndOfEpoch { .. })
            | Step::Topic(TopicStep::ElectPreferred { .. })
            | Step::Topics(TopicsStep::ElectLeaders { .. })
    )
}

/// Returns true if all state created by these steps must survive any delay and any broker failure.
fn is_durable(replayed: &[Exchange]) -> bool {
    let mut has_offsets = false;
    for (step, actual) in replayed {
        let succeeded = actual.as_ref().is_some_and(|actual| actual.contains("ok"));
        if actual.is_none() && !step.is_read_only() {
            return false;
        }
        let survives = match step {
            // Members expire, and the coordinator may delete a group without members or offsets,
            // including one created by a rejected join or commit.
            Step::Group(GroupStep::Members { protocols, .. }) => protocols.is_empty(),
            Step::Group(GroupStep::JoinWrongly { .. }) => false,
            Step::Group(GroupStep::DeleteOffset { .. }) => !succeeded,
            Step::Group(GroupStep::Commit { .. } | GroupStep::CommitAll { .. }) => {
                has_offsets = true;
                succeeded
            }
            Step::Topic(TopicStep::DeleteTopic { .. })
            | Step::Topics(TopicsStep::DeleteTopics { .. }) => !succeeded || !has_offsets,
            // Only acks=all writes are guaranteed to survive.
            Step::Log(LogStep::Produce { acks, .. }) => *acks == -1 || !succeeded,
            Step::Topic(TopicStep::CreateTopic { replicas, settings, .. }) => {
                let compacts = settings.iter().any(|(_, value)| value.contains("compact"));
                !succeeded || (*replicas != 1 && !compacts)
            }
            Step::Topics(TopicsStep::CreateTopics { topics, .. }) => {
                !succeeded || topics.iter().flat_map(|(_, all)| all).all(|on| on.len() > 1)
            }
            Step::Topic(TopicStep::Move { to, .. }) => !succeeded || to.len() > 1,
            // AlterConfigs resets the retention configs, so old records may be deleted.
            Step::Topic(TopicStep::ReplaceSettings { only_validate, .. }) => {
                !succeeded || *only_validate
            }
            Step::Topic(TopicStep::ChangeSetting { setting, operation, value, .. }) => {
                !succeeded || survives(setting, *operation, value.as_deref())
            }
            Step::Topics(TopicsStep::ChangeSettings { changes, .. }) => {
                let mut all = changes.iter().flat_map(|(_, changes)| changes);
                !succeeded || all.all(|(name, how, value)| survives(name, *how, value.as_deref()))
            }
            _ => true,
        };
        if !survives {
            return false;
        }
    }
    true
}

/// Returns true if this config change cannot cause records to be deleted or compacted.
fn survives(setting: &str, operation: i8, value: Option<&str>) -> bool {
    let is_retention = ["retention.ms", "cleanup.policy"].contains(&setting);
    let compacts = value.is_some_and(|value| value.contains("compact"));
    let is_reset = is_retention && operation == config_op::DELETE;
    !(compacts || is_reset)
}

#[cfg(test)]
mod tests {

    use super::*;

    fn exchange(step: &str, actual: &str) -> Exchange {
        (serde_json::from_str(step).unwrap(), Some(actual.to_owned()))
    }

    #[test]
    fn session_is_interruptible_only_after_durable_steps() {
        let create = exchange(
            r#"{"create-topic":{"topic":"a","partitions":2,"replicas":-1,"settings":[],"only_validate":false}}"#,
            "ok",
        );
        let produce = |acks: &str, actual: &str| {
            let step = r#"{"produce":{"topic":"a","partition":0,"acks":ACKS,"producer":null,"codec":0,"records":[],"elsewhere":false}}"#;
            exchange(&step.replace("ACKS", acks), actual)
        };
        let members = |protocols: &str| {
            let step = r#"{"members":{"group":"a","protocols":[]}}"#;
            exchange(&step.replace("[]", protocols), "nobody")
        };
        let commit = |actual: &str| {
            let step = r#"{"commit":{"group":"a","member":null,"late_by":0,"topic":"a","offset":1,"note":""}}"#;
            exchange(step, actual)
        };
        let delete = exchange(r#"{"delete-topic":{"topic":"a"}}"#, "ok");
        let change = |operation: &str, value: &str| {
            let step = r#"{"change-setting":{"topic":"a","setting":"cleanup.policy","operation":HOW,"value":WHAT,"only_validate":false}}"#;
            exchange(&step.replace("HOW", operation).replace("WHAT", value), "ok")
        };
        for (replayed, expected) in [
            (vec![create.clone(), produce("-1", "ok (0, false)")], true),
            (vec![create.clone(), produce("1", "ok (0, false)")], false),
            (vec![create.clone(), produce("1", "InvalidRecord")], true),
            (vec![members("[1]")], false),
            (vec![members("[1]"), members("[]")], false),
            (vec![members("[]")], true),
            (vec![commit("ok")], true),
            (vec![commit("ok"), delete.clone()], false),
            (vec![commit("UnknownMemberId")], false),
            (vec![delete], true),
            (vec![change("0", r#""delete""#)], true),
            (vec![change("0", r#""compact""#)], false),
            (vec![change("1", "null")], false),
        ] {
            assert_eq!(is_durable(&replayed), expected, "{replayed:?}");
        }
    }

    #[test]
    fn over_a_third_of_recorded_sessions_are_interruptible() {
        let sessions = lines().filter_map(read);
        let fit = sessions.filter(|(_, session)| {
            (MIN_STEPS..session.0.len()).any(|index| is_durable(&session.0[..index]))
        });
        assert!(fit.count() * 3 > lines().count());
    }
}
