//! Checks that the command line of every released commit is still accepted.
//!
//! `tests/stored/command-line-COMMIT.txt` has one line per command, `COMMAND: ARGUMENT...`. Aliases
//! are separated by `|`. An argument that takes a value ends in `=`, followed by the values that
//! the release enumerated. Positional arguments are in upper case. Never edit these files; add one
//! for each new release.

use clap::{Arg, Command};

use super::help;

macro_rules! releases {
    ($($commit:literal),*) => {
        [$(($commit, include_str!(concat!("../../tests/stored/command-line-", $commit, ".txt")))),*]
    };
}

const RELEASES: [(&str, &str); 7] =
    releases!["b35f487", "7d970f6", "846ed543", "c959a88d", "8f52f42c", "877d77e4", "c4ee98d0"];

/// Returns everything in `listing` that the current command line rejects.
fn rejected(listing: &str) -> Vec<String> {
    let mut root = help::command();
    root.build();
    let mut rejected = Vec::new();
    for line in listing.lines() {
        let (path, arguments) = line.split_once(':').unwrap();
        let Some(command) = path.split(' ').try_fold(&root, subcommand) else {
            rejected.push(path.to_owned());
            continue;
        };
        // A last positional argument with several values can take the place of further ones.
        let has_several = |last: &&Arg| last.get_num_args().unwrap().max_values() > 1;
        let rest = command.get_positionals().last().filter(has_several);
        let mut positionals = command.get_positionals().chain(rest.into_iter().cycle());
        for argument in arguments.split_whitespace() {
            let (names, values) = match argument.split_once('=') {
                Some((names, values)) => (names, Some(values)),
                None => (argument, None),
            };
            for name in names.split('|') {
                let current =
                    if name.starts_with('-') { flag(command, name) } else { positionals.next() };
                if !current.is_some_and(|current| accepts(current, values)) {
                    rejected.push(format!("{path} {name}"));
                }
            }
        }
    }
    rejected
}

/// Returns the subcommand that has all of `names`.
fn subcommand<'a>(parent: &'a Command, names: &str) -> Option<&'a Command> {
    parent.get_subcommands().find(|command| {
        let has =
            |name| command.get_name() == name || command.get_all_aliases().any(|it| it == name);
        names.split('|').all(has)
    })
}

fn flag<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|flag| {
        let longs = flag.get_long().into_iter().chain(flag.get_all_aliases().unwrap_or_default());
        let shorts =
            flag.get_short().into_iter().chain(flag.get_all_short_aliases().unwrap_or_default());
        let longs = longs.map(|long| format!("--{long}"));
        longs.chain(shorts.map(|short| format!("-{short}"))).any(|spelling| spelling == name)
    })
}

/// Returns true if `argument` accepts each of the comma-separated `values`, or no value for `None`.
fn accepts(argument: &Arg, values: Option<&str>) -> bool {
    let count = argument.get_num_args().unwrap();
    let Some(values) = values else { return count.min_values() == 0 };
    let alone = Arg::new("value").value_parser(argument.get_value_parser().clone());
    let parser = Command::new("parser").arg(alone);
    let is_valid = |value| parser.clone().try_get_matches_from(["parser", "--", value]).is_ok();
    count.takes_values() && values.split_terminator(',').all(is_valid)
}

#[test]
fn commands_and_flags_of_every_release_are_accepted() {
    for (commit, listing) in RELEASES {
        assert_eq!(rejected(listing), [""; 0], "these worked at {commit}; keep them as aliases");
    }
}

#[test]
fn removed_command_alias_flag_or_value_is_reported() {
    let listing = "gone:\nruns|gone:\nruns: --results|--gone= --format=json,gone -z --results\nworkloads: RUN=";
    let expected = [
        "gone",
        "runs|gone",
        "runs --gone",
        "runs --format",
        "runs -z",
        "runs --results",
        "workloads RUN",
    ];
    assert_eq!(rejected(listing), expected);
}
