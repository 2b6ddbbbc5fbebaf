//! Determines what happened to one record that no finding covers.

use crate::LostRecord;
use history::{History, Probe};

use super::broker_files::broker_logs::BrokerLogs;
use super::case::Case;
use super::divergence::untruncated_follower;
use super::finding::Diagnosis;
use super::losses::group;
use super::probes::{contains, epoch_at, probes_of};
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
    last_record(history, &probes, partition, offset).and_then(|(text, events)| fate(text, events))
}

/// Describes the record that was last seen at `offset` by its leader epoch, because another record can
/// have taken that offset.
fn last_record(
    history: &History,
    probes: &[&Probe],
    partition: &str,
    offset: i64,
) -> Option<(String, Vec<u64>)> {
    let disks = history.disks.iter().filter(|disk| {
        disk.value.key == partition && (disk.value.log_start..disk.value.log_end).contains(&offset)
    });
    let on_disks = disks.map(|it| {
        let epoch = it.value.epochs.iter().rfind(|(_, start)| *start <= offset).map(|it| it.0);
        (format!("the disk of {}", it.value.node), epoch, it.index)
    });
    let mut places: Vec<_> = on_disks.collect();
    if places.is_empty() {
        let last = probes.iter().rfind(|it| it.leads).filter(|it| contains(it, offset))?;
        let leader = format!("{}, the last leader", history.probed.get(last.node));
        places.push((leader, epoch_at(last, offset), last.index));
    }
    let mut events: Vec<_> = places.iter().map(|it| it.2).collect();
    let groups = places.chunk_by(|a, b| a.1 == b.1).map(|group| {
        let epoch = group[0].1.map(|it| format!(" of leader epoch {it}")).unwrap_or_default();
        let places: Vec<_> = group.iter().map(|it| &*it.0).collect();
        format!("a record{epoch} on {}", places.join(", "))
    });
    let mut text = format!("Offset {offset} has {}.", groups.collect::<Vec<_>>().join(", and "));
    let mut held = probes.iter().filter_map(|it| Some((it, epoch_at(it, offset)?)));
    if let Some((probe, epoch)) =
        held.rfind(|(_, epoch)| places.iter().all(|it| it.1.is_some_and(|own| own != *epoch)))
    {
        let node = history.probed.get(probe.node);
        text = format!("{text} That has replaced one of leader epoch {epoch}, which {node} had.");
        events.push(probe.index);
    }
    Some((text, events))
}
