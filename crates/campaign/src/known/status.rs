//! Reports which known issues a campaign reproduced, so that obsolete entries can be removed.

use serde::Serialize;

use super::issue::Issue;
use super::list::KnownIssues;
use crate::result::{Assessment, Finding, Release};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Status {
    Expired,
    Reproduced,
    NotReproduced,
}

/// The result of a campaign for one known issue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct IssueStatus {
    #[serde(flatten)]
    pub(crate) issue: Issue,
    status: Status,
    /// The number of runs that matched.
    pub runs: usize,
    /// The age of the latest earlier night that matched. The previous night is 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_seen_nights_ago: Option<usize>,
    /// True if it has a scenario, and the campaign has no result of that.
    #[serde(skip)]
    lacks_scenario: bool,
}

impl IssueStatus {
    /// Returns true if the campaign says nothing about the issue.
    pub(crate) fn is_untested(&self) -> bool {
        self.status == Status::NotReproduced
            && self.lacks_scenario
            && self.last_seen_nights_ago.is_none()
    }

    pub(crate) fn describe(&self) -> String {
        match (self.status, self.last_seen_nights_ago) {
            (Status::Expired, _) => {
                format!("expired after {}", self.issue.expires.map_or_default(String::from))
            }
            (Status::Reproduced, _) if self.runs == 1 => "reproduced in 1 run".to_owned(),
            (Status::Reproduced, _) => format!("reproduced in {} runs", self.runs),
            (Status::NotReproduced, None) => "not reproduced".to_owned(),
            (Status::NotReproduced, Some(1)) => "not reproduced; seen last night".to_owned(),
            (Status::NotReproduced, Some(age)) => format!("not reproduced; seen {age} nights ago"),
        }
    }
}

/// Returns the status of each issue that matched or that applies to a `tested` release. `earlier`
/// holds the runs of earlier nights, newest first.
pub(crate) fn statuses(
    known: &KnownIssues,
    tested: &[&Release],
    runs: &[&Assessment],
    earlier: &[Vec<&Assessment>],
) -> Vec<IssueStatus> {
    let status_of = |issue: &Issue| {
        // A finding that no version range matches may be known because this issue's scenario reproduced.
        let by_scenario = |finding: &Finding| {
            issue.scenario.is_some()
                && issue.describes_in_any_version(finding)
                && !known.matches(finding)
        };
        let shows =
            |run: &Assessment| run.known.iter().any(|it| issue.describes(it) || by_scenario(it));
        let mut scenarios = runs.iter().flat_map(|run| run.issue_scenarios.keys());
        let lacks_scenario =
            issue.scenario.is_some() && !scenarios.any(|it| issue.has_scenario(it));
        let runs = runs.iter().filter(|run| shows(run)).count();
        let status = match runs {
            0 if !tested.iter().any(|release| issue.applies_to(release)) => return None,
            _ if known.has_expired(issue) => Status::Expired,
            0 => Status::NotReproduced,
            _ => Status::Reproduced,
        };
        let last_seen = earlier.iter().position(|night| night.iter().any(|run| shows(run)));
        let last_seen_nights_ago = last_seen.map(|position| position + 1);
        Some(IssueStatus {
            issue: issue.clone(),
            status,
            runs,
            last_seen_nights_ago,
            lacks_scenario,
        })
    };
    let matchable = known.issues.iter().filter(|issue| !issue.signature.is_empty());
    let mut statuses: Vec<_> = matchable.filter_map(status_of).collect();
    statuses.sort_by_key(|it| it.status);
    statuses
}
