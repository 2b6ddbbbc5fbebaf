//! `highwater bisect`.

use std::process::ExitCode;

use campaign::Conclusion;
use campaign::bisect::{Options, Subject, bisect as search};
use campaign::follow_up::{Inquiry, Request};
use campaign::migrate::BISECTION;
use rig::plan::nodes::system::SystemChoice;
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::store::{RunDir, can_store_in};
use rig::systems::SystemFlag;
use tracing::info;

use super::runtime;
use super::stored::print_json;
use crate::cli::Format;
use crate::cli::bisect::BisectArgs;

/// The exit codes with which `git bisect run` skips a commit, and gives up.
const GIT_SKIP: u8 = 125;
const GIT_ABORT: u8 = 128;

pub(super) fn bisect(args: &BisectArgs) -> Result<Exit, Failure> {
    if args.baseline.is_some() || args.commits.is_some() {
        return follow_up(args);
    }
    if args.git && args.systems.len() != 1 {
        return Err(Failure::usage("--git judges one build; give --systems only that one"));
    }
    if args.fix && !args.git && !args.systems.is_empty() {
        return Err(Failure::usage("--fix is not needed with --systems, whose ends decide that"));
    }
    // Otherwise a misspelled build would only be skipped.
    let mut builds = Vec::new();
    for system in &args.systems {
        let build = SystemChoice::resolve(system, None)?;
        if builds.contains(&build) {
            return Err(Failure::usage(format!(
                "--systems: {system} is the same build as an earlier one"
            )));
        }
        builds.push(build);
    }
    if !args.jvm_option.is_empty()
        && !builds.is_empty()
        && !builds.iter().any(|it| it.system.accepts(SystemFlag::JvmOption))
    {
        return Err(Failure::usage("--jvm-option needs a build of Kafka in --systems"));
    }
    let subject =
        Subject::find(&args.results, &args.subject, args.systems.first().map(|it| &**it))?;
    let subject = subject.with_jvm_options(&args.jvm_option)?;
    let options = Options {
        systems: if args.systems.is_empty() {
            subject.releases(args.fix)?
        } else {
            args.systems.clone()
        },
        confidence: args.confidence,
        max_attempts: args.max_attempts.into(),
        jobs: args.jobs.map(usize::from),
    };
    can_store_in(&args.results)?;
    let dir = RunDir::create_beside(&args.results, "bisect")?;
    let console = Console::begin(&args.output, Some(dir.path()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
    info!("the attempts are stored in {}", dir.path().display());
    let result = runtime()?
        .block_on(async { search(&subject, &options, dir.path(), &Interrupts::watch()?).await })?;
    match args.output.format {
        Format::Json => print_json(&BISECTION.stamp(&result))?,
        Format::Human => console.print(&result.text())?,
    }
    match result.conclusion {
        Some(Conclusion::Boundary { .. }) => Ok(Exit::Valid),
        Some(conclusion @ (Conclusion::Good | Conclusion::Bad)) if options.systems.len() == 1 => {
            // Before a fix, the commits with the defect are the old ones.
            Ok(if (conclusion == Conclusion::Bad) == args.fix {
                Exit::Valid
            } else {
                Exit::Invalid
            })
        }
        None if args.git => Err(Failure::internal("interrupted before the build was judged")),
        _ => Ok(Exit::Unknown),
    }
}

fn follow_up(args: &BisectArgs) -> Result<Exit, Failure> {
    can_store_in(&args.results)?;
    let request = Request {
        subject: &args.subject,
        results: &args.results,
        systems: &args.systems,
        baseline: args.baseline.as_deref(),
        commits: args.commits.as_deref(),
        build_command: args.build.as_deref(),
        jvm_options: &args.jvm_option,
        jobs: args.jobs.map(usize::from),
    };
    let inquiry = Inquiry::open(&request)?;
    let console = Console::begin(&args.output, Some(inquiry.dir()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
    info!("the follow-up is stored in {}", inquiry.dir().display());
    let answers = runtime()?.block_on(async { inquiry.run(&Interrupts::watch()?).await })?;
    match args.output.format {
        Format::Json => print_json(&answers)?,
        Format::Human => console.print(&answers.text())?,
    }
    Ok(if answers.is_complete() { Exit::Valid } else { Exit::Unknown })
}

/// Translates `code` if this process is a step of `git bisect run`, which takes every other code
/// below 128 for a result. That includes a command line that could not be parsed.
pub(in crate::cli) fn exit_code_for_git(code: ExitCode) -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let is_step = arguments.first().is_some_and(|it| it == "bisect")
        && arguments.iter().any(|it| it == "--git");
    let is = |exits: [Exit; 2]| exits.into_iter().any(|exit| code == exit.into());
    if !is_step || is([Exit::Valid, Exit::Invalid]) {
        code
    } else if is([Exit::Unknown, Exit::Unavailable]) {
        GIT_SKIP.into()
    } else {
        GIT_ABORT.into()
    }
}
