//! Compression codecs for record batches.

use std::io::{Read as _, Write as _};

use anyhow::Context as _;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::records::Compression;

/// Magic bytes of the xerial Snappy framing that Java clients use. Two version numbers follow.
const XERIAL: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_BYTES: usize = 16;

/// Compresses `records` with `codec` and appends them to `batch`.
pub(crate) fn compress(
    records: &mut BytesMut,
    batch: &mut BytesMut,
    codec: Compression,
) -> anyhow::Result<()> {
    let compressed = match codec {
        Compression::None => records.to_vec(),
        Compression::Gzip => {
            let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            gzip.write_all(records)?;
            gzip.finish()?
        }
        Compression::Lz4 => {
            let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
            lz4.write_all(records)?;
            lz4.finish()?
        }
        Compression::Zstd => zstd::encode_all(&records[..], 0)?,
        Compression::Snappy => snap::raw::Encoder::new().compress_vec(records)?,
    };
    batch.put_slice(&compressed);
    Ok(())
}

/// Decompresses the records of a batch. Fails if the data is corrupt.
pub fn decompress(compressed: &mut Bytes, codec: Compression) -> anyhow::Result<Bytes> {
    let compressed = std::mem::take(compressed);
    let mut decompressed = Vec::new();
    match codec {
        Compression::None => return Ok(compressed),
        Compression::Gzip => {
            flate2::read::MultiGzDecoder::new(&compressed[..]).read_to_end(&mut decompressed)?;
        }
        Compression::Lz4 => {
            lz4_flex::frame::FrameDecoder::new(&compressed[..]).read_to_end(&mut decompressed)?;
        }
        Compression::Zstd => decompressed = zstd::decode_all(&compressed[..])?,
        Compression::Snappy => decompressed = decompress_snappy(compressed)?,
    }
    Ok(decompressed.into())
}

fn decompress_snappy(mut compressed: Bytes) -> anyhow::Result<Vec<u8>> {
    let mut snappy = snap::raw::Decoder::new();
    if !compressed.starts_with(XERIAL) {
        return Ok(snappy.decompress_vec(&compressed)?);
    }
    compressed.advance(XERIAL_HEADER_BYTES.min(compressed.len()));
    let mut decompressed = Vec::new();
    while !compressed.is_empty() {
        let bytes = usize::try_from(compressed.try_get_u32()?)?;
        let block = compressed.get(..bytes).context("truncated Snappy block")?;
        decompressed.extend(snappy.decompress_vec(block)?);
        compressed.advance(bytes);
    }
    Ok(decompressed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_codec_round_trips() {
        let records = b"records, and records, and records again".as_slice();
        let compressed = |codec| {
            let mut compressed = BytesMut::new();
            compress(&mut records.into(), &mut compressed, codec).unwrap();
            compressed.freeze()
        };
        let codecs = [
            Compression::None,
            Compression::Gzip,
            Compression::Lz4,
            Compression::Zstd,
            Compression::Snappy,
        ];
        for codec in codecs {
            assert_eq!(decompress(&mut compressed(codec), codec).unwrap(), records, "{codec:?}");
        }
        let block = compressed(Compression::Snappy);
        let length = u32::try_from(block.len()).unwrap().to_be_bytes();
        let xerial = [XERIAL, &[0, 0, 0, 1, 0, 0, 0, 1], &length, &block].concat();
        assert_eq!(decompress(&mut xerial.into(), Compression::Snappy).unwrap(), records);
        let truncated = [XERIAL, &[0; 8], &[0, 0, 9, 9, 1]].concat();
        assert!(decompress(&mut truncated.into(), Compression::Snappy).is_err());
    }
}
