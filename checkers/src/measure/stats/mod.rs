//! Statistics of a run. They are informational and do not affect the verdict.

mod availability;
mod lag;
mod measure;

pub(crate) use availability::keep_longer;
pub use availability::{GapTracker, cluster_gaps, partition_gaps};
pub(crate) use lag::Readers;
pub(crate) use measure::{DIGITS, PartitionStats, measure, quantiles, warnings};
