//! Compares a run's verdict with the scenario's expectation.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use checkers::{Class, Validity};
use checkers::{SCENARIO_STEPS, Verdict, counted};
use diagnosis::Violation;
use diagnosis::diagnosed_violations;
use history::History;
use serde::Serialize;

use super::file::Expectation;

/// The result of running a scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    AsExpected,
    /// The verdict differs from the expectation, as described.
    Otherwise(String),
    /// The run was inconclusive, for the given reason.
    Unknown(String),
    /// The scenario cannot run on this system, for the given reason.
    Unsupported(String),
}

const INCOMPLETE: &str = "the scenario is incomplete";

/// Compares a run with the expectation: its verdict, and then the cause of every violation in the
/// history at `path`.
pub fn compare_run(expected: &Expectation, verdict: &Verdict, path: &Path) -> Outcome {
    let outcome = compare(expected, verdict);
    if outcome != Outcome::AsExpected || verdict.valid == Validity::True {
        return outcome;
    }
    match File::open(path).map_err(Into::into).and_then(History::read) {
        Ok(history) => {
            compare_causes(expected, &diagnosed_violations(&history, verdict, |_, _| None))
        }
        Err(error) => Outcome::Unknown(format!("cannot read {}: {error}", path.display())),
    }
}

fn compare_causes(expected: &Expectation, found: &[Violation]) -> Outcome {
    let mut is_accepted = expected.accepts(found).into_iter();
    let (accepted, others): (Vec<_>, Vec<_>) =
        found.iter().partition(|_| is_accepted.next() == Some(true));
    if others.is_empty() {
        return Outcome::AsExpected;
    }
    let join = |items: BTreeSet<String>| Vec::from_iter(items).join(", ");
    let label = |it: &&Violation| {
        format!("{} ({})", it.anomaly, it.cause.as_deref().unwrap_or("cause unknown"))
    };
    let others = join(others.iter().map(label).collect());
    Outcome::Otherwise(match expected {
        Expectation::Invalid { causes, .. } if !causes.is_empty() => {
            format!("found {others}, which {} does not explain", causes.join(" or "))
        }
        _ => format!(
            "found {others} in addition to {}; if the scenario has several causes, list them in \
             `causes`",
            join(accepted.iter().map(label).collect())
        ),
    })
}

/// Checks only that a verdict has the expected anomalies. A scenario that ended early or omitted
/// steps never passes, because its anomaly may have another cause than the steps under test.
pub fn compare(expected: &Expectation, verdict: &Verdict) -> Outcome {
    let unmet = verdict
        .unmet_step()
        .or_else(|| Some(verdict.checks.get(SCENARIO_STEPS)?.reason.as_ref()?.to_string()));
    match (compare_anomalies(expected, verdict), unmet) {
        (Outcome::AsExpected, Some(step)) => {
            Outcome::Unknown(format!("{INCOMPLETE}, although its anomalies occurred; {step}"))
        }
        (Outcome::Unknown(reasons), Some(_)) => {
            Outcome::Unknown(format!("{INCOMPLETE}; {reasons}"))
        }
        (Outcome::Otherwise(what), Some(step)) => {
            Outcome::Otherwise(format!("{what}; {INCOMPLETE}: {step}"))
        }
        (outcome, _) => outcome,
    }
}

fn compare_anomalies(expected: &Expectation, verdict: &Verdict) -> Outcome {
    let found: Vec<&str> = verdict.broken().collect();
    match (expected, verdict.valid) {
        (Expectation::Unsupported(reason), _) => Outcome::Unsupported(reason.clone()),
        (_, Validity::Unknown) => Outcome::Unknown(verdict.reasons_with_lines().join("; ")),
        (Expectation::Valid, Validity::True) => Outcome::AsExpected,
        (Expectation::Valid, Validity::False) => {
            Outcome::Otherwise(format!("expected to be valid, found {}", found.join(", ")))
        }
        (Expectation::Invalid { anomalies: required, .. }, _) => {
            let missing: Vec<&str> =
                required.iter().map(String::as_str).filter(|name| !found.contains(name)).collect();
            if missing.is_empty() {
                return unread_writes(verdict).map_or(Outcome::AsExpected, Outcome::Unknown);
            }
            let found =
                if found.is_empty() { "no violations".to_owned() } else { found.join(", ") };
            Outcome::Otherwise(format!("expected {}, found {found}", missing.join(", ")))
        }
    }
}

/// Describes the acknowledged writes that no read has covered. Another defect may have lost them, unless
/// an outage has kept the clients from reading.
fn unread_writes(verdict: &Verdict) -> Option<String> {
    let has_outage = verdict.classes.get(&Class::Liveness) == Some(&Validity::False);
    let unseen = verdict.anomalies.get("unseen").filter(|_| !has_outage)?;
    let writes = counted(unseen.count, "acknowledged write");
    Some(format!("its anomalies occurred, but no read has covered {writes}"))
}

#[cfg(test)]
mod tests {
    use checkers::Anomaly;
    use history::DiscoveryValue;
    use history::Event;
    use history::fault::{FaultEvent, StepValue};

    use super::*;

    fn verdict(valid: Validity, anomalies: &[(&str, Validity)]) -> Verdict {
        let anomalies = anomalies.iter().map(|(name, valid)| {
            ((*name).to_owned(), Anomaly { count: 1, valid: *valid, ..Anomaly::default() })
        });
        Verdict { valid, anomalies: anomalies.collect(), ..Verdict::default() }
    }

    #[test]
    fn expected_loss_does_not_excuse_unread_writes_without_an_outage() {
        let expected = Expectation::anomalies(vec!["lost-write".into()]);
        let found = [("lost-write", Validity::False), ("unseen", Validity::Unknown)];
        let mut verdict = verdict(Validity::False, &found);
        let outcome = compare(&expected, &verdict);
        assert!(
            matches!(&outcome, Outcome::Unknown(why) if why.contains("1 acknowledged write")),
            "{outcome:?}"
        );
        verdict.classes.insert(Class::Liveness, Validity::False);
        assert_eq!(compare(&expected, &verdict), Outcome::AsExpected);
    }

    #[test]
    fn scenario_with_an_unmet_step_is_incomplete_even_if_its_anomaly_occurred() {
        let outcome = |step: FaultEvent| {
            let mut line = Vec::new();
            Event { index: 0, time_ns: 0, body: step.into() }.write_line(&mut line).unwrap();
            let stored = serde_json::to_string(&diagnosis::judge(
                &History::read(line.as_slice()).unwrap(),
                &checkers::Options::default(),
            ));
            let reworded = stored.unwrap().replace("the condition of step", "reworded");
            let Verdict { checkers, .. } = serde_json::from_str(&reworded).unwrap();
            let lost = verdict(Validity::False, &[("lost-write", Validity::False)]);
            compare(
                &Expectation::anomalies(vec!["lost-write".into()]),
                &Verdict { checkers, ..lost },
            )
        };
        let unmet = outcome(FaultEvent::unmet_step("await x".into(), "timed out".into()));
        assert!(matches!(&unmet, Outcome::Unknown(why) if why.contains(INCOMPLETE)), "{unmet:?}");
        assert_eq!(outcome(FaultEvent::Step(StepValue::default())), Outcome::AsExpected);
    }

    #[test]
    fn scenario_with_omitted_steps_is_incomplete_even_if_its_anomaly_occurred() {
        let omitted_steps = [("commit".to_owned(), "no API".to_owned())].into();
        let discovery = Some(DiscoveryValue { omitted_steps, ..DiscoveryValue::default() });
        let checks = diagnosis::judge(
            &History { discovery, ..History::default() },
            &checkers::Options::default(),
        )
        .checks;
        let lost =
            Verdict { checks, ..verdict(Validity::False, &[("lost-write", Validity::False)]) };
        let outcome = compare(&Expectation::anomalies(vec!["lost-write".into()]), &lost);
        assert!(matches!(&outcome, Outcome::Unknown(why) if why.contains("no API")), "{outcome:?}");
    }

    #[test]
    fn outcome_is_as_expected_only_for_matching_verdict() {
        let lost = Expectation::anomalies(vec!["lost-write".into()]);
        let bad = verdict(Validity::False, &[("lost-write", Validity::False)]);
        let other = verdict(Validity::False, &[("duplicate", Validity::False)]);
        let allowed = verdict(Validity::True, &[("lost-write", Validity::True)]);
        assert_eq!(compare(&lost, &bad), Outcome::AsExpected);
        assert!(matches!(compare(&lost, &other), Outcome::Otherwise(_)));
        assert!(
            matches!(compare(&lost, &allowed), Outcome::Otherwise(_)),
            "allowed anomalies do not count"
        );
        assert_eq!(compare(&Expectation::Valid, &allowed), Outcome::AsExpected);
        assert!(matches!(compare(&Expectation::Valid, &bad), Outcome::Otherwise(_)));
        let unknown = verdict(Validity::Unknown, &[]);
        assert!(matches!(compare(&Expectation::Valid, &unknown), Outcome::Unknown(_)));
        assert!(matches!(compare(&lost, &unknown), Outcome::Unknown(_)));
    }
}
