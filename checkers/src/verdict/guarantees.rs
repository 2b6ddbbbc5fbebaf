//! The results for the two guarantees that every run tests, each with its amount of evidence.
//!
//! They state what the history shows, so `--allow` does not change them.

use history::LEADER_PROBES;
use serde::{Deserialize, Serialize};

use super::anomaly::AnomalyKind as Kind;
use super::class::Class;
use super::ledger::is_zero;
use super::sentence::Sentence;
use super::{Validity, Verdict};
use crate::verdict::names::{RAW_FETCH, VISIBILITY};

/// Whether every acknowledged record survived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Durability {
    /// Unknown if a record is unverified, or if none was acknowledged and had to survive.
    pub valid: Validity,
    /// The records whose write was acknowledged.
    pub acknowledged: u64,
    /// Those that were read back or removed on purpose.
    pub verified: u64,
    /// Those that the history proves to be missing.
    pub lost: u64,
    /// Those whose loss was permitted. They are not verified.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub excused: u64,
}

/// Whether only committed records were exposed, and stayed committed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visibility {
    /// Unknown if visibility could not be observed. That alone does not change the verdict.
    pub valid: Validity,
    /// The anomalies that violate the guarantee.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<String>,
    /// Why the result is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Sentence>,
    pub evidence: VisibilityEvidence,
}

/// Counts of the claims that an offset is committed, and of the samples that tested them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VisibilityEvidence {
    /// The polls that were compared with a later high watermark, once for each partition.
    pub polls: u64,
    /// The same for acknowledgements with acks=all.
    pub acknowledgements: u64,
    /// The same for the high watermarks in brokers' responses.
    pub high_watermarks: u64,
    /// The claims whose contradiction was permitted. They do not count as compared.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub excused: u64,
    /// The claims that the next high watermark neither confirmed nor contradicted.
    pub uncompared: u64,
    /// The claims of lanes whose partitions were not probed. Only their own later reads bound them.
    pub unprobed: u64,
    /// The leaders' high watermarks that were sampled periodically.
    pub leader_samples: u64,
    /// The replicas' log end offsets that were sampled while they had no permission to lose records.
    pub log_ends: u64,
}

impl VisibilityEvidence {
    /// Returns the number of claims that were compared with a later high watermark.
    pub(crate) const fn compared(&self) -> u64 {
        self.polls + self.acknowledgements + self.high_watermarks
    }

    pub(crate) const fn append(&mut self, other: Self) {
        self.polls += other.polls;
        self.acknowledgements += other.acknowledgements;
        self.high_watermarks += other.high_watermarks;
        self.excused += other.excused;
        self.uncompared += other.uncompared;
        self.unprobed += other.unprobed;
        self.leader_samples += other.leader_samples;
        self.log_ends += other.log_ends;
    }
}

impl Verdict {
    /// Derives both results from the ledger and the anomalies, after adding `evidence`.
    pub(crate) fn update_guarantees(&mut self, mut evidence: VisibilityEvidence) {
        evidence.append(self.visibility.take().unwrap_or_default().evidence);
        self.visibility = Some(self.visibility_from(evidence));
        self.durability = self.ledger.as_ref().map(|ledger| {
            let lost = ledger.lost
                + ledger
                    .application
                    .as_ref()
                    .map_or(0, |it| it.lost_by_cluster.saturating_sub(it.lost_inputs));
            let valid = match (lost, ledger.unverified, ledger.acknowledged - ledger.excused) {
                (1.., ..) => Validity::False,
                (_, 1.., _) | (.., 0) => Validity::Unknown,
                _ => Validity::True,
            };
            let (acknowledged, verified) = (ledger.acknowledged, ledger.read_back + ledger.removed);
            Durability { valid, acknowledged, verified, lost, excused: ledger.excused }
        });
    }

    fn visibility_from(&self, evidence: VisibilityEvidence) -> Visibility {
        let checker = self.checkers.get(VISIBILITY).cloned().unwrap_or_default();
        let is_violated = |name: &&str| {
            let is_accepted =
                self.allowed.contains(*name) || self.allowed.contains(Class::Safety.name());
            self.anomalies
                .get(*name)
                .is_some_and(|found| is_accepted || found.valid == Validity::False)
        };
        let others = [
            Kind::G1a,
            Kind::HwRegression,
            Kind::HwViolation,
            Kind::ReadBeyondLso,
            Kind::ReadUncommittedHw,
            Kind::TruncationBelowHw,
        ];
        let mut anomalies = checker.anomalies;
        anomalies.extend(others.map(Kind::name).into_iter().filter(is_violated).map(str::to_owned));
        anomalies.sort();
        anomalies.dedup();
        let missing = if evidence.leader_samples == 0 {
            let mut checks = [LEADER_PROBES, RAW_FETCH].into_iter();
            let obstacle = checks.find_map(|id| self.checks.get(id)?.reason.as_ref());
            let cause = obstacle.map_or_else(|| "--probe-interval".to_owned(), Sentence::to_string);
            Some(format!("the history has no probes of leaders ({cause})"))
        } else {
            (evidence.compared() == 0)
                .then(|| "no high watermark was sampled after a commit".to_owned())
        };
        let reason = checker.reasons.into_iter().next().or(missing.map(Sentence::new));
        let (valid, reason) = match reason {
            _ if !anomalies.is_empty() => (Validity::False, None),
            None => (Validity::True, None),
            reason => (Validity::Unknown, reason),
        };
        Visibility { valid, anomalies, reason, evidence }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fixture::Fixture;

    #[test]
    fn stored_evidence_is_read_whole() {
        let stored = json!({
            "polls": 2558,
            "acknowledgements": 8461,
            "high_watermarks": 14474,
            "uncompared": 431,
            "unprobed": 0,
            "leader_samples": 7902,
            "log_ends": 14639
        });
        let read: super::VisibilityEvidence = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(json!(read), stored);
    }

    #[test]
    fn read_of_an_aborted_record_violates_visibility() {
        let mut fixture = Fixture::default();
        fixture.init(1).begin().end(false).complete("fail", &[(0, 7)]).read(&[7]);
        let visibility =
            crate::judge(&fixture.history(), &crate::Options::default()).visibility.unwrap();
        assert_eq!(visibility.valid, crate::Validity::False);
        assert_eq!(visibility.anomalies, ["G1a"]);
    }

    #[test]
    fn missing_probes_are_blamed_on_the_option_only_if_the_broker_supports_them() {
        for (unobserved, cause) in
            [(json!({ "leader-probes": "no Fetch 9" }), "(no Fetch 9)"), (json!({}), "interval)")]
        {
            let system = json!({ "name": "a", "version": "1", "capabilities": [], "unobserved": unobserved });
            let history = Fixture::default().observe("system", system).send(0, 1).history();
            let reason = crate::judge(&history, &crate::Options::default())
                .visibility
                .unwrap()
                .reason
                .unwrap()
                .to_string();
            assert!(reason.ends_with(cause), "{reason}");
        }
    }
}
