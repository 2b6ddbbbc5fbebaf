//! Tells a cluster from a later one with the same `cluster.id`.
//!
//! Voters that have all lost their logs form a new cluster, whose terms, indexes, broker epochs and
//! producer IDs start again. A node of the former cluster would take its entries for ones that it
//! has. The first active controller therefore commits a random number, the incarnation. Quorum
//! messages and registrations carry it, and a node rejects those of another one. It stops if one of
//! its own voters leads that incarnation. Any other sender merely has its address.
//!
//! # Invariants
//!
//! - A node uses an incarnation only once it knows that it is committed. An uncommitted one can
//!   still be replaced by that of the next leader.
//! - An unknown incarnation conflicts with none, because a new node and an earlier release have none.
//!
//! The number is stored as four feature levels, which every release can read and keeps in snapshots.

use std::collections::BTreeMap;
use std::fmt;

use bytes::{Buf as _, Bytes};
use openraft::EntryPayload;
use replication::metadata::{Image, Record};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use uuid::Uuid;

use super::Applied;
use super::entry::Metadata;
use super::types::RaftEntry;
use crate::fatal::Fatal;

/// The features whose levels are the incarnation's 16-bit words, most significant first.
const WORDS: [&str; 4] = [
    "cluster.incarnation.0",
    "cluster.incarnation.1",
    "cluster.incarnation.2",
    "cluster.incarnation.3",
];
/// The tagged field of a BrokerRegistration request and response. Kafka does not define it.
const TAG: i32 = 100;

/// The random number that identifies one formation of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Incarnation(u64);

impl Incarnation {
    pub(crate) fn random() -> Self {
        let (high, low) = Uuid::new_v4().as_u64_pair();
        Self(high ^ low)
    }

    /// Returns the records that store the incarnation.
    pub(crate) fn records(self) -> Vec<Record> {
        let bytes = self.0.to_be_bytes();
        let levels = bytes.as_chunks::<2>().0.iter().map(|word| i16::from_be_bytes(*word));
        let record = |(name, level): (&str, i16)| Record::Feature { name: name.to_owned(), level };
        WORDS.into_iter().zip(levels).map(record).collect()
    }

    pub(crate) fn of_image(image: &Image) -> Option<Self> {
        let append =
            |high: u64, name| Some(high << 16 | u64::from(image.feature(name)?.cast_unsigned()));
        WORDS.into_iter().try_fold(0, append).map(Self)
    }

    /// Returns the incarnation in a log whose commit index is unknown. The active controller writes
    /// records only once all earlier entries are committed, so later records prove the commit.
    pub(super) fn of_log<'a>(entries: impl Iterator<Item = &'a RaftEntry>) -> Option<Self> {
        let mut changes = entries.filter_map(|entry| match &entry.payload {
            EntryPayload::Normal(proposal) if proposal.term == entry.log_id.leader_id.term => {
                Some(&proposal.entry).filter(|it| !it.records.is_empty())
            }
            _ => None,
        });
        let is_word = |it: &Record| matches!(it, Record::Feature { name, .. } if name == WORDS[0]);
        let mut words = changes.find(|change| change.records.iter().any(is_word))?.clone();
        changes.next()?;
        words.records.retain(|record| matches!(record, Record::Feature { .. }));
        let mut metadata = Metadata::default();
        metadata.apply(0, &words);
        Self::of_image(&metadata.0)
    }

    pub(crate) fn from_tags(tags: &BTreeMap<i32, Bytes>) -> Option<Self> {
        tags.get(&TAG)?.clone().try_get_u64().ok().map(Self)
    }

    /// Returns the tagged fields of a message that carries `incarnation`.
    pub(crate) fn tags(incarnation: Option<Self>) -> BTreeMap<i32, Bytes> {
        incarnation.iter().map(|it| (TAG, Bytes::copy_from_slice(&it.0.to_be_bytes()))).collect()
    }

    /// Returns both incarnations if they are known and differ.
    pub(crate) fn conflict(own: Option<Self>, other: Option<Self>) -> Option<(Self, Self)> {
        own.zip(other).filter(|(own, other)| own != other)
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The incarnation to which this node belongs, shared between clones.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    /// The incarnation in the log at startup, which has not been applied again yet.
    pub(super) at_start: Option<Incarnation>,
    pub(super) applied: watch::Receiver<Applied>,
    /// Set once this node has met a leader that does not continue its log.
    pub(super) fatal: Fatal,
}

impl Identity {
    pub(crate) fn incarnation(&self) -> Option<Incarnation> {
        self.at_start.or_else(|| Incarnation::of_image(&self.applied.borrow().state.0))
    }

    /// Stops the node if the quorum leader belongs to another incarnation.
    pub(crate) fn require_same(&self, leader: Option<Incarnation>) {
        if let Some((own, other)) = Incarnation::conflict(self.incarnation(), leader) {
            self.fatal.stop(format!(
                "this node belongs to cluster incarnation {own}, but the quorum leader to {other}: \
                 voters without a metadata log have formed a new cluster. Restore their log \
                 directories, or empty this node's to join the new cluster without its data"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::Entry;
    use super::super::types::Proposal;
    use super::*;
    use crate::quorum::types::log_id;

    const INCARNATION: Incarnation = Incarnation(0xfedc_0001_8000_7fff);

    /// Returns an entry of term 2 with records that were decided in `term`.
    fn entry(term: u64, records: Vec<Record>) -> RaftEntry {
        let payload = EntryPayload::Normal(Proposal { term, entry: Entry { records } });
        RaftEntry { log_id: log_id(2, 1), payload }
    }

    #[test]
    fn incarnation_in_a_log_counts_only_once_later_records_prove_its_commit() {
        let other = || vec![Record::Feature { name: "other".to_owned(), level: 1 }];
        let of_log = |entries: &[RaftEntry]| Incarnation::of_log(entries.iter());
        let written = entry(2, INCARNATION.records());
        assert_eq!(of_log(&[entry(2, other()), written.clone(), entry(2, Vec::new())]), None);
        assert_eq!(of_log(&[written.clone(), entry(1, other())]), None);
        let ignored = entry(1, Incarnation(7).records());
        assert_eq!(of_log(&[ignored, written, entry(2, other())]), Some(INCARNATION));
    }

    #[test]
    fn only_two_known_incarnations_conflict() {
        let (one, other) = (Some(INCARNATION), Some(Incarnation(7)));
        assert_eq!(Incarnation::from_tags(&Incarnation::tags(one)), one);
        assert_eq!(Incarnation::conflict(one, other), one.zip(other));
        for (own, leader) in [(one, one), (one, None), (None, other)] {
            assert_eq!(Incarnation::conflict(own, leader), None);
        }
    }

    #[test]
    fn incarnation_that_ef2de594_stored_is_read() {
        let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/ef2de594");
        let files = super::super::files::Files::read(&dir).unwrap();
        let found = Incarnation::of_log(files.lines.entries.iter().map(|(_, entry)| entry));
        let expected = std::fs::read_to_string(dir.join("incarnation.txt")).unwrap();
        assert_eq!(found.unwrap().to_string(), expected.trim());
    }
}
