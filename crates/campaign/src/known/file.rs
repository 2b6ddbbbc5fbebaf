//! Loads and validates known-issues files.

use std::path::Path;

use checkers::{ANOMALIES, Class};
use cluster::{nearest, no_such};
use rig::internal::plan::system::SystemKind;
use rig::internal::process::exit::Failure;
use rig::internal::process::text_file::written_text;
use rig::internal::process::toml_error;
use serde::Deserialize;
use toml::Spanned;

use super::issue::Issue;
use crate::record::Release;

/// The defects of Apache Kafka that `docs/findings.md` describes.
pub const BUILT_IN: &str = include_str!("known-issues.toml");
/// The name that selects [`BUILT_IN`] in place of a path.
const BUILT_IN_NAME: &str = "builtin";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    issue: Vec<Spanned<Issue>>,
}

/// Loads the distinct issues of `sources`, each a path or `builtin`. `tested` holds the campaign's
/// systems, whose names are never taken for typos.
pub fn load(sources: &[String], tested: &[Release]) -> Result<Vec<Issue>, Failure> {
    let mut issues = Vec::new();
    for source in sources {
        let text = if source == BUILT_IN_NAME {
            BUILT_IN.to_owned()
        } else {
            written_text(Path::new(source)).map_err(|error| {
                Failure::bad_data(format!(
                    "{error}; expected a known-issues file or `{BUILT_IN_NAME}`"
                ))
            })?
        };
        let in_file = |error| Failure::bad_data(format!("{source}: {error}"));
        for issue in parse(&text, tested).map_err(in_file)? {
            if !issues.contains(&issue) {
                issues.push(issue);
            }
        }
    }
    Ok(issues)
}

pub(super) fn parse(text: &str, tested: &[Release]) -> Result<Vec<Issue>, Failure> {
    let file: File = toml::from_str(text).map_err(|error| {
        let (line, what) = toml_error::describe(text, &error);
        Failure::bad_data(format!("line {}: {what}", line.unwrap_or(1)))
    })?;
    let validated = file.issue.into_iter().map(|issue| {
        let line = text.bytes().take(issue.span().start).filter(|byte| *byte == b'\n').count() + 1;
        match problem(issue.get_ref(), tested) {
            Some(problem) => Err(Failure::bad_data(format!("line {line}: {problem}"))),
            None => Ok(issue.into_inner()),
        }
    });
    validated.collect()
}

fn problem(issue: &Issue, tested: &[Release]) -> Option<String> {
    let Issue { system, signature, anomaly, link, .. } = issue;
    if system.contains(':') {
        return Some(format!("system `{system}`: give the version in `versions`"));
    }
    // A shared file can name systems that only other campaigns define, so reject only typos.
    let mut systems: Vec<&str> = SystemKind::ALL.map(SystemKind::name).to_vec();
    systems.extend(tested.iter().map(|release| release.system.as_str()));
    let is_defined = systems.contains(&system.as_str()) || system.starts_with("./");
    if !is_defined && nearest(system, &systems).is_some() {
        return Some(no_such("system", system, systems));
    }
    if !is_specific(signature) {
        return Some(format!(
            "signature `{signature}` does not identify one defect; use the cause id or check id \
             that is printed with the finding"
        ));
    }
    if let Some(anomaly) = anomaly.as_deref().filter(|name| !ANOMALIES.contains(name)) {
        return Some(no_such("anomaly", anomaly, ANOMALIES.iter().copied()));
    }
    link.trim().is_empty().then(|| "`link` is empty; say where the issue is tracked".to_owned())
}

/// Returns false for patterns, and for names that describe only a symptom.
pub(super) fn is_specific(signature: &str) -> bool {
    let is_symptom = ANOMALIES.contains(&signature)
        || Class::ALL.iter().any(|class| class.name() == signature)
        || signature.rsplit('.').next() == Some("unexplained")
        || signature == "failover.offsets-reused";
    !is_symptom && !signature.is_empty() && !signature.contains(['*', ' '])
}
