//! A run that tested too little, or lacks evidence, is unknown.

pub(crate) mod client_driver;
pub(crate) mod evidence;
pub(crate) mod exposure;
mod failed_writes;
pub(crate) mod final_offsets;
pub(crate) mod idle_groups;
pub(crate) mod libraries;
pub(crate) mod obligations;
pub(crate) mod rig_failure;
pub(crate) mod shortage;
pub(crate) mod tiered_storage;
mod trials;
pub(crate) mod unconfirmed_faults;
