//! The ways in which a wait can time out.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The reason why a wait ended before its condition held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Expiry {
    /// The cluster had enough CPU for the whole budget and made no progress. This may become a
    /// finding.
    Elapsed,
    /// CPU starvation or slow progress extended the wait to its wall-clock limit. This proves
    /// nothing about the cluster.
    HardLimit,
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Elapsed => "timed out",
            Self::HardLimit => "reached the hard limit while starved of CPU or still progressing",
        })
    }
}

impl std::error::Error for Expiry {}
