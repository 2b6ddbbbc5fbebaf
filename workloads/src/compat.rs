//! Items kept for source compatibility.
#![allow(deprecated, reason = "the deprecated items refer to each other")]

/// A workload, as listed by `highwater workloads`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
#[deprecated(note = "use `registry::REGISTRY`")]
pub struct WorkloadInfo {
    /// The name on the command line.
    pub name: &'static str,
    /// A one-sentence description.
    pub summary: &'static str,
    /// The reason why the workload cannot run, if any.
    pub unavailable: Option<&'static str>,
}

/// All workloads.
#[doc(hidden)]
#[deprecated(note = "use `registry::REGISTRY`")]
pub const WORKLOADS: &[WorkloadInfo] = &[WorkloadInfo {
    name: "queue",
    summary: "Producers write unique integers to the partitions of several topics at an open-loop \
              rate while consumers read them back by assign and in groups.",
    unavailable: None,
}];
