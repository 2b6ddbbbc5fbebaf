//! Says which findings of a single run also occur on stock Kafka. That changes no verdict.

use std::path::Path;

use checkers::Verdict;
use checkers::diagnosis::{DefectId, Diagnosis, diagnose};
use checkers::{Class, Validity};
use history::History;
use rig::plan::{ClusterPlan, Plan};
use rig::run::store::RunDir;
use serde::Deserialize as _;

use super::candidates::kafka_issues;
use super::issue::Issue;
use crate::diagnosis::{Crashes, read_history};
use crate::result::{Finding, Release, Signature};

/// Returns a sentence for each defect of `verdict` that is a built-in known issue of the tested
/// release. Only the logs in `run_dir` identify a crash.
pub fn notices(history: &History, verdict: &Verdict, run_dir: Option<&Path>) -> Vec<String> {
    let recorded = || Plan::deserialize(history.plan.as_ref()?).ok();
    let stored = run_dir.and_then(|it| RunDir::open(it.to_owned()).read_test().ok());
    let Some(Plan { cluster, .. }) = stored.map(|it| it.plan).or_else(recorded) else {
        return Vec::new();
    };
    let (release, issues) = (Release::of(&cluster), issues_of(&cluster, verdict));
    if issues.is_empty() {
        return Vec::new();
    }
    let finding = |anomaly: &str, check, id| Finding {
        signature: Some(Signature { id, release: release.clone() }),
        ..Finding::new(anomaly, check, Class::of(anomaly), String::new())
    };
    let of_diagnosis = |it: Diagnosis| {
        let id = DefectId::of_diagnosis(&it);
        finding(&it.anomaly, it.lane.map(|it| it.signature), id)
    };
    let mut findings: Vec<_> = diagnose(history, verdict).into_iter().map(of_diagnosis).collect();
    if let Some(crashes) = run_dir.map(|dir| Crashes::new(history, dir)) {
        for anomaly in verdict.broken() {
            let examples = verdict.anomalies[anomaly].examples.iter();
            let ids = examples.filter_map(|it| crashes.identify(anomaly, it));
            findings.extend(ids.map(|id| finding(anomaly, None, id.into())));
        }
    }
    let mut sentences = Vec::new();
    for issue in findings.iter().filter_map(|it| issues.iter().find(|issue| issue.describes(it))) {
        let sentence =
            format!("{} also occurs on stock Kafka. See {}.", issue.signature, issue.summary());
        if !sentences.contains(&sentence) {
            sentences.push(sentence);
        }
    }
    sentences
}

/// Like [`notices`], for a stored run. Reads its history only if an issue can match.
pub fn notices_of_run(run: &RunDir, verdict: &Verdict) -> Vec<String> {
    match run.read_test() {
        Ok(test) if !issues_of(&test.plan.cluster, verdict).is_empty() => {
            notices(&read_history(run), verdict, Some(run.path()))
        }
        _ => Vec::new(),
    }
}

/// Returns the issues that `verdict` can show. The release of an existing cluster is not known.
fn issues_of(cluster: &ClusterPlan, verdict: &Verdict) -> Vec<Issue> {
    if verdict.valid != Validity::False || cluster.existing.is_some() {
        return Vec::new();
    }
    let (release, mut issues) = (Release::of(cluster), kafka_issues().unwrap_or_default());
    issues.retain(|issue| issue.applies_to(&release));
    issues
}
