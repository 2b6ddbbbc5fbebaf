//! `highwater nemeses` and `highwater workloads`.

use std::fmt::Write as _;

use nemesis::{FaultKind, PartitionKind, Target, Victims};
use rig::internal::plan::preflight;
use rig::internal::plan::system::{BackendKind, SystemKind, parse_system};
use rig::internal::process::console::print;
use rig::internal::process::exit::{Exit, Failure};
use workloads::registry::{REGISTRY, with_queue};

use crate::cli::NemesesArgs;

/// Lists the faults and their availability on this host.
pub(crate) fn nemeses(args: &NemesesArgs) -> Result<Exit, Failure> {
    let chosen = args.system.as_deref().map(parse_system).transpose()?.map(|(system, _)| system);
    let namespaces = availability(preflight::namespaces());
    let backend = match args.backend {
        BackendKind::Namespaces => namespaces.clone(),
        BackendKind::Docker => availability(preflight::docker()),
    };
    let mut text = String::new();
    for kind in FaultKind::all() {
        let fault = kind.spec();
        let _ = writeln!(text, "{:<10} {}", fault.name, fault.sentence);
        if kind.has_shape() {
            let shapes: Vec<String> = PartitionKind::all().map(|shape| shape.to_string()).collect();
            let _ = writeln!(text, "{:<10} shapes: {}", "", shapes.join(", "));
        }
        let can_be_had = |system| {
            let prerequisite =
                preflight::fault_prerequisite(fault.needs, system, args.backend, None);
            backend.clone().and(availability(prerequisite))
        };
        if let Err(why) = can_be_had(chosen.unwrap_or_default()) {
            let _ = writeln!(text, "{:<10} NOT HERE: {why}", "");
            continue;
        }
        for system in SystemKind::ALL.into_iter().filter(|_| chosen.is_none()) {
            if let Err(why) = can_be_had(system) {
                let _ = writeln!(text, "{:<10} NOT HERE with --system {system}: {why}", "");
            }
        }
    }
    let targets: Vec<String> = Target::USUAL.iter().map(ToString::to_string).collect();
    let targeted = FaultKind::scheduled().map(FaultKind::spec);
    let targeted = targeted.filter(|fault| fault.victims != Victims::Nobody);
    let targeted: Vec<&str> = targeted.map(|fault| fault.name).collect();
    let _ = writeln!(text, "\ntargets of {}: {}", targeted.join(", "), targets.join(", "));
    text.push_str("only with --target: txn-coordinator, group-coordinator\n");
    text.push_str(&here(&namespaces));
    print(&text)?;
    Ok(Exit::Valid)
}

/// Converts a failed preflight check to its message.
fn availability(can: Result<(), Failure>) -> Result<(), String> {
    can.map_err(|why| why.to_string())
}

/// Lists the workloads and their availability on this host.
pub(crate) fn workloads() -> Result<Exit, Failure> {
    let mut text = String::new();
    for workload in with_queue(REGISTRY) {
        let _ = writeln!(text, "{:<12} {}", workload.name(), workload.summary());
    }
    text.push_str(&here(&availability(preflight::namespaces())));
    print(&text)?;
    Ok(Exit::Valid)
}

/// Formats the availability of each backend on this host.
fn here(namespaces: &Result<(), String>) -> String {
    let mut text = String::from("\nbackend    available\n");
    for (name, can) in [("namespaces", namespaces), ("docker", &availability(preflight::docker()))]
    {
        let availability = match can {
            Ok(()) => "yes".to_owned(),
            Err(why) => format!("no: {why}"),
        };
        let _ = writeln!(text, "{name:<10} {availability}");
    }
    text
}
