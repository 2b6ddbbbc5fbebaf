//! Accumulates the results of checkers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::model::permissions::{Permission, Waivers};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::check_report::{CheckReport, CheckStatus};
use crate::verdict::class::Class;
use crate::verdict::exhaustive::{self, example_limit};
use crate::verdict::gaps::GapOrigin;
use crate::verdict::guarantees::VisibilityEvidence;
use crate::verdict::lane_report::LaneReport;
use crate::verdict::ledger::Ledger;
use crate::verdict::sentence::Sentence;
use crate::verdict::{Anomaly, Example, Validity};

/// The anomalies, check results and ledger counts collected by one checker.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    found: BTreeMap<(&'static str, Class), Found>,
    /// Reasons why a class could not be decided, one sentence each.
    unknown: Vec<(Class, Sentence)>,
    /// The first inconclusive evaluation by check id and class. `checks` holds only the worst
    /// status, and allowing a check's failure must not waive its missing evidence.
    inconclusive: BTreeMap<(String, Class), Sentence>,
    /// The origins of `unknown` and `inconclusive`.
    origins: BTreeSet<(Class, GapOrigin)>,
    pub(crate) checks: BTreeMap<String, CheckReport>,
    pub(crate) ledger: Ledger,
    pub(crate) visibility: VisibilityEvidence,
    pub(crate) waivers: Waivers,
    pub(crate) lanes: Vec<LaneReport>,
    /// True if a node or the driver ran out of a resource without an injected fault.
    pub(crate) is_host_exhausted: bool,
}

#[derive(Debug, Default)]
struct Found {
    count: u64,
    valid: Validity,
    /// At most [`example_limit`] of each validity.
    examples: Vec<(Validity, Example)>,
}

impl Found {
    /// Evicts a surplus example of another partition if `example` is the first for its own, so that
    /// reports show as many affected partitions as possible. Returns true if one was evicted.
    fn evict_for(&mut self, valid: Validity, example: &Example) -> bool {
        let same = || self.examples.iter().filter(|(of, _)| *of == valid);
        if same().any(|(_, known)| known.key == example.key) {
            return false;
        }
        let of_key = |key: &Option<String>| same().filter(|(_, known)| known.key == *key).count();
        let spare =
            self.examples.iter().rposition(|(of, known)| *of == valid && of_key(&known.key) > 1);
        spare.map(|position| self.examples.remove(position)).is_some()
    }

    fn has_room(&self, valid: Validity) -> bool {
        let same = self.examples.iter().filter(|(of, _)| *of == valid);
        self.examples.len() < example_limit() || same.count() < example_limit()
    }
}

impl Findings {
    /// Counts one occurrence of `anomaly`. Pass [`Validity::True`] if Kafka permits it. `example`
    /// is called only until the example limit is reached.
    pub(crate) fn add(
        &mut self,
        anomaly: AnomalyKind,
        valid: Validity,
        example: impl FnOnce() -> Example,
    ) {
        self.add_as(anomaly.class(), anomaly, valid, example);
    }

    /// Like [`Findings::add`], for an occurrence whose class differs from the anomaly's usual one:
    /// a finding that depends on a timeout is never a safety finding.
    pub(crate) fn add_as(
        &mut self,
        class: Class,
        anomaly: AnomalyKind,
        valid: Validity,
        example: impl FnOnce() -> Example,
    ) {
        let found = self.found.entry((anomaly.name(), class)).or_default();
        found.count += 1;
        found.valid = found.valid.merge(valid);
        if found.has_room(valid) {
            found.examples.push((valid, example()));
        }
    }

    /// Counts further occurrences that the last example of `anomaly` covers.
    pub(crate) fn count_more(&mut self, anomaly: AnomalyKind, count: u64) {
        self.found.entry((anomaly.name(), anomaly.class())).or_default().count += count;
    }

    /// Records that `permission` excuses what would otherwise be one occurrence of `anomaly`. If the
    /// history lacks the evidence for that permission, the occurrence is undecided instead.
    pub(crate) fn waive(&mut self, permission: &Arc<Permission>, anomaly: AnomalyKind) {
        let Some(doubt) = permission.doubt else {
            return self.waivers.add(permission, anomaly.name(), 1);
        };
        let summary = format!("a possible {} is undecided", anomaly.name());
        let reason = Sentence::summarized(&summary, "it can follow from ")
            .then(permission.sentence())
            .then(format!(" on {}, but {doubt}", permission.scope));
        self.inconclusive_due_to(GapOrigin::Test, "coverage.permissions", anomaly.class(), reason);
    }

    /// Counts one occurrence of `anomaly`, which is allowed if there is a `permission`.
    pub(crate) fn add_unless(
        &mut self,
        permission: Option<&Arc<Permission>>,
        anomaly: AnomalyKind,
        example: impl FnOnce() -> Example,
    ) {
        let Some(permission) = permission else {
            return self.add(anomaly, Validity::False, example);
        };
        self.waive(permission, anomaly);
        if permission.doubt.is_some() {
            return self.add(anomaly, Validity::Unknown, example);
        }
        self.add(anomaly, Validity::True, || {
            let example = example();
            let text = example.text.trim_end_matches('.');
            Example { text: format!("{text}; allowed because of {permission}."), ..example }
        });
    }

    /// Records why `class` could not be decided.
    pub(crate) fn unknown(&mut self, class: Class, reason: impl Into<Sentence>) {
        self.unknown_due_to(GapOrigin::Unexplained, class, reason);
    }

    /// Like [`Findings::unknown`], if the history shows what caused the gap.
    pub(crate) fn unknown_due_to(
        &mut self,
        origin: GapOrigin,
        class: Class,
        reason: impl Into<Sentence>,
    ) {
        self.origins.insert((class, origin));
        self.unknown.push((class, reason.into()));
    }

    /// Records that check `id` observed the expected behaviour.
    pub(crate) fn passed(&mut self, id: &str, class: Class) {
        self.check(id, CheckReport { status: CheckStatus::Passed, class, reason: None });
    }

    /// Records that check `id` does not apply to this run.
    pub(crate) fn skipped(&mut self, id: &str, class: Class, reason: impl Into<Sentence>) {
        self.check_due_to(id, CheckStatus::Skipped, class, reason.into());
    }

    /// Records that check `id` could not be completed, which makes `class` unknown.
    pub(crate) fn inconclusive(&mut self, id: &str, class: Class, reason: impl Into<Sentence>) {
        self.inconclusive_due_to(GapOrigin::Unexplained, id, class, reason);
    }

    /// Like [`Findings::inconclusive`], if the history shows what caused the gap.
    pub(crate) fn inconclusive_due_to(
        &mut self,
        origin: GapOrigin,
        id: &str,
        class: Class,
        reason: impl Into<Sentence>,
    ) {
        let reason = reason.into();
        self.origins.insert((class, origin));
        self.inconclusive.entry((id.to_owned(), class)).or_insert_with(|| reason.clone());
        self.check_due_to(id, CheckStatus::Inconclusive, class, reason);
    }

    /// Records that check `id` found one occurrence of `anomaly`.
    pub(crate) fn failed(
        &mut self,
        id: &str,
        class: Class,
        anomaly: AnomalyKind,
        example: impl FnOnce() -> Example,
    ) {
        self.failed_with_another(id, class);
        let example = || Example { check: Some(id.to_owned()), ..example() };
        self.add_as(class, anomaly, Validity::False, example);
    }

    /// Records that check `id` failed, where another check reports the anomaly.
    pub(crate) fn failed_with_another(&mut self, id: &str, class: Class) {
        self.check(id, CheckReport { status: CheckStatus::Failed, class, reason: None });
    }

    fn check_due_to(&mut self, id: &str, status: CheckStatus, class: Class, reason: Sentence) {
        self.check(id, CheckReport { status, class, reason: Some(reason) });
    }

    fn check(&mut self, id: &str, report: CheckReport) {
        if self.checks.get(id).is_none_or(|known| known.status < report.status) {
            self.checks.insert(id.to_owned(), report);
        }
    }

    /// Makes every finding outside the safety class inconclusive, because of a host problem.
    pub(crate) fn excuse(&mut self, problem: &str) {
        self.limit(
            |_, class| if class == Class::Safety { Validity::False } else { Validity::Unknown },
        );
        for (id, check) in &mut self.checks {
            if check.class != Class::Safety && check.status == CheckStatus::Failed {
                check.status = CheckStatus::Inconclusive;
                check.reason = Some(problem.into());
                self.inconclusive.insert((id.clone(), check.class), problem.into());
            }
        }
    }

    /// Stops the anomalies and classes in `names` from affecting the verdict. Missing evidence of
    /// safety still does: an unverified record is never VALID.
    pub(crate) fn allow(&mut self, names: &BTreeSet<String>) {
        self.limit(|anomaly, class| {
            let is_allowed = names.contains(anomaly) || names.contains(class.name());
            if is_allowed { Validity::True } else { Validity::False }
        });
        let is_waived = |class: Class| class != Class::Safety && names.contains(class.name());
        self.origins.retain(|(class, _)| !is_waived(*class));
        self.unknown.retain(|(class, _)| !is_waived(*class));
        self.inconclusive.retain(|(_, class), _| !is_waived(*class));
        for check in self.checks.values_mut() {
            if is_waived(check.class) && check.status == CheckStatus::Inconclusive {
                check.status = CheckStatus::Skipped;
            }
        }
    }

    /// Caps the severity of each finding at `limit(anomaly, class)`.
    pub(crate) fn limit(&mut self, limit: impl Fn(&str, Class) -> Validity) {
        for ((anomaly, class), found) in &mut self.found {
            let limit = limit(anomaly, *class);
            found.valid = found.valid.min(limit);
            for (valid, _) in &mut found.examples {
                *valid = limit.min(*valid);
            }
        }
    }

    /// Merges `other` into `self`, keeping existing examples first.
    pub(crate) fn append(&mut self, other: Self) {
        self.is_host_exhausted |= other.is_host_exhausted;
        for (name, more) in other.found {
            let found = self.found.entry(name).or_default();
            found.count += more.count;
            found.valid = found.valid.merge(more.valid);
            for (valid, example) in more.examples {
                if found.has_room(valid) || found.evict_for(valid, &example) {
                    found.examples.push((valid, example));
                }
            }
        }
        for (check, reason) in other.inconclusive {
            self.inconclusive.entry(check).or_insert(reason);
        }
        self.origins.extend(other.origins);
        self.unknown.extend(other.unknown);
        self.ledger.append(other.ledger);
        self.visibility.append(other.visibility);
        self.waivers.append(other.waivers);
        self.lanes.extend(other.lanes);
        for (id, report) in other.checks {
            self.check(&id, report);
        }
    }

    /// Returns every reason for an unknown result, with the class that it affects.
    pub(crate) fn undecided(&self) -> impl Iterator<Item = (Class, Sentence)> {
        let checks = self.inconclusive.iter().map(|((id, class), reason)| {
            let start = Sentence::new(format!("check {id} is inconclusive: "));
            (*class, start.of_kind(reason.kind).then(reason.clone()))
        });
        self.unknown.iter().cloned().chain(checks)
    }

    /// Returns the class and the stated origin of each unknown result.
    pub(crate) fn gaps(&self) -> impl Iterator<Item = (Class, GapOrigin)> {
        let undecided = self.found.iter().filter(|(_, found)| found.valid == Validity::Unknown);
        let undecided = undecided.map(|((_, class), _)| (*class, GapOrigin::Unexplained));
        self.origins.iter().copied().chain(undecided)
    }

    /// Returns the result for each class.
    pub(crate) fn classes(&self) -> BTreeMap<Class, Validity> {
        let mut classes = BTreeMap::from(Class::ALL.map(|class| (class, Validity::True)));
        let undecided = self.undecided().map(|(class, _)| (class, Validity::Unknown));
        let found = self.found.iter().map(|((_, class), found)| (*class, found.valid));
        for (class, valid) in undecided.chain(found) {
            classes.entry(class).and_modify(|known| *known = known.merge(valid));
        }
        classes
    }

    /// Returns the worst result of any class.
    pub(crate) fn valid(&self) -> Validity {
        self.classes().into_values().max().unwrap_or_default()
    }

    /// Returns the names of the anomalies found, sorted.
    pub(crate) fn names(&self) -> Vec<String> {
        let mut names: Vec<String> =
            self.found.keys().map(|(name, _)| (*name).to_owned()).collect();
        names.dedup();
        names
    }

    /// Merges the findings by anomaly name, with the most severe examples first.
    pub(crate) fn into_anomalies(self) -> BTreeMap<String, Anomaly> {
        let mut by_severity: Vec<_> = self.found.into_iter().collect();
        by_severity.sort_by_key(|((_, class), found)| (Reverse(found.valid), *class));
        let mut anomalies = BTreeMap::new();
        for ((name, class), mut found) in by_severity {
            let first = Anomaly { class, valid: found.valid, ..Anomaly::default() };
            let anomaly = anomalies.entry(name.to_owned()).or_insert(first);
            anomaly.count += found.count;
            found
                .examples
                .retain(|(valid, _)| *valid != Validity::True || !exhaustive::is_enabled());
            found.examples.sort_by_key(|(valid, _)| Reverse(*valid));
            anomaly.examples.extend(found.examples.into_iter().map(|(_, example)| example));
            anomaly.examples.truncate(example_limit());
        }
        anomalies
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::MAX_EXAMPLES;
    use Validity::{False, True, Unknown};

    fn found(of: &[(Validity, usize)]) -> Findings {
        let mut findings = Findings::default();
        for (valid, count) in of {
            for number in 0..*count {
                let text = format!("{valid} {number}");
                findings.add(AnomalyKind::Custom("anomaly"), *valid, || Example::new("k", text));
            }
        }
        findings
    }

    fn texts(findings: Findings) -> Vec<String> {
        let anomaly = findings.into_anomalies().remove("anomaly").unwrap();
        anomaly.examples.into_iter().map(|example| example.text).collect()
    }

    #[test]
    fn violations_are_listed_before_allowed_examples() {
        let shown = texts(found(&[(True, 20), (False, 1)]));
        assert_eq!((shown.len(), &*shown[0], &*shown[1]), (MAX_EXAMPLES, "invalid 0", "valid 0"));
        let mut findings = found(&[(True, 20)]);
        findings.append(found(&[(True, 3), (False, 2)]));
        assert_eq!(findings.found[&("anomaly", Class::Safety)].count, 25);
        assert_eq!(texts(findings)[..3], ["invalid 0", "invalid 1", "valid 0"]);
    }

    #[test]
    fn merge_keeps_an_example_for_each_partition() {
        let of = |key: &str, count: usize| {
            let mut findings = Findings::default();
            for _ in 0..count {
                findings.add(AnomalyKind::Custom("anomaly"), False, || {
                    Example::new(key, String::new())
                });
            }
            findings
        };
        let mut all = Findings::default();
        for (key, count) in [("a", 20), ("b", 3), ("c", 1)] {
            all.append(of(key, count));
        }
        let anomaly = all.into_anomalies().remove("anomaly").unwrap();
        let keys: Vec<&str> =
            anomaly.examples.iter().filter_map(|one| one.key.as_deref()).collect();
        assert_eq!((anomaly.count, keys.len(), keys[0]), (24, MAX_EXAMPLES, "a"));
        assert!(keys.contains(&"b") && keys.contains(&"c"), "{keys:?}");
    }

    #[test]
    fn examples_beyond_limit_are_not_built() {
        let mut findings = found(&[(True, MAX_EXAMPLES - 1)]);
        let mut made = 0;
        for _ in 0..3 {
            findings.add(AnomalyKind::Custom("anomaly"), True, || {
                made += 1;
                Example::default()
            });
        }
        assert_eq!(made, 1);
    }

    #[test]
    fn allowed_failure_does_not_hide_inconclusive_evaluation() {
        let fail: fn(&mut Findings) =
            |to| to.failed("c", Class::Liveness, AnomalyKind::Custom("a"), Example::default);
        let time_out: fn(&mut Findings) = |to| to.inconclusive("c", Class::Liveness, "t");
        for (evaluations, allowed, expected) in [
            ([fail, time_out], "a", Unknown),
            ([time_out, fail], "a", Unknown),
            ([fail, fail], "a", True),
            ([fail, time_out], "liveness", True),
            ([fail, time_out], "b", False),
        ] {
            let (mut findings, mut merged) = (Findings::default(), Findings::default());
            for evaluate in evaluations {
                evaluate(&mut findings);
            }
            merged.append(findings);
            merged.allow(&[allowed.to_owned()].into());
            assert_eq!(merged.valid(), expected, "--allow {allowed}");
        }
    }

    #[test]
    fn allowed_class_does_not_hide_inconclusive_evaluation_of_another_class() {
        let mut findings = Findings::default();
        findings.inconclusive("c", Class::Liveness, "timeout".to_owned());
        findings.inconclusive("c", Class::Conformance, "no response".to_owned());
        findings.allow(&["liveness".to_owned()].into());
        assert_eq!(findings.classes()[&Class::Conformance], Unknown);
    }

    #[test]
    fn missing_evidence_makes_result_unknown_unless_already_invalid() {
        let mut findings = found(&[(True, 1)]);
        assert_eq!(findings.valid(), True);
        let mut other = Findings::default();
        other.unknown(Class::Safety, "no final read".to_owned());
        findings.append(other);
        assert_eq!(findings.valid(), Unknown);
        findings.append(found(&[(False, 1)]));
        assert_eq!(findings.valid(), False);
    }
}
