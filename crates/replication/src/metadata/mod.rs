//! The records of the metadata log, and the image built from them.
//!
//! | subject | module |
//! |---|---|
//! | its records | [`record`] |
//! | the image | [`image`] |
//! | settings that topics and brokers may override | [`settings`] |
//! | ignored broker configs | [`without_effect`] |

pub mod image;
pub mod record;
pub mod settings;
pub mod throttles;
pub mod without_effect;

pub use image::{Broker, Image, PartitionState, Refused, Topic};
pub use record::{BrokerRegistration, Listener, PartitionChange, Record, Resource};
