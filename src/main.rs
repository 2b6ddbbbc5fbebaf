//! Highwater injects faults into Kafka-compatible clusters and checks their guarantees.

mod bench;
mod campaign;
mod cli;
mod plan;
mod process;
mod report;
mod run;
mod scenario;

use std::io::Write as _;
use std::process::ExitCode;

use clap::Parser as _;
use cluster::namespaces::sandbox;

use crate::cli::Cli;
use crate::process::exit::Exit;

fn main() -> ExitCode {
    if let Some(tried) = sandbox::trial() {
        return match tried {
            Ok(()) => Exit::Valid.into(),
            Err(reason) => {
                let _ = writeln!(std::io::stderr(), "{reason}");
                Exit::Unavailable.into()
            }
        };
    }
    cluster::serve_image_if_told();
    campaign::end_with_parent();
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            // Clap returns --help and --version as errors, but they should exit successfully.
            let exit = if error.use_stderr() { Exit::Usage } else { Exit::Valid };
            let _ = error.print();
            return exit.into();
        }
    };
    match cli::commands::dispatch(cli) {
        Ok(exit) => exit.into(),
        Err(failure) => {
            let _ = writeln!(std::io::stderr(), "highwater: {failure}");
            failure.exit.into()
        }
    }
}
