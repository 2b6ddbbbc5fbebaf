//! Snapshots of group states and committed offsets.

use std::collections::BTreeMap;

use cluster::probe::{Dialogue as Connection, ProbeError};
use kafka_protocol::messages::{GroupId, ListGroupsRequest, OffsetFetchRequest};

use super::{GROUP_STATE, Item, Must, Said};
use crate::conformance::groups::LIST;
use crate::protocol::brokers::refused;
use crate::protocol::coordinator::COMMITTED;

/// Reads the state and offsets of each group that broker `by` coordinates. A group without offsets
/// may be deleted later.
pub(super) async fn ask(
    connection: &mut Connection,
    by: &str,
    said: &mut BTreeMap<Item, Said>,
) -> Result<(), ProbeError> {
    let listed = connection.ask(LIST, &ListGroupsRequest::default()).await?;
    refused(by, listed.error_code)?;
    for group in listed.groups {
        let id: GroupId = group.group_id;
        let item = |check| Item { check, subject: id.0.to_string(), copy_of: None };
        // Members that have left must not reappear, even briefly.
        let must =
            if &*group.group_state == "Empty" { Must::StayAllTheTime } else { Must::Nothing };
        let state = Said::new(by, group.group_state.to_string());
        said.insert(item(GROUP_STATE), Said { must, ..state });
        let request = OffsetFetchRequest::default().with_group_id(id.clone()).with_topics(None);
        let answer = connection.ask(COMMITTED, &request).await?;
        refused(by, answer.error_code)?;
        let mut offsets = BTreeMap::new();
        for topic in &answer.topics {
            for one in &topic.partitions {
                let note = one.metadata.as_ref().map(ToString::to_string).unwrap_or_default();
                let partition = format!("{}-{}", topic.name.0, one.partition_index);
                offsets.insert(partition, (one.committed_offset, note));
            }
        }
        if !offsets.is_empty() {
            said.insert(item("group-offsets"), Said::new(by, format!("{offsets:?}")));
        }
    }
    Ok(())
}
