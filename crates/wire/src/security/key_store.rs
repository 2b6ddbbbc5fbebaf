//! Reads certificates and private keys. The content determines the format, because Java also
//! accepts PKCS#12 where `ssl.keystore.type` says JKS.

use std::path::{Path, PathBuf};
use std::{fs, io};

use openssl::pkcs12::Pkcs12;
use openssl::pkey::{PKey, Private};
use openssl::provider::Provider;
use openssl::x509::X509;
use thiserror::Error;

use super::jks::{self, JksError};

const PEM_START: &str = "-----BEGIN ";
const JCEKS_MAGIC: [u8; 4] = [0xce; 4];

#[derive(Debug, Error)]
pub(super) enum StoreError {
    #[error("cannot read {}: {reason}", path.display())]
    Read { path: PathBuf, reason: io::Error },
    #[error(
        "JCEKS is not supported. Convert the file to PKCS#12, and name the new file here:\n  \
         keytool -importkeystore -srckeystore {quoted} -destkeystore {quoted}.p12 -deststoretype PKCS12"
    )]
    Jceks { quoted: String },
    #[error(transparent)]
    Jks(#[from] JksError),
    #[error("expected a path, but found PEM text")]
    NotAPath,
    #[error("the content is not valid PEM, DER, PKCS#12 or JKS")]
    Format,
    #[error("cannot decrypt the PKCS#12 file; its password is missing or wrong")]
    StorePassword,
    #[error("cannot decode the private key; if it is encrypted, check ssl.key.password")]
    KeyPassword,
}

/// Certificates, and optionally the private key of the first.
#[derive(Default)]
pub(super) struct KeyStore {
    pub(super) certificates: Vec<X509>,
    pub(super) key: Option<PKey<Private>>,
}

#[derive(Default)]
pub(super) struct Passwords {
    /// Decrypts a PKCS#12 file, or verifies a JKS file.
    pub(super) store: String,
    /// Decrypts a private key in PEM or JKS format. `None` if only certificates are needed.
    pub(super) key: Option<String>,
}

impl KeyStore {
    /// Reads a file, or the certificates in a directory.
    pub(super) fn read(path: &Path, passwords: &Passwords) -> Result<Self, StoreError> {
        let name = path.to_string_lossy();
        if name.contains(PEM_START) {
            return Err(StoreError::NotAPath);
        }
        let unreadable = |reason| StoreError::Read { path: path.to_owned(), reason };
        if path.is_dir() {
            // CA directories also hold revocation lists and other files.
            let files = fs::read_dir(path).map_err(unreadable)?.flatten();
            let bundles =
                files.filter_map(|file| X509::stack_from_pem(&fs::read(file.path()).ok()?).ok());
            return Ok(Self { certificates: bundles.flatten().collect(), key: None });
        }
        let bytes = fs::read(path).map_err(unreadable)?;
        let text = encoding::decode(&bytes);
        if bytes.starts_with(&jks::MAGIC) {
            let (certificates, key) =
                jks::read(&bytes, &passwords.store, passwords.key.as_deref())?;
            Ok(Self { certificates, key })
        } else if bytes.starts_with(&JCEKS_MAGIC) {
            Err(StoreError::Jceks { quoted: format!("'{}'", name.replace('\'', r"'\''")) })
        } else if text.contains(PEM_START) {
            Self::from_pem(&text, passwords)
        } else if let Ok(certificate) = X509::from_der(&bytes) {
            Ok(Self { certificates: vec![certificate], key: None })
        } else {
            Self::from_pkcs12(&bytes, &passwords.store)
        }
    }

    pub(super) fn from_pem(text: &str, passwords: &Passwords) -> Result<Self, StoreError> {
        let pem = restore_line_breaks(text);
        let certificates = X509::stack_from_pem(pem.as_bytes()).map_err(|_| StoreError::Format)?;
        let Some(password) = &passwords.key else { return Ok(Self { certificates, key: None }) };
        // The bindings panic on a NUL.
        if password.contains('\0') {
            return Err(StoreError::KeyPassword);
        }
        let key = pem
            .contains("PRIVATE KEY-----")
            .then(|| PKey::private_key_from_pem_passphrase(pem.as_bytes(), password.as_bytes()));
        Ok(Self { certificates, key: key.transpose().map_err(|_| StoreError::KeyPassword)? })
    }

    fn from_pkcs12(bytes: &[u8], password: &str) -> Result<Self, StoreError> {
        let archive = Pkcs12::from_der(bytes).map_err(|_| StoreError::Format)?;
        if password.contains('\0') {
            return Err(StoreError::StorePassword);
        }
        let parsed = archive.parse2(password).or_else(|_| {
            // Java 8 and OpenSSL 1 encrypt certificates with RC2.
            let _legacy = Provider::try_load(None, "legacy", true)?;
            archive.parse2(password)
        });
        let parsed = parsed.map_err(|_| StoreError::StorePassword)?;
        let certificates = parsed.cert.into_iter().chain(parsed.ca.into_iter().flatten()).collect();
        Ok(Self { certificates, key: parsed.pkey })
    }
}

/// Puts each PEM boundary on its own line. A properties file joins continued lines.
fn restore_line_breaks(text: &str) -> String {
    let parts = text.split("-----").map(str::trim).filter(|part| !part.is_empty()).map(|part| {
        if part.starts_with("BEGIN ") || part.starts_with("END ") {
            format!("-----{part}-----\n")
        } else if part.contains(':') {
            // Keep the headers of a traditional encrypted key, which end with an empty line.
            format!("{part}\n")
        } else {
            part.split_whitespace().flat_map(|line| [line, "\n"]).collect()
        }
    });
    parts.collect()
}
