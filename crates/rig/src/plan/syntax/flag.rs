//! The flags of a parsed command line, under their canonical names.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use cluster::security::hide_secret;

use super::secrets::parse_config;

/// An explicitly set flag and its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GivenFlag {
    /// Long name, without the leading dashes.
    pub name: String,
    /// One value per occurrence. Empty if the flag takes no value.
    pub values: Vec<String>,
}

impl GivenFlag {
    pub fn new(name: &str, value: &str) -> Self {
        Self { name: name.to_owned(), values: vec![value.to_owned()] }
    }

    /// Formats the flag as command-line arguments.
    pub fn words(&self) -> Vec<String> {
        if self.values.is_empty() {
            return vec![format!("--{}", self.name)];
        }
        self.values.iter().map(|value| format!("--{}={value}", self.name)).collect()
    }
}

/// Returns the flags that `matches` sets explicitly, in the order in which `command` defines them.
/// `command` must be built.
pub fn flags_of(command: &Command, matches: &ArgMatches) -> Vec<GivenFlag> {
    let given = command.get_arguments().filter(|flag| {
        matches.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
    });
    let flag = |flag: &clap::Arg| {
        let takes_value = flag.get_num_args().is_some_and(|count| count.takes_values());
        let mut values = Vec::new();
        if takes_value {
            let separator = flag.get_value_delimiter().unwrap_or(',').to_string();
            for parts in matches.get_raw_occurrences(flag.get_id().as_str()).into_iter().flatten() {
                let parts: Vec<_> = parts.map(|part| part.to_string_lossy()).collect();
                values.push(parts.join(&separator));
            }
        }
        // These values end up in stored commands.
        match flag.get_long()? {
            "system-config" => values = values.iter().flat_map(|it| parse_config(it)).collect(),
            "producer-config" | "consumer-config" => {
                values = values.iter().map(|config| hide_secret(config)).collect();
            }
            _ => {}
        }
        Some(GivenFlag { name: flag.get_long()?.to_owned(), values })
    };
    given.filter_map(flag).collect()
}
