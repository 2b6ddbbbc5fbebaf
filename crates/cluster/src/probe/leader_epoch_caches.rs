//! Reconstructs a leader's or follower's leader epoch cache from Fetch responses (R21, R22).
//!
//! A fetch far past the log end with last fetched epoch E returns a diverging epoch: the largest
//! epoch up to E and its end offset. That offset is where the next epoch starts, so the cache can
//! be walked from the newest epoch down.
//!
//! The log may change between requests, but the result holds for offsets below a previously read
//! high watermark. One response gives an upper bound on such an offset's epoch, and the next a
//! lower bound.

use std::collections::BTreeMap;

use history::Key;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::FetchResponse;
use wire::requests::FetchPosition;
use wire::{Connection, WireError, requests};

use super::client::{fetched_partitions, target};
use super::replicas::EpochStart;
use super::versions;

/// Maximum requests per probe, to limit the load on the node. Each covers all partitions.
const MAX_REQUESTS: usize = 8;
const PAST_LOG_END: i64 = i64::MAX;

/// Returns the leader epoch cache, oldest entry first, for each pair of partition and current
/// leader epoch. For a long cache only the newest entries are returned, so the first may start
/// after the log start offset.
pub(super) async fn leader_epoch_caches(
    connection: &mut Connection,
    keys: impl IntoIterator<Item = (&Key, i32)>,
) -> Result<BTreeMap<Key, Vec<EpochStart>>, WireError> {
    let mut walks: BTreeMap<&Key, (i32, Walk)> =
        keys.into_iter().map(|(key, epoch)| (key, (epoch, Walk::from(epoch)))).collect();
    for _ in 0..MAX_REQUESTS {
        let positions: Vec<_> = walks
            .iter()
            .filter_map(|(key, (leader_epoch, walk))| {
                let target = target(key, *leader_epoch)?;
                Some(FetchPosition { target, offset: PAST_LOG_END, last_fetched_epoch: walk.next? })
            })
            .collect();
        if positions.is_empty() {
            break;
        }
        let request = requests::fetch(&positions, 1);
        let response = match connection.send(versions::DIVERGING_FETCH, &request).await {
            Err(WireError::Unsupported { .. }) => return Ok(BTreeMap::new()),
            response => response?,
        };
        let mut lookups = read(&response);
        for (key, (_, walk)) in &mut walks {
            if walk.next.is_some() {
                walk.advance(lookups.remove(*key).unwrap_or(EpochLookup::Failed));
            }
        }
    }
    Ok(walks.into_iter().map(|(key, (_, walk))| (key.clone(), walk.entries())).collect())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EpochLookup {
    /// The largest epoch up to the requested one, and its end offset.
    Found {
        epoch: i32,
        end: i64,
        log_start: i64,
    },
    /// The replica has no records of the requested epoch or a later one.
    TooNew,
    Failed,
}

fn read(response: &FetchResponse) -> BTreeMap<Key, EpochLookup> {
    fetched_partitions(response)
        .map(|(key, partition)| {
            let diverging = &partition.diverging_epoch;
            let lookup = match ResponseError::try_from_code(partition.error_code) {
                None if diverging.epoch >= 0 && diverging.end_offset >= 0 => EpochLookup::Found {
                    epoch: diverging.epoch,
                    end: diverging.end_offset,
                    log_start: partition.log_start_offset,
                },
                Some(ResponseError::OffsetOutOfRange) => EpochLookup::TooNew,
                _ => EpochLookup::Failed,
            };
            (key, lookup)
        })
        .collect()
}

/// State of the backward walk through one replica's epochs.
#[derive(Debug)]
struct Walk {
    /// The next epoch to request, or `None` when finished.
    next: Option<i32>,
    /// The oldest epoch found and its end offset. Its start offset is not yet known.
    oldest: Option<(i32, i64)>,
    /// Completed entries, newest first.
    starts: Vec<EpochStart>,
}

impl Walk {
    fn from(newest: i32) -> Self {
        Self { next: (newest >= 0).then_some(newest), oldest: None, starts: Vec::new() }
    }

    fn advance(&mut self, response: EpochLookup) {
        let requested = self.next.take();
        match response {
            EpochLookup::Failed => {}
            EpochLookup::TooNew => {
                self.next = requested.filter(|epoch| *epoch > 0).map(|epoch| epoch - 1);
            }
            EpochLookup::Found { epoch, end, log_start } => {
                if let Some((known, known_end)) = self.oldest {
                    // Epoch 0 has no predecessor, so it starts at the log start offset. Requesting
                    // it twice gives a log start offset from after the first response, so records
                    // deleted earlier are not attributed to it.
                    let start = if known == 0 { log_start } else { end };
                    if start > known_end {
                        return;
                    }
                    self.starts.push(EpochStart { epoch: known, start });
                    if known == 0 || start <= log_start {
                        return;
                    }
                }
                self.oldest = Some((epoch, end));
                self.next = Some((epoch - 1).max(0));
            }
        }
    }

    fn entries(mut self) -> Vec<EpochStart> {
        self.starts.reverse();
        self.starts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates the response of a replica whose log spans `log_start` to `log_end`.
    fn respond(
        entries: &[(i32, i64)],
        (log_start, log_end): (i64, i64),
        requested: i32,
    ) -> EpochLookup {
        let next = entries.iter().find(|(epoch, _)| *epoch > requested);
        let own = entries.iter().rev().find(|(epoch, _)| *epoch <= requested);
        match (own, next) {
            (Some((epoch, _)), None) if *epoch < requested => EpochLookup::TooNew,
            (own, next) => EpochLookup::Found {
                epoch: own.map_or(requested, |(epoch, _)| *epoch),
                end: next.map_or(log_end, |(_, start)| *start),
                log_start,
            },
        }
    }

    fn walked(entries: &[(i32, i64)], log: (i64, i64), newest: i32) -> (Vec<(i32, i64)>, usize) {
        let mut walk = Walk::from(newest);
        let mut request_count = 0;
        while let Some(epoch) = walk.next.filter(|_| request_count < MAX_REQUESTS) {
            request_count += 1;
            walk.advance(respond(entries, log, epoch));
        }
        (walk.entries().iter().map(|entry| (entry.epoch, entry.start)).collect(), request_count)
    }

    #[test]
    fn short_cache_is_read_completely() {
        for (entries, log, newest, request_count) in [
            (&[(0, 0)][..], (0, 9), 0, 2),
            (&[(0, 0), (2, 5), (3, 9)], (0, 9), 3, 4),
            // The follower has no records of the newest epoch yet.
            (&[(0, 0), (2, 5)], (0, 9), 4, 5),
            // The log start offset has advanced.
            (&[(5, 50), (7, 60)], (50, 70), 7, 3),
        ] {
            assert_eq!(walked(entries, log, newest), (entries.to_vec(), request_count));
        }
    }

    #[test]
    fn long_cache_yields_only_newest_entries() {
        let entries: Vec<(i32, i64)> =
            (0..20).map(|epoch| (epoch, i64::from(epoch) * 10)).collect();
        let (found, request_count) = walked(&entries, (0, 200), 19);
        assert_eq!((&found[..], request_count), (&entries[13..], MAX_REQUESTS));
    }

    #[test]
    fn records_deleted_during_walk_are_not_attributed_to_an_epoch() {
        let mut walk = Walk::from(1);
        walk.advance(EpochLookup::Found { epoch: 1, end: 90, log_start: 0 });
        walk.advance(EpochLookup::Found { epoch: 0, end: 50, log_start: 0 });
        walk.advance(EpochLookup::Found { epoch: 0, end: 70, log_start: 70 });
        assert_eq!(walk.entries(), [EpochStart { epoch: 1, start: 50 }]);
    }

    #[test]
    fn error_response_stops_further_epoch_requests() {
        let mut walk = Walk::from(3);
        walk.advance(EpochLookup::Failed);
        assert_eq!((walk.next, walk.entries()), (None, vec![]));
    }
}
