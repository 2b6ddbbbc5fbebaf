//! The backend contract on the `namespaces` backend. The test program re-executes itself inside
//! the sandbox, as the driver does.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "tests may panic, and test nodes print to stdout"
)]

#[path = "contract/file_calls.rs"]
mod file_calls;
#[path = "contract/impairments.rs"]
mod impairments;
#[path = "contract/links.rs"]
mod links;
mod needs;
#[path = "contract/processes.rs"]
mod processes;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use cluster::namespaces::Namespaces;
use cluster::{Backend, Launch, Signal, Status};
use libtest_mimic::Failed;
use links::Lan;
use needs::Need;
use nix::sys::signal::{self, kill};
use nix::unistd::Pid;

type Case = for<'a> fn(&'a Lan) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

fn main() {
    links::play_role();
    // Run the tests serially, because the sandbox holds only one network at a time.
    let arguments = needs::arguments(1);
    let cases: [(&str, Case); 9] = [
        ("links_are_blocked_per_direction_and_fault", |lan| {
            Box::pin(links::links_are_blocked_per_direction_and_fault(lan))
        }),
        ("partition_stalls_established_connections", |lan| {
            Box::pin(links::partition_stalls_established_connections(lan))
        }),
        ("blocking_one_listener_leaves_the_other_open", |lan| {
            Box::pin(links::blocking_one_listener_leaves_the_other_open(lan))
        }),
        ("partition_survives_node_restart", |lan| {
            Box::pin(links::partition_survives_node_restart(lan))
        }),
        ("impairments_have_the_configured_effect", |lan| {
            Box::pin(impairments::impairments_have_the_configured_effect(lan))
        }),
        ("external_sigkill_is_detected", |lan| Box::pin(external_sigkill_is_detected(lan))),
        ("crash_after_call_lets_it_complete", |lan| {
            Box::pin(file_calls::crash_after_call_lets_it_complete(lan))
        }),
        ("delayed_call_matches_renamed_file", |lan| {
            Box::pin(file_calls::delayed_call_matches_renamed_file(lan))
        }),
        ("other_netfilter_rules_are_preserved", |lan| {
            Box::pin(impairments::other_netfilter_rules_are_preserved(lan))
        }),
    ];
    let trials = cases
        .into_iter()
        .chain(processes::cases())
        .map(|(name, case)| needs::trial(name, &[Need::Namespaces], move || run(case)));
    needs::run_in_sandbox(&arguments, trials.collect(), &[Need::Namespaces]);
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
