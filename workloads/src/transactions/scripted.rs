//! Transactions that scenario steps control.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cluster::deadline::Deadline;
use history::Key;

use super::producer::{Consumed, TransactionalProducer};
use crate::queue::clients::QueueClients;
use crate::shared::records::writer::RecordKey;
use crate::shared::thread::on_thread;
use crate::workload::context::Context;

/// Time in which a new producer must obtain its ID, including retries.
const INIT_TIMEOUT: Duration = Duration::from_secs(30);
const INIT_BACKOFF: Duration = Duration::from_millis(200);

/// An action of a named transactional producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionStep {
    /// Begins a transaction. If the producer is new or has failed, first starts it with this ID.
    Begin {
        transactional_id: String,
    },
    /// Sends new values and waits until all are acknowledged.
    Send {
        partition: Key,
        count: usize,
        record_key: Option<RecordKey>,
    },
    /// Adds a consumer offset of `group`, as a consumer that is not one of its members.
    SendOffsets {
        partition: Key,
        offset: i64,
        group: String,
    },
    Commit,
    Abort,
    /// Closes the producer without ending its transaction.
    Abandon,
}

type Producers = BTreeMap<String, TransactionalProducer>;

/// The transactional producers of a scenario. Dropping it abandons their open transactions.
pub struct ScriptedTransactions {
    context: Context,
    producers: Arc<Mutex<Producers>>,
}

impl ScriptedTransactions {
    pub fn new(clients: &QueueClients) -> Self {
        Self { context: clients.context(), producers: Arc::default() }
    }

    /// Executes `step` with the producer `name`.
    ///
    /// # Errors
    /// Returns the client's error. The history has the transaction's outcome.
    pub async fn execute(&self, name: &str, step: &TransactionStep) -> Result<(), String> {
        let (context, producers) = (self.context.clone(), Arc::clone(&self.producers));
        let (name, step) = (name.to_owned(), step.clone());
        let thread = on_thread("scripted-txn", move || {
            let mut producers = producers.lock().unwrap_or_else(PoisonError::into_inner);
            execute(&context, &mut producers, name, &step)
        });
        async { thread?.joined().await }.await.map_err(|error| error.to_string())?
    }
}

fn execute(
    context: &Context,
    producers: &mut Producers,
    name: String,
    step: &TransactionStep,
) -> Result<(), String> {
    producers.retain(|_, producer| producer.is_usable());
    let open = producers.get_mut(&name).filter(|producer| producer.is_in_transaction());
    match (step, open) {
        (TransactionStep::Begin { .. }, Some(_)) => Err(format!("{name} has an open transaction")),
        (TransactionStep::Begin { transactional_id }, None) => {
            let known = producers.remove(&name);
            let producer = known.map_or_else(|| start(context, transactional_id), Ok)?;
            producers.entry(name).or_insert(producer).begin()
        }
        (_, None) => Err(format!("{name} has no open transaction")),
        (TransactionStep::Send { partition, count, record_key }, Some(producer)) => {
            let index = context.partitions.index_of(partition);
            let index = index.ok_or_else(|| format!("unknown partition {partition}"))?;
            for _ in 0..*count {
                producer.send_with_key(index, record_key.as_ref());
            }
            producer.flush()
        }
        (TransactionStep::SendOffsets { partition, offset, group }, Some(producer)) => {
            let consumer =
                context.driver.consumer(&context.consumer_spec("highwater-offsets", group));
            let consumer = consumer.map_err(|error| error.to_string())?;
            let member = &consumer.group_member().map_err(|error| error.to_string())?;
            let offsets = [(partition.clone(), *offset)].into();
            producer.send_offsets(Consumed { group, member, offsets, outputs: Vec::new() });
            context.closing.close(consumer);
            producer.flush()
        }
        (TransactionStep::Commit, Some(producer)) => producer.commit(),
        (TransactionStep::Abort, Some(producer)) => producer.abort(),
        (TransactionStep::Abandon, Some(_)) => {
            producers.remove(&name);
            Ok(())
        }
    }
}

fn start(context: &Context, id: &str) -> Result<TransactionalProducer, String> {
    let deadline = Deadline::after(INIT_TIMEOUT);
    loop {
        match TransactionalProducer::start(context, id) {
            Err(_) if deadline.expiry().is_none() => std::thread::sleep(INIT_BACKOFF),
            result => return result,
        }
    }
}
