//! A trace of the points at which a fault could be injected: the messages that pass the proxies, and
//! the nodes' file system calls.
//!
//! The trace belongs to the process, which drives one cluster at a time. Proxies and call watchers
//! therefore need no handle to it, and pay only for a lock while it is off.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use crate::mechanisms::file_call::FileCall;
use crate::nodes::link::{Endpoint, Side};
use crate::nodes::node::NodeName;

type Entries = Vec<(Instant, Traced)>;

static TRACE: Mutex<Option<Entries>> = Mutex::new(None);

/// Something that a node did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Traced {
    /// A request from `client` to `server`, or its response.
    Message {
        side: Side,
        /// The API's name in steps.
        api: String,
        client: Endpoint,
        server: NodeName,
    },
    FileCall {
        call: FileCall,
        path: PathBuf,
    },
}

fn trace() -> MutexGuard<'static, Option<Entries>> {
    TRACE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts a new trace.
pub fn start() {
    *trace() = Some(Vec::new());
}

/// Ends the trace and returns it, oldest entry first.
pub fn finish() -> Entries {
    trace().take().unwrap_or_default()
}

/// Adds the result of `describe` if a trace is in progress.
pub(crate) fn record(describe: impl FnOnce() -> Option<Traced>) {
    if let Some(entries) = &mut *trace() {
        entries.extend(describe().map(|traced| (Instant::now(), traced)));
    }
}
