//! Constructors of fault steps, for code that generates programs.
//!
//! A constructor stores its typed arguments, and spells them for histories and scenario files.
//! Parsing that text gives the same arguments. Pass a step whose values come from a file through
//! [`FaultStep::validated`].

use std::fmt::Display;
use std::time::Duration;

use cluster::relay::{ClientAction, Side};
use cluster::{CallPattern, Corruption, DiskFault, Release};
use history::Key;

use super::fault_step::{FaultStep, spaced};
use crate::fault::args::{SharedArgs, shared};
use crate::faults::FaultKind;
use crate::faults::at_call::{AtCallArgs, CallAction};
use crate::faults::bad_disk::DiskArgs;
use crate::faults::clock::ClockArgs;
use crate::faults::controllers::VoterArgs;
use crate::faults::corrupt::CorruptArgs;
use crate::faults::decommission::Decommission;
pub use crate::faults::impair::ImpairArgs;
pub use crate::faults::intercept::InterceptArgs;
pub use crate::faults::intercept_clients::InterceptClientsArgs;
use crate::faults::kill::KillArgs;
use crate::faults::lose_tail::LoseTailArgs;
use crate::faults::move_log_dir;
pub use crate::faults::partition::PartitionArgs;
use crate::faults::pause::PauseArgs;
use crate::faults::power_off::PowerOffArgs;
use crate::faults::reformat_controller::ReformatArgs;
use crate::faults::remote_store::RemoteStoreArgs;
use crate::faults::replace_disk::ReplaceDiskArgs;
use crate::faults::restart::RestartArgs;
use crate::faults::slow::SlowArgs;
use crate::faults::stop::StopArgs;
use crate::faults::upgrade::Finalize;
use crate::nodes::selector::{Selector, list};

/// A fault whose step names only its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeFault {
    Kill,
    Stop,
    BeginStop,
    Pause,
    PowerOff,
    LoseTail,
    Restart,
    ReplaceDisk,
    FillDisk,
    FailDisk,
    SlowDisk,
    BeginUpgrade,
    BeginDowngrade,
    RemoveController,
    ReplaceController,
    ReformatController,
    Decommission,
    BeginMoveLogDir,
}

impl NodeFault {
    pub(crate) fn kind(self) -> FaultKind {
        self.parts().0
    }

    /// Returns the step that injects the fault on `nodes`.
    pub fn on(self, nodes: Vec<Selector>) -> FaultStep {
        let (kind, verb, args) = self.parts();
        step(kind, args, &format!("{verb} {}", list(&nodes)), vec![nodes])
    }

    fn parts(self) -> (FaultKind, &'static str, SharedArgs) {
        use FaultKind as K;
        let restart = |waits, release| shared(RestartArgs { waits, release });
        let disk = |fault| shared(DiskArgs(fault));
        match self {
            Self::Kill => (K::KILL, "kill", shared(KillArgs)),
            Self::Stop => (K::STOP, "stop", shared(StopArgs { waits: true })),
            Self::BeginStop => (K::STOP, "begin-stop", shared(StopArgs { waits: false })),
            Self::Pause => (K::PAUSE, "pause", shared(PauseArgs)),
            Self::PowerOff => (K::POWER_OFF, "power-off", shared(PowerOffArgs::Now)),
            Self::LoseTail => (K::LOSE_TAIL, "lose-tail", shared(LoseTailArgs)),
            Self::Restart => (K::RESTART, "restart", restart(true, None)),
            Self::ReplaceDisk => {
                (K::REPLACE_DISK, "replace-disk", shared(ReplaceDiskArgs { drains: false }))
            }
            Self::FillDisk => (K::DISK_FULL, "fill-disk", disk(DiskFault::Full(0))),
            Self::FailDisk => (K::DISK_ERROR, "fail-disk", disk(DiskFault::Failing)),
            Self::SlowDisk => (K::SLOW_DISK, "slow-disk", disk(DiskFault::Slow)),
            Self::BeginUpgrade => {
                (K::UPGRADE, "begin-upgrade", restart(false, Some(Release::Target)))
            }
            Self::BeginDowngrade => {
                (K::UPGRADE, "begin-downgrade", restart(false, Some(Release::Initial)))
            }
            Self::RemoveController => {
                (K::REMOVE_CONTROLLER, "remove-controller", shared(VoterArgs::Remove))
            }
            Self::ReplaceController => {
                (K::REPLACE_CONTROLLER, "replace-controller", shared(VoterArgs::Replace))
            }
            Self::ReformatController => {
                (K::REFORMAT_CONTROLLER, "reformat-controller", shared(ReformatArgs))
            }
            Self::Decommission => {
                (K::DECOMMISSION, "decommission", shared(Decommission::default()))
            }
            Self::BeginMoveLogDir => {
                (K::MOVE_LOG_DIR, "begin-move-log-dir", move_log_dir::args(None, false))
            }
        }
    }
}

pub(crate) fn finalize_upgrade() -> FaultStep {
    step(FaultKind::FINALIZE_UPGRADE, shared(Finalize), "finalize-upgrade", Vec::new())
}

/// Returns the step that delays the remote store's calls, or fails them if there is no `delay`.
pub(crate) fn remote_store(nodes: Vec<Selector>, delay: Option<Duration>) -> FaultStep {
    let text = match delay {
        Some(delay) => format!("delay-remote-store {} by {}ms", list(&nodes), delay.as_millis()),
        None => format!("fail-remote-store {}", list(&nodes)),
    };
    step(FaultKind::REMOTE_STORE, shared(RemoteStoreArgs { delay }), &text, vec![nodes])
}

/// Returns the step that removes the directory of a partition from stopped `nodes`.
pub(crate) fn remove_directory(nodes: Vec<Selector>, key: Key) -> FaultStep {
    corrupt(nodes, key, Corruption::MissingDirectory, "remove-directory")
}

/// Returns the step that removes the segment at `position` of a partition's log from stopped `nodes`.
pub(crate) fn remove_segment(nodes: Vec<Selector>, key: Key, position: usize) -> FaultStep {
    corrupt(nodes, key, Corruption::MissingSegment(position), &format!("remove-segment {position}"))
}

/// Returns the step that cuts `bytes` off the end of a partition's log on stopped `nodes`.
pub(crate) fn cut_tail(nodes: Vec<Selector>, key: Key, bytes: u64) -> FaultStep {
    let corruption = Corruption::CutTail(bytes);
    corrupt(nodes, key, corruption, &format!("truncate {bytes}"))
}

fn corrupt(nodes: Vec<Selector>, key: Key, corruption: Corruption, words: &str) -> FaultStep {
    let text = format!("corrupt {key} on {} by {words}", list(&nodes));
    step(FaultKind::CORRUPT, shared(CorruptArgs { key, corruption }), &text, vec![nodes])
}

pub fn throttle(nodes: Vec<Selector>, kbit_per_s: u32) -> FaultStep {
    let text = format!("throttle {} to {kbit_per_s}kbit", list(&nodes));
    step(FaultKind::SLOW, shared(SlowArgs { kbit_per_s }), &text, vec![nodes])
}

pub fn set_clock(nodes: Vec<Selector>, offset_ms: i64) -> FaultStep {
    let text = format!("set-clock {} by {offset_ms:+}ms", list(&nodes));
    step(FaultKind::CLOCK, shared(ClockArgs { offset_ms }), &text, vec![nodes])
}

pub fn partition(from: Vec<Selector>, to: Vec<Selector>, args: PartitionArgs) -> FaultStep {
    let verb = if args.is_one_way { "partition-one-way" } else { "partition" };
    let text = format!("{verb} {} from {} {}", list(&from), list(&to), clause("on", args.listener));
    step(FaultKind::PARTITION, shared(args), &text, vec![from, to])
}

pub fn impair(from: Vec<Selector>, to: Vec<Selector>, args: ImpairArgs) -> FaultStep {
    let verb = if args.is_one_way { "impair-one-way" } else { "impair" };
    let text = format!("{verb} {} from {} by {}", list(&from), list(&to), args.impairment);
    step(FaultKind::IMPAIR, shared(args), &text, vec![from, to])
}

/// Returns the step that intercepts messages between nodes.
pub fn intercept(from: Vec<Selector>, to: Vec<Selector>, args: InterceptArgs) -> FaultStep {
    let InterceptArgs { action, side, message, skip, limit } = args;
    let ((verb, how), after) = (action_words(action), after(skip));
    let (side, clauses) = match (action, side) {
        (ClientAction::Reject(_), Side::Requests) => (String::new(), [after, how]),
        (ClientAction::Reject(_), _) => (side.to_string(), [after, how]),
        _ => (side.to_string(), [how, after]),
    };
    let (clauses, first) = (clauses.join(" "), clause("first", limit));
    let text =
        format!("{verb} {side} {message} from {} to {} {clauses} {first}", list(&from), list(&to));
    step(FaultKind::INTERCEPT, shared(args), &text, vec![from, to])
}

/// Returns the step that intercepts messages between the clients and `brokers`.
pub fn intercept_clients(brokers: Vec<Selector>, args: InterceptClientsArgs) -> FaultStep {
    intercept_some_clients(vec![Selector::Clients], brokers, args)
}

/// Like [`intercept_clients`]. `clients` may also be instances of an application.
pub(crate) fn intercept_some_clients(
    clients: Vec<Selector>,
    brokers: Vec<Selector>,
    args: InterceptClientsArgs,
) -> FaultStep {
    let InterceptClientsArgs { action, side, api, skip, limit } = args;
    let (from, to) = if side == Side::Requests { (clients, brokers) } else { (brokers, clients) };
    let ((verb, how), side) = (action_words(action), side.to_string());
    let clauses = [how, after(skip), clause("first", limit)].join(" ");
    let text = format!("{verb} {side} {api} from {} to {} {clauses}", list(&from), list(&to));
    step(FaultKind::INTERCEPT_CLIENTS, shared(args), &text, vec![from, to])
}

/// Returns the step that applies `action` to the next matching call of `nodes` within `timeout`.
pub(crate) fn at_call(
    nodes: Vec<Selector>,
    call: CallPattern,
    action: CallAction,
    timeout: Duration,
) -> FaultStep {
    use FaultKind as K;
    let by = |time: Duration| format!("{call} by {}ms", time.as_millis());
    let (kind, verb, point) = match action {
        CallAction::Kill(side) => (K::CRASH_AT, "crash", format!("{side} {call}")),
        CallAction::PowerOff(side) => (K::POWER_OFF, "power-off", format!("{side} {call}")),
        CallAction::Fail(error) => (K::IO_ERROR_AT, "fail", format!("{call} with {error}")),
        CallAction::Delay(time) => (K::IO_ERROR_AT, "delay", by(time)),
        CallAction::BeginDelay(time) => (K::IO_ERROR_AT, "begin-delay", by(time)),
    };
    let args = match action {
        CallAction::PowerOff(side) => shared(PowerOffArgs::At((side, call), timeout)),
        _ => shared(AtCallArgs::Named { call, action, timeout }),
    };
    let text = format!("{verb} {} {point} waiting {}ms", list(&nodes), timeout.as_millis());
    step(kind, args, &text, vec![nodes])
}

fn step(kind: FaultKind, args: SharedArgs, text: &str, who: Vec<Vec<Selector>>) -> FaultStep {
    FaultStep::new(kind, args, who, &spaced(text).split_whitespace().collect::<Vec<_>>())
}

/// Returns the verb of `action`, and the clause with its argument.
fn action_words(action: ClientAction) -> (&'static str, String) {
    match action {
        ClientAction::Hold => ("hold", String::new()),
        ClientAction::Detach => ("detach", String::new()),
        ClientAction::Drop => ("drop", String::new()),
        ClientAction::Delay(time) => ("delay", format!("by {}ms", time.as_millis())),
        ClientAction::Reject(error) => ("reject", format!("with {error}")),
        ClientAction::Observe => ("observe", String::new()),
    }
}

fn after(skip: u64) -> String {
    clause("after", (skip > 0).then_some(skip))
}

/// Formats an optional clause.
fn clause(keyword: &str, value: Option<impl Display>) -> String {
    value.map_or_default(|value| format!("{keyword} {value}"))
}

#[cfg(test)]
mod tests {
    use cluster::network::Plane;
    use cluster::relay::{ClientApi, ErrorCode, Message};

    use super::*;

    fn nodes() -> Vec<Selector> {
        vec![Selector::Named("L".into()), Selector::Followers("t-0".into())]
    }

    /// Compares `Debug` output, because steps are equal if their text is.
    fn assert_parses_back(step: &FaultStep) {
        let parsed = FaultStep::try_from(step.to_string());
        assert_eq!(format!("{parsed:?}"), format!("{:?}", step.clone().validated()), "{step}");
    }

    #[test]
    fn text_of_a_node_or_link_fault_parses_to_the_same_arguments() {
        use NodeFault as F;
        let faults = [
            F::Kill,
            F::Stop,
            F::BeginStop,
            F::Pause,
            F::PowerOff,
            F::LoseTail,
            F::Restart,
            F::ReplaceDisk,
            F::FillDisk,
            F::FailDisk,
            F::SlowDisk,
            F::BeginUpgrade,
            F::BeginDowngrade,
            F::RemoveController,
            F::ReplaceController,
            F::Decommission,
            F::BeginMoveLogDir,
        ];
        let mut steps = Vec::from(faults.map(|fault| fault.on(nodes())));
        steps.extend([finalize_upgrade(), throttle(nodes(), 30)]);
        steps.extend([None, Some(Duration::from_secs(1))].map(|it| remote_store(nodes(), it)));
        steps.extend([-1_500, 20].map(|offset_ms| set_clock(nodes(), offset_ms)));
        for (is_one_way, listener) in [(false, Some(Plane::Brokers)), (true, None)] {
            let (all, impairment) = (vec![Selector::All], "delay=5ms loss=1%".parse().unwrap());
            steps.push(partition(nodes(), all.clone(), PartitionArgs { is_one_way, listener }));
            steps.push(impair(nodes(), all, ImpairArgs { is_one_way, impairment }));
        }
        for step in steps {
            assert_parses_back(&step.validated().unwrap());
        }
    }

    #[test]
    fn text_of_an_interception_parses_to_the_same_arguments() {
        use ClientAction as A;
        let (delay, reject) =
            (A::Delay(Duration::from_secs(2)), A::Reject(ErrorCode::INELIGIBLE_REPLICA));
        for action in [A::Hold, A::Detach, A::Drop, A::Observe, delay, reject] {
            for side in [Side::Requests, Side::Answers] {
                for (skip, limit) in [(0, None), (2, Some(3))] {
                    let args = InterceptArgs { action, side, message: Message::FETCH, skip, limit };
                    assert_parses_back(&intercept(nodes(), vec![Selector::All], args));
                    let (api, limit) = (ClientApi::FETCH, limit.and_then(|it| it.try_into().ok()));
                    let args = InterceptClientsArgs { action, side, api, skip, limit };
                    assert_parses_back(&intercept_clients(nodes(), args));
                }
            }
        }
    }

    #[test]
    fn validation_rejects_what_the_parser_rejects() {
        let on_listener = PartitionArgs { is_one_way: false, listener: Some(Plane::Brokers) };
        for step in [
            throttle(nodes(), 0),
            NodeFault::Kill.on(Vec::new()),
            NodeFault::Kill.on(vec![Selector::Clients]),
            NodeFault::PowerOff.on(vec![Selector::Node(cluster::NodeName::instance(1))]),
            partition(nodes(), vec![Selector::Clients], on_listener),
        ] {
            assert_parses_back(&step);
            assert!(step.validated().is_err());
        }
    }
}
