//! Building blocks of episodes: sets of nodes, and the faults that an episode may choose.

use std::time::Duration;

use cluster::network::{Impairment, Plane};
use cluster::relay::{ClientAction, ErrorCode, Message, Side};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use crate::faults::FaultKind;
use crate::nodes::partition::PartitionKind::{
    self, BrokerOnly, ClientsFromLeader, ControllerOnly, IsolateOne, LeaderFromControllers,
    LeaderFromFollowers, OneWay,
};
use crate::nodes::selector::Selector::{self, Clients, Controllers};
use crate::program::constructors::NodeFault::{self, Kill, Pause, PowerOff, Stop};
use crate::program::constructors::{self, ImpairArgs, InterceptArgs, PartitionArgs};
use crate::program::fault_step::FaultStep;
use crate::program::step::Action;

/// The shapes of the network partitions of episodes.
pub const EPISODE_SHAPES: [PartitionKind; 7] = [
    IsolateOne,
    OneWay,
    LeaderFromFollowers,
    LeaderFromControllers,
    ClientsFromLeader,
    BrokerOnly,
    ControllerOnly,
];

/// A bound name, a selector, or a list or pair of those.
pub(super) trait Nodes {
    fn selectors(&self) -> Vec<Selector>;
}

impl Nodes for str {
    fn selectors(&self) -> Vec<Selector> {
        vec![Selector::Named(self.to_owned())]
    }
}

impl Nodes for Selector {
    fn selectors(&self) -> Vec<Selector> {
        vec![self.clone()]
    }
}

impl<T: Nodes + ?Sized> Nodes for &T {
    fn selectors(&self) -> Vec<Selector> {
        (**self).selectors()
    }
}

impl<T: Nodes> Nodes for Vec<T> {
    fn selectors(&self) -> Vec<Selector> {
        self.iter().flat_map(T::selectors).collect()
    }
}

impl<A: Nodes, B: Nodes> Nodes for (A, B) {
    fn selectors(&self) -> Vec<Selector> {
        [self.0.selectors(), self.1.selectors()].concat()
    }
}

/// The pending heal of a fault.
#[derive(Clone, Debug)]
pub(super) struct Heal {
    pub(super) action: Action,
    /// The followers that the fault takes out. Empty if it has any other effect.
    pub(super) away: Vec<&'static str>,
}

/// A fault that an episode may choose.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) step: FaultStep,
    /// The shape of a network partition.
    pub(super) shape: Option<PartitionKind>,
    pub(super) away: Vec<&'static str>,
}

impl Candidate {
    const fn new(step: FaultStep) -> Self {
        Self { step, shape: None, away: Vec::new() }
    }

    pub(super) fn is(&self, fault: FaultKind) -> bool {
        self.step.kind() == fault
    }

    /// Declares that the fault only takes out the followers `away`.
    pub(super) fn taking_out(self, away: &[&'static str]) -> Self {
        Self { away: away.to_vec(), ..self }
    }

    pub(super) fn action(&self) -> Action {
        Action::FaultStep(self.step.clone())
    }

    pub(super) fn heal(&self) -> Heal {
        let action = self.step.heal().map_or(Action::HealAll, Action::HealStep);
        Heal { action, away: self.away.clone() }
    }
}

pub(super) fn on(fault: NodeFault, nodes: impl Nodes) -> Candidate {
    Candidate::new(fault.on(nodes.selectors()))
}

/// Returns the faults that take down `nodes`.
pub(super) fn down(nodes: impl Nodes, away: &[&'static str]) -> [Candidate; 4] {
    [Kill, Pause, Stop, PowerOff].map(|fault| on(fault, &nodes).taking_out(away))
}

/// Returns the faults that take down `nodes` without a controlled shutdown.
pub(super) fn down_at_once(nodes: impl Nodes) -> [Candidate; 3] {
    [Kill, Pause, PowerOff].map(|fault| on(fault, &nodes))
}

/// Returns a network partition. Its shape decides the direction and the listener.
pub(super) fn block(shape: PartitionKind, from: impl Nodes, to: impl Nodes) -> Candidate {
    let listener = match shape {
        BrokerOnly => Some(Plane::Brokers),
        ControllerOnly | LeaderFromControllers => Some(Plane::Controllers),
        _ => None,
    };
    let args = PartitionArgs { is_one_way: shape == OneWay, listener };
    let step = constructors::partition(from.selectors(), to.selectors(), args);
    Candidate { shape: Some(shape), ..Candidate::new(step) }
}

pub(super) fn throttle(nodes: impl Nodes, kbit_per_s: u32) -> Candidate {
    Candidate::new(constructors::throttle(nodes.selectors(), kbit_per_s))
}

pub(super) fn delay(from: impl Nodes, to: impl Nodes, delay_ms: u64) -> Candidate {
    let delay_ms = u32::try_from(delay_ms).unwrap_or(u32::MAX);
    let impairment = Impairment { delay_ms, ..Impairment::default() };
    let args = ImpairArgs { is_one_way: false, impairment };
    Candidate::new(constructors::impair(from.selectors(), to.selectors(), args))
}

/// The requests or responses of one API between some nodes.
pub(super) struct Messages {
    side: Side,
    api: Message,
    from: Vec<Selector>,
    to: Vec<Selector>,
}

pub(super) fn requests(api: Message, from: impl Nodes, to: impl Nodes) -> Messages {
    Messages { side: Side::Requests, api, from: from.selectors(), to: to.selectors() }
}

pub(super) fn responses(api: Message, from: impl Nodes, to: impl Nodes) -> Messages {
    Messages { side: Side::Answers, ..requests(api, from, to) }
}

impl Messages {
    fn intercept(self, action: ClientAction, skip: u64) -> Candidate {
        let args = InterceptArgs { action, side: self.side, message: self.api, skip, limit: None };
        Candidate::new(constructors::intercept(self.from, self.to, args))
    }

    pub(super) fn hold(self) -> Candidate {
        self.intercept(ClientAction::Hold, 0)
    }

    /// Holds all messages except the first.
    pub(super) fn hold_after_one(self) -> Candidate {
        self.hold_after(1)
    }

    pub(super) fn hold_after(self, count: u64) -> Candidate {
        self.intercept(ClientAction::Hold, count)
    }

    pub(super) fn delay(self, time: Duration) -> Candidate {
        self.intercept(ClientAction::Delay(time), 0)
    }

    pub(super) fn drop(self) -> Candidate {
        self.drop_after(0)
    }

    pub(super) fn drop_after(self, count: u64) -> Candidate {
        self.intercept(ClientAction::Drop, count)
    }

    pub(super) fn reject(self, error: ErrorCode) -> Candidate {
        self.intercept(ClientAction::Reject(error), 0)
    }
}

/// Returns the leader's requests to change an ISR.
pub(super) fn isr_requests() -> Messages {
    requests(Message::ALTER_PARTITION, "L", Controllers)
}

pub(super) fn isr_responses() -> Messages {
    responses(Message::ALTER_PARTITION, Controllers, "L")
}

/// Returns candidates for an episode's final fault, which hits the leader, a follower or the
/// leader's links. The flag is true if a leader change is expected.
pub(super) fn final_faults(
    followers: &[&'static str],
    rng: &mut ChaCha8Rng,
) -> (Vec<Candidate>, bool) {
    let [first, rest @ ..] = followers else {
        return (down("L", &[]).into(), false);
    };
    let followers = &followers.to_vec();
    match rng.random_range(0..8) {
        0 | 1 => (down("L", &[]).into(), true),
        2..=4 => (down(("L", Vec::from_iter(rest.first())), &[]).into(), true),
        5 => (down(first, &[first]).into(), false),
        // All replicas, including any that are also controllers.
        6 => (down(("L", followers), &[]).into(), false),
        _ => (
            vec![
                block(ClientsFromLeader, "L", Clients),
                block(LeaderFromControllers, "L", Controllers),
                block(LeaderFromFollowers, "L", first),
                block(LeaderFromFollowers, "L", followers),
                block(IsolateOne, "L", (followers, Controllers)),
                responses(Message::FETCH, "L", followers).hold(),
            ],
            false,
        ),
    }
}
