//! `highwater heal`.

use std::path::Path;

use nemesis::hooks::{Journal, JournalError};
use report::internal::plain_text::shell_path;
use rig::internal::process::console::{print, print_notice};
use rig::internal::process::exit::{Exit, Failure};
use rig::internal::run::hooks::HookSource;
use rig::internal::run::store::{self, RunDir, near};

use crate::cli::hooks::HealArgs;

/// Heals the faults in the journals of the selected runs, newest first. Continues after a failure.
pub(super) fn heal(args: &HealArgs) -> Result<Exit, Failure> {
    let mut runs = match &args.run {
        Some(run) => store::find(&args.results, run).map(|run| vec![run]),
        None => store::list(&args.results),
    }
    .map_err(|error| Failure::usage(format!("{error:#}")))?;
    runs.retain(|run| run.path().join(Journal::FILE_NAME).exists());
    if runs.is_empty() {
        // Success would suggest a healthy cluster to a user who is in the wrong directory.
        let searched = args.run.as_ref().map_or(args.results.as_path(), Path::new);
        return Err(Failure::usage(format!(
            "{} has no fault journal; give the directory of a run that used --hooks",
            searched.display()
        )));
    }
    let (mut exit, mut found) = (Exit::Valid, 0);
    for run in runs.iter().rev() {
        match heal_run(run, args) {
            Ok(faults) => found += faults,
            Err(failure) => {
                print_notice(&format!("{}: {failure}", near(run.path()).display()));
                exit = failure.exit;
            }
        }
    }
    if exit == Exit::Valid && found == 0 {
        print("no faults are active")?;
    }
    Ok(exit)
}

/// Returns the number of faults that the run had left active.
fn heal_run(run: &RunDir, args: &HealArgs) -> Result<usize, Failure> {
    let journal = Journal::open(run.path()).map_err(|error| match error {
        JournalError::Locked => Failure::unavailable(error.to_string()),
        _ => Failure::bad_data(format!("{}: {error}", Journal::FILE_NAME)),
    })?;
    let unhealed = journal.unhealed();
    if unhealed.is_empty() {
        return Ok(0);
    }
    // An unwritable standard output must not prevent the heal.
    let report = |line: String| drop(print(&line));
    let path = args.hooks.as_deref().unwrap_or_else(|| journal.hooks());
    report(format!("{}, with {}", near(run.path()).display(), shell_path(path)));
    if args.dry_run {
        unhealed.iter().try_for_each(|fault| print(&format!("  would heal {fault}")))?;
        return Ok(unhealed.len());
    }
    if args.hooks.is_none() && may_be_bundled(path, run) {
        return Err(Failure::usage(
            "the hooks file may have come with the run; review it and name it with --hooks",
        ));
    }
    let hooks = HookSource::read(path, args.show_hook_output)?.resume(journal);
    super::runtime()?.block_on(hooks.heal_all(|fault, result| match result {
        Ok(()) => report(format!("  healed {fault}")),
        Err(error) => report(format!("  cannot heal {fault}: {error}")),
    }));
    if hooks.unhealed().is_empty() {
        return Ok(unhealed.len());
    }
    Err(Failure::unavailable(
        "FAULTS MAY STILL BE ACTIVE; fix the cause and repeat (--show-hook-output shows details)",
    ))
}

/// Returns true if a run that someone else sent could have supplied the hooks file that it names.
fn may_be_bundled(hooks: &Path, run: &RunDir) -> bool {
    let run = run.path().canonicalize().unwrap_or_default();
    // The driver records a canonical path.
    hooks.canonicalize().is_ok_and(|real| real != hooks || real.starts_with(run))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hooks_file_inside_the_run_or_behind_an_indirect_path_is_not_trusted() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        std::fs::create_dir(dir.join("run")).unwrap();
        let run = RunDir::open(dir.join("run"));
        for (path, expected) in [("a.toml", false), ("run/a.toml", true), ("run/../a.toml", true)] {
            std::fs::write(dir.join(path), "").unwrap();
            assert_eq!(may_be_bundled(&dir.join(path), &run), expected, "{path}");
        }
    }
}
