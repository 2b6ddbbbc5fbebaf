//! Notices when the engine fails, or another program interferes with a run's containers.
//!
//! The engine streams the events of those containers. It is a failure if that stream ends, if a
//! container that holds a network exits, or if a container is signalled or paused at a time when the
//! rig had no request for it in progress. The engine shares the rig's clock, and takes an event's time
//! while it handles the request. A node's own exit is never a failure. Subscribers get it as a [`Change`],
//! and the checkers judge it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, Utc};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::engine::{Engine, REQUEST_TIMEOUT};
use super::engine_error::EngineError;
use super::labels;
use super::stream::{Lines, timestamp};

/// The end of the name of a container that holds a network.
pub(super) const HOLDER_SUFFIX: &str = "-network";
/// The time after its response for which a request still explains an event.
const SLACK: Duration = Duration::from_millis(500);

/// Watches the containers of one run, until it is stopped or dropped.
#[derive(Default)]
pub(super) struct Monitor {
    state: Arc<State>,
    task: Mutex<JoinSet<()>>,
}

#[derive(Default)]
struct State {
    /// The first failure.
    failure: watch::Sender<Option<String>>,
    requests: Mutex<Vec<Request>>,
    /// Each has the ID of its container.
    subscribers: Mutex<Vec<(String, UnboundedSender<Change>)>>,
}

/// A change of a container's processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Started,
    /// The OOM killer has killed one of them.
    OutOfMemory,
    /// `is_signalled` is true if the engine has sent a signal since the start.
    Exited {
        code: Option<i32>,
        is_signalled: bool,
    },
}

/// A request of the rig for a container, with times since the epoch.
struct Request {
    id: String,
    sent: Duration,
    ended: Duration,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    action: String,
    actor: Actor,
    #[serde(rename = "timeNano")]
    time_ns: u64,
}

#[derive(Deserialize)]
struct Actor {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "Attributes", default)]
    attributes: BTreeMap<String, String>,
}

impl Event {
    /// Returns the change that this event is, and updates the IDs of the `signalled` containers.
    fn change(&self, signalled: &mut BTreeSet<String>) -> Option<Change> {
        let Actor { id, attributes } = &self.actor;
        match self.action.as_str() {
            "kill" => {
                signalled.insert(id.clone());
                None
            }
            "start" => {
                signalled.remove(id);
                Some(Change::Started)
            }
            "oom" => Some(Change::OutOfMemory),
            "die" => Some(Change::Exited {
                code: attributes.get("exitCode").and_then(|it| it.parse().ok()),
                is_signalled: signalled.contains(id),
            }),
            _ => None,
        }
    }

    /// Describes the failure that this event is, if it is one.
    fn failure(&self, requests: &[Request]) -> Option<String> {
        let time = Duration::from_nanos(self.time_ns);
        let explains =
            |it: &Request| it.id == self.actor.id && (it.sent..=it.ended + SLACK).contains(&time);
        let attribute = |name| self.actor.attributes.get(name).map_or("", String::as_str);
        let container = match (attribute(labels::NODE), attribute("name")) {
            ("", name) => format!("the container {name}"),
            (node, name) if !name.ends_with(HOLDER_SUFFIX) => format!("the container of {node}"),
            (node, _) if self.action == "die" => {
                return Some(format!("the container with the network of {node} has exited"));
            }
            (node, _) => format!("the container with the network of {node}"),
        };
        let verb = match self.action.as_str() {
            "kill" => "stopped or signalled",
            "pause" => "paused",
            _ => return None,
        };
        (!requests.iter().any(explains))
            .then(|| format!("the Docker engine or another program has {verb} {container}"))
    }
}

impl State {
    fn report(&self, reason: String) {
        self.failure.send_if_modified(|first| first.is_none() && first.replace(reason).is_none());
    }

    fn publish(&self, id: &str, change: Change) {
        let mut subscribers = self.subscribers.lock().unwrap_or_else(PoisonError::into_inner);
        subscribers.retain(|(own, subscriber)| own != id || subscriber.send(change).is_ok());
    }

    fn with_requests<T>(&self, work: impl FnOnce(&mut Vec<Request>) -> T) -> T {
        work(&mut self.requests.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Monitor {
    /// Starts to watch the containers that `filters` select, including those that do not exist yet.
    pub(super) async fn start(&self, engine: &Engine, filters: Value) -> Result<(), EngineError> {
        self.start_since(engine, filters, None).await
    }

    /// Like [`Self::start`], with the past events from `since` on.
    pub(super) async fn start_since(
        &self,
        engine: &Engine,
        mut filters: Value,
        since: Option<DateTime<Utc>>,
    ) -> Result<(), EngineError> {
        filters["type"] = json!(["container"]);
        let (filters, since) = (filters.to_string(), since.map(timestamp));
        let mut query = vec![("filters", filters.as_str())];
        query.extend(since.as_deref().map(|it| ("since", it)));
        let mut response = engine.stream("/events", &query).await?;
        let state = Arc::clone(&self.state);
        self.task.lock().unwrap_or_else(PoisonError::into_inner).spawn(async move {
            let (mut lines, mut signalled) = (Lines::default(), BTreeSet::new());
            while let Ok(Some(chunk)) = response.chunk().await {
                for line in lines.push(&chunk) {
                    let Ok(event) = serde_json::from_str::<Event>(&line) else { continue };
                    if let Some(reason) = state.with_requests(|it| event.failure(it)) {
                        state.report(reason);
                    }
                    if let Some(change) = event.change(&mut signalled) {
                        state.publish(&event.actor.id, change);
                    }
                }
            }
            state.report("the Docker engine has stopped".to_owned());
        });
        Ok(())
    }

    /// Returns the later changes of container `id`.
    pub(super) fn subscribe(&self, id: &str) -> UnboundedReceiver<Change> {
        let (sender, receiver) = unbounded_channel();
        let subscribers = &self.state.subscribers;
        subscribers.lock().unwrap_or_else(PoisonError::into_inner).push((id.to_owned(), sender));
        receiver
    }

    /// Stops watching, before the rig removes the containers.
    pub(super) async fn stop(&self) {
        let mut task =
            std::mem::take(&mut *self.task.lock().unwrap_or_else(PoisonError::into_inner));
        task.shutdown().await;
    }

    /// Sends a request such as `kill` for container `id`.
    pub(super) async fn act_on(
        &self,
        engine: &Engine,
        id: &str,
        action: &str,
        query: &[(&str, &str)],
    ) -> Result<(), EngineError> {
        self.requesting(id, engine.act(&format!("/containers/{id}/{action}"), query)).await
    }

    /// Runs `request`, which may signal or pause container `id`.
    pub(super) async fn requesting<T>(&self, id: &str, request: impl Future<Output = T>) -> T {
        let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        // The engine completes a request even if this future is dropped.
        let pending = Request { id: id.to_owned(), sent: now(), ended: now() + REQUEST_TIMEOUT };
        let position = self.state.with_requests(|requests| {
            requests.push(pending);
            requests.len() - 1
        });
        let result = request.await;
        self.state.with_requests(|requests| requests[position].ended = now());
        result
    }

    /// Records a failure that a request has shown.
    pub(super) fn report(&self, reason: String) {
        self.state.report(reason);
    }

    pub(super) fn has_failed(&self) -> bool {
        self.state.failure.borrow().is_some()
    }

    /// Waits for the first failure.
    pub(super) async fn failure(&self) -> String {
        let mut changes = self.state.failure.subscribe();
        let first = changes.wait_for(Option::is_some).await;
        first.ok().and_then(|it| it.clone()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_is_signalled_only_after_a_kill_since_the_start() {
        for (actions, is_signalled) in
            [("die", false), ("kill die", true), ("kill start die", false)]
        {
            let mut signalled = BTreeSet::new();
            let changes = actions.split(' ').map(|action| {
                let actor = json!({ "ID": "a", "Attributes": { "exitCode": "134" } });
                let event = json!({ "Action": action, "Actor": actor, "timeNano": 0 });
                serde_json::from_value::<Event>(event).unwrap().change(&mut signalled)
            });
            let last = changes.collect::<Vec<_>>().pop().flatten();
            assert_eq!(last, Some(Change::Exited { code: Some(134), is_signalled }), "{actions}");
        }
    }

    #[test]
    fn only_what_the_rig_has_not_requested_is_a_failure() {
        let [sent, ended] = [10, 12].map(Duration::from_secs);
        let requests = [Request { id: "run-n1".to_owned(), sent, ended }];
        for (action, name, second, expected) in [
            ("kill", "run-n1", 11, None),
            ("kill", "run-n1", 9, Some("signalled the container of n1")),
            ("pause", "run-n1", 13, Some("paused the container of n1")),
            ("kill", "run-n1-network", 11, Some("the container with the network of n1")),
            ("die", "run-n1", 20, None),
            ("die", "run-n1-network", 20, Some("has exited")),
            ("start", "run-n1-network", 20, None),
        ] {
            let actor = json!({ "ID": name, "Attributes": { "name": name, labels::NODE: "n1" } });
            let event =
                json!({ "Action": action, "Actor": actor, "timeNano": second * 1_000_000_000_u64 });
            let failure = serde_json::from_value::<Event>(event).unwrap().failure(&requests);
            assert_eq!(failure.is_some(), expected.is_some(), "{action} {name} {second}");
            assert!(failure.unwrap_or_default().ends_with(expected.unwrap_or_default()));
        }
    }
}
