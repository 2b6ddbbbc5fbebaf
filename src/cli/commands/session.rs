//! `highwater test --plan`, given a session of rounds on one cluster.

use std::path::Path;

use campaign::rounds::Session;
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::run::clients::client_driver;
use rig::run::rounds::shared_cluster::{SharedCluster, SharedContext};
use rig::run::{Ended, prepare};
use rig::store::{RunDir, TestFile, can_store_in};

use crate::cli::TestArgs;
use crate::known_issues::store_with_page;

/// Returns `None` unless `--plan` names a session, and `args` request a run.
pub(super) fn run_if_given(args: &TestArgs) -> Option<Result<Exit, Failure>> {
    let file = args.plan.as_ref().filter(|_| !args.print_plan && !args.print_scenario)?;
    Some(Session::read(file).transpose()?.and_then(|session| run(&session, file, args)))
}

/// Returns the exit code of the round that ended the session early.
fn run(session: &Session, file: &Path, args: &TestArgs) -> Result<Exit, Failure> {
    let plan = &session.base;
    can_store_in(&args.results)?;
    client_driver::prepare(&plan.client, &plan.cluster)?;
    let inside = || async {
        let interrupts = &Interrupts::watch()?;
        let run_dir = &RunDir::create(&args.results, &plan.name)?;
        let console = &Console::begin(&args.output, Some(run_dir.path()))
            .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
        let prepared = &prepare(&plan.cluster)?;
        let test = TestFile::begin(plan.clone(), super::test::versions(prepared));
        let context = SharedContext { run_dir, prepared, console, interrupts };
        let mut cluster = SharedCluster::new(context, test);
        let ended = Box::pin(session.run(&mut cluster, file, &args.results)).await;
        cluster.destroy().await;
        Ok(match ended? {
            None => Exit::Valid,
            Some(Ended::Aborted) => Exit::Unknown,
            Some(Ended::Judged(verdict)) => {
                store_with_page(run_dir, &verdict)?;
                verdict.valid.into()
            }
        })
    };
    super::in_two_processes(plan.cluster.backend, || prepare(&plan.cluster).map(drop), inside)
}
