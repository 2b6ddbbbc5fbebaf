//! Injects and verifies network faults between nodes and clients: partitions, impairments and rate
//! limits.

mod cut;
mod impair;
mod link_probe;
mod links;
mod port_map;
mod speed;

pub use crate::mechanisms::impairer::{Done, Impairment};
pub use cut::{Cut, Endpoint, Plane};
pub use impair::Measured;
pub use links::{LinkReport, Network, Passes, RepairedLink};
