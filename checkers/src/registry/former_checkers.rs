//! Reports the results of `visibility` under the names that `verdict.json` has always had.

use history::{Capability, History};

use crate::CheckReport;
use crate::CheckStatus;
use crate::Class;
use crate::Validity;
use crate::verdict::Verdict;
use crate::verdict::anomaly::AnomalyKind::{
    self, AckUnderReplicated, HwRegression, HwViolation, IsrInvalid,
};
use crate::verdict::names::VISIBILITY;

/// The keys of `checkers` in `verdict.json` whose rules are part of `visibility`, with their
/// anomalies, and whether they need replica probes.
const FORMER_CHECKERS: [(&str, &[AnomalyKind], bool); 4] = [
    ("committed-prefix", &[HwRegression], true),
    ("early-high-watermark", &[HwViolation, IsrInvalid], true),
    ("final-high-watermark", &[HwRegression], false),
    ("under-replicated", &[AckUnderReplicated], true),
];

pub(super) fn add_former_checkers(verdict: &mut Verdict, history: &History) {
    let Some(current) = verdict.checkers.get(VISIBILITY).cloned() else { return };
    let probes = Capability::ReplicaProbes;
    let unprobed = history.system.as_ref().filter(|it| !it.capabilities.contains(&probes));
    for (name, kinds, needs_probes) in FORMER_CHECKERS {
        let report = verdict.checkers.entry(name.to_owned()).or_default();
        if let Some(system) = unprobed.filter(|_| needs_probes) {
            let reason = Some(format!("{} does not have the capability {probes}", system.name));
            let check = CheckReport { status: CheckStatus::Skipped, class: Class::Safety, reason };
            verdict.checks.insert(name.to_owned(), check);
            continue;
        }
        report.anomalies.clone_from(&current.anomalies);
        report.anomalies.retain(|found| kinds.iter().any(|kind| kind.name() == found));
        let results = report.anomalies.iter().filter_map(|found| verdict.anomalies.get(found));
        report.valid = results.map(|anomaly| anomaly.valid).max().unwrap_or(Validity::True);
    }
}
