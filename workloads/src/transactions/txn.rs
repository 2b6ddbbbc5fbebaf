//! The `txn` workload: transactions of sends and polls, with aborts, crashes and zombies.
//!
//! Each producer runs transactions of up to eight sends and polls. Together they start at most one
//! per 20 operations of `--rate`, or 20 per second if that is more. Two poll with `read_committed`
//! and one with `read_uncommitted`. Of the transactions:
//!
//! - 61% commit;
//! - 20% add their polled offsets, if those were read with `read_committed`, and then commit, or
//!   abort one time in five;
//! - 15% abort, sometimes with sends still in flight;
//! - 2% crash, and a new producer with the same transactional ID replaces the old one;
//! - 2% become zombies: a new producer takes the ID over and begins a transaction, and then the old
//!   one tries to commit.
//!
//! One producer leaves its last transaction open, so the coordinator must abort it on timeout.

use std::time::Duration;

use rand::RngExt as _;

use super::producer::{Consumed, TransactionalProducer};
use super::reader::{Reader, Records, next_offsets};
use super::workers::{BROKER_CONFIGS, WORKERS, Worker, Workers, worker_id, worker_ids};
use crate::shared::plan::{ConsumerPlan, Isolation};
use crate::shared::rng::Stream;
use crate::workload::context::Context;
use crate::workload::{Clients, Workload};

const NAME: &str = "txn";
const MAX_OPERATIONS: usize = 8;
const POLL_WAIT: Duration = Duration::from_millis(5);
/// Operations of `--rate` per transaction.
const OPERATIONS_PER_TRANSACTION: f64 = 20.0;

pub(crate) struct Txn;

impl Workload for Txn {
    fn name(&self) -> &'static str {
        NAME
    }

    fn summary(&self) -> &'static str {
        "Transactions of sends and polls, with aborts, client crashes and zombie producers."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        BROKER_CONFIGS
    }

    fn transactional_ids(&self) -> Vec<String> {
        worker_ids(NAME)
    }

    fn groups(&self) -> Vec<String> {
        let committing = (0..WORKERS).filter(|it| isolation(*it) == Isolation::ReadCommitted);
        committing.map(|number| worker_id(NAME, number)).collect()
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(Workers { context: context.clone(), seed, name: NAME, group: None, work })
    }
}

const fn isolation(worker: usize) -> Isolation {
    if worker.is_multiple_of(2) { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    /// Sends to the partition with this index.
    Send(usize),
    Poll,
    /// Waits for the sends so far, so that the later ones form new batches.
    Flush,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Commit,
    /// Adds the polled offsets, then commits or aborts.
    WithOffsets {
        commits: bool,
    },
    /// Aborts, after the sends are acknowledged or while they are in flight.
    Abort {
        flushes: bool,
    },
    /// Drops the producer. Its successor's `InitProducerId` aborts the transaction.
    Crash,
    /// A successor takes the transactional ID over and begins a transaction. The old producer then
    /// tries to commit, possibly after one more send.
    Zombie {
        sends: bool,
    },
}

/// The plan of one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Script {
    /// The pause before the transaction, in percent of the mean.
    pause_percent: u32,
    /// The partition of the first send.
    first: usize,
    operations: Vec<Operation>,
    ending: Ending,
}

impl Script {
    fn sample(rng: &mut Stream, partitions: usize) -> Self {
        let operations =
            (0..rng.random_range(1..MAX_OPERATIONS)).map(|_| match rng.random_range(0..10) {
                0..6 => Operation::Send(rng.random_range(0..partitions)),
                6..9 => Operation::Poll,
                _ => Operation::Flush,
            });
        let operations = operations.collect();
        let ending = match rng.random_range(0..100) {
            0..2 => Ending::Crash,
            2..4 => Ending::Zombie { sends: rng.random() },
            4..19 => Ending::Abort { flushes: rng.random_bool(0.7) },
            19..39 => Ending::WithOffsets { commits: rng.random_bool(0.8) },
            _ => Ending::Commit,
        };
        let (pause_percent, first) = (rng.random_range(0..200), rng.random_range(0..partitions));
        Self { pause_percent, first, operations, ending }
    }
}

fn work(mut worker: Worker) {
    let context = worker.context.clone();
    let mut plan =
        ConsumerPlan { isolation: isolation(worker.number), ..context.plan.consumer.clone() };
    // These consumers never join a group.
    plan.extra.remove("group.protocol");
    let mean_pause_s = WORKERS as f64 * OPERATIONS_PER_TRANSACTION / context.plan.rate_per_s;
    let mean_pause = Duration::from_secs_f64(mean_pause_s.min(0.15));
    let (mut producer, mut reader) = (None, None);
    loop {
        let script = Script::sample(&mut worker.rng, context.partitions.all().len());
        producer = producer.filter(TransactionalProducer::is_usable);
        if !worker.sleep(mean_pause * script.pause_percent / 100) {
            // Leave one transaction open, which only the coordinator's timeout can end.
            if let (0, Some(producer)) = (worker.number, &mut producer)
                && producer.begin().is_ok()
            {
                producer.send(script.first);
                drop(producer.flush());
            }
            return;
        }
        reader = reader
            .filter(Reader::is_usable)
            .or_else(|| worker.started(Reader::start(&context, &plan, &worker.id, None)));
        producer = producer
            .or_else(|| worker.start_producer())
            .and_then(|producer| transact(&worker, producer, reader.as_mut(), &script));
    }
}

/// Runs `script`, and returns the producer for the next one. The producer records all errors.
fn transact(
    worker: &Worker,
    mut producer: TransactionalProducer,
    mut reader: Option<&mut Reader>,
    script: &Script,
) -> Option<TransactionalProducer> {
    producer.begin().ok()?;
    producer.send(script.first);
    let mut polled = Records::new();
    for operation in &script.operations {
        match operation {
            Operation::Send(key) => drop(producer.send(*key)),
            Operation::Poll => polled.extend(reader.iter_mut().flat_map(|it| it.poll(POLL_WAIT))),
            Operation::Flush => drop(producer.flush()),
        }
    }
    if !matches!(script.ending, Ending::Abort { flushes: false }) {
        drop(producer.flush());
    }
    match script.ending {
        Ending::Commit => drop(producer.commit()),
        Ending::Abort { .. } => drop(producer.abort()),
        Ending::WithOffsets { commits } => {
            if isolation(worker.number) == Isolation::ReadCommitted
                && !polled.is_empty()
                && let Some(member) = &reader.and_then(|reader| reader.group_member())
            {
                let (group, offsets) = (&worker.id, next_offsets(&polled));
                producer.send_offsets(Consumed { group, member, offsets, outputs: Vec::new() });
            }
            drop(if commits { producer.commit() } else { producer.abort() });
        }
        Ending::Crash => return None,
        Ending::Zombie { sends } => {
            let mut successor = worker.start_producer()?;
            successor.begin().ok()?;
            successor.send(script.first);
            drop(successor.flush());
            if sends {
                producer.send(script.first);
            }
            drop(producer.commit());
            drop(successor.commit());
            return Some(successor);
        }
    }
    Some(producer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::rng::stream;

    #[test]
    fn scripts_depend_only_on_the_seed_and_include_every_ending() {
        let scripts = |seed| {
            let mut rng = stream(seed, NAME);
            (0..2000).map(|_| Script::sample(&mut rng, 4)).collect::<Vec<_>>()
        };
        assert_eq!(scripts(1), scripts(1));
        assert_ne!(scripts(1), scripts(2));
        let variants = [false, true].into_iter().flat_map(|flag| {
            [
                Ending::WithOffsets { commits: flag },
                Ending::Abort { flushes: flag },
                Ending::Zombie { sends: flag },
            ]
        });
        for ending in variants.chain([Ending::Commit, Ending::Crash]) {
            assert!(scripts(1).iter().any(|script| script.ending == ending), "{ending:?}");
        }
    }
}
