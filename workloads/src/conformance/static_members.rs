//! Checks that a static member keeps its assignment across a restart and fences its old member ID
//! (KIP-345).

use kafka_protocol::ResponseError as Error;
use wire::requests::Member;

use super::attempt::Attempt;
use super::coordinator::find;
use super::groups::{assignment, heartbeat, join, joined_member, leave};
use super::observation::Abort;

const INSTANCE: &str = "an instance";

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let group = find(attempt).await?;
    let new_member = Member { instance: Some(INSTANCE.into()), ..Member::unjoined() };
    let check = "join";
    let response = join(attempt, check, &group, &new_member, &[("x", "x")]).await?;
    attempt.code(check, &group.coordinator, None, response.error_code)?;
    let before = joined_member(&response, Some(INSTANCE));
    let check = "sync";
    assignment(attempt, check, &group, &before, "x", "for the instance", true).await?;

    let check = "rejoin";
    let response = join(attempt, check, &group, &new_member, &[("x", "x")]).await?;
    attempt.code(check, &group.coordinator, None, response.error_code)?;
    let now = joined_member(&response, Some(INSTANCE));
    // The assignment is still valid, so there must be no rebalance.
    attempt.compare(check, &group.coordinator, &before.generation, &now.generation);
    attempt.compare(check, &group.coordinator, &true, &(before.id != now.id));
    let check = "sync-after-rejoin";
    assignment(attempt, check, &group, &now, "x", "for the instance", false).await?;
    for (check, identity, expected) in [
        ("heartbeat", &now, None),
        ("heartbeat-fenced-instance", &before, Some(Error::FencedInstanceId)),
    ] {
        let code = heartbeat(attempt, check, &group, identity).await?;
        attempt.code(check, &group.coordinator, expected, code)?;
    }
    leave(attempt, &group, &now).await
}
