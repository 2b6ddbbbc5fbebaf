//! Checks that SCRAM credentials change independently per user and mechanism (KIP-554).

use std::collections::BTreeMap;

use kafka_protocol::ResponseError as Error;
use wire::versions;

use super::attempt::Attempt;
use super::observation::{Abort, require_success};
use crate::users::query::describe_user;
use crate::users::{SHA_256, SHA_512, alter_credential};

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    check_changes(attempt).await?;
    check_partial_failure(attempt).await
}

/// Checks that an invalid credential does not block another user's change in the same request.
async fn check_partial_failure(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "partial-failure";
    let [good, bad] = ["good", "bad"].map(|name| format!("{}-{name}", attempt.name));
    let mut request = alter_credential(&good, SHA_256, Some(4_100));
    request.upsertions.extend(alter_credential(&bad, SHA_256, Some(1)).upsertions);
    let broker = attempt.any_broker();
    let response = attempt.send(check, &broker, versions::SCRAM_CREDENTIALS, &request).await?;
    for result in &response.results {
        let expected = (result.user.as_str() == bad).then_some(Error::UnacceptableCredential);
        attempt.code(check, &broker, expected, result.error_code)?;
    }
    for broker in attempt.addresses.clone() {
        let known = async |attempt: &Attempt| credentials(attempt, check, &broker, &good).await;
        attempt.eventually(check, &broker, &BTreeMap::from([(SHA_256, 4_100)]), known).await?;
    }
    Ok(())
}

async fn check_changes(attempt: &mut Attempt) -> Result<(), Abort> {
    let user = attempt.name.clone();
    let mut expected = BTreeMap::new();
    // `None` deletes the credential.
    for (check, mechanism, iterations) in [
        ("add-credential", SHA_256, Some(4_100)),
        ("add-second-credential", SHA_512, Some(4_200)),
        ("update-credential", SHA_512, Some(4_300)),
        ("delete-credential", SHA_256, None),
        ("delete-last-credential", SHA_512, None),
    ] {
        let broker = attempt.any_broker();
        let request = alter_credential(&user, mechanism, iterations);
        let response = attempt.send(check, &broker, versions::SCRAM_CREDENTIALS, &request).await?;
        for changed in &response.results {
            attempt.code(check, &broker, None, changed.error_code)?;
        }
        match iterations {
            Some(iterations) => expected.insert(mechanism, iterations),
            None => expected.remove(&mechanism),
        };
        for broker in attempt.addresses.clone() {
            let known = async |attempt: &Attempt| credentials(attempt, check, &broker, &user).await;
            attempt.eventually(check, &broker, &expected, known).await?;
        }
    }
    Ok(())
}

/// Returns the iteration count of each of the user's SCRAM mechanisms on `broker`.
pub(super) async fn credentials(
    attempt: &Attempt,
    check: &'static str,
    broker: &str,
    user: &str,
) -> Result<BTreeMap<i8, i32>, Abort> {
    let response =
        attempt.send(check, broker, versions::SCRAM_CREDENTIALS, &describe_user(user)).await?;
    require_success(check, broker, response.error_code)?;
    let known =
        response.results.iter().filter(|known| known.error_code != Error::ResourceNotFound.code());
    let credentials = known.flat_map(|known| &known.credential_infos);
    Ok(credentials.map(|entry| (entry.mechanism, entry.iterations)).collect())
}
