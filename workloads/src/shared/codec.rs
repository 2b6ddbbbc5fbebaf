//! The compression codecs of producers.

use serde::{Deserialize, Serialize};

use crate::shared::plan::{Compression, ProducerPlan};

/// The config in [`ProducerPlan::extra`] that stores a codec that [`Compression`] lacks.
const CODEC_CONFIG: &str = "compression.type";

/// The compression codec for record batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Codec {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Codec {
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// Returns the value of the `compression.type` config.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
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
