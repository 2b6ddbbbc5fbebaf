//! A trace of the points at which a fault could be injected: the messages that pass the proxies, the
//! nodes' file system calls, and the methods that their failpoint agents saw called.
//!
//! The trace belongs to the process, which drives one cluster at a time. Proxies and call watchers
//! therefore need no handle to it, and pay only for a lock while it is off.

use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use crate::file_calls::FileCall;
use crate::network::Endpoint;
use crate::node::{NodeName, NodeSpec};
use crate::relay::Side;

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
        /// True if the connection is to a controller listener.
        is_for_controller: bool,
    },
    FileCall {
        call: FileCall,
        path: PathBuf,
    },
    Method {
        node: NodeName,
        /// The name with its class and package.
        name: String,
        declares_io_exception: bool,
    },
}

fn trace() -> MutexGuard<'static, Option<Entries>> {
    TRACE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts a new trace.
pub fn start() {
    *trace() = Some(Vec::new());
}

pub(crate) fn is_in_progress() -> bool {
    trace().is_some()
}

/// Ends the trace of `nodes` and returns it, oldest entry first.
pub fn finish(nodes: &[NodeSpec]) -> Entries {
    let Some(mut entries) = trace().take() else { return Vec::new() };
    let now = (Instant::now(), SystemTime::now());
    for node in nodes {
        // Only a node with the agent has this file.
        let Ok(text) = fs::read_to_string(node.calls_file()) else { continue };
        entries.extend(text.lines().filter_map(|line| method_call(node.name, line, now)));
        // Lines that remain precede the next trace, which ignores them.
        let _ = fs::write(node.calls_file(), "");
    }
    entries.sort_by_key(|(at, _)| *at);
    entries
}

/// Parses a line of an agent's `calls` file. `now` relates its wall clock to the trace's clock.
fn method_call(
    node: NodeName,
    line: &str,
    now: (Instant, SystemTime),
) -> Option<(Instant, Traced)> {
    let mut words = line.split(' ');
    let at = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(words.next()?.parse().ok()?));
    let age = now.1.duration_since(at?).unwrap_or_default();
    let (name, declares_io_exception) = (words.next()?.to_owned(), words.next() == Some("throws"));
    Some((now.0.checked_sub(age)?, Traced::Method { node, name, declares_io_exception }))
}

/// Adds the result of `describe` if a trace is in progress.
pub(crate) fn record(describe: impl FnOnce() -> Option<Traced>) {
    if let Some(entries) = &mut *trace() {
        entries.extend(describe().map(|traced| (Instant::now(), traced)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn method_call_is_placed_on_the_clock_of_the_trace() {
        let (node, second) = (NodeName::new(1), Duration::from_secs(1));
        let now = (Instant::now() + second, SystemTime::UNIX_EPOCH + 3 * second);
        let (at, call) = method_call(node, "2000 a.B.c throws", now).unwrap();
        let expected = Traced::Method { node, name: "a.B.c".into(), declares_io_exception: true };
        assert_eq!((now.0 - at, call), (second, expected));
        assert_eq!(method_call(node, "2000", now), None);
    }
}
