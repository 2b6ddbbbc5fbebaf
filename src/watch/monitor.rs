//! Updates the status from the clients' events on their way to the history.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cluster::probe::View;
use history::{COMMIT, COMMITTED, Draft, Function, Kind, Process, Record};
use history::{ObserverEvent, ObserverKind};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use report::plain_text::sanitized;
use serde_json::json;
use tracing::info;

use super::status::{MAX_LISTED, Outage, Status};

pub(super) struct Monitor {
    recorder: Arc<dyn Record>,
    state: Mutex<State>,
    /// Latency of acknowledged sends, in seconds.
    pub(super) latency: Histogram,
}

struct State {
    status: Status,
    /// The scheduled time of each send in flight.
    in_flight: BTreeMap<Process, u64>,
    /// Outages that have yet to be logged. Clients must not wait for a blocked terminal or pipe.
    ended: Vec<Outage>,
}

impl Monitor {
    pub(super) fn new(recorder: Arc<dyn Record>, status: Status) -> Self {
        let state = Mutex::new(State { status, in_flight: BTreeMap::new(), ended: Vec::new() });
        Self { recorder, state, latency: Histogram::new(exponential_buckets(0.001, 2.0, 16)) }
    }

    pub(super) fn snapshot(&self) -> Status {
        self.lock().status.snapshot(self.now_ns())
    }

    pub(super) fn take_ended(&self) -> Vec<Outage> {
        std::mem::take(&mut self.lock().ended)
    }

    /// Records and logs the changes since the previous metadata sample.
    pub(super) fn sample(&self, view: &View) {
        let changes = self.lock().status.sample(view, self.now_ns());
        for change in changes {
            self.recorder.record(ObserverEvent::MetadataChange(json!(change)).into());
            info!("{}", sanitized(&change.to_string()));
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Record for Monitor {
    fn record(&self, mut draft: Draft) -> u64 {
        // Offset commits cannot be checked one window at a time, so they are kept under a name that
        // the checkers ignore.
        match draft.function.as_str() {
            COMMIT => draft.function = ObserverKind::UncheckedCommit.name().into(),
            COMMITTED => draft.function = ObserverKind::UncheckedCommitted.name().into(),
            _ => {}
        }
        let mut state = self.lock();
        let now_ns = self.now_ns();
        if let Some(outage) = state.status.count(&draft, now_ns)
            && state.ended.len() < MAX_LISTED
        {
            state.ended.push(outage);
        }
        if draft.function == Function::Send && draft.kind == Kind::Invoke {
            state.in_flight.insert(draft.process, draft.scheduled_ns.unwrap_or(now_ns));
        } else if let Some(start_ns) = state.in_flight.remove(&draft.process)
            && draft.kind == Kind::Ok
        {
            self.latency.observe(now_ns.saturating_sub(start_ns) as f64 / 1e9);
        }
        drop(state);
        self.recorder.record(draft)
    }

    fn now_ns(&self) -> u64 {
        self.recorder.now_ns()
    }
}
