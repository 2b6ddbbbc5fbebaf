//! Says which findings of a single run also occur on stock Kafka, and which do not. That changes no verdict.
//!
//! An issue names the releases in which it was seen. A snapshot is none of those, so it is also compared as
//! the last release before it.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;

use checkers::{Class, Validity, Verdict, listed};
use diagnosis::diagnosed_violations;
use diagnosis::{DefectId, Diagnosis, Identified as _, diagnose, excused};
use history::History;
use report::Notices;
use rig::plan::{ClusterPlan, Plan};
use rig::process::quoting::sanitized;
use rig::store::RunDir;
use serde::Deserialize as _;

use super::candidates::kafka_issues;
use super::issue::Issue;
use super::releases::release_before;
use crate::result::{Finding, Release, Signature};
use crate::run_findings::{Crashes, read_history};

const MAX_NAMED_CAUSES: usize = 3;

/// Says which defects of `verdict` are built-in known issues of the tested release. Only the
/// logs in `run_dir` identify a crash.
pub fn notices(history: &History, verdict: &Verdict, run_dir: Option<&Path>) -> Notices {
    let recorded = || Plan::deserialize(history.plan.as_ref()?).ok();
    let stored = run_dir.and_then(|it| RunDir::open(it.to_owned()).read_test().ok());
    let Some(Plan { cluster, .. }) = stored.map(|it| it.plan).or_else(recorded) else {
        return Notices::default();
    };
    let (release, issues) = (Release::of(&cluster), issues_of(&cluster, verdict));
    if issues.is_empty() {
        return Notices::default();
    }
    let finding = |anomaly: &str, check, id| Finding {
        signature: Some(Signature { id, release: release.clone() }),
        ..Finding::new(anomaly, check, Class::of(anomaly), String::new())
    };
    let of_diagnosis = |it: &Diagnosis| {
        let id = DefectId::of_diagnosis(it);
        finding(&it.anomaly, it.lane.as_ref().map(|it| it.signature.clone()), id)
    };
    let diagnoses = diagnose(history, verdict);
    let mut findings: Vec<_> = diagnoses.iter().map(of_diagnosis).collect();
    if let Some(crashes) = run_dir.map(|dir| Crashes::new(history, dir)) {
        for anomaly in verdict.broken() {
            let examples = verdict.anomalies[anomaly].examples.iter();
            let ids = examples.filter_map(|it| crashes.identify(anomaly, it));
            findings.extend(ids.map(|id| finding(anomaly, None, id.into())));
        }
    }
    let issue_of = |it: &Finding| issues.iter().find(|issue| issue.describes_in_any_version(it));
    let mut known_issues = Vec::new();
    for issue in findings.iter().filter_map(issue_of) {
        let sentence =
            format!("{} also occurs on stock Kafka. See {}.", issue.signature, issue.summary());
        if !known_issues.contains(&sentence) {
            known_issues.push(sentence);
        }
    }
    let subject = if known_issues.is_empty() {
        // The headline blames a config for such a loss.
        verdict
            .ledger
            .as_ref()
            .is_none_or(|it| it.expected_losses.is_empty())
            .then(|| "this failure".to_owned())
    } else {
        // The consequences of a known defect have no entries of their own.
        let violations = diagnosed_violations(history, verdict, |_, _| None);
        let all: Vec<_> = violations.iter().map(|it| Finding::of(it, &release)).collect();
        let is_excused = excused(&all, |it| issue_of(it).is_some());
        let others = all.iter().zip(is_excused).filter(|it| !it.1).map(|it| it.0);
        let causes: BTreeSet<_> = others.filter_map(|it| it.cause_or_crash()?.cause()).collect();
        (!causes.is_empty()).then(|| listed(causes, MAX_NAMED_CAUSES))
    };
    let version = sanitized(&release.version);
    let not_known =
        subject.map(|it| format!("none of the known defects of Kafka {version} matches {it}."));
    Notices { known_issues, not_known, next: None }
}

/// Returns true if some release of Kafka is known to have `finding`.
pub(crate) fn is_known_in_any_version(finding: &Finding) -> bool {
    static ISSUES: LazyLock<Vec<Issue>> = LazyLock::new(|| kafka_issues().unwrap_or_default());
    ISSUES.iter().any(|it| it.describes_in_any_version(finding))
}

/// Like [`notices`], for a stored run. Reads its history only if an issue can match.
pub fn notices_of_run(run: &RunDir, verdict: &Verdict) -> Notices {
    match run.read_test() {
        Ok(test) if !issues_of(&test.plan.cluster, verdict).is_empty() => {
            notices(&read_history(run), verdict, Some(run.path()))
        }
        _ => Notices::default(),
    }
}

/// Returns the issues that `verdict` can show. The release of an existing cluster is not known.
fn issues_of(cluster: &ClusterPlan, verdict: &Verdict) -> Vec<Issue> {
    if verdict.valid != Validity::False || cluster.existing.is_some() {
        return Vec::new();
    }
    let (release, mut issues) = (Release::of(cluster), kafka_issues().unwrap_or_default());
    let base = release_before(&release.version).filter(|_| release.version.ends_with("-SNAPSHOT"));
    let base = base.map(|version| Release { version: version.to_owned(), ..release.clone() });
    issues.retain(|issue| {
        let is_inherited = |base| issue.applies_to(base) && !issue.is_absent_from(&release.version);
        issue.applies_to(&release) || base.as_ref().is_some_and(is_inherited)
    });
    issues
}
