//! The page of commands and flags. A flag that several commands list with the same heading and
//! text appears once, in a shared group.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use clap::{Arg, Command};

use super::{code, table};
use crate::cli::help;

/// A documented flag or positional argument.
#[derive(Clone, PartialEq)]
struct Flag {
    name: String,
    heading: Option<String>,
    row: [String; 2],
}

pub(super) fn page() -> String {
    let mut root = help::with_defaults();
    root.build();
    let top = help::GROUPS.iter().flat_map(|(_, names)| *names);
    let commands: Vec<&Command> =
        top.flat_map(|name| with_subcommands(root.find_subcommand(name).unwrap())).collect();
    let all: Vec<Flag> = commands.iter().copied().flat_map(flags).collect();
    let mut shared: Vec<&Flag> = Vec::new();
    for flag in all.iter().filter(|flag| flag.heading.is_some()) {
        if all.iter().filter(|other| *other == flag).count() > 1 && !shared.contains(&flag) {
            shared.push(flag);
        }
    }
    let mut groups: Vec<(String, Vec<&Flag>)> = Vec::new();
    for flag in shared {
        let title = group_title(flag.heading.as_deref().unwrap());
        match groups.iter_mut().find(|(known, _)| *known == title) {
            Some((_, flags)) => flags.push(flag),
            None => groups.push((title, vec![flag])),
        }
    }
    let tasks = help::GROUPS.iter().map(|(task, names)| {
        let links: Vec<_> = names.iter().map(|it| format!("[{it}](#highwater-{it})")).collect();
        [(*task).to_owned(), links.join(", ")]
    });
    let mut text = format!(
        "# Commands and flags\n\n`highwater COMMAND --help` prints the same text.\n\n{}\n{}\n\n\
         ## Commands\n",
        table(["task", "commands"], tasks),
        root.get_after_help().unwrap()
    );
    text.extend(commands.iter().map(|command| section(command, &groups)));
    text.push_str("\n## Shared options\n");
    for (title, flags) in &groups {
        let rows = table(["flag", "meaning"], flags.iter().map(|flag| flag.row.clone()));
        let _ = write!(text, "\n### {title}\n\n{rows}");
    }
    text + &other_spellings(&commands)
}

fn with_subcommands(command: &Command) -> Vec<&Command> {
    let listed =
        command.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help");
    [command].into_iter().chain(listed.flat_map(with_subcommands)).collect()
}

/// Converts a heading of the help, such as `Workload (producers)`, to a title.
fn group_title(heading: &str) -> String {
    let (concept, part) = heading.split_at(heading.find(" (").unwrap_or(heading.len()));
    format!("{concept} options{part}")
}

fn section(command: &Command, groups: &[(String, Vec<&Flag>)]) -> String {
    let about = command.get_long_about().or(command.get_about()).unwrap();
    let name = command.get_bin_name().unwrap();
    let mut text = format!("\n### {name}\n\n{}", paragraph(&about.to_string()));
    text.extend(command.get_after_help().map(|more| format!(" {}", paragraph(&more.to_string()))));
    text.push('\n');
    let mut own = flags(command);
    let mut links = Vec::new();
    for (title, shared) in groups {
        let (taken, lacking): (Vec<&Flag>, Vec<&Flag>) =
            shared.iter().partition(|flag| own.contains(flag));
        let names = |flags: &[&Flag]| code(flags.iter().map(|flag| &flag.name));
        let link = format!(
            "[{}](#{})",
            title.to_lowercase(),
            title.to_lowercase().replace(['(', ')'], "").replace(' ', "-")
        );
        links.extend(match (taken.len(), lacking.len()) {
            (0, _) => None,
            (_, 0) => Some(link),
            (more, fewer) if more > fewer => Some(format!("{link} (except {})", names(&lacking))),
            _ => Some(format!("{link} (only {})", names(&taken))),
        });
        own.retain(|flag| !taken.contains(&flag));
    }
    if !links.is_empty() {
        let _ = write!(text, "\nShared options: {}.\n", links.join(", "));
    }
    if !own.is_empty() {
        let rows = own.into_iter().map(|flag| flag.row);
        let _ = write!(text, "\n{}", table(["argument", "meaning"], rows));
    }
    text
}

fn flags(command: &Command) -> Vec<Flag> {
    let listed = command.get_arguments().filter(|it| !it.is_hide_set() && it.get_id() != "help");
    let flag = |argument: &Arg| {
        let short = argument.get_short().map(|short| format!("-{short}"));
        Flag {
            name: format!("--{}", argument.get_long().unwrap_or_default()),
            heading: argument.get_help_heading().map(str::to_owned),
            row: [code(short.into_iter().chain([argument.to_string()])), meaning(argument)],
        }
    };
    listed.map(flag).collect()
}

fn meaning(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help());
    let mut text = paragraph(&help.unwrap_or_else(|| panic!("{argument} has no help")).to_string());
    if !argument.get_num_args().unwrap().takes_values() {
        return text;
    }
    let values = argument.get_possible_values();
    let values = values.iter().filter(|value| !value.is_hide_set()).map(|value| {
        let help = value.get_help().map_or_default(|help| format!(" ({help})"));
        format!("`{}`{help}", value.get_name())
    });
    let values = values.collect::<Vec<_>>().join(", ");
    if !values.is_empty() && values != "`true`, `false`" {
        let _ = write!(text, " Values: {values}.");
    }
    if let defaults @ [_, ..] = argument.get_default_values() {
        let _ = write!(text, " Default: {}.", code(defaults.iter().map(|it| it.to_string_lossy())));
    }
    if let Some(variable) = argument.get_env() {
        let _ = write!(text, " Environment variable: `{}`.", variable.to_string_lossy());
    }
    text
}

/// Joins the lines of a help text, and restores the final period that clap removes.
fn paragraph(help: &str) -> String {
    format!("{}.", help.split_whitespace().collect::<Vec<_>>().join(" ").trim_end_matches('.'))
}

/// Lists the aliases, and the hidden flags of `test`.
fn other_spellings(commands: &[&Command]) -> String {
    let mut rows = BTreeSet::new();
    for command in commands {
        let name = command.get_bin_name().unwrap();
        let parent = name.strip_suffix(command.get_name()).unwrap();
        for alias in command.get_all_aliases() {
            rows.insert([code([format!("{parent}{alias}")]), code([name])]);
        }
        for flag in command.get_arguments() {
            let long = format!("`--{}`", flag.get_long().unwrap_or_default());
            for alias in flag.get_all_aliases().unwrap_or_default() {
                rows.insert([format!("`--{alias}`"), long.clone()]);
            }
            if flag.is_hide_set() && command.get_name() == "test" {
                rows.insert([long, paragraph(&flag.get_help().unwrap().to_string())]);
            }
        }
    }
    format!(
        "\n## Other spellings\n\nThese work, but the help omits them.\n\n{}",
        table(["spelling", "meaning"], rows)
    )
}
