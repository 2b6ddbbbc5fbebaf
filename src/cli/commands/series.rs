//! `highwater test --plan`, given the series of experiments that a campaign wrote.

use std::path::Path;

use report::internal::page::leave_page;
use rig::internal::process::console::Console;
use rig::internal::process::exit::{Exit, Failure};
use rig::internal::process::interrupt::Interrupts;
use rig::internal::run::series::{Series, SeriesContext};
use rig::internal::run::store::{RunDir, TestFile, can_store_in};
use rig::internal::run::{Ended, client_driver, prepare};

use crate::cli::TestArgs;

/// Returns `None` unless `--plan` names a series and `args` request a run.
pub(super) fn run_if_given(args: &TestArgs) -> Option<Result<Exit, Failure>> {
    let file = args.plan.as_ref().filter(|_| !args.print_plan && !args.print_scenario)?;
    Some(run(&Series::read(file)?, file, args))
}

/// Runs `series`, which was read from `file`. Returns the exit code of its last member.
fn run(series: &Series, file: &Path, args: &TestArgs) -> Result<Exit, Failure> {
    let empty = || Failure::bad_data(format!("{}: the series is empty", file.display()));
    let plan = &series.members.first().ok_or_else(empty)?.plan;
    can_store_in(&args.results)?;
    client_driver::prepare(&plan.client)?;
    let inside = || async {
        let interrupts = &Interrupts::watch()?;
        let run_dir = &RunDir::create(&args.results, &plan.name)?;
        let console = &Console::begin(&args.output, Some(run_dir.path()))
            .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
        let prepared = &prepare(&plan.cluster)?;
        let mut test = TestFile::begin(plan.clone(), super::test::versions(prepared));
        let context = SeriesContext { file, run_dir, prepared, console, interrupts };
        Ok(match series.run(&context, &mut test).await? {
            None => Exit::Valid,
            Some(Ended::Aborted) => Exit::Unknown,
            Some(Ended::Judged(verdict)) => {
                run_dir.write_verdict(&verdict)?;
                leave_page(run_dir, &verdict);
                verdict.valid.into()
            }
        })
    };
    super::in_two_processes(plan.cluster.backend, || prepare(&plan.cluster).map(drop), inside)
}
