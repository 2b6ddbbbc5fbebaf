//! Passes the process's OAuth token to librdkafka, whose own OIDC client would need libcurl.

use std::error::Error;
use std::time::{Duration, SystemTime};

use rdkafka::client::OAuthToken;
use wire::security;

/// librdkafka rejects a lifetime that has passed by the time it checks.
const MIN_LIFETIME: Duration = Duration::from_secs(1);

/// Serves librdkafka's token callback, without blocking the thread that polls.
///
/// librdkafka asks for the next token at 80% of the lifetime and reauthenticates at 90%. With short
/// tokens it would lose that race, so the lifetime is understated by half.
pub(super) fn token() -> Result<OAuthToken, Box<dyn Error>> {
    let token = security::current().token()?;
    let lifetime = MIN_LIFETIME.max(token.remaining() / 2);
    Ok(OAuthToken {
        token: token.value.expose().to_owned(),
        // Brokers take the principal from the token.
        principal_name: "highwater".to_owned(),
        lifetime_ms: (SystemTime::UNIX_EPOCH.elapsed()? + lifetime).as_millis().try_into()?,
    })
}
