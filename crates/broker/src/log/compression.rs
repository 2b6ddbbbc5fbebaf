//! Compresses records in the formats that Kafka clients use. This is needed when compaction
//! rewrites a batch and when a topic sets `compression.type`.

use std::io::{self, Read, Write};

use lz4_flex::frame::{BlockMode, FrameEncoder, FrameInfo};

use crate::log::batch::{Batch, Contents, HEADER_BYTES, reseal};
use crate::log::records::{RecordsError, badly_compressed, decompressed};

// Codec IDs in a batch's attributes. 0 means uncompressed.
const GZIP: i16 = 1;
const SNAPPY: i16 = 2;
const LZ4: i16 = 3;
const ZSTD: i16 = 4;
/// Xerial Snappy header: magic, version and minimum compatible version.
const XERIAL_HEADER: &[u8; 16] = b"\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01";
/// Uncompressed size of a Snappy block.
const SNAPPY_BLOCK_BYTES: u64 = 32 * 1024;
/// Selects zstd's default level.
const ZSTD_DEFAULT_LEVEL: i32 = 0;

/// A codec and its level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compressor {
    codec: i16,
    /// `None` selects the codec's default.
    level: Option<i32>,
}

impl Compressor {
    /// Returns a compressor for `codec` at its default level.
    pub(super) const fn usual(codec: i16) -> Self {
        Self { codec, level: None }
    }

    /// Parses a `compression.type` value. `None` means keeping the producer's codec. `level`
    /// resolves `compression.<codec>.level`.
    pub(crate) fn named(name: &str, level: impl Fn(&str) -> i64) -> Option<Self> {
        let with_level = |codec| {
            let level = level(&format!("compression.{name}.level"));
            Self { codec, level: i32::try_from(level).ok() }
        };
        match name {
            "uncompressed" => Some(Self::usual(0)),
            "gzip" => Some(with_level(GZIP)),
            "snappy" => Some(Self::usual(SNAPPY)),
            "lz4" => Some(Self::usual(LZ4)),
            "zstd" => Some(with_level(ZSTD)),
            _ => None,
        }
    }
}

/// Compresses `records`. Returns [`RecordsError::BadCompression`] if the codec is unknown or fails.
pub(super) fn compress(compressor: Compressor, records: &[u8]) -> Result<Vec<u8>, RecordsError> {
    let mut out = Vec::new();
    compress_into(compressor, records, &mut out).map_err(badly_compressed)?;
    Ok(out)
}

fn compress_into(
    compressor: Compressor,
    mut records: impl Read,
    mut out: impl Write,
) -> io::Result<()> {
    match compressor.codec {
        0 => io::copy(&mut records, &mut out).map(drop),
        GZIP => gzip(records, compressor.level, out),
        SNAPPY => snappy(records, out),
        LZ4 => lz4(records, out),
        ZSTD => {
            zstd::stream::copy_encode(records, out, compressor.level.unwrap_or(ZSTD_DEFAULT_LEVEL))
        }
        other => Err(io::Error::other(format!("unknown compression codec {other}"))),
    }
}

fn gzip(mut records: impl Read, level: Option<i32>, out: impl Write) -> io::Result<()> {
    // -1 selects the default level.
    let level = level.and_then(|level| u32::try_from(level).ok());
    let level = level.map_or_else(flate2::Compression::default, flate2::Compression::new);
    let mut encoder = flate2::write::GzEncoder::new(out, level);
    io::copy(&mut records, &mut encoder)?;
    encoder.finish().map(drop)
}

/// Writes length-prefixed blocks, as snappy-java does.
fn snappy(mut records: impl Read, mut out: impl Write) -> io::Result<()> {
    out.write_all(XERIAL_HEADER)?;
    let (mut encoder, mut block) = (snap::raw::Encoder::new(), Vec::new());
    while (&mut records).take(SNAPPY_BLOCK_BYTES).read_to_end(&mut block)? > 0 {
        let compressed = encoder.compress_vec(&block).map_err(io::Error::other)?;
        let length = u32::try_from(compressed.len()).map_err(io::Error::other)?;
        out.write_all(&length.to_be_bytes())?;
        out.write_all(&compressed)?;
        block.clear();
    }
    Ok(())
}

/// Writes a frame of independent blocks, the only kind that Java clients read.
fn lz4(mut records: impl Read, out: impl Write) -> io::Result<()> {
    let info = FrameInfo::new().block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(info, out);
    io::copy(&mut records, &mut encoder)?;
    encoder.finish()?;
    Ok(())
}

/// A writer that counts all bytes, but keeps them only up to a limit.
struct Capped {
    kept: Vec<u8>,
    bytes: usize,
    max_bytes: usize,
}

impl Write for Capped {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes += bytes.len();
        if self.bytes <= self.max_bytes {
            self.kept.extend_from_slice(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Recompresses a complete batch whose records are valid. Returns `None` if it already uses the
/// codec. Needs no more memory than `max_bytes`, the limit for the result.
pub(super) fn recompressed(
    bytes: &[u8],
    batch: &Batch,
    compressor: Compressor,
    max_bytes: usize,
) -> Result<Option<Vec<u8>>, RecordsError> {
    if batch.codec() == compressor.codec {
        return Ok(None);
    }
    let (header, records) = bytes.split_at_checked(HEADER_BYTES).unwrap_or_default();
    let mut capped = Capped { kept: header.to_vec(), bytes: header.len(), max_bytes };
    decompressed(batch.codec(), records)
        .and_then(|plain| compress_into(compressor, plain, &mut capped))
        .map_err(badly_compressed)?;
    if capped.bytes > max_bytes {
        return Err(RecordsError::Oversized(capped.bytes));
    }
    let mut out = capped.kept;
    let contents = Contents {
        codec: compressor.codec,
        count: batch.count,
        max_timestamp: batch.max_timestamp,
        delete_horizon_ms: None,
    };
    reseal(&mut out, contents);
    Ok(Some(out))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::Compression;

    use super::*;
    use crate::log::batch::check;
    use crate::log::records::each_record;
    use crate::log::records::tests::encoded;

    #[test]
    fn recompression_preserves_records() {
        let pairs = [(Some(vec![1]), Some(vec![7; 500])), (None, Some(vec![8; 500]))];
        let bodies = |bytes: &[u8]| {
            let batch = Batch::header(bytes).unwrap();
            let mut bodies = Vec::new();
            each_record(bytes, &batch, |record| bodies.push(record.body.to_vec())).unwrap();
            (batch.codec(), bodies)
        };
        let names = ["uncompressed", "gzip", "snappy", "lz4", "zstd"];
        for from in [Compression::None, Compression::Snappy, Compression::Zstd] {
            let bytes = encoded(40, &pairs, from);
            let (before, expected) = bodies(&bytes);
            for (codec, name) in (0..).zip(names) {
                let compressor = Compressor::named(name, |_| 3).unwrap();
                let batch = Batch::header(&bytes).unwrap();
                let Some(again) = recompressed(&bytes, &batch, compressor, usize::MAX).unwrap()
                else {
                    assert_eq!(codec, before);
                    continue;
                };
                check(&again).unwrap();
                assert_eq!(bodies(&again), (codec, expected.clone()), "{name}");
                assert!(codec == 0 || again.len() < 400, "{name}: {}", again.len());
            }
        }
        assert_eq!(Compressor::named("producer", |_| 3), None);
    }

    #[test]
    fn recompression_replaces_the_codec_attribute() {
        let bytes = encoded(0, &[(None, Some(vec![7; 500]))], Compression::Snappy);
        let batch = Batch::header(&bytes).unwrap();
        let again = recompressed(&bytes, &batch, Compressor::usual(GZIP), usize::MAX).unwrap();
        assert_eq!(Batch::header(&again.unwrap()).unwrap().codec(), GZIP);
    }

    /// Deduplication of retries depends on the producer ID.
    #[test]
    fn recompression_preserves_producer_id() {
        use crate::log::batch::tests::from_producer;

        let bytes = from_producer(0, 1, 1, 7, 0, 0);
        let batch = Batch::header(&bytes).unwrap();
        let again = recompressed(&bytes, &batch, Compressor::usual(GZIP), usize::MAX).unwrap();
        assert_eq!(Batch::header(&again.unwrap()).unwrap().producer_id, 7);
    }
}
