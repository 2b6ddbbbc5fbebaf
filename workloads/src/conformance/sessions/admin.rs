//! Session steps for topics, topic configs and SCRAM users.

use kafka_protocol::messages::BrokerId;
use wire::{requests, versions};

use super::player::{Player, STEP, format_code, format_codes, format_result};
use super::step::{Broker, TopicStep};
use crate::clients::protocol::configs::topic_overrides;
use crate::conformance::attempt::Attempt;
use crate::conformance::exchange::TIMEOUT_MS;
use crate::conformance::observation::Abort;
use crate::conformance::topics;
use crate::conformance::users::credentials;
use crate::users::alter_credential;

impl Player<'_> {
    pub(super) async fn run_topic_step(&mut self, step: &TopicStep) -> Result<String, Abort> {
        let broker = self.attempt.any_broker();
        match step {
            TopicStep::CreateTopic { .. } => self.create_topic(step, &broker).await,
            TopicStep::AddPartitions { topic, count, only_validate } => {
                let topic = self.qualify(topic);
                let request = topics::add_partitions_request(&topic, *count)
                    .with_validate_only(*only_validate);
                let response =
                    self.attempt.send(STEP, &broker, versions::CREATE_PARTITIONS, &request).await?;
                let codes = response.results.iter().map(|entry| entry.error_code);
                if !only_validate && codes.clone().all(|code| code == 0) {
                    self.attempt.leaders(&topic, *count).await?;
                }
                Ok(format_codes(codes))
            }
            TopicStep::DeleteTopic { topic } => {
                let request = requests::delete_topics_by_name(&[self.qualify(topic)], TIMEOUT_MS);
                let response = self
                    .attempt
                    .send(STEP, &broker, versions::DELETE_TOPICS_BY_NAME, &request)
                    .await?;
                Ok(format_codes(response.responses.iter().map(|entry| entry.error_code)))
            }
            TopicStep::ChangeSetting { topic, setting, operation, value, only_validate } => {
                let request = topics::alter_config_request(
                    &self.qualify(topic),
                    setting,
                    *operation,
                    value.as_deref(),
                );
                let request = request.with_validate_only(*only_validate);
                let response = self
                    .attempt
                    .send(STEP, &broker, versions::INCREMENTAL_ALTER_CONFIGS, &request)
                    .await?;
                Ok(format_codes(response.responses.iter().map(|entry| entry.error_code)))
            }
            TopicStep::ReplaceSettings { topic, setting, value, only_validate } => {
                let request = topics::replace_configs_request(&self.qualify(topic), setting, value);
                let request = request.with_validate_only(*only_validate);
                let response =
                    self.attempt.send(STEP, &broker, versions::ALTER_CONFIGS, &request).await?;
                Ok(format_codes(response.responses.iter().map(|entry| entry.error_code)))
            }
            TopicStep::ElectPreferred { topic, partition } => {
                let request = topics::election_request(&self.qualify(topic), *partition);
                let response =
                    self.attempt.send(STEP, &broker, versions::ELECT_LEADERS, &request).await?;
                let partitions = response.replica_election_results.iter();
                let codes = partitions.flat_map(|entry| &entry.partition_result);
                Ok(format_result(
                    response.error_code,
                    format_codes(codes.map(|entry| entry.error_code)),
                ))
            }
            TopicStep::CancelMove { topic, partition } => {
                let request = requests::reassignment(&self.qualify(topic), *partition, None);
                let response = self
                    .attempt
                    .send(STEP, &broker, versions::ALTER_REASSIGNMENTS, &request)
                    .await?;
                let codes = response.responses.iter().flat_map(|topic| &topic.partitions);
                Ok(format_result(
                    response.error_code,
                    format_codes(codes.map(|entry| entry.error_code)),
                ))
            }
            TopicStep::SetUser { user, mechanism, iterations } => {
                let request = alter_credential(&self.qualify(user), *mechanism, *iterations);
                let response =
                    self.attempt.send(STEP, &broker, versions::SCRAM_CREDENTIALS, &request).await?;
                Ok(format_codes(response.results.iter().map(|entry| entry.error_code)))
            }
            TopicStep::Move { topic, partition, to } => {
                self.move_partition(&self.qualify(topic), *partition, to).await
            }
            TopicStep::DescribeTopic { topic } => {
                self.query_all_brokers(async |broker| self.describe_topic(broker, topic).await)
                    .await
            }
            TopicStep::DescribeUser { user } => {
                let known = async |broker: &str| {
                    let known =
                        credentials(self.attempt, STEP, broker, &self.qualify(user)).await?;
                    Ok(format!("{known:?}"))
                };
                self.query_all_brokers(known).await
            }
        }
    }

    async fn create_topic(&mut self, step: &TopicStep, broker: &str) -> Result<String, Abort> {
        let TopicStep::CreateTopic { topic, partitions, replicas, settings, only_validate } = step
        else {
            return Ok(String::new());
        };
        let topic = self.qualify(topic);
        let new = requests::new_topic(&topic, *partitions, *replicas)
            .with_configs(requests::topic_configs(settings));
        let request =
            requests::create_topics(vec![new], TIMEOUT_MS).with_validate_only(*only_validate);
        let response = self.attempt.send(STEP, broker, versions::CREATE_TOPICS, &request).await?;
        let codes = response.topics.iter().map(|entry| entry.error_code);
        if !only_validate && codes.clone().all(|code| code == 0) {
            self.attempt.leaders(&topic, *partitions).await?;
        }
        Ok(format_codes(codes))
    }

    /// Reassigns a partition and waits until its replicas and ISR match the target.
    async fn move_partition(
        &mut self,
        topic: &str,
        partition: i32,
        to: &[Broker],
    ) -> Result<String, Abort> {
        let broker = self.attempt.any_broker();
        let to = self.ids(&[to.to_vec()]).await?.pop().unwrap_or_default();
        let request = requests::reassignment(topic, partition, Some(&to));
        let response =
            self.attempt.send(STEP, &broker, versions::ALTER_REASSIGNMENTS, &request).await?;
        let codes = response.responses.iter().flat_map(|topic| &topic.partitions);
        let codes: Vec<i16> = codes.map(|entry| entry.error_code).collect();
        if response.error_code == 0 && codes.iter().all(|code| *code == 0) {
            let sorted = |mut ids: Vec<i32>| {
                ids.sort_unstable();
                ids
            };
            let expected = Some((to.clone(), sorted(to)));
            let now = async |attempt: &Attempt| {
                let known = attempt.partition(STEP, &broker, topic, partition).await?;
                let ids = |of: &[BrokerId]| of.iter().map(|id| id.0).collect::<Vec<_>>();
                Ok(known.map(|entry| (ids(&entry.replica_nodes), sorted(ids(&entry.isr_nodes)))))
            };
            self.attempt.await_state("reassignment-completes", &broker, &expected, now).await?;
            self.elect_preferred(topic, partition, &broker).await?;
        }
        Ok(format_result(response.error_code, format_codes(codes)))
    }

    /// Elects the preferred leader now (KIP-460). Otherwise the cluster could do so at any time,
    /// and later steps depend on which broker leads.
    async fn elect_preferred(
        &mut self,
        topic: &str,
        partition: i32,
        broker: &str,
    ) -> Result<(), Abort> {
        self.attempt
            .send(
                STEP,
                broker,
                versions::ELECT_LEADERS,
                &topics::election_request(topic, partition),
            )
            .await?;
        for broker in self.attempt.addresses.clone() {
            let leads = async |attempt: &Attempt| {
                let known = attempt.partition(STEP, &broker, topic, partition).await?;
                Ok(known.is_some_and(|entry| entry.replica_nodes.first() == Some(&entry.leader_id)))
            };
            let check = "elect-after-reassignment";
            self.attempt.await_state(check, &broker, &true, leads).await?;
        }
        let tp = (topic.to_owned(), partition);
        let leader = self.leader(&tp, false).await?;
        self.attempt.await_serving(&leader, &tp).await
    }

    async fn describe_topic(&self, broker: &str, topic: &str) -> Result<String, Abort> {
        let topic = self.qualify(topic);
        let known = self.attempt.partitions(STEP, broker, &topic).await?;
        let numbers =
            known.map(|all| all.iter().map(|entry| entry.partition_index).collect::<Vec<_>>());
        let response = self
            .attempt
            .send(
                STEP,
                broker,
                versions::DESCRIBE_CONFIGS,
                &requests::describe_topic_configs(&topic, None),
            )
            .await?;
        let codes: Vec<_> =
            response.results.iter().map(|entry| format_code(entry.error_code)).collect();
        let codes = codes.join(", ");
        Ok(format!(
            "partitions {numbers:?}, settings {codes} {:?}",
            topic_overrides(response.results)
        ))
    }
}
