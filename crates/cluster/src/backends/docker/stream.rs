//! Parses Docker's streamed responses: progress lines and multiplexed stdout and stderr.

use chrono::{DateTime, Utc};

/// Formats `time` as the start of a stream of events or output.
pub(super) fn timestamp(time: DateTime<Utc>) -> String {
    format!("{}.{:09}", time.timestamp(), time.timestamp_subsec_nanos())
}

/// A buffer that splits a byte stream into lines.
#[derive(Debug, Default)]
pub(super) struct Lines {
    pending: Vec<u8>,
}

impl Lines {
    /// Appends a chunk and returns the lines that it completes.
    pub(super) fn push(&mut self, chunk: &[u8]) -> Vec<String> {
        self.pending.extend_from_slice(chunk);
        let mut whole = Vec::new();
        while let Some(end) = self.pending.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.pending.drain(..=end).collect();
            whole.push(String::from_utf8_lossy(&line).trim_end().to_owned());
        }
        whole
    }

    /// Returns the unterminated last line, if any.
    pub(super) fn rest(self) -> Option<String> {
        let text = String::from_utf8_lossy(&self.pending).trim().to_owned();
        (!text.is_empty()).then_some(text)
    }
}

/// A frame of a container's output has a stream byte (1 or 2), three zero bytes, a big-endian `u32`
/// length and the payload.
const HEADER_BYTES: usize = 8;

fn payload_length(header: [u8; HEADER_BYTES]) -> usize {
    let length = u32::from_be_bytes([header[4], header[5], header[6], header[7]]);
    usize::try_from(length).unwrap_or(usize::MAX)
}

/// A buffer that merges the frames of stdout and stderr.
#[derive(Debug, Default)]
pub(super) struct Frames {
    pending: Vec<u8>,
}

impl Frames {
    /// Appends a chunk and returns the lines in the frames that it completes.
    pub(super) fn push(&mut self, chunk: &[u8]) -> Vec<u8> {
        self.pending.extend_from_slice(chunk);
        let (mut rest, mut payloads) = (&self.pending[..], Vec::new());
        while let Some((header, after)) = rest.split_first_chunk()
            && let Some((payload, after)) = after.split_at_checked(payload_length(*header))
        {
            payloads.extend_from_slice(payload);
            // Each frame starts with its time, also if it continues a long line.
            payloads.extend((!payload.ends_with(b"\n")).then_some(b'\n'));
            rest = after;
        }
        self.pending = rest.to_vec();
        payloads
    }
}

/// Demultiplexes a container's stdout and stderr.
pub(super) fn split_outputs(mut frames: &[u8]) -> (String, String) {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    while let Some((header, rest)) = frames.split_first_chunk::<HEADER_BYTES>() {
        let (content, rest) = rest.split_at(payload_length(*header).min(rest.len()));
        match header[0] {
            2 => stderr.extend_from_slice(content),
            _ => stdout.extend_from_slice(content),
        }
        frames = rest;
    }
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (text(stdout), text(stderr))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_reassembled_across_chunks() {
        let mut lines = Lines::default();
        assert!(lines.push(b"{\"a\"").is_empty());
        assert_eq!(lines.push(b":1}\r\n{\"b\":2}\n{"), ["{\"a\":1}", "{\"b\":2}"]);
        assert_eq!(lines.rest().as_deref(), Some("{"));
        assert_eq!(Lines::default().rest(), None);
    }

    #[test]
    fn frames_are_reassembled_across_chunks() {
        let mut frames = Frames::default();
        assert!(frames.push(&[1, 0, 0, 0, 0, 0, 0, 2, b'a']).is_empty());
        assert_eq!(frames.push(&[b'\n', 2, 0, 0, 0, 0, 0, 0, 1, b'b', 1, 0]), b"a\nb\n");
    }

    #[test]
    fn frames_are_split_by_stream() {
        let mut frames = vec![1, 0, 0, 0, 0, 0, 0, 3];
        frames.extend(b"out");
        frames.extend([2, 0, 0, 0, 0, 0, 0, 4]);
        frames.extend(b"err\n");
        frames.extend([1, 0, 0, 0, 0, 0, 0, 9]);
        frames.extend(b"cut");
        assert_eq!(split_outputs(&frames), ("outcut".into(), "err\n".into()));
        assert_eq!(split_outputs(&[1, 0]), (String::new(), String::new()));
    }
}
