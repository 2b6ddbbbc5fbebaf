//! The records of the metadata log, and the image built from them.
//!
//! | subject | module |
//! |---|---|
//! | its records | [`record`] |
//! | the image | [`image`] |
//! | the topics that differ between two images | `lineage` |
//! | settings that topics and brokers may override | [`settings`] |
//! | ignored broker configs | [`without_effect`] |

pub mod image;
mod lineage;
pub mod record;
pub mod settings;
pub mod throttles;
mod topics;
pub mod without_effect;

pub use image::{Broker, Image, PartitionState, Refused, Topic};
pub use record::{BrokerRegistration, Listener, PartitionChange, Record, Resource};
