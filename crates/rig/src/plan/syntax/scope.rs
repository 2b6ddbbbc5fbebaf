//! The four kinds of config that a run takes.

use serde::{Deserialize, Serialize};

/// What a config applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    System,
    Topic,
    Producer,
    Consumer,
}

impl Scope {
    pub(crate) const ALL: [Self; 4] = [Self::System, Self::Topic, Self::Producer, Self::Consumer];

    /// Returns the name of the flag that sets these configs.
    pub(crate) const fn flag(self) -> &'static str {
        match self {
            Self::System => "system-config",
            Self::Topic => "topic-config",
            Self::Producer => "producer-config",
            Self::Consumer => "consumer-config",
        }
    }
}
