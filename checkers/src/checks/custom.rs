//! User-defined checkers, which [`crate::judge`] runs after the built-in ones.

use history::History;

use crate::checks::findings::Findings;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::check_report::CheckStatus;
use crate::verdict::class::Class;
use crate::verdict::{Example, Verdict};

/// The start of the IDs of custom checkers.
pub(crate) const PREFIX: &str = "custom.";

/// A user-defined checker. If it panics or reports no result, the verdict is unknown at best.
///
/// Events that a custom workload records for it are in [`History::custom`].
pub trait CustomChecker {
    /// Returns the checker's name. The verdict lists its result as `custom.NAME`.
    fn name(&self) -> &str;

    /// Checks `history` and reports at least one result.
    fn check(&self, history: &History, findings: &mut CustomFindings<'_>);
}

/// Collects the results of a [`CustomChecker`]. The worst result counts.
#[derive(Debug)]
pub struct CustomFindings<'a> {
    id: &'a str,
    findings: &'a mut Findings,
}

impl CustomFindings<'_> {
    /// Reports evidence that the property holds.
    pub fn passed(&mut self, class: Class) {
        self.findings.passed(self.id, class);
    }

    /// Reports one occurrence of `anomaly`, which makes the verdict invalid unless it is allowed.
    pub fn failed(&mut self, class: Class, anomaly: &'static str, example: Example) {
        self.findings.failed(self.id, class, AnomalyKind::Custom(anomaly), || example);
    }

    /// Reports missing evidence, which makes the verdict unknown at best.
    pub fn inconclusive(&mut self, class: Class, reason: impl Into<String>) {
        self.findings.inconclusive(self.id, class, reason.into());
    }

    /// Reports that the checker does not apply to this history.
    pub(crate) fn skipped(&mut self, class: Class, reason: impl Into<String>) {
        self.findings.skipped(self.id, class, reason.into());
    }
}

/// Repeats the result that a custom checker has in a stored verdict, where its code is not at hand.
pub struct StoredChecker<'a> {
    id: &'a str,
    verdict: &'a Verdict,
}

impl<'a> StoredChecker<'a> {
    /// Returns one for each custom checker of `verdict`.
    pub fn all(verdict: &'a Verdict) -> Vec<Self> {
        let ids = verdict.checkers.keys().filter(|id| id.starts_with(PREFIX));
        ids.map(|id| Self { id, verdict }).collect()
    }
}

impl CustomChecker for StoredChecker<'_> {
    fn name(&self) -> &str {
        &self.id[PREFIX.len()..]
    }

    fn check(&self, _: &History, findings: &mut CustomFindings<'_>) {
        let Verdict { checkers, checks, anomalies, .. } = self.verdict;
        for (name, anomaly) in
            anomalies.iter().filter(|it| checkers[self.id].anomalies.contains(it.0))
        {
            // The names of anomalies are static, and a verdict has few.
            let name = name.clone().leak();
            for example in anomaly.examples.iter().cycle().zip(0..anomaly.count).map(|it| it.0) {
                findings.failed(anomaly.class, name, example.clone());
            }
        }
        let Some(check) = checks.get(self.id) else { return };
        let reason = check.reason.clone().unwrap_or_default().to_string();
        match check.status {
            CheckStatus::Passed => findings.passed(check.class),
            CheckStatus::Skipped => findings.skipped(check.class, reason),
            CheckStatus::Inconclusive => findings.inconclusive(check.class, reason),
            CheckStatus::Failed => {}
        }
    }
}

/// Runs `checker` and records its results under the check id `id`.
pub(crate) fn run(
    checker: &dyn CustomChecker,
    id: &str,
    history: &History,
    findings: &mut Findings,
) {
    checker.check(history, &mut CustomFindings { id, findings });
    if findings.checks.is_empty() {
        findings.inconclusive(id, Class::Safety, "the checker reported no result".to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Validity::{False, True, Unknown};
    use crate::{Options, judge};

    const HISTORY: &str = r#"
{"index":0,"time":0,"process":0,"type":"invoke","f":"send","value":[["send","t-0",1]]}
{"index":1,"time":1,"process":0,"type":"ok","f":"send","value":[["send","t-0",[0,1]]]}
{"index":2,"time":2,"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"index":3,"time":3,"process":1,"type":"ok","f":"poll","value":[["poll",{"t-0":[[0,1]]}]]}
{"index":4,"time":9,"process":"observer","type":"info","f":"custom.balance","value":-1}
"#;

    struct Balance(fn(&History, &mut CustomFindings<'_>));

    impl CustomChecker for Balance {
        fn name(&self) -> &'static str {
            "balance"
        }

        fn check(&self, history: &History, findings: &mut CustomFindings<'_>) {
            self.0(history, findings);
        }
    }

    #[test]
    fn custom_checker_must_pass_or_skip_for_valid_verdict() {
        let history = History::read(HISTORY.as_bytes()).unwrap();
        for (checker, expected) in [
            (Balance(|_, findings| findings.passed(Class::Safety)), True),
            (Balance(|_, findings| findings.skipped(Class::Safety, "no account")), True),
            (Balance(|_, findings| findings.inconclusive(Class::Safety, "timeout")), Unknown),
            (Balance(|_, _| {}), Unknown),
            (Balance(|_, _| panic!("on purpose")), Unknown),
        ] {
            let verdict = judge(&history, &Options { custom: &[&checker], ..Options::default() });
            let stored = &StoredChecker::all(&verdict)[0];
            let again = judge(&history, &Options { custom: &[stored], ..Options::default() });
            assert_eq!([verdict.valid, again.valid], [expected; 2]);
            assert_eq!(again.anomalies, verdict.anomalies);
        }
    }

    #[test]
    fn custom_anomaly_is_invalid_unless_allowed() {
        let history = History::read(HISTORY.as_bytes()).unwrap();
        let failing = Balance(|history, findings| {
            let ops = history.custom.iter().map(|event| event.index).collect();
            findings.failed(Class::Safety, "overdrawn", Example { ops, ..Example::default() });
        });
        let passing = Balance(|_, findings| findings.passed(Class::Safety));
        let verdict =
            judge(&history, &Options { custom: &[&failing, &passing], ..Options::default() });
        assert_eq!((verdict.valid, verdict.checkers["custom.balance"].valid), (False, False));
        assert_eq!(verdict.anomalies["overdrawn"].examples[0].time_ns, Some(9));
        let options =
            Options { custom: &[&failing], allow: &["overdrawn".into()], ..Options::default() };
        assert_eq!(judge(&history, &options).valid, True);
    }
}
