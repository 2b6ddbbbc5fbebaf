//! Help layout: commands grouped by task, and short help that fits one screen.

use std::fmt::Write as _;

use clap::{Arg, Command, CommandFactory as _};
use rig::plan::Plan;
use rig::plan::options::patch::{PlanPatch, texts};
use rig::plan::options::resolve::resolve;

use super::Cli;

pub(super) const GROUPS: &[(&str, &[&str])] = &[
    ("Test a broker", &["test", "nightly", "findings", "hunt", "scenario"]),
    ("Compare it with Kafka", &["compare", "bench"]),
    (
        "Reproduce an incident",
        &["explain", "replay", "shrink", "check", "bisect", "import", "export"],
    ),
    ("Browse results", &["runs", "show", "report", "serve"]),
    ("Work with a cluster", &["watch", "heal", "cluster", "image"]),
    ("List what this host supports", &["nemeses", "workloads"]),
    (DEVELOPMENT, &["broker", "prove", "track-record", "completions", "manual"]),
];
/// The group that only `--help` shows.
const DEVELOPMENT: &str = "Develop and package Highwater";

/// The flags of `test` that `-h` shows. `--help` shows all of them.
const COMMON_FLAGS: &[&str] = &[
    "system",
    "bootstrap-server",
    "brokers",
    "workload",
    "app",
    "time-limit",
    "rate",
    "topic-config",
    "acks",
    "nemesis",
    "seed",
    "swarm",
    "results",
    "format",
];

/// The flags that `-h` shows for the other commands with many flags.
const SHORT_HELP: &[(&str, &[&str])] = &[
    ("hunt", &["system", "budget", "jobs", "stop-at", "known-issues", "seed", "results", "format"]),
    ("nightly", &["budget", "jobs", "dry-run", "new", "known-issues", "results", "format"]),
    (
        "compare",
        &["systems", "scenarios", "rounds", "seeds", "time-limit", "accept", "results", "format"],
    ),
    ("replay", &["system", "attempts", "anomaly", "assume", "from", "jobs", "results", "format"]),
];

const TEST_EXAMPLES: &str = "\
Examples:
  Run the in-repo broker for one minute with the default faults:
    highwater test
  Kill and isolate the partition leaders of Apache Kafka:
    highwater test --system kafka --nemesis kill,partition --target leader
  Lose acknowledged writes, then find the cause:
    highwater test --acks 1 --nemesis partition --network-partition leader-from-followers
    highwater explain
  Test your own cluster, without faults:
    highwater test --bootstrap-server kafka:9093 --command-config client.properties
  Check that your application loses no records:
    highwater test --app app.toml
  Print a randomized plan without running it:
    highwater test --swarm --seed 7 --print-plan";

/// The options whose defaults depend on something else, as their help explains.
const DERIVED_DEFAULTS: [&str; 12] = [
    "brokers",
    "system-config",
    "topic-config",
    "replication-factor",
    "producers",
    "warm-up",
    "nemesis",
    "nemesis-interval",
    "nemesis-rhythm",
    "probe-interval",
    "seed",
    "name",
];

/// The commands that take their plans from a seed or from a recording, instead of the defaults.
const WITHOUT_DEFAULTS: [&str; 3] = ["hunt", "replay", "shrink"];

/// Returns the command-line definition with the values that each command uses by default. It is
/// only for display: parsing with it would make every option look set.
pub(super) fn with_defaults() -> Command {
    let unsteered = Plan::default();
    let plain = resolve(&[&PlanPatch::default()]).unwrap_or_default();
    let options = <PlanPatch as clap::Args>::augment_args(Command::new("options"));
    let defaults_of = |plan: &Plan| {
        let values = PlanPatch::of(plan).entries();
        let defaults = options.get_arguments().filter_map(|option| {
            let name = option.get_long().filter(|name| !DERIVED_DEFAULTS.contains(name))?;
            let text = texts(values.get(name)?).join(",");
            let takes_value = option.get_num_args().is_none_or(|count| count.takes_values());
            // clap requires a `'static` value.
            (takes_value && !text.is_empty()).then(|| (option, &*text.leak()))
        });
        defaults.collect::<Vec<_>>()
    };
    let (unsteered, plain) = (defaults_of(&unsteered), defaults_of(&plain));
    Cli::command().mut_subcommands(|command| {
        let is_hidden = WITHOUT_DEFAULTS.contains(&command.get_name());
        let defaults = if inherits_test(&command) { &plain } else { &unsteered };
        hide_rejected(add_defaults(command, defaults, is_hidden))
    })
}

fn inherits_test(command: &Command) -> bool {
    command.get_arguments().any(|flag| flag.get_id() == "print_plan")
}

/// Hides the flags for existing clusters from the commands that inherit them from `test`, but
/// always start their own clusters.
fn hide_rejected(command: Command) -> Command {
    if !inherits_test(&command) || command.get_name() == "test" {
        return command;
    }
    command.mut_args(|flag| match flag.get_help_heading() {
        Some("Plan (existing cluster)") => flag.hide(true),
        _ => flag,
    })
}

fn add_defaults(command: Command, defaults: &[(&Arg, &'static str)], is_hidden: bool) -> Command {
    command.mut_subcommands(|inner| add_defaults(inner, defaults, is_hidden)).mut_args(|flag| {
        // Some commands have a flag of their own with the name of an option.
        let is_same = |it: &Arg| it.get_id() == flag.get_id() && it.get_help() == flag.get_help();
        match defaults.iter().find(|(option, _)| is_same(option)) {
            Some((_, value)) if flag.get_default_values().is_empty() => {
                flag.default_value(*value).hide_default_value(is_hidden)
            }
            _ => flag,
        }
    })
}

/// Returns the command-line definition for `-h` and error messages.
pub(super) fn command() -> Command {
    layout(false)
}

/// Returns the definition for `--help`, in which the common flags are under their headings too.
pub(super) fn long_command() -> Command {
    layout(true)
}

fn layout(is_long: bool) -> Command {
    let command = with_defaults();
    let test_flags: Vec<String> = command
        .find_subcommand("test")
        .into_iter()
        .flat_map(Command::get_arguments)
        .filter_map(|flag| flag.get_long().map(str::to_owned))
        .collect();
    let template = grouped_template(&command, is_long);
    command
        .help_template(template)
        .mut_subcommands(group_campaign_flags)
        .mut_subcommands(|command| if is_long { command } else { shorten(command, &test_flags) })
        .mut_subcommand("test", |test| test.after_long_help(TEST_EXAMPLES))
}

/// Puts the flags that a campaign's command has of its own under that concept.
fn group_campaign_flags(command: Command) -> Command {
    const CAMPAIGNS: [&str; 7] =
        ["bench", "bisect", "nightly", "prove", "replay", "shrink", "track-record"];
    if !CAMPAIGNS.contains(&command.get_name()) {
        return command;
    }
    let is_own = |flag: &Arg| {
        let is_common = flag.get_long().is_none_or(|name| COMMON_FLAGS.contains(&name));
        flag.get_help_heading().is_none() && !is_common
    };
    command.mut_args(|flag| if is_own(&flag) { flag.help_heading("Campaign") } else { flag })
}

/// Builds a help template that lists the subcommands by group. Clap itself can list them under only
/// one heading.
fn grouped_template(command: &Command, is_long: bool) -> String {
    let (header, literal) = (command.get_styles().get_header(), command.get_styles().get_literal());
    let mut text = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS.iter().filter(|it| is_long || it.0 != DEVELOPMENT) {
        let _ = writeln!(text, "\n{header}{heading}:{header:#}");
        for name in *names {
            if let Some(about) = command.find_subcommand(name).and_then(Command::get_about) {
                let _ = writeln!(text, "  {literal}{name:<12}{literal:#} {about}");
            }
        }
    }
    if !is_long {
        text.push_str("\nUse --help for all commands.\n");
    }
    let _ = write!(text, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    text
}

/// Hides the uncommon flags from the short help of a command that is listed in [`SHORT_HELP`], and
/// those of `test` from that of any other command that accepts all of them.
fn shorten(command: Command, test_flags: &[String]) -> Command {
    let is_test_flag = |flag: &Arg| test_flags.iter().any(|name| flag.get_long() == Some(name));
    let own = SHORT_HELP.iter().find(|(name, _)| *name == command.get_name()).map(|it| it.1);
    let inherited = command.get_arguments().filter(|flag| is_test_flag(flag)).count();
    if own.is_none() && inherited < test_flags.len() {
        return command;
    }
    command.after_help("Use --help for all options.").after_long_help("").mut_args(|flag| {
        if flag.get_long().is_some_and(|name| own.unwrap_or(COMMON_FLAGS).contains(&name)) {
            flag.help_heading(None)
        } else if is_test_flag(&flag) || (own.is_some() && !flag.is_positional()) {
            flag.hide_short_help(true)
        } else {
            flag
        }
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let command = Cli::command();
        let mut defined: Vec<_> = command.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        defined.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, defined);
    }

    #[test]
    fn only_long_help_lists_the_commands_for_development() {
        let lists = |mut root: Command| root.render_help().to_string().contains("track-record");
        assert_eq!([command(), long_command()].map(lists), [false, true]);
    }

    #[test]
    fn help_omits_other_spellings_and_flags_that_duplicate_workload() {
        let mut root = command();
        root.build();
        for command in root.get_subcommands_mut() {
            let help = command.render_long_help().to_string();
            for old in
                ["[alias", "--partition ", "--reassign-", "--extra-topics", "--compare-after"]
            {
                assert!(!help.contains(old), "{old}: {help}");
            }
        }
    }

    #[test]
    fn short_help_of_test_fits_one_screen_and_long_help_has_the_rest() {
        let mut test = command().find_subcommand("test").unwrap().clone().term_width(100);
        let short = test.render_help().to_string();
        assert!(short.lines().count() <= 24, "{short}");
        assert!(COMMON_FLAGS.iter().all(|flag| short.contains(&format!("--{flag} "))), "{short}");
        let long = long_help("test");
        assert!(long.contains("--linger") && long.contains("Examples:"), "{long}");
    }

    #[test]
    fn short_help_of_the_three_uses_has_only_their_main_flags() {
        for (name, flags) in SHORT_HELP {
            let mut own = command().find_subcommand(name).unwrap().clone().term_width(100);
            let short = own.render_help().to_string();
            let listed =
                short.lines().filter_map(|it| it.strip_prefix("      --")?.split(' ').next());
            assert_eq!(listed.collect::<BTreeSet<_>>(), flags.iter().copied().collect(), "{short}");
            assert!(short.lines().count() <= 30 && long_help(name).contains("--quiet"), "{short}");
        }
    }

    fn long_help(name: &str) -> String {
        long_command().find_subcommand(name).unwrap().clone().render_long_help().to_string()
    }

    #[test]
    fn long_help_groups_every_flag_of_a_run_by_concept() {
        let concepts =
            ["Plan", "Workload", "Fault program", "History", "Verdict", "Campaign", "Output"];
        for command in long_command().get_subcommands().filter(|it| inherits_test(it)) {
            for flag in
                command.get_arguments().filter(|it| !it.is_positional() && !it.is_hide_set())
            {
                let concept = flag.get_help_heading().and_then(|it| it.split(" (").next());
                assert!(concepts.contains(&concept.unwrap_or_default()), "{flag} of {command}");
            }
        }
    }

    #[test]
    fn help_has_the_defaults_that_each_command_uses() {
        let root = with_defaults();
        let default = |path: &[&str], name| {
            let command = path.iter().fold(&root, |it, name| it.find_subcommand(name).unwrap());
            let flag = command.get_arguments().find(|it| it.get_long() == Some(name)).unwrap();
            let shown =
                flag.get_default_values().first().filter(|_| !flag.is_hide_default_value_set());
            shown.map(|it| it.to_string_lossy().into_owned())
        };
        assert_eq!(default(&["test"], "controllers").as_deref(), Some("1"));
        assert_eq!(default(&["test"], "delivery-timeout").as_deref(), Some("20s"));
        assert_eq!(default(&["cluster", "up"], "controllers").as_deref(), Some("0"));
        assert_eq!([default(&["test"], "nemesis"), default(&["replay"], "rate")], [None, None]);
    }
}
