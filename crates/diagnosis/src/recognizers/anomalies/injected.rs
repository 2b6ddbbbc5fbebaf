//! Recognizes the anomalies that a run's own faults and configs produce in a correct cluster.

use checkers::model::producer_expiry::ExpiredRetries;
use history::Effect;

use super::patterns::Symptom;
use crate::causes::Cause;
use crate::finding::{Basis, Conclusion};

impl Symptom<'_> {
    /// Matches only the replica that a fault corrupted.
    pub(crate) fn corrupted_replica(&self) -> Option<Conclusion> {
        let node = &self.disk()?.value.node;
        let fault = self.faults.iter().rfind(|fault| {
            fault.has_any(&[Effect::ReplicaCorruption])
                && fault.affects(Some(node))
                && fault.targets.key == self.example.key
        })?;
        let text = format!("The `{}` fault damaged this replica.", fault.name);
        let conclusion = Conclusion::new(Cause::DiskReplacedOrCorrupted, Basis::Observed, text);
        Some(conclusion.citing([fault.injected().index]))
    }

    /// Matches only a copy whose producer may have expired, or a disk on which every misnumbered
    /// batch is such a copy.
    pub(crate) fn expired_producer(&self) -> Option<Conclusion> {
        let partition = self.history.names.find(self.example.key.as_ref()?)?;
        let copies = match self.disk() {
            Some(disk) => &disk.value.misnumbered[..],
            None => self.example.offsets.get(1..)?,
        };
        let retries = ExpiredRetries::new(self.history, partition)?;
        let text = format!(
            "Expected with {}: the leader had forgotten the producer when the retry arrived.",
            retries.config
        );
        retries
            .explain(copies)
            .then(|| Conclusion::new(Cause::ProducerIdExpired, Basis::Inferred, text))
    }
}
