//! The registry of systems under test.
//!
//! Everything that the driver knows about a system is in that system's module. Other code uses its
//! capabilities and [`Tuning`], and never compares names.

mod definition;
mod highwater;
mod kafka;
pub(crate) mod kafka_configs;
mod tuning;

use std::fmt;

use history::Capability;
use serde::{Deserialize, Serialize};

pub(crate) use self::definition::{Definition, Installation, Setup, SystemFlag};
pub(crate) use self::tuning::Tuning;
use crate::process::exit::Failure;

macro_rules! systems {
    ($($(#[$attribute:meta])* $variant:ident($name:literal) => $definition:expr,)*) => {
        /// A system under test.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum SystemKind {
            $($(#[$attribute])* #[serde(rename = $name)] $variant,)*
        }

        impl SystemKind {
            pub(crate) const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// Returns the name used on the command line and in stored runs.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            pub(crate) fn definition(self) -> &'static dyn Definition {
                match self {
                    $(Self::$variant => &$definition,)*
                }
            }
        }
    };
}

systems! {
    /// The in-repo broker, which is part of this executable.
    #[default]
    Highwater("highwater") => highwater::InRepoBroker,
    /// Apache Kafka.
    Kafka("kafka") => kafka::ApacheKafka,
}

impl SystemKind {
    /// Returns true if the system declares `capability`.
    pub fn supports(self, capability: Capability) -> bool {
        self.definition().capabilities().contains(&capability)
    }

    pub(crate) fn tuning(self) -> Tuning {
        self.definition().tuning()
    }

    pub(crate) fn accepts(self, flag: SystemFlag) -> bool {
        self.definition().flags().contains(&flag)
    }

    /// Fails unless the system accepts `flag`, naming the systems that do.
    pub(crate) fn check_flag(self, flag: SystemFlag) -> Result<(), Failure> {
        if self.accepts(flag) {
            return Ok(());
        }
        let systems = Self::ALL.into_iter().filter(|system| system.accepts(flag));
        let names: Vec<&str> = systems.map(Self::name).collect();
        Err(Failure::usage(format!("{} needs --system {}", flag.name(), names.join(" or "))))
    }
}

impl fmt::Display for SystemKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}
