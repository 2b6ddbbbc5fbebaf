//! Bearer tokens and their expiry.

use std::time::{Duration, SystemTime};

use openssl::base64::decode_block;
use serde_json::Value;

use super::secrets::Secret;

/// The lifetime of a token that states none. MSK's IAM tokens last 15 minutes.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(300);
const MAX_LIFETIME: Duration = Duration::from_hours(24);
const MAX_ERROR_CODE_LENGTH: usize = 40;

/// A token for SASL OAUTHBEARER.
#[derive(Clone, Debug)]
pub struct Token {
    pub value: Secret,
    expires_at: SystemTime,
}

impl Token {
    /// Returns the time until the token expires.
    pub fn remaining(&self) -> Duration {
        self.expires_at.duration_since(SystemTime::now()).unwrap_or_default()
    }

    /// Parses a bare token or an OAuth token response, which was requested at `now`. Errors never
    /// quote `text`.
    pub(super) fn parse(text: &str, now: SystemTime) -> Result<Self, String> {
        let response = serde_json::from_str(text).ok().filter(Value::is_object);
        let value = match &response {
            Some(response) => response["access_token"].as_str().unwrap_or_default(),
            None => text.trim(),
        };
        if value.is_empty() || !value.chars().all(|c| c.is_ascii_graphic() && !"\"<{".contains(c)) {
            return Err("expected only a token, or JSON with an access_token".to_owned());
        }
        let stated = response.as_ref().and_then(|response| seconds(&response["expires_in"]));
        let since_epoch = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let claimed = expiry_claim(value).map(|expiry| expiry.saturating_sub(since_epoch));
        let lifetime = match (stated, claimed) {
            // `expires_in` does not depend on this host's clock, which may be ahead.
            (Some(stated), Some(claimed)) if !claimed.is_zero() => stated.min(claimed),
            _ => stated.or(claimed).unwrap_or(DEFAULT_LIFETIME),
        };
        if lifetime.is_zero() {
            return Err("the token has expired, according to this host's clock".to_owned());
        }
        Ok(Self { value: Secret::new(value), expires_at: now + lifetime.min(MAX_LIFETIME) })
    }
}

/// Reads a number of seconds, which some providers put in a string.
fn seconds(value: &Value) -> Option<Duration> {
    Duration::try_from_secs_f64(value.as_f64().or_else(|| value.as_str()?.parse().ok())?).ok()
}

/// Returns the `exp` claim of a JWT.
fn expiry_claim(token: &str) -> Option<Duration> {
    let claims = token.split('.').nth(1)?.replace('-', "+").replace('_', "/");
    let padding = "=".repeat(claims.len().next_multiple_of(4) - claims.len());
    let claims: Value = serde_json::from_slice(&decode_block(&(claims + &padding)).ok()?).ok()?;
    seconds(&claims["exp"])
}

/// Formats the error code in the JSON `field`, such as ` (invalid_client)`. Returns an empty string
/// for anything but such a code, because a server's text may quote a credential.
pub(crate) fn oauth_error_code(json: &[u8], field: &str) -> String {
    let json: Value = serde_json::from_slice(json).unwrap_or_default();
    let code = json[field].as_str().filter(|code| {
        code.len() <= MAX_ERROR_CODE_LENGTH && code.chars().all(|c| matches!(c, 'a'..='z' | '_'))
    });
    code.map_or_default(|code| format!(" ({code})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Its claims are `{"exp":1020}`.
    const JWT: &str = "e30.eyJleHAiOjEwMjB9.";

    fn lifetime(text: &str, now_s: u64) -> Result<u64, String> {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(now_s);
        Ok(Token::parse(text, now)?.expires_at.duration_since(now).unwrap().as_secs())
    }

    #[test]
    fn lifetime_is_the_shorter_of_the_stated_and_the_claimed() {
        let response = |seconds| format!(r#"{{"access_token":"{JWT}","expires_in":{seconds}}}"#);
        assert_eq!(lifetime(&format!("{JWT}\r\n"), 1_000), Ok(20));
        assert_eq!(lifetime(&response("60"), 1_000), Ok(20));
        assert_eq!(lifetime(&response("\"7\""), 1_000), Ok(7));
        assert_eq!(lifetime(&response("60"), 2_000), Ok(60));
        assert_eq!(lifetime("opaque-token", 1_000), Ok(300));
        assert!(lifetime(JWT, 1_020).unwrap_err().contains("expired"));
    }

    #[test]
    fn other_text_is_rejected_without_being_quoted() {
        for text in ["", "Bearer hunter2", "hunter2\x01a=b", "<p>hunter2", r#"{"a":"hunter2"}"#] {
            assert!(lifetime(text, 0).unwrap_err().starts_with("expected only a token"), "{text}");
        }
        assert_eq!(oauth_error_code(br#"{"error":"bad hunter2"}"#, "error"), "");
    }
}
