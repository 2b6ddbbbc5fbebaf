//! Matches the findings in broker files, or of a bundled run, with the known bugs of their Kafka release.

use std::collections::BTreeSet;

use diagnosis::Cause;
use diagnosis::Identified;
use diagnosis::overview::{Candidate, Overview};
use report::bundle::Defect;
use report::explain::Diagnosis;
use rig::process::exit::Failure;
use rig::scenario::{Scenario, find, track_record};
use rig::store::RunDir;

use super::file::{built_in, parse};
use super::issue::Issue;
use super::versions::numeric_version;
use crate::result::Finding;
use crate::run_findings::all_findings;

pub(super) fn kafka_issues() -> Result<Vec<Issue>, Failure> {
    let mut issues = parse(&built_in()?, &[])?;
    issues.retain(|issue| issue.system == "kafka");
    Ok(issues)
}

/// Returns the known bugs that fit a finding of `overview`, in the order of the findings.
pub fn candidates(overview: &Overview) -> Result<Vec<Candidate>, Failure> {
    let issues = kafka_issues()?;
    let (mut seen, mut found) = (BTreeSet::new(), Vec::<Candidate>::new());
    let risks = overview.partitions.iter().flat_map(|it| &it.at_risk);
    let errors = overview.known_errors.iter().map(|it| (&it.name, &it.release, Some(it.bug)));
    for (cause, release, bug) in risks.map(|it| (&it.cause, &it.release, None)).chain(errors) {
        if !seen.insert((cause, release, bug)) {
            continue;
        }
        let is_match = |issue: &&Issue| match bug {
            Some(bug) => issue.link.ends_with(bug) && !is_ruled_out(issue, release.as_deref()),
            None => fits(issue, cause, release.as_deref()),
        };
        for issue in issues.iter().filter(is_match) {
            if found.iter().all(|known| known.link != issue.link) {
                found.push(Candidate {
                    cause: cause.clone(),
                    release: release.clone(),
                    title: issue.title.clone(),
                    link: issue.link.clone(),
                    seen_in: String::from(issue.versions.clone()).trim_start_matches('=').into(),
                    fixed: issue.fixed.clone().map(String::from),
                });
            }
        }
    }
    Ok(found)
}

/// Returns the known bug that is the `diagnosis` of `run`, unless its release has the fix.
pub fn defect_of(run: &RunDir, diagnosis: &Diagnosis) -> Result<Option<Defect>, Failure> {
    let (findings, issues) = (all_findings(run)?, kafka_issues()?);
    let finding = diagnosed(&findings, &diagnosis.anomaly, &diagnosis.cause);
    let is_match = |issue: &Issue| {
        let release = finding.and_then(|it| it.signature.as_ref()).map(|it| &*it.release.version);
        finding.is_some_and(|it| issue.describes_in_any_version(it))
            && !is_ruled_out(issue, release)
    };
    Ok(issues.into_iter().find(is_match).map(|it| Defect { title: it.title, link: it.link }))
}

/// Returns the finding that was diagnosed with `cause`. The signature of a crash or of a lane is not its
/// diagnosis, so the only such finding of the anomaly is returned too.
fn diagnosed<'a>(findings: &'a [Finding], anomaly: &str, cause: &str) -> Option<&'a Finding> {
    let own: Vec<_> = findings.iter().filter(|it| it.anomaly == anomaly).collect();
    match own[..] {
        [only] if only.is_of_lane() || only.is_crash() => Some(only),
        _ => own
            .into_iter()
            .find(|it| it.cause_or_crash().is_some_and(|it| it == cause) || it.own_name() == cause),
    }
}

fn is_ruled_out(issue: &Issue, release: Option<&str>) -> bool {
    release.is_some_and(|it| issue.is_absent_from(it))
}

fn fits(issue: &Issue, cause: &str, release: Option<&str>) -> bool {
    // Other things produce the cause of a listed bug too, so the release must be known to lack the fix.
    let mut bugs = Cause::from_id(cause).into_iter().flat_map(|it| it.spec().bugs);
    let is_listed =
        release.and_then(numeric_version).is_some() && bugs.any(|bug| issue.link.ends_with(bug));
    !is_ruled_out(issue, release) && (issue.signature == cause || is_listed)
}

/// Returns the scenario of the first known bug that explains `cause`. A bug with that signature
/// counts even if `release` has its fix, which the scenario can then confirm.
pub(crate) fn scenario_of(cause: &str, release: Option<&str>) -> Option<Scenario> {
    let mut issues = kafka_issues().ok().filter(|_| !cause.is_empty())?;
    issues.retain(|issue| issue.signature == cause || fits(issue, cause, release));
    let scenario = match issues.first()? {
        Issue { scenario: Some(name), .. } => find(std::slice::from_ref(name)).ok()?.pop(),
        Issue { link, .. } => track_record()
            .ok()?
            .into_iter()
            .find(|scenario| scenario.source.first().is_some_and(|id| link.ends_with(id.as_str()))),
    };
    scenario.filter(|it| !it.needs_java_client)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::fixtures::caused_by;

    #[test]
    fn undiagnosed_loss_is_not_taken_for_another_loss_of_its_run() {
        let finds = |signature, cause| {
            let findings = caused_by(signature, &["lost-write"]).assessment.findings;
            diagnosed(&findings, "lost-write", cause).is_some()
        };
        assert!(finds("elr.interrupted-start", "elr.interrupted-start"));
        assert!(!finds("elr.interrupted-start", "unknown"));
        assert!(finds("crash:panic:log.rs:1", "unknown"));
    }

    #[test]
    fn bug_is_a_candidate_only_for_its_cause_and_before_its_fix() {
        let issues = kafka_issues().unwrap();
        let count = |cause, release| issues.iter().filter(|it| fits(it, cause, release)).count();
        let adopted = "follower.hw-adopted-before-truncation";
        assert_eq!([Some("3.4.0"), Some("3.4.1"), None].map(|it| count(adopted, it)), [1, 0, 1]);
        let hanging = "transaction.missing-marker";
        assert_eq!([Some("2.8"), Some("3.6"), None].map(|it| count(hanging, it)), [1, 0, 0]);
        assert_eq!(count("unclean-election", Some("3.4.0")), 0);
        let logged = diagnosis::overview::KNOWN_ERRORS.iter().map(|it| &it.1);
        for bug in Cause::ALL.iter().flat_map(|it| it.spec().bugs).chain(logged) {
            assert!(issues.iter().any(|it| it.link.ends_with(bug)), "{bug}");
        }
    }
}
