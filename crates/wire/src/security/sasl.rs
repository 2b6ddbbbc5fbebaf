//! Credentials for SASL PLAIN and SCRAM.

use std::sync::Arc;

use openssl::hash::MessageDigest;
use openssl::pkcs5::pbkdf2_hmac;
use rsasl::callback::{Context, Request, SessionCallback, SessionData};
use rsasl::mechanisms::scram::properties::{Iterations, Salt, SaltedPassword};
use rsasl::prelude::{Mechname, SASLClient, SASLConfig, Session, SessionError};
use rsasl::property::{AuthId, Password};

use super::jaas;
use super::properties::{ClientProperties, PropertyError};

const PLAIN: &str = "PLAIN";
const SCRAM_SHA_256: &str = "SCRAM-SHA-256";
const SCRAM_SHA_512: &str = "SCRAM-SHA-512";
const JAAS: &str = "sasl.jaas.config";

#[derive(Clone)]
pub(crate) struct Sasl {
    pub(crate) mechanism: &'static str,
    username: Arc<str>,
    password: Arc<str>,
}

impl Sasl {
    pub(super) fn from_properties(
        properties: &mut ClientProperties,
    ) -> Result<Self, PropertyError> {
        const EXPECTED: &str = "must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
        let given = properties.take_any(&["sasl.mechanism", "sasl.mechanisms"]);
        let given = given.ok_or_else(|| PropertyError::new("sasl.mechanism", EXPECTED))?;
        let mechanism = [PLAIN, SCRAM_SHA_256, SCRAM_SHA_512]
            .into_iter()
            .find(|name| name.eq_ignore_ascii_case(&given.value))
            .ok_or_else(|| given.error(format!("{EXPECTED}; no other is supported")))?;
        let credentials = if let Some(config) = properties.take(JAAS) {
            let mut options = jaas::options(&config).unwrap_or_default();
            if options.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
                return Err(PropertyError::new(JAAS, "delegation tokens are not supported"));
            }
            options.remove("username").zip(options.remove("password"))
        } else {
            properties.take("sasl.username").zip(properties.take("sasl.password"))
        };
        match credentials {
            Some((username, password)) if !username.is_empty() && !password.is_empty() => {
                Ok(Self { mechanism, username: username.into(), password: password.into() })
            }
            _ => Err(PropertyError::new(
                JAAS,
                "expected `LoginModule required username=\"...\" password=\"...\";`, or else \
                 both sasl.username and sasl.password",
            )),
        }
    }

    pub(crate) fn start(&self) -> anyhow::Result<Session> {
        let config = SASLConfig::builder().with_defaults().with_callback(self.clone())?;
        let mechanism = Mechname::parse(self.mechanism.as_bytes())?;
        Ok(SASLClient::new(config).start_suggested(&[mechanism])?)
    }

    pub(super) fn librdkafka_properties(&self) -> [(&'static str, String); 3] {
        [
            ("sasl.mechanism", self.mechanism.to_owned()),
            ("sasl.username", self.username.to_string()),
            ("sasl.password", self.password.to_string()),
        ]
    }

    pub(super) fn java_properties(&self) -> [(&'static str, String); 2] {
        let module = if self.mechanism == PLAIN { "plain.Plain" } else { "scram.Scram" };
        let config = format!(
            "org.apache.kafka.common.security.{module}LoginModule required username=\"{}\" \
             password=\"{}\";",
            jaas::escape(&self.username),
            jaas::escape(&self.password)
        );
        [("sasl.mechanism", self.mechanism.to_owned()), (JAAS, config)]
    }

    /// Returns the password as it appears in a JAAS config inside JSON, in either one, and plainly.
    pub(super) fn password_spellings(&self) -> [String; 3] {
        let escaped = jaas::escape(&self.password);
        [jaas::escape(&escaped), escaped, self.password.to_string()]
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
        pbkdf2_hmac(self.password.as_bytes(), salt, iterations as usize, digest, &mut key).ok()?;
        Some(key)
    }
}

impl SessionCallback for Sasl {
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
        request.satisfy::<AuthId>(&self.username)?.satisfy::<Password>(self.password.as_bytes())?;
        Ok(())
    }
}
