//! Items kept for source compatibility.
#![allow(deprecated, reason = "the deprecated items refer to each other")]

use serde::{Deserialize, Serialize};

use crate::codec::Codec;
use crate::plan::ProducerPlan;

/// The config in [`ProducerPlan::extra`] that stores a codec that [`Compression`] lacks.
const CODEC_CONFIG: &str = "compression.type";

/// The compression codec for record batches. For zstd, set `compression.type` in
/// [`ProducerPlan::extra`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
}

/// Stores `codec` in `plan`, whose fields and their types are frozen.
pub fn set_codec(plan: &mut ProducerPlan, codec: Codec) {
    plan.extra.remove(CODEC_CONFIG);
    plan.compression = match codec {
        Codec::None => Compression::None,
        Codec::Gzip => Compression::Gzip,
        Codec::Snappy => Compression::Snappy,
        Codec::Lz4 => Compression::Lz4,
        Codec::Zstd => {
            plan.extra.insert(CODEC_CONFIG.to_owned(), codec.as_str().to_owned());
            Compression::None
        }
    };
}

/// Removes and returns the codec that [`set_codec`] stored. Only the user's configs stay in `extra`.
pub fn take_codec(plan: &mut ProducerPlan) -> Codec {
    let is_zstd = plan.extra.get(CODEC_CONFIG).is_some_and(|name| name == Codec::Zstd.as_str());
    match std::mem::take(&mut plan.compression) {
        Compression::None if is_zstd => {
            plan.extra.remove(CODEC_CONFIG);
            Codec::Zstd
        }
        Compression::None => Codec::None,
        Compression::Gzip => Codec::Gzip,
        Compression::Snappy => Codec::Snappy,
        Compression::Lz4 => Codec::Lz4,
    }
}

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
