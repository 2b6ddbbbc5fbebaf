//! Finds a group's coordinator.

use kafka_protocol::messages::GroupId;
use kafka_protocol::protocol::StrBytes;
use wire::{requests, versions};

use super::attempt::Attempt;
use super::exchange::retry;
use super::observation::{Abort, require_success};

/// A group ID and its coordinator's address.
pub(crate) struct Group {
    pub(crate) id: GroupId,
    pub(crate) coordinator: String,
}

/// Finds the coordinator of the group named after this attempt.
pub(crate) async fn find(attempt: &mut Attempt) -> Result<Group, Abort> {
    let name = attempt.name.clone();
    find_by_name(attempt, &name).await
}

/// Finds the coordinator of group `name`.
pub(crate) async fn find_by_name(attempt: &mut Attempt, name: &str) -> Result<Group, Abort> {
    let id = GroupId(StrBytes::from_string(name.to_owned()));
    let check = "find-coordinator";
    let request = requests::find_coordinator(&id);
    let broker = attempt.any_broker();
    let found = retry(async || {
        let found = attempt.send(check, &broker, versions::FIND_COORDINATOR, &request).await?;
        require_success(check, &broker, found.error_code).map(|()| found)
    })
    .await?;
    attempt.code(check, &broker, None, found.error_code)?;
    Ok(Group { id, coordinator: format!("{}:{}", found.host, found.port) })
}
