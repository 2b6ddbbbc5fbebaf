//! Admin steps, such as reassignment, config changes and topic recreation, and `expect rejected`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cluster::ConfigTarget;
use cluster::probe::{TopicSpec, create_topics_with, delete_topic};
use cluster::{NodeName, NotDone, Operation};
use cluster::{elect_preferred_leaders_of, unregister_broker};
use history::fault::FaultEvent;
use history::wait::Response;
use history::{CleanupConfig, ObserverEvent};
use history::{ExtraValue, Key, PromiseValue};
use nemesis::NemesisRunner;
use nemesis::{Action, Scope, Step, StepError, StepOutput};
use serde_json::json;
use tracing::{debug, warn};

use super::Player;
use crate::plan::guarantee::changed;
use crate::plan::run_config::retention_change;

/// Time allowed for the cluster to accept an admin request.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(20);
/// Time allowed for `elect all`, which is retried while any preferred replica is outside its ISR.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

impl Player<'_> {
    /// Sends the admin request for `action`. The inner result is the cluster's response.
    pub(super) async fn operate(
        &self,
        scope: &Scope<'_>,
        action: &Action,
    ) -> Result<Result<(), NotDone>, StepError> {
        let (key, operation) = match action {
            Action::Reassign(key, who) => {
                let replicas = scope.in_order(who).await?;
                self.recorder.record(FaultEvent::reassignment(key.as_str(), &replicas).into());
                (key, Operation::Reassign(replicas))
            }
            Action::CancelReassign(key) => (key, Operation::CancelReassign),
            Action::Elect(key) => (key, Operation::ElectPreferred),
            Action::Configure(key, name, value) => {
                (key, Operation::Configure(name.clone(), value.clone()))
            }
            Action::DeleteRecords(key, before) => (key, Operation::DeleteRecords(*before)),
            _ => return Err(StepError::because("this step is not an admin request")),
        };
        let asked_ns = self.recorder.now_ns();
        let done = operation.execute(self.cluster.nodes(), key, OPERATION_TIMEOUT).await;
        // A rejected request cannot explain missing records, but a timed-out one may have been
        // applied.
        if let Operation::DeleteRecords(before) = operation
            && !matches!(done, Err(NotDone::Refused(_)))
        {
            let partition = self.clients.key_in_history(key).to_string();
            let deleted = ExtraValue::Deleted { partition, asked_ns, before };
            self.recorder.record(ObserverEvent::Extra(deleted).into());
        }
        Ok(done)
    }

    pub(super) async fn elect_all(&self) -> Result<(), StepError> {
        debug!(target: "nemesis", "electing the preferred leaders");
        let (nodes, keys) = (self.cluster.nodes(), self.cluster.keys());
        elect_preferred_leaders_of(nodes, keys, ELECTION_TIMEOUT).await.map_err(StepError::because)
    }

    pub(super) async fn unregister(&self, brokers: Vec<NodeName>) -> Result<(), StepError> {
        for broker in brokers {
            // A running Kafka broker never registers again, so the cluster could not recover.
            if self.cluster.backend().status(broker).await.map_err(StepError::because)?.is_alive() {
                return Err(StepError(format!("cannot unregister {broker}: stop it first")));
            }
            let result = unregister_broker(self.cluster.nodes(), broker, OPERATION_TIMEOUT).await;
            result.map_err(|reason| StepError(format!("cannot unregister {broker}: {reason}")))?;
        }
        Ok(())
    }

    /// Records how a topic config change affects retention and the durability guarantee.
    pub(super) fn record_config_change(&self, key: &Key, name: &str, value: &str) {
        let topic = ConfigTarget::Topic(history::topic_of(key.as_str()).to_owned());
        self.cluster.note_config(topic, name, Some(value));
        for config in CleanupConfig::parse(name, value) {
            self.record_cleanup_config(key, config);
        }
        if let Some(change) = retention_change(&self.clients.key_in_history(key), name, value) {
            self.recorder.record(ObserverEvent::Retention(change).into());
        }
        let mut promise = self.promise.borrow_mut();
        let Some(promise) = &mut *promise else { return };
        if let Some(other) = changed(promise, key, name, value) {
            self.recorder.record(ObserverEvent::Promise(other.clone()).into());
            promise.topics.extend(other.topics);
        }
    }

    /// Restores a topic's initial guarantee, since it is recreated with its original config.
    fn restore_initial_guarantee(&self, topic: &str) {
        let first = self.initial_promise.as_ref().and_then(|first| first.topics.get(topic));
        if let (Some(promise), Some(first)) = (&mut *self.promise.borrow_mut(), first)
            && promise.topics.insert(topic.to_owned(), *first) != Some(*first)
        {
            let again = PromiseValue { topics: [(topic.to_owned(), *first)].into() };
            self.recorder.record(ObserverEvent::Promise(again).into());
        }
    }

    /// Sends a request that the cluster must reject. A send counts as rejected if no record is
    /// acknowledged.
    pub(super) async fn expect_rejected(
        &self,
        step: &Step,
        scope: &Scope<'_>,
        request: &Action,
    ) -> Result<StepOutput, StepError> {
        let mut found = json!({});
        let (key, error) = match request {
            Action::Send { key, count, acks, limit, record_key, .. } => {
                let (sent, errors) =
                    self.send((key, *count, *acks), *limit, false, record_key.as_ref()).await?;
                if !errors.is_empty() {
                    found["broker_errors"] = json!(errors);
                }
                let error = sent.refused.first().cloned();
                let error = error.unwrap_or_else(|| "no response".to_owned());
                (key, (sent.acknowledged == 0).then_some(error))
            }
            Action::Reassign(key, _)
            | Action::CancelReassign(key)
            | Action::Elect(key)
            | Action::Configure(key, ..)
            | Action::DeleteRecords(key, _) => match self.operate(scope, request).await? {
                Ok(()) => (key, None),
                Err(NotDone::Refused(message)) => (key, Some(message)),
                Err(late @ NotDone::InTime(_)) => {
                    self.record_response(step, key, None);
                    // The request may still be applied.
                    if let Action::Configure(key, name, value) = request {
                        self.record_config_change(key, name, value);
                    }
                    return Err(StepError(format!("{step}: {late}")));
                }
            },
            _ => return Err(StepError::because("`expect rejected:` does not support this step")),
        };
        let response = error.clone().map_or(Response::Accepted, Response::Rejected);
        self.record_response(step, key, Some(response));
        if let Some(message) = error {
            found["refused"] = json!(message);
            return Ok(StepOutput::Satisfied(found));
        }
        if let Action::Configure(key, name, value) = request {
            self.record_config_change(key, name, value);
        }
        Ok(StepOutput::Unsatisfied("the request was accepted".to_owned()))
    }

    /// Deletes a topic. Fails if any send is in flight or indeterminate.
    pub(super) async fn delete(&self, topic: &str) -> Result<(), StepError> {
        let sends = &self.clients.live().send;
        let open = self.clients.live().outstanding.load(Ordering::Relaxed)
            + sends.info.load(Ordering::Relaxed);
        if open > 0 {
            return Err(StepError(format!(
                "cannot delete the topic: {open} indeterminate sends could still reach the recreated topic"
            )));
        }
        self.pending_recreation.borrow_mut().insert(topic.to_owned(), false);
        let deleted = delete_topic(self.cluster.nodes(), topic, OPERATION_TIMEOUT).await;
        deleted.map_err(StepError)?;
        self.pending_recreation.borrow_mut().insert(topic.to_owned(), true);
        self.clients.topic_deleted(topic);
        self.altered.remove(topic);
        self.restore_initial_guarantee(topic);
        // Replace the producers, because the old ones hold sequence numbers for the deleted
        // partitions.
        *self.producer.lock().await = self.clients.by_hand();
        Ok(())
    }

    /// Recreates a deleted topic from its original spec.
    pub(super) async fn create(&self, topic: &str) -> Result<(), StepError> {
        let specs: Vec<TopicSpec> =
            self.topics.iter().filter(|spec| spec.name == topic).cloned().collect();
        let created =
            create_topics_with(self.cluster.nodes(), &specs, self.placement, OPERATION_TIMEOUT)
                .await;
        created.map_err(StepError::because)?;
        self.pending_recreation.borrow_mut().remove(topic);
        Ok(())
    }

    /// Recreates the topics that the steps left deleted, since the recovery check covers all
    /// topics. An unconfirmed deletion could still take effect, so it is retried first.
    pub(super) async fn recreate_deleted_topics(&self, runner: &NemesisRunner) {
        if self.pending_recreation.borrow().is_empty() {
            return;
        }
        runner.heal_all().await;
        for (topic, is_deleted) in self.pending_recreation.take() {
            if let Err(StepError(reason)) = self.recreate(&topic, is_deleted).await {
                warn!(target: "scenario", "failed to recreate the deleted topic {topic}: {reason}");
            }
        }
    }

    async fn recreate(&self, topic: &str, is_deleted: bool) -> Result<(), StepError> {
        if !is_deleted {
            self.delete(topic).await?;
        }
        self.create(topic).await
    }

    /// Creates or deletes a SCRAM user. The result is verified on every broker after recovery.
    pub(super) async fn set_user(&self, name: &str, exists: bool) -> Result<(), StepError> {
        self.users.lock().await.set(name, exists, OPERATION_TIMEOUT).await.map_err(StepError)
    }
}
