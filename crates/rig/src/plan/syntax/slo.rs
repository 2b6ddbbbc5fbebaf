//! Parses the performance objectives given with `--slo`.

use std::time::Duration;

use history::{Measured, SloLimit};

/// The supported metrics by name.
const MEASURED: &[(&str, Measured)] = &[
    ("send", Measured::Send),
    ("poll", Measured::Poll),
    ("commit", Measured::Commit),
    ("gap", Measured::Gap),
    ("recovery", Measured::Recovery),
];

/// Parses an objective such as `send p99 < 250ms`, `send max < 2s`, `gap < 1s` or `recovery < 10s`.
pub(crate) fn parse(text: &str) -> Result<SloLimit, String> {
    let wrong = |what: &str| {
        format!("{what}; write `send p99 < 250ms`, or poll, commit, gap or recovery in its place")
    };
    let (left, time) = text.split_once('<').ok_or_else(|| wrong("`<` is missing"))?;
    let words: Vec<String> = left.split_whitespace().map(str::to_lowercase).collect();
    let (name, quantile) = match words.as_slice() {
        [name] => (name, None),
        [name, quantile] => (name, Some(quantile.as_str())),
        _ => return Err(wrong(&format!("`{}` is not clear", left.trim()))),
    };
    let known = MEASURED.iter().find(|(known, _)| known == name);
    let (_, of) = known.ok_or_else(|| wrong(&format!("`{name}` is not measured")))?;
    let quantile = match quantile {
        None | Some("max") => 1.0,
        Some(text) => {
            let percent = text.strip_prefix('p').and_then(|percent| percent.parse::<f64>().ok());
            let percent = percent.filter(|percent| (0.0..=100.0).contains(percent));
            percent.ok_or_else(|| wrong(&format!("`{text}` is neither `max` nor like `p99`")))?
                / 100.0
        }
    };
    let limit: Duration = humantime::parse_duration(time.trim())
        .map_err(|error| wrong(&format!("`{}`: {error}", time.trim())))?;
    let limit_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
    Ok(SloLimit { text: text.trim().to_owned(), of: *of, quantile, limit_ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slo_syntax_is_parsed_and_errors_show_an_example() {
        let read = |text| parse(text).map(|slo| (slo.of, slo.quantile, slo.limit_ms));
        assert_eq!(read("send p99 < 250ms"), Ok((Measured::Send, 0.99, 250)));
        assert_eq!(read(" Poll MAX<2s "), Ok((Measured::Poll, 1.0, 2_000)));
        assert_eq!(read("gap < 1s"), Ok((Measured::Gap, 1.0, 1_000)));
        for (text, said) in [
            ("send p99 250ms", "`<` is missing"),
            ("produce p99 < 1s", "`produce` is not measured"),
            ("send p101 < 1s", "`p101` is neither"),
            ("send p99 < fast", "`fast`"),
        ] {
            let told = parse(text).unwrap_err();
            assert!(told.contains(said) && told.contains("send p99 < 250ms"), "{told}");
        }
    }
}
