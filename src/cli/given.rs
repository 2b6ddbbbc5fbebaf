//! Extracts the flags that the user set explicitly, to reject them by name or to show them in
//! the command that repeats a run.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, CommandFactory as _};
use cluster::security::hide_secret;
use rig::internal::plan::flag::GivenFlag;
use rig::internal::plan::secrets::parse_config;

use super::Cli;

/// Returns the explicit flags of the subcommand in `words`, a complete command line that has
/// already been validated.
pub(crate) fn given_flags(words: impl IntoIterator<Item = std::ffi::OsString>) -> Vec<GivenFlag> {
    let mut command = Cli::command();
    command.build();
    let Ok(matches) = command.clone().try_get_matches_from(words) else { return Vec::new() };
    let Some((name, matches)) = matches.subcommand() else { return Vec::new() };
    command.find_subcommand(name).map(|command| flags_of(command, matches)).unwrap_or_default()
}

fn flags_of(command: &Command, matches: &ArgMatches) -> Vec<GivenFlag> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_flags_round_trip_and_defaults_are_omitted() {
        let line =
            "highwater test --keep-data --target=n1,n2 --topic-config a=1 --topic-config b=2";
        let given = given_flags(line.split(' ').map(Into::into));
        let words: Vec<String> = given.iter().flat_map(GivenFlag::words).collect();
        let mut words: Vec<&str> = words.iter().map(String::as_str).collect();
        words.sort_unstable();
        assert_eq!(
            words,
            ["--keep-data", "--target=n1,n2", "--topic-config=a=1", "--topic-config=b=2"]
        );
    }
}
