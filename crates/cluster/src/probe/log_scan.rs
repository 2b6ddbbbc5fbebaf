//! Reads the batches of a partition from its leader, with `read_uncommitted` Fetch requests.

use std::time::Duration;

use history::{Key, LogBoundsValue};
use tokio::time::sleep;
use wire::requests;
use wire::requests::NO_EPOCH;

use super::client::{fetched_partitions, send, target};
use super::versions;
use crate::nodes::node::NodeSpec;
use crate::shared::batches::read_header;
use crate::shared::deadline::Deadline;

const FETCH_BYTES: i32 = 1 << 20;
/// Time without progress after which the scan is abandoned.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Passes each batch within `bounds` to `visit`. Returns `None` if not all could be read.
pub async fn scan_log(
    nodes: &[NodeSpec],
    partition: &Key,
    bounds: &LogBoundsValue,
    mut visit: impl FnMut(&[u8]),
) -> Option<()> {
    let leader = nodes.iter().find(|node| node.name.to_string() == bounds.leader)?;
    let mut next = bounds.log_start;
    let mut deadline = Deadline::after(STALL_TIMEOUT);
    while next < bounds.high_watermark {
        let offset = next;
        let request = requests::fetch(&[target(partition, NO_EPOCH)?.at(offset)], FETCH_BYTES);
        if let Ok(response) = send(leader, versions::FETCH, &request, STALL_TIMEOUT).await {
            for (_, data) in fetched_partitions(&response) {
                let mut batches = data.records.as_deref().unwrap_or_default();
                while let Some((mark, size)) = read_header(batches)
                    && let Some(batch) = batches.split_off(..size)
                {
                    visit(batch);
                    next = next.max(mark.last.saturating_add(1));
                }
            }
        }
        if next > offset {
            deadline = Deadline::after(STALL_TIMEOUT);
        } else if deadline.expiry().is_some() {
            return None;
        } else {
            sleep(RETRY_BACKOFF).await;
        }
    }
    Some(())
}
