//! `node-crash`: a node exited by itself while faults were being injected.
//!
//! The nemesis notices such an exit when it next acts on the node: at the final heal (`crashed`),
//! when it repairs the node's disk, or when a fault that should kill the node finds another exit
//! code. The exit happened between the node's last response to a probe and that event. It is allowed
//! if a permission to exit overlaps that interval.
//!
//! In a Compose project, the rig records each exit as it happens. Other programs can signal those nodes,
//! so an exit code that a request to stop causes decides nothing there.

use history::fault::{Fault, Moment};
use history::{At, Effect, History};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::capabilities::{lacks_exits, watches_exits};
use crate::model::downtime::STOPPING;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Subject};
use crate::model::starvation;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::sentence::Sentence;

const CHECK: &str = "nodes.keep-running";

/// The exit code of a process that received SIGKILL.
const KILLED: i32 = 137;
/// The exit codes of a process that shut down on SIGTERM.
const TERMINATED: [i32; 2] = [0, 143];
/// The exit codes after SIGHUP and SIGINT.
const INTERRUPTED: [i32; 2] = [129, 130];

pub(crate) const CHECKER: Checker = gray_box("node-exits", &[AnomalyKind::NodeCrash], check)
    .listing(&[(CHECK, Class::Liveness, "the rig does not observe the nodes' processes")]);

struct Exit<'a> {
    node: &'a str,
    noticed: Moment,
    code: Option<i32>,
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let faults = history.faults();
    if is_supervised(history) {
        findings.passed(CHECK, Class::Liveness);
    }
    for At { index, time_ns, value } in &faults.crashes {
        let (node, noticed) = (&value.node, Moment { index: *index, time_ns: *time_ns });
        if let Some(code) = value.exit_code {
            check_exit(orders, history, &Exit { node, noticed, code: Some(code) }, findings);
        } else if watches_exits(history) || !is_unhealed(history, node, noticed, &[Effect::Pause]) {
            let reason = Sentence::new(format!("{node} was not running"))
                .at(*index)
                .then(format!(": {}", value.found));
            findings.inconclusive(CHECK, Class::Liveness, reason);
        }
    }
    for exit in faults.possible().flat_map(|fault| exits(history, fault)) {
        check_exit(orders, history, &exit, findings);
    }
}

/// Returns true if the rig saw the nodes' processes, and the run reached the heal that examines them.
fn is_supervised(history: &History) -> bool {
    let is_run = history.plan.is_some() && history.system.is_some();
    is_run && !history.closing.is_empty() && !lacks_exits(history)
}

/// Returns the exits that the events of `fault` reveal.
fn exits<'a>(history: &'a History, fault: &'a Fault) -> impl Iterator<Item = Exit<'a>> {
    let kill = fault.injection.iter().filter(|_| fault.has_any(&[Effect::Crash]));
    let found_dead =
        kill.flat_map(move |report| {
            report.evidence.iter().filter_map(move |(node, evidence)| {
                let code = evidence.code?;
                // A shutdown that is interrupted, or that starts during startup, has any exit code.
                let shutdowns = &[Effect::Shutdown, Effect::RollingRestart];
                (code != KILLED && !is_unhealed(history, node, report.at, shutdowns))
                    .then_some(Exit { node, noticed: report.at, code: Some(code) })
            })
        });
    let ended = fault.own_exits().filter(|(node, at)| !is_unhealed(history, node, *at, STOPPING));
    let repaired = ended.map(|(node, noticed)| Exit { node, noticed, code: None });
    found_dead.chain(repaired)
}

/// Returns true if a fault with one of `effects` may have been active on `node` at `moment`.
fn is_unhealed(history: &History, node: &str, moment: Moment, effects: &[Effect]) -> bool {
    history
        .faults()
        .with_effects(effects)
        .any(|fault| fault.affects(Some(node)) && fault.requested < moment && moment < fault.end())
}

fn check_exit(orders: &Orders<'_>, history: &History, exit: &Exit<'_>, findings: &mut Findings) {
    let Exit { node, noticed: Moment { index, time_ns }, code } = *exit;
    let is_signaled = code.is_some_and(|code| code == KILLED || TERMINATED.contains(&code));
    let is_watched = watches_exits(history);
    // The node is still down because a heal failed to start it, which the report warns about.
    if is_signaled && !is_watched && is_unhealed(history, node, exit.noticed, STOPPING) {
        return;
    }
    let id = history.probed.find(node);
    let probes = &history.probes[..history.probes.partition_point(|probe| probe.index < index)];
    let alive_ns = probes.iter().rfind(|it| Some(it.node) == id).map_or(0, |probe| probe.asked_ns);
    let how = code.map_or_default(|code| format!(" with code {code}"));
    let text =
        Sentence::new(format!("{node} had exited{how} although no fault had stopped it")).at(index);
    let from_ns = if is_watched { time_ns } else { alive_ns };
    if let Some(fault) = orders.permissions.find(Act::Exit, Subject::Node(node), from_ns..=time_ns)
    {
        findings.waive(fault, AnomalyKind::NodeCrash);
    } else if code == Some(KILLED) {
        findings.inconclusive_due_to(
            GapOrigin::Host,
            CHECK,
            Class::Liveness,
            text.then("; something sent SIGKILL"),
        );
    } else if is_watched && (is_signaled || code.is_some_and(|it| INTERRUPTED.contains(&it))) {
        findings.inconclusive(CHECK, Class::Liveness, text.then("; something may have stopped it"));
    } else if code == Some(1) && starvation::stalled(history, &(alive_ns..time_ns)) {
        // Kafka exits with this code when it cannot register in time.
        findings.inconclusive(CHECK, Class::Liveness, text.then("; the host had stalled"));
    } else {
        findings.failed(CHECK, Class::Liveness, AnomalyKind::NodeCrash, || Example {
            ops: vec![index],
            ..Example::new(node, format!("{text}; see its stdout.log."))
        });
    }
}
