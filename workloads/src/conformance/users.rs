//! Checks that SCRAM credentials change independently per user and mechanism (KIP-554).

use std::collections::BTreeMap;

use kafka_protocol::ResponseError as Error;

use super::attempt::Attempt;
use super::observation::{Abort, require_success};
use crate::admin::scram_users::{SCRAM, SHA_256, SHA_512, change, describe};

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    change_one(attempt).await?;
    refuse_one(attempt).await
}

/// Checks that an invalid credential does not block another user's change in the same request.
async fn refuse_one(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "partial-failure";
    let [good, bad] = ["good", "bad"].map(|name| format!("{}-{name}", attempt.name));
    let mut request = change(&good, SHA_256, Some(4_100));
    request.upsertions.extend(change(&bad, SHA_256, Some(1)).upsertions);
    let by = attempt.anybody();
    let response = attempt.send(check, &by, SCRAM, &request).await?;
    for said in &response.results {
        let expected = (said.user.as_str() == bad).then_some(Error::UnacceptableCredential);
        attempt.code(check, &by, expected, said.error_code)?;
    }
    for by in attempt.addresses.clone() {
        let known = async |attempt: &Attempt| credentials(attempt, check, &by, &good).await;
        attempt.eventually(check, &by, &BTreeMap::from([(SHA_256, 4_100)]), known).await?;
    }
    Ok(())
}

async fn change_one(attempt: &mut Attempt) -> Result<(), Abort> {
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
        let by = attempt.anybody();
        let request = change(&user, mechanism, iterations);
        let response = attempt.send(check, &by, SCRAM, &request).await?;
        for changed in &response.results {
            attempt.code(check, &by, None, changed.error_code)?;
        }
        match iterations {
            Some(iterations) => expected.insert(mechanism, iterations),
            None => expected.remove(&mechanism),
        };
        for by in attempt.addresses.clone() {
            let known = async |attempt: &Attempt| credentials(attempt, check, &by, &user).await;
            attempt.eventually(check, &by, &expected, known).await?;
        }
    }
    Ok(())
}

/// Returns the iteration count of each of the user's SCRAM mechanisms on broker `by`.
pub(super) async fn credentials(
    attempt: &Attempt,
    check: &'static str,
    by: &str,
    user: &str,
) -> Result<BTreeMap<i8, i32>, Abort> {
    let response = attempt.send(check, by, SCRAM, &describe(user)).await?;
    require_success(check, by, response.error_code)?;
    let known =
        response.results.iter().filter(|known| known.error_code != Error::ResourceNotFound.code());
    let credentials = known.flat_map(|known| &known.credential_infos);
    Ok(credentials.map(|one| (one.mechanism, one.iterations)).collect())
}
