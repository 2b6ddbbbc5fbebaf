//! Attributes a loss to a log start offset that passed the records.

use history::RetentionValue;
use history::broker::BrokerChange;
use history::{original_topic, topic_of};

use super::early_deletions::logged_deletion;
use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::faults::{Fault, STOPPING};
use crate::evidence::probes::recreated_name;
use crate::finding::facts::Statement;
use crate::finding::{Basis, Conclusion};
use crate::recognizers::anomalies::storage::logged_causes::undated_segment;

pub(super) fn log_start_advanced(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, loss, .. } = loss_case;
    let (_, last) =
        loss.offsets.filter(|_| loss_case.failover.epoch.is_none() && loss.reused_by.is_none())?;
    let sampled = loss_case.probes.iter().map(|probe| (probe.index, probe.state.log_start));
    let bounds = history.log_bounds.iter().filter(|it| it.value.partition == loss.partition);
    let logged =
        loss_case.logs.of(loss.partition).iter().filter_map(|event| match event.value.change {
            BrokerChange::LogStart { offset, .. } => Some((event.index, offset)),
            _ => None,
        });
    let mut starts = sampled.chain(bounds.map(|it| (it.index, it.value.log_start))).chain(logged);
    let (index, start) = starts.find(|(_, start)| *start > last)?;
    if let Some(conclusion) = undated_segment(loss_case, last) {
        return Some(conclusion.citing([index]));
    }
    if let Some(conclusion) = logged_deletion(loss_case.logs, loss.partition, last) {
        return Some(conclusion.citing([index]));
    }
    let restart = restart_with_inherited_retention(loss_case, index);
    let cause = restart.map_or(Cause::LogStartOffsetAdvanced, |_| Cause::TopicInheritedConfigs);
    let advanced = Statement::LogStart { start, records: loss_case.records() }.citing([index]);
    let conclusion = Conclusion::new(cause, Basis::Inferred, "").stating(advanced);
    let Some(restart) = restart else { return Some(conclusion) };
    let text = "A deleted topic with the same name had a retention override, which the brokers \
                appear to have applied to the new topic after they restarted.";
    Some(conclusion.adding(text).citing([restart.injected().index]))
}

/// Returns a restart before event `index` that could apply the retention of a deleted topic with
/// the same name, if that retention was short enough to remove the records by then.
fn restart_with_inherited_retention<'a>(loss_case: &Case<'a>, index: u64) -> Option<&'a Fault> {
    let Case { history, loss, faults, probes, .. } = loss_case;
    let name = recreated_name(history, loss.partition)?;
    let (own, original) = (topic_of(loss.partition), topic_of(&name));
    let seen = probes.iter().find(|probe| probe.index >= index);
    let age_ms =
        seen.map_or(u64::MAX, |it| it.answered_ns.saturating_sub(loss.first_sent_ns)) / 1_000_000;
    let mut changes = history.retention.iter().zip(&history.retention_requests);
    let (_, changed) = changes.find(|(RetentionValue { topic, retention }, at)| {
        topic != own
            && (topic == original || original_topic(topic) == Some(original))
            && at.time_ns < loss.first_sent_ns
            && (retention.bytes.is_some() || retention.ms.is_some_and(|ms| ms <= age_ms))
    })?;
    let mut restarts = faults.iter().copied().filter(|fault| fault.has_any(STOPPING));
    restarts.rfind(|fault| *changed < fault.end() && fault.injected().index < index)
}
