//! Loads, validates and edits known-issues files.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use checkers::ANOMALIES;
use cluster::{nearest, no_such};
use diagnosis::{CRASH_PREFIX, DefectId};
use rig::plan::nodes::system::SystemKind;
use rig::plan::syntax::cause_ids::{meant_cause, misspelled_cause};
use rig::process::exit::Failure;
use rig::process::text_file::written_text;
use rig::process::toml_error;
use rig::scenario::{Bug, track_record};
use serde::Deserialize;
use toml::Spanned;
use workloads::lane_configs;

use super::issue::{Issue, Trigger};
use super::versions::{Fixes, Introduction};
use crate::result::Release;

/// The defects of Apache Kafka that have a signature.
const WITH_SIGNATURES: &str = include_str!("known-issues.toml");
/// The name that selects [`built_in`] in place of a path.
pub(crate) const BUILT_IN_NAME: &str = "builtin";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    issue: Vec<Spanned<Issue>>,
}

/// Returns the built-in file: the defects with a signature, and then the other fixed bugs that have
/// a scenario.
pub fn built_in() -> Result<String, Failure> {
    let mut text = WITH_SIGNATURES.to_owned();
    text.push_str(
        "\n# Fixed bugs without a signature. They are only named next to a new finding.\n",
    );
    for scenario in track_record()? {
        let Some((id, Bug { affected, fixed, anomaly, .. })) =
            scenario.source.first().zip(scenario.bug.as_ref())
        else {
            continue;
        };
        let link = format!("https://issues.apache.org/jira/browse/{id}");
        if !WITH_SIGNATURES.contains(&link) {
            text.push_str("\n[[issue]]\nsystem = \"kafka\"\n");
            let keys = ["versions", "fixed", "title", "anomaly", "link"];
            for (key, value) in keys.iter().zip([affected, fixed, &scenario.title, anomaly, &link])
            {
                let _ = writeln!(text, "{key} = {}", toml::Value::from(value.as_str()));
            }
        }
    }
    Ok(text)
}

/// Returns true if `signature` identifies the mechanism of a defect, and not just a kind of failure.
/// A crash id does, and so does a signature that a built-in issue may name.
pub(crate) fn names_mechanism(signature: &str) -> bool {
    static ISSUES: LazyLock<Vec<Issue>> =
        LazyLock::new(|| parse(WITH_SIGNATURES, &[]).unwrap_or_default());
    signature.starts_with(CRASH_PREFIX)
        || ISSUES.iter().flat_map(Issue::signatures).any(|it| it == signature)
}

/// Loads the distinct issues of `sources`, each a path or `builtin`. `tested` holds the campaign's
/// systems, whose names are never taken for typos.
pub fn load(sources: &[String], tested: &[Release]) -> Result<Vec<Issue>, Failure> {
    let (mut issues, mut seen) = (Vec::new(), HashSet::new());
    for source in sources {
        let text = if source == BUILT_IN_NAME {
            built_in()?
        } else {
            written_text(Path::new(source)).map_err(|error| {
                Failure::bad_data(format!(
                    "{error}; expected a known-issues file or `{BUILT_IN_NAME}`"
                ))
            })?
        };
        let in_file = |error| Failure::bad_data(format!("{source}: {error}"));
        for issue in parse(&text, tested).map_err(in_file)? {
            if seen.insert(issue.clone()) {
                issues.push(issue);
            }
        }
    }
    Ok(issues)
}

/// Formats `issues` as the tables of a known-issues file.
pub(crate) fn to_toml(issues: &[Issue]) -> Result<String, Failure> {
    if issues.is_empty() {
        return Ok(String::new());
    }
    let text =
        toml::to_string(&BTreeMap::from([("issue", issues)])).map_err(anyhow::Error::from)?;
    // Only different issues are set apart.
    Ok(text.replace("\n\n[issue.", "\n[issue."))
}

/// Removes the issues that `is_removed` selects from the file at `path`, and appends `added`. Returns the
/// number of removed issues.
pub(crate) fn edit(
    path: &Path,
    is_removed: impl Fn(&Issue) -> bool,
    added: &[Issue],
) -> Result<usize, Failure> {
    let in_file = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let (text, count) = edited(&written_text(path)?, is_removed, added)
        .map_err(|failure| Failure::bad_data(in_file(&failure)))?;
    if count + added.len() > 0 {
        let has_crlf = fs::read(path).is_ok_and(|it| it.windows(2).any(|it| it == b"\r\n"));
        let text = if has_crlf { text.replace('\n', "\r\n") } else { text };
        fs::write(path, encoding::unescaped(&text))
            .map_err(|error| Failure::unavailable(in_file(&error)))?;
    }
    Ok(count)
}

/// Keeps all comments but those within a removed issue.
pub(super) fn edited(
    text: &str,
    is_removed: impl Fn(&Issue) -> bool,
    added: &[Issue],
) -> Result<(String, usize), Failure> {
    let issues = tables(text)?;
    let starts: Vec<usize> = issues.iter().map(|it| it.span().start).chain([text.len()]).collect();
    let (mut result, mut kept) = (text[..starts[0]].to_owned(), 0);
    for (issue, range) in issues.iter().zip(starts.windows(2)) {
        let lines = text[range[0]..range[1]].split_inclusive('\n');
        if is_removed(issue.get_ref()) {
            // A comment above the removed issue must not seem to describe the next one.
            if result.lines().next_back().is_some_and(|it| it.trim_start().starts_with('#')) {
                result.push('\n');
            }
            // These belong to the next issue.
            let comments = lines.rev().take_while(|it| it.trim_start().starts_with('#'));
            result.extend(comments.collect::<Vec<_>>().into_iter().rev());
        } else {
            result.extend(lines);
            kept += 1;
        }
    }
    let parts = [result.trim_end().to_owned(), to_toml(added)?.trim_end().to_owned()];
    let parts: Vec<_> = parts.into_iter().filter(|it| !it.is_empty()).collect();
    let result = parts.join("\n\n") + "\n";
    match tables(&result) {
        Ok(all) if all.len() == kept + added.len() => Ok((result, issues.len() - kept)),
        _ => Err(Failure::bad_data("to be edited, each issue must be an [[issue]] table")),
    }
}

fn tables(text: &str) -> Result<Vec<Spanned<Issue>>, Failure> {
    let file: File = toml::from_str(text).map_err(|error| {
        let (line, what) = toml_error::describe(text, &error);
        Failure::bad_data(format!("line {}: {what}", line.unwrap_or(1)))
    })?;
    Ok(file.issue)
}

pub(super) fn parse(text: &str, tested: &[Release]) -> Result<Vec<Issue>, Failure> {
    let validated = tables(text)?.into_iter().map(|issue| {
        let Some(problem) = problem(issue.get_ref(), tested) else { return Ok(issue.into_inner()) };
        // Counting lines for every issue would take quadratic time.
        let line = text.bytes().take(issue.span().start).filter(|byte| *byte == b'\n').count() + 1;
        Err(Failure::bad_data(format!("line {line}: {problem}")))
    });
    validated.collect()
}

fn trigger_problem(trigger: &Trigger) -> Option<String> {
    let problem = match trigger {
        Trigger::Config(name) if lane_configs().any(|it| it == name) => return None,
        Trigger::Config(name) => no_such("topic config of lanes", name, lane_configs()),
        Trigger::Unknown(text) => {
            format!("expected \"config:NAME\" for a topic config, got `{text}`")
        }
    };
    Some(format!("`avoid`: {problem}"))
}

fn problem(issue: &Issue, tested: &[Release]) -> Option<String> {
    let Issue { system, signature, anomaly, link, fixed, .. } = issue;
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
    if let Some(id) =
        issue.lanes.iter().find(|id| !matches!(id, DefectId::Lane(_)) || !id.is_specific())
    {
        return Some(format!("`lanes`: `{id}` is not the signature of a failed lane"));
    }
    let of_releases = fixed.iter().filter_map(Fixes::problem);
    let of_releases = of_releases.chain(issue.introduced.iter().filter_map(Introduction::problem));
    if let Some(problem) = of_releases.chain(issue.avoid.iter().filter_map(trigger_problem)).next()
    {
        return Some(problem);
    }
    if signature.is_empty() && !issue.lanes.is_empty() {
        return Some("an issue with `lanes` also needs a `signature`".to_owned());
    }
    if let Some(accepted) = &issue.accepted {
        if let Some(problem) = accepted.problem(!signature.is_empty(), issue.expires.is_some()) {
            return Some(problem.to_owned());
        }
    } else if signature.is_empty() && (fixed.is_none() || anomaly.is_none()) {
        return Some("an issue needs a `signature`, or else `fixed` and `anomaly`".to_owned());
    }
    if !signature.is_empty() && !signature.is_specific() {
        return Some(format!(
            "signature `{signature}` does not identify one defect; use the cause id or check id \
             that is printed with the finding"
        ));
    }
    // It can also be the ID of a check or a cause of another release, so reject only typos.
    if let (DefectId::Other(_), Some(cause)) = (signature, misspelled_cause(signature)) {
        return Some(format!("unknown signature `{signature}`; did you mean `{cause}`?"));
    }
    if let Some(anomaly) = anomaly.as_deref().filter(|name| !ANOMALIES.contains(name)) {
        return Some(match meant_cause(anomaly) {
            Some(cause) => format!(
                "unknown anomaly `{anomaly}`; `{cause}` is a cause, and belongs in `signature`"
            ),
            None => no_such("anomaly", anomaly, ANOMALIES.iter().copied()),
        });
    }
    link.trim().is_empty().then(|| "`link` is empty; say where the issue is tracked".to_owned())
}
