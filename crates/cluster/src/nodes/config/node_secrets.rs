//! Finds the credentials among what a node is given, in each form in which a file may have them.
//!
//! A config, a variable or a file is a credential as a whole if its name says so. Any other can still
//! contain some, as a JDBC URL, a JVM's options or a template does. Those are found by the name before
//! them, whatever the syntax. A false match only masks a harmless word.

use wire::security::{HIDDEN, is_secret, url_passwords};

use super::server_properties::escape;
use crate::nodes::private_files::mask::Mask;

const QUOTES: [char; 2] = ['"', '\''];
/// Values that start or end a table, or say that there is no credential.
const NO_VALUES: [&str; 9] = ["{", "[", "|", "}", "};", "true", "false", "null", HIDDEN];

/// Returns the mask for the credentials in `configs`, which are names and values.
pub(crate) fn mask_of(configs: &[(String, String)]) -> Mask {
    let credentials = configs.iter().flat_map(|(name, value)| {
        let is_whole = is_secret(name) || value.contains("PRIVATE KEY-----");
        let whole = is_whole.then(|| parts_of(value)).into_iter().flatten();
        whole.chain(credentials_in(value))
    });
    mask(credentials)
}

/// Masks the credentials that `line` names, for a node whose configs the rig does not know.
pub fn hide_named_secrets(line: &str) -> String {
    mask(credentials_in(line)).in_config(line)
}

fn mask<'a>(credentials: impl Iterator<Item = &'a str>) -> Mask {
    let forms = |part: &str| {
        let json = serde_json::Value::from(part).to_string();
        [part.to_owned(), escape(part), json[1..json.len() - 1].to_owned()]
    };
    Mask::new(credentials.map(str::trim).filter(|it| !NO_VALUES.contains(it)).flat_map(forms))
}

/// Returns the lines of a credential and its quoted parts, which a log may have alone.
fn parts_of(value: &str) -> impl Iterator<Item = &str> {
    let quoted = QUOTES.into_iter().flat_map(|quote| value.split(quote).skip(1).step_by(2));
    value.lines().chain(quoted).chain([value])
}

/// Returns the passwords of the URLs in `text`, and the values after the name of a credential, as in
/// `NAME=VALUE`, `"NAME": "VALUE"`, `<NAME>VALUE` and `--NAME VALUE`.
fn credentials_in(text: &str) -> impl Iterator<Item = &str> {
    let is_jaas = text.contains("LoginModule");
    let named = text.lines().flat_map(move |line| {
        line.match_indices(['=', ':', '>', ' ']).flat_map(move |(at, separator)| {
            let before = &line[..at];
            let before = if separator == " " { before } else { before.trim_end() };
            let before = before.strip_suffix(QUOTES).unwrap_or(before);
            let start = before.trim_end_matches(|c: char| c.is_alphanumeric() || "._-".contains(c));
            let (name, rest) = (&before[start.len()..], line[at + 1..].trim_start());
            let is_name = match separator {
                " " => name.starts_with("--"),
                ">" => start.ends_with('<'),
                _ => true,
            };
            let is_credential =
                is_name && (is_secret(name) || is_jaas && name.starts_with("user_"));
            // In a properties or YAML file, a value reaches to the end of its line.
            let whole = || start.trim_start().is_empty().then_some(rest);
            is_credential.then(|| [Some(first_word(rest)), whole()]).into_iter().flatten().flatten()
        })
    });
    named.chain(url_passwords(text))
}

fn first_word(text: &str) -> &str {
    let end = match text.chars().next().filter(|it| QUOTES.contains(it)) {
        Some(quote) => text[1..].split(quote).next(),
        None => text.split([' ', '\t', ';', ',', '&', '<', '"', '\'']).next(),
    };
    end.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credential_is_found_in_each_syntax_and_a_harmless_value_is_not() {
        for (name, value, is_masked) in [
            ("ssl.key.password", "hunter22", true),
            ("sasl.jaas.config", "M required p=\"hunter22\";", true),
            ("sasl.jaas.config", "M required password=hunter22;", true),
            ("login.conf", "PlainLoginModule required\n  user_admin=\"hunter22\";", true),
            ("a.properties", "a=1\nkey.password = hunter22", true),
            ("a.yaml", "db:\n  password: hunter22 # staging", true),
            ("a.json", r#"{"user": "a", "token": "hunter22"}"#, true),
            ("a.xml", "<db><password>hunter22</password></db>", true),
            ("a.pem", "-----BEGIN PRIVATE KEY-----\nhunter22\n", true),
            ("command", "app --user a --password hunter22 -v", true),
            ("OPTS", "-Xmx1g -Djavax.net.ssl.keyStorePassword=hunter22 -ea", true),
            ("DSN", "postgres://app:hunter22@db/orders", true),
            ("DSN", "jdbc:postgresql://db/orders?password=hunter22&ssl=true", true),
            ("DSN", "postgres://hunter22@db:5432/orders", false),
            ("a.properties", "# Change the password hunter22\nuser_id=hunter22", false),
            ("broker.rack", "hunter22", false),
        ] {
            let masked = mask_of(&[(name.to_owned(), value.to_owned())]).in_log("got hunter22");
            assert_eq!(masked, if is_masked { "got [hidden]" } else { "got hunter22" }, "{value}");
        }
    }

    #[test]
    fn escaped_forms_of_a_credential_are_masked() {
        let mask = mask_of(&[("password".to_owned(), "sch\\lüssel".to_owned())]);
        assert_eq!(mask.in_log("sch\\\\l\\u00fcssel sch\\\\lüssel"), "[hidden] [hidden]");
    }

    #[test]
    fn line_of_an_unknown_node_loses_only_the_credentials_that_it_names() {
        assert_eq!(
            hide_named_secrets("INFO id=1 KAFKA_SSL_KEY_PASSWORD=abc rack=a"),
            "INFO id=1 KAFKA_SSL_KEY_PASSWORD=[hidden] rack=a"
        );
        let unset = "\tssl.key.password = null";
        assert_eq!(hide_named_secrets(unset), unset);
    }
}
