//! Reads Java's JKS key stores.
//!
//! A file has a magic number, a version, counted entries and a SHA-1 digest, which covers the store
//! password. An entry is a trusted certificate, or a private key with its chain. Only keys are
//! encrypted: with a stream of SHA-1 digests, each of the key password and the previous digest.
//! Integers are big-endian, and passwords are hashed as UTF-16BE.

use bytes::Buf as _;
use openssl::pkey::{PKey, Private};
use openssl::sha::sha1;
use openssl::x509::X509;
use thiserror::Error;

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;
const DIGEST_BYTES: usize = 20;
/// The constant that the format puts between the password and the content in the file's digest.
const DIGEST_SEPARATOR: &[u8] = b"Mighty Aphrodite";

#[derive(Debug, Error)]
pub(super) enum JksError {
    #[error("the JKS file is truncated or damaged")]
    Format,
    #[error("the password of the JKS file is wrong, or the file was altered")]
    StorePassword,
    #[error("cannot decrypt the private key; check ssl.key.password and ssl.keystore.password")]
    KeyPassword,
    #[error("the JKS file has {0} private keys; copy one with `keytool -importkeystore -srcalias`")]
    SeveralKeys(usize),
}

struct Entry<'a> {
    encrypted_key: Option<&'a [u8]>,
    chain: Vec<X509>,
}

/// Returns the private key and its chain, or the trusted certificates if `key_password` is `None`.
///
/// As in Java, an empty store password skips the integrity check, the key password defaults to the
/// store password, and the first certificate of a key's chain is trusted.
pub(super) fn read(
    file: &[u8],
    store_password: &str,
    key_password: Option<&str>,
) -> Result<(Vec<X509>, Option<PKey<Private>>), JksError> {
    let (content, digest) = file.split_last_chunk::<DIGEST_BYTES>().ok_or(JksError::Format)?;
    let entries = entries(content).ok_or(JksError::Format)?;
    if !store_password.is_empty()
        && hash(store_password, &[DIGEST_SEPARATOR, content].concat()) != *digest
    {
        return Err(JksError::StorePassword);
    }
    let Some(password) = key_password else {
        let trusted = entries.into_iter().filter_map(|entry| entry.chain.into_iter().next());
        return Ok((trusted.collect(), None));
    };
    let password = if password.is_empty() { store_password } else { password };
    let mut keys: Vec<_> =
        entries.into_iter().filter_map(|entry| Some((entry.encrypted_key?, entry.chain))).collect();
    if keys.len() > 1 {
        return Err(JksError::SeveralKeys(keys.len()));
    }
    let Some((key, chain)) = keys.pop() else { return Ok((Vec::new(), None)) };
    Ok((chain, Some(decrypt(key, password)?)))
}

fn entries(content: &[u8]) -> Option<Vec<Entry<'_>>> {
    let rest = &mut content.get(MAGIC.len()..)?;
    let version = rest.try_get_u32().ok().filter(|version| matches!(version, 1 | 2))?;
    let mut entries = Vec::new();
    for _ in 0..rest.try_get_u32().ok()? {
        let tag = rest.try_get_u32().ok()?;
        let (_alias, _created_ms) = (field(rest, 2)?, rest.try_get_i64().ok()?);
        let (encrypted_key, certificates) = match tag {
            PRIVATE_KEY => (Some(field(rest, 4)?), rest.try_get_u32().ok()?),
            TRUSTED_CERTIFICATE => (None, 1),
            _ => return None,
        };
        let mut chain = Vec::new();
        for _ in 0..certificates {
            if version == 2 {
                let _certificate_type = field(rest, 2)?;
            }
            chain.push(X509::from_der(field(rest, 4)?).ok()?);
        }
        entries.push(Entry { encrypted_key, chain });
    }
    rest.is_empty().then_some(entries)
}

/// Takes bytes that follow their length, which is `length_bytes` wide.
fn field<'a>(rest: &mut &'a [u8], length_bytes: usize) -> Option<&'a [u8]> {
    let length = usize::try_from(rest.try_get_uint(length_bytes).ok()?).ok()?;
    rest.split_off(..length)
}

/// Takes one DER element, and returns its content.
fn der_element<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let _tag = rest.try_get_u8().ok()?;
    match rest.try_get_u8().ok()? {
        length @ 0..=0x7f => rest.split_off(..usize::from(length)),
        long_form @ 0x81..=0x84 => field(rest, usize::from(long_form - 0x80)),
        _ => None,
    }
}

/// Decrypts an `EncryptedPrivateKeyInfo`, whose data is a salt, the PKCS#8 key and its digest.
fn decrypt(mut info: &[u8], password: &str) -> Result<PKey<Private>, JksError> {
    let parts = der_element(&mut info).and_then(|mut sequence| {
        let _algorithm = der_element(&mut sequence)?;
        let (salt, rest) = der_element(&mut sequence)?.split_first_chunk::<DIGEST_BYTES>()?;
        Some((*salt, rest.split_last_chunk::<DIGEST_BYTES>()?))
    });
    let (mut stream, (encrypted, digest)) = parts.ok_or(JksError::Format)?;
    let mut key = Vec::new();
    for block in encrypted.chunks(DIGEST_BYTES) {
        stream = hash(password, &stream);
        key.extend(block.iter().zip(stream).map(|(byte, mask)| byte ^ mask));
    }
    if hash(password, &key) != *digest {
        return Err(JksError::KeyPassword);
    }
    PKey::private_key_from_pkcs8(&key).map_err(|_| JksError::Format)
}

fn hash(password: &str, data: &[u8]) -> [u8; DIGEST_BYTES] {
    let mut input: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).collect();
    input.extend_from_slice(data);
    sha1(&input)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by `keytool`: a trusted certificate, and a throwaway key with its own password.
    const FILE: &[u8] = include_bytes!("sample.jks");

    #[test]
    fn trust_store_needs_no_password_but_rejects_a_wrong_one() {
        for password in ["", "store-pässword"] {
            let (certificates, key) = read(FILE, password, None).unwrap();
            assert!(certificates.len() == 2 && key.is_none());
        }
        assert!(matches!(read(FILE, "wrong", None), Err(JksError::StorePassword)));
    }

    #[test]
    fn key_is_decrypted_with_its_own_password() {
        let (chain, key) = read(FILE, "store-pässword", Some("key-password")).unwrap();
        let [leaf] = &chain[..] else { panic!("{chain:?}") };
        assert!(key.unwrap().public_eq(&leaf.public_key().unwrap()));
        assert!(matches!(read(FILE, "store-pässword", Some("")), Err(JksError::KeyPassword)));
    }

    #[test]
    fn every_truncation_is_an_error() {
        for length in 0..FILE.len() {
            assert!(matches!(read(&FILE[..length], "", None), Err(JksError::Format)), "{length}");
        }
    }
}
