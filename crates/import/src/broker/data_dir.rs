//! Reads the files of a broker's or controller's data directory.

use std::collections::{BTreeMap, BTreeSet};

use history::METADATA_PARTITION;
use history::broker::{BrokerChange, BrokerEvent, Damage};

use super::Evidence;
use super::fields::split_path;
use super::metadata::{self, Decoded, Metadata};
use super::segments::{Segment, UNKNOWN_PARTITION, locate};
use crate::ImportError;
use crate::source::{Source, read_binary, read_text};

/// What can be interpreted only after all files have been read.
#[derive(Default)]
pub(super) struct DataDirs {
    pub(super) metadata: Metadata,
    checkpoints: Vec<BrokerEvent>,
    /// One file of each replica whose directory has any besides segments.
    directories: BTreeMap<(String, Option<String>), String>,
}

fn replica_name(directory: &str) -> &str {
    if directory.is_empty() { "." } else { directory }
}

impl DataDirs {
    /// Reads a segment or a metadata snapshot. Returns the numbers of batches and damaged places.
    pub(super) fn read_segment(
        &mut self,
        file: &dyn Source,
        evidence: &mut Evidence,
    ) -> Result<(u64, u64), ImportError> {
        let (path, bytes) = (file.name(), read_binary(file)?);
        let (directory, mut partition) = locate(path);
        let (is_metadata, mut decoded) = (metadata::is_metadata(path, &bytes), Decoded::default());
        let segment = Segment::scan(path, &bytes, |batch, bytes| {
            !is_metadata || decoded.add_batch(batch, bytes)
        });
        if is_metadata {
            partition = METADATA_PARTITION;
            self.metadata.add(path, path, decoded);
        }
        let counts = (segment.batches.len() as u64, segment.damage_count);
        segment.emit(evidence, path, replica_name(directory), partition);
        Ok(counts)
    }

    /// Reads the cluster ID or the high watermarks, if `file` has them. Returns the lines used.
    pub(super) fn read_auxiliary(
        &mut self,
        file: &dyn Source,
        evidence: &mut Evidence,
    ) -> Result<u64, ImportError> {
        let (replica, partition) = locate(file.name());
        if ![UNKNOWN_PARTITION, METADATA_PARTITION].contains(&partition) {
            let key = (replica_name(replica).to_owned(), Some(partition.to_owned()));
            self.directories.entry(key).or_insert_with(|| file.name().to_owned());
        }
        let (directory, name) = split_path(file.name());
        if !["meta.properties", "replication-offset-checkpoint"].contains(&name) {
            return Ok(0);
        }
        let text = super::fields::plain(&read_text(file)?);
        if name == "meta.properties" {
            let id = super::fields::name(&text, "cluster.id=");
            self.metadata.cluster_ids.extend(id.map(|id| (directory.to_owned(), id.to_owned())));
            return Ok(id.is_some().into());
        }
        let entries = (1..).zip(text.lines()).filter_map(|(line, entry)| {
            let [topic, index, offset] = entry.split_whitespace().collect::<Vec<_>>()[..] else {
                return None;
            };
            Some(BrokerEvent {
                node: replica_name(directory).to_owned(),
                file: file.name().to_owned(),
                line: Some(line),
                wall_ns: None,
                partition: Some(format!("{topic}-{index}")),
                change: BrokerChange::Checkpoint { high_watermark: offset.parse().ok()? },
            })
        });
        let entries: Vec<_> = entries.collect();
        let (count, stated) =
            (entries.len(), text.lines().nth(1).and_then(|it| it.trim().parse().ok()));
        if count != stated.unwrap_or(0) || (stated.is_none() && file.size() > 0) {
            evidence.notes.push(format!("{} is malformed; {count} entries were read", file.name()));
        }
        self.checkpoints.extend(entries);
        Ok(count as u64)
    }

    /// Merges the metadata log into the events of text logs, and adds the checkpoints of the replicas
    /// whose segments are in `evidence`, or should be.
    pub(super) fn finish(mut self, logged: &mut Vec<BrokerEvent>, evidence: &mut Evidence) {
        let replicas: BTreeSet<_> =
            evidence.events.iter().map(|it| (&it.node, &it.partition)).collect();
        let copied: BTreeSet<_> = replicas.iter().map(|(node, _)| *node).collect();
        let mut empty = self.directories;
        empty.retain(|(node, partition), _| !replicas.contains(&(node, partition)));
        // If a data directory has no segment at all, they were probably left out of the copy.
        let total = empty.len();
        empty.retain(|(node, _), _| copied.contains(node));
        if let count @ 1.. = total - empty.len() {
            evidence.notes.push(format!(
                "replicas that were not examined, because their data directory has no segment at \
                 all: {count}; if the copy is complete, their records are lost"
            ));
        }
        self.checkpoints.retain(|it| {
            let has_records = it.change != BrokerChange::Checkpoint { high_watermark: 0 };
            replicas.contains(&(&it.node, &it.partition))
                || (empty.remove(&(it.node.clone(), it.partition.clone())).is_some() && has_records)
        });
        evidence.events.append(&mut self.checkpoints);
        evidence.events.extend(empty.into_iter().map(|((node, partition), file)| {
            let change = BrokerChange::SegmentDamage { offset: None, damage: Damage::NoSegment };
            BrokerEvent { node, file, line: None, wall_ns: None, partition, change }
        }));
        self.metadata.merge_into(logged, &mut evidence.notes);
    }
}
