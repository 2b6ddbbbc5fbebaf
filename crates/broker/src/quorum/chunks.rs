//! Transfers a snapshot in chunks that each fit in a message.
//!
//! The follower holds the chunks of one snapshot, identified by its content, and installs it with
//! the last. A chunk may be repeated. One that would leave a gap or continue another snapshot is
//! rejected, and the leader starts again.

use serde::{Deserialize, Serialize};

use super::types::{LogId, MAX_PAYLOAD_BYTES, Membership, Snapshot, SnapshotMeta, Vote};

/// Maximum number of snapshot bytes per message.
const CHUNK_BYTES: usize = MAX_PAYLOAD_BYTES / 2;

/// A range of a snapshot's bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Chunk {
    pub(super) vote: Vote,
    meta: Meta,
    offset: usize,
    data: Vec<u8>,
    done: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Meta {
    last_log_id: Option<LogId>,
    last_membership: Membership,
    snapshot_id: String,
}

/// Returns the chunks in which the leader with `vote` sends `snapshot`.
pub(super) fn split(vote: Vote, snapshot: &Snapshot) -> impl Iterator<Item = Chunk> {
    let bytes = &snapshot.snapshot;
    let meta = Meta {
        last_log_id: snapshot.meta.last_log_id,
        last_membership: snapshot.meta.last_membership.clone(),
        snapshot_id: format!("{}-{:08x}", bytes.len(), crc32c::crc32c(bytes)),
    };
    bytes.chunks(CHUNK_BYTES).enumerate().map(move |(number, data)| {
        let offset = number * CHUNK_BYTES;
        let done = offset + data.len() == bytes.len();
        Chunk { vote, meta: meta.clone(), offset, data: data.to_vec(), done }
    })
}

/// The follower's side of a transfer.
#[derive(Debug, Default)]
pub(super) struct Chunks {
    /// The sender and the snapshot's ID.
    source: Option<(Vote, String)>,
    bytes: Vec<u8>,
}

impl Chunks {
    /// Adds `chunk`, and returns the snapshot if that was the last.
    pub(super) fn add(&mut self, chunk: Chunk) -> Result<Option<Snapshot>, String> {
        let Meta { last_log_id, last_membership, snapshot_id } = chunk.meta;
        let source = Some((chunk.vote, snapshot_id));
        if self.source != source {
            *self = Self { source, bytes: Vec::new() };
        }
        let (offset, received) = (chunk.offset, self.bytes.len());
        let Some(repeated) = received.checked_sub(offset) else {
            return Err(format!("expected byte {received} of the snapshot, got {offset}"));
        };
        self.bytes.extend(chunk.data.into_iter().skip(repeated));
        let meta = SnapshotMeta { last_log_id, last_membership };
        Ok(chunk.done.then(|| Snapshot { meta, snapshot: std::mem::take(self).bytes }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three_chunks(first_byte: u8) -> (Vec<u8>, [Chunk; 3]) {
        let bytes: Vec<u8> = (first_byte..=250).cycle().take(CHUNK_BYTES * 2 + 1).collect();
        let meta = SnapshotMeta { last_log_id: None, last_membership: Membership::default() };
        let snapshot = Snapshot { meta, snapshot: bytes.clone() };
        let chunks: Vec<Chunk> = split(Vote::new_committed(1, 1), &snapshot).collect();
        (bytes, chunks.try_into().unwrap())
    }

    #[test]
    fn repeated_and_late_chunks_change_nothing() {
        let (bytes, [first, second, last]) = three_chunks(0);
        let mut chunks = Chunks::default();
        for chunk in [&first, &second, &second, &first] {
            assert!(chunks.add(chunk.clone()).unwrap().is_none());
        }
        assert_eq!(chunks.add(last).unwrap().unwrap().snapshot, bytes);
    }

    #[test]
    fn gap_and_chunk_of_another_snapshot_are_rejected() {
        let ((_, [first, _, last]), (_, [_, other, _])) = (three_chunks(0), three_chunks(1));
        let mut chunks = Chunks::default();
        chunks.add(first).unwrap();
        assert!(chunks.add(last).is_err());
        assert!(chunks.add(other).is_err());
    }
}
