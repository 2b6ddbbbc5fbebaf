//! Group commit: the requests that arrive during a partition's fsync share its next one. Partitions
//! are synced concurrently, so that a slow file delays only its own partition.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use replication::types::PartitionId;
use tokio::sync::mpsc;

use crate::blocking;
use crate::fatal::Fatal;
use crate::replica::partition::Partition;

/// Syncs queued partitions until the channel closes.
pub async fn run(mut unsynced: mpsc::UnboundedReceiver<Arc<Partition>>, fatal: Fatal) {
    let mut running = FuturesUnordered::new();
    // For each partition that is being synced, the request that has arrived since, if any.
    let mut waiting: BTreeMap<PartitionId, Option<Arc<Partition>>> = BTreeMap::new();
    loop {
        let next = tokio::select! {
            biased;
            Some(synced) = running.next() => match synced {
                Ok(id) => waiting.remove(&id).flatten(),
                // Retrying is unsafe: after a failure, fsync may succeed without writing the data.
                Err(reason) => return fatal.stop(reason),
            },
            requested = unsynced.recv() => match requested {
                Some(partition) => Some(partition),
                None => return,
            },
        };
        let Some(partition) = next else { continue };
        match waiting.entry(partition.id) {
            Entry::Occupied(mut entry) => *entry.get_mut() = Some(partition),
            Entry::Vacant(entry) => {
                entry.insert(None);
                running.push(sync(partition));
            }
        }
    }
}

/// Fsyncs the log and advances its synced offset. An error names the partition.
async fn sync(partition: Arc<Partition>) -> Result<PartitionId, String> {
    let work = move || partition.sync_if_dirty().map(|()| partition.id);
    blocking::FOREGROUND.run(work).await.unwrap_or_else(|error| Err(format!("fsync: {error}")))
}
