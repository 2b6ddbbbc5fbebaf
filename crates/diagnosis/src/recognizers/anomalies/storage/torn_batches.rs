//! Recognizes a batch that a power loss tore, and that the recovery of its log did not discard.

use history::Effect;

use crate::causes::Cause;
use crate::finding::{Basis, Conclusion};
use crate::recognizers::anomalies::patterns::Symptom;

impl Symptom<'_> {
    /// Matches only damage at the very offset of a tear. A consumer's error names no replica.
    pub(crate) fn kept_torn_batch(&self) -> Option<Conclusion> {
        let (disk, log) = (self.disk().map(|it| &it.value), self.example.key.as_deref()?);
        let damaged = disk.map_or(&self.example.offsets, |it| &it.damaged);
        let faults = self.faults.iter().rev().filter(|it| {
            it.has_any(&[Effect::UnsyncedDataLoss]) && self.follows(it.injected().index)
        });
        let mut tears = faults.flat_map(|fault| {
            fault.nodes().iter().filter_map(move |it| Some((fault, it, fault.lost_from(it, log)?)))
        });
        let (fault, node, offset) = tears.find(|(_, node, offset)| {
            disk.is_none_or(|it| it.node == **node) && damaged.contains(offset)
        })?;
        let text = format!(
            "{node} did not discard the batch at offset {offset} of {log}, which `{}` had torn, when \
             it recovered that log.",
            fault.name
        );
        let basis = if disk.is_some() { Basis::Observed } else { Basis::Inferred };
        let conclusion = Conclusion::new(Cause::RecoveryKeptTornBatch, basis, text);
        Some(conclusion.blaming(node).citing([fault.injected().index]))
    }
}
