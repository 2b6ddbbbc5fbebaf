//! Reduces what the nodes did during each step of a scenario to points at which another run can
//! inject a fault.
//!
//! A point must recur on another cluster with other topics. It therefore names nodes by role, which
//! is a name that a `let` step bound, and files by pattern. A node can have several roles. A message
//! takes the role whose duty it concerns, such as the coordinator for `EndTxn`, and is omitted if no
//! role has that duty.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use cluster::internal::file_kind;
use cluster::network::Endpoint;
use cluster::probe::CoordinatorKind;
use cluster::relay::Side;
use cluster::trace::Traced;
use cluster::{FileCall, NodeName, NodeSpec};
use history::internal::fault::FaultPhase;
use history::{History, NodeEvent};
use nemesis::Selector;
use nemesis::internal::{Action, Step};
use serde::{Deserialize, Serialize};

/// Stands for the run's topic in a file pattern.
const TOPIC: &str = "{t}";
/// The role of all clients.
const CLIENTS: &str = "clients";

/// The starts of the names of APIs that only look something up, often on an arbitrary broker.
const LOOKUPS: [&str; 6] =
    ["ApiVersions", "Metadata", "FindCoordinator", "Describe", "GetTelemetry", "PushTelemetry"];

/// Something that a node does, by role and kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub(super) enum Point {
    Message { is_request: bool, api: String, from: String, to: String },
    FileCall { node: String, call: FileCall, file: String },
    Logged { event: NodeEvent },
    Method { node: String, name: String, declares_io_exception: bool },
}

impl Point {
    /// Describes the point without its roles, in the words of a step.
    fn kind(&self) -> String {
        match self {
            Self::Message { is_request: true, api, .. } => format!("requests {api}"),
            Self::Message { api, .. } => format!("responses {api}"),
            Self::FileCall { call, file, .. } => format!("{call} of {file}"),
            Self::Logged { event } => event.to_string(),
            Self::Method { name, .. } => name.clone(),
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind();
        match self {
            Self::Message { from, to, .. } => write!(f, "{kind} from {from} to {to}"),
            Self::FileCall { node, .. } | Self::Method { node, .. } => {
                write!(f, "{kind} on {node}")
            }
            Self::Logged { .. } => f.write_str(&kind),
        }
    }
}

/// The points of some steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trace {
    took_ms: u64,
    points: BTreeSet<Point>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Duty {
    Replica,
    Controller,
    Coordinator(CoordinatorKind),
}

/// The names that are bound to a single node, oldest first.
#[derive(Default)]
struct Roles(Vec<(String, Duty, NodeName)>);

impl Roles {
    /// Applies a completed step, which `found` these nodes.
    fn bind(&mut self, action: &Action, found: &[NodeName]) {
        let (names, duty) = match action {
            Action::Let(names, who) if *who == [Selector::Controller] => {
                (&**names, Duty::Controller)
            }
            Action::Let(names, _) => (&**names, Duty::Replica),
            Action::LetCoordinator(name, kind, _) => {
                (std::slice::from_ref(name), Duty::Coordinator(*kind))
            }
            _ => return,
        };
        self.0.retain(|(name, ..)| !names.contains(name));
        if names.len() == found.len() {
            self.0.extend(names.iter().zip(found).map(|(name, node)| (name.clone(), duty, *node)));
        }
    }

    fn of(&self, node: NodeName, duty: Duty) -> Option<String> {
        let mut own = self.0.iter().filter(|(_, _, it)| *it == node);
        let exact = own.clone().find(|(_, it, _)| *it == duty);
        let any = own.next().filter(|_| !matches!(duty, Duty::Coordinator(_)));
        exact.or(any).map(|(name, ..)| name.clone())
    }

    fn point(&self, traced: &Traced, nodes: &[NodeSpec], topic: &str) -> Option<Point> {
        match traced {
            Traced::Message { api, .. } if LOOKUPS.iter().any(|it| api.starts_with(it)) => None,
            Traced::Message { side, api, client, server, is_for_controller } => {
                let (client_duty, server_duty) = duties(api, *is_for_controller);
                let client = match client {
                    Endpoint::Clients => CLIENTS.to_owned(),
                    Endpoint::Node(node) => self.of(*node, client_duty)?,
                };
                let (server, is_request) =
                    (self.of(*server, server_duty)?, *side == Side::Requests);
                let (from, to) = if is_request { (client, server) } else { (server, client) };
                Some(Point::Message { is_request, api: api.clone(), from, to })
            }
            Traced::FileCall { call, path } => nodes.iter().find_map(|node| {
                let file = pattern(path.strip_prefix(node.data_dir()).ok()?, topic)?;
                Some(Point::FileCall {
                    node: self.of(node.name, Duty::Replica)?,
                    call: *call,
                    file,
                })
            }),
            Traced::Method { node, name, declares_io_exception } => {
                // Classes move between packages, and a step may omit them.
                let class_start = name.rmatch_indices('.').nth(1)?.0 + 1;
                Some(Point::Method {
                    node: self.of(*node, duty_of_package(&name[..class_start]))?,
                    name: name[class_start..].to_owned(),
                    declares_io_exception: *declares_io_exception,
                })
            }
        }
    }
}

/// Returns the duties in which nodes send and serve `api`.
fn duties(api: &str, is_for_controller: bool) -> (Duty, Duty) {
    let transactions = Duty::Coordinator(CoordinatorKind::Transaction);
    match api {
        "BeginQuorumEpoch" | "EndQuorumEpoch" => (Duty::Controller, Duty::Replica),
        _ if is_for_controller => (Duty::Replica, Duty::Controller),
        "WriteTxnMarkers" => (transactions, Duty::Replica),
        "InitProducerId" | "AddPartitionsToTxn" | "AddOffsetsToTxn" | "EndTxn" => {
            (Duty::Replica, transactions)
        }
        "JoinGroup"
        | "SyncGroup"
        | "Heartbeat"
        | "LeaveGroup"
        | "ConsumerGroupHeartbeat"
        | "OffsetCommit"
        | "OffsetFetch"
        | "TxnOffsetCommit" => (Duty::Replica, Duty::Coordinator(CoordinatorKind::Group)),
        _ => (Duty::Replica, Duty::Replica),
    }
}

/// Returns the duty in which a node runs the code of `package`.
fn duty_of_package(package: &str) -> Duty {
    let has = |name| package.split('.').any(|part| part == name);
    match (has("coordinator"), has("transaction")) {
        (true, true) => Duty::Coordinator(CoordinatorKind::Transaction),
        (true, false) => Duty::Coordinator(CoordinatorKind::Group),
        _ if has("controller") => Duty::Controller,
        _ => Duty::Replica,
    }
}

/// Returns the pattern for `path` in a data directory. Of the partitions of other than internal
/// topics, only the first of `topic` has one.
fn pattern(path: &Path, topic: &str) -> Option<String> {
    let partition = format!("{topic}-0");
    let parts = path.iter().map(|part| {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
        let part = part.to_str().filter(|part| part.chars().all(is_plain))?;
        match part.strip_prefix(&partition) {
            Some(rest) => Some(format!("{TOPIC}-0{}", file_kind(rest))),
            None => Some(file_kind(part)).filter(|kind| !kind.starts_with("TOPIC")),
        }
    });
    Some(parts.collect::<Option<Vec<_>>>()?.join("/")).filter(|pattern| !pattern.is_empty())
}

/// Returns the trace of each of `steps`, which ran in one track. `entries` have history times, and
/// are in order.
pub(super) fn of_steps(
    steps: &[Step],
    history: &History,
    entries: &[(u64, Traced)],
    (nodes, topic): (&[NodeSpec], &str),
) -> Vec<Trace> {
    let (mut traces, mut roles, mut start_ns) = (Vec::new(), Roles::default(), 0);
    let done = history.faults().steps.iter().filter(|it| it.value.phase == Some(FaultPhase::Done));
    for (step, done) in steps.iter().zip(done) {
        let period = start_ns..done.time_ns;
        let [first, end] =
            [start_ns, done.time_ns].map(|ns| entries.partition_point(|it| it.0 < ns));
        let observed =
            entries[first..end].iter().filter_map(|(_, it)| roles.point(it, nodes, topic));
        let logged = history.node_logs.iter().filter(|it| period.contains(&it.time_ns));
        let logged = logged.map(|it| it.value.event).filter(|event| event.is_routine());
        let points = observed.chain(logged.map(|event| Point::Logged { event })).collect();
        traces.push(Trace { took_ms: (period.end - period.start) / 1_000_000, points });
        let found: Vec<NodeName> = Deserialize::deserialize(&done.value.found).unwrap_or_default();
        roles.bind(&step.action, &found);
        start_ns = done.time_ns;
    }
    traces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_pattern_matches_the_same_file_of_another_run() {
        let uuid = "0123456789abcdef0123456789abcdef";
        for (path, expected) in [
            ("t7-0/00000000000000000012.log", Some("{t}-0/*.log")),
            (&format!("t7-0.{uuid}-delete"), Some("{t}-0.*-delete")),
            ("__consumer_offsets-3/00.index", Some("__consumer_offsets-*/*.index")),
            ("recovery-point-offset-checkpoint", Some("recovery-point-offset-checkpoint")),
            ("t7-1/00.log", None),
            ("t6-0/00.log", None),
            ("t7-0/00.log (deleted)", None),
            ("", None),
        ] {
            assert_eq!(pattern(Path::new(path), "t7").as_deref(), expected, "{path}");
        }
    }

    #[test]
    fn message_or_method_takes_the_role_whose_duty_it_concerns() {
        let (mut roles, node) = (Roles::default(), NodeName::new(1));
        for step in ["let L = leader of t-0", "let X = txn-coordinator of A"] {
            roles.bind(&step.parse::<Step>().unwrap().action, &[node]);
        }
        let point = |api: &str| {
            let (side, api, client) = (Side::Answers, api.to_owned(), Endpoint::Clients);
            let traced =
                Traced::Message { side, api, client, server: node, is_for_controller: false };
            roles.point(&traced, &[], "t").map(|point| point.to_string())
        };
        assert_eq!(point("Produce").unwrap(), "responses Produce from L to clients");
        assert_eq!(point("EndTxn").unwrap(), "responses EndTxn from X to clients");
        assert_eq!([point("OffsetCommit"), point("Metadata")], [None, None]);
        let point = |name: &str| {
            let traced = Traced::Method { node, name: name.into(), declares_io_exception: false };
            roles.point(&traced, &[], "t").map(|point| point.to_string())
        };
        assert_eq!(point("kafka.log.Log.roll").unwrap(), "Log.roll on L");
        assert_eq!(point("kafka.coordinator.transaction.A.b").unwrap(), "A.b on X");
        assert_eq!(point("kafka.coordinator.group.A.b"), None);
    }
}
