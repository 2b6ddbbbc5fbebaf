//! What produces a plan: flags, config files, and the random choices of `--swarm` and of rounds.

pub mod config_file;
pub mod patch;
pub mod resolve;
pub mod rounds;
pub(crate) mod swarm;
