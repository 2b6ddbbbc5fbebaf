//! The SASL mechanism and its credentials.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use std::{env, fmt};

use openssl::hash::MessageDigest;
use openssl::pkcs5::pbkdf2_hmac;
use rsasl::callback::{Context, Request, SessionCallback, SessionData};
use rsasl::mechanisms::scram::properties::{Iterations, Salt, SaltedPassword};
use rsasl::prelude::{Mechname, SASLClient, SASLConfig, Session, SessionError};
use rsasl::property::{AuthId, Password};

use super::properties::{ClientProperties, JAAS, PropertyError};
use super::secrets::Secret;
use super::token_cache::TokenCache;
use super::token_source::TokenSource;
use super::{jaas, text};
use crate::backoff::{Backoff, Rejections};
use crate::error::WireError;

const PLAIN: &str = "PLAIN";
const SCRAM_SHA_256: &str = "SCRAM-SHA-256";
const SCRAM_SHA_512: &str = "SCRAM-SHA-512";
const OAUTHBEARER: &str = "OAUTHBEARER";
const JAAS_FILE: &str = "java.security.auth.login.config";
const USERNAME: &str = "sasl.username";

#[derive(Clone)]
pub(crate) struct Sasl {
    pub(crate) credentials: Credentials,
    /// The failed authentications, by broker address.
    rejections: Arc<Rejections<String, WireError>>,
}

#[derive(Clone)]
pub(crate) enum Credentials {
    Password(Login),
    Tokens(Arc<TokenCache>),
}

/// The credentials for PLAIN or SCRAM.
#[derive(Clone)]
pub(crate) struct Login {
    pub(crate) mechanism: &'static str,
    username: Arc<str>,
    password: Secret,
}

impl Sasl {
    pub(super) fn from_properties(
        properties: &mut ClientProperties,
    ) -> Result<Self, PropertyError> {
        const EXPECTED: &str = "must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER";
        let given = properties.take_any(&["sasl.mechanism", "sasl.mechanisms"]);
        let given = given.ok_or_else(|| PropertyError::new("sasl.mechanism", EXPECTED))?;
        let mechanism = [PLAIN, SCRAM_SHA_256, SCRAM_SHA_512, OAUTHBEARER]
            .into_iter()
            .find(|name| name.eq_ignore_ascii_case(&given.value))
            .ok_or_else(|| {
                given.error(format!(
                    "{EXPECTED}; for AWS IAM, use OAUTHBEARER with sasl.oauthbearer.token.command"
                ))
            })?;
        let options = login_options(properties)?;
        let has_options = options.is_some();
        let mut options = properties.login_options(options.unwrap_or_default());
        let credentials = if mechanism == OAUTHBEARER {
            let source = TokenSource::from_properties(properties, &mut options)?;
            Credentials::Tokens(Arc::new(TokenCache::new(source)))
        } else if options.take("tokenauth").is_some_and(|flag| flag.eq_ignore_ascii_case("true")) {
            return Err(PropertyError::new(JAAS, "delegation tokens are not supported"));
        } else {
            let pair = if has_options {
                options.take_verbatim("username").zip(options.take_verbatim("password"))
            } else {
                properties.take(USERNAME).zip(properties.take("sasl.password"))
            };
            let (username, password) = pair.ok_or_else(|| {
                let reason = format!(
                    "expected `LoginModule required username=\"...\" password=\"...\";` here or in \
                     the file {JAAS_FILE}, or else both sasl.username and sasl.password"
                );
                PropertyError::new(JAAS, reason)
            })?;
            let (username, password) = (username.into(), Secret::new(password));
            Credentials::Password(Login { mechanism, username, password })
        };
        properties.return_options(options);
        Ok(Self { credentials, rejections: Arc::new(Rejections::new()) })
    }

    pub(crate) const fn mechanism(&self) -> &'static str {
        match &self.credentials {
            Credentials::Password(login) => login.mechanism,
            Credentials::Tokens(_) => OAUTHBEARER,
        }
    }

    pub(super) fn tokens(&self) -> Option<&TokenCache> {
        match &self.credentials {
            Credentials::Password(_) => None,
            Credentials::Tokens(tokens) => Some(tokens),
        }
    }

    /// Returns the error of the last authentication with `address`, until its backoff has passed.
    pub(crate) fn rejection(&self, address: &str) -> Option<WireError> {
        self.rejections.get(&address.to_owned(), Instant::now())
    }

    pub(crate) fn note_rejection(&self, address: &str, error: &WireError) {
        self.rejections.insert(address.to_owned(), error.clone(), Backoff::SHORT, Instant::now());
        if let Some(tokens) = self.tokens() {
            tokens.note_rejection();
        }
    }

    /// Returns the settings for librdkafka, which gets tokens through a callback.
    pub(super) fn librdkafka_properties(&self) -> Vec<(&'static str, String)> {
        let mut properties = vec![("sasl.mechanism", self.mechanism().to_owned())];
        if let Credentials::Password(login) = &self.credentials {
            properties.push((USERNAME, login.username.to_string()));
            properties.push(("sasl.password", login.password.expose().to_owned()));
        }
        properties
    }

    pub(super) fn java_properties(&self) -> Vec<(&'static str, String)> {
        let mut properties = vec![("sasl.mechanism", self.mechanism().to_owned())];
        if let Credentials::Password(login) = &self.credentials {
            let module = if login.mechanism == PLAIN { "plain.Plain" } else { "scram.Scram" };
            let config = format!(
                "org.apache.kafka.common.security.{module}LoginModule required username=\"{}\" \
                 password=\"{}\";",
                jaas::escape(&login.username),
                jaas::escape(login.password.expose())
            );
            properties.push((JAAS, config));
        }
        properties
    }
}

impl fmt::Debug for Sasl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.mechanism())
    }
}

/// Returns the options of the login module in `sasl.jaas.config`, or else in the JAAS file.
fn login_options(
    properties: &mut ClientProperties,
) -> Result<Option<BTreeMap<String, String>>, PropertyError> {
    if let Some(config) = properties.take(JAAS) {
        let reason = "expected `LoginModule required name=\"value\" ...;`";
        return jaas::options(&config).map(Some).ok_or_else(|| PropertyError::new(JAAS, reason));
    }
    // The environment may be meant for another cluster, so it is the last resort.
    let has_own = properties.unused().any(|name| {
        name == USERNAME || name.ends_with(".client.secret") || name.ends_with(".token.command")
    });
    let from_environment = || jaas_file_in(&env::var("KAFKA_OPTS").ok().filter(|_| !has_own)?);
    let Some(path) = properties.take(JAAS_FILE).or_else(from_environment) else { return Ok(None) };
    let path = properties.resolve(path.strip_prefix("file:").unwrap_or(&path));
    let options = text::read(&path).and_then(|file| {
        let invalid = |reason: &dyn fmt::Display| format!("{}: {reason}", path.display());
        let options = jaas::client_options(&file).map_err(|reason| invalid(&reason))?;
        if options.values().any(|value| encoding::has_escapes(value)) {
            return Err(invalid(&"an option is not UTF-8 text; save the file as UTF-8"));
        }
        Ok(options)
    });
    options.map(Some).map_err(|reason| PropertyError::new(JAAS_FILE, reason))
}

/// Returns the JAAS file that JVM options name. The last one applies, and may follow `==`.
pub(super) fn jaas_file_in(jvm_options: &str) -> Option<String> {
    let mut words = jvm_options.split_whitespace().rev();
    let path =
        words.find_map(|word| word.strip_prefix("-D")?.strip_prefix(JAAS_FILE)?.strip_prefix('='));
    Some(path?.trim_start_matches('=').to_owned())
}

impl Login {
    pub(crate) fn start(&self) -> anyhow::Result<Session> {
        let config = SASLConfig::builder().with_defaults().with_callback(self.clone())?;
        let mechanism = Mechname::parse(self.mechanism.as_bytes())?;
        Ok(SASLClient::new(config).start_suggested(&[mechanism])?)
    }

    /// Derives the SCRAM key with OpenSSL. Unoptimized builds of rsasl's PBKDF2 would block the
    /// runtime for longer than a probe's timeout.
    fn salted_password(&self, context: &Context<'_>) -> Option<Vec<u8>> {
        let digest = match self.mechanism {
            SCRAM_SHA_256 => MessageDigest::sha256(),
            _ => MessageDigest::sha512(),
        };
        let (salt, iterations) = (context.get_ref::<Salt>()?, *context.get_ref::<Iterations>()?);
        let mut key = vec![0; digest.size()];
        pbkdf2_hmac(self.password.expose().as_bytes(), salt, iterations as usize, digest, &mut key)
            .ok()?;
        Some(key)
    }
}

impl SessionCallback for Login {
    fn callback(
        &self,
        _: &SessionData,
        context: &Context<'_>,
        request: &mut Request<'_>,
    ) -> Result<(), SessionError> {
        if request.is::<SaltedPassword>()
            && let Some(key) = self.salted_password(context)
        {
            request.satisfy::<SaltedPassword>(&key)?;
        }
        request
            .satisfy::<AuthId>(&self.username)?
            .satisfy::<Password>(self.password.expose().as_bytes())?;
        Ok(())
    }
}
