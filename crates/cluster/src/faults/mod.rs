//! Injects and verifies faults of the network, of single messages and of the nodes' disks.

pub mod network;
pub mod relay;
pub(crate) mod storage;
