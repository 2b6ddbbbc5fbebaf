//! Makes the verdict unknown if a trial on a discovered system failed, or if the brokers refuse
//! steps that a scenario has.
//!
//! A refused feature is merely omitted from any other run. One that failed is no anomaly by itself,
//! because the system may lack a config for it. The clients that use it prove any violation.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::source::printable;

use crate::checks::findings::Findings;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::names::{SCENARIO_STEPS, TRIALS};
use crate::verdict::sentence::Sentence;

pub(super) fn check(history: &History, findings: &mut Findings) {
    let Some(discovery) = &history.discovery else { return };
    if let Some((features, reasons)) = describe(&discovery.failed_trials) {
        let summary = format!("the trial of {features} failed before any fault");
        let reason = Sentence::summarized(summary, reasons);
        findings.inconclusive(TRIALS, Class::Safety, reason);
    }
    if let Some((steps, reasons)) = describe(&discovery.omitted_steps) {
        let summary = format!("the brokers cannot run some steps of the scenario ({steps})");
        let reason = Sentence::summarized(summary, reasons);
        findings.inconclusive_due_to(GapOrigin::Test, SCENARIO_STEPS, Class::Safety, reason);
    }
}

/// Lists the names and the distinct reasons, unless there are none.
fn describe(entries: &BTreeMap<String, String>) -> Option<(String, String)> {
    let names: Vec<_> = entries.keys().map(|it| printable(it)).collect();
    let reasons: BTreeSet<_> = entries.values().map(|it| printable(it)).collect();
    (!names.is_empty()).then(|| (names.join(", "), Vec::from_iter(reasons).join("; ")))
}
