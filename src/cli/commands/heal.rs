//! `highwater heal`.

use std::path::Path;

use cluster::compose::Project;
use cluster::kubernetes::Scope;
use nemesis::hooks::{Healed, Journal, JournalError};
use nemesis::{READY_TIMEOUT, await_restored, unrestored};
use report::plain_text::shell_path;
use rig::process::console::{Console, print, print_notice};
use rig::process::exit::{Exit, Failure};
use rig::process::output::OutputArgs;
use rig::process::quoting::sanitized;
use rig::run::existing::hooks::HookSource;
use rig::run::existing::leftovers::Leftovers;
use rig::store::{self, RunDir, near};

use crate::cli::attach::parse_bootstrap;
use crate::cli::compose;
use crate::cli::credentials::Credentials;
use crate::cli::hooks::HealArgs;

/// Heals the faults in the journals of the selected runs, and then removes their topics and groups
/// if asked to. Continues after a failure.
pub(super) fn heal(args: &HealArgs) -> Result<Exit, Failure> {
    // A heal can take minutes, and logs what it waits for.
    let _ = Console::begin(&OutputArgs::default(), None);
    let runtime = super::runtime()?;
    let scope = runtime.block_on(args.pods.scope())?;
    if let Some(scope) = &scope {
        runtime.block_on(await_pods(scope, args.dry_run)).map_err(Failure::unavailable)?;
    }
    // The journal of faults on pods may have been lost with the rig's own pod.
    let needs_runs = scope.is_none() || args.cleanup;
    let runs = match &args.run {
        None if !needs_runs && !args.results.exists() => Ok(Vec::new()),
        Some(run) => store::find(&args.results, run).map(|run| vec![run]),
        None => store::list(&args.results),
    }
    .map_err(|error| Failure::usage(format!("{error:#}")))?;
    let journaled: Vec<&RunDir> =
        runs.iter().filter(|run| run.path().join(Journal::FILE_NAME).exists()).collect();
    let unclean: Vec<&RunDir> = runs.iter().filter(|run| Leftovers::path(run).exists()).collect();
    if !args.cleanup && !unclean.is_empty() {
        print_notice("a run has not removed its topics and groups; --cleanup removes them");
    }
    // Success would suggest a healthy cluster to a user who is in the wrong directory.
    let searched = args.run.as_ref().map_or(args.results.as_path(), Path::new).display();
    if !needs_runs && journaled.is_empty() {
        return Ok(Exit::Valid);
    } else if !args.cleanup && journaled.is_empty() {
        return Err(Failure::usage(format!(
            "{searched} has no fault journal; give the directory of a run that used --hooks or --compose"
        )));
    } else if runs.is_empty() {
        return Err(Failure::usage(format!("{searched} has no runs; give their directory")));
    }
    let healed =
        for_each(&journaled, "no faults are active", |run| heal_run(run, args, scope.as_ref()));
    if !args.cleanup {
        return Ok(healed);
    }
    let bootstrap = args.bootstrap_server.as_deref().map(parse_bootstrap).transpose()?;
    // Only now, because a heal connects to the addresses in a journal.
    if let Some(path) = &args.command_config {
        Credentials::read(path)?.install()?;
    }
    let cleaned = for_each(&unclean, "no topics or groups remain", |run| {
        let project = reach_project(run)?;
        // Only new threads resolve the project's names.
        let cleaned = super::runtime()?.block_on(clean_up(run, bootstrap.as_deref(), args.dry_run));
        project.map_or(Ok(()), Project::forget_names)?;
        cleaned
    });
    Ok(if healed == Exit::Valid { cleaned } else { healed })
}

async fn await_pods(scope: &Scope, dry_run: bool) -> Result<(), String> {
    let pods = scope.pods().await?;
    if pods.is_empty() {
        return Err(format!("there are no {scope}; check --namespace and --selector"));
    }
    let problems = unrestored(&pods);
    for problem in &problems {
        report(problem);
    }
    if !dry_run || problems.is_empty() {
        await_restored(scope, READY_TIMEOUT).await?;
        report(&format!("the {scope} are ready and have no faults"));
    }
    Ok(())
}

/// Applies `action` to `runs`, newest first. Prints `if_none` if it finds nothing to do in any.
fn for_each(
    runs: &[&RunDir],
    if_none: &str,
    action: impl Fn(&RunDir) -> Result<usize, Failure>,
) -> Exit {
    let (mut exit, mut found) = (Exit::Valid, 0);
    for run in runs.iter().rev() {
        match action(run) {
            Ok(count) => found += count,
            Err(failure) => {
                print_notice(&format!("{}: {failure}", near(run.path()).display()));
                exit = failure.exit;
            }
        }
    }
    if exit == Exit::Valid && found == 0 {
        report(if_none);
    }
    exit
}

/// Prints a line. An unwritable standard output must not prevent a heal.
fn report(line: &str) {
    let _ = print(line);
}

/// Makes the names of the brokers resolvable, if `run` tested a Compose project. That needs root,
/// without which only published ports lead to them.
fn reach_project(run: &RunDir) -> Result<Option<Project>, Failure> {
    let name = Journal::open(run.path()).ok().and_then(|it| it.project().map(sanitized));
    let name = name.filter(|_| nix::unistd::geteuid().is_root());
    let Some(name) = name else { return Ok(None) };
    let bootstrap = Leftovers::open(run)?.0.bootstrap;
    let found = compose::find(&name, Some(&bootstrap), false, compose::READY_TIMEOUT);
    found.map(Some).map_err(|failure| Failure::unavailable(failure.message))
}

/// Returns the number of topics and groups that the run had left.
async fn clean_up(run: &RunDir, bootstrap: Option<&str>, dry_run: bool) -> Result<usize, Failure> {
    let (leftovers, _lock) = Leftovers::open(run)?;
    let nodes = leftovers.connect(bootstrap.unwrap_or(&leftovers.bootstrap)).await?;
    let listed = leftovers.list(&nodes).await?;
    if !listed.is_empty() {
        report(&format!("{} left\n  {}", near(run.path()).display(), listed.join("\n  ")));
    }
    if dry_run {
        return Ok(listed.len());
    }
    let problems = leftovers.remove(&nodes).await;
    if !problems.is_empty() {
        return Err(Failure::unavailable(problems.join("\n")));
    }
    Leftovers::forget(run);
    if !listed.is_empty() {
        report("  removed them");
    }
    Ok(listed.len())
}

/// Returns the number of faults that the run had left active.
fn heal_run(run: &RunDir, args: &HealArgs, given: Option<&Scope>) -> Result<usize, Failure> {
    let journal = Journal::open(run.path()).map_err(|error| match error {
        JournalError::Locked => Failure::unavailable(error.to_string()),
        _ => Failure::bad_data(format!("{}: {error}", Journal::FILE_NAME)),
    })?;
    let unhealed = journal.unhealed();
    if unhealed.is_empty() {
        return Ok(0);
    }
    let path = args.hooks.as_deref().unwrap_or_else(|| journal.hooks());
    // The flags supply the context for a run that used a service account.
    let scope = journal.pods().map(|own| {
        given.filter(|it| own.context.is_none() && it.namespace == own.namespace).unwrap_or(own)
    });
    let (source, built_in) = match (scope, journal.project()) {
        (Some(scope), _) => (scope.to_string(), Some(HookSource::for_healing(scope.clone()))),
        (_, Some(name)) => (
            format!("the Compose project {}", sanitized(name)),
            Some(HookSource::for_healing_project(name)),
        ),
        _ => (shell_path(path), None),
    };
    report(&format!("{}, with {source}", near(run.path()).display()));
    if args.dry_run {
        unhealed.iter().try_for_each(|fault| print(&format!("  would heal {fault}")))?;
        return Ok(unhealed.len());
    }
    if args.hooks.is_none() && may_be_bundled(path, run) {
        return Err(Failure::usage(
            "the hooks file may have come with the run; review it and name it with --hooks",
        ));
    }
    let source = match built_in {
        Some(_) if args.hooks.is_some() => {
            return Err(Failure::usage("the run used no hooks file"));
        }
        Some(source) => source,
        None => HookSource::read(path, args.show_hook_output)?,
    };
    let hooks = source.resume(journal);
    super::runtime()?.block_on(hooks.heal_all(|fault, result| match result {
        Ok(Healed::Serving) => report(&format!("  healed {fault}")),
        Ok(Healed::Removed) => {
            report(&format!("  nothing remains of {fault}: its container was removed"));
        }
        Err(error) => report(&format!("  cannot heal {fault}: {error}")),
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
