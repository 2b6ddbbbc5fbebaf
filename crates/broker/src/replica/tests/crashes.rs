//! Recovers a store from every state that a power loss can leave during a sequence of operations,
//! and checks the invariants in [`crate::log`].
//!
//! `CRASH_DEPTH=N` also runs every sequence of N further steps after each of [`SEQUENCES`].

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::records::Compression;

use self::Step::{
    Append, Checkpoint, Compact, DeleteBefore, Elect, Expire, Flush, Kill, PowerLoss, Recreate,
    Restart, Roll, TruncateFully, TruncateTo,
};
use super::*;
use crate::log::batch::{HEADER_BYTES, place, stamp};
use crate::log::batches;
use crate::log::crash_states::{self, Image};
use crate::log::records::tests::encoded;

const ID: PartitionId = PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
/// The first key of a batch follows five fields of one byte each.
const KEY_POSITION: usize = HEADER_BYTES + 5;

/// A batch has two offsets, and a segment three batches.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Appends one batch per key. `_` skips a batch, as a follower of a compacted log does.
    Append(&'static str),
    /// Appends a batch in a new leader epoch, and checkpoints the epoch.
    Elect,
    /// Appends a batch in a new segment.
    Roll,
    /// Fsyncs the log.
    Flush,
    /// Fsyncs the log and checkpoints its recovery point.
    Checkpoint,
    TruncateTo(i64),
    TruncateFully(i64),
    Compact,
    DeleteBefore(i64),
    /// Deletes all segments by retention.
    Expire,
    /// Deletes the log and creates it again.
    Recreate,
    /// Restarts after a clean shutdown.
    Restart,
    /// Restarts with the page cache intact.
    Kill,
    /// Restarts without any unsynced change.
    PowerLoss,
}

const SEQUENCES: &[&[Step]] = &[
    &[Append("abcdefg"), Flush],
    &[Append("abc"), Checkpoint, Append("d"), Kill, Checkpoint],
    &[Append("abc_d"), Flush, Restart],
    &[Append("abc"), Checkpoint, TruncateTo(3), Elect, Append("de")],
    &[Append("abcd"), Flush, Append("efg"), Checkpoint, TruncateTo(4)],
    &[Append("abcd"), Flush, Append("efg"), Checkpoint, TruncateFully(20), Append("a")],
    &[Append("abcd"), Flush, Append("efg"), Flush, DeleteBefore(12)],
    &[Append("abcd"), DeleteBefore(3), PowerLoss, Append("a")],
    &[Append("abcd"), Checkpoint, Expire, Append("a"), Recreate],
    &[Append("a"), Flush, Append("b"), Elect, PowerLoss, Append("cd")],
    &[Append("abcd"), Flush, Append("bce"), Compact, TruncateTo(4), Append("fgh")],
    &[Append("aaaa"), Flush, Append("aab"), Checkpoint, Compact],
    &[Append("ab"), Roll, Flush, Roll, Checkpoint, Compact],
    &[Append("a__b"), Flush, TruncateTo(4), Roll, Flush],
];

const FURTHER_STEPS: &[Step] = &[
    Append("ab"),
    Append("_c"),
    Elect,
    Roll,
    Flush,
    Checkpoint,
    TruncateTo(3),
    TruncateTo(6),
    TruncateFully(40),
    Compact,
    DeleteBefore(7),
    Expire,
    Recreate,
    Restart,
    Kill,
    PowerLoss,
];

/// The last record of a batch. Timestamps are unique and increase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Entry {
    offset: Offset,
    epoch: LeaderEpoch,
    key: u8,
    timestamp: i64,
}

/// What a store serves.
#[derive(Debug, Default)]
struct View {
    start: Offset,
    synced_end: Offset,
    end: Offset,
    entries: Vec<Entry>,
}

impl View {
    /// Reads all batches, and checks the indexes and leader epochs against them.
    fn of(store: &Store) -> Result<Self> {
        ensure!(!store.is_damaged(), "a crash was taken for damage");
        let (start, end) = (store.log_start(), store.log_end());
        let (mut next, mut entries) = (start, Vec::new());
        while let Some(slice) = store.slice(next, end, 1, true)? {
            let bytes = slice.read()?;
            let (_, batch) = batches(&bytes).next().unwrap()?;
            let (offset, epoch) = (batch.last_offset(), batch.leader_epoch);
            let entry =
                Entry { offset, epoch, key: bytes[KEY_POSITION], timestamp: batch.max_timestamp };
            ensure!(store.epochs().epoch_of(offset) == Some(epoch), "wrong epoch at {offset}");
            let found = store
                .log_for_reading()
                .offset_for_timestamp(entry.timestamp)?
                .map(|(_, offset)| offset);
            ensure!(found == Some(batch.base_offset.max(start)), "wrong time index at {offset}");
            entries.push(entry);
            next = batch.next_offset();
        }
        Ok(Self { start, synced_end: store.synced_end(), end, entries })
    }

    /// Checks a log that was recovered from a crash between the states `before` and `after`.
    fn check(&self, before: &Self, after: &Self) -> Result<()> {
        let written = [&before.entries[..], &after.entries[..]].concat();
        ensure!(self.start <= before.start.max(after.start), "starts at {}", self.start);
        ensure!(self.end <= before.end.max(after.end), "ends at {}", self.end);
        for entry in &self.entries {
            ensure!(written.contains(entry), "removed offset {} is back", entry.offset);
        }
        for lost in written.iter().filter(|entry| !self.entries.contains(entry)) {
            let offset = lost.offset;
            let is_superseded =
                self.entries.iter().any(|it| it.key == lost.key && it.offset > offset);
            let is_retained = after.entries.contains(lost);
            let is_inside = (self.start..self.end).contains(&offset);
            ensure!(!is_inside || (is_superseded && !is_retained), "hole at offset {offset}");
            ensure!(!is_retained || offset >= before.synced_end, "lost synced offset {offset}");
        }
        Ok(())
    }
}

fn keyed_batch(offset: Offset, epoch: LeaderEpoch, key: u8, timestamp: i64) -> Vec<u8> {
    let records = [0, 1].map(|suffix| (Some(vec![key, suffix]), Some(vec![0])));
    let mut bytes = encoded(0, &records, Compression::None).to_vec();
    place(&mut bytes, offset, epoch);
    stamp(&mut bytes, timestamp);
    bytes
}

fn open_store(root: &Path, settings: &LogSettings) -> Result<Store> {
    Ok(Store::open(&LogDirectory::open(root, NodeId(1), "c")?, "t", ID, settings)?)
}

struct Explorer {
    settings: LogSettings,
    live: TempDir,
    crashed: TempDir,
    timestamp: i64,
    hasher: RandomState,
    /// The result of recovery, by the hash of the crash state.
    recovered: HashMap<u64, View>,
}

impl Explorer {
    fn new(compacts: bool) -> Self {
        let settings = LogSettings {
            segment_bytes: 3 * keyed_batch(Offset(0), LeaderEpoch(0), 0, 0).len() as u64,
            index_interval_bytes: 0,
            min_dirty_ratio: 0.0,
            compacts,
            ..LogSettings::default()
        };
        // Most of the time goes into creating files, which is faster in memory.
        let dir = || tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let (hasher, recovered) = Default::default();
        Self { settings, live: dir(), crashed: dir(), timestamp: 0, hasher, recovered }
    }

    fn append(&mut self, store: &mut Store, keys: &str) -> Result<()> {
        let epoch = store.epochs().latest().map_or(LeaderEpoch(0), |latest| latest.epoch);
        for (offset, key) in (store.log_end().0..).step_by(2).zip(keys.bytes()) {
            self.timestamp += 1;
            if key != b'_' {
                store.append_fetched(&keyed_batch(Offset(offset), epoch, key, self.timestamp))?;
            }
        }
        Ok(())
    }

    fn apply(&mut self, mut store: Store, step: Step) -> Result<Store> {
        let end = store.log_end();
        match step {
            Append(keys) => self.append(&mut store, keys)?,
            Elect => {
                store.assign_epoch(LeaderEpoch(self.timestamp.try_into()?));
                self.append(&mut store, "z")?;
                store.begin_sync()?;
            }
            Roll => {
                store.set_settings(LogSettings { segment_bytes: 0, ..self.settings.clone() });
                self.append(&mut store, "r")?;
                store.set_settings(self.settings.clone());
            }
            Flush | Checkpoint => {
                let ticket = store.begin_sync()?;
                ticket.run()?;
                store.synced(&ticket);
            }
            TruncateTo(offset) => store.truncate_to(Offset(offset).max(store.log_start()))?,
            TruncateFully(offset) => store.truncate_fully_and_start_at(Offset(offset))?,
            Compact | DeleteBefore(_) | Expire => edit_head(&mut store, step)?,
            Recreate => drop(store.delete()?),
            Restart => {
                store.close(end)?;
                store.directory.close(None)?;
            }
            Kill => {}
            PowerLoss => {
                crash_states::restore(self.live.path(), &crash_states::current()[0]);
                crash_states::track(self.live.path());
            }
        }
        match step {
            Checkpoint => {
                store.directory.write_checkpoint_of(
                    OffsetCheckpoint::RecoveryPoint,
                    "t",
                    ID,
                    end,
                )?;
                Ok(store)
            }
            Recreate | Restart | Kill | PowerLoss => {
                drop(store);
                open_store(self.live.path(), &self.settings)
            }
            _ => Ok(store),
        }
    }

    /// Recovers from `image`, and checks that the log then accepts appends across a roll.
    fn recover(&self, image: &Image) -> Result<View> {
        crash_states::restore(self.crashed.path(), image);
        let mut store = open_store(self.crashed.path(), &self.settings)?;
        let recovered = View::of(&store)?;
        // Batches of another size expose stale index entries.
        for timestamp in 1_000..1_004 {
            let mut bytes = keyed_batch(store.log_end(), LeaderEpoch(1_000), 0, timestamp);
            if timestamp % 2 == 0 {
                bytes = encoded(0, &[(Some(vec![0]), None)], Compression::None).to_vec();
                place(&mut bytes, store.log_end(), LeaderEpoch(1_000));
                stamp(&mut bytes, timestamp);
            }
            store.append_fetched(&bytes)?;
        }
        ensure!(View::of(&store)?.entries.len() == recovered.entries.len() + 4, "lost an append");
        Ok(recovered)
    }

    fn check(&mut self, image: &Image, before: &View, after: &View) -> Result<()> {
        let sizes = || {
            let sizes: Vec<_> = image.iter().map(|(path, bytes)| (path, bytes.len())).collect();
            format!("file sizes {sizes:?}")
        };
        let hash = self.hasher.hash_one(image);
        let view = match self.recovered.remove(&hash) {
            Some(view) => view,
            None => crash_states::untracked(|| self.recover(image)).with_context(sizes)?,
        };
        self.recovered.entry(hash).or_insert(view).check(before, after).with_context(sizes)
    }

    fn run(&mut self, steps: &[Step]) -> Result<()> {
        // A generated file would have a random directory ID, and make equal states differ.
        let meta = ("meta.properties".into(), b"cluster.id=c\nnode.id=1\n"[..].into());
        crash_states::restore(self.live.path(), &[meta].into());
        crash_states::track(self.live.path());
        self.timestamp = 0;
        let mut store = open_store(self.live.path(), &self.settings)?;
        let (mut before, mut checked) = (View::default(), Vec::new());
        for step in steps {
            store = self.apply(store, *step)?;
            let after = View::of(&store)?;
            let context = |error: anyhow::Error| error.context(format!("{step:?}"));
            let current = crash_states::current();
            for image in crash_states::take_past().iter().filter(|it| !checked.contains(*it)) {
                self.check(image, &before, &after).map_err(context)?;
            }
            for image in &current {
                self.check(image, &after, &after).map_err(context)?;
            }
            // A crash of the process loses nothing.
            let whole = View { synced_end: after.end, entries: after.entries.clone(), ..after };
            self.check(current.last().unwrap(), &whole, &whole).map_err(context)?;
            (before, checked) = (after, current);
        }
        Ok(())
    }
}

/// Changes the older segments on a fork, as a partition does.
fn edit_head(store: &mut Store, step: Step) -> Result<()> {
    let end = store.log_end();
    let expired = if matches!(step, Expire) { store.begin_retention(end, i64::MAX)? } else { None };
    let mut fork = store.fork_head();
    match (step, expired, store.begin_compaction(end, 0)) {
        (DeleteBefore(offset), ..) => fork.advance_log_start(Offset(offset))?,
        (Expire, Some(start), _) => _ = fork.finish_retention(start)?,
        (Compact, _, Some(compaction)) => _ = fork.finish_compaction(&compaction.run()?)?,
        _ => {}
    }
    store.adopt_head(&mut fork, &[]);
    Ok(())
}

fn explore(compacts: bool, sequences: &[&[Step]]) {
    let mut sequences: Vec<Vec<Step>> = sequences.iter().map(|steps| steps.to_vec()).collect();
    for _ in 0..std::env::var("CRASH_DEPTH").map_or(0, |depth| depth.parse().unwrap()) {
        let extend = |steps: Vec<Step>| {
            FURTHER_STEPS.iter().map(move |next| [&steps[..], &[*next]].concat())
        };
        sequences = sequences.into_iter().flat_map(extend).collect();
    }
    let mut explorer = Explorer::new(compacts);
    let failures: Vec<String> = sequences
        .iter()
        .filter_map(|steps| explorer.run(steps).err().map(|error| format!("{steps:?}: {error:#}")))
        .collect();
    println!("{} sequences, {} crash states", sequences.len(), explorer.recovered.len());
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn compacted_log_recovers_a_prefix_from_every_crash_state() {
    explore(true, SEQUENCES);
}

/// The cleanup policy must not affect recovery, so the sequences that only append suffice.
#[test]
fn plain_log_recovers_a_prefix_from_every_crash_state() {
    explore(false, &SEQUENCES[..3]);
}
