//! Lists the experiments for the points of a trace.
//!
//! | point | single faults | pairs |
//! |---|---|---|
//! | message | drop, reject, deliver after the retry, kill or power off either end | deliver one phase later; hold it across a restart or a handover; a second crash |
//! | file system call | kill, power off, `EIO` | delay it across a restart or a handover; a second crash |
//! | logged event | kill or power off the node | a second crash |
//! | method | delay its entry, halt at its exit, throw | hold its entry across a restart or a handover |
//!
//! Fault 1 is the rule or delay at the point, fault 2 acts on a node, and fault 3 is the second crash.

use std::collections::BTreeSet;

use cluster::FileCall;
use cluster::relay::{ClientApi, ErrorCode, Message, Side};
use rig::internal::run::trace::{CLIENTS, Point, TOPIC, Trace};

use super::operation::{Injection, Operation, Phase};

/// The roles that every operation binds: the leader of its first partition, and the controller.
const LEADER: &str = "L";
const CONTROLLER: &str = "C";
/// Time beyond twice a phase's traced duration for which an experiment waits for its point.
const POINT_MARGIN_MS: u64 = 1_500;
/// The delay of a file system call or a thread. It outlasts a broker's session.
const CALL_DELAY: &str = "3s";
/// The longest that fault 1 waits for a restarted broker. A held thread of the controller can block
/// the broker's registration, and must resume before the operation's admin requests time out.
const RESTART_TIMEOUT: &str = "15s";
/// The requests that carry no admin change. Any other one, delivered after the next admin request,
/// could rightly undo it, or write to a recreated topic.
const REPLICATION_APIS: [&str; 5] =
    ["Fetch", "AlterPartition", "BrokerHeartbeat", "BrokerRegistration", "quorum"];

/// One action at one point of an operation.
#[derive(Clone, Debug)]
pub(super) struct Experiment {
    pub(super) id: String,
    /// Index of the operation.
    pub(super) operation: usize,
    pub(super) phase: usize,
    pub(super) point: Point,
    /// The point without its roles.
    pub(super) kind: String,
    pub(super) action: Action,
    pub(super) injection: Injection,
}

/// What an experiment does at its point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    Kill,
    PowerOff,
    Fail,
    Drop,
    Reject,
    Delay,
    AfterRetry,
    AfterNextPhase,
    AcrossRestart,
    AcrossHandover,
    SecondCrash,
}

impl Action {
    const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::PowerOff => "power off",
            Self::Fail => "fail",
            Self::Drop => "drop",
            Self::Reject => "reject",
            Self::Delay => "delay",
            Self::AfterRetry => "deliver after the retry",
            Self::AfterNextPhase => "deliver after the next phase",
            Self::AcrossRestart => "hold across a restart of",
            Self::AcrossHandover => "hold across a shutdown of",
            Self::SecondCrash => "kill the leader during the recovery of",
        }
    }
}

/// An action, the role or variant that distinguishes it, and its steps.
type Choice = (Action, String, Injection);

/// Returns the experiments of operation number `index`, given the trace of each phase.
pub(super) fn enumerate(index: usize, operation: &Operation, traces: &[Trace]) -> Vec<Experiment> {
    let mut experiments = Vec::new();
    let mut methods = BTreeSet::new();
    for (number, (phase, trace)) in operation.phases.iter().zip(traces).enumerate() {
        let limit =
            format!("{}ms", trace.took_ms.saturating_mul(2).saturating_add(POINT_MARGIN_MS));
        let site = Site { operation, phase, limit };
        // Methods far outnumber the other points, so only their first phase counts.
        let points = trace.points.iter();
        for point in points.filter(|it| !matches!(it, Point::Method { .. }) || methods.insert(*it))
        {
            for (action, object, injection) in site.choices(point) {
                let (operation, phase, verb) = (&operation.name, &phase.name, action.name());
                experiments.push(Experiment {
                    id: format!("{operation}/{phase}: {point}: {verb} {object}").trim_end().into(),
                    operation: index,
                    phase: number,
                    point: point.clone(),
                    kind: point.kind(),
                    action,
                    injection,
                });
            }
        }
    }
    experiments
}

/// The phase in which points occur.
struct Site<'a> {
    operation: &'a Operation,
    phase: &'a Phase,
    /// The time to wait for a point.
    limit: String,
}

impl Site<'_> {
    fn choices(&self, point: &Point) -> Vec<Choice> {
        let limit = &self.limit;
        match point {
            Point::Message { is_request, api, from, to } => {
                let mut choices = self.without_node_fault(point, *is_request, api, [from, to]);
                choices.extend(self.while_held(point, *is_request, [from, to]));
                choices
            }
            Point::FileCall { node, call, .. } => self.at_call(&point.kind(), node, *call),
            Point::Method { node, name, declares_io_exception } => {
                self.at_method(name, node, *declares_io_exception)
            }
            Point::Logged { event } => {
                let on = |verb| vec![format!("on {event} within {limit}: try {verb} Logger as 2")];
                let choices = crashes("Logger", on("kill"), on("power-off")).into_iter();
                choices.map(|(action, steps)| (action, String::new(), beside(steps))).collect()
            }
        }
    }

    /// Returns the actions that affect only the message.
    fn without_node_fault(
        &self,
        message: &Point,
        is_request: bool,
        api: &str,
        ends: [&String; 2],
    ) -> Vec<Choice> {
        let rule = |action, verb: &str, suffix: &str| {
            let before = vec![format!("try {verb} {message}{suffix} first 1 as 1")];
            let mut injection = Injection { before, ..Injection::default() };
            let wait =
                format!("try await {message}{suffix} intercepted within {POINT_MARGIN_MS}ms");
            injection.after.push(wait);
            let Injection { after, after_next, .. } = &mut injection;
            let release = if action == Action::AfterNextPhase { after_next } else { after };
            release.push("try heal 1".to_owned());
            (action, String::new(), injection)
        };
        let mut choices = vec![rule(Action::Drop, "drop", "")];
        let side = if is_request { Side::Requests } else { Side::Answers };
        let error = retriable_error(api, side, ends.iter().any(|end| *end == CLIENTS));
        choices
            .extend(error.map(|error| rule(Action::Reject, "reject", &format!(" with {error}"))));
        if is_request {
            choices.push(rule(Action::AfterRetry, "detach", ""));
            if REPLICATION_APIS.contains(&api) || !self.operation.has_admin_requests() {
                choices.push(rule(Action::AfterNextPhase, "detach", ""));
            }
        }
        choices
    }

    /// Returns the actions on a node while the message is held.
    fn while_held(&self, message: &Point, is_request: bool, ends: [&String; 2]) -> Vec<Choice> {
        let holding = |steps: Vec<String>| {
            let wait = format!("try await {message} intercepted within {}", self.limit);
            let before = vec![format!("try hold {message} first 1 as 1")];
            Injection { before, ..beside([vec![wait], steps].concat()) }
        };
        let mut choices = Vec::new();
        for node in ends.into_iter().filter(|end| *end != CLIENTS) {
            let at = |verb| vec![format!("then try {verb} {node} as 2"), "try heal 1".to_owned()];
            let crashes = crashes(node, at("kill"), at("power-off")).into_iter();
            choices.extend(crashes.map(|(action, steps)| (action, node.clone(), holding(steps))));
        }
        // The end of its recipient would discard the message.
        let [from, to] = ends;
        let sender = Some(from.as_str()).filter(|_| is_request && from != CLIENTS);
        let pairs = self.disturbances(to, sender).into_iter();
        choices.extend(pairs.map(|(action, node, steps)| (action, node, holding(steps))));
        choices
    }

    fn at_call(&self, call: &str, node: &str, kind: FileCall) -> Vec<Choice> {
        let limit = &self.limit;
        // A fault at a call starts a node that is down, so it must precede the phase's own start.
        let place = |steps| {
            if self.phase.starts(node) {
                Injection { before: steps, ..Injection::default() }
            } else {
                beside(steps)
            }
        };
        let at = |verb, side| vec![format!("try {verb} {node} {side} {call} waiting {limit} as 2")];
        // Before a sync, the most data is unsynced. Other calls change nothing until they are made.
        let side = if kind == FileCall::Sync { "before" } else { "after" };
        let mut singles = crashes(node, at("crash", "after"), at("power-off", side));
        let fail = format!("try fail {node} {call} with EIO waiting {limit} as 2");
        singles.push((Action::Fail, vec![fail, "try heal 2".to_owned()]));
        let singles = singles.into_iter().map(|(action, steps)| (action, String::new(), steps));
        let delay = format!("try begin-delay {node} {call} by {CALL_DELAY} waiting {limit} as 1");
        let pairs = self.disturbances(node, None).into_iter();
        let pairs = pairs
            .map(|(action, node, steps)| (action, node, [vec![delay.clone()], steps].concat()));
        singles.chain(pairs).map(|(action, object, steps)| (action, object, place(steps))).collect()
    }

    fn at_method(&self, method: &str, node: &str, may_throw: bool) -> Vec<Choice> {
        let at = |verb: &str, edge: &str, selection: &str, steps: Vec<String>| {
            let point = format!("{node} at {edge} of {method}");
            let wait = format!("try await {point} intercepted within {}", self.limit);
            let before = vec![format!("try {verb} {point} {selection}")];
            Injection { before, ..beside([vec![wait], steps].concat()) }
        };
        let holding = |steps| at("hold-thread", "entry", "first 1 as 1", steps);
        let ending = |verb, edge| at(verb, edge, "as 2", vec!["try heal 2".to_owned()]);
        let delay = vec![format!("then sleep {CALL_DELAY}"), "try heal 1".to_owned()];
        let mut choices = vec![
            (Action::Delay, String::new(), holding(delay)),
            (Action::Kill, String::new(), ending("halt", "exit")),
        ];
        choices.extend(may_throw.then(|| (Action::Fail, String::new(), ending("throw", "entry"))));
        // A node that shuts down hands over its duties while the thread is still held.
        let pairs = self.disturbances("", None).into_iter();
        let pairs = pairs.filter(|(action, it, _)| it != node || *action == Action::AcrossHandover);
        choices.extend(pairs.map(|(action, node, steps)| (action, node, holding(steps))));
        choices
    }

    /// Returns the steps that change a leader or coordinator, or restart a node, and then heal
    /// fault 1. They affect each role with a duty, and `also`, but not `spared`.
    fn disturbances(&self, spared: &str, also: Option<&str>) -> Vec<(Action, String, Vec<String>)> {
        let leaders = || std::iter::once(LEADER).chain(self.operation.coordinators());
        let mut restarted: Vec<&str> = leaders().chain([CONTROLLER]).chain(also).collect();
        restarted.sort_unstable();
        restarted.dedup();
        let restarts = restarted.into_iter().map(|node| {
            let mut steps = vec![format!("then try kill {node} as 2"), "then try heal 2".into()];
            let registers = node != CONTROLLER;
            let responds = format!("then try await {node} responds within {RESTART_TIMEOUT}");
            steps.extend(registers.then_some(responds));
            steps.push(format!("then try boot {node}"));
            steps.extend(registers.then(|| format!("then try await {node} is alive within 10s")));
            steps.push("try heal 1".to_owned());
            (Action::AcrossRestart, node.to_owned(), steps)
        });
        let handovers = leaders().map(|node| {
            let stop = format!("then try begin-stop {node} as 2");
            let wait = format!("then try await {node} is fenced within 10s");
            let steps = vec![stop, wait, "try heal 1".into(), "try heal 2".into()];
            (Action::AcrossHandover, node.to_owned(), steps)
        });
        restarts.chain(handovers).filter(|(_, node, _)| node != spared).collect()
    }
}

fn beside(steps: Vec<String>) -> Injection {
    Injection { beside: steps, ..Injection::default() }
}

/// Completes the steps that `kill` and `power_off` the `node` with its restart.
fn crashes(node: &str, kill: Vec<String>, power_off: Vec<String>) -> Vec<(Action, Vec<String>)> {
    let restart = || vec!["try heal 2".to_owned()];
    let second = vec![
        format!("then try boot {node}"),
        format!("then try kill leader of {TOPIC}-0 as 3"),
        "then try heal 3".to_owned(),
    ];
    vec![
        (Action::SecondCrash, [kill.clone(), restart(), second].concat()),
        (Action::Kill, [kill, restart()].concat()),
        (Action::PowerOff, [power_off, restart()].concat()),
    ]
}

/// Returns an error with which the proxy can reject `api`, and after which the sender must retry.
fn retriable_error(api: &str, side: Side, is_for_clients: bool) -> Option<ErrorCode> {
    let errors = if is_for_clients {
        ClientApi::rejectable().find(|it| it.to_string() == api)?.transient_errors(side)
    } else {
        api.parse::<Message>().ok()?.plausible_errors(side)
    };
    errors.first().copied()
}
