//! One host process, from its start until it ends. Every call and every send gets exactly one result,
//! whatever the host does.

use std::io::{self, BufRead as _, BufReader};
use std::net::Shutdown;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{self, Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::{env, mem, thread};

use history::client::ClientCrashValue;
use history::{Kind, ObserverEvent, Record};
use rustc_hash::FxHashMap;
use wire::security::redact;

use crate::clients::api::{
    DeliveryReports, DriverError, OpenSend, Outcome, ProducerRecord, Queued,
};
use crate::clients::librdkafka::messages::{
    Call, Delivery, Event, Id, Outbox, Request, Returned, receive,
};
use crate::clients::librdkafka::{NAME, host, logs, oauth};

/// The only argument of the host. Its stdin is its socket.
const ARGUMENT: &str = "--host-librdkafka";
/// The error of the operations that a crash has ended.
const CRASHED: &str = "client-crashed";

/// False in a program that cannot act as the host, such as a unit test. A thread is its host.
static IS_SUPPORTED: AtomicBool = AtomicBool::new(false);
static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// Acts as the host of librdkafka and never returns, if this process was started as one. Call it at
/// the start of `main`.
pub fn serve_librdkafka_if_requested() {
    if env::args_os().nth(1).is_none_or(|argument| argument != ARGUMENT) {
        return IS_SUPPORTED.store(true, Ordering::Relaxed);
    }
    let socket = io::stdin().as_fd().try_clone_to_owned();
    process::exit(i32::from(socket.and_then(|socket| host::serve(&socket.into())).is_err()));
}

fn next_id() -> Id {
    NEXT_ID.fetch_add(1, Ordering::Relaxed)
}

type CallResult = Result<Returned, DriverError>;

struct ProducerState {
    reports: Arc<dyn DeliveryReports>,
    sends: FxHashMap<Id, OpenSend>,
    has_failed: bool,
}

#[derive(Default)]
struct State {
    /// `None` once the session has ended.
    requests: Option<Outbox<Request>>,
    calls: FxHashMap<Id, Box<dyn FnOnce(CallResult) + Send>>,
    producers: FxHashMap<Id, ProducerState>,
}

/// The state, which the thread that reads the host's events shares. No callback runs under its lock.
struct Shared(Mutex<State>);

/// Dropping it ends the host.
pub(super) struct Session {
    shared: Arc<Shared>,
    socket: UnixStream,
}

impl Session {
    pub(super) fn start(recorder: Arc<dyn Record>) -> io::Result<Self> {
        let (socket, of_host) = UnixStream::pair()?;
        let requests = Some(Outbox::new(socket.try_clone()?)?);
        let shared = Arc::new(Shared(Mutex::new(State { requests, ..State::default() })));
        let (reader, events, child) = (Arc::clone(&shared), socket.try_clone()?, spawn(of_host)?);
        thread::Builder::new().name("client-events".into()).spawn(move || {
            receive(&events).for_each(|event| reader.dispatch(event));
            reader.end(child, &*recorder);
        })?;
        Ok(Self { shared, socket })
    }

    pub(super) fn is_open(&self) -> bool {
        self.shared.state().requests.is_some()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.shared.state().requests = None;
        // An error means that the host has already ended.
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}

fn spawn(socket: UnixStream) -> io::Result<Option<Child>> {
    let thread = thread::Builder::new().name("client-host".into());
    if !IS_SUPPORTED.load(Ordering::Relaxed) {
        return thread.spawn(move || host::serve(&socket)).map(|_| None);
    }
    // This path stays valid if the executable is replaced during a long run.
    let mut command = Command::new("/proc/self/exe");
    // The terminal's Ctrl-C must not reach it, because the final reads follow.
    command.arg0("highwater").arg(ARGUMENT).process_group(0);
    command.stdin(OwnedFd::from(socket)).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    let lines = child.stderr.take().into_iter().flat_map(|it| BufReader::new(it).split(b'\n'));
    thread.spawn(|| {
        for line in lines.map_while(Result::ok) {
            logs::emit(logs::Level::Error, "STDERR", &redact(&String::from_utf8_lossy(&line)));
        }
    })?;
    Ok(Some(child))
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn dispatch(&self, event: Event) {
        let mut state = self.state();
        match event {
            Event::Returned { id, result } => {
                let Some(respond) = state.calls.remove(&id) else { return };
                drop(state);
                respond(result);
            }
            Event::Delivered { id, producer, delivery } => {
                let Some(producer) = state.producers.get_mut(&producer) else { return };
                let Some(send) = producer.sends.remove(&id) else { return };
                producer.has_failed |= matches!(delivery, Delivery::Failed { is_fatal: true, .. });
                let reports = Arc::clone(&producer.reports);
                drop(state);
                report(&*reports, send, delivery);
            }
            Event::AllBrokersDown { producer } => {
                let reports = state.producers.get(&producer).map(|it| Arc::clone(&it.reports));
                drop(state);
                reports.inspect(|it| it.all_brokers_down());
            }
            Event::TokenWanted => {
                let token = Request::Token(oauth::token().map_err(|error| error.to_string()));
                if let Some(requests) = &state.requests {
                    requests.send(token);
                }
            }
            Event::Log { level, facility, text } => {
                drop(state);
                logs::emit(level, &facility, &text);
            }
        }
    }

    /// Ends the host, records a crash unless the rig has asked for that, and completes what is open.
    fn end(&self, child: Option<Child>, recorder: &dyn Record) {
        let State { requests, calls, producers } = mem::take(&mut *self.state());
        // A process that is already exiting keeps its own status.
        let status = child.map(|mut child| child.kill().and_then(|()| child.wait()));
        if requests.is_some() {
            let reason =
                status.and_then(Result::ok).map_or("no status".into(), |it| it.to_string());
            tracing::warn!("{NAME} has crashed ({reason}); new clients take over");
            let crash = ClientCrashValue { library: NAME.to_owned(), reason };
            recorder.record(ObserverEvent::ClientCrash(crash).into());
        }
        for ProducerState { reports, sends, .. } in producers.into_values() {
            for send in sends.into_values() {
                report(&*reports, send, Delivery::Indeterminate { error: CRASHED.to_owned() });
            }
        }
        for respond in calls.into_values() {
            respond(Err(DriverError::new(CRASHED.to_owned())));
        }
    }
}

fn report(reports: &dyn DeliveryReports, send: OpenSend, delivery: Delivery) {
    match delivery {
        Delivery::Acknowledged(offset) => reports.acknowledged(send, offset),
        Delivery::Failed { error, .. } => reports.failed(send, Outcome { kind: Kind::Fail, error }),
        Delivery::Indeterminate { error } => {
            reports.failed(send, Outcome { kind: Kind::Info, error });
        }
    }
}

/// A client in the host. Dropping it closes that client, and waits for that.
pub(super) struct Handle {
    session: Arc<Session>,
    pub(super) id: Id,
}

impl Handle {
    /// Creates a client. A crash is no error of its config, so it only makes the client unusable.
    pub(super) fn open(session: Arc<Session>, call: Call) -> Result<Self, DriverError> {
        let handle = Self { session, id: next_id() };
        match handle.call(call) {
            Err(error) if handle.session.is_open() => Err(error),
            _ => Ok(handle),
        }
    }

    /// Opens another client in the same host.
    pub(super) fn open_beside(&self, call: Call) -> Result<Self, DriverError> {
        Self::open(Arc::clone(&self.session), call)
    }

    /// Starts `call`. `respond` runs exactly once, on any thread.
    pub(super) fn request(&self, call: Call, respond: impl FnOnce(CallResult) + Send + 'static) {
        let (mut state, id) = (self.session.shared.state(), next_id());
        let Some(requests) = &state.requests else {
            drop(state);
            return respond(Err(DriverError::new(CRASHED.to_owned())));
        };
        requests.send(Request::Call { id, client: self.id, call });
        state.calls.insert(id, Box::new(respond));
    }

    /// Waits for the result of `call`, whose duration librdkafka limits.
    pub(super) fn call(&self, call: Call) -> CallResult {
        let (sender, result) = mpsc::channel();
        self.request(call, move |it| drop(sender.send(it)));
        result.recv().unwrap_or_else(|_| Err(DriverError::new(CRASHED.to_owned())))
    }

    /// Enqueues a record of this producer. `reports` is the same for all its sends.
    pub(super) fn send(
        &self,
        send: OpenSend,
        record: ProducerRecord<'_>,
        reports: &Arc<dyn DeliveryReports>,
    ) -> Queued {
        let mut state = self.session.shared.state();
        let State { requests, producers, .. } = &mut *state;
        let error = match (requests, producers.get_mut(&self.id)) {
            (Some(requests), Some(producer)) if !producer.has_failed => {
                let (id, ProducerRecord { topic, partition, content }) = (next_id(), record);
                producer.sends.insert(id, send);
                let topic = topic.to_owned();
                requests.send(Request::Send { id, producer: self.id, topic, partition, content });
                return Queued::Yes;
            }
            (Some(_), Some(_)) => "fatal",
            _ => CRASHED,
        };
        drop(state);
        reports.failed(send, Outcome { kind: Kind::Fail, error: error.to_owned() });
        Queued::Broken
    }

    /// Passes the results of this producer to `reports`, until it is closed.
    pub(super) fn report_to(&self, reports: Arc<dyn DeliveryReports>) {
        let producer = ProducerState { reports, sends: FxHashMap::default(), has_failed: false };
        self.session.shared.state().producers.insert(self.id, producer);
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        // An error means that the client has ended with its host, or was never created.
        let _ = self.call(Call::Close);
        let producer = self.session.shared.state().producers.remove(&self.id);
        // The last reference to its reports may record events, so it is dropped without the lock.
        drop(producer);
    }
}
