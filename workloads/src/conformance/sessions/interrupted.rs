//! Recorded sessions that span the fault phase. State acknowledged before the faults must survive
//! them.

use std::time::Duration;

use cluster::probe::METADATA_VERSIONS;
use futures_util::future::join_all;
use history::conformance::{AttemptValue, CONFORMANCE};
use kafka_protocol::messages::MetadataRequest;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use serde_json::json;
use tokio::time::timeout;

use super::player::{Known, Player};
use super::question::{GroupQuestion, LogQuestion, Question, TopicQuestion, TopicsQuestion};
use super::recording::{lines, read, require_recorded_version};
use super::replay::{Exchange, replay};
use crate::conformance::attempt::Attempt;
use crate::conformance::observation::{Abort, first_attempt};
use crate::conformance::topics::TAKE_BACK;
use crate::journal::Journal;
use crate::rng::stream;

const SUITE: &str = "interrupted-session";
/// Number of sessions started per run.
const IN_A_RUN: usize = 5;
/// Timeout for the initial steps. A session that exceeds it has probably hit a fault.
const BEGUN_WITHIN: Duration = Duration::from_secs(8);
/// Minimum number of steps before the faults.
const FEWEST: usize = 4;
const MOST: usize = 20;

/// A session whose initial steps matched the recording.
pub(in super::super) struct Interrupted {
    number: usize,
    /// Number of steps already replayed.
    asked: usize,
    rest: Vec<Exchange>,
    attempt: Attempt,
    known: Known,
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
    let mut begun = Vec::new();
    for (number, session) in order.into_iter().filter_map(read) {
        let places: Vec<usize> = (FEWEST..=MOST.min(session.0.len().saturating_sub(1)))
            .filter(|place| is_kept(&session.0[..*place]))
            .collect();
        let Some(place) = places.choose(&mut rng) else { continue };
        let mut first = session.0;
        let rest = first.split_off(*place);
        let name = format!("highwater-interrupted-{number}");
        let attempt = Attempt::new(name, bootstrap, stream(seed, &format!("interrupted {number}")));
        let beginning = begin_one(number, first, rest, attempt);
        begun.push(async move {
            let result = timeout(BEGUN_WITHIN, Box::pin(beginning)).await;
            let result = result.unwrap_or_else(|_| Err(not_started("timed out")));
            let record = |Abort(skip)| {
                let event = first_attempt(SUITE, vec![*skip]);
                journal
                    .observe(CONFORMANCE, json!(AttemptValue { session: Some(number), ..event }));
            };
            result.map_err(record).ok()
        });
        if begun.len() == IN_A_RUN {
            break;
        }
    }
    join_all(begun).await.into_iter().flatten().collect()
}

async fn begin_one(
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
    Ok(Interrupted { number, asked: first.len(), rest, attempt, known })
}

fn not_started(cause: &str) -> Abort {
    Abort::skipped("start", format!("the steps before the faults {cause}"))
}

impl Interrupted {
    /// Replays the remaining steps after recovery.
    pub(in super::super) async fn end(mut self) -> AttemptValue {
        self.attempt.watch_cluster().await;
        let rest = (self.asked..).zip(&self.rest);
        let rest = rest.take_while(|(_, (question, _))| !matches!(question, Question::Logs(_)));
        let rest = rest.filter(|(_, (question, _))| !tells_of_elections(question));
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
    let (broker, prefix) = (player.attempt.anybody(), player.full(""));
    let request = MetadataRequest::default().with_topics(None);
    let metadata = player.attempt.send("resume", &broker, METADATA_VERSIONS, &request).await?;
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
const fn tells_of_elections(question: &Question) -> bool {
    matches!(
        question,
        Question::Log(LogQuestion::EndOfEpoch { .. })
            | Question::Topic(TopicQuestion::ElectPreferred { .. })
            | Question::Topics(TopicsQuestion::ElectLeaders { .. })
    )
}

/// Returns true if all state created by these steps must survive any delay and any broker failure.
fn is_kept(asked: &[Exchange]) -> bool {
    let mut has_offsets = false;
    for (question, actual) in asked {
        let is_done = actual.as_ref().is_some_and(|actual| actual.contains("ok"));
        if actual.is_none() && !question.only_looks() {
            return false;
        }
        let is_lasting = match question {
            // Members expire, and the coordinator may delete a group without members or offsets,
            // including one created by a rejected join or commit.
            Question::Group(GroupQuestion::Members { protocols, .. }) => protocols.is_empty(),
            Question::Group(GroupQuestion::JoinWrongly { .. }) => false,
            Question::Group(GroupQuestion::DeleteOffset { .. }) => !is_done,
            Question::Group(GroupQuestion::Commit { .. } | GroupQuestion::CommitAll { .. }) => {
                has_offsets = true;
                is_done
            }
            Question::Topic(TopicQuestion::DeleteTopic { .. })
            | Question::Topics(TopicsQuestion::DeleteTopics { .. }) => !is_done || !has_offsets,
            // Only acks=all writes are guaranteed to survive.
            Question::Log(LogQuestion::Produce { acks, .. }) => *acks == -1 || !is_done,
            Question::Topic(TopicQuestion::CreateTopic { replicas, settings, .. }) => {
                let compacts = settings.iter().any(|(_, value)| value.contains("compact"));
                !is_done || (*replicas != 1 && !compacts)
            }
            Question::Topics(TopicsQuestion::CreateTopics { topics, .. }) => {
                !is_done || topics.iter().flat_map(|(_, all)| all).all(|on| on.len() > 1)
            }
            Question::Topic(TopicQuestion::Move { to, .. }) => !is_done || to.len() > 1,
            // AlterConfigs resets the retention configs, so old records may be deleted.
            Question::Topic(TopicQuestion::ReplaceSettings { only_validate, .. }) => {
                !is_done || *only_validate
            }
            Question::Topic(TopicQuestion::ChangeSetting { setting, operation, value, .. }) => {
                !is_done || is_lasting(setting, *operation, value.as_deref())
            }
            Question::Topics(TopicsQuestion::ChangeSettings { changes, .. }) => {
                let mut all = changes.iter().flat_map(|(_, changes)| changes);
                !is_done || all.all(|(name, how, value)| is_lasting(name, *how, value.as_deref()))
            }
            _ => true,
        };
        if !is_lasting {
            return false;
        }
    }
    true
}

/// Returns true if this config change cannot cause records to be deleted or compacted.
fn is_lasting(setting: &str, operation: i8, value: Option<&str>) -> bool {
    let is_retention = ["retention.ms", "cleanup.policy"].contains(&setting);
    let compacts = value.is_some_and(|value| value.contains("compact"));
    let is_back = is_retention && operation == TAKE_BACK;
    !(compacts || is_back)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exchange(question: &str, actual: &str) -> Exchange {
        (serde_json::from_str(question).unwrap(), Some(actual.to_owned()))
    }

    #[test]
    fn session_is_interruptible_only_after_durable_steps() {
        let create = exchange(
            r#"{"create-topic":{"topic":"a","partitions":2,"replicas":-1,"settings":[],"only_validate":false}}"#,
            "ok",
        );
        let produce = |acks: &str, actual: &str| {
            let question = r#"{"produce":{"topic":"a","partition":0,"acks":ACKS,"producer":null,"codec":0,"records":[],"elsewhere":false}}"#;
            exchange(&question.replace("ACKS", acks), actual)
        };
        let members = |protocols: &str| {
            let question = r#"{"members":{"group":"a","protocols":[]}}"#;
            exchange(&question.replace("[]", protocols), "nobody")
        };
        let commit = |actual: &str| {
            let question = r#"{"commit":{"group":"a","member":null,"late_by":0,"topic":"a","offset":1,"note":""}}"#;
            exchange(question, actual)
        };
        let delete = exchange(r#"{"delete-topic":{"topic":"a"}}"#, "ok");
        let change = |operation: &str, value: &str| {
            let question = r#"{"change-setting":{"topic":"a","setting":"cleanup.policy","operation":HOW,"value":WHAT,"only_validate":false}}"#;
            exchange(&question.replace("HOW", operation).replace("WHAT", value), "ok")
        };
        for (asked, expected) in [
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
            assert_eq!(is_kept(&asked), expected, "{asked:?}");
        }
    }

    #[test]
    fn over_a_third_of_recorded_sessions_are_interruptible() {
        let sessions = lines().filter_map(read);
        let fit = sessions.filter(|(_, session)| {
            (FEWEST..session.0.len()).any(|place| is_kept(&session.0[..place]))
        });
        assert!(fit.count() * 3 > lines().count());
    }
}
