//! SCRAM credentials (KIP-554). They are stored as in Kafka, but no listener authenticates with
//! them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use hmac::digest::InvalidLength;
use hmac::digest::common::BlockSizeUser;
use hmac::{KeyInit as _, Mac as _, SimpleHmac};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    alter_user_scram_credentials_request, describe_user_scram_credentials_request,
};
use kafka_protocol::protocol::StrBytes;
use replication::metadata::{Image, Record, Resource};
use sha2::{Digest, Sha256, Sha512};

use super::controllers::undecided;
use crate::controller::ControllerResult;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, error_codes, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{Request, array, bytes, int8, int32, string};

/// Mechanism IDs and their user config names.
const MECHANISMS: [(i8, &str); 2] = [(1, "SCRAM-SHA-256"), (2, "SCRAM-SHA-512")];
/// Allowed iteration counts. Fewer are too weak (RFC 7677), and more cost too much CPU.
const ITERATIONS: std::ops::RangeInclusive<i32> = 4_096..=16_384;

type Refused = (ResponseError, &'static str);

/// A mechanism and its new credential, or `None` to delete it.
type Change = (&'static str, Option<String>);

fn text(text: impl Into<String>) -> StrBytes {
    StrBytes::from_string(text.into())
}

fn mechanism(number: i8) -> Result<&'static str, Refused> {
    let found = MECHANISMS.iter().find(|(known, _)| *known == number);
    let unknown = (ResponseError::UnsupportedSaslMechanism, "unknown SCRAM mechanism");
    found.map(|(_, name)| *name).ok_or(unknown)
}

pub(in crate::server) static DESCRIBE_USER_SCRAM_CREDENTIALS: ServedApi = ServedApi::by_brokers(
    (0, 0),
    Request::of::<DescribeUserScramCredentialsRequest>(&[
        array("users")
            .nullable()
            .of::<describe_user_scram_credentials_request::UserName>(&[string("name")]),
    ]),
    handled_by!(describe),
);

/// Describes the requested users or, by default, all users with credentials.
async fn describe(
    request: DescribeUserScramCredentialsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> DescribeUserScramCredentialsResponse {
    let metadata = services.image();
    let mut users: BTreeMap<String, usize> = BTreeMap::new();
    for user in request.users.unwrap_or_default() {
        *users.entry(user.name.to_string()).or_default() += 1;
    }
    if users.is_empty() {
        let all = metadata.0.resources_with_settings().filter_map(|of| match of {
            Resource::User(name) => Some((name.clone(), 1)),
            _ => None,
        });
        users.extend(all);
    }
    let results = users.into_iter().map(|(user, times)| {
        let result = DescribeUserScramCredentialsResult::default().with_user(text(user.clone()));
        let rejected = |(error, reason): Refused| {
            result.clone().with_error_code(error.code()).with_error_message(Some(text(reason)))
        };
        if times > 1 {
            return rejected((ResponseError::DuplicateResource, "duplicate user in request"));
        }
        let infos = credentials(&metadata.0, &user);
        if infos.is_empty() {
            return rejected((ResponseError::ResourceNotFound, "the user has no credentials"));
        }
        result.with_credential_infos(infos)
    });
    DescribeUserScramCredentialsResponse::default().with_results(results.collect())
}

fn credentials(image: &Image, user: &str) -> Vec<CredentialInfo> {
    let kept = image.settings_of(&Resource::User(user.to_owned()));
    let result = MECHANISMS.iter().filter_map(|(number, name)| {
        let iterations = kept.get(*name)?.rsplit_once("iterations=")?.1.parse().ok()?;
        Some(CredentialInfo::default().with_mechanism(*number).with_iterations(iterations))
    });
    result.collect()
}

pub(in crate::server) static ALTER_USER_SCRAM_CREDENTIALS: ServedApi =
    ServedApi::by_active_controller(
        (0, 0),
        Request::of::<AlterUserScramCredentialsRequest>(&[
            array("deletions").of::<alter_user_scram_credentials_request::ScramCredentialDeletion>(
                &[string("name"), int8("mechanism")],
            ),
            array("upsertions").of::<ScramCredentialUpsertion>(&[
                string("name"),
                int8("mechanism"),
                int32("iterations"),
                bytes("salt"),
                bytes("salted_password"),
            ]),
        ]),
        handled_by!(alter),
        |body, version| {
            error_codes(body, version, |response: AlterUserScramCredentialsResponse| {
                response.results.iter().map(|user| user.error_code).collect()
            })
        },
    );

/// Changes credentials on the active controller.
async fn alter(
    request: AlterUserScramCredentialsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> AlterUserScramCredentialsResponse {
    let changes = changes(&request);
    let users: Vec<String> = changes.iter().map(|(user, _)| user.clone()).collect();
    let decided = match &services.controller {
        None => Err(ResponseError::NotController),
        Some(controller) => controller
            .decide(move |deciding| {
                let (records, response) = decide(deciding.cluster.image, changes);
                ControllerResult { records, answer: response }
            })
            .await
            .map(|(response, _)| response)
            .map_err(undecided),
    };
    let responses = decided.unwrap_or_else(|error| {
        let no = (error, "the active controller is unavailable");
        users.into_iter().map(|user| (user, Err(no))).collect()
    });
    let results = responses.into_iter().map(|(user, response)| {
        let result = AlterUserScramCredentialsResult::default().with_user(text(user));
        match response {
            Ok(()) => result,
            Err((error, reason)) => {
                result.with_error_code(error.code()).with_error_message(Some(text(reason)))
            }
        }
    });
    AlterUserScramCredentialsResponse::default().with_results(results.collect())
}

/// Returns the requested changes in Kafka's order, validated without regard to stored state.
fn changes(request: &AlterUserScramCredentialsRequest) -> Vec<(String, Result<Change, Refused>)> {
    let deletions = request.deletions.iter().map(|deletion| {
        let change = mechanism(deletion.mechanism).map(|name| (name, None));
        (deletion.name.to_string(), change)
    });
    let upsertions = request.upsertions.iter().map(|upsertion| {
        let change = mechanism(upsertion.mechanism)
            .and_then(|name| Ok((name, Some(credential(name, upsertion)?))));
        (upsertion.name.to_string(), change)
    });
    let empty_name = (ResponseError::UnacceptableCredential, "the user name must not be empty");
    let all = deletions.chain(upsertions);
    all.map(|(user, change)| {
        let change = if user.is_empty() { Err(empty_name) } else { change };
        (user, change)
    })
    .collect()
}

/// Derives the stored credential, which holds no password or password equivalent (RFC 5802).
fn credential(name: &str, requested: &ScramCredentialUpsertion) -> Result<String, Refused> {
    if !ITERATIONS.contains(&requested.iterations) {
        let reason = "iterations must be from 4096 to 16384";
        return Err((ResponseError::UnacceptableCredential, reason));
    }
    let keys = match name {
        "SCRAM-SHA-256" => keys::<Sha256>(&requested.salted_password),
        _ => keys::<Sha512>(&requested.salted_password),
    };
    let wrong =
        (ResponseError::UnacceptableCredential, "the salted password is not a valid HMAC key");
    let (stored, server) = keys.map_err(|_| wrong)?;
    let salt = &requested.salt;
    let iterations = requested.iterations;
    Ok(format!("salt={salt:x},stored_key={stored:x},server_key={server:x},iterations={iterations}"))
}

/// Derives the stored key and the server key.
fn keys<D: Digest + BlockSizeUser>(
    salted_password: &[u8],
) -> Result<(Bytes, Bytes), InvalidLength> {
    let keyed = |label: &[u8]| {
        let mac = SimpleHmac::<D>::new_from_slice(salted_password)?;
        Ok(mac.chain_update(label).finalize().into_bytes())
    };
    let stored = D::digest(keyed(b"Client Key")?);
    Ok((Bytes::copy_from_slice(&stored), Bytes::copy_from_slice(&keyed(b"Server Key")?)))
}

type UserResults = BTreeMap<String, Result<(), Refused>>;

/// Allows one change per user and request. If a user has several, all are rejected.
fn decide(
    image: &Image,
    changes: Vec<(String, Result<Change, Refused>)>,
) -> (Vec<Record>, UserResults) {
    let mut of_users: BTreeMap<String, Result<Change, Refused>> = BTreeMap::new();
    for (user, change) in changes {
        let change = match of_users.get(&user) {
            None => change.and_then(|(name, value)| {
                let is_there = image.setting(&Resource::User(user.clone()), name).is_some();
                let missing = (ResponseError::ResourceNotFound, "the credential does not exist");
                if value.is_some() || is_there { Ok((name, value)) } else { Err(missing) }
            }),
            Some(Ok(_)) => Err((
                ResponseError::DuplicateResource,
                "a user can be altered only once per request",
            )),
            Some(Err(rejected)) => Err(*rejected),
        };
        of_users.insert(user, change);
    }
    let mut records = Vec::new();
    let mut responses = UserResults::new();
    for (user, change) in of_users {
        let resource = Resource::User(user.clone());
        let response = change.map(|(name, value)| {
            records.push(Record::Setting { resource, name: name.to_owned(), value });
        });
        responses.insert(user, response);
    }
    (records, responses)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;

    use super::*;

    fn upsertion(user: &str, mechanism: i8, iterations: i32) -> ScramCredentialUpsertion {
        ScramCredentialUpsertion::default()
            .with_name(text(user))
            .with_mechanism(mechanism)
            .with_iterations(iterations)
            .with_salt(Bytes::from_static(b"salt"))
            .with_salted_password(Bytes::from_static(&[7; 32]))
    }

    fn requested(
        upsertions: Vec<ScramCredentialUpsertion>,
        deletions: &[(&str, i8)],
    ) -> (Vec<Record>, UserResults) {
        let deletion = |(user, mechanism): &(&str, i8)| {
            ScramCredentialDeletion::default().with_name(text(*user)).with_mechanism(*mechanism)
        };
        let request = AlterUserScramCredentialsRequest::default()
            .with_upsertions(upsertions)
            .with_deletions(deletions.iter().map(deletion).collect());
        decide(&Image::default(), changes(&request))
    }

    /// The example of RFC 7677: user `user`, password `pencil`.
    #[test]
    fn derived_keys_match_rfc_7677() {
        let salted = "c4a49510323ab4f952cac1fa99441939e78ea74d6be81ddf7096e87513dc615d";
        let byte = |at: usize| u8::from_str_radix(&salted[at..at + 2], 16).unwrap();
        let bytes: Vec<u8> = (0..salted.len()).step_by(2).map(byte).collect();
        let requested = upsertion("user", 1, 4096).with_salted_password(bytes.into());
        let stored = "586e5df283e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a6";
        let server = "c1f3cbc1c13a9d35a14c0990eed97629ea225863e566a4314ab99f3f00e5d9d5";
        assert_eq!(
            credential("SCRAM-SHA-256", &requested),
            Ok(format!("salt=73616c74,stored_key={stored},server_key={server},iterations=4096"))
        );
    }

    #[test]
    fn each_user_gets_one_result_and_at_most_one_change() {
        let (records, responses) = requested(
            vec![
                upsertion("a", 1, 4096),
                upsertion("b", 1, 4096),
                upsertion("c", 3, 4096),
                upsertion("e", 1, 4096),
                upsertion("e", 2, 4096),
            ],
            &[("b", 2), ("d", 1)],
        );
        let codes =
            responses.into_iter().map(|(user, result)| (user, result.map_err(|(code, _)| code)));
        let no = ResponseError::ResourceNotFound;
        let expected = [
            ("a", Ok(())),
            ("b", Err(no)),
            ("c", Err(ResponseError::UnsupportedSaslMechanism)),
            ("d", Err(no)),
            ("e", Err(ResponseError::DuplicateResource)),
        ];
        let expected = expected.map(|(user, result)| (user.to_owned(), result));
        assert_eq!(codes.collect::<Vec<_>>(), expected);
        assert!(
            matches!(records.as_slice(), [Record::Setting { name, .. }] if name == "SCRAM-SHA-256")
        );
    }

    #[test]
    fn invalid_credentials_are_rejected() {
        let code = |upsertions, user: &str| requested(upsertions, &[]).1[user].unwrap_err().0;
        let bad = ResponseError::UnacceptableCredential;
        assert_eq!(code(vec![upsertion("a", 1, 100)], "a"), bad);
        assert_eq!(code(vec![upsertion("", 1, 4096)], ""), bad);
        let twice = vec![upsertion("a", 1, 4096), upsertion("a", 1, 4096)];
        assert_eq!(code(twice, "a"), ResponseError::DuplicateResource);
    }

    #[test]
    fn upsert_replaces_existing_credential() {
        let mut image = Image::default();
        for iterations in [4096, 8192] {
            let request = AlterUserScramCredentialsRequest::default()
                .with_upsertions(vec![upsertion("a", 1, iterations)]);
            let (records, responses) = decide(&image, changes(&request));
            assert_eq!(responses["a"], Ok(()));
            for record in &records {
                image.apply(1, record).unwrap();
            }
        }
        assert_eq!(credentials(&image, "a")[0].iterations, 8192);
    }

    /// User `b` is rejected for too few iterations.
    #[test]
    fn rejected_user_does_not_affect_other_users() {
        let (records, responses) =
            requested(vec![upsertion("a", 1, 4096), upsertion("b", 1, 100)], &[]);
        assert!(responses["a"].is_ok() && responses["b"].is_err());
        assert_eq!(records.len(), 1);
    }

    #[test]
    fn minimum_iteration_count_is_accepted() {
        assert!(requested(vec![upsertion("a", 1, 4096)], &[]).1["a"].is_ok());
    }

    /// As in Kafka, both are rejected even if they are for different mechanisms.
    #[test]
    fn two_upserts_for_one_user_are_both_rejected() {
        let (records, _) = requested([1, 2].map(|kind| upsertion("a", kind, 4096)).into(), &[]);
        assert_eq!(records.len(), 0);
    }
}
