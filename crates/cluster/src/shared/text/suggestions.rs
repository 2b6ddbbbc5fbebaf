//! Error messages and "did you mean" suggestions for unknown names.

/// Minimum Jaro-Winkler similarity for a suggestion.
const NEAR: f64 = 0.8;
/// The length from which two edits still make a misspelling.
const LONG_NAME: usize = 12;

/// Formats the error for an unknown name. Suggests the closest match, or lists all names if none is
/// similar.
pub fn no_such<'a>(what: &str, text: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    match nearest(text, &names) {
        Some(name) => format!("unknown {what} `{text}`; did you mean `{name}`?"),
        None if names.len() == 1 => {
            format!("unknown {what} `{text}`; expected {}", names.concat())
        }
        None => format!("unknown {what} `{text}`; expected one of {}", names.join(", ")),
    }
}

/// Returns the name most similar to `text`, if it is similar enough.
pub fn nearest<'a>(text: &str, names: &[&'a str]) -> Option<&'a str> {
    let text = text.trim().to_lowercase().replace('_', "-");
    let scored =
        names.iter().map(|name| (strsim::jaro_winkler(&text, &name.to_lowercase()), *name));
    let best = scored.max_by(|one, other| one.0.total_cmp(&other.0));
    best.filter(|(score, _)| *score >= NEAR).map(|(_, name)| name)
}

/// Returns the name that `text` misspells: by its case, by `_` for `-`, and by one edit, or two in a
/// long name. Unlike [`nearest`], it is strict enough to reject a name that may be unknown.
pub fn misspelled<'a>(text: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let text = text.trim().to_lowercase().replace('_', "-");
    let scored = names.map(|name| (strsim::damerau_levenshtein(&text, &name.to_lowercase()), name));
    let near = scored.filter(|(edits, name)| *edits <= 1 + usize::from(name.len() >= LONG_NAME));
    near.min().map(|(_, name)| name)
}

/// Returns the `count` names with the smallest edit distance to `text`, relative to their length.
pub(crate) fn most_similar<'a>(
    text: &str,
    names: impl Iterator<Item = &'a str>,
    count: usize,
) -> Vec<&'a str> {
    let mut scored: Vec<_> =
        names.map(|name| (strsim::normalized_damerau_levenshtein(text, name), name)).collect();
    scored.sort_by(|one, other| other.0.total_cmp(&one.0));
    scored.into_iter().take(count).map(|(_, name)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typo_gets_suggestion_and_unrelated_name_gets_full_list() {
        let names = ["kill", "pause", "partition", "power-off"];
        for (text, meant) in [
            ("kil", Some("kill")),
            ("PARTITON", Some("partition")),
            ("power_off", Some("power-off")),
            ("earthquake", None),
            ("", None),
        ] {
            assert_eq!(nearest(text, &names), meant, "{text}");
        }
        assert_eq!(no_such("fault", "kll", names), "unknown fault `kll`; did you mean `kill`?");
        assert!(
            no_such("fault", "earthquake", names)
                .ends_with("expected one of kill, pause, partition, power-off")
        );
    }
}
