//! A consumer group, its coordinator and its members.

use std::ops::RangeInclusive;

use kafka_protocol::messages::{FindCoordinatorRequest, GroupId};
use kafka_protocol::protocol::StrBytes;

use super::attempt::Attempt;
use super::exchange::retry;
use super::observation::{Abort, require_success};

const FIND: RangeInclusive<i16> = 1..=3;

/// A group ID and its coordinator's address.
pub(crate) struct Group {
    pub(crate) id: GroupId,
    pub(crate) at: String,
}

/// The identity of a group member.
#[derive(Clone, Default)]
pub(crate) struct Who {
    /// Member ID. Empty until the coordinator assigns one.
    pub(crate) member: StrBytes,
    /// The `group.instance.id` of a static member.
    pub(crate) instance: Option<StrBytes>,
}

/// A member and the generation that it joined.
#[derive(Clone)]
pub(crate) struct Membership {
    pub(crate) who: Who,
    pub(crate) generation: i32,
}

/// The identity with which a standalone consumer commits offsets.
pub(crate) const OUTSIDE: Membership = Membership {
    who: Who { member: StrBytes::from_static_str(""), instance: None },
    generation: -1,
};

/// Finds the coordinator of the group named after this attempt.
pub(crate) async fn find(attempt: &mut Attempt) -> Result<Group, Abort> {
    let name = attempt.name.clone();
    find_by_name(attempt, &name).await
}

/// Finds the coordinator of group `name`.
pub(crate) async fn find_by_name(attempt: &mut Attempt, name: &str) -> Result<Group, Abort> {
    let id = GroupId(StrBytes::from_string(name.to_owned()));
    let check = "find-coordinator";
    let request = FindCoordinatorRequest::default().with_key(id.0.clone());
    let by = attempt.anybody();
    let found = retry(async || {
        let found = attempt.send(check, &by, FIND, &request).await?;
        require_success(check, &by, found.error_code).map(|()| found)
    })
    .await?;
    attempt.code(check, &by, None, found.error_code)?;
    Ok(Group { id, at: format!("{}:{}", found.host, found.port) })
}
