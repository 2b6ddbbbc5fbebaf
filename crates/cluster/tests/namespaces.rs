//! The backend contract on the `namespaces` backend. The test program re-executes itself inside
//! the sandbox, as the driver does.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "tests may panic, and test nodes print to stdout"
)]

mod contract;
mod needs;

use std::sync::Arc;

use cluster::namespaces::Namespaces;
use cluster::{Backend, Launch, Signal, Status};
use contract::{Case, Lan};
use libtest_mimic::Failed;
use needs::Need;
use nix::sys::signal::{self, kill};
use nix::unistd::Pid;

fn main() {
    contract::play_role();
    let arguments = needs::arguments();
    let own: [(&str, Case); 1] =
        [("external_sigkill_is_detected", |lan| Box::pin(external_sigkill_is_detected(lan)))];
    let trials = contract::cases()
        .into_iter()
        .chain(own)
        .map(|(name, case)| needs::trial(name, &[Need::Namespaces], move || run(case)));
    let auxiliary = needs::trial("auxiliary_nodes_are_supervised", &[Need::Namespaces], || {
        let runtime = tokio::runtime::Runtime::new().expect("create the runtime");
        runtime.block_on(contract::auxiliary_nodes(Arc::new(Namespaces::new()), None));
    });
    needs::run_in_sandbox(&arguments, trials.chain([auxiliary]).collect(), &[Need::Namespaces]);
}

fn run(case: Case) -> Result<(), Failed> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let backend: Arc<dyn Backend> = Arc::new(Namespaces::new().watching_file_calls());
    let lan = runtime.block_on(Lan::create(Arc::clone(&backend)));
    let result =
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| runtime.block_on(case(&lan))));
    let destroyed = runtime.block_on(backend.destroy());
    if let Err(panic) = result {
        std::panic::resume_unwind(panic);
    }
    destroyed.map_err(Failed::from)
}

/// Checks that an external SIGKILL, as from the OOM killer, is distinguished from the rig's own.
/// Only the former counts as resource exhaustion.
async fn external_sigkill_is_detected(lan: &Lan) {
    let node = &lan.nodes[0];
    for by_others in [true, false] {
        let dropped = lan.network.dropped(node.name).await;
        lan.backend
            .start(node, &Launch::new(["sleep", "1000"]), &dropped)
            .await
            .expect("start the node");
        match lan.backend.status(node.name).await.expect("get the node's status") {
            Status::Running { pid } if by_others => {
                kill(Pid::from_raw(pid), signal::Signal::SIGKILL).expect("the target should exist");
            }
            _ => lan.backend.signal(node.name, Signal::Kill).await.expect("signal the node"),
        }
        let code = lan.backend.wait_exit(node.name, cluster::KILL_TIMEOUT).await;
        assert_eq!(code.expect("wait for the node to exit"), 137);
        let reported = lan.backend.was_killed_by_others(node.name).await;
        assert_eq!(reported.expect("get the node's status"), by_others);
    }
}
