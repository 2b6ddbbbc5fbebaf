//! Recognizes the configs whose values must not be stored or printed.

/// The replacement for a secret, as in Kafka's logs.
pub const HIDDEN: &str = "[hidden]";

/// Returns true if the value of the Java or librdkafka config `name` is a credential.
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
    let name = name.to_ascii_lowercase().replace(['_', '-'], ".");
    PARTS.iter().any(|part| name.contains(part))
}

/// Masks the value of `NAME=VALUE` if it is a credential, even if the separator is mistyped.
pub fn hide_secret(config: &str) -> String {
    let name = config.trim_start().split_inclusive(['=', ':', ' ']).next();
    match name {
        Some(name) if is_secret(name) => format!("{name}{HIDDEN}"),
        _ => config.to_owned(),
    }
}
