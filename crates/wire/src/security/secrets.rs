//! The rule for which names hold credentials, and the type of their values.
//!
//! A [`Secret`] cannot be serialized or printed. Other programs, such as a client driver, may still
//! print one, so every secret registers its value, and [`redact`] masks them all.

use std::cmp::Reverse;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The replacement for a secret, as in Kafka's logs.
pub const HIDDEN: &str = "[hidden]";

/// The prefix of the environment variables that a config can refer to. Only those are read, so that
/// a stored plan cannot reveal others.
pub const SECRET_VARIABLE_PREFIX: &str = "HIGHWATER_SECRET_";

/// Number of dropped secrets that stay registered. This bounds the memory for refreshed tokens.
const MAX_DROPPED: usize = 256;

/// The values of this process's secrets, oldest first.
static VALUES: Mutex<Vec<Arc<str>>> = Mutex::new(Vec::new());

fn values() -> MutexGuard<'static, Vec<Arc<str>>> {
    VALUES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A password, key or token.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Arc<str>);

impl Secret {
    /// Wraps `value`, and registers it with [`redact`].
    pub fn new(value: impl AsRef<str>) -> Self {
        let (value, mut values) = (value.as_ref(), values());
        if let Some(known) = values.iter().find(|known| &***known == value) {
            return Self(Arc::clone(known));
        }
        let is_dropped = |known: &Arc<str>| Arc::strong_count(known) == 1;
        if values.iter().filter(|known| is_dropped(known)).count() >= MAX_DROPPED
            && let Some(oldest) = values.iter().position(is_dropped)
        {
            values.remove(oldest);
        }
        let value: Arc<str> = value.into();
        values.push(Arc::clone(&value));
        Self(value)
    }

    /// Returns the value, for the code that authenticates with it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

/// Masks every [`Secret`] in the output of another program.
pub fn redact(text: &str) -> String {
    let values = values();
    // Split where the output may have a line break or an escape sequence.
    let parts = values.iter().flat_map(|value| value.split(['\n', '\r', '"', '\'', '\\']));
    let mut parts: Vec<&str> = parts.filter(|part| part.contains(char::is_alphanumeric)).collect();
    // Replace a secret before any that it contains.
    parts.sort_by_key(|part| Reverse(part.len()));
    parts.iter().fold(text.to_owned(), |text, part| text.replace(*part, HIDDEN))
}

/// Returns true if the value of the broker or client config `name` is a credential.
pub fn is_secret(name: &str) -> bool {
    const PARTS: [&str; 8] = [
        "password",
        "passphrase",
        "secret",
        "jaas",
        "key.pem",
        "keystore.key",
        "oauthbearer.config",
        "user.info",
    ];
    const ENDINGS: [&str; 5] = [".key", "apikey", "token", "credential", "credentials"];
    let name = name.trim().to_ascii_lowercase().replace(['_', '-'], ".");
    name.rsplit('.').next() != Some("ms")
        && (PARTS.iter().any(|part| name.contains(part))
            || ENDINGS.iter().any(|ending| name.ends_with(ending)))
}

/// Returns the password of each `SCHEME://USER:PASSWORD@HOST` in `text`.
pub fn url_passwords(text: &str) -> impl Iterator<Item = &str> {
    text.split("://").skip(1).filter_map(|url| {
        let authority = url.split(|c: char| c.is_whitespace() || "/\"'".contains(c)).next()?;
        Some(authority.rsplit_once('@')?.0.split_once(':')?.1).filter(|it| !it.is_empty())
    })
}

/// Masks the value of `NAME=VALUE` if it is a credential, even if the separator is mistyped.
pub fn hide_secret(config: &str) -> String {
    const SEPARATORS: [char; 3] = ['=', ':', ' '];
    match config.trim_start().split_inclusive(SEPARATORS).next() {
        Some(name) if is_secret(name.trim_end_matches(SEPARATORS)) => format!("{name}{HIDDEN}"),
        _ => url_passwords(config).fold(config.to_owned(), |text, password| {
            text.replace(&format!(":{password}@"), &format!(":{HIDDEN}@"))
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_credentials_are_secret_and_similar_names_are_not() {
        for name in ["ssl.key.password", "delegation.token.master.key", "API_KEY", "rsm.sas-token"]
        {
            assert_eq!(hide_secret(&format!("{name}=x")), format!("{name}={HIDDEN}"));
        }
        for name in ["key", "key.serializer", "secret.refresh.ms", "token.endpoint.url"] {
            assert!(!is_secret(name), "{name}");
        }
    }

    #[test]
    fn password_of_a_url_is_masked_and_a_port_is_not() {
        assert_eq!(hide_secret("db=pg://app:a@b@db:1/x"), "db=pg://app:[hidden]@db:1/x");
        assert_eq!(url_passwords("A://h:1,B://h:2 pg://app@db:1/x:y@z").count(), 0);
    }

    #[test]
    fn secret_is_masked_even_if_escaped_or_dropped() {
        let secret = Secret::new("first-half\"second-half");
        let text = format!("{secret:?} {:?}", secret.expose());
        drop(secret);
        assert_eq!(redact(&text), r#"[hidden] "[hidden]\"[hidden]""#);
    }
}
