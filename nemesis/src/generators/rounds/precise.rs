//! Adds one fault to a round, at a message or file system call that its trace has shown.
//!
//! | point | actions |
//! |---|---|
//! | message | drop it, or kill its sender while it is held |
//! | message between nodes | also reject it, or deliver it after its retry or one stage later, unless it is an admin request |
//! | file system call | kill the node, power it off, fail the call, or delay it |
//!
//! A class is a point with an action, on any node and in any stage. Lanes deliver their own requests
//! late, which tells their models about it, so the proxy never does.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU64;
use std::time::Duration;

use cluster::relay::{ClientAction, ErrorCode, Message, Side};
use cluster::{CallPattern, FileCall, FileError, NodeName, Side as CallSide};
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha8Rng;

use super::{PowerLoss, Round, RoundConfig, Stage, numbered, selectors};
use crate::faults::at_call::CallAction;
use crate::nodes::selector::Selector;
use crate::program::condition::Condition;
use crate::program::constructors::{
    InterceptArgs, InterceptClientsArgs, NodeFault, at_call, intercept, intercept_clients,
};
use crate::program::fault_step::FaultStep;
use crate::program::step::{Action, Program, Step};

/// Time beyond a stage's traced duration for which a fault waits for its point.
const POINT_MARGIN: Duration = Duration::from_millis(1_500);
/// The most messages that one fault affects, so that several lanes meet it.
const MAX_MESSAGES: u64 = 4;
/// The requests that a node sends on its own behalf. A forwarded admin request could rightly undo a
/// later one.
const OWN_REQUESTS: [&str; 12] = [
    "AddPartitionsToTxn",
    "AllocateProducerIds",
    "AlterPartition",
    "AssignReplicasToDirs",
    "BeginQuorumEpoch",
    "BrokerHeartbeat",
    "BrokerRegistration",
    "EndQuorumEpoch",
    "Fetch",
    "Vote",
    "WriteTxnMarkers",
    "quorum",
];

/// Something that nodes do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Point {
    NodeMessage(Side, String),
    ClientMessage(Side, String),
    FileCall(FileCall, String),
}

/// The occurrences of a point on one node in one stage of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    pub point: Point,
    /// The node that made the call or sent the message, or that received it from a client.
    pub node: NodeName,
    pub stage: usize,
    pub count: u64,
    /// The time from the start of the stage to the last occurrence.
    pub last: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PreciseAction {
    Drop,
    Reject,
    AfterRetry,
    NextStage,
    Kill,
    PowerOff,
    Fail,
    Delay,
}

/// A point and what happens there. Its text identifies it in stores.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FaultClass {
    pub point: Point,
    action: PreciseAction,
}

impl fmt::Display for FaultClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |side: &Side| if *side == Side::Requests { "requests" } else { "responses" };
        match &self.point {
            Point::NodeMessage(side, api) => write!(f, "{} {api}", word(side))?,
            Point::ClientMessage(side, api) => write!(f, "client {} {api}", word(side))?,
            Point::FileCall(call, file) => write!(f, "{call} of {file}")?,
        }
        f.write_str(match self.action {
            PreciseAction::Drop => ": drop",
            PreciseAction::Reject => ": reject",
            PreciseAction::AfterRetry => ": deliver after the retry",
            PreciseAction::NextStage => ": deliver one stage later",
            PreciseAction::Kill => ": kill",
            PreciseAction::PowerOff => ": power off",
            PreciseAction::Fail => ": fail",
            PreciseAction::Delay => ": delay",
        })
    }
}

impl Point {
    /// Returns the classes of this point that the cluster can run.
    pub fn classes(&self, config: &RoundConfig) -> Vec<FaultClass> {
        use PreciseAction as A;
        let mut actions = match self {
            Self::FileCall(..) => vec![A::Kill, A::Fail, A::Delay],
            // A broker that never sees the request cannot be affected by it.
            Self::ClientMessage(Side::Requests, _) => Vec::new(),
            Self::NodeMessage(..) | Self::ClientMessage(..) => vec![A::Drop, A::Kill],
        };
        match self {
            Self::FileCall(..) if config.power_loss == PowerLoss::AnyNodes => {
                actions.push(A::PowerOff);
            }
            Self::NodeMessage(side, api) if OWN_REQUESTS.contains(&api.as_str()) => {
                actions.push(A::NextStage);
                actions.extend((*side == Side::Requests).then_some(A::AfterRetry));
            }
            _ => {}
        }
        actions.extend(self.retriable_error().map(|_| A::Reject));
        actions.into_iter().map(|action| FaultClass { point: self.clone(), action }).collect()
    }

    /// Returns an error that the proxy can respond with, and after which the sender must retry.
    fn retriable_error(&self) -> Option<ErrorCode> {
        let errors = match self {
            // An error tells a lane that its request had no effect, so only nodes get false ones.
            Self::NodeMessage(side, api)
                if *side == Side::Requests || OWN_REQUESTS.contains(&api.as_str()) =>
            {
                api.parse::<Message>().ok()?.plausible_errors(*side)
            }
            _ => return None,
        };
        errors.first().copied()
    }

    /// Returns the position of the point's family, and the inverse of that family's share.
    const fn family(&self) -> (usize, u64) {
        match self {
            Self::NodeMessage(..) => (0, 1),
            Self::FileCall(..) => (1, 1),
            Self::ClientMessage(..) => (2, 3),
        }
    }
}

/// Chooses among distinct `classes`, given the `attempts` at each.
///
/// Each family of points has a fixed share of the attempts, however many points it has. Within a
/// family, no class is repeated while another has had fewer attempts, and the points take turns.
pub fn least_tried(
    mut classes: Vec<FaultClass>,
    attempts: impl Fn(&FaultClass) -> u64,
    rng: &mut ChaCha8Rng,
) -> Option<FaultClass> {
    classes.shuffle(rng);
    let (mut of_family, mut of_point) = ([1_u64; 3], BTreeMap::<&Point, u64>::new());
    for class in &classes {
        of_family[class.point.family().0] += attempts(class);
        *of_point.entry(&class.point).or_default() += attempts(class);
    }
    let turn = |class: &&FaultClass| {
        let (family, spacing) = class.point.family();
        (of_family[family] * spacing, attempts(class), of_point[&class.point])
    };
    classes.iter().min_by_key(turn).cloned()
}

/// The steps that a precise fault adds around a stage.
#[derive(Default)]
struct Addition {
    before: Vec<Step>,
    beside: Vec<Step>,
    after: Vec<Step>,
    after_next: Vec<Step>,
}

impl Round {
    /// Returns the program with a fault of `class` at a random occurrence of `site`, and the ID of
    /// that fault.
    pub fn with_fault_at(
        mut self,
        (site, class): (&Site, &FaultClass),
        config: &RoundConfig,
        rng: &mut ChaCha8Rng,
    ) -> Option<(Program, u64)> {
        let (id, index) = (self.next_id(), site.stage);
        let is_started = self.stages.get(index)?.started.contains(&site.node);
        let mut addition = match &site.point {
            Point::FileCall(call, file) => {
                let call = CallPattern { call: *call, file: file.clone() };
                let action = call_action(class.action, call.call, config, rng);
                at_file_call(site, (call, action), is_started, id, rng)
            }
            _ => at_message(site, class.action, id, rng)?,
        };
        // A closed stage may expect the recovery, which needs every fault healed.
        if !self.stages.get(index + 1).is_some_and(|next| next.is_open) {
            addition.after.append(&mut addition.after_next);
        }
        let after_next = self.stages.len().min(index + 2);
        self.stages.insert(after_next, Stage::of(addition.after_next));
        self.stages.insert(index + 1, Stage::of(addition.after));
        self.stages[index].tracks.insert(0, addition.beside);
        self.stages.insert(index, Stage::of(addition.before));
        Some((self.program(), id))
    }
}

fn call_action(
    action: PreciseAction,
    call: FileCall,
    config: &RoundConfig,
    rng: &mut ChaCha8Rng,
) -> CallAction {
    let side = if rng.random() { CallSide::Before } else { CallSide::After };
    match action {
        PreciseAction::Fail if rng.random() => CallAction::Fail(FileError::Enospc),
        PreciseAction::Fail => CallAction::Fail(FileError::Eio),
        PreciseAction::Delay => CallAction::Delay(config.session),
        // Before a sync, the most data is unsynced.
        PreciseAction::PowerOff if call == FileCall::Sync => CallAction::PowerOff(CallSide::Before),
        PreciseAction::PowerOff => CallAction::PowerOff(CallSide::After),
        _ => CallAction::Kill(side),
    }
}

fn at_file_call(
    site: &Site,
    (call, action): (CallPattern, CallAction),
    is_started: bool,
    id: u64,
    rng: &mut ChaCha8Rng,
) -> Addition {
    let fault = at_call(selectors(&[site.node]), call, action, timeout(site));
    let mut steps = vec![numbered(Action::FaultStep(fault), id), Action::Heal(id).may_fail()];
    if is_started {
        // A fault at a call starts a node that is down, so it must precede the stage's own start.
        return Addition { before: steps, ..Addition::default() };
    }
    if site.count > MAX_MESSAGES {
        let max_ms = u64::try_from(site.last.as_millis() / 2).unwrap_or(0);
        steps.insert(0, Action::Wait(Duration::from_millis(rng.random_range(0..=max_ms))).into());
    }
    Addition { beside: steps, ..Addition::default() }
}

fn at_message(
    site: &Site,
    action: PreciseAction,
    id: u64,
    rng: &mut ChaCha8Rng,
) -> Option<Addition> {
    let is_request = matches!(site.point, Point::NodeMessage(Side::Requests, _));
    let interception = match action {
        PreciseAction::Drop => ClientAction::Drop,
        PreciseAction::Reject => ClientAction::Reject(site.point.retriable_error()?),
        PreciseAction::AfterRetry | PreciseAction::NextStage if is_request => ClientAction::Detach,
        _ => ClientAction::Hold,
    };
    let skip = rng.random_range(0..site.count.div_ceil(2).max(1));
    let rule =
        rule(site, interception, skip, rng.random_range(1..=site.count.clamp(1, MAX_MESSAGES)))?;
    let intercepted = Condition::Intercepted(rule.label().to_owned());
    let (wait, release) = (|limit| Action::Await(intercepted, limit).may_fail(), Action::Heal(id));
    let mut addition =
        Addition { before: vec![numbered(Action::FaultStep(rule), id)], ..Addition::default() };
    match action {
        PreciseAction::Kill => {
            let kill = Action::FaultStep(NodeFault::Kill.on(selectors(&[site.node])));
            let then = |step| Step { follows: true, ..step };
            let (kill, start) = (numbered(kill, id + 1), Action::Heal(id + 1).may_fail());
            addition.beside = vec![wait(timeout(site)), then(kill), then(start)];
            // A held request then comes from the node's previous process.
            addition.after = vec![release.may_fail()];
        }
        PreciseAction::NextStage => {
            addition.after_next = vec![wait(POINT_MARGIN), release.may_fail()];
        }
        PreciseAction::AfterRetry => {
            let delay = Action::Wait(Duration::from_millis(rng.random_range(200..2_000)));
            addition.beside = vec![wait(timeout(site)), delay.into(), release.may_fail()];
        }
        _ => addition.after = vec![wait(POINT_MARGIN), release.may_fail()],
    }
    Some(addition)
}

fn rule(at: &Site, action: ClientAction, skip: u64, limit: u64) -> Option<FaultStep> {
    let node = selectors(&[at.node]);
    let step = match &at.point {
        Point::NodeMessage(side, api) => {
            let (side, message, limit) = (*side, api.parse().ok()?, Some(limit));
            intercept(
                node,
                vec![Selector::All],
                InterceptArgs { action, side, message, skip, limit },
            )
        }
        Point::ClientMessage(side, api) => {
            let (side, api, limit) = (*side, api.parse().ok()?, NonZeroU64::new(limit));
            intercept_clients(node, InterceptClientsArgs { action, side, api, skip, limit })
        }
        Point::FileCall(..) => return None,
    };
    step.validated().ok()
}

/// Returns the time to wait for `site`, in whole seconds.
fn timeout(site: &Site) -> Duration {
    Duration::from_secs((site.last * 3 / 2 + POINT_MARGIN).as_secs() + 1)
}
