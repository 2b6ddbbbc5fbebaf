//! `highwater nemeses` and `highwater workloads`.

use std::fmt::Write as _;

use nemesis::{FaultKind, NodeTarget, PartitionKind, Victims};
use nemesis::{TARGETS, shape_meaning, step_syntax};
use report::plain_text::wrapped;
use rig::plan::nodes::preflight;
use rig::plan::nodes::system::{BackendKind, SystemKind, parse_system};
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use workloads::registry::{REGISTRY, with_queue};

use crate::cli::NemesesArgs;

const INDENT: &str = "    ";

/// Lists the faults and their availability on this host.
pub(crate) fn nemeses(args: &NemesesArgs) -> Result<Exit, Failure> {
    let chosen = args.system.as_deref().map(parse_system).transpose()?.map(|(system, _)| system);
    let namespaces = availability(preflight::namespaces());
    let backend =
        match chosen.and_then(|it| it.definition().required_backend()).unwrap_or(args.backend) {
            BackendKind::Namespaces => namespaces.clone(),
            BackendKind::Docker => availability(preflight::docker()),
        };
    let mut text = String::new();
    for kind in FaultKind::all() {
        let fault = kind.spec();
        let _ = writeln!(text, "{kind}\n{}", wrapped(fault.sentence, INDENT.len()));
        if let Some(limit) = scheduling(kind) {
            let _ = writeln!(text, "{INDENT}{limit}");
        }
        for syntax in step_syntax(kind) {
            let _ = writeln!(text, "{INDENT}step: {syntax}");
        }
        let can_be_had = |system: SystemKind| {
            if let Some(lacking) = system.definition().lacks_for(kind) {
                return Err(format!("it needs {lacking}"));
            }
            let prerequisite =
                preflight::fault_prerequisite(fault.needs, system, args.backend, None);
            backend.clone().and(availability(prerequisite))
        };
        if let Err(why) = can_be_had(chosen.unwrap_or_default()) {
            let _ = writeln!(text, "{INDENT}NOT HERE: {why}");
            continue;
        }
        for system in SystemKind::ALL.into_iter().filter(|_| chosen.is_none()) {
            if let Err(why) = can_be_had(system) {
                let _ = writeln!(text, "{INDENT}NOT HERE with --system {system}: {why}");
            }
        }
    }
    let _ = writeln!(text, "\n--target (the first {} are the default)", NodeTarget::USUAL.len());
    for (target, meaning) in TARGETS {
        let _ = writeln!(text, "{INDENT}{target:<24} {meaning}");
    }
    text.push_str("\n--network-partition separates\n");
    for shape in PartitionKind::all() {
        let _ = writeln!(text, "{INDENT}{:<24} {}", shape.to_string(), shape_meaning(shape));
    }
    text.push_str(&here(&namespaces));
    print(&text)?;
    Ok(Exit::Valid)
}

/// Returns the limit on selecting `fault` with `--nemesis` and `--target`, if it has one.
pub(crate) fn scheduling(fault: FaultKind) -> Option<&'static str> {
    match fault.spec() {
        spec if !spec.is_scheduled() => Some("Never chosen at random; use a step."),
        spec if spec.victims == Victims::Nobody => Some("Takes no target."),
        _ => None,
    }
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
