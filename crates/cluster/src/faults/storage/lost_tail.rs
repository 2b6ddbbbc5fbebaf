//! Does to the logs of a killed node what a power loss can do, without a file system of its own.
//!
//! A broker without a flush config syncs a segment only once it is rolled, or at a clean shutdown,
//! and then raises the log's recovery point. The batches of the last segment from that point on may
//! therefore be missing after a power loss. Of those, the damage starts in the newer half, and among
//! the last [`MAX_BATCHES`].
//!
//! The recovery point is only the broker's claim. If the kernel shows that a rolled segment was not
//! synced, the last batch of the oldest such segment is damaged instead. A correct broker leaves one
//! only just after the roll, and then recovers it.
//!
//! A flush config syncs without updating the recovery point on disk. A log that syncs each write loses
//! nothing. One that may have synced some of those batches stays intact too, but is reported, because a
//! real power loss could take the rest.
//!
//! Logs alternate between the two [`Tear`]s. Recovery must drop the damaged batch and all later ones
//! in either case. No other file is changed.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;

use history::{FlushPolicy, Key};

use super::on_disk::{RECOVERY_POINTS, offset_of, segments};
use super::unwritten::ends_unwritten;
use crate::nodes::node::NodeSpec;
use crate::shared::batches::{HEADER_BYTES, read_header};

/// More than a follower lags behind, so that the damage reaches committed records.
const MAX_BATCHES: usize = 16;

/// The state in which a power loss leaves a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tear {
    /// The file ends inside it.
    Cut,
    /// The file has its whole length, but a page was never written. Only the checksum shows that.
    Zeroed,
}

/// The place of a batch in its segment.
#[derive(Clone, Copy)]
struct Extent {
    first_offset: i64,
    position: u64,
    bytes: usize,
}

/// The logs of one node that had records above their recovery point, and do not sync each write.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LostTails {
    /// The first lost offset of each torn log.
    pub lost_from: BTreeMap<String, i64>,
    /// The intact logs, of which it is unknown how far they were synced.
    pub undetermined: Vec<String>,
}

#[derive(Debug, PartialEq, Eq)]
enum Tail {
    Synced,
    Undetermined,
    LostFrom(i64),
}

/// Damages the replicas of `keys` on the stopped `node`. `policies` returns those that a replica has
/// had, the current one last.
pub(crate) fn lose_tails(
    node: &NodeSpec,
    keys: &[Key],
    policies: impl Fn(&Key) -> Vec<FlushPolicy>,
) -> io::Result<LostTails> {
    let mut tails = LostTails::default();
    for (key, tear) in keys.iter().zip([Tear::Cut, Tear::Zeroed].into_iter().cycle()) {
        // Where the kernel cannot tell, only the recovery point counts.
        let is_unsynced = |file: &File| ends_unwritten(file).unwrap_or(false);
        match lose_tail(node, key, tear, &policies(key), is_unsynced)? {
            Tail::Synced => {}
            Tail::Undetermined => tails.undetermined.push(key.to_string()),
            Tail::LostFrom(offset) => drop(tails.lost_from.insert(key.to_string(), offset)),
        }
    }
    Ok(tails)
}

fn lose_tail(
    node: &NodeSpec,
    key: &Key,
    tear: Tear,
    policies: &[FlushPolicy],
    is_unsynced: impl Fn(&File) -> bool,
) -> io::Result<Tail> {
    if policies.last().is_some_and(|it| it.syncs_each_write()) {
        return Ok(Tail::Synced);
    }
    let data = node.log_dir_of(key);
    let mut rolled = match segments(&data.join(key.as_str())) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && data.is_dir() => Vec::new(),
        found => found?,
    };
    let open = |path| OpenOptions::new().read(true).write(true).open(path);
    let Some((_, active)) = rolled.pop() else { return Ok(Tail::Synced) };
    for (base, path) in rolled {
        let file = open(path)?;
        if is_unsynced(&file)
            && let Some(batch) = newest_batches(&file, base)?.0.pop_back()
        {
            return damage(&file, batch, tear);
        }
    }
    let file = open(active)?;
    let recovery_point = offset_of(&data.join(RECOVERY_POINTS), key)?.unwrap_or(0);
    let (newest, end) = newest_batches(&file, recovery_point)?;
    let Some(batch) = newest.get(newest.len() / 2) else { return Ok(Tail::Synced) };
    if policies.iter().any(|it| it.may_sync_within(end.abs_diff(recovery_point))) {
        return Ok(Tail::Undetermined);
    }
    damage(&file, *batch, tear)
}

fn damage(segment: &File, batch: Extent, tear: Tear) -> io::Result<Tail> {
    let records = batch.position + HEADER_BYTES as u64;
    match tear {
        // A batch that compaction has emptied has only a header.
        Tear::Zeroed if batch.bytes > HEADER_BYTES => {
            segment.write_all_at(&vec![0; batch.bytes - HEADER_BYTES], records)?;
        }
        Tear::Zeroed | Tear::Cut => segment.set_len(batch.position + batch.bytes as u64 / 2)?,
    }
    Ok(Tail::LostFrom(batch.first_offset))
}

/// Returns the last batches that start at offset `from` or later, and their end offset.
fn newest_batches(segment: &File, from: i64) -> io::Result<(VecDeque<Extent>, i64)> {
    let (length, mut position, mut end) = (segment.metadata()?.len(), 0, from);
    let (mut newest, mut header) = (VecDeque::new(), [0; HEADER_BYTES]);
    while position + HEADER_BYTES as u64 <= length {
        segment.read_exact_at(&mut header, position)?;
        // The kill may have interrupted a write.
        let whole = read_header(&header).filter(|(_, bytes)| position + *bytes as u64 <= length);
        let Some((mark, bytes)) = whole else { break };
        if mark.first >= from {
            if newest.len() == 2 * MAX_BATCHES {
                newest.pop_front();
            }
            newest.push_back(Extent { first_offset: mark.first, position, bytes });
            end = mark.last.saturating_add(1);
        }
        position += bytes as u64;
    }
    Ok((newest, end))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::shared::batches::tests::{batch, mark};

    /// Returns what a log of `count` batches loses, and its segment before and after that.
    fn damaged(count: i64, recovery_point: i64, tear: Tear) -> (Tail, Vec<u8>, Vec<u8>) {
        damaged_under(&[], count, recovery_point, tear)
    }

    fn damaged_under(
        policies: &[FlushPolicy],
        count: i64,
        recovery_point: i64,
        tear: Tear,
    ) -> (Tail, Vec<u8>, Vec<u8>) {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::sample(1, dir.path());
        let segment = node.data_dir().join("t-0/00000000000000000000.log");
        fs::create_dir_all(segment.parent().unwrap()).unwrap();
        let mut before = Vec::new();
        for offset in 0..count {
            let mut bytes = batch(mark(offset, offset, 0, 0), 9);
            bytes[HEADER_BYTES..].fill(7);
            before.extend(bytes);
        }
        fs::write(&segment, &before).unwrap();
        let checkpoint = format!("0\n1\nt 0 {recovery_point}\n");
        fs::write(node.data_dir().join(RECOVERY_POINTS), checkpoint).unwrap();
        let lost = lose_tail(&node, &Key::from("t-0"), tear, policies, |_| true).unwrap();
        (lost, before, fs::read(segment).unwrap())
    }

    #[test]
    fn only_the_newest_batches_from_the_recovery_point_on_are_lost() {
        for (count, recovery_point, expected) in
            [(100, 0, Some(84)), (10, 0, Some(5)), (10, 9, Some(9)), (10, 10, None), (0, 0, None)]
        {
            let (lost, before, after) = damaged(count, recovery_point, Tear::Cut);
            let tail = expected.map_or(Tail::Synced, Tail::LostFrom);
            assert_eq!(lost, tail, "{count} batches, synced up to {recovery_point}");
            assert!(before.starts_with(&after) && (before == after) == expected.is_none());
        }
    }

    #[test]
    fn record_that_a_flush_config_may_have_synced_is_never_lost() {
        for (configs, expected) in [
            ("log.durability=fsync", Tail::Synced),
            ("flush.ms=5 flush.messages=1", Tail::Synced),
            ("flush.messages=1 segment.ms=9", Tail::Undetermined),
            ("log.flush.interval.ms=200", Tail::Undetermined),
            ("flush.messages=8", Tail::Undetermined),
            ("flush.messages=9", Tail::LostFrom(6)),
        ] {
            let pairs = configs.split(' ').filter_map(|it| it.split_once('='));
            let policies: Vec<_> =
                pairs.map(|it| FlushPolicy::of(|name| (name == it.0).then_some(it.1))).collect();
            let (tail, before, after) = damaged_under(&policies, 10, 2, Tear::Cut);
            assert_eq!(before != after, matches!(expected, Tail::LostFrom(_)), "{configs}");
            assert_eq!(tail, expected, "{configs}");
        }
    }

    #[test]
    fn zeroed_batch_keeps_its_header_and_its_successors() {
        let (lost, mut expected, after) = damaged(4, 0, Tear::Zeroed);
        let bytes = expected.len() / 4;
        expected[2 * bytes + HEADER_BYTES..3 * bytes].fill(0);
        assert_eq!((lost, after), (Tail::LostFrom(2), expected));
    }

    #[test]
    fn oldest_unsynced_rolled_segment_is_torn_whatever_the_recovery_point_claims() {
        // The segments have 1 to 4 batches, and the last one is active.
        for (unsynced, expected) in
            [(&[2, 3, 4][..], Tail::LostFrom(2)), (&[3], Tail::LostFrom(5)), (&[4], Tail::Synced)]
        {
            let dir = tempfile::tempdir().unwrap();
            let node = NodeSpec::sample(1, dir.path());
            let log = node.data_dir().join("t-0");
            fs::create_dir_all(&log).unwrap();
            for offsets in [0..1, 1..3, 3..6, 6..10] {
                let path = log.join(format!("{:020}.log", offsets.start));
                let batches: Vec<_> = offsets.flat_map(|it| batch(mark(it, it, 0, 0), 9)).collect();
                fs::write(path, batches).unwrap();
            }
            fs::write(node.data_dir().join(RECOVERY_POINTS), "0\n1\nt 0 10\n").unwrap();
            let bytes = batch(mark(0, 0, 0, 0), 9).len() as u64;
            let is_unsynced =
                |it: &File| unsynced.contains(&(it.metadata().unwrap().len() / bytes));
            let tail = lose_tail(&node, &Key::from("t-0"), Tear::Cut, &[], is_unsynced);
            assert_eq!(tail.unwrap(), expected, "{unsynced:?}");
        }
    }

    #[test]
    fn node_without_the_replica_loses_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::sample(1, dir.path());
        fs::create_dir_all(node.data_dir()).unwrap();
        let tails = lose_tails(&node, &[Key::from("t-0")], |_| Vec::new());
        assert_eq!(tails.unwrap(), LostTails::default());
    }
}
