//! TLS and SASL settings, read from Java or librdkafka client properties.
//!
//! A process tests one cluster, so it has one [`Security`], which every client and probe uses. Key
//! stores are decoded once and passed to client libraries as PEM, so all clients trust the same CAs.

mod jaas;
mod jks;
mod key_store;
#[cfg(test)]
mod oauth_tests;
mod oidc;
mod properties;
pub(crate) mod sasl;
mod secrets;
#[cfg(test)]
mod tests;
mod text;
pub(crate) mod tls;
pub(crate) mod token;
pub(crate) mod token_cache;
mod token_source;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;

pub use self::properties::{ClientProperties, PropertyError, is_security_property};
use self::sasl::Sasl;
pub use self::secrets::{HIDDEN, SECRET_VARIABLE_PREFIX, hide_secret, is_secret, url_passwords};
pub use self::secrets::{Secret, redact};
use self::tls::Tls;
use self::token::Token;
use self::token_cache::TokenCache;

static INSTALLED: OnceLock<Security> = OnceLock::new();

/// Returns the settings of this process, which are plaintext until [`install`] is called.
pub fn current() -> &'static Security {
    static PLAINTEXT: Security = Security { tls: None, sasl: None };
    INSTALLED.get().unwrap_or(&PLAINTEXT)
}

/// Applies `security` to all later connections. Returns false, and changes nothing, if it was
/// called before.
#[must_use]
pub fn install(security: Security) -> bool {
    INSTALLED.set(security).is_ok()
}

/// The encryption and authentication of connections to brokers. The default is plaintext.
#[derive(Default)]
pub struct Security {
    pub(crate) tls: Option<Tls>,
    pub(crate) sasl: Option<Sasl>,
}

impl Security {
    /// Takes the security settings out of `properties`, and loads the files that they name.
    pub fn from_properties(properties: &mut ClientProperties) -> Result<Self, PropertyError> {
        const PROTOCOL: &str = "security.protocol";
        let protocol = properties.take(PROTOCOL).map(|name| name.to_ascii_uppercase());
        if protocol.is_none() && properties.unused().any(is_security_property) {
            return Err(PropertyError::new(PROTOCOL, "must be set to use TLS or SASL"));
        }
        let (has_tls, has_sasl) = match protocol.as_deref() {
            None | Some("PLAINTEXT") => (false, false),
            Some("SSL") => (true, false),
            Some("SASL_PLAINTEXT") => (false, true),
            Some("SASL_SSL") => (true, true),
            Some(_) => {
                let reason = "must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
                return Err(PropertyError::new(PROTOCOL, reason));
            }
        };
        Ok(Self {
            tls: has_tls.then(|| Tls::from_properties(properties)).transpose()?,
            sasl: has_sasl.then(|| Sasl::from_properties(properties)).transpose()?,
        })
    }

    /// Returns the value of `security.protocol`.
    pub const fn protocol(&self) -> &'static str {
        match (&self.tls, &self.sasl) {
            (None, None) => "PLAINTEXT",
            (Some(_), None) => "SSL",
            (None, Some(_)) => "SASL_PLAINTEXT",
            (Some(_), Some(_)) => "SASL_SSL",
        }
    }

    pub(crate) const fn is_plaintext(&self) -> bool {
        self.tls.is_none() && self.sasl.is_none()
    }

    /// Returns the settings for librdkafka, including secrets. Empty for plaintext.
    pub fn librdkafka_properties(&self) -> BTreeMap<String, String> {
        let tls = self.tls.iter().flat_map(Tls::librdkafka_properties);
        self.with_protocol(tls.chain(self.sasl.iter().flat_map(Sasl::librdkafka_properties)))
    }

    /// Returns the settings for the Java client, including secrets. Empty for plaintext.
    pub fn java_properties(&self) -> BTreeMap<String, String> {
        let tls = self.tls.iter().flat_map(Tls::java_properties);
        self.with_protocol(tls.chain(self.sasl.iter().flat_map(Sasl::java_properties)))
    }

    fn with_protocol(
        &self,
        properties: impl Iterator<Item = (&'static str, String)>,
    ) -> BTreeMap<String, String> {
        let protocol =
            (!self.is_plaintext()).then(|| ("security.protocol", self.protocol().into()));
        properties.chain(protocol).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Masks passwords, private keys and tokens in the output of another program.
    pub fn redact(&self, text: &str) -> String {
        redact(text)
    }

    /// Returns true if the SASL mechanism is OAUTHBEARER.
    pub fn uses_tokens(&self) -> bool {
        self.tokens().is_some()
    }

    /// Returns the current token without waiting, or the reason why there is none.
    pub fn token(&self) -> Result<Token, String> {
        self.tokens().ok_or("sasl.mechanism is not OAUTHBEARER")?.current()
    }

    /// Waits for the first token, if the mechanism needs one.
    pub async fn await_token(&self) -> Result<(), String> {
        let Some(tokens) = self.tokens() else { return Ok(()) };
        tokens.get().await.map(drop)
    }

    fn tokens(&self) -> Option<&TokenCache> {
        self.sasl.as_ref()?.tokens()
    }
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.protocol())
    }
}
