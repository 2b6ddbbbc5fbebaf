//! Determines what happened to one record that no finding covers.

use checkers::LostRecord;
use history::{History, Probe};

use super::evidence::broker_logs::BrokerLogs;
use super::evidence::case::Case;
use super::evidence::losses::{Reads, group};
use super::evidence::probes::{contains, epoch_at, epoch_in, probes_of};
use super::evidence::timeline::with_partitions;
use super::evidence::transaction_log::logged_at;
use super::finding::facts::{Fact, Statement};
use super::finding::{Conclusion, Diagnosis};
use super::recognizers::anomalies::replicas::divergence::untruncated_follower;

/// Returns a summary and its supporting events, or `None` if no replica state covers the record.
pub fn record_fate(
    history: &History,
    partition: &str,
    offset: i64,
    value: Option<i64>,
) -> Option<Diagnosis> {
    let fate = |Conclusion { text, facts, events, .. }| {
        Some(Diagnosis { summary: text, facts, events, ..Diagnosis::default() })
    };
    let none = || Conclusion::unexplained("");
    let probes = probes_of(history, partition);
    if let Some(diverged) = untruncated_follower(history, &probes, offset) {
        return fate(diverged);
    }
    let record = history.names.find(partition).zip(value).and_then(|(partition, value)| {
        let sent =
            history.logs.get(partition as usize)?.sends.iter().find(|it| it.value == value)?;
        Some(LostRecord { partition, offset: Some(offset), value, send: sent.op, was_read: false })
    });
    let losses = group(history, "", record.into_iter().collect(), &Reads::new(), |_| ());
    if let Some(loss) = losses.first().filter(|loss| loss.reused_by.is_some()) {
        let logs = BrokerLogs::new(history);
        let outcome = with_partitions(history, |partitions| {
            Case::new(history, &logs, &[], loss, partitions.of_clients(partition)).outcome()
        });
        return fate(none().citing(loss.events.clone()).stating(outcome));
    }
    if let Some(logged) = logged_at(history, partition, offset) {
        return fate(
            none()
                .adding(&format!("Offset {offset} holds {}.", logged.describe()))
                .citing([logged.index]),
        );
    }
    fate(
        last_record(history, &probes, partition, offset)?
            .into_iter()
            .fold(none(), Conclusion::stating),
    )
}

/// Describes the record that was last seen at `offset` by its leader epoch, because another record can
/// have taken that offset.
fn last_record(
    history: &History,
    probes: &[&Probe],
    partition: &str,
    offset: i64,
) -> Option<Vec<Fact>> {
    let disks = history.disks.iter().filter(|disk| {
        disk.value.key == partition && (disk.value.log_start..disk.value.log_end).contains(&offset)
    });
    let on_disks = disks.map(|it| (epoch_in(&it.value.epochs, offset), it.node, it.index));
    let mut places: Vec<_> = on_disks.collect();
    let is_on_disk = !places.is_empty();
    if !is_on_disk {
        let last = probes.iter().rfind(|it| it.leads).filter(|it| contains(it, offset))?;
        places.push((epoch_at(last, offset), last.node, last.index));
    }
    places.sort_by_key(|(epoch, ..)| *epoch);
    let name = |node| history.probed.get(node).to_owned();
    let groups = places.chunk_by(|a, b| a.0 == b.0).map(|group| {
        let (epoch, nodes) = (group[0].0, group.iter().map(|it| name(it.1)).collect());
        Statement::Held { offset, epoch, nodes, is_on_disk }.citing(group.iter().map(|it| it.2))
    });
    let mut held = probes.iter().filter_map(|it| Some((it, epoch_at(it, offset)?)));
    let earlier =
        held.rfind(|(_, epoch)| places.iter().all(|it| it.0.is_some_and(|own| own != *epoch)));
    let replaced = earlier.map(|(probe, epoch)| {
        Statement::Replaced { offset, epoch, node: name(probe.node) }.citing([probe.index])
    });
    Some(groups.chain(replaced).collect())
}
