//! Explains a finding, record or partition with its cause and a merged timeline.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `subject.rs` | selects the finding, record or partition | yes |
//! | `timeline.rs` | merges client, fault and replica events | yes |
//! | `broker_events.rs` | describes imported broker events | yes |
//! | `decision_events.rs` | describes the cited decisions of the controller | yes |
//! | `lane_events.rs` | describes the cited events of a lane | yes |
//! | `other_evidence.rs` | describes the cited events that belong to no record | yes |
//! | `node_logs.rs` | relevant lines of a run's node logs | reads files |
//! | `overview.rs` | words the overview of broker files | yes |
//! | `health.rs` | words its unhealthy periods and unexplained errors | yes |
//! | `repeating.rs` | words its unrecognized messages that kept repeating | yes |
//! | `clients.rs` | words its client findings and unrecognized lines | yes |
//! | `citation.rs` | cites times, lines and entries | yes |
//! | `headline.rs` | decides and words its first sentences | yes |
//! | `limits.rs` | states what its files cannot show | yes |
//! | `cause_groups.rs` | groups the diagnoses that are listed under one cause | yes |
//! | `text.rs` | formats explanations for the terminal | yes |
//! | `screen.rs` | fits the main finding and its symptoms on one screen | yes |

mod broker_events;
mod cause_groups;
mod citation;
mod clients;
mod decision_events;
mod headline;
mod health;
mod lane_events;
mod limits;
#[cfg(test)]
mod log_tests;
mod node_logs;
mod other_evidence;
mod overview;
mod repeating;
mod screen;
mod subject;
mod text;
mod timeline;

use std::fs::File;

pub(crate) use cause_groups::cause_groups;
use checkers::Validity;
use checkers::Verdict;
pub(crate) use diagnosis::Basis;
pub use diagnosis::{Diagnosis, diagnose};
use diagnosis::{application_record_fate, record_fate};
use history::History;
pub use overview::overview_report;
pub(crate) use overview::{Limits, Screen};
use rig::store::RunDir;
pub use screen::Screenful;
use serde::Serialize;
pub(crate) use subject::Subject;
pub use subject::subjects;
pub use text::explanation_report;
pub(crate) use text::{brief_report, diagnosis_report};
pub use timeline::Context;
use timeline::{Entry, timeline};
use tracing::warn;

pub use crate::unsafe_configs::{config_citation, diagnose_with_configs};

/// A verdict with its diagnoses, as `--format json` prints it.
#[derive(Serialize)]
pub struct Diagnosed<'a> {
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub diagnoses: &'a [Diagnosis],
    /// A sentence on each finding that also occurs on stock Kafka.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub known_issues: &'a [String],
    #[serde(flatten)]
    pub verdict: &'a Verdict,
}

/// Diagnoses a stored run. Reads its history only if the verdict is invalid.
pub fn diagnose_run(run: &RunDir, verdict: &Verdict) -> Vec<Diagnosis> {
    if verdict.valid != Validity::False {
        return Vec::new();
    }
    let path = run.history();
    let history = File::open(&path).map_err(Into::into).and_then(History::read);
    let history = history.unwrap_or_else(|error| {
        warn!("cannot read {} to diagnose the run: {error}", path.display());
        History::default()
    });
    diagnose_with_configs(&history, verdict, Some(run.path()))
}

/// A root cause and its evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cause {
    pub sentence: String,
    /// Supporting history line numbers, starting at 1.
    pub lines: Vec<u64>,
}

/// The explanation of one subject.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Explanation {
    #[serde(flatten)]
    pub subject: Subject,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The reason why the root cause is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
    #[serde(rename = "moments")]
    pub timeline: Vec<Entry>,
}

pub fn explain(context: &Context, subject: Subject) -> Explanation {
    let cause_of = |diagnosis: &Diagnosis| Cause {
        sentence: diagnosis.summary.trim_end_matches('.').to_owned(),
        lines: diagnosis.events.iter().map(|index| index + 1).collect(),
    };
    let (cause, missing) =
        match (subject.diagnoses.iter().find(|it| it.is_informative()), &subject.record) {
            (Some(found), _) if found.basis == Basis::Unknown => {
                (None, Some(cause_of(found).sentence))
            }
            (Some(found), _) => (Some(cause_of(found)), None),
            (None, _) if subject.application_id.is_some() => {
                let id = subject.application_id.as_deref().unwrap_or_default();
                (application_record_fate(context.history, id).as_ref().map(cause_of), None)
            }
            (None, Some(record)) => {
                match record_fate(context.history, &record.partition, record.offset, record.value) {
                    Some(fate) => (Some(cause_of(&fate)), None),
                    None => {
                        (None, Some("The input has no replica samples for this offset".to_owned()))
                    }
                }
            }
            (None, None) => (None, None),
        };
    Explanation { timeline: timeline(context, &subject), subject, cause, missing }
}
