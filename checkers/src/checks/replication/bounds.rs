//! Checks that log start offset <= high watermark <= log end offset in each probe (`replica-bounds`).
//!
//! Kafka serves reads while it cuts a log, and updates the high watermark last:
//! `UnifiedLog.truncateTo` and `truncateFullyAndStartAt` first rebuild the producer state. A probe
//! that is not atomic can therefore combine the new ends of a log with its old high watermark. Such
//! a probe is waived (`truncate-log`) if both of these hold:
//!
//! - The log can have been cut on that side since the replica's last probe within bounds.
//! - The high watermark is that of the first probe out of bounds since then, which is at most
//!   [`MAX_CUT_NS`] old.
//!
//! Whether the cut itself was allowed is decided by `regressions.rs` and `durability/log_start.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{History, NameId, Probe, ReplicaState};

use crate::checks::findings::Findings;
use crate::model::permissions::{Act, Permission, Scope, Size};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

/// The time that a replica may take to cut its log, even on a busy host.
const MAX_CUT_NS: u64 = 10_000_000_000;

/// The earlier probes of one replica, in history order.
#[derive(Default)]
struct Earlier<'a> {
    within: Vec<&'a Probe>,
    outside: Vec<&'a Probe>,
}

pub(super) fn check(history: &History, probes: &[&Probe], findings: &mut Findings) {
    let mut by_node: BTreeMap<NameId, Earlier<'_>> = BTreeMap::new();
    for probe in probes {
        let earlier = by_node.entry(probe.node).or_default();
        let ReplicaState { log_start: start, high_watermark, log_end: end, .. } = probe.state;
        if (start..=end).contains(&high_watermark) {
            earlier.within.push(probe);
            continue;
        }
        earlier.outside.push(probe);
        let (key, node) = (history.probed.get(probe.key), history.probed.get(probe.node));
        if let Some(first) = earlier.start_of_cut(probe) {
            let scope = Scope::Replica { partition: key.to_owned(), node: node.to_owned() };
            let draft = Permission::draft(
                Act::TruncateLog,
                "a truncation in progress",
                scope,
                Size::Unbounded,
            );
            let until_ns = first.answered_ns.saturating_add(MAX_CUT_NS);
            let permission = Arc::new(draft.since(first.index, first.asked_ns).until(until_ns));
            findings.waive(&permission, AnomalyKind::ReplicaBounds);
            continue;
        }
        findings.add(AnomalyKind::ReplicaBounds, Validity::False, || {
            let text = format!(
                "{key}: {node} has high watermark {high_watermark} outside its log (start offset \
                 {start}, end offset {end})."
            );
            Example { ops: vec![probe.index], ..Example::new(key, text) }
        });
    }
}

impl<'a> Earlier<'a> {
    /// If `probe`, the last of `self.outside`, can have overlapped a cut of the log, returns the first
    /// probe of that cut.
    fn start_of_cut(&self, probe: &'a Probe) -> Option<&'a Probe> {
        let finished = self.within.partition_point(|it| it.answered_ns <= probe.asked_ns);
        let last = self.within[..finished].last();
        let older =
            self.outside.partition_point(|it| last.is_some_and(|last| it.index < last.index));
        let first = self.outside.get(older).copied().unwrap_or(probe);
        let may_be_cutting = !probe.is_atomic()
            && may_be_cut(last.map(|it| &it.state), probe)
            && first.state.high_watermark == probe.state.high_watermark
            && probe.asked_ns.saturating_sub(first.answered_ns) <= MAX_CUT_NS;
        may_be_cutting.then_some(first)
    }
}

/// Returns true if a cut since `before` can have left the high watermark of `probe` outside the log.
fn may_be_cut(before: Option<&ReplicaState>, probe: &Probe) -> bool {
    let now = &probe.state;
    let has_new_start = before.is_none_or(|it| it.log_start != now.log_start);
    if now.high_watermark < now.log_start {
        return has_new_start && now.log_start <= now.log_end;
    }
    // In a new leader epoch, the log can have grown and been truncated unobserved.
    let may_be_truncated =
        before.is_some_and(|it| it.log_end > now.log_end || it.leader_epoch != now.leader_epoch);
    !probe.leads && (has_new_start || may_be_truncated)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_during_a_truncation_is_a_waiver_with_evidence_and_an_end() {
        let case = include_bytes!(
            "../../../tests/cases/replica-bounds/near-miss-log-is-being-truncated.jsonl"
        );
        let history = History::read(&case[..]).unwrap();
        let permissions = crate::judge(&history, &crate::Options::default()).permissions;
        let [used] = &permissions[..] else { panic!("{permissions:?}") };
        assert_eq!(used.permits, "truncate-log");
        assert_eq!(used.waived, [("replica-bounds".to_owned(), 1)].into());
        assert!(used.evidence.is_some() && used.until_ns.is_some(), "{used:?}");
    }
}
