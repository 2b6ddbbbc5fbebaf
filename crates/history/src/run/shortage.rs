//! Observer events for resource exhaustion (`shortage`), CPU contention (`busy`) and failures of the
//! rig (`rig-failure`) on the host.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Event name (`f`) recorded when a node or the driver exhausts a resource.
pub const SHORTAGE: &str = "shortage";

/// Event name (`f`) for an interval in which other programs used much of the host's CPU.
pub(crate) const BUSY: &str = "busy";

/// Event name (`f`) recorded when the rig has lost control of the nodes. The run ends there.
pub(crate) const RIG_FAILURE: &str = "rig-failure";

/// The value of a `rig-failure` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RigFailureValue {
    pub reason: String,
}

/// The value of a `busy` event. The interval ends at the time of the event.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct BusyValue {
    /// Start of the interval, in nanoseconds since the start of the run.
    pub since_ns: u64,
    /// The fraction of total CPU used by processes outside the run, from 0 to 1.
    pub others: f64,
}

/// A host resource that a process can exhaust.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Resource {
    /// Open files and sockets.
    OpenFiles,
    Memory,
    DiskSpace,
    /// Processes and threads.
    Threads,
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OpenFiles => "open files",
            Self::Memory => "memory",
            Self::DiskSpace => "disk space",
            Self::Threads => "threads",
        })
    }
}

/// The value of a `shortage` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShortageValue {
    /// The affected node, such as `n2`, or `driver`.
    pub node: String,
    pub of: Resource,
    /// The evidence: the first matching log line, or the process's exit status.
    pub told_by: String,
}
