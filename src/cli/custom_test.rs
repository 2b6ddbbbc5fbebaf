//! Runs a test from a Rust program.

use std::path::PathBuf;
use std::process::ExitCode;

use checkers::CustomChecker;
use rig::plan::Plan;
use rig::run::start::extensions::Extensions;
use workloads::Workload;

use super::OutputArgs;
use super::commands::test::{RunOptions, run_plan};
use super::entry::{run_command_line, run_process};

/// A plan with custom workloads and checkers, which run in addition to the built-in ones.
#[derive(Debug)]
#[must_use]
pub struct Test {
    plan: Plan,
    results: PathBuf,
    extensions: Extensions,
}

impl Test {
    pub fn new(plan: Plan) -> Self {
        Self { plan, results: "results".into(), extensions: Extensions::default() }
    }

    pub fn workload(mut self, workload: &'static dyn Workload) -> Self {
        self.extensions.workloads.push(workload);
        self
    }

    pub fn checker(mut self, checker: &'static dyn CustomChecker) -> Self {
        self.extensions.checkers.push(checker);
        self
    }

    /// Sets the directory in which the run is stored. The default is `results`.
    pub fn results(self, directory: impl Into<PathBuf>) -> Self {
        Self { results: directory.into(), ..self }
    }

    /// Runs the test, prints its report and returns the exit code of `highwater test`.
    ///
    /// Call this at the start of `main`, before any thread is started, and return its result. The
    /// driver executes the current program again to enter its namespaces and to run in-repo
    /// brokers, and each of those processes must reach this call.
    pub fn run(self) -> ExitCode {
        run_process(|| {
            if std::env::args_os().nth(1).is_some_and(|command| command == "broker") {
                return run_command_line();
            }
            let Self { mut plan, results, extensions } = self;
            plan.add_broker_configs(&extensions.workloads);
            let output = &OutputArgs::default();
            run_plan(plan.resolve()?, &RunOptions { results: &results, output, extensions })
        })
    }
}
