//! TLS settings and the client handshake.

use std::io;
use std::pin::Pin;

use openssl::error::ErrorStack;
use openssl::ssl::{SslConnector, SslMethod, SslVerifyMode, SslVersion};
use openssl::x509::store::X509StoreBuilder;
use openssl::x509::{X509, X509VerifyResult};
use tokio::net::TcpStream;
use tokio_openssl::SslStream;

use super::key_store::{KeyStore, Passwords};
use super::properties::{ClientProperties, Property, PropertyError};
use super::secrets::Secret;

/// The kind of the error for a certificate that fails verification. No socket error has it.
pub(crate) const BAD_CERTIFICATE: io::ErrorKind = io::ErrorKind::InvalidData;

const CA: [&str; 4] =
    ["ssl.truststore.location", "ssl.truststore.certificates", "ssl.ca.location", "ssl.ca.pem"];
const KEY: [&str; 4] =
    ["ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem"];
const CHAIN: [&str; 3] =
    ["ssl.keystore.certificate.chain", "ssl.certificate.location", "ssl.certificate.pem"];
const TRUST_PASSWORD: &str = "ssl.truststore.password";
const VERIFY_HOST: &str = "ssl.endpoint.identification.algorithm";
const VERIFY_CHAIN: &str = "enable.ssl.certificate.verification";

pub(crate) struct Tls {
    connector: SslConnector,
    verification: Verification,
    ca_pem: String,
    identity: Option<Identity>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verification {
    None,
    Chain,
    ChainAndHost,
}

/// A client certificate chain and its unencrypted PKCS#8 key.
struct Identity {
    chain_pem: String,
    key_pem: Secret,
}

impl Tls {
    pub(super) fn from_properties(
        properties: &mut ClientProperties,
    ) -> Result<Self, PropertyError> {
        properties.take("ssl.truststore.type");
        properties.take("ssl.keystore.type");
        let verification = verification(properties)?;
        let (trusted, own) = (trusted_certificates(properties)?, key_store(properties)?);
        if trusted.is_empty() && verification != Verification::None {
            return Err(PropertyError::new(CA[0], "must be set: this host has no CA certificates"));
        }
        Self::new(&trusted, &own, verification).map_err(|error| {
            PropertyError::new("security.protocol", format!("cannot set up TLS: {error}"))
        })
    }

    fn new(
        trusted: &[X509],
        own: &KeyStore,
        verification: Verification,
    ) -> Result<Self, ErrorStack> {
        let mut builder = SslConnector::builder(SslMethod::tls_client())?;
        builder.set_min_proto_version(Some(SslVersion::TLS1_2))?;
        let mut store = X509StoreBuilder::new()?;
        trusted.iter().try_for_each(|certificate| store.add_cert(certificate.clone()))?;
        builder.set_cert_store(store.build());
        if verification == Verification::None {
            builder.set_verify(SslVerifyMode::NONE);
        }
        let mut identity = None;
        if let (Some(key), [leaf, issuers @ ..]) = (&own.key, &own.certificates[..]) {
            builder.set_certificate(leaf)?;
            builder.set_private_key(key)?;
            issuers.iter().try_for_each(|issuer| builder.add_extra_chain_cert(issuer.clone()))?;
            let key_pem = Secret::new(String::from_utf8_lossy(&key.private_key_to_pem_pkcs8()?));
            identity = Some(Identity { chain_pem: to_pem(&own.certificates)?, key_pem });
        }
        Ok(Self { connector: builder.build(), verification, ca_pem: to_pem(trusted)?, identity })
    }

    pub(crate) async fn connect(
        &self,
        host: &str,
        tcp: TcpStream,
    ) -> io::Result<SslStream<TcpStream>> {
        let config = self.connector.configure()?.verify_hostname(self.verifies_host());
        let mut stream = SslStream::new(config.into_ssl(host)?, tcp)?;
        let Err(error) = Pin::new(&mut stream).connect().await else { return Ok(stream) };
        let result = stream.ssl().verify_result();
        let is_accepted = result == X509VerifyResult::OK || self.verification == Verification::None;
        let reason = if is_accepted {
            let reason = error.ssl_error().and_then(|stack| stack.errors().first()?.reason());
            format!(
                "{}; check that the listener uses TLS, and whether it needs a client certificate",
                reason.map_or_else(|| error.to_string(), str::to_owned)
            )
        } else if result.error_string().ends_with("mismatch") {
            format!("the broker's certificate is not valid for {host} ({result})")
        } else {
            format!(
                "the broker's certificate is not trusted ({result}); check the CA in \
                 ssl.truststore.location or ssl.ca.location"
            )
        };
        let kind = if is_accepted { io::ErrorKind::Other } else { BAD_CERTIFICATE };
        Err(io::Error::new(kind, format!("TLS handshake failed: {reason}")))
    }

    fn verifies_host(&self) -> bool {
        self.verification == Verification::ChainAndHost
    }

    pub(super) fn librdkafka_properties(&self) -> Vec<(&'static str, String)> {
        let mut properties = vec![
            (VERIFY_CHAIN, (self.verification != Verification::None).to_string()),
            (VERIFY_HOST, if self.verifies_host() { "https" } else { "none" }.to_owned()),
        ];
        if !self.ca_pem.is_empty() {
            properties.push(("ssl.ca.pem", self.ca_pem.clone()));
        }
        if let Some(identity) = &self.identity {
            properties.push(("ssl.certificate.pem", identity.chain_pem.clone()));
            properties.push(("ssl.key.pem", identity.key_pem.expose().to_owned()));
        }
        properties
    }

    pub(super) fn java_properties(&self) -> Vec<(&'static str, String)> {
        let mut properties = vec![
            (VERIFY_HOST, if self.verifies_host() { "https" } else { "" }.to_owned()),
            ("ssl.truststore.type", "PEM".to_owned()),
            ("ssl.truststore.certificates", self.ca_pem.clone()),
        ];
        if let Some(identity) = &self.identity {
            properties.push(("ssl.keystore.type", "PEM".to_owned()));
            properties.push(("ssl.keystore.certificate.chain", identity.chain_pem.clone()));
            properties.push(("ssl.keystore.key", identity.key_pem.expose().to_owned()));
        }
        properties
    }
}

fn to_pem(certificates: &[X509]) -> Result<String, ErrorStack> {
    let pem = |certificate: &X509| Ok(String::from_utf8_lossy(&certificate.to_pem()?).into_owned());
    certificates.iter().map(pem).collect()
}

fn verification(properties: &mut ClientProperties) -> Result<Verification, PropertyError> {
    let mut take = |name| properties.take_allowing_empty(name).map(|value| value.to_lowercase());
    let enabled = match take(VERIFY_HOST).as_deref() {
        None | Some("https") => Verification::ChainAndHost,
        Some("" | "none") => Verification::Chain,
        Some(_) => return Err(PropertyError::new(VERIFY_HOST, "must be https, none or empty")),
    };
    match take(VERIFY_CHAIN).as_deref() {
        None | Some("true") => Ok(enabled),
        Some("false") => Ok(Verification::None),
        Some(_) => Err(PropertyError::new(VERIFY_CHAIN, "must be true or false")),
    }
}

fn load(
    source: &Property,
    properties: &ClientProperties,
    passwords: &Passwords,
) -> Result<KeyStore, PropertyError> {
    let store = if source.name.ends_with("location") {
        KeyStore::read(&properties.resolve(&source.value), passwords)
    } else {
        KeyStore::from_pem(&source.value, passwords)
    };
    store.map_err(|error| source.error(error))
}

/// Takes the CAs from the first of the alternative properties `names`, if any is set.
pub(super) fn named_certificates(
    properties: &mut ClientProperties,
    names: &[&'static str],
) -> Result<Option<Vec<X509>>, PropertyError> {
    let Some(source) = properties.take_any(names).filter(|source| source.value != "probe") else {
        return Ok(None);
    };
    let store =
        if source.name.starts_with("ssl.") { properties.take(TRUST_PASSWORD) } else { None };
    let passwords = Passwords { store: store.unwrap_or_default(), key: None };
    let certificates = load(&source, properties, &passwords)?.certificates;
    if certificates.is_empty() {
        return Err(source.error("contains no certificate"));
    }
    Ok(Some(certificates))
}

fn trusted_certificates(properties: &mut ClientProperties) -> Result<Vec<X509>, PropertyError> {
    if let Some(certificates) = named_certificates(properties, &CA)? {
        return Ok(certificates);
    }
    // The vendored OpenSSL has a built-in CA path that no distribution uses.
    let system = openssl_probe::probe();
    let paths = system.cert_file.iter().chain(&system.cert_dir);
    let stores = paths.filter_map(|path| KeyStore::read(path, &Passwords::default()).ok());
    let mut certificates: Vec<_> = stores.flat_map(|store| store.certificates).collect();
    certificates.sort();
    certificates.dedup();
    Ok(certificates)
}

fn key_store(properties: &mut ClientProperties) -> Result<KeyStore, PropertyError> {
    let chain = properties.take_any(&CHAIN);
    let Some(source) = properties.take_any(&KEY) else {
        let reason = "needs its private key in ssl.key.location or ssl.keystore.key";
        return chain.map_or(Ok(KeyStore::default()), |chain| Err(chain.error(reason)));
    };
    let passwords = Passwords {
        store: properties.take("ssl.keystore.password").unwrap_or_default(),
        key: Some(properties.take("ssl.key.password").unwrap_or_default()),
    };
    let mut store = load(&source, properties, &passwords)?;
    if let Some(chain) = chain {
        store.certificates = load(&chain, properties, &passwords)?.certificates;
    }
    match (&store.key, store.certificates.first().and_then(|leaf| leaf.public_key().ok())) {
        (None, _) => Err(source.error("contains no private key")),
        (_, None) => Err(source.error(format!("needs a certificate in {}", CHAIN.join(" or ")))),
        (Some(key), Some(public)) if key.public_eq(&public) => Ok(store),
        _ => Err(source.error("the private key does not match the client certificate")),
    }
}
