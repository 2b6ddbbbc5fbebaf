//! Passes the process's OAuth token to librdkafka, whose own OIDC client would need libcurl.

use std::error::Error;
use std::time::{Duration, SystemTime};

use wire::security;

use super::messages::Token;

/// librdkafka rejects a lifetime that has passed by the time it checks.
const MIN_LIFETIME: Duration = Duration::from_secs(1);

/// Returns the present token, without blocking.
///
/// librdkafka asks for the next token at 80% of the lifetime and reauthenticates at 90%. With short
/// tokens it would lose that race, so the lifetime is understated by half.
pub(super) fn token() -> Result<Token, Box<dyn Error>> {
    let token = security::current().token()?;
    let lifetime = MIN_LIFETIME.max(token.remaining() / 2);
    Ok(Token {
        value: token.value.expose().to_owned(),
        expires_ms: (SystemTime::UNIX_EPOCH.elapsed()? + lifetime).as_millis().try_into()?,
    })
}
