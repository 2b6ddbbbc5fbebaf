//! The process that contains librdkafka. It records nothing, and knows nothing of the workload.
//!
//! One thread reads the requests, and never blocks on a client. It enqueues sends itself, so a later
//! call of the same producer finds them enqueued. Each consumer has a thread for its calls, and any
//! other call gets a new one.

mod consumer;
mod group;
mod link;
mod producer;

use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::{io, thread};

use rdkafka::consumer::ConsumerGroupMetadata;
use rustc_hash::FxHashMap;

use self::link::{Link, client_config};
use super::messages::{
    Call, Config, ConsumerCall, GroupStart, Id, Outbox, ProducerCall, Request, Returned, receive,
};
use crate::clients::api::DriverError;

#[derive(Clone)]
enum Client {
    Producer(Arc<producer::Client>),
    /// The queue of the consumer's thread.
    Consumer(mpsc::Sender<(Id, ConsumerWork)>),
    Member(Arc<ConsumerGroupMetadata>),
}

enum ConsumerWork {
    Call(ConsumerCall),
    OpenMember(Id),
    Close,
}

struct Host {
    link: Arc<Link>,
    clients: Mutex<FxHashMap<Id, Client>>,
}

/// Serves the rig until it closes `stream`.
pub(super) fn serve(stream: &UnixStream) -> io::Result<()> {
    let (tokens, receiver) = mpsc::channel();
    let link = Link { events: Outbox::new(stream.try_clone()?)?, tokens: Mutex::new(receiver) };
    let host = Arc::new(Host { link: Arc::new(link), clients: Mutex::default() });
    for request in receive(stream) {
        match request {
            Request::Send { id, producer, topic, partition, content } => {
                if let Some(Client::Producer(producer)) = host.client(producer) {
                    producer.send(id, (&topic, partition), &content);
                }
            }
            Request::Call { id, client, call } => {
                if let Err(error) = host.start(id, client, call) {
                    host.link.respond(id, Err(error));
                }
            }
            Request::Token(token) => drop(tokens.send(token)),
        }
    }
    Ok(())
}

impl Host {
    fn clients(&self) -> MutexGuard<'_, FxHashMap<Id, Client>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn client(&self, id: Id) -> Option<Client> {
        self.clients().get(&id).cloned()
    }

    /// Starts the call `id`, which another thread answers.
    fn start(self: &Arc<Self>, id: Id, client: Id, call: Call) -> Result<(), DriverError> {
        let host = Arc::clone(self);
        match call {
            Call::OpenProducer(config) => self.spawn_call(id, move || {
                let producer = producer::Client::start(client, &client_config(config), &host.link)?;
                host.clients().insert(client, Client::Producer(Arc::new(producer)));
                Ok(())
            }),
            Call::OpenConsumer { config, start } => {
                spawn("consumer", move || host.run_consumer(id, client, config, start))
            }
            Call::Producer(call) => self.spawn_call(id, move || host.transact(client, call)),
            Call::Consumer(call) => self.enqueue(id, client, ConsumerWork::Call(call)),
            Call::OpenMember { consumer } => {
                self.enqueue(id, consumer, ConsumerWork::OpenMember(client))
            }
            Call::Close if self.enqueue(id, client, ConsumerWork::Close).is_ok() => Ok(()),
            Call::Close => {
                let closed = self.clients().remove(&client);
                self.spawn_call(id, move || {
                    drop(closed);
                    Ok(())
                })
            }
        }
    }

    fn spawn_call(
        &self,
        id: Id,
        call: impl FnOnce() -> Result<(), DriverError> + Send + 'static,
    ) -> Result<(), DriverError> {
        let link = Arc::clone(&self.link);
        spawn("call", move || link.respond(id, call().map(|()| Returned::Nothing)))
    }

    fn enqueue(&self, id: Id, consumer: Id, work: ConsumerWork) -> Result<(), DriverError> {
        let Some(Client::Consumer(queue)) = self.client(consumer) else { return Err(closed()) };
        queue.send((id, work)).map_err(|_| closed())
    }

    fn transact(&self, producer: Id, call: ProducerCall) -> Result<(), DriverError> {
        let Some(Client::Producer(producer)) = self.client(producer) else { return Err(closed()) };
        producer.transact(call, |member| match self.client(member)? {
            Client::Member(metadata) => Some(metadata),
            Client::Producer(_) | Client::Consumer(_) => None,
        })
    }

    /// Answers the call `opening`, and then those of the new consumer until it is closed.
    fn run_consumer(&self, opening: Id, number: Id, config: Config, start: GroupStart) {
        let consumer = match consumer::Client::start(&client_config(config), start, &self.link) {
            Ok(consumer) => consumer,
            Err(error) => return self.link.respond(opening, Err(error.into())),
        };
        let (sender, queue) = mpsc::channel();
        self.clients().insert(number, Client::Consumer(sender));
        self.link.respond(opening, Ok(Returned::Nothing));
        for (id, work) in queue {
            let result = match work {
                ConsumerWork::Call(ConsumerCall::Subscribe(topics)) => consumer.subscribe(&topics),
                ConsumerWork::Call(ConsumerCall::Assign(partitions)) => {
                    consumer.assign(&partitions)
                }
                ConsumerWork::Call(ConsumerCall::Poll { wait, max_records }) => {
                    Ok(Returned::Polled(consumer.poll(wait, max_records)))
                }
                ConsumerWork::Call(ConsumerCall::Committed(of)) => consumer.committed(&of),
                ConsumerWork::Call(ConsumerCall::Commit(offsets)) => {
                    match self.spawn_call(id, consumer.commit(offsets)) {
                        Ok(()) => continue,
                        Err(error) => Err(error),
                    }
                }
                ConsumerWork::OpenMember(member) => consumer.group_metadata().map(|metadata| {
                    self.clients().insert(member, Client::Member(Arc::new(metadata)));
                    Returned::Nothing
                }),
                ConsumerWork::Close => {
                    self.clients().remove(&number);
                    drop(consumer);
                    return self.link.respond(id, Ok(Returned::Nothing));
                }
            };
            self.link.respond(id, result);
        }
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), DriverError> {
    // A call that panics is never answered. Ending the process makes it indeterminate instead.
    let work = || {
        if std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).is_err() {
            std::process::abort();
        }
    };
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(work);
    spawned.map(drop).map_err(|error| DriverError::new(format!("client-creation: {error}")))
}

fn closed() -> DriverError {
    DriverError::new("illegal-state".to_owned())
}
