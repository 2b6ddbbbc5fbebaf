//! The backend contract on the `namespaces` backend. The test program re-executes itself inside
//! the sandbox, as the driver does.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "tests may panic, and test nodes print to stdout"
)]

#[path = "contract/bad_links.rs"]
mod bad_links;
#[path = "contract/file_calls.rs"]
mod file_calls;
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
    // The sandbox holds one network at a time.
    let arguments = needs::arguments(1);
    let cases: [(&str, Case); 9] = [
        ("cuts_are_one_way_and_counted_by_fault", |lan| {
            Box::pin(links::cuts_are_one_way_and_counted_by_fault(lan))
        }),
        ("standing_connections_are_cut_too", |lan| {
            Box::pin(links::standing_connections_are_cut_too(lan))
        }),
        ("a_cut_of_one_listener_spares_the_other", |lan| {
            Box::pin(links::a_cut_of_one_listener_spares_the_other(lan))
        }),
        ("a_cut_holds_over_kill_and_restart", |lan| {
            Box::pin(links::a_cut_holds_over_kill_and_restart(lan))
        }),
        ("bad_links_are_as_bad_as_asked", |lan| {
            Box::pin(bad_links::bad_links_are_as_bad_as_asked(lan))
        }),
        ("a_kill_by_others_is_told_from_our_own", |lan| {
            Box::pin(a_kill_by_others_is_told_from_our_own(lan))
        }),
        ("who_dies_after_a_call_has_done_it", |lan| {
            Box::pin(file_calls::who_dies_after_a_call_has_done_it(lan))
        }),
        ("a_late_call_is_about_the_file_as_it_is_called_by_then", |lan| {
            Box::pin(file_calls::a_late_call_is_about_the_file_as_it_is_called_by_then(lan))
        }),
        ("other_rules_stay", |lan| Box::pin(bad_links::other_rules_stay(lan))),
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
async fn a_kill_by_others_is_told_from_our_own(lan: &Lan) {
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
        let code = lan.backend.wait_exit(node.name, cluster::KILL_DEADLINE).await;
        assert_eq!(code.expect("wait for the node to exit"), 137);
        let told = lan.backend.was_killed_by_others(node.name).await;
        assert_eq!(told.expect("get the node's status"), by_others);
    }
}
