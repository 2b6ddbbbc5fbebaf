//! `highwater completions` and `highwater manual`: generated files for packages.

use std::io;
use std::path::Path;

use clap::{Command, CommandFactory as _};
use clap_complete::Shell;
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};

use crate::cli::{Cli, help};

/// Prints the completion script for `shell`.
pub(super) fn completions(shell: Shell) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "highwater", &mut script);
    print(&String::from_utf8_lossy(&script)).map(|()| Exit::Valid)
}

/// Writes a man page for each command into `dir`.
pub(super) fn manual(dir: &Path) -> Result<Exit, Failure> {
    let mut command = help::with_defaults();
    command.build();
    std::fs::create_dir_all(dir)
        .and_then(|()| pages(&command, "highwater", dir))
        .map_err(|error| Failure::usage(format!("{}: {error}", dir.display())))?;
    Ok(Exit::Valid)
}

fn pages(command: &Command, name: &str, dir: &Path) -> io::Result<()> {
    // clap requires a `'static` name.
    let page =
        command.clone().name(String::leak(name.to_owned()) as &str).disable_help_subcommand(true);
    clap_mangen::Man::new(page).generate_to(dir)?;
    let inner = command
        .get_subcommands()
        .filter(|inner| !inner.is_hide_set() && inner.get_name() != "help");
    inner
        .into_iter()
        .try_for_each(|inner| pages(inner, &format!("{name}-{}", inner.get_name()), dir))
}
