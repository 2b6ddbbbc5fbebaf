//! Exchanges messages with a client driver. Every request gets exactly one response, whatever the
//! driver does.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::process::{ChildStdin, ChildStdout, Command};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use cluster::deadline::Deadline;
use history::ObserverEvent;
use history::Record;
use history::client::{ClientCounts, ClientValue};

use super::process::{Pipes, Process, excerpt, lines};
use super::protocol::{Envelope, InvalidResponse, Request, Response, Status};
use crate::clients::api::DriverError;
use crate::shared::stop::Stop;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The way in which a driver broke. Each message continues "the client driver".
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{0}")]
    Exited(String),
    #[error("did not respond to `{op}` within {timeout:.0?}; it hangs or does not flush stdout")]
    Timeout { op: String, timeout: Duration },
    #[error("printed `{line}`, which is not a response ({reason}); logs belong on stderr")]
    Malformed { line: String, reason: String },
    #[error("responded to request {0}, which was never sent or already had a response")]
    UnknownId(u64),
    #[error("closed a producer without responding to {0} of its sends")]
    UnansweredSends(usize),
    #[error("returned {0}")]
    Unexpected(String),
}

impl Failure {
    fn malformed(line: &[u8], error: &InvalidResponse) -> Self {
        let line = excerpt(&String::from_utf8_lossy(line));
        Self::Malformed { line, reason: excerpt(&error.to_string()) }
    }
}

struct Pending {
    client: u64,
    respond: Box<dyn FnOnce(Response) + Send>,
}

#[derive(Default)]
struct State {
    /// The queue of the thread that writes stdin. `None` once the session has ended.
    requests: Option<mpsc::Sender<Vec<u8>>>,
    process: Option<Process>,
    pending: BTreeMap<u64, Pending>,
    last_id: u64,
    /// Number of threads in [`Session::call`].
    calls: usize,
    failure: Option<String>,
    /// Signalled on failure.
    workload: Option<Stop>,
    counts: ClientCounts,
    /// The workload has ended. Later operations must not make up for one that achieved nothing.
    are_counts_final: bool,
}

pub(super) struct Session {
    state: Mutex<State>,
    pub(super) recorder: Arc<dyn Record>,
    /// A driver that takes longer to respond to a call is considered hung.
    timeout: Duration,
}

impl Session {
    pub(super) fn start(
        command: Command,
        log: File,
        recorder: Arc<dyn Record>,
        timeout: Duration,
    ) -> io::Result<Arc<Self>> {
        let (process, Pipes { stdin, stdout }) = Process::spawn(command, log)?;
        let (requests, queue) = mpsc::channel();
        let state = State { requests: Some(requests), process: Some(process), ..State::default() };
        let session = Arc::new(Self { state: Mutex::new(state), recorder, timeout });
        // Write on a separate thread, so that a driver that stops reading blocks no client. A write
        // error needs no handling, because it leads to EOF on stdout or to a timeout.
        thread::Builder::new().name("client-stdin".into()).spawn(move || write(&queue, stdin))?;
        let reader = Arc::clone(&session);
        thread::Builder::new().name("client-stdout".into()).spawn(move || reader.read(stdout))?;
        Ok(session)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends `request` without blocking. `respond` runs exactly once, on any thread.
    pub(super) fn request(
        &self,
        client: u64,
        request: &Request<'_>,
        respond: impl FnOnce(Response) + Send + 'static,
    ) {
        let mut state = self.state();
        state.last_id += 1;
        let id = state.last_id;
        let line = serde_json::to_vec(&Envelope { id, client, request });
        if let (Some(requests), Ok(line)) = (&state.requests, line) {
            // If the writer has ended, the request stays pending until the session fails.
            let _ = requests.send(line);
            state.pending.insert(id, Pending { client, respond: Box::new(respond) });
        } else {
            drop(state);
            respond(Response::missing(Status::Fail));
        }
    }

    /// Sends `request` and waits for its response. Returns `None` on timeout.
    pub(super) fn try_call(
        &self,
        client: u64,
        request: &Request<'_>,
        timeout: Duration,
    ) -> Option<Response> {
        let (sender, receiver) = mpsc::channel();
        self.request(client, request, move |response| drop(sender.send(response)));
        let deadline = Deadline::after(timeout);
        loop {
            match receiver.recv_timeout(deadline.remaining().max(POLL_INTERVAL)) {
                Err(RecvTimeoutError::Timeout) if deadline.expiry().is_none() => {}
                result => return result.ok(),
            }
        }
    }

    /// Sends `request` and waits for its response. A timeout fails the session.
    pub(super) fn call(&self, client: u64, request: &Request<'_>) -> Response {
        let timeout = self.timeout + request.allowed_wait();
        self.state().calls += 1;
        let response = self.try_call(client, request, timeout).unwrap_or_else(|| {
            self.fail(&Failure::Timeout { op: request.op(), timeout });
            Response::missing(Status::Info)
        });
        self.state().calls -= 1;
        response
    }

    /// Like [`Session::call`], but a response other than `ok` is an error.
    pub(super) fn call_ok(
        &self,
        client: u64,
        request: &Request<'_>,
    ) -> Result<Response, DriverError> {
        let mut response = self.call(client, request);
        response.error.take().map_or(Ok(response), |error| Err(DriverError::new(error)))
    }

    /// Returns the number of requests to `client` that have no response yet.
    pub(super) fn pending(&self, client: u64) -> usize {
        self.state().pending.values().filter(|pending| pending.client == client).count()
    }

    pub(super) fn count(&self, update: impl FnOnce(&mut ClientCounts)) {
        let mut state = self.state();
        if !state.are_counts_final {
            update(&mut state.counts);
        }
    }

    pub(super) fn stop_counting(&self) {
        self.state().are_counts_final = true;
    }

    pub(super) fn record(&self, value: &ClientValue) {
        self.recorder.record(ObserverEvent::Client(value.clone()).into());
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.state().failure.clone()
    }

    pub(super) fn stop_on_failure(&self, stop: &Stop) {
        let mut state = self.state();
        if state.failure.is_some() {
            stop.stop();
        }
        state.workload = Some(stop.clone());
    }

    fn read(&self, stdout: ChildStdout) {
        let mut lines = lines(stdout).filter(|line| !line.trim_ascii().is_empty());
        let failure = lines.find_map(|line| self.dispatch(&line).err()).unwrap_or_else(|| {
            let process = self.state().process.take();
            Failure::Exited(process.map_or_default(Process::wait))
        });
        self.fail(&failure);
    }

    fn dispatch(&self, line: &[u8]) -> Result<(), Failure> {
        let mut response =
            Response::parse(line).map_err(|error| Failure::malformed(line, &error))?;
        response.error = response.error.as_deref().map(excerpt);
        let pending = self.state().pending.remove(&response.id);
        (pending.ok_or(Failure::UnknownId(response.id))?.respond)(response);
        Ok(())
    }

    /// Records `failure` and kills the driver, unless the session has already ended.
    pub(super) fn fail(&self, failure: &Failure) {
        let mut state = self.state();
        if state.requests.take().is_none() {
            return;
        }
        state.failure = Some(failure.to_string());
        self.record(&ClientValue::Failed { reason: failure.to_string() });
        if let Some(stop) = &state.workload {
            tracing::warn!("stopping the workload: the client driver {failure}");
            stop.stop();
        }
        drop(state);
        self.kill();
    }

    /// Lets the driver exit, and records its counts unless it has failed.
    pub(super) fn finish(&self) {
        // Each call has a deadline. Waiting for them detects a hang at the very end of a run.
        while self.state().calls > 0 {
            thread::sleep(POLL_INTERVAL);
        }
        let mut state = self.state();
        let process = state.process.take();
        if state.requests.take().is_some() {
            self.record(&ClientValue::Stopped(state.counts));
        }
        drop(state);
        if let Some(process) = process {
            let end = process.wait();
            tracing::debug!("the client driver {end}");
        }
        self.kill();
    }

    /// Kills the driver and completes its pending requests as `info`.
    pub(super) fn kill(&self) {
        let mut state = self.state();
        state.requests = None;
        let (process, pending) = (state.process.take(), std::mem::take(&mut state.pending));
        drop(state);
        drop(process);
        for pending in pending.into_values() {
            (pending.respond)(Response::missing(Status::Info));
        }
    }
}

fn write(queue: &Receiver<Vec<u8>>, stdin: ChildStdin) -> io::Result<()> {
    let mut stdin = BufWriter::new(stdin);
    while let Ok(first) = queue.recv() {
        for line in std::iter::once(first).chain(queue.try_iter()) {
            stdin.write_all(&line)?;
            stdin.write_all(b"\n")?;
        }
        stdin.flush()?;
    }
    Ok(())
}
