//! The registry of systems under test.
//!
//! Everything that the driver knows about a system is in that system's module. Other code uses its
//! capabilities and [`Tuning`], and never compares names.

pub(crate) mod auxiliary;
mod compose;
mod definition;
mod directory;
mod highwater;
mod kafka;
pub(crate) mod kafka_configs;
pub(crate) mod kafka_image;
pub(crate) mod kafka_releases;
mod software;
mod source;
pub(crate) mod template;
mod tuning;

use std::collections::BTreeSet;
use std::fmt;

use cluster::AuxiliaryPlan;
use cluster::NodeName;
use history::Capability;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

pub use self::definition::SystemFlag;
pub(crate) use self::definition::{Definition, Installation, Setup};
pub use self::directory::SystemDir;
pub use self::highwater::set_own_commit;
pub(crate) use self::kafka::own_build as own_kafka_build;
pub use self::kafka_image::allow_pulls_for_plans;
pub(crate) use self::software::Software;
pub use self::software::{BackendKind, BuildSource};
pub(crate) use self::tuning::Tuning;
use crate::process::exit::Failure;

macro_rules! systems {
    ($($(#[$attribute:meta])* $variant:ident($name:literal) => $definition:expr,)*) => {
        /// A system under test.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub enum SystemKind {
            $($(#[$attribute])* $variant,)*
            /// A system that a directory's `system.toml` or a Compose file describes.
            Directory(&'static SystemDir),
        }

        impl SystemKind {
            /// The built-in systems.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// Returns the name used on the command line and in stored runs.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                    Self::Directory(dir) => dir.name(),
                }
            }

            pub fn definition(self) -> &'static dyn Definition {
                match self {
                    $(Self::$variant => &$definition,)*
                    Self::Directory(dir) => dir.definition(),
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

    /// Loads the system that `dir/system.toml` describes, or the Compose file `dir`.
    ///
    /// # Errors
    /// Names the file and line if the manifest or a template is invalid.
    pub fn from_directory(dir: &str) -> Result<Self, Failure> {
        SystemDir::open(dir).map(Self::Directory)
    }

    /// Returns the name in histories and scenario files, which is `./NAME` for a directory.
    pub fn portable_name(self) -> String {
        match self {
            Self::Directory(_) => format!("./{self}"),
            _ => self.to_string(),
        }
    }

    /// Removes the location of a system's directory, without which it cannot be run.
    #[must_use]
    pub(crate) fn portable(self) -> Self {
        match self {
            Self::Directory(_) => Self::Directory(SystemDir::stored(&self.portable_name())),
            _ => self,
        }
    }

    pub fn tuning(self) -> Tuning {
        self.definition().tuning()
    }

    pub fn accepts(self, flag: SystemFlag) -> bool {
        self.definition().flags().contains(&flag)
    }

    /// Returns the names by which faults can target this system's services, and the instances and
    /// services of `application`.
    pub(crate) fn auxiliary_names(self, application: Option<&AuxiliaryPlan>) -> BTreeSet<NodeName> {
        let own = self.definition().services();
        own.iter().chain(application).flat_map(auxiliary::targets).collect()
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

impl Serialize for SystemKind {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(match self {
            Self::Directory(dir) => dir.path(),
            _ => self.name(),
        })
    }
}

impl<'de> Deserialize<'de> for SystemKind {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let text = String::deserialize(input)?;
        if text.contains('/') {
            return Ok(Self::Directory(SystemDir::stored(&text)));
        }
        let found = Self::ALL.into_iter().find(|system| system.name() == text);
        found.ok_or_else(|| de::Error::custom(format!("unknown system `{text}`")))
    }
}

impl fmt::Display for SystemKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}
