//! Replays the steps of a recorded session and observes each response.

use cluster::deadline::Deadline;
use history::Expiry;
use history::conformance::{Disturbance, Outcome};
use kafka_protocol::ResponseError;
use serde_json::json;
use wire::requests::resource;

use super::player::{Player, STEP};
use super::step::{GroupStep, Step, TopicsStep};
use crate::conformance::defaults::{DefaultConfig, GROUP_CLEANUP, overridden};
use crate::conformance::exchange::{WAIT_TIMEOUT, back_off};
use crate::conformance::observation::{Abort, is_retriable, pending, values};

/// Errors with which a broker rejects a request that it is not ready to serve.
const NOT_READY: [&str; 4] = [
    "NotLeaderOrFollower",
    "NotCoordinator",
    "CoordinatorNotAvailable",
    "CoordinatorLoadInProgress",
];
const MAX_ERROR_CODE: i16 = 255;

/// Determine which values of a group's configs are valid.
const GROUP_TIMEOUTS: &[DefaultConfig] = &[
    ("group.consumer.heartbeat.interval.ms", 5_000),
    ("group.consumer.min.heartbeat.interval.ms", 5_000),
    ("group.consumer.max.heartbeat.interval.ms", 15_000),
    ("group.consumer.session.timeout.ms", 45_000),
    ("group.consumer.min.session.timeout.ms", 45_000),
    ("group.consumer.max.session.timeout.ms", 60_000),
];

/// A step and its recorded response. `None` if the response varied between recordings.
pub(super) type Exchange = (Step, Option<String>);

/// Replays numbered steps up to the first unexpected outcome, since later steps depend on it.
pub(super) async fn replay<'a>(
    player: &mut Player<'_>,
    session: usize,
    steps: impl Iterator<Item = (usize, &'a Exchange)>,
) -> Result<(), Abort> {
    for (number, (step, expected)) in steps {
        let result = match expected {
            Some(expected) => Box::pin(compare_step(player, step, expected)).await,
            None => Box::pin(apply_step(player, step)).await,
        };
        if let Err(mut abort) = result {
            abort.0.check = step.name();
            abort.0.subject = format!("session {session}, step {number}, {}", json!(step));
            return Err(abort);
        }
        if step.changes_metadata() {
            player.attempt.await_metadata().await?;
        }
    }
    Ok(())
}

/// Runs a step without a recorded response, for its effect on later steps.
async fn apply_step(player: &mut Player<'_>, step: &Step) -> Result<(), Abort> {
    let deadline = Deadline::after(WAIT_TIMEOUT);
    let is_indeterminate = loop {
        match player.execute(step).await {
            Ok(response) if is_deferred(&response) && !step.writes() => {
                if deadline.expiry().is_some() {
                    let broker = player.attempt.any_broker();
                    return Err(Abort::new(STEP, &broker, Outcome::Retriable(response)));
                }
                back_off(&deadline).await;
            }
            Ok(response) => break has_new_retriable_error("", &response),
            Err(abort) => break abort.is_transient(),
        }
    };
    if is_indeterminate {
        player.attempt.disturb(Disturbance::IndeterminateRequest);
    }
    Ok(())
}

/// Runs a step, and repeats it while that is safe and the response differs from the recording.
async fn compare_step(player: &mut Player<'_>, step: &Step, expected: &str) -> Result<(), Abort> {
    let (check, broker) = (step.name(), player.attempt.any_broker());
    let deadline = Deadline::after(WAIT_TIMEOUT);
    let mut may_be_applied = false;
    loop {
        let expiry = deadline.expiry();
        let actual = match player.execute(step).await {
            Err(abort) if abort.is_transient() && step.is_read_only() && expiry.is_none() => {
                back_off(&deadline).await;
                continue;
            }
            result => result?,
        };
        let mut seen = values(&check, &broker, expected, &actual);
        if actual == expected {
            player.attempt.observe(seen);
            return Ok(());
        }
        if has_new_retriable_error(expected, &actual) {
            seen.actual = Outcome::Retriable(actual.clone());
            // Assume that the step may have taken effect: a coordinator can return a retriable
            // error for a write that later commits.
            may_be_applied = !step.is_read_only();
        } else if may_be_applied {
            player.attempt.disturb(Disturbance::IndeterminateRequest);
        } else if let Some(config) =
            overridden(player.attempt, STEP, relevant_configs(step)).await?
        {
            let reason = format!("the recorded response assumes the default {config}");
            return Err(Abort::skipped(&check, reason));
        }
        match expiry {
            None if can_repeat(step, expected, &actual) => back_off(&deadline).await,
            Some(Expiry::HardLimit) => return Err(pending(seen, Expiry::HardLimit).into()),
            _ => return Err(seen.into()),
        }
    }
}

/// Returns true if the step is read-only or was rejected as a whole.
fn can_repeat(step: &Step, expected: &str, actual: &str) -> bool {
    if step.is_read_only() {
        true
    } else if step.joins() {
        false
    } else if has_new_retriable_error(expected, actual) {
        // A leader that steps down may already have appended the records.
        is_deferred(actual) && !step.writes()
    } else {
        !actual.contains("ok")
    }
}

/// Returns true if the broker was not ready and no part of the request succeeded.
pub(super) fn is_deferred(response: &str) -> bool {
    NOT_READY.iter().any(|error| response.contains(error)) && !response.contains("ok")
}

/// Returns true if `actual` names a retriable error more often than `expected`. An unknown topic
/// does not count, because a metadata barrier follows every change.
fn has_new_retriable_error(expected: &str, actual: &str) -> bool {
    let unknown_topic = [ResponseError::UnknownTopicOrPartition, ResponseError::UnknownTopicId];
    (1..=MAX_ERROR_CODE)
        .filter_map(ResponseError::try_from_code)
        .filter(|error| is_retriable(*error) && !unknown_topic.contains(error))
        .map(|error| format!("{error:?}"))
        .any(|name| actual.matches(&name).count() > expected.matches(&name).count())
}

/// Returns the broker configs on which the response to `step` can depend.
const fn relevant_configs(step: &Step) -> &'static [DefaultConfig] {
    match step {
        Step::Topics(TopicsStep::ChangeSettings { kind: resource::GROUP, .. }) => GROUP_TIMEOUTS,
        Step::Group(step) if may_need_empty_group(step) => GROUP_CLEANUP,
        _ => &[],
    }
}

/// Returns true if the response can depend on whether an empty group without offsets still exists.
const fn may_need_empty_group(step: &GroupStep) -> bool {
    !matches!(
        step,
        GroupStep::Members { .. }
            | GroupStep::Committed { .. }
            | GroupStep::CommittedOf { .. }
            | GroupStep::FindCoordinators { .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retriable_error_is_new_only_if_absent_from_recorded_response() {
        assert!(has_new_retriable_error("ok 0, ok 0", "ok 0, RequestTimedOut"));
        assert!(!has_new_retriable_error("NotLeaderOrFollower, ok 0", "NotLeaderOrFollower, ok 1"));
        assert!(!has_new_retriable_error("ok", "UnknownTopicOrPartition"));
    }

    #[test]
    fn only_group_config_changes_depend_on_group_timeouts() {
        let configs = |kind| {
            let step =
                TopicsStep::ChangeSettings { kind, changes: Vec::new(), only_validate: true };
            relevant_configs(&Step::Topics(step))
        };
        assert_eq!(configs(resource::GROUP), GROUP_TIMEOUTS);
        assert!(configs(resource::TOPIC).is_empty());
    }

    #[test]
    fn step_that_may_have_been_applied_is_not_repeated() {
        let step = |value| serde_json::from_value::<Step>(value).unwrap();
        let delete = step(json!({"delete-group": {"group": "a"}}));
        assert_eq!(delete.name(), "delete-group");
        assert!(can_repeat(&delete, "ok", "CoordinatorLoadInProgress"));
        assert!(!can_repeat(&delete, "ok", "RequestTimedOut"));
        assert!(!can_repeat(&delete, "ok, ok", "ok, NotCoordinator"));
        let produce = step(json!({"produce-all": {"partitions": []}}));
        assert!(!can_repeat(&produce, "ok", "NotLeaderOrFollower"));
    }
}
