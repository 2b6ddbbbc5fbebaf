//! Selects the finding that `replay` or `shrink` reproduces.

use campaign::Target;
use checkers::ANOMALIES;
use cluster::no_such;
use diagnosis::DefectId;
use diagnosis::Diagnosis;
use diagnosis::causes::{Cause, FAMILIES, Outage, family_of};
use rig::plan::syntax::cause_ids::meant_cause;
use rig::process::exit::Failure;
use rig::store::input::Input;

/// The `anomaly` of a diagnosis of records that broker logs show to be lost or at risk.
const LOGGED_LOSSES: [&str; 4] = ["log-end-decrease", "truncation", "election", "early-deletion"];

/// Returns the anomalies that describe the same state when no fault excuses it.
const fn anomalies_of(outage: Outage) -> &'static [&'static str] {
    match outage {
        Outage::Offline => &["leaderless", "unavailable"],
        Outage::UnderMinIsr => &["stuck-hw", "unavailable"],
        Outage::StuckFollower => &["stuck-replica"],
        Outage::FailedDisk => &["node-crash"],
        Outage::OvertakenConsumer => &[],
    }
}

/// Returns the target for the values of `--anomaly`, and its diagnosis. By default, a violation
/// precedes the findings in broker files. For a loss among those, the caller adds the anomaly.
pub(super) fn select(
    names: &[String],
    input: &Input,
    findings: &[Diagnosis],
) -> Result<(Target, Option<Diagnosis>), Failure> {
    let is_loss =
        |it: &&Diagnosis| LOGGED_LOSSES.contains(&it.anomaly.as_str()) && it.outage().is_none();
    let logged = |it: &Diagnosis| {
        let defects = it.outage().into_iter().map(|_| DefectId::of_diagnosis(it)).collect();
        (Target { anomalies: Vec::new(), defects }, Some(it.clone()))
    };
    if let [name] = names
        && let Some(cause) = Cause::from_id(name)
    {
        let found = findings.iter().find(|it| it.is(cause));
        return match found.or_else(|| findings.iter().find(|it| it.is_within(cause))) {
            Some(it) if is_loss(&it) || it.outage().is_some() => Ok(logged(it)),
            Some(it) if input.verdict.broken().any(|name| name == it.anomaly) => Ok((
                Target {
                    anomalies: vec![it.anomaly.clone()],
                    defects: vec![DefectId::Cause(cause)],
                },
                Some(it.clone()),
            )),
            Some(it) => Err(no_hypothesis(input, Some(it))),
            None => Err(Failure::usage(format!("--anomaly: {} does not show {cause}", input.name))),
        };
    }
    let anomalies: Vec<String> = if names.is_empty() {
        input.verdict.broken().map(str::to_owned).collect()
    } else {
        names.iter().map(|name| parse_anomaly(name)).collect::<Result<_, _>>()?
    };
    let target = Target::of_anomalies(anomalies);
    let is_named =
        |outage| target.anomalies.iter().any(|it| anomalies_of(outage).contains(&it.as_str()));
    let found = findings.iter().find(|it| match it.outage() {
        Some(outage) => target.anomalies.is_empty() || is_named(outage),
        None => target.anomalies.is_empty() && is_loss(it),
    });
    if let Some(found) = found {
        return Ok(logged(found));
    }
    let diagnosis = target.diagnosis(findings).or(findings.iter().find(is_loss)).cloned();
    Ok((target, diagnosis))
}

pub(super) fn no_hypothesis(input: &Input, diagnosis: Option<&Diagnosis>) -> Failure {
    let finding = diagnosis.map_or_else(String::new, |it| format!("{} in ", it.cause));
    Failure::usage(format!(
        "there is no hypothesis for {finding}{}, so nothing was run. Broker files can replay a loss, \
         an offline partition, an ISR below its minimum, a stuck follower, a failed disk or a \
         consumer that retention overtook. To try your own faults, pass --nemesis and --anomaly",
        input.name
    ))
}

/// Returns the canonical name of an anomaly, matching case-insensitively.
fn parse_anomaly(text: &str) -> Result<String, Failure> {
    let found = ANOMALIES.iter().find(|name| name.eq_ignore_ascii_case(text.trim()));
    let problem = || match meant_cause(text).and_then(Cause::from_id) {
        Some(cause) if cause.id() == text => format!("the cause `{cause}` must be the only value"),
        Some(cause) => format!("unknown anomaly or cause `{text}`; did you mean `{cause}`?"),
        None if FAMILIES.contains(&text) => {
            let members = Cause::ALL.iter().map(|it| it.id()).filter(|id| family_of(id) == text);
            format!("`{text}` is a family; name one of {}", members.collect::<Vec<_>>().join(", "))
        }
        None => no_such("anomaly", text, ANOMALIES.iter().copied()),
    };
    found
        .map(|name| (*name).to_owned())
        .ok_or_else(|| Failure::usage(format!("--anomaly: {}", problem())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_value_gets_the_anomaly_or_cause_that_it_resembles() {
        for (text, expected) in [
            ("lost-writes", "did you mean `lost-write`?"),
            ("leader.hw-pased-member", "did you mean `leader.hw-passed-member`?"),
            ("unclean-election", "the cause `unclean-election` must be the only value"),
            ("acks-1", "name one of acks-1.isolated-leader, "),
        ] {
            let error = parse_anomaly(text).unwrap_err();
            assert!(error.message.contains(expected), "{text}: {error}");
        }
    }
}
