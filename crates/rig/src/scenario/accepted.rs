//! Decides which violations a scenario accepts, so that its expected anomaly hides no other defect.
//!
//! The expectation selects the events that are [excused], which then excuse what they have reached.
//! With `causes`, it selects the occurrences with one of those causes, as a known issue does.
//!
//! Without `causes`, each expected anomaly stands for one cause: the first that is diagnosed for
//! it. An occurrence without any cause is selected in two cases:
//!
//! - Its anomaly is expected, and is not a safety anomaly that has a cause elsewhere in the run.
//! - It does not violate safety, and is on the partition or node of such an occurrence. One outage
//!   fails several checks.

use checkers::Class;
use diagnosis::causes::family_of;
use diagnosis::{DefectId, Identified, Violation, excused};

use crate::plan::Expectation;

impl Expectation {
    /// Returns whether the scenario accepts each of `all`, which are the violations of its run.
    pub fn accepts(&self, all: &[Violation]) -> Vec<bool> {
        excused(all, |violation| self.selects(violation, all))
    }

    fn selects(&self, violation: &Violation, all: &[Violation]) -> bool {
        let Self::Invalid { anomalies, causes } = self else { return false };
        if !causes.is_empty() {
            let id = violation
                .cause
                .as_ref()
                .or(violation.check.as_ref().filter(|_| violation.is_of_lane()));
            return id.is_some_and(|id| causes.iter().any(|it| DefectId::parse(it).covers(id)));
        }
        let cause_of = |name: &String| all.iter().filter(|it| it.anomaly == *name).find_map(family);
        if let Some(own) = family(violation) {
            return anomalies.iter().any(|name| cause_of(name) == Some(own));
        }
        let is_expected = |it: &Violation| {
            anomalies.contains(&it.anomaly)
                && family(it).is_none()
                && (it.class != Class::Safety || cause_of(&it.anomaly).is_none())
        };
        let has_expected = |key| all.iter().any(|it| is_expected(it) && it.keys.contains(key));
        is_expected(violation)
            || (violation.class != Class::Safety && violation.keys.iter().all(has_expected))
    }
}

/// Returns the family of a violation's cause. An application's checks belong to its causes' family.
fn family(violation: &Violation) -> Option<&str> {
    let check = violation.check.as_deref().filter(|id| family_of(id) != *id);
    violation.cause.as_deref().or(check).map(family_of)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `ANOMALY KEY [CAUSE][ < SOURCE]`, where the defect `SOURCE` has reached it.
    fn violation(text: &str) -> Violation {
        let (text, source) = text.split_once(" < ").map_or((text, None), |it| (it.0, Some(it.1)));
        let (symptom_of, reached_by) = (source.map(str::to_owned), source.map(str::to_owned));
        let mut words = text.split(' ').map(str::to_owned);
        let (anomaly, key, cause) =
            (words.next().unwrap(), words.next(), words.next().map(DefectId::from));
        let class = Class::of(&anomaly);
        let (signature, keys) = (cause.clone(), [key].into());
        let known = Violation { cause, signature, symptom_of, reached_by, ..Violation::default() };
        Violation { anomaly, class, keys, ..known }
    }

    /// Returns whether a scenario that expects the anomaly of `first` also accepts `second`.
    fn accepts(causes: &[&str], first: &str, second: &str) -> bool {
        let all = [first, second].map(violation);
        let expected = Expectation::Invalid {
            anomalies: vec![all[0].anomaly.clone()],
            causes: causes.iter().map(ToString::to_string).collect(),
        };
        expected.accepts(&all)[1]
    }

    #[test]
    fn expected_loss_accepts_only_occurrences_of_its_own_cause() {
        let loss = "lost-write t-0 acks-1.isolated-leader";
        for (other, is_accepted) in [
            (loss, true),
            ("inconsistent-offsets t-0 acks-1.isolated-leader", true),
            ("lost-write t-1 acks-1.failover-race", true),
            ("lost-write t-0 log.start-offset-advanced", false),
            ("lost-write u-0 isr.spoofed-fetch", false),
            ("lost-write t-0", false),
            ("hw-violation t-0", false),
            ("duplicate t-0 < acks-1.isolated-leader", true),
            ("stuck-replica t-0", false),
        ] {
            assert_eq!(accepts(&[], loss, other), is_accepted, "{other}");
            assert_eq!(accepts(&["acks-1"], loss, other), is_accepted, "{other}");
        }
        assert!(!accepts(&["unclean-election"], loss, loss));
    }

    #[test]
    fn expected_failure_of_a_lane_accepts_no_other_safety_anomaly_in_it() {
        let expected = Expectation::Invalid { anomalies: vec!["G1a".into()], causes: Vec::new() };
        for (other, is_accepted) in [("G1a", true), ("unavailable", true), ("lost-write", false)] {
            let all = ["G1a", other].map(|anomaly| Violation {
                check: Some(DefectId::parse("lane.rule")),
                ..violation(&format!("{anomaly} a"))
            });
            assert_eq!(expected.accepts(&all)[1], is_accepted, "{other}");
        }
    }

    #[test]
    fn anomaly_without_a_cause_accepts_only_what_it_has_reached_and_the_rest_of_its_outage() {
        for (expected, other, is_accepted) in [
            ("duplicate t-0", "duplicate t-1", true),
            ("duplicate t-0", "misnumbered-batch t-0 < duplicate", true),
            ("duplicate t-0", "hw-violation t-0", false),
            ("duplicate t-0", "misnumbered-batch t-1", false),
            ("duplicate t-0", "lost-write t-0 unclean-election", false),
            ("stuck-replica t-0", "stuck-hw t-0", true),
            ("stuck-replica t-0", "lost-write t-0", false),
            ("stuck-replica t-0", "node-crash n1", false),
            ("node-crash n1", "unavailable t-0 < node-crash", true),
            ("node-crash n1", "unavailable t-0", false),
            ("node-crash n1", "lost-write t-0", false),
        ] {
            assert_eq!(accepts(&[], expected, other), is_accepted, "{expected}, {other}");
        }
    }
}
