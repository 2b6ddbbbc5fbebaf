//! A run that tested too little, or lacks evidence, is unknown.

pub(super) mod client_driver;
pub(super) mod events;
pub(super) mod evidence;
pub(super) mod exposure;
pub(super) mod final_offsets;
pub(super) mod shortage;
pub(super) mod tiered_storage;
pub(super) mod unconfirmed_hooks;
