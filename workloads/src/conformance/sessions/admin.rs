//! Session steps for topics, topic configs and SCRAM users.

use cluster::probe::topic_name;
use cluster::reassignment;
use kafka_protocol::messages::BrokerId;
use kafka_protocol::messages::create_topics_request::CreatableTopic;

use super::player::{Player, STEP, all_said, said, with};
use super::question::{Broker, TopicQuestion};
use crate::admin::scram_users::{SCRAM, change};
use crate::conformance::attempt::{Attempt, CREATE, configs, creation};
use crate::conformance::observation::Abort;
use crate::conformance::reassignment::REASSIGN;
use crate::conformance::topics::{self, ADD_PARTITIONS, CONFIGURE, DELETE, ELECT, REPLACE};
use crate::conformance::users::credentials;
use crate::protocol::topic_settings::{DESCRIBE, describe_topic, own};

impl Player<'_> {
    pub(super) async fn ask_topic(&mut self, question: &TopicQuestion) -> Result<String, Abort> {
        let by = self.attempt.anybody();
        match question {
            TopicQuestion::CreateTopic { .. } => self.create_topic(question, &by).await,
            TopicQuestion::AddPartitions { topic, count, only_validate } => {
                let topic = self.full(topic);
                let request = topics::grown(&topic, *count).with_validate_only(*only_validate);
                let response = self.attempt.send(STEP, &by, ADD_PARTITIONS, &request).await?;
                let codes = response.results.iter().map(|one| one.error_code);
                if !only_validate && codes.clone().all(|code| code == 0) {
                    self.attempt.leaders(&topic, *count).await?;
                }
                Ok(all_said(codes))
            }
            TopicQuestion::DeleteTopic { topic } => {
                let request = topics::deletion(&self.full(topic));
                let response = self.attempt.send(STEP, &by, DELETE, &request).await?;
                Ok(all_said(response.responses.iter().map(|one| one.error_code)))
            }
            TopicQuestion::ChangeSetting { topic, setting, operation, value, only_validate } => {
                let request =
                    topics::changed(&self.full(topic), setting, *operation, value.clone());
                let request = request.with_validate_only(*only_validate);
                let response = self.attempt.send(STEP, &by, CONFIGURE, &request).await?;
                Ok(all_said(response.responses.iter().map(|one| one.error_code)))
            }
            TopicQuestion::ReplaceSettings { topic, setting, value, only_validate } => {
                let request = topics::replaced(&self.full(topic), setting, value);
                let request = request.with_validate_only(*only_validate);
                let response = self.attempt.send(STEP, &by, REPLACE, &request).await?;
                Ok(all_said(response.responses.iter().map(|one| one.error_code)))
            }
            TopicQuestion::ElectPreferred { topic, partition } => {
                let request = topics::election(&self.full(topic), *partition);
                let response = self.attempt.send(STEP, &by, ELECT, &request).await?;
                let partitions = response.replica_election_results.iter();
                let codes = partitions.flat_map(|one| &one.partition_result);
                Ok(with(response.error_code, all_said(codes.map(|one| one.error_code))))
            }
            TopicQuestion::CancelMove { topic, partition } => {
                let request = reassignment(&self.full(topic), *partition, None);
                let response = self.attempt.send(STEP, &by, REASSIGN, &request).await?;
                let codes = response.responses.iter().flat_map(|topic| &topic.partitions);
                Ok(with(response.error_code, all_said(codes.map(|one| one.error_code))))
            }
            TopicQuestion::SetUser { user, mechanism, iterations } => {
                let request = change(&self.full(user), *mechanism, *iterations);
                let response = self.attempt.send(STEP, &by, SCRAM, &request).await?;
                Ok(all_said(response.results.iter().map(|one| one.error_code)))
            }
            TopicQuestion::Move { topic, partition, to } => {
                self.move_partition(&self.full(topic), *partition, to).await
            }
            TopicQuestion::DescribeTopic { topic } => {
                self.of_everybody(async |by| self.describe_topic(by, topic).await).await
            }
            TopicQuestion::DescribeUser { user } => {
                let known = async |by: &str| {
                    let known = credentials(self.attempt, STEP, by, &self.full(user)).await?;
                    Ok(format!("{known:?}"))
                };
                self.of_everybody(known).await
            }
        }
    }

    async fn create_topic(&mut self, question: &TopicQuestion, by: &str) -> Result<String, Abort> {
        let TopicQuestion::CreateTopic { topic, partitions, replicas, settings, only_validate } =
            question
        else {
            return Ok(String::new());
        };
        let topic = self.full(topic);
        let new = CreatableTopic::default()
            .with_name(topic_name(&topic))
            .with_num_partitions(*partitions)
            .with_replication_factor(*replicas)
            .with_configs(configs(settings));
        let request = creation(new, *only_validate);
        let response = self.attempt.send(STEP, by, CREATE, &request).await?;
        let codes = response.topics.iter().map(|one| one.error_code);
        if !only_validate && codes.clone().all(|code| code == 0) {
            self.attempt.leaders(&topic, *partitions).await?;
        }
        Ok(all_said(codes))
    }

    /// Reassigns a partition and waits until its replicas and ISR match the target.
    async fn move_partition(
        &mut self,
        topic: &str,
        partition: i32,
        to: &[Broker],
    ) -> Result<String, Abort> {
        let by = self.attempt.anybody();
        let to = self.ids(&[to.to_vec()]).await?.pop().unwrap_or_default();
        let request = reassignment(topic, partition, Some(&to));
        let response = self.attempt.send(STEP, &by, REASSIGN, &request).await?;
        let codes = response.responses.iter().flat_map(|topic| &topic.partitions);
        let codes: Vec<i16> = codes.map(|one| one.error_code).collect();
        if response.error_code == 0 && codes.iter().all(|code| *code == 0) {
            let sorted = |mut ids: Vec<i32>| {
                ids.sort_unstable();
                ids
            };
            let expected = Some((to.clone(), sorted(to)));
            let now = async |attempt: &Attempt| {
                let known = attempt.partition(STEP, &by, (topic, partition)).await?;
                let ids = |of: &[BrokerId]| of.iter().map(|id| id.0).collect::<Vec<_>>();
                Ok(known.map(|one| (ids(&one.replica_nodes), sorted(ids(&one.isr_nodes)))))
            };
            self.attempt.await_state("reassignment-completes", &by, &expected, now).await?;
            self.lead_with_first(topic, partition, &by).await?;
        }
        Ok(with(response.error_code, all_said(codes)))
    }

    /// Elects the preferred leader (KIP-460). The cluster could otherwise do so at any time, and
    /// later steps depend on which broker leads.
    async fn lead_with_first(
        &mut self,
        topic: &str,
        partition: i32,
        by: &str,
    ) -> Result<(), Abort> {
        self.attempt.send(STEP, by, ELECT, &topics::election(topic, partition)).await?;
        for by in self.attempt.addresses.clone() {
            let leads = async |attempt: &Attempt| {
                let known = attempt.partition(STEP, &by, (topic, partition)).await?;
                Ok(known.is_some_and(|one| one.replica_nodes.first() == Some(&one.leader_id)))
            };
            let asked = "elect-after-reassignment";
            self.attempt.await_state(asked, &by, &true, leads).await?;
        }
        let place = (topic.to_owned(), partition);
        let leader = self.leader(&place, false).await?;
        self.attempt.await_serving(&leader, &place).await
    }

    async fn describe_topic(&self, by: &str, topic: &str) -> Result<String, Abort> {
        let topic = self.full(topic);
        let known = self.attempt.partitions(STEP, by, &topic).await?;
        let numbers =
            known.map(|all| all.iter().map(|one| one.partition_index).collect::<Vec<_>>());
        let response = self.attempt.send(STEP, by, DESCRIBE, &describe_topic(&topic, None)).await?;
        let codes: Vec<_> = response.results.iter().map(|one| said(one.error_code)).collect();
        let codes = codes.join(", ");
        Ok(format!("partitions {numbers:?}, settings {codes} {:?}", own(response.results)))
    }
}
