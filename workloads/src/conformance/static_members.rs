//! Checks that a static member keeps its assignment across a restart and fences its old member ID
//! (KIP-345).

use kafka_protocol::ResponseError as Error;
use kafka_protocol::protocol::StrBytes;

use super::attempt::Attempt;
use super::groups::{assignment, heartbeat, join, leave, place};
use super::membership::{Who, find};
use super::observation::Abort;

const INSTANCE: &str = "an instance";

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let group = find(attempt).await?;
    let named = |member: &StrBytes| Who {
        member: member.clone(),
        instance: Some(StrBytes::from_static_str(INSTANCE)),
    };
    let check = "join";
    let response =
        join(attempt, check, &group, &named(&StrBytes::default()), &[("x", "x")]).await?;
    attempt.code(check, &group.at, None, response.error_code)?;
    let before = place(&response, Some(INSTANCE));
    let check = "sync";
    assignment(attempt, check, &group, (&before, "x"), ("for the instance", true)).await?;

    let check = "rejoin";
    let response =
        join(attempt, check, &group, &named(&StrBytes::default()), &[("x", "x")]).await?;
    attempt.code(check, &group.at, None, response.error_code)?;
    let now = place(&response, Some(INSTANCE));
    // The assignment is still valid, so there must be no rebalance.
    attempt.compare(check, &group.at, &before.generation, &now.generation);
    attempt.compare(check, &group.at, &true, &(before.who.member != now.who.member));
    let check = "sync-after-rejoin";
    assignment(attempt, check, &group, (&now, "x"), ("for the instance", false)).await?;
    for (check, place, expected) in [
        ("heartbeat", &now, None),
        ("heartbeat-fenced-instance", &before, Some(Error::FencedInstanceId)),
    ] {
        let code = heartbeat(attempt, check, &group, place).await?;
        attempt.code(check, &group.at, expected, code)?;
    }
    leave(attempt, &group, &now).await
}
