//! Determines what happened to one record that no finding covers.

use crate::LostRecord;
use history::History;

use super::broker_files::broker_logs::BrokerLogs;
use super::case::Case;
use super::divergence::untruncated_follower;
use super::finding::Diagnosis;
use super::losses::group;
use super::probes::{contains, probes_of};
use crate::diagnosis::transaction_log::logged_at;

/// Returns a summary and its supporting events, or `None` if no replica state covers the record.
pub fn record_fate(
    history: &History,
    partition: &str,
    offset: i64,
    value: Option<i64>,
) -> Option<Diagnosis> {
    let fate = |summary, events| Some(Diagnosis { summary, events, ..Diagnosis::default() });
    let probes = probes_of(history, partition);
    if let Some(diverged) = untruncated_follower(history, &probes, offset) {
        return fate(diverged.text, diverged.events);
    }
    let record = history.names.find(partition).zip(value).and_then(|(partition, value)| {
        let sent =
            history.logs.get(partition as usize)?.sends.iter().find(|it| it.value == value)?;
        Some(LostRecord { partition, offset: Some(offset), value, send: sent.op, was_read: false })
    });
    let losses = group(history, "", record.into_iter().collect());
    if let Some(loss) = losses.first().filter(|loss| loss.reused_by.is_some()) {
        let logs = BrokerLogs::new(history);
        let case = Case::new(history, &logs, &[], loss, probes);
        return fate(case.outcome(), [&loss.events[..], &case.failover.events].concat());
    }
    if let Some(logged) = logged_at(history, partition, offset) {
        return fate(format!("Offset {offset} holds {}.", logged.describe()), vec![logged.index]);
    }
    let disks = history.disks.iter().filter(|disk| {
        disk.value.key == partition && (disk.value.log_start..disk.value.log_end).contains(&offset)
    });
    let (nodes, events): (Vec<_>, Vec<_>) =
        disks.map(|it| (it.value.node.as_str(), it.index)).unzip();
    if !nodes.is_empty() {
        return fate(
            format!("Offset {offset} is still on the disk of {}.", nodes.join(", ")),
            events,
        );
    }
    let last = probes.iter().rfind(|probe| probe.leads).filter(|probe| contains(probe, offset))?;
    let leader = history.probed.get(last.node);
    fate(format!("{leader}, the last leader, still had offset {offset}."), vec![last.index])
}
