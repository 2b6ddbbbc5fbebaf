//! The backend contract on the `namespaces` backend. A sandbox holds one network, so each test
//! executes this program again, which then enters a sandbox as the driver does.

use std::env;
use std::process::{self, Command};
use std::sync::Arc;

use cluster::namespaces::{Namespaces, sandbox};
use cluster::{Backend, Launch, Signal, Status};
use libtest_mimic::{Failed, Trial};
use nix::sys::signal::{self, kill};
use nix::unistd::Pid;

use crate::contract::{self, Case, Lan};
use crate::driver::output_text;
use crate::needs::{Need, trial};

/// The first argument that makes this program run the case that the second one names.
const RUN_CASE: &str = "run-contract-case";
const AUXILIARY: &str = "auxiliary_nodes_are_supervised";
/// The cases that measure a link, and so need an idle host.
const TIMED: [&str; 4] = [
    "rate_limit_survives_node_restart",
    "client_packets_are_impaired_where_they_arrive",
    "impairments_have_the_configured_effect",
    "rate_limit_does_not_apply_to_probes",
];

fn cases() -> impl Iterator<Item = (&'static str, Case)> {
    let own: Case = |lan| Box::pin(external_sigkill_is_detected(lan));
    contract::cases().into_iter().chain([("external_sigkill_is_detected", own)])
}

pub(crate) fn trials() -> impl Iterator<Item = Trial> {
    cases().map(|(name, _)| name).chain([AUXILIARY]).map(|name| {
        let mut needs = vec![Need::Namespaces];
        needs.extend(TIMED.contains(&name).then_some(Need::TwoCores));
        trial(&format!("namespaces::{name}"), &needs, move || {
            let output = Command::new(env::current_exe().unwrap()).args([RUN_CASE, name]).output();
            let output = output.expect("the test program starts");
            assert!(output.status.success(), "{}", output_text(&output));
        })
    })
}

/// Does not return if this process was started to run a case.
pub(crate) fn run_case_if_requested() {
    if env::args().nth(1).as_deref() != Some(RUN_CASE) {
        return;
    }
    if !sandbox::is_inside() {
        let status = sandbox::run_inside().expect("create the sandbox");
        process::exit(status.code().unwrap_or(101));
    }
    sandbox::settle_inside().expect("initialize the sandbox");
    let requested = env::args().nth(2).expect("the name of a case");
    if requested == AUXILIARY {
        let runtime = tokio::runtime::Runtime::new().expect("create the runtime");
        runtime.block_on(contract::auxiliary_nodes(Arc::new(Namespaces::new()), None));
    } else {
        let (_, case) = cases().find(|(name, _)| *name == requested).expect("the case exists");
        run(case).expect("the network is removed");
    }
    process::exit(0);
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
