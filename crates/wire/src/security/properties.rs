//! The entries of a client properties file. Errors never quote a value that may be secret.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

const SUPPORTED: &str = "security.protocol sasl.mechanism sasl.mechanisms sasl.jaas.config \
    sasl.username sasl.password ssl.truststore.location ssl.truststore.password \
    ssl.truststore.type ssl.truststore.certificates ssl.keystore.location ssl.keystore.password \
    ssl.keystore.type ssl.keystore.key ssl.keystore.certificate.chain ssl.key.password \
    ssl.ca.location ssl.ca.pem ssl.certificate.location ssl.certificate.pem ssl.key.location \
    ssl.key.pem ssl.endpoint.identification.algorithm enable.ssl.certificate.verification";

/// Prefixes of properties that tune one TLS library, or that only some mechanisms use.
const OPTIONAL: &str = "ssl.protocol ssl.enabled.protocols ssl.cipher.suites ssl.provider \
    ssl.keymanager. ssl.trustmanager. ssl.secure.random. sasl.kerberos. sasl.login. \
    sasl.oauthbearer. sasl.client.callback.";

pub(super) const JAAS: &str = "sasl.jaas.config";
/// Length above which a word without a value is taken for a line of a key or certificate.
const MAX_WORD_LENGTH: usize = 20;
const MAX_TYPO_DISTANCE: usize = 2;

/// Returns true if `name` configures TLS or SASL.
pub fn is_security_property(name: &str) -> bool {
    ["security.", "ssl.", "sasl.", "enable.ssl."].iter().any(|prefix| name.starts_with(prefix))
}

/// An invalid or missing client property.
pub struct PropertyError {
    name: String,
    message: String,
}

impl PropertyError {
    pub(super) fn new(name: &str, reason: impl fmt::Display) -> Self {
        Self { name: name.to_owned(), message: format!("{name}: {reason}") }
    }

    /// Returns the number of the line that sets the property in `file`, if any.
    pub fn line_in(&self, file: &str) -> Option<usize> {
        let sets_it = |line: &str| {
            line.trim_start().split(['=', ':', ' ', '\t']).next() == Some(self.name.as_str())
        };
        (1..).zip(file.lines()).filter(|(_, line)| sets_it(line)).map(|(number, _)| number).last()
    }
}

impl fmt::Display for PropertyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl fmt::Debug for PropertyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for PropertyError {}

/// The client properties that have not been used yet.
pub struct ClientProperties {
    values: BTreeMap<String, String>,
    directory: PathBuf,
}

impl ClientProperties {
    /// Checks the names in `values`, which come from a file in `directory`.
    pub fn new(values: BTreeMap<String, String>, directory: &Path) -> Result<Self, PropertyError> {
        let is_jaas_open = values.get(JAAS).is_some_and(|jaas| !jaas.trim_end().ends_with(';'));
        for (name, value) in &values {
            check_name(name, is_continuation(name, value.trim(), is_jaas_open))?;
        }
        if values.contains_key("config.providers") {
            let reason = "is not supported; write the values into the file, or pass it as a pipe";
            return Err(PropertyError::new("config.providers", reason));
        }
        Ok(Self { values, directory: directory.to_owned() })
    }

    /// Returns the names of the remaining properties.
    pub fn unused(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// Wraps the options of a login module, whose paths are resolved like those of `self`.
    pub(super) fn login_options(&self, values: BTreeMap<String, String>) -> Self {
        Self { values, directory: self.directory.clone() }
    }

    /// Adds the remaining `options` of a login module to the unused properties.
    pub(super) fn return_options(&mut self, options: Self) {
        let names = options.values.into_keys().map(|name| format!("JAAS option {name}"));
        self.values.extend(names.map(|name| (name, String::new())));
    }

    /// Removes a property without trimming its value, as for the options of a login module.
    pub(super) fn take_verbatim(&mut self, name: &str) -> Option<String> {
        self.values.remove(name).filter(|value| !value.is_empty())
    }

    /// Removes a property and trims its value, as Kafka does.
    pub(super) fn take_allowing_empty(&mut self, name: &str) -> Option<String> {
        self.values.remove(name).map(|value| value.trim().to_owned())
    }

    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.take_allowing_empty(name).filter(|value| !value.is_empty())
    }

    /// Removes the first of the alternative `names` that is set. Any others remain unused.
    pub(super) fn take_any(&mut self, names: &[&'static str]) -> Option<Property> {
        names.iter().find_map(|&name| Some(Property { name, value: self.take(name)? }))
    }

    /// Resolves a path against the working directory, as Kafka does, or else the file's directory.
    pub(super) fn resolve(&self, path: &str) -> PathBuf {
        let beside = self.directory.join(path);
        if !Path::new(path).exists() && beside.exists() { beside } else { path.into() }
    }
}

pub(super) struct Property {
    pub(super) name: &'static str,
    pub(super) value: String,
}

impl Property {
    pub(super) fn error(&self, reason: impl fmt::Display) -> PropertyError {
        PropertyError::new(self.name, reason)
    }
}

/// Returns true if an entry looks like the rest of a value whose previous line lacks its `\`, and
/// not like a property of an application. `is_jaas_open` means that the JAAS config has no end.
fn is_continuation(name: &str, value: &str, is_jaas_open: bool) -> bool {
    let is_name = name.starts_with(|c: char| c.is_alphanumeric() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || "._-[]".contains(c));
    let is_base64 = !name.contains(['.', '_', '-'])
        && value.trim_matches('=').is_empty()
        && (name.len() > MAX_WORD_LENGTH || name.contains(char::is_numeric));
    let is_jaas = is_jaas_open
        && !is_security_property(name)
        && (value.starts_with(['"', '\'']) || value.ends_with(';'));
    !is_name || is_base64 || is_jaas
}

fn check_name(name: &str, is_continuation: bool) -> Result<(), PropertyError> {
    if OPTIONAL.split(' ').any(|prefix| name.starts_with(prefix)) {
        return Ok(());
    }
    let normalized = name.to_ascii_lowercase().replace('_', ".");
    let distance = |known| (strsim::damerau_levenshtein(&normalized, known), known);
    match SUPPORTED.split(' ').map(distance).min() {
        Some((_, known)) if known == name => Ok(()),
        Some((..=MAX_TYPO_DISTANCE, known)) if name != "ssl.crl.location" => {
            Err(PropertyError::new(name, format!("unknown property; did you mean {known}?")))
        }
        // The name may be a fragment of a password or key, so the message omits it.
        _ if is_continuation => Err(PropertyError {
            name: name.to_owned(),
            message:
                "not a client property; check that this is a .properties file, or to continue \
                      a value, end the previous line with `\\`"
                    .to_owned(),
        }),
        _ if is_security_property(name) => {
            Err(PropertyError::new(name, "unknown or unsupported security property"))
        }
        _ => Ok(()),
    }
}
