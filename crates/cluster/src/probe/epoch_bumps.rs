//! Finds producer epoch bumps with Fetch, for systems whose disks the rig cannot read.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Key, LogBoundsValue};
use tokio::time::sleep;
use wire::requests::NO_EPOCH;
use wire::{requests, versions};

use super::client::{fetched_partitions, send, target};
use crate::batches::{read_header, read_numbers};
use crate::deadline::Deadline;
use crate::node::NodeSpec;

const FETCH_BYTES: i32 = 1 << 20;
/// Time without progress after which the scan is abandoned.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Reads a partition within `bounds` from its leader, and returns the base offsets of the batches
/// in which a producer bumped its epoch. Returns `None` if it cannot be read completely.
pub async fn epoch_bumps(
    nodes: &[NodeSpec],
    partition: &Key,
    bounds: &LogBoundsValue,
) -> Option<Vec<i64>> {
    let leader = nodes.iter().find(|node| node.name.to_string() == bounds.leader)?;
    let mut scan = Scan { next: bounds.log_start, ..Scan::default() };
    let mut deadline = Deadline::after(STALL_TIMEOUT);
    while scan.next < bounds.high_watermark {
        let offset = scan.next;
        let request = requests::fetch(&[target(partition, NO_EPOCH)?.at(offset)], FETCH_BYTES);
        if let Ok(response) = send(leader, versions::FETCH, &request, STALL_TIMEOUT).await {
            for (_, data) in fetched_partitions(&response) {
                scan.add(data.records.as_deref().unwrap_or_default());
            }
        }
        if scan.next > offset {
            deadline = Deadline::after(STALL_TIMEOUT);
        } else if deadline.expiry().is_some() {
            return None;
        } else {
            sleep(RETRY_BACKOFF).await;
        }
    }
    Some(scan.bumps)
}

#[derive(Default)]
struct Scan {
    next: i64,
    /// The highest epoch of each producer ID.
    epochs: BTreeMap<i64, i16>,
    bumps: Vec<i64>,
}

impl Scan {
    fn add(&mut self, mut batches: &[u8]) {
        while let Some((mark, size)) = read_header(batches) {
            if let Some(numbers) = batches.first_chunk().and_then(read_numbers) {
                let (id, epoch) = numbers.producer;
                let highest = self.epochs.entry(id).or_insert(epoch);
                if epoch > *highest {
                    *highest = epoch;
                    self.bumps.push(mark.first);
                }
            }
            self.next = self.next.max(mark.last.saturating_add(1));
            batches = batches.get(size..).unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests {
    use history::BatchMark;

    use super::*;
    use crate::batches::tests::batch;

    #[test]
    fn only_a_higher_epoch_of_a_known_producer_is_a_bump() {
        let mut log = Vec::new();
        for (first, (id, epoch)) in (0..).zip([(7_i64, 0_i16), (8, 3), (7, 1), (7, 1)]) {
            let mut bytes = batch(BatchMark { first, last: first, epoch: 0, crc: 0 }, 5);
            bytes[43..51].copy_from_slice(&id.to_be_bytes());
            bytes[51..53].copy_from_slice(&epoch.to_be_bytes());
            bytes[53..57].fill(0);
            log.extend(bytes);
        }
        let mut scan = Scan::default();
        scan.add(&log);
        assert_eq!((scan.next, scan.bumps), (4, vec![2]));
    }
}
