//! `stuck-shutdown`: during a rolling restart, a node did not exit in time after SIGTERM and had to
//! be killed, although no other fault was active.

use std::collections::BTreeMap;

use history::{Effect, Expiry, History, Note};
use serde_json::{Value as Json, json};

use super::checker::{Checker, gray_box};
use crate::anomaly::AnomalyKind;
use crate::class::Class;
use crate::findings::Findings;
use crate::order::Orders;
use crate::verdict::Example;

const CHECK: &str = "shutdown.rolling-restart";

pub(super) const CHECKER: Checker =
    gray_box("stuck-shutdown", &[AnomalyKind::StuckShutdown], check);

/// The event indices at which a fault started and ended.
struct Lines {
    id: u64,
    begun: u64,
    /// The last event that reports the fault as healed, failed or skipped, if any.
    ended: Option<u64>,
    heal_failed: bool,
}

impl Lines {
    fn may_hold_after(&self, index: u64) -> bool {
        self.heal_failed || self.ended.is_none_or(|ended| ended > index)
    }
}

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let faults = faults(history);
    for done in history.nemesis.iter().filter(|note| reports_shutdowns(note)) {
        let Some(id) = id(done) else { continue };
        let hung = done.value["evidence"].as_object().into_iter().flatten();
        for (node, evidence) in hung {
            if evidence.get("took_ms").is_some() {
                findings.passed(CHECK, Class::Liveness);
            }
            let Some(hung_ms) = evidence["hung_ms"].as_u64() else { continue };
            let begun =
                faults.iter().find(|fault| fault.id == id).map_or(done.index, |fault| fault.begun);
            if other_fault_overlaps(&faults, id, begun, done.index) {
                findings.skipped(CHECK, Class::Liveness, "another fault was active".to_owned());
                continue;
            }
            if evidence["expiry"] == json!(Expiry::HardLimit) {
                let reason =
                    format!("{node} was starved of CPU during shutdown (index {})", done.index);
                findings.inconclusive(CHECK, Class::Liveness, reason);
                continue;
            }
            findings.failed(CHECK, Class::Liveness, AnomalyKind::StuckShutdown, || {
                let text = format!(
                    "{node} was still running {hung_ms} ms after SIGTERM and had to be killed, \
                     although no other fault was active."
                );
                let mut example = Example::new("", text);
                example.ops = vec![begun, done.index];
                example
            });
        }
    }
}

/// Returns true if a fault other than one rolling restart may have been active between the time
/// `start_ns` and the event with index `end`.
pub(super) fn restart_was_disturbed(history: &History, start_ns: u64, end: u64) -> bool {
    let before = history.nemesis.iter().take_while(|note| note.time_ns <= start_ns);
    let start = before.last().map_or(0, |note| note.index);
    let active = faults(history)
        .into_iter()
        .filter(|fault| fault.begun < end && fault.may_hold_after(start));
    active.count() > 1
}

fn reports_shutdowns(note: &Note) -> bool {
    (note.has_effect(Effect::RollingRestart) || note.heals_effect(Effect::RollingRestart))
        && note.value["phase"] == "done"
}

fn id(note: &Note) -> Option<u64> {
    note.value.get("id").and_then(Json::as_u64)
}

/// Returns all faults in request order, excluding admin operations.
fn faults(history: &History) -> Vec<Lines> {
    let mut faults: Vec<Lines> = Vec::new();
    let mut by_id: BTreeMap<u64, Option<usize>> = BTreeMap::new();
    for note in &history.nemesis {
        let Some(id) = id(note) else { continue };
        let place = by_id.entry(id).or_insert_with(|| {
            let fault = Lines { id, begun: note.index, ended: None, heal_failed: false };
            (!note.has_effect(Effect::AdminOnly)).then(|| {
                faults.push(fault);
                faults.len() - 1
            })
        });
        let Some(place) = *place else { continue };
        let how = note.value["outcome"].as_str();
        if note.value["phase"] == "done" && matches!(how, Some("healed" | "failed" | "skipped")) {
            faults[place].ended = Some(note.index);
            faults[place].heal_failed = how == Some("failed");
        }
    }
    faults
}

/// Returns true if a fault other than `restart` overlaps the events from `begun` to `end`. A fault
/// counts from its request, even if its injection was never confirmed.
fn other_fault_overlaps(faults: &[Lines], restart: u64, begun: u64, end: u64) -> bool {
    let others = faults.iter().filter(|fault| fault.id != restart);
    let mut earlier = others.take_while(|fault| fault.begun < end);
    earlier.any(|fault| fault.may_hold_after(begun))
}
