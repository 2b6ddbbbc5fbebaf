//! Attributes reused offsets to a replica that truncated a log from which all records were deleted.

use history::Effect;

use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::faults::DISK_DAMAGE;
use crate::finding::{Basis, Conclusion};

/// Matches if a replica started and ended its log above the lost offsets, crashed with its disk
/// intact, and was then the first to lead with a log that starts among them.
pub(crate) fn truncated_when_empty(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, loss, probes, .. } = loss_case;
    let (_, last) = loss.offsets?;
    let mut later = probes.iter().filter(|it| it.asked_ns > loss.last_acked_ns);
    let deleted = later.find(|it| it.state.log_start > last)?;
    let leader = later.find(|it| {
        it.leads && it.state.log_start <= last && it.state.leader_epoch > deleted.state.leader_epoch
    })?;
    let node = history.probed.get(leader.node);
    let crash = loss_case.faults_on(Some(node), &[Effect::Crash]).last()?.injected().index;
    let before = probes.iter().rfind(|it| it.node == leader.node && it.index < crash)?;
    let end = before.state.log_end;
    let is_intact = loss_case.faults_on(Some(node), DISK_DAMAGE).next().is_none();
    (is_intact && last < end && before.state.log_start == end).then(|| {
        let text = format!(
            "All records below offset {end} had been deleted from {node}. After its crash, it \
             appears to have truncated that empty log to an old high watermark. It then led, and \
             {} could be assigned again.",
            loss_case.records()
        );
        let conclusion = Conclusion::new(Cause::EmptiedLogTruncated, Basis::Inferred, text);
        conclusion.citing([before.index, crash, leader.index])
    })
}
