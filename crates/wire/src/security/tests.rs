use std::fs;
use std::path::Path;
use std::sync::Mutex;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiKey, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse,
};
use openssl::base64::decode_block;
use openssl::nid::Nid;
use openssl::pkcs12::Pkcs12;
use openssl::provider::Provider;
use openssl::symm::Cipher;
use rsasl::callback::{Context, Request, SessionCallback, SessionData};
use rsasl::mechanisms::scram::properties::ScramStoredPassword;
use rsasl::prelude::{Mechname, SASLConfig, SASLServer, SessionError};
use rsasl::validate::NoValidation;

use super::*;
use crate::Connection;
use crate::mock::{MockBroker, Reply, SelfSigned};

fn from_map(values: BTreeMap<String, String>, dir: &Path) -> Result<Security, PropertyError> {
    Security::from_properties(&mut ClientProperties::new(values, dir)?)
}

/// Parses `name=value` pairs that are separated by `|`.
pub(super) fn parse(text: &str, dir: &Path) -> Result<Security, PropertyError> {
    let pairs = text.split('|').filter_map(|pair| pair.split_once('='));
    from_map(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(), dir)
}

fn pem(owner: &SelfSigned) -> String {
    String::from_utf8(owner.certificate.to_pem().unwrap()).unwrap()
}

/// Returns the connection error, or an empty string.
async fn connect(broker: &MockBroker, properties: &str, dir: &Path) -> String {
    let security = parse(properties, dir).unwrap();
    let opened = Connection::open_with(broker.address(), None, &security).await;
    opened.map_or_else(
        |error| error.to_string(),
        |connection| {
            assert!(connection.is_healthy());
            String::new()
        },
    )
}

#[tokio::test]
async fn broker_certificate_must_have_a_trusted_ca_and_the_right_host() {
    let [server, other] = ["127.0.0.2"; 2].map(|ip| SelfSigned::new(ip).unwrap());
    let broker = MockBroker::start_tls(&server, None, |_| Ok(Reply::Ignore)).await.unwrap();
    for (ca, extra, expected) in [
        (&server, "", "not valid for 127.0.0.1"),
        (&server, "ssl.endpoint.identification.algorithm=", ""),
        (&other, "ssl.endpoint.identification.algorithm=none", "not trusted"),
        (&other, "enable.ssl.certificate.verification=false", ""),
    ] {
        let properties = format!("security.protocol=ssl|ssl.ca.pem={}|{extra}", pem(ca));
        let error = connect(&broker, &properties, Path::new("")).await;
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
    }
}

#[tokio::test]
async fn client_certificate_is_presented_from_every_format() {
    let [server, client] = ["127.0.0.1"; 2].map(|ip| SelfSigned::new(ip).unwrap());
    let broker = MockBroker::start_tls(&server, Some(&client), |_| Ok(Reply::Ignore));
    let (broker, dir) = (broker.await.unwrap(), tempfile::tempdir().unwrap());
    let write = |name, bytes: &[u8]| fs::write(dir.path().join(name), bytes).unwrap();
    let key = client.key.private_key_to_pem_pkcs8_passphrase(Cipher::aes_128_cbc(), b"hunter2");
    let (key, chain) = (String::from_utf8(key.unwrap()).unwrap(), pem(&client));
    let mut archive = Pkcs12::builder();
    archive.pkey(&client.key).cert(&client.certificate);
    write("new.p12", &archive.build2("hunter2").unwrap().to_der().unwrap());
    let legacy = Provider::try_load(None, "legacy", true).unwrap();
    archive.cert_algorithm(Nid::PBE_WITHSHA1AND40BITRC2_CBC);
    write("old.p12", &archive.build2("hunter2").unwrap().to_der().unwrap());
    drop(legacy);
    write("ca.der", &server.certificate.to_der().unwrap());
    write("key", key.as_bytes());
    write("chain", format!("\u{feff}{}", chain.replace('\n', " \r\n")).as_bytes());
    write("both", format!("Bag Attributes\n  name: a\n{chain}{key}").as_bytes());
    let (key, chain) = (key.replace('\n', " "), chain.replace('\n', ""));
    let base = "security.protocol=SSL|ssl.truststore.location=ca.der";
    assert_ne!(connect(&broker, base, dir.path()).await, "");
    for source in [
        "ssl.keystore.location=new.p12",
        "ssl.keystore.location=old.p12",
        "ssl.keystore.location=both",
        "ssl.key.location=key|ssl.certificate.location=chain",
        &format!("ssl.keystore.key={key}|ssl.keystore.certificate.chain={chain}"),
    ] {
        let error = parse(&format!("{base}|{source}"), dir.path()).unwrap_err();
        assert!(error.to_string().contains("password"), "{error}");
        let all = format!("{base}|{source}|ssl.key.password=hunter2|ssl.keystore.password=hunter2");
        assert_eq!(connect(&broker, &all, dir.path()).await, "", "{source}");
        let security = parse(&all, dir.path()).unwrap();
        let rendered = security.librdkafka_properties();
        let from_java = from_map(security.java_properties(), dir.path()).unwrap();
        assert_eq!(from_java.librdkafka_properties(), rendered);
        let redacted = security.redact(&rendered["ssl.key.pem"]);
        assert!(redacted.lines().all(|line| line == HIDDEN || line.starts_with('-')));
    }
}

/// The SCRAM-SHA-256 credential for the password `pencil` and the salt of RFC 7677.
struct Pencil;

impl SessionCallback for Pencil {
    fn callback(
        &self,
        _: &SessionData,
        _: &Context<'_>,
        request: &mut Request<'_>,
    ) -> Result<(), SessionError> {
        let [salt, stored_key, server_key] = [
            "W22ZaJ0SNY7soEsUEjb6gQ==",
            "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=",
            "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=",
        ]
        .map(|text| decode_block(text).unwrap());
        let stored = ScramStoredPassword::new(4096, &salt, &stored_key, &server_key);
        request.satisfy::<ScramStoredPassword>(&stored).map(drop)
    }
}

/// Starts a broker that authenticates one connection with PLAIN or SCRAM-SHA-256.
async fn sasl_broker(certificate: &SelfSigned) -> MockBroker {
    let config = SASLConfig::builder().with_defaults().with_callback(Pencil).unwrap();
    let scram = Mechname::parse(b"SCRAM-SHA-256").unwrap();
    let scram = Mutex::new(SASLServer::<NoValidation>::new(config).start_suggested(scram).unwrap());
    let broker = MockBroker::start_tls(certificate, None, move |request| {
        if request.api == ApiKey::SaslHandshake {
            let mut response = SaslHandshakeResponse::default()
                .with_mechanisms(vec!["PLAIN".into(), "SCRAM-SHA-256".into()]);
            if !response.mechanisms.contains(&request.decode::<SaslHandshakeRequest>()?.mechanism) {
                response.error_code = ResponseError::UnsupportedSaslMechanism.code();
            }
            return request.reply(&response);
        }
        let input = request.decode::<SaslAuthenticateRequest>()?.auth_bytes;
        let (mut response, mut output) = (SaslAuthenticateResponse::default(), Vec::new());
        if input[0] != 0 {
            scram.lock().unwrap().step(Some(&input), &mut output)?;
        } else if input != "\0user\0pencil" {
            response.error_code = ResponseError::SaslAuthenticationFailed.code();
        }
        request.reply(&response.with_auth_bytes(output.into()))
    });
    broker.await.unwrap()
}

#[tokio::test]
async fn sasl_needs_the_right_password_and_an_enabled_mechanism() {
    let server = SelfSigned::new("127.0.0.1").unwrap();
    for (mechanism, password, expected) in [
        ("PLAIN", "pencil", ""),
        ("PLAIN", "hunter2", "check the user name and password"),
        ("SCRAM-SHA-256", "pencil", ""),
        ("SCRAM-SHA-256", "hunter2", "authentication failed"),
        ("SCRAM-SHA-512", "pencil", "only PLAIN, SCRAM-SHA-256"),
    ] {
        let properties = format!(
            "security.protocol=SASL_SSL|ssl.ca.pem={}|sasl.mechanism={mechanism}|\
             sasl.jaas.config=Module required username = user password='{password}' ; ",
            pem(&server)
        );
        let error = connect(&sasl_broker(&server).await, &properties, Path::new("")).await;
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
        assert!(!error.contains(password));
    }
}

#[test]
fn password_with_special_characters_survives_both_spellings_and_is_redacted() {
    let text = "security.protocol=sasl_plaintext|sasl.mechanisms=PLAIN|sasl.username=a b|\
                sasl.password=hunter2\\nx\"=é';";
    let security = parse(text, Path::new("")).unwrap();
    let from_java = from_map(security.java_properties(), Path::new("")).unwrap();
    assert_eq!(from_java.librdkafka_properties(), security.librdkafka_properties());
    let dump = format!("{:?} {:?}", security.java_properties(), security.librdkafka_properties());
    assert!(!security.redact(&dump).contains("hunter2"));
    assert_eq!(format!("{security:?}"), "SASL_PLAINTEXT");
    assert!(Security::default().java_properties().is_empty());
    assert_eq!(hide_secret("sasl.password:a=b"), "sasl.password:[hidden]");
    assert_eq!(hide_secret("client.id=password"), "client.id=password");
}

#[test]
fn invalid_properties_give_the_cause_without_secrets() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.jks"), [0xfe, 0xed, 0xfe, 0xed, 0]).unwrap();
    fs::write(dir.path().join("a.jceks"), [0xce; 5]).unwrap();
    let oauth = "security.protocol=SASL_PLAINTEXT|sasl.mechanism=OAUTHBEARER";
    let url = format!("{oauth}|sasl.oauthbearer.token.endpoint.url");
    let sasl = "security.protocol=SASL_PLAINTEXT|sasl.mechanism";
    for (text, expected) in [
        ("sasl.password=hunter2", "security.protocol: must be set"),
        ("secruity.protocol=SSL", "did you mean security.protocol?"),
        ("hunter2=", "end the previous line"),
        ("ssl.crl.location=a", "unsupported"),
        ("security.protocol=TLS", "must be PLAINTEXT, SSL"),
        ("security.protocol=SSL|ssl.truststore.location=a.jks", "truncated or damaged"),
        ("security.protocol=SSL|ssl.truststore.location=a.jceks", "keytool -importkeystore"),
        ("sasl.jaas.config=M required|password=\"hunter2\";", "end the previous line"),
        ("a+hunter2=b", "end the previous line"),
        (&format!("{oauth}|sasl.jaas.config=M required;"), "needs this or"),
        (&format!("{url}=hunter2"), "expected an https:"),
        (&format!("{url}=http://localhost|sasl.oauthbearer.client.secret=hunter2"), "clientId"),
        (&format!("{oauth}|sasl.jaas.config=M required extension_a=hunter2;"), "extensions"),
        (&format!("{sasl}=PLAIN|java.security.auth.login.config=missing"), "cannot read missing"),
        ("security.protocol=SSL|ssl.ca.location=missing", "cannot read missing"),
        ("security.protocol=SSL|ssl.ca.location=-----BEGIN hunter2", "expected a path"),
        ("security.protocol=SSL|ssl.ca.pem=hunter2", "no certificate"),
        (&format!("{sasl}=GSSAPI|sasl.kerberos.service.name=kafka"), "must be PLAIN"),
        (&format!("{sasl}=PLAIN|sasl.jaas.config=M required password=\"hunter2"), "expected `"),
    ] {
        let error = format!("{:?}", parse(text, dir.path()).unwrap_err());
        assert!(error.contains(expected) && !error.contains("hunter2"), "{text}: {error}");
    }
}

#[test]
fn application_properties_and_unknown_login_options_are_unused() {
    let values = [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.jaas.config", "M required username=ab password=cd serviceName=ef;"),
        ("topic", "payments"),
        ("DB_URL", ""),
        ("app.Queues[0]", "\"a\";"),
    ];
    let values = values.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let mut properties = ClientProperties::new(values.into(), Path::new("")).unwrap();
    Security::from_properties(&mut properties).unwrap();
    let unused: Vec<&str> = properties.unused().collect();
    assert_eq!(unused, ["DB_URL", "JAAS option serviceName", "app.Queues[0]", "topic"]);
}

#[test]
fn jaas_file_beside_the_properties_is_read_without_altering_the_password() {
    let dir = tempfile::tempdir().unwrap();
    let text = "KafkaClient {\r\n M required username=\"a\" password=\"hunteré \";\r\n};\r\n";
    let marked = format!("\u{feff}{text}");
    let utf_16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let commented = [b"/* caf\xe9 */\n", text.as_bytes()].concat();
    let read = |bytes: &[u8]| {
        fs::write(dir.path().join("jaas.conf"), bytes).unwrap();
        let properties = "security.protocol=SASL_PLAINTEXT|sasl.mechanism=PLAIN|\
                          java.security.auth.login.config=jaas.conf";
        parse(properties, dir.path()).map(|security| security.librdkafka_properties())
    };
    for bytes in [text.as_bytes(), marked.as_bytes(), &utf_16, &commented] {
        assert_eq!(read(bytes).unwrap()["sasl.password"], "hunteré ");
    }
    let latin_1: Vec<u8> = text.chars().map(|c| u8::try_from(c).unwrap()).collect();
    let error = read(&latin_1).unwrap_err().to_string();
    assert!(error.contains("is not UTF-8") && !error.contains("hunter"), "{error}");
    let options = "-Djava.security.auth.login.config=a -Djava.security.auth.login.config==b -Xmx1g";
    assert_eq!(sasl::jaas_file_in(options).as_deref(), Some("b"));
}
