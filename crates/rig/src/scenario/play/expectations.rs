//! `await` and `expect` steps. Each `expect` records its expectation and its last sample.

use std::collections::BTreeSet;
use std::time::Duration;

use checkers::{Violation, violations};
use cluster::NodeName;
use cluster::deadline::Deadline;
use history::ObserverEvent;
use history::wait::{Expectation, ObservedState, PartitionCondition, Response, Timing, WaitValue};
use history::{Draft, Key, Process, RECOVERY};
use nemesis::{Condition, OffsetKind, Scope, Step, StepError, StepOutput};
use serde_json::{Value as Json, json};
use tokio::time::sleep;

use super::super::poll::{POLL_INTERVAL, Poller, Subject, Waited};
use super::Player;

impl Player<'_> {
    pub(super) async fn expect_recovery(&self, limit: Duration) -> StepOutput {
        let wait = self.cluster.await_recovery(limit).await;
        self.recorder.record(wait.event("scenario.recovery", Expectation::Recovered));
        let mut summary = json!(wait.report);
        summary["expected"] = json!(true);
        self.recorder.record(Draft::note(Process::Observer, RECOVERY, summary));
        if wait.report.is_recovered() {
            StepOutput::DONE
        } else {
            StepOutput::Unsatisfied("recovered".to_owned())
        }
    }

    pub(super) async fn wait_for(
        &self,
        step: &Step,
        scope: &Scope<'_>,
        condition: &Condition,
        limit: Duration,
    ) -> Result<StepOutput, StepError> {
        let Waited { mismatch, timing, .. } =
            self.wait(scope, condition, step.may_fail, limit).await?;
        let Timing { waited_ms, starved_ms, .. } = timing;
        match mismatch {
            None => Ok(StepOutput::Satisfied(json!({ "waited_ms": waited_ms }))),
            Some(found) => Err(StepError(format!(
                "condition not met within {limit:?} (waited {waited_ms} ms, starved of CPU for {starved_ms} ms): \
                 {found}"
            ))),
        }
    }

    pub(super) async fn expect_within(
        &self,
        step: &Step,
        scope: &Scope<'_>,
        condition: &Condition,
        limit: Duration,
    ) -> Result<StepOutput, StepError> {
        let waited = self.wait(scope, condition, false, limit).await?;
        self.record_condition(step, condition, &waited)
    }

    pub(super) async fn expect_for(
        &self,
        step: &Step,
        scope: &Scope<'_>,
        condition: &Condition,
        length: Duration,
    ) -> Result<StepOutput, StepError> {
        let period = Deadline::after(length);
        loop {
            let mut waited = self.wait(scope, condition, false, Duration::ZERO).await?;
            // Measure the period in wall-clock time. If CPU starvation extended it, a broker
            // timeout could expire and legitimately make the condition false.
            if waited.mismatch.is_some() || period.elapsed() >= length {
                waited.timing = Timing { budget_ms: None, ..period.timing(None) };
                return self.record_condition(step, condition, &waited);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Records the response to a request that the cluster must reject.
    pub(super) fn record_response(&self, step: &Step, key: &Key, response: Option<Response>) {
        let observed = ObservedState { response, ..ObservedState::default() };
        self.record_wait(step, key, PartitionCondition::Rejected, observed, Timing::default());
    }

    /// Resolves the condition's nodes, then starts the deadline and waits.
    async fn wait(
        &self,
        scope: &Scope<'_>,
        condition: &Condition,
        is_optional: bool,
        limit: Duration,
    ) -> Result<Waited, StepError> {
        let subject = match condition {
            Condition::Intercepted(label) => Subject::Messages(scope.fault(label)?),
            _ => Subject::Nodes(scope.nodes(condition.who()).await?),
        };
        let poller = Poller { cluster: self.cluster, recorder: &*self.recorder, is_optional };
        let start = if is_optional { Deadline::for_attempt } else { Deadline::after };
        poller.wait(condition, &subject, &start(limit)).await
    }

    fn record_condition(
        &self,
        step: &Step,
        condition: &Condition,
        waited: &Waited,
    ) -> Result<StepOutput, StepError> {
        let (key, condition) = resolve(condition, &waited.nodes).ok_or_else(|| {
            StepError::because("`expect` does not support this condition; use `await`")
        })?;
        self.record_wait(step, key, condition, waited.seen.observed(key), waited.timing);
        Ok(match &waited.mismatch {
            None => StepOutput::Satisfied(json!({ "waited_ms": waited.timing.waited_ms })),
            Some(found) => StepOutput::Unsatisfied(found.clone()),
        })
    }

    fn record_wait(
        &self,
        step: &Step,
        key: &Key,
        condition: PartitionCondition,
        observed: ObservedState,
        timing: Timing,
    ) {
        let check = check_id(&condition).to_owned();
        let expectation = Expectation::Partition { key: key.to_string(), condition };
        let wait = WaitValue { check, step: Some(step.command()), expectation, observed, timing };
        self.recorder.record(ObserverEvent::Wait(wait.clone()).into());
        for violation in violations(&wait) {
            self.recorder.record(Draft::note(
                Process::Observer,
                RECOVERY,
                summary(&wait, &violation),
            ));
        }
    }
}

/// Replaces the condition's selectors with `nodes`. Returns `None` if only `await` supports it.
fn resolve<'a>(
    condition: &'a Condition,
    nodes: &BTreeSet<NodeName>,
) -> Option<(&'a Key, PartitionCondition)> {
    let nodes = nodes.iter().map(ToString::to_string).collect();
    Some(match condition {
        Condition::LeaderIs(key, _) => (key, PartitionCondition::LeaderIs(nodes)),
        Condition::LeaderIsNot(key, _) => (key, PartitionCondition::LeaderIsNot(nodes)),
        Condition::IsrIs(key, _) => (key, PartitionCondition::IsrIs(nodes)),
        Condition::IsrHas(key, _) => (key, PartitionCondition::IsrHas(nodes)),
        Condition::IsrLacks(key, _) => (key, PartitionCondition::IsrLacks(nodes)),
        Condition::Reached(OffsetKind::HighWatermark, key, _, offset) => {
            (key, PartitionCondition::HighWatermark { nodes, offset: *offset })
        }
        Condition::Commits(key) => (key, PartitionCondition::Committed),
        Condition::Finds(key, _, offset) => (key, PartitionCondition::Lookup(*offset)),
        Condition::KeyIs(key, _, offset) => (key, PartitionCondition::KeyValue(*offset)),
        _ => return None,
    })
}

const fn check_id(condition: &PartitionCondition) -> &'static str {
    match condition {
        PartitionCondition::LeaderIs(_) | PartitionCondition::LeaderIsNot(_) => "scenario.leader",
        PartitionCondition::IsrIs(_) | PartitionCondition::IsrHas(_) => "scenario.isr",
        PartitionCondition::IsrLacks(_) => "scenario.isr-lacks",
        PartitionCondition::HighWatermark { .. } | PartitionCondition::Committed => {
            "scenario.high-watermark"
        }
        PartitionCondition::Lookup(_) => "scenario.lookup",
        PartitionCondition::KeyValue(_) => "scenario.key",
        PartitionCondition::Rejected => "scenario.rejected",
    }
}

/// Builds the `recovery` event of a failed step, for tools that do not read `wait` events.
fn summary(wait: &WaitValue, violation: &Violation) -> Json {
    let Violation { anomaly, key, found, details, .. } = violation;
    json!({
        "expected": true,
        "step": wait.step,
        "found": found,
        "deadline_ms": wait.timing.budget_ms.unwrap_or(0),
        "waited_ms": wait.timing.waited_ms,
        *anomaly: if details.is_null() { json!([key]) } else { json!({ key: details }) },
    })
}
