//! Compression codecs for record batches.

use std::io::{Read as _, Write as _};

use anyhow::Context as _;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::records::Compression;

/// Magic bytes of the xerial Snappy framing that Java clients use. Two version numbers follow.
const XERIAL: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_BYTES: usize = 16;

/// Compresses `records` with `codec` and appends them to `batch`.
pub(crate) fn pack(
    records: &mut BytesMut,
    batch: &mut BytesMut,
    codec: Compression,
) -> anyhow::Result<()> {
    let packed = match codec {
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
    batch.put_slice(&packed);
    Ok(())
}

/// Decompresses the records of a batch. Fails if the data is corrupt.
pub(crate) fn unpack(packed: &mut Bytes, codec: Compression) -> anyhow::Result<Bytes> {
    let packed = std::mem::take(packed);
    let mut whole = Vec::new();
    match codec {
        Compression::None => return Ok(packed),
        Compression::Gzip => {
            flate2::read::MultiGzDecoder::new(&packed[..]).read_to_end(&mut whole)?;
        }
        Compression::Lz4 => {
            lz4_flex::frame::FrameDecoder::new(&packed[..]).read_to_end(&mut whole)?;
        }
        Compression::Zstd => whole = zstd::decode_all(&packed[..])?,
        Compression::Snappy => whole = unpack_snappy(packed)?,
    }
    Ok(whole.into())
}

fn unpack_snappy(mut packed: Bytes) -> anyhow::Result<Vec<u8>> {
    let mut snappy = snap::raw::Decoder::new();
    if !packed.starts_with(XERIAL) {
        return Ok(snappy.decompress_vec(&packed)?);
    }
    packed.advance(XERIAL_HEADER_BYTES.min(packed.len()));
    let mut whole = Vec::new();
    while !packed.is_empty() {
        let bytes = usize::try_from(packed.try_get_u32()?)?;
        let block = packed.get(..bytes).context("a block of Snappy's is cut off")?;
        whole.extend(snappy.decompress_vec(block)?);
        packed.advance(bytes);
    }
    Ok(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_codec_round_trips() {
        let records = b"records, and records, and records again".as_slice();
        let packed = |codec| {
            let mut packed = BytesMut::new();
            pack(&mut records.into(), &mut packed, codec).unwrap();
            packed.freeze()
        };
        let codecs = [
            Compression::None,
            Compression::Gzip,
            Compression::Lz4,
            Compression::Zstd,
            Compression::Snappy,
        ];
        for codec in codecs {
            assert_eq!(unpack(&mut packed(codec), codec).unwrap(), records, "{codec:?}");
        }
        let block = packed(Compression::Snappy);
        let length = u32::try_from(block.len()).unwrap().to_be_bytes();
        let xerial = [XERIAL, &[0, 0, 0, 1, 0, 0, 0, 1], &length, &block].concat();
        assert_eq!(unpack(&mut xerial.into(), Compression::Snappy).unwrap(), records);
        let cut = [XERIAL, &[0; 8], &[0, 0, 9, 9, 1]].concat();
        assert!(unpack(&mut cut.into(), Compression::Snappy).is_err());
    }
}
