//! The entry point of the command-line program.

use std::io::Write as _;
use std::process::ExitCode;

use clap::FromArgMatches as _;
use cluster::namespaces::sandbox;

use super::{Cli, commands, help};
use crate::campaign;
use crate::process::exit::Exit;

/// Runs the command in the process arguments.
pub fn main() -> ExitCode {
    if let Some(result) = sandbox::trial() {
        return match result {
            Ok(()) => Exit::Valid.into(),
            Err(reason) => {
                let _ = writeln!(std::io::stderr(), "{reason}");
                Exit::Unavailable.into()
            }
        };
    }
    cluster::serve_image_if_told();
    campaign::end_with_parent();
    let matches = help::command().try_get_matches();
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => {
            // Clap returns --help and --version as errors, but they should exit successfully.
            let exit = if error.use_stderr() { Exit::Usage } else { Exit::Valid };
            let _ = error.print();
            return exit.into();
        }
    };
    match commands::dispatch(cli) {
        Ok(exit) => exit.into(),
        Err(failure) => {
            let _ = writeln!(std::io::stderr(), "highwater: {failure}");
            failure.exit.into()
        }
    }
}
