//! Snapshots of group states and committed offsets.

use std::collections::BTreeMap;

use kafka_protocol::messages::{GroupId, ListGroupsRequest};
use wire::{Connection, WireError, check_code, requests, versions};

use super::{GROUP_STATE, Item, Reported, Requirement};

/// Reads the state and offsets of each group that `broker` coordinates. A group without offsets
/// may be deleted later.
pub(super) async fn collect(
    connection: &mut Connection,
    broker: &str,
    items: &mut BTreeMap<Item, Reported>,
) -> Result<(), WireError> {
    let listed = connection.send(versions::LIST_GROUPS, &ListGroupsRequest::default()).await?;
    check_code(broker, listed.error_code)?;
    for group in listed.groups {
        let id: GroupId = group.group_id;
        let item = |check| Item { check, subject: id.0.to_string(), copy_of: None };
        // Members that have left must not reappear, even briefly.
        let requirement = if &*group.group_state == "Empty" {
            Requirement::Always
        } else {
            Requirement::Unconstrained
        };
        let state = Reported::new(broker, group.group_state.to_string());
        items.insert(item(GROUP_STATE), Reported { requirement, ..state });
        let request = requests::offset_fetch(&id, None);
        let response = connection.send(versions::OFFSET_FETCH, &request).await?;
        check_code(broker, response.error_code)?;
        let mut offsets = BTreeMap::new();
        for topic in &response.topics {
            for entry in &topic.partitions {
                let note = entry.metadata.as_ref().map_or_default(ToString::to_string);
                let partition = format!("{}-{}", topic.name.0, entry.partition_index);
                offsets.insert(partition, (entry.committed_offset, note));
            }
        }
        if !offsets.is_empty() {
            items.insert(item("group-offsets"), Reported::new(broker, format!("{offsets:?}")));
        }
    }
    Ok(())
}
