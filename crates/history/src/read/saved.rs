//! Decompresses a history file, and applies its byte order mark.

use std::io::{self, BufReader, Cursor, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flate2::bufread::MultiGzDecoder;

/// The zstd magic number.
const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// The gzip magic number.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// The maximum length of a line in any input. It bounds the memory that a small compressed file
/// can make a reader allocate.
pub const MAX_LINE_BYTES: usize = 64 << 20;

/// Returns a reader that decompresses `input` and applies its byte order mark, and a flag that is
/// set at EOF if the compressed stream was truncated. Reading fails on a line that exceeds
/// [`MAX_LINE_BYTES`].
pub fn decoded<'a>(input: impl Read + 'a) -> io::Result<(Box<dyn Read + 'a>, Arc<AtomicBool>)> {
    let cut = Arc::new(AtomicBool::new(false));
    let (head, input) = begun(input)?;
    let input: Box<dyn Read + 'a> = if head.starts_with(&ZSTD) {
        let input = zstd::stream::read::Decoder::with_buffer(BufReader::new(input))?;
        Box::new(UntilCut { input, cut: Arc::clone(&cut) })
    } else if head.starts_with(&GZIP) {
        let input = MultiGzDecoder::new(BufReader::new(input));
        Box::new(UntilCut { input, cut: Arc::clone(&cut) })
    } else {
        Box::new(input)
    };
    Ok((Box::new(LineLimit { input: encoding::reader(input), line_bytes: 0 }), cut))
}

/// Peeks at the first bytes. Returns them with a reader over the entire input.
fn begun<'a>(mut input: impl Read + 'a) -> io::Result<(Vec<u8>, impl Read + 'a)> {
    let mut head = Vec::with_capacity(ZSTD.len());
    (&mut input).take(ZSTD.len() as u64).read_to_end(&mut head)?;
    Ok((head.clone(), Cursor::new(head).chain(input)))
}

/// A reader that enforces [`MAX_LINE_BYTES`].
struct LineLimit<R> {
    input: R,
    line_bytes: usize,
}

impl<R: Read> Read for LineLimit<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        let last_newline = memchr::memrchr(b'\n', &buffer[..count]);
        self.line_bytes = last_newline.map_or(self.line_bytes + count, |at| count - at - 1);
        if self.line_bytes > MAX_LINE_BYTES {
            let message = format!("a line exceeds the limit of {} MiB", MAX_LINE_BYTES >> 20);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(count)
    }
}

/// A reader that treats a truncated compressed stream, as left by a killed process, as EOF.
struct UntilCut<R> {
    input: R,
    cut: Arc<AtomicBool>,
}

impl<R: Read> Read for UntilCut<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.input.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                self.cut.store(true, Ordering::Relaxed);
                Ok(0)
            }
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn read(bytes: &[u8]) -> (String, bool) {
        let (mut input, cut) = decoded(bytes).unwrap();
        let mut read = String::new();
        input.read_to_string(&mut read).unwrap();
        drop(input);
        (read, cut.load(Ordering::Relaxed))
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(bytes).unwrap();
        packed.finish().unwrap()
    }

    #[test]
    fn line_longer_than_limit_is_rejected() {
        let (mut input, _) = decoded(io::repeat(b'a')).unwrap();
        let error = io::copy(&mut input, &mut io::sink()).unwrap_err();
        assert_eq!(error.to_string(), "a line exceeds the limit of 64 MiB");
    }

    #[test]
    fn all_compressions_and_encodings_decode_to_same_text() {
        let text = "{\"f\":\"für\"}\n";
        let utf_16: Vec<u8> =
            [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        let marked = format!("\u{feff}{text}").into_bytes();
        for bytes in [
            text.as_bytes().to_vec(),
            marked.clone(),
            utf_16,
            gzip(text.as_bytes()),
            gzip(&marked),
            zstd::encode_all(text.as_bytes(), 0).unwrap(),
        ] {
            assert_eq!(read(&bytes), (text.to_owned(), false), "{bytes:?}");
        }
        assert_eq!(read(b""), (String::new(), false));
    }

    #[test]
    fn truncated_compressed_stream_yields_prefix_and_sets_flag() {
        let lines: Vec<String> = (0..200_000_u64).map(|n| format!("{:x}", n * n * 7_919)).collect();
        let noise = lines.join("\n");
        for packed in [gzip(noise.as_bytes()), zstd::encode_all(noise.as_bytes(), 0).unwrap()] {
            let (text, cut) = read(&packed[..packed.len() / 2]);
            assert!(cut && !text.is_empty() && noise.starts_with(&text));
        }
    }
}
