//! The single writer of a run's history.
//!
//! Events get their index and timestamp under one lock, in arrival order. A dedicated thread writes
//! them in batches within a second, so a killed rig still leaves a readable history.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use checkers::RiskyStateTracker;
use history::risky_state::RiskyState;
use history::{Draft, Event, Header, MicroOp, Process, Record, Value};

/// Interval between batch writes. Waking the writer for each event would cost more than the write.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);
/// Estimated size of the unwritten events at which recording blocks, so that a stalled disk cannot
/// exhaust memory.
const MAX_QUEUED_BYTES: usize = 32 << 20;

/// Writes events to `history.jsonl`, and nemesis events also as text to `nemesis.log`.
pub struct Recorder {
    begun: Instant,
    queue: Arc<Queue>,
    writer: Mutex<Option<JoinHandle<()>>>,
    trouble: Arc<OnceLock<String>>,
}

/// Events that are waiting to be written.
struct Queue {
    state: Mutex<State>,
    closed: Condvar,
    drained: Condvar,
    /// Follows the written events, if the run steers by them.
    risky_states: Mutex<Option<RiskyStateTracker>>,
}

struct State {
    next_index: u64,
    events: Vec<Event>,
    queued_bytes: usize,
    open: bool,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn risky_states(&self) -> MutexGuard<'_, Option<RiskyStateTracker>> {
        self.risky_states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stops accepting events and wakes the writer.
    fn close(&self) {
        self.lock().open = false;
        self.closed.notify_all();
        self.drained.notify_all();
    }

    /// Waits for the next batch and swaps it into the empty `events`. Returns false if it is the
    /// last.
    fn next(&self, events: &mut Vec<Event>) -> bool {
        let waited =
            self.closed.wait_timeout_while(self.lock(), WRITE_INTERVAL, |state| state.open);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        std::mem::swap(&mut state.events, events);
        state.queued_bytes = 0;
        self.drained.notify_all();
        state.open
    }
}

impl Recorder {
    /// Creates the files in `run_dir` and starts the run's clock with `header`.
    pub fn create(run_dir: &Path, header: Header) -> io::Result<Self> {
        let history = File::create_new(run_dir.join("history.jsonl"))?;
        let nemesis = File::create_new(run_dir.join("nemesis.log"))?;
        let events = vec![Event { index: 0, time_ns: 0, body: header.into() }];
        let state = State { next_index: 1, events, queued_bytes: 0, open: true };
        let queue = Arc::new(Queue {
            state: Mutex::new(state),
            closed: Condvar::new(),
            drained: Condvar::new(),
            risky_states: Mutex::default(),
        });
        let trouble = Arc::new(OnceLock::new());
        let (source, told) = (Arc::clone(&queue), Arc::clone(&trouble));
        let writer = thread::Builder::new().name("recorder".into()).spawn(move || {
            let mut files = Files {
                history: BufWriter::with_capacity(1 << 18, history),
                nemesis: BufWriter::new(nemesis),
                line: Vec::new(),
            };
            if let Err(error) = files.write_all(&source) {
                let _ = told.set(format!("cannot write the history: {error}"));
                source.close();
            }
        })?;
        Ok(Self { begun: Instant::now(), queue, writer: Mutex::new(Some(writer)), trouble })
    }

    /// Recognizes risky states in the events from now on.
    pub(crate) fn track_risky_states(&self) {
        self.queue.risky_states().get_or_insert_default();
    }

    /// Returns the risky states in the events that have been tracked and written.
    pub(crate) fn reached(&self) -> BTreeSet<RiskyState> {
        self.queue.risky_states().as_ref().map_or_default(RiskyStateTracker::reached)
    }

    /// Returns the write error, such as a full disk, if events are being lost.
    pub(crate) fn trouble(&self) -> Option<&str> {
        self.trouble.get().map(String::as_str)
    }

    /// Waits for a write error and returns it.
    pub async fn failed(&self) -> &str {
        loop {
            if let Some(trouble) = self.trouble() {
                return trouble;
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Flushes and syncs the pending events. Later events are dropped.
    pub fn close(&self) -> Result<(), String> {
        self.queue.close();
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(writer) = writer {
            writer.join().map_err(|_| "the recorder's thread panicked".to_owned())?;
        }
        self.trouble().map_or(Ok(()), |trouble| Err(trouble.to_owned()))
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.queue.close();
    }
}

impl Record for Recorder {
    fn record(&self, body: Draft) -> u64 {
        let is_full = |state: &mut State| state.open && state.queued_bytes >= MAX_QUEUED_BYTES;
        let waited = self.queue.drained.wait_while(self.queue.lock(), is_full);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        let index = state.next_index;
        if state.open {
            state.queued_bytes += estimated_size(&body);
            state.events.push(Event { index, time_ns: self.now_ns(), body });
            state.next_index += 1;
        }
        index
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}

fn estimated_size(body: &Draft) -> usize {
    const JSON_BYTES: usize = 1024;
    let of_op = |op: &MicroOp| match op {
        MicroOp::Polled(polled) => polled.values().map(|pairs| size_of_val(&pairs[..])).sum(),
        _ => size_of::<MicroOp>(),
    };
    let value_bytes = match &body.value {
        Value::Ops(ops) => ops.iter().map(of_op).sum(),
        _ => JSON_BYTES,
    };
    size_of::<Event>() + value_bytes
}

struct Files {
    history: BufWriter<File>,
    nemesis: BufWriter<File>,
    /// Serialization buffer, reused across events.
    line: Vec<u8>,
}

impl Files {
    fn write_all(&mut self, queue: &Queue) -> io::Result<()> {
        let mut events = Vec::new();
        let mut more = true;
        while more {
            more = queue.next(&mut events);
            if let Some(tracker) = &mut *queue.risky_states() {
                for event in &events {
                    tracker.observe(event);
                }
            }
            for event in events.drain(..) {
                self.write(&event)?;
            }
            self.history.flush()?;
            self.nemesis.flush()?;
        }
        self.history.get_ref().sync_all()
    }

    fn write(&mut self, event: &Event) -> io::Result<()> {
        self.line.clear();
        event.write_line(&mut self.line)?;
        self.history.write_all(&self.line)?;
        if event.body.process == Process::Nemesis {
            #[expect(clippy::cast_precision_loss, reason = "shown with three decimals")]
            let seconds = event.time_ns as f64 / 1e9;
            let f = event.body.function.as_str();
            let value = match &event.body.value {
                Value::Json(json) => json.to_string(),
                other => serde_json::to_string(other)?,
            };
            writeln!(self.nemesis, "{seconds:10.3}s  line {}  {f}  {value}", event.index + 1)?;
        }
        Ok(())
    }
}
