//! `stuck-shutdown`: during a rolling restart, a node did not exit in time after SIGTERM and had to
//! be killed, although no other fault was active.

use history::fault::{Fault, Report};
use history::{Effect, Expiry, History};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

const CHECK: &str = "shutdown.rolling-restart";

pub(crate) const CHECKER: Checker = gray_box(
    "stuck-shutdown",
    &[AnomalyKind::StuckShutdown],
    check,
)
.listing(&[(CHECK, Class::Liveness, "no rolling restart ran")]);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for restart in history.faults().with_effects(&[Effect::RollingRestart]) {
        for report in restart.injection.iter().chain(&restart.heals) {
            check_report(history, restart, report, findings);
        }
    }
}

fn check_report(history: &History, restart: &Fault, report: &Report, findings: &mut Findings) {
    let (start, end) = (restart.requested.index, report.at.index);
    for (node, evidence) in &report.evidence {
        if evidence.took_ms.is_some() {
            findings.passed(CHECK, Class::Liveness);
        }
        let Some(hung_ms) = evidence.hung_ms else { continue };
        let mut others = disruptive(history).filter(|other| other.requested != restart.requested);
        if others.any(|other| other.requested.index < end && other.end().index > start) {
            findings.skipped(CHECK, Class::Liveness, "another fault was active".to_owned());
        } else if evidence.expiry == Some(Expiry::HardLimit) {
            let reason =
                Sentence::new(format!("{node} was starved of CPU during shutdown")).at(end);
            findings.inconclusive(CHECK, Class::Liveness, reason);
        } else {
            findings.failed(CHECK, Class::Liveness, AnomalyKind::StuckShutdown, || {
                let text = format!(
                    "{node} was still running {hung_ms} ms after SIGTERM and had to be killed, \
                     although no other fault was active."
                );
                Example { ops: vec![start, end], ..Example::new("", text) }
            });
        }
    }
}

/// Returns true if a fault other than one rolling restart may have been active between the time
/// `start_ns` and the event with index `end`.
pub(crate) fn restart_was_disturbed(history: &History, start_ns: u64, end: u64) -> bool {
    let is_active = |fault: &&Fault| fault.requested.index < end && fault.end().time_ns > start_ns;
    disruptive(history).filter(is_active).count() > 1
}

fn disruptive(history: &History) -> impl Iterator<Item = &Fault> {
    history.faults().attempts.iter().filter(|fault| fault.is_disruptive())
}
