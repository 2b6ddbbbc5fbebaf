//! Requests the metadata log in the protocol of the system under test.

use cluster::probe::{applied_entries, fetch_metadata_log};
use cluster::{Cluster, NodeSpec};
use history::Capability;
use history::decision::GapReason;
use import::{AppliedEntries, MetadataBatch};

use super::tail::{Content, Position, Request, Response};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Kraft,
    AdminPage,
}

impl Source {
    /// Returns `None` unless the rig has configured the controllers, and so knows their rules.
    pub(super) fn of(cluster: &Cluster) -> Option<Self> {
        let has_page = cluster.system().capabilities().contains(&Capability::ReplicaStatusEndpoint);
        (!cluster.is_external() && cluster.discovery().is_none()).then_some(if has_page {
            Self::AdminPage
        } else {
            Self::Kraft
        })
    }

    pub(super) async fn read(self, node: &NodeSpec, request: Request) -> Option<Response> {
        match self {
            Self::Kraft => fetch(node, request).await,
            Self::AdminPage => {
                let page = applied_entries(node, request.after.map(|it| it.offset)).await;
                Some(of_page(page.ok()?, request.after))
            }
        }
    }
}

/// Kafka offers a snapshot to a fetch at offset 0, or with a last epoch before that of its oldest
/// snapshot, even if it still has the records. Offset 0 is a control record and can be skipped, and
/// the leader's own epoch is valid at every offset.
async fn fetch(node: &NodeSpec, Request { after, epoch, .. }: Request) -> Option<Response> {
    let last = after.unwrap_or(Position { offset: 0, epoch });
    let mut data = fetch_metadata_log(node, epoch, last.offset + 1, last.epoch).await?;
    if data.snapshot_id.end_offset >= 0 {
        data = fetch_metadata_log(node, epoch, last.offset + 1, epoch).await?;
    }
    let records = data.records.unwrap_or_default();
    let content = if data.error_code != 0 {
        Content::Committed(Vec::new())
    } else if data.snapshot_id.end_offset >= 0 {
        Content::Gap(GapReason::Deleted)
    } else if data.diverging_epoch.end_offset >= 0 {
        Content::Gap(GapReason::Replaced)
    } else if records.is_empty() {
        Content::LogEnd
    } else {
        MetadataBatch::decode_committed(&records, data.high_watermark)
            .map_or(Content::Gap(GapReason::Malformed), Content::Committed)
    };
    let epoch = data.current_leader.leader_epoch;
    (epoch >= 0).then_some(Response { epoch, leads: data.error_code == 0, content })
}

/// Interprets a page that starts with the entry at `after`, if the node still has that.
pub(super) fn of_page(page: AppliedEntries, after: Option<Position>) -> Response {
    let AppliedEntries { term, leads, last_index, applied_index, .. } = page;
    let respond = |content| Response { epoch: term, leads, content };
    let batches = page.into_batches();
    let Some(last) = after else { return respond(Content::Committed(batches)) };
    if batches.first().is_some_and(|it| it.last == last.offset && it.epoch != last.epoch) {
        return respond(Content::Gap(GapReason::Replaced));
    }
    let unread = batches.into_iter().filter(|it| it.first > last.offset).zip(last.offset + 1..);
    let unread: Vec<_> = unread.map_while(|(it, next)| (it.first == next).then_some(it)).collect();
    respond(if last_index == last.offset {
        Content::LogEnd
    } else if unread.is_empty() && applied_index > last.offset {
        Content::Gap(GapReason::Deleted)
    } else {
        Content::Committed(unread)
    })
}
