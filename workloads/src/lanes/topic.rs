//! Creates and deletes a lane's topic. An unconfirmed request is repeated by each later step that
//! needs the topic. Deletion is by ID, so that a late request cannot delete a successor.

use history::lane::{AdminRequest, Configs, LaneEvent, NewTopic, Outcome, Reply, Request};
use uuid::Uuid;

use super::lane::Lane;
use super::transient::is_transient;

impl Lane {
    /// Deletes the topic if it exists, and creates `successor`.
    pub(super) async fn replace_topic(&mut self, successor: Option<NewTopic>) {
        if self.topic.partitions > 0 {
            (self.topic.partitions, self.topic.deleting) = (0, Some(self.routes.topic_id));
            self.topic.timestamps.clear();
            self.topic.bounds.clear();
            self.topic.recent.clear();
            (self.topic.is_tiered, self.topic.expires) = (false, false);
            // The producers' sequence numbers belong to the deleted logs.
            self.idempotent = None;
            self.abandon_transactions();
            self.delayed.retain(|request| !matches!(request, Request::Produce(_)));
        }
        self.topic.creating = successor;
        let _ = self.settle_topic().await;
    }

    /// Resolves a step's partition. Returns `None` if the topic is not live.
    pub(super) async fn partition(&mut self, index: u8) -> Option<i32> {
        Box::pin(self.settle_topic()).await.ok()?;
        i32::from(index).checked_rem(self.topic.partitions)
    }

    /// Completes a pending deletion and creation, or returns the outcome that prevented it.
    pub(super) async fn settle_topic(&mut self) -> Result<(), Outcome> {
        if let Some(id) = self.topic.deleting {
            let outcome = self.admin(AdminRequest::Delete { id: id.to_string() }).await;
            let absent =
                if id.is_nil() { "UNKNOWN_TOPIC_OR_PARTITION" } else { "UNKNOWN_TOPIC_ID" };
            if !matches!(outcome, Outcome::Ok(_)) && !outcome.is_error(&[absent]) {
                return Err(outcome);
            }
            self.topic.deleted.extend(self.topic.deleting.take());
        }
        let Some(mut new) = self.topic.creating.clone() else { return Ok(()) };
        let mut outcome = self.admin(AdminRequest::Create(new.clone())).await;
        if outcome.is_error(&["INVALID_CONFIG"]) {
            new = self.without_rejected_configs(new).await?;
            self.topic.creating = Some(new.clone());
            outcome = self.admin(AdminRequest::Create(new.clone())).await;
        }
        if let Outcome::Ok(Reply::TopicId(id)) = &outcome {
            self.adopt(id.parse().unwrap_or_default(), new.replicas.len());
        } else if outcome.is_error(&["TOPIC_ALREADY_EXISTS"]) {
            let found = self.routes.describe(0).await.ok();
            let found = found.filter(|it| !self.topic.deleted.contains(&it.topic_id));
            let found = found.ok_or(outcome)?;
            self.adopt(found.topic_id, found.partitions.len());
        } else {
            return Err(outcome);
        }
        Ok(())
    }

    fn adopt(&mut self, id: Uuid, partitions: usize) {
        let id = self.brokers.topic_id(id);
        (self.topic.creating, self.topic.partitions) = (None, partitions.try_into().unwrap_or(0));
        self.routes.set_topic(id);
        self.record(LaneEvent::Created { id: id.to_string() });
    }

    /// Releases differ in the configs and values that they accept, and some values conflict.
    async fn without_rejected_configs(&mut self, new: NewTopic) -> Result<NewTopic, Outcome> {
        let mut accepted = NewTopic { replicas: new.replicas, configs: Configs::new() };
        for (name, value) in new.configs {
            accepted.configs.insert(name.clone(), value);
            let outcome = self.admin(AdminRequest::Validate(accepted.clone())).await;
            if is_transient(&outcome) {
                return Err(outcome);
            } else if outcome.is_error(&["INVALID_CONFIG"]) {
                accepted.configs.remove(&name);
            }
        }
        Ok(accepted)
    }
}
