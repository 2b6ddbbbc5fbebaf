//! Reads a user's credential over a connection to one broker.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::DescribeUserScramCredentialsRequest;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::protocol::StrBytes;
use wire::{Connection, WireError, check_code, versions};

use crate::clients::protocol::client::send;
use crate::clients::protocol::observe::omitted;

/// Returns the iterations of the user's first credential, or `None` if the user does not exist.
pub(super) async fn iterations(
    connection: &mut Connection,
    user: &str,
) -> Result<Option<i32>, WireError> {
    let response = send(connection, versions::SCRAM_CREDENTIALS, &describe_user(user)).await?;
    check_code(user, response.error_code)?;
    let result = response.results.first().ok_or_else(|| omitted(user))?;
    if result.error_code == ResponseError::ResourceNotFound.code() {
        return Ok(None);
    }
    check_code(user, result.error_code)?;
    Ok(result.credential_infos.first().map(|info| info.iterations))
}

pub(crate) fn describe_user(user: &str) -> DescribeUserScramCredentialsRequest {
    let users = vec![UserName::default().with_name(StrBytes::from_string(user.to_owned()))];
    DescribeUserScramCredentialsRequest::default().with_users(Some(users))
}
