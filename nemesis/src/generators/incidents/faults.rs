//! Building blocks of incidents: sets of nodes, and the faults that an incident may choose.

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use crate::fault_step::FaultStep;
use crate::partition::PartitionKind::{
    self, BrokerOnly, ClientsFromLeader, ControllerOnly, IsolateOne, LeaderFromControllers,
    LeaderFromFollowers, OneWay,
};
use crate::program::step::Action;
use crate::selector::Selector::{self, Clients, Controllers};

/// The shapes of the network partitions of incidents.
pub const INCIDENT_SHAPES: [PartitionKind; 7] = [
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

/// A fault that an incident may choose.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) step: FaultStep,
    /// The shape of a network partition.
    pub(super) shape: Option<PartitionKind>,
    pub(super) away: Vec<&'static str>,
}

impl Candidate {
    fn new(verb: &'static str, who: Vec<Vec<Selector>>, words: &[(&str, &str)]) -> Self {
        Self { step: FaultStep::new(verb, who, words), shape: None, away: Vec::new() }
    }

    pub(super) fn is(&self, fault: &str) -> bool {
        self.step.kind().spec().name == fault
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

pub(super) fn on(verb: &'static str, nodes: impl Nodes) -> Candidate {
    Candidate::new(verb, vec![nodes.selectors()], &[])
}

/// Returns the faults that take down `nodes`.
pub(super) fn down(nodes: impl Nodes, away: &[&'static str]) -> [Candidate; 4] {
    ["kill", "pause", "stop", "power-off"].map(|verb| on(verb, &nodes).taking_out(away))
}

/// Returns the faults that take down `nodes` without a controlled shutdown.
pub(super) fn down_at_once(nodes: impl Nodes) -> [Candidate; 3] {
    ["kill", "pause", "power-off"].map(|verb| on(verb, &nodes))
}

/// Returns a network partition. Its shape decides the direction and the listener.
pub(super) fn block(shape: PartitionKind, from: impl Nodes, to: impl Nodes) -> Candidate {
    let (verb, listener): (_, &[_]) = match shape {
        OneWay => ("partition-one-way", &[]),
        BrokerOnly => ("partition", &[("LISTENER", "brokers")]),
        ControllerOnly | LeaderFromControllers => ("partition", &[("LISTENER", "controllers")]),
        _ => ("partition", &[]),
    };
    let ends = vec![from.selectors(), to.selectors()];
    Candidate { shape: Some(shape), ..Candidate::new(verb, ends, listener) }
}

pub(super) fn throttle(nodes: impl Nodes, rate: &str) -> Candidate {
    Candidate::new("throttle", vec![nodes.selectors()], &[("RATE", rate)])
}

pub(super) fn delay(from: impl Nodes, to: impl Nodes, delay_ms: u64) -> Candidate {
    let ends = vec![from.selectors(), to.selectors()];
    Candidate::new("impair", ends, &[("HOW", &format!("delay = {delay_ms}ms"))])
}

/// The requests or responses of one API between some nodes.
pub(super) struct Messages {
    words: [(&'static str, &'static str); 2],
    ends: Vec<Vec<Selector>>,
}

pub(super) fn requests(api: &'static str, from: impl Nodes, to: impl Nodes) -> Messages {
    let words = [("SIDE", "requests"), ("MESSAGE", api)];
    Messages { words, ends: vec![from.selectors(), to.selectors()] }
}

pub(super) fn responses(api: &'static str, from: impl Nodes, to: impl Nodes) -> Messages {
    Messages { words: [("SIDE", "responses"), ("MESSAGE", api)], ..requests(api, from, to) }
}

impl Messages {
    pub(super) fn hold(self) -> Candidate {
        Candidate::new("hold", self.ends, &self.words)
    }

    /// Holds all messages except the first.
    pub(super) fn hold_after_one(self) -> Candidate {
        Candidate::new("hold", self.ends, &[self.words[0], self.words[1], ("N", "1")])
    }

    pub(super) fn drop(self) -> Candidate {
        Candidate::new("drop", self.ends, &self.words)
    }

    pub(super) fn reject(self, error: &str) -> Candidate {
        Candidate::new("reject", self.ends, &[self.words[1], ("ERROR", error)])
    }
}

/// Returns the leader's requests to change an ISR.
pub(super) fn isr_requests() -> Messages {
    requests("AlterPartition", "L", Controllers)
}

pub(super) fn isr_responses() -> Messages {
    responses("AlterPartition", Controllers, "L")
}

/// Returns candidates for an incident's final fault, which hits the leader, a follower or the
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
                responses("Fetch", "L", followers).hold(),
            ],
            false,
        ),
    }
}
