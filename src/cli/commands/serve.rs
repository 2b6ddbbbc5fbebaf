//! `highwater serve`.

use rig::process::console::print_notice;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;

use super::runtime;
use crate::cli::ServeArgs;
use crate::serve::{exposes, serve as show};

/// Serves the results directory over HTTP until interrupted.
///
/// # Errors
/// Fails if the directory does not exist or the address cannot be bound.
pub(super) fn serve(args: &ServeArgs) -> Result<Exit, Failure> {
    if !args.results.is_dir() {
        return Err(Failure::usage(format!(
            "--results: directory {} does not exist; `highwater test` creates it",
            args.results.display()
        )));
    }
    if let Some(warning) = exposes(args.bind, &args.results) {
        print_notice(&format!("warning: {warning}"));
    }
    runtime()?.block_on(async {
        let interrupts = Interrupts::watch()?;
        show(args.results.clone(), args.bind, &interrupts, |bind| {
            print_notice(&format!("serving results at http://{bind}; press Ctrl-C to stop"));
        })
        .await
    })?;
    Ok(Exit::Valid)
}
