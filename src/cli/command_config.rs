//! Parses the file of `--command-config`.

use std::path::Path;

use cluster::security::{ClientProperties, PropertyError, Security};
use rig::process::console::print_notice;
use rig::process::exit::Failure;

/// Parses `text`, which was read from `path`.
pub(super) fn parse(text: &str, path: &Path) -> Result<Security, Failure> {
    let invalid = |reason: String| Failure::bad_data(format!("{}: {reason}", path.display()));
    let entries = broker::config::properties::entries(text).map_err(|(line, _)| {
        // The parser's message may quote part of a password.
        invalid(format!(r"line {line}: invalid \u escape; write a backslash as \\"))
    })?;
    let values = entries.into_iter().map(|entry| (entry.name, entry.value)).collect();
    let located = |error: PropertyError| match error.line_in(text) {
        Some(line) => invalid(format!("line {line}: {error}")),
        None => invalid(error.to_string()),
    };
    let directory = path.parent().unwrap_or(path);
    let mut properties = ClientProperties::new(values, directory).map_err(located)?;
    let security = Security::from_properties(&mut properties).map_err(located)?;
    let unused: Vec<&str> = properties.unused().collect();
    if !unused.is_empty() {
        print_notice(&format!(
            "{}: not used for {} connections: {}. Tune clients with --producer-config and \
             --consumer-config.",
            path.display(),
            security.protocol(),
            unused.join(", ")
        ));
    }
    Ok(security)
}

#[cfg(test)]
mod tests {
    use rig::process::text_file::written_text;

    use super::*;

    fn read_bytes(bytes: &[u8]) -> Result<Security, Failure> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        parse(&written_text(file.path())?, file.path())
    }

    #[test]
    fn encodings_give_the_same_password_and_errors_name_the_line() {
        let text = "security.protocol=SASL_PLAINTEXT \nsasl.mechanism=PLAIN\n\
                    sasl.jaas.config=M required \\\n  username=\"a\" password=\"hunteré\"; \n";
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf_16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let commented = [b"# caf\xe9\n", text.as_bytes()].concat();
        for bytes in [text.as_bytes(), windows.as_bytes(), &utf_16, &commented] {
            let properties = read_bytes(bytes).unwrap().librdkafka_properties();
            assert_eq!(properties["sasl.password"], "hunteré");
        }
        let latin_1: Vec<u8> = text.chars().map(|c| u8::try_from(c).unwrap()).collect();
        let error = read_bytes(&latin_1).unwrap_err().message;
        assert!(error.contains("line 4 is not UTF-8") && !error.contains("hunt"), "{error}");
        for (from, to, line) in [("\\", "", "line 4: "), ("hunt", "\\uhunt", "line 3: ")] {
            let error = read_bytes(text.replace(from, to).as_bytes()).unwrap_err().message;
            assert!(error.contains(line) && !error.contains("hunt"), "{error}");
        }
    }
}
