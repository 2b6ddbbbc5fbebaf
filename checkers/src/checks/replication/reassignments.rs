//! Checks when reassignments complete: `early-reassignment` and `stuck-reassignment`.
//!
//! The controller completes a reassignment in the record that changes the ISR, so one Metadata
//! response can prove it overdue, and neither check needs a timeout.
//!
//! - A reassignment that replaces replicas must complete once the new ones are in the ISR, because
//!   that leaves the ISR no smaller than it was (KAFKA-19975).
//! - One that lowers the replication factor must not complete if that takes the ISR below
//!   `min.insync.replicas` (KAFKA-15665). A replica may also leave the ISR just afterwards, so only
//!   those count as missing that were fenced and down throughout.
//!
//! Metadata does not say which replicas are being added. They follow from the request and the
//! assignment before it, so a request is checked only if the previous one was seen to complete.

use std::collections::{BTreeMap, BTreeSet};

use history::AssignmentValue;
use history::fault::{Fault, StartEvent};
use history::{At, Effect, History};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind::{EarlyReassignment, StuckReassignment};
use crate::verdict::class::Class;

const COMPLETES: &str = "reassignments.complete";
const KEEPS_MIN_ISR: &str = "reassignments.keep-min-isr";

const STOPPING: [Effect; 2] = [Effect::Crash, Effect::Shutdown];
/// The effects that cannot make a leader's metadata outdated, or start a node unnoticed.
const TRANSPARENT: [Effect; 4] =
    [Effect::Crash, Effect::Shutdown, Effect::Reassignment, Effect::AdminOnly];

pub(crate) const CHECKER: Checker =
    gray_box("reassignments", &[EarlyReassignment, StuckReassignment], check).listing(&[
        (COMPLETES, Class::Liveness, "no reassignment was observed"),
        (KEEPS_MIN_ISR, Class::Conformance, "no completed reassignment was sampled"),
    ]);

type Nodes = BTreeSet<String>;
type Sample = At<AssignmentValue>;

struct Request {
    index: u64,
    target: Nodes,
}

/// A request whose completion has not been observed.
#[derive(Clone, Copy)]
struct Pending<'a> {
    request: &'a Request,
    /// `None` if the request replaced another pending one, or was reported already.
    original: Option<&'a Nodes>,
}

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut partitions: BTreeMap<&str, (Vec<Request>, Vec<&Sample>)> = BTreeMap::new();
    for fault in history.faults().with_effects(&[Effect::Reassignment]) {
        // A hook may reassign any partition.
        let Some((key, target)) = fault.targets.key.as_ref().zip(fault.targets.to.as_ref()) else {
            return;
        };
        let (requests, _) = partitions.entry(key).or_default();
        let (index, target) = (fault.requested.index, target.iter().cloned().collect());
        requests.push(Request { index, target });
        if let Some(heal) = fault.heal_requested {
            let target = fault.targets.back.iter().flatten().cloned().collect();
            requests.push(Request { index: heal.index, target });
        }
    }
    partitions.retain(|key, _| !history.deleted.contains(*key));
    for sample in &history.assignments {
        // Omit the samples of a deposed leader.
        if let Some((_, samples)) = partitions.get_mut(sample.value.partition.as_str())
            && samples.last().is_none_or(|it| it.value.leader_epoch <= sample.value.leader_epoch)
        {
            samples.push(sample);
        }
    }
    for (requests, samples) in partitions.values_mut() {
        requests.sort_by_key(|request| request.index);
        check_partition(history, requests, samples, findings);
    }
}

fn check_partition(
    history: &History,
    requests: &[Request],
    samples: &[&Sample],
    findings: &mut Findings,
) {
    let targets: BTreeSet<&Nodes> = requests.iter().map(|request| &request.target).collect();
    let (mut requests, mut pending) = (requests.iter().peekable(), None);
    for pair in samples.windows(2) {
        let &[before, after] = pair else { continue };
        while let Some(request) = requests.next_if(|request| request.index < after.index) {
            let is_settled = pending.is_none() && before.index < request.index;
            let original = is_settled.then_some(&before.value.replicas);
            pending = (original != Some(&request.target)).then_some(Pending { request, original });
        }
        let Some(Pending { request, original }) = pending else { continue };
        let (replicas, target) = (&after.value.replicas, &request.target);
        if replicas == target && before.value.replicas != *target {
            pending = None;
            if original.is_some_and(|original| target.len() < original.len()) {
                check_shrink(history, request, [before, after], findings);
            } else if original.is_some() {
                findings.passed(COMPLETES, Class::Liveness);
            }
        } else if let Some(original) = original
            // A delayed copy of another request could have produced these replicas.
            && !targets.contains(replicas)
            && is_overdue(original, target, &after.value)
        {
            pending = Some(Pending { request, original: None });
            findings.failed(COMPLETES, Class::Liveness, StuckReassignment, || {
                let text = format!(
                    "had not completed (index {}), although every new replica was in the ISR {}",
                    after.index,
                    list(&after.value.isr)
                );
                example(request, &[after], &text)
            });
        }
    }
}

fn is_overdue(original: &Nodes, target: &Nodes, state: &AssignmentValue) -> bool {
    let (adding, removing) = (target - original, original - target);
    state.replicas == original | target
        && (1..=adding.len()).contains(&removing.len())
        && adding.is_subset(&state.isr)
        // An election from outside the ISR leaves one member, and does not complete a reassignment.
        && state.isr.len() > 1
}

/// Checks a reassignment to fewer replicas, which completed between the two samples.
fn check_shrink(
    history: &History,
    request: &Request,
    [before, after]: [&Sample; 2],
    findings: &mut Findings,
) {
    let configs = history.promises.iter().filter_map(|it| it.value.of(&after.value.partition));
    let Some(min_isr) = configs.map(|config| config.min_isr).min() else { return };
    let is_missing = |node: &&String| {
        let is_out = |it: &Sample| it.value.fenced.contains(*node) && !it.value.isr.contains(*node);
        is_out(before) && is_out(after) && stays_down(history, node, [before, after])
    };
    let missing: Nodes = request.target.iter().filter(is_missing).cloned().collect();
    let remaining = request.target.len() - missing.len();
    if remaining >= min_isr.min(request.target.len()).min(before.value.isr.len()) {
        return findings.passed(KEEPS_MIN_ISR, Class::Conformance);
    }
    findings.failed(KEEPS_MIN_ISR, Class::Conformance, EarlyReassignment, || {
        let text = format!(
            "completed while {} was down, so the ISR shrank from {} to {} (index {}) with \
             min.insync.replicas={min_isr}",
            list(&missing),
            list(&before.value.isr),
            list(&after.value.isr),
            after.index
        );
        example(request, &[before, after], &text)
    });
}

/// Returns true if a fault had stopped `node` before the first sample, and nothing can have started
/// it before the second.
fn stays_down(history: &History, node: &str, [before, after]: [&Sample; 2]) -> bool {
    let faults = history.faults();
    let stops = |fault: &Fault| fault.has_any(&STOPPING) && fault.affects(Some(node));
    let is_active = |fault: &Fault| fault.overlaps(before.time_ns, after.time_ns);
    let mut active = faults.possible().filter(|it| is_active(it));
    let is_cause = |it: &&Fault| stops(it) && it.is_verified() && it.requested.index < before.index;
    let Some(cause) = active.clone().find(is_cause) else { return false };
    let mut events = faults.start_events().filter(|(at, _)| at.index < after.index);
    let may_have_started = events.any(|(at, event)| match event {
        StartEvent::HealRequest(fault) => stops(fault) && is_active(fault),
        StartEvent::Boot => at.index >= cause.requested.index,
        StartEvent::Request(_)
        | StartEvent::Injection(_)
        | StartEvent::Last(_)
        | StartEvent::Exit(_) => false,
    });
    let is_transparent = |fault: &Fault| {
        !fault.effects.is_empty() && fault.effects.iter().all(|it| TRANSPARENT.contains(it))
    };
    !may_have_started && active.all(is_transparent)
}

fn example(request: &Request, samples: &[&Sample], problem: &str) -> Example {
    let key = samples.first().map_or("", |sample| &sample.value.partition);
    let (target, index) = (list(&request.target), request.index);
    let mut ops: Vec<u64> = samples.iter().map(|sample| sample.index).chain([index]).collect();
    ops.sort_unstable();
    let text = format!("{key}: the reassignment to {target} (index {index}) {problem}.");
    Example { ops, ..Example::new(key, text) }
}

fn list(nodes: &Nodes) -> String {
    nodes.iter().map(String::as_str).collect::<Vec<_>>().join(",")
}
