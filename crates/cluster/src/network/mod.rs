//! Injects and verifies network faults between nodes and clients: partitions, impairments and rate
//! limits.

pub(crate) mod advertised;
mod cut;
mod impair;
mod link_probe;
mod links;
mod speed;

pub use cut::{Cut, Endpoint, Plane};
pub use impair::{Done, Impairer, Impairment, Measured};
pub use links::{LinkReport, Network, Passes, Repaired, RepairedLink};
