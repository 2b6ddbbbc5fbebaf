//! The `eos` workload: a group copies the first `queue` topic to the last one, exactly once.
//!
//! A member writes one output per input, and commits the input offsets in the same transaction. Of
//! the transactions, 10% abort, and the member processes the same inputs again. In 1% the member
//! crashes before its commit. In 0.4% it stalls until the group evicts it, and then tries to commit
//! with its old generation. After any error, a new consumer resumes from the committed offsets.

use std::time::Duration;

use history::Derived;
use rand::RngExt as _;

use super::producer::{Consumed, TransactionalProducer};
use super::reader::{Reader, Records, next_offsets};
use super::workers::{BROKER_CONFIGS, Worker, Workers, worker_ids};
use crate::clients::api::GroupMember;
use crate::shared::plan::ConsumerPlan;
use crate::workload::context::Context;
use crate::workload::{Clients, Workload};

const NAME: &str = "eos";
const GROUP: &str = "highwater-eos";
const POLL_WAIT: Duration = Duration::from_millis(100);
/// Pause between polls, which lets a transaction cover several records.
const POLL_INTERVAL: Duration = Duration::from_millis(60);

/// Probabilities per transaction.
const ABORT_PROBABILITY: f64 = 0.1;
const CRASH_PROBABILITY: f64 = 0.01;
const STALL_PROBABILITY: f64 = 0.004;
/// Time for the other members to take over a stalled member's partitions after its eviction.
const TAKEOVER_TIME: Duration = Duration::from_secs(3);

pub(crate) struct Eos;

impl Workload for Eos {
    fn name(&self) -> &'static str {
        NAME
    }

    fn summary(&self) -> &'static str {
        "A group consumes, transforms and produces exactly once, across crashes and rebalances."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        BROKER_CONFIGS
    }

    fn min_queue_topics(&self) -> usize {
        2
    }

    fn transactional_ids(&self) -> Vec<String> {
        worker_ids(NAME)
    }

    fn groups(&self) -> Vec<String> {
        vec![GROUP.to_owned()]
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(Workers { context: context.clone(), seed, name: NAME, group: Some(GROUP), work })
    }
}

/// Returns the members' plan, and the time without a poll after which a member leaves the group.
fn member_plan(queue: &ConsumerPlan) -> (ConsumerPlan, Duration) {
    let mut plan = ConsumerPlan { commits: true, ..queue.clone() };
    let millis = |name| queue.extra.get(name).and_then(|ms| ms.parse::<u32>().ok());
    let max_poll_ms = millis("max.poll.interval.ms")
        .or_else(|| millis("session.timeout.ms"))
        .unwrap_or(plan.session_timeout_ms);
    plan.extra.insert("max.poll.interval.ms".to_owned(), max_poll_ms.to_string());
    (plan, Duration::from_millis(max_poll_ms.into()))
}

fn work(mut worker: Worker) {
    let context = worker.context.clone();
    let (plan, max_poll_interval) = member_plan(&context.plan.consumer);
    let input = context.plan.topics.first().map(String::as_str);
    let (mut producer, mut reader) = (None, None);
    while worker.sleep(POLL_INTERVAL) {
        producer =
            producer.filter(TransactionalProducer::is_usable).or_else(|| worker.start_producer());
        let Some(writer) = &mut producer else { continue };
        reader = reader
            .filter(Reader::is_usable)
            .or_else(|| worker.started(Reader::start(&context, &plan, GROUP, input)));
        let Some(consumer) = &mut reader else { continue };
        let inputs = consumer.poll(POLL_WAIT);
        if inputs.is_empty() {
            continue;
        }
        let member = consumer.group_member();
        if worker.rng.random_bool(STALL_PROBABILITY) {
            // Become a zombie, which only the group coordinator can fence (KIP-447).
            worker.sleep(max_poll_interval + TAKEOVER_TIME);
        }
        if member.and_then(|member| process(&mut worker, writer, &inputs, &member)).is_none() {
            // The consumer's position is now past the committed offsets. A new one resumes from
            // those, and the coordinator withholds them while a transaction may still change them.
            reader = None;
            producer.take_if(|producer| producer.is_in_transaction());
        }
    }
}

/// Commits one output for each input, with the inputs' offsets. Returns `None` after an error, or
/// after a deliberate crash, which leaves the transaction open.
fn process(
    worker: &mut Worker,
    producer: &mut TransactionalProducer,
    inputs: &Records,
    member: &GroupMember,
) -> Option<()> {
    let (table, topic) = (&worker.context.partitions, worker.context.plan.topics.last()?);
    loop {
        producer.begin().ok()?;
        let mut outputs = Vec::new();
        for (input, pairs) in inputs {
            let (_, partition) = input.split()?;
            for (offset, _) in pairs {
                outputs.push(Derived {
                    input: input.to_string(),
                    input_offset: *offset,
                    output: table.key(topic, partition).to_string(),
                    output_value: producer.send(table.index(topic, partition)?)?,
                });
            }
        }
        let offsets = next_offsets(inputs);
        producer.send_offsets(Consumed { group: GROUP, member, offsets, outputs });
        if worker.rng.random_bool(CRASH_PROBABILITY) {
            return None;
        }
        if !worker.rng.random_bool(ABORT_PROBABILITY) {
            return producer.commit().ok();
        }
        // The consumer has not polled since, so the same inputs can be processed again.
        producer.abort().ok()?;
    }
}
