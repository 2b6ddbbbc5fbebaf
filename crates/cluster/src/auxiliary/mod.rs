//! Auxiliary nodes: the instances of a user's application, and the services that an application or
//! a system needs.
//!
//! Each has an address and a network namespace on the cluster's network, so faults treat it like
//! any other node. It is not among [`crate::Cluster::nodes`], so no probe takes it for a broker.
//!
//! - `definition.rs`: what the user declares
//! - `node.rs`: one node's files and commands, with the placeholders filled in
//! - `launch.rs`: what a backend runs, and the init process around it
//! - `one_off.rs`: commands that run to completion
//! - `order.rs`: the order in which services start
//! - `startup.rs`: the steps from a node's preparation to its setup
//! - `nodes.rs`: starting, signalling and supervising the nodes

pub(crate) mod definition;
pub(crate) mod node;
pub(crate) mod nodes;
mod one_off;
pub(crate) mod order;
mod startup;
