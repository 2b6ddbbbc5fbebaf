//! Derives the permissions that the rules of lanes use. `fail-over` also applies to the high watermark
//! of a discovered system.
//!
//! | permission | granted by | scope | until |
//! |---|---|---|---|
//! | `fail-over` | a disruptive fault | all | 10 s after its heal |
//! | `fail-over` of a leader | the same, if the broker has a peer | the brokers that it can affect | the same |
//! | `lose-unreplicated` | a disruptive fault on a service | all | the same |
//! | `lose-response` | any fault | all | its heal |
//! | `repeat-request` | an interception that can match a forwarded request | the requests during it | 10 s after the next recovery |
//! | `change-log-dir` | a fault on disks or log directories | its nodes | 60 s after its heal |
//! | `ignore-config` | an upgrade or a rollback | all | the end of the run |
//!
//! `lanes/judge/excuses.rs` lists the rules that each can explain.

use std::collections::BTreeSet;

use history::NodeName;
use history::fault::{Fault, MessageAction, MessageRule};
use history::lane::AdminRequest;
use history::{Effect, History};

use super::outages::may_stop_nodes;
use super::permission::{Act, Permission, Scope, Size};
use super::{EXIT_GRACE_NS, SETTLE_NS};

/// The effects that can undo a move between log directories.
const DISPLACING: [Effect; 7] = [
    Effect::DiskError,
    Effect::DiskFull,
    Effect::DiskLoss,
    Effect::IoException,
    Effect::LogDirFailure,
    Effect::LogDirMove,
    Effect::UnsyncedDataLoss,
];

/// The APIs of a lane's admin requests, which a broker forwards to the controller.
const ADMIN_APIS: [&str; 9] = [
    "CreateTopics",
    "DeleteTopics",
    "CreatePartitions",
    "IncrementalAlterConfigs",
    "AlterConfigs",
    "AlterPartitionReassignments",
    "ElectLeaders",
    "AlterUserScramCredentials",
    "InitProducerId",
];

pub(crate) const fn admin_api(request: &AdminRequest) -> &'static str {
    let [create, delete, grow, configure, replace, reassign, elect, user, producer] = ADMIN_APIS;
    match request {
        AdminRequest::Create(_) | AdminRequest::Validate(_) => create,
        AdminRequest::Delete { .. } => delete,
        AdminRequest::AddPartitions { .. } => grow,
        AdminRequest::Configure { .. } => configure,
        AdminRequest::ReplaceConfigs(_) => replace,
        AdminRequest::Reassign { .. } => reassign,
        AdminRequest::Elect { .. } => elect,
        AdminRequest::SetUser { .. } => user,
        AdminRequest::NewProducer => producer,
    }
}

/// Returns the forwarded requests that `rule` can make a broker send again. A client's own request
/// that has its response is not in flight.
fn repeated_by(rule: &MessageRule) -> Option<Size> {
    let is_between_nodes =
        [&rule.from, &rule.to].iter().all(|ends| ends.iter().any(|it| it.node().is_some()));
    match rule.api.as_str() {
        _ if !is_between_nodes || rule.action == MessageAction::Observe => None,
        "any" | "Envelope" => Some(Size::Unbounded),
        api => ADMIN_APIS.into_iter().find(|it| *it == api).map(Size::Requests),
    }
}

/// Returns the permissions of a disruptive fault.
fn failovers(history: &History, fault: &Fault) -> Vec<Permission> {
    let until_ns = fault.end().time_ns.saturating_add(SETTLE_NS);
    let permit = |act, scope| Permission::of_fault(act, fault, scope).until(until_ns);
    let nodes: BTreeSet<String> =
        fault.involved_nodes().chain(fault.link_ends()).map(str::to_owned).collect();
    let has_service =
        nodes.iter().any(|it| NodeName::try_from(it.clone()).is_ok_and(NodeName::is_auxiliary));
    let mut permissions = vec![permit(Act::FailOver, Scope::All)];
    permissions.extend(may_stop_nodes(fault).then(|| permit(Act::OmitPartitions, Scope::All)));
    permissions.extend(has_service.then(|| permit(Act::LoseUnreplicated, Scope::All)));
    // Behind proxies, no response shows which broker leads.
    let proxied = history.discovery.as_ref().map_or(0, |it| it.broker_services.len());
    let brokers = if proxied > 0 { proxied } else { history.brokers.node_count() };
    if brokers > 1 {
        // Every leader can depend on a service or a controller, as for a lease.
        let is_local = proxied == 0
            && !nodes.is_empty()
            && nodes.iter().all(|node| history.brokers.id(node).is_some());
        permissions.push(permit(
            Act::ReplaceLeader,
            if is_local { Scope::Nodes(Vec::from_iter(nodes)) } else { Scope::All },
        ));
    }
    permissions
}

pub(super) fn permissions(history: &History, fault: &Fault) -> Vec<Permission> {
    let permit = |act| Permission::of_fault(act, fault, Scope::All);
    let end_ns = fault.end().time_ns;
    let drops_any = fault.targets.rule.as_ref().is_some_and(|it| it.api == "ShareFetch");
    let size = if drops_any { Size::Unbounded } else { Size::OneResponse };
    let mut permissions = vec![Permission { size, ..permit(Act::LoseResponse).until(end_ns) }];
    if fault.is_disruptive() {
        permissions.extend(failovers(history, fault));
    }
    if fault.has_any(&[Effect::InterceptedRequests]) {
        let repeated = fault.targets.rule.as_ref().map_or(Some(Size::Unbounded), repeated_by);
        let permission = permit(Act::RepeatRequest).until(end_ns);
        permissions.extend(repeated.map(|size| Permission { size, ..permission }));
    }
    if fault.has_any(&DISPLACING) && !fault.only_tears_logs() {
        let nodes = fault.nodes();
        let scope = if nodes.is_empty() { Scope::All } else { Scope::Nodes(nodes.to_vec()) };
        let draft = Permission::of_fault(Act::ChangeLogDir, fault, scope);
        permissions.push(draft.until(end_ns.saturating_add(EXIT_GRACE_NS)));
    }
    if fault.has_any(&[Effect::ReleaseChange]) {
        permissions.push(permit(Act::IgnoreConfig).open("the brokers stay on that release"));
    }
    permissions
}
