//! Building blocks of incidents: fault steps paired with their heal steps.

use rand::RngExt as _;
use workloads::rng::Stream;

/// The pending heal of a fault.
#[derive(Clone, Debug)]
pub(super) struct Heal {
    pub(super) step: String,
    /// The followers that the fault takes out. Empty if it has any other effect.
    pub(super) away: Vec<&'static str>,
}

/// A fault step and its heal.
pub(super) struct FaultPair {
    pub(super) fault: &'static str,
    pub(super) step: String,
    pub(super) undo: Heal,
}

pub(super) fn one(fault: &'static str, step: String, undo: String) -> FaultPair {
    FaultPair { fault, step, undo: Heal { step: undo, away: Vec::new() } }
}

/// Returns the faults that take down the nodes `nodes`.
pub(super) fn down(nodes: &str, away: &[&'static str]) -> [FaultPair; 4] {
    [("kill", "start"), ("pause", "resume"), ("stop", "start"), ("power-off", "power-on")].map(
        |(fault, heal)| FaultPair {
            fault,
            step: format!("{fault} {nodes}"),
            undo: Heal { step: format!("{heal} {nodes}"), away: away.to_vec() },
        },
    )
}

pub(super) fn cut(ends: &str) -> FaultPair {
    one("partition", format!("cut {ends}"), format!("reconnect {ends}"))
}

pub(super) fn cut_one_way(ends: &str) -> FaultPair {
    one("partition", format!("cut-one-way {ends}"), format!("reconnect {ends}"))
}

pub(super) fn message(verb: &str, label: &str) -> FaultPair {
    one("intercept", format!("{verb} {label}"), format!("let-through {label}"))
}

/// Holds all matching messages except the first.
pub(super) fn hold_after_one(label: &str) -> FaultPair {
    one("intercept", format!("hold {label} after 1"), format!("let-through {label}"))
}

/// Returns candidates for an incident's final fault, which hits the leader, a follower or the
/// leader's links. The flag is true if a leader change is expected.
pub(super) fn final_faults(followers: &[&'static str], rng: &mut Stream) -> (Vec<FaultPair>, bool) {
    let [first, rest @ ..] = followers else {
        return (down("L", &[]).into(), false);
    };
    let others = followers.join(",");
    match rng.random_range(0..8) {
        0 | 1 => (down("L", &[]).into(), true),
        2..=4 => {
            let with_another = rest.first().map(|other| format!("L,{other}"));
            (down(with_another.as_deref().unwrap_or("L"), &[]).into(), true)
        }
        5 => (down(first, &[first]).into(), false),
        // All replicas, including any that are also controllers.
        6 => (down(&format!("L,{others}"), &[]).into(), false),
        _ => (
            vec![
                cut("L from clients"),
                cut("L from controllers on controllers"),
                cut(&format!("L from {first}")),
                cut(&format!("L from {others}")),
                cut(&format!("L from {others},controllers")),
                message("hold", &format!("answers Fetch from L to {others}")),
            ],
            false,
        ),
    }
}
