//! Replaces the parser's suggestion where a common mistake has a better answer than the most similar
//! name.

use std::path::Path;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, Error};
use rig::scenario::source_of;

/// The flags that a night takes from its suite.
const OF_SUITES: [&str; 6] =
    ["--system", "--systems", "--backend", "--program", "--kafka-home", "--kafka-image"];

fn tip(command: &str, word: &str) -> Option<String> {
    match (command, word) {
        ("nightly", _) if OF_SUITES.contains(&word) => Some(
            "set that in the suite, with `systems` or as in `flags = \"--backend docker\"`; \
             `highwater nightly init` writes a suite"
                .into(),
        ),
        ("nightly", _) if Path::new(word).extension().is_some_and(|it| it == "toml") => {
            Some(format!("to run that suite, use 'highwater nightly {word}'"))
        }
        (_, "episodes") => Some("the rhythm that makes episodes is 'incidents'".into()),
        (_, "--nodes" | "--node-count") => {
            Some("the number of brokers is set by '--brokers'".into())
        }
        ("scenario" | "test" | "run", _) if source_of(word).is_some() => {
            Some(format!("to play that scenario, use 'highwater scenario run {word}'"))
        }
        _ => None,
    }
}

/// Improves `error`, which `command` got for an unknown word.
pub(super) fn improve(mut error: Error, command: &str) -> Error {
    let kinds =
        [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand];
    let word = kinds.into_iter().find_map(|kind| error.get(kind));
    let Some(tip) = word.and_then(|word| tip(command, &word.to_string())) else { return error };
    // The usage line repeats the similar flag.
    for kind in [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand, ContextKind::Usage] {
        error.remove(kind);
    }
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![StyledStr::from(tip)]));
    error
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn common_mistake_gets_its_own_tip_instead_of_a_similar_flag() {
        for (line, expected, misleading) in [
            ("nightly --system kafka", "nightly init", "--system-config"),
            ("test --nemesis-rhythm episodes", "is 'incidents'", "similar"),
            ("nightly run a.toml", "'highwater nightly a.toml'", "similar"),
            ("test --nodes 5", "'--brokers'", "--node-log"),
            ("test zombie-leader", "scenario run zombie-leader", "similar"),
            ("scenario zombie-leader", "scenario run zombie-leader", "similar"),
        ] {
            let words: Vec<&str> = line.split(' ').collect();
            let error = Cli::try_parse_from([&["highwater"], &words[..]].concat()).unwrap_err();
            let text = improve(error, words[0]).to_string();
            assert!(text.contains(expected) && !text.contains(misleading), "{text}");
        }
    }
}
