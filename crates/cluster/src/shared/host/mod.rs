//! The host's processes, programs and kernel facilities, which both backends use.

pub(crate) mod cpu_times;
pub(crate) mod netns;
pub mod packets;
pub(crate) mod pidfd;
pub(crate) mod proc_stat;
pub(crate) mod programs;
pub(crate) mod sandbox;
