//! The metadata log's file format. Each line holds an integrity header and one entry, as JSON for
//! readability:
//!
//! ```text
//! CRC32C WRITE LENGTH JSON
//! ```
//!
//! The hex checksum covers the remaining fields. `WRITE` is the file position at which the write
//! containing the line started, and `LENGTH` is the size of the JSON in bytes, both decimal.
//!
//! Each write is synced before the next starts, so only the last can be torn. A tail that looks torn
//! is truncated, although it may also be damage to acknowledged entries: see `files`. Any other
//! corruption is an error.

use super::types::RaftEntry;

/// Size of a disk sector in bytes. A sector is written atomically.
const SECTOR: usize = 512;

/// Encodes `json` as a line of the write that starts at file position `write`.
pub(super) fn line(write: u64, json: &str) -> String {
    let sealed = format!("{write} {} {json}", json.len());
    format!("{:08x} {sealed}\n", crc32c::crc32c(sealed.as_bytes()))
}

/// A file position and the entry stored there.
type Placed = (u64, RaftEntry);

/// The valid prefix of a log file.
#[derive(Debug, Default)]
pub(super) struct Lines {
    pub(super) entries: Vec<Placed>,
    /// End of the last valid line. Any bytes after it are torn.
    pub(super) end: usize,
}

/// Parses a log file.
///
/// # Errors
///
/// Returns the position of a line that is corrupt rather than torn.
pub(super) fn read(bytes: &[u8]) -> Result<Lines, usize> {
    let mut lines = Lines::default();
    while lines.end < bytes.len() {
        let at = lines.end;
        let Some((_, entry, length)) = whole(&bytes[at..]) else {
            if is_of_an_earlier_write(bytes, at) || !looks_torn(bytes, at) {
                return Err(at);
            }
            break;
        };
        lines.entries.push((at as u64, entry));
        lines.end += length;
    }
    Ok(lines)
}

/// Parses the first line, if valid, into its write position, entry and length.
fn whole(bytes: &[u8]) -> Option<(usize, RaftEntry, usize)> {
    let length = bytes.iter().position(|byte| *byte == b'\n')?;
    let text = std::str::from_utf8(&bytes[..length]).ok()?;
    let (crc, sealed) = text.split_once(' ')?;
    if u32::from_str_radix(crc, 16).ok()? != crc32c::crc32c(sealed.as_bytes()) {
        return None;
    }
    let (write, rest) = sealed.split_once(' ')?;
    let (_, json) = rest.split_once(' ')?;
    Some((write.parse().ok()?, serde_json::from_str(json).ok()?, length + 1))
}

/// Returns true if a valid line from a later write follows, proving that the line at `at` was
/// synced.
fn is_of_an_earlier_write(bytes: &[u8], at: usize) -> bool {
    let mut rest = at;
    while let Some(length) = bytes[rest..].iter().position(|byte| *byte == b'\n') {
        rest += length + 1;
        if whole(&bytes[rest..]).is_some_and(|(write, ..)| write > at) {
            return true;
        }
    }
    false
}

/// Returns true if the tail is incomplete or has a zeroed sector. Valid lines contain no zero
/// bytes.
fn looks_torn(bytes: &[u8], at: usize) -> bool {
    let is_short = bytes.last() != Some(&b'\n')
        && declared(&bytes[at..]).is_none_or(|length| bytes.len() - at < length);
    let mut sector = at;
    let mut is_missing = false;
    while sector < bytes.len() {
        let next = (sector / SECTOR + 1) * SECTOR;
        let part = &bytes[sector..next.min(bytes.len())];
        is_missing |= part.iter().all(|byte| *byte == 0);
        sector = next;
    }
    is_short || is_missing
}

/// Returns a line's total length according to its header.
fn declared(bytes: &[u8]) -> Option<usize> {
    let mut fields = bytes.splitn(4, |byte| *byte == b' ');
    let before = fields.by_ref().take(3).map(|field| field.len() + 1);
    let head: Vec<usize> = before.collect();
    fields.next()?;
    let length = bytes.splitn(4, |byte| *byte == b' ').nth(2)?;
    let length: usize = std::str::from_utf8(length).ok()?.parse().ok()?;
    Some(head.iter().sum::<usize>() + length + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::types::log_id;
    use proptest::prelude::*;

    fn entry(index: u64) -> RaftEntry {
        let id = log_id(1, index);
        openraft::Entry { log_id: id, payload: openraft::EntryPayload::Blank }
    }

    /// Builds a file with the given entry count per write. Also returns each write's position.
    fn file(writes: &[usize]) -> (Vec<u8>, Vec<usize>) {
        let mut bytes = Vec::new();
        let mut begins = Vec::new();
        let mut index = 0;
        for count in writes {
            let begin = bytes.len();
            begins.push(begin);
            for _ in 0..*count {
                let json = serde_json::to_string(&entry(index)).unwrap();
                bytes.extend_from_slice(line(begin as u64, &json).as_bytes());
                index += 1;
            }
        }
        (bytes, begins)
    }

    fn indexes(lines: &Lines) -> Vec<u64> {
        lines.entries.iter().map(|(_, entry)| entry.log_id.index).collect()
    }

    #[test]
    fn entries_round_trip() {
        let (bytes, _) = file(&[1, 3, 2]);
        let lines = read(&bytes).unwrap();
        assert_eq!(indexes(&lines), [0, 1, 2, 3, 4, 5]);
        assert_eq!(lines.end, bytes.len());
    }

    #[test]
    fn flipped_bit_in_last_line_is_reported_as_corruption() {
        let (bytes, begins) = file(&[2, 1]);
        for at in begins[1]..bytes.len() {
            for bit in 0..8 {
                let mut flipped = bytes.clone();
                flipped[at] ^= 1 << bit;
                let read = read(&flipped);
                let lost = matches!(&read, Ok(lines) if lines.entries.len() < 3);
                assert!(!lost, "byte {at}, bit {bit}: {read:?}");
            }
        }
    }

    #[test]
    fn zeroed_sector_in_last_write_truncates_log_even_if_valid_lines_follow() {
        let (mut bytes, begins) = file(&[1, 40]);
        let last = begins[1];
        assert!(bytes.len() > 3 * SECTOR);
        bytes[SECTOR..2 * SECTOR].fill(0);
        let lines = read(&bytes).unwrap();
        assert!(lines.end <= SECTOR && lines.end >= last);
    }

    #[test]
    fn zeroed_sector_in_earlier_write_is_reported_as_corruption() {
        let (mut bytes, _) = file(&[40, 1]);
        bytes[SECTOR..2 * SECTOR].fill(0);
        assert!(read(&bytes).is_err());
    }

    proptest! {
        #[test]
        fn truncated_last_write_keeps_complete_lines(
            writes in prop::collection::vec(1_usize..4, 1..5),
            cut in any::<prop::sample::Index>(),
        ) {
            let (bytes, begins) = file(&writes);
            let last = *begins.last().unwrap();
            let cut = last + cut.index(bytes.len() - last);
            let lines = read(&bytes[..cut]).unwrap();
            let whole = bytes[..cut].split(|byte| *byte == b'\n').count() - 1;
            prop_assert_eq!(lines.entries.len(), whole);
            prop_assert!(lines.end >= last.min(cut));
        }

        /// A flipped bit never silently drops an entry.
        #[test]
        fn a_flipped_bit_is_never_taken_for_a_torn_write(
            writes in prop::collection::vec(1_usize..4, 1..5),
            at in any::<prop::sample::Index>(),
            bit in 0_u32..8,
        ) {
            let (mut bytes, _) = file(&writes);
            let all = writes.iter().sum::<usize>();
            let at = at.index(bytes.len());
            bytes[at] ^= 1_u8 << bit;
            if let Ok(lines) = read(&bytes) {
                prop_assert_eq!(lines.entries.len(), all);
            }
        }

        #[test]
        fn arbitrary_bytes_do_not_panic_reader(bytes in prop::collection::vec(any::<u8>(), 0..2000)) {
            if let Ok(lines) = read(&bytes) {
                prop_assert!(lines.end <= bytes.len());
            }
        }
    }

    /// Simulates a crash while writing the second entry.
    #[test]
    fn partially_written_last_entry_is_dropped() {
        let (bytes, _) = file(&[1, 1]);
        let written = &bytes[..bytes.len() - 3];
        assert_eq!(read(written).map(|lines| lines.entries.len()), Ok(1));
    }
}
