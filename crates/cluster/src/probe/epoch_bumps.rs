//! Finds producer epoch bumps with Fetch, for systems whose disks the rig cannot read.

use std::collections::BTreeMap;

use history::{Key, LogBoundsValue};

use super::log_scan::scan_log;
use crate::nodes::node::NodeSpec;
use crate::shared::batches::{read_header, read_numbers};

/// Reads a partition within `bounds` from its leader, and returns the base offsets of the batches
/// in which a producer bumped its epoch. Returns `None` if it cannot be read completely.
pub async fn epoch_bumps(
    nodes: &[NodeSpec],
    partition: &Key,
    bounds: &LogBoundsValue,
) -> Option<Vec<i64>> {
    let mut scan = Scan::default();
    scan_log(nodes, partition, bounds, |batch| scan.add(batch)).await?;
    Some(scan.bumps)
}

#[derive(Default)]
struct Scan {
    /// The highest epoch of each producer ID.
    epochs: BTreeMap<i64, i16>,
    bumps: Vec<i64>,
}

impl Scan {
    fn add(&mut self, batch: &[u8]) {
        if let Some((mark, _)) = read_header(batch)
            && let Some(numbers) = batch.first_chunk().and_then(read_numbers)
            && !numbers.is_transactional
        {
            let (id, epoch) = numbers.producer;
            let highest = self.epochs.entry(id).or_insert(epoch);
            if epoch > *highest {
                *highest = epoch;
                self.bumps.push(mark.first);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use history::BatchMark;

    use super::*;
    use crate::shared::batches::tests::batch;

    #[test]
    fn only_a_higher_epoch_of_a_known_non_transactional_producer_is_a_bump() {
        let mut scan = Scan::default();
        let batches = [(7_i64, 0_i16, 0), (8, 3, 0), (7, 1, 0), (7, 1, 0), (8, 4, 1 << 4)];
        for (first, (id, epoch, attributes)) in (0..).zip(batches) {
            let mut bytes = batch(BatchMark { first, last: first, epoch: 0, crc: 0 }, 5);
            bytes[43..51].copy_from_slice(&id.to_be_bytes());
            bytes[51..53].copy_from_slice(&epoch.to_be_bytes());
            bytes[53..57].fill(0);
            bytes[22] = attributes;
            scan.add(&bytes);
        }
        assert_eq!(scan.bumps, [2]);
    }
}
