//! Extracts the flags that the user set explicitly, to reject them by name or to show them in
//! the command that repeats a run.

use clap::CommandFactory as _;
use rig::plan::syntax::flag::{GivenFlag, flags_of};

use super::Cli;

/// Returns the explicit flags of the subcommand in `words`, a complete command line that has
/// already been validated.
pub(crate) fn given_flags(words: impl IntoIterator<Item = std::ffi::OsString>) -> Vec<GivenFlag> {
    let mut command = Cli::command();
    command.build();
    let Ok(matches) = command.clone().try_get_matches_from(words) else { return Vec::new() };
    let Some((name, matches)) = matches.subcommand() else { return Vec::new() };
    command.find_subcommand(name).map_or_default(|command| flags_of(command, matches))
}

/// Checks a list that is matched against given flags. These have their current names, so an alias
/// in the list would never match.
#[cfg(test)]
pub(super) fn assert_has_flags<'a>(command: &str, names: impl IntoIterator<Item = &'a str>) {
    let mut root = Cli::command();
    root.build();
    let command = root.find_subcommand(command).unwrap();
    for name in names {
        let exists = command.get_arguments().any(|flag| flag.get_long() == Some(name));
        assert!(exists, "`{command}` has no flag --{name}");
    }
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
