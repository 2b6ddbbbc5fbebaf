//! Finds the root cause of a lost record from replica probes: which leader lacked the record, and
//! why that replica was elected.

use std::collections::BTreeSet;
use std::ops::Range;

use history::{History, Outcome, Probe, Sent};

use super::divergence::divergence;
use super::record::{Cause, Record, epoch_at, has};
use crate::report::offset_events::log;

/// The first later leader epoch that started at or before the record's offset.
struct Successor<'a> {
    epoch: i32,
    /// Start offset of the epoch.
    start: i64,
    /// First probe of the epoch's leader, or `None` if it was never probed as leader.
    first: Option<&'a Probe>,
}

/// Determines what happened to `record` and why.
///
/// # Errors
/// Returns a description of the missing evidence if the cause cannot be determined.
pub(crate) fn cause(history: &History, record: &Record) -> Result<Cause, String> {
    let key = history.probed.find(&record.key);
    let looks: Vec<&Probe> = history.probes.iter().filter(|look| Some(look.key) == key).collect();
    if looks.is_empty() {
        return Err("the history has no looks at replicas (`probe`) of this partition".to_owned());
    }
    let sent = sent(history, record);
    let since_ns = sent.map_or(0, |sent| history.op(sent.op).invoked_ns);
    // After this time, a different record may occupy the offset.
    let until_ns = taken_ns(history, record).unwrap_or(u64::MAX);
    let held = |look: &&&Probe| {
        (since_ns..until_ns).contains(&look.answered_ns) && has(look, record.offset)
    };
    let written = looks.iter().filter(held).min_by_key(|look| (!look.leads, look.index));
    let epoch = written.and_then(|look| epoch_at(look, record.offset));
    let Some(epoch) = epoch.or_else(|| epoch_of_leader(history, &looks, sent)) else {
        return Err("no look fell between the time at which it was written and the one at which it was gone".to_owned());
    };
    let successor = successor(&looks, record.offset, epoch);
    let is_promised = sent.is_some_and(|sent| history.op(sent.op).outcome == Outcome::Ok)
        && !is_exempt(history, record, sent);
    // A record without a durability guarantee may be lost on failover. In that case the defect is a
    // replica that failed to truncate it.
    if (successor.is_none() || !is_promised)
        && let Some(kept) = divergence(history, &looks, record.offset)
    {
        return Ok(kept);
    }
    let Some(successor) = successor else {
        if until_ns < u64::MAX {
            return Err("another record stands there now, and no look shows who began to lead without this one".to_owned());
        }
        return kept(history, record, &looks);
    };
    let lost = lost_offsets(&looks, &successor, record, epoch);
    let Some(first) = successor.first else {
        return Ok(Cause {
            sentence: format!(
                "epoch {} began at offset {}, without {lost} of epoch {epoch}; nobody looked while its first leader led",
                successor.epoch, successor.start
            ),
            lines: written.map(|look| look.index + 1).into_iter().collect(),
        });
    };
    let (why, mut lines) = why(history, &looks, first, record, (epoch, sent));
    lines.extend(written.map(|look| look.index + 1));
    lines.insert(first.index + 1);
    let leader = history.probed.get(first.node);
    let mut sentence = format!(
        "{leader} led epoch {} from offset {}, without {lost} of epoch {epoch}: {why}",
        successor.epoch, successor.start
    );
    let acknowledged = sent.map(|sent| history.op(sent.op)).filter(|op| op.outcome == Outcome::Ok);
    if let Some(late) = acknowledged.filter(|op| op.completed_ns > first.answered_ns) {
        lines.insert(u64::from(late.completed) + 1);
        let acknowledged_at = late.completed_ns as f64 / 1e9;
        sentence = format!(
            "it was acknowledged at {acknowledged_at:.1} s, when it was gone already: {sentence}"
        );
    }
    Ok(Cause { sentence, lines: lines.into_iter().collect() })
}

/// Formats the range of offsets lost from `epoch`.
fn lost_offsets(looks: &[&Probe], successor: &Successor, record: &Record, epoch: i32) -> String {
    let of_epochs =
        looks.iter().filter(|look| (epoch..successor.epoch).contains(&look.state.leader_epoch));
    let last = of_epochs
        .map(|look| look.state.log_end - 1)
        .max()
        .unwrap_or(record.offset)
        .max(record.offset);
    if successor.start == last {
        format!("offset {last}")
    } else {
        format!("offsets {} to {last}", successor.start)
    }
}

fn sent<'a>(history: &'a History, record: &Record) -> Option<&'a Sent> {
    let log = log(history, &record.key)?;
    let is_it = |sent: &&Sent| match record.value {
        Some(value) => sent.value == value,
        None => sent.offset() == Some(record.offset),
    };
    log.sends.iter().find(is_it)
}

/// Returns the earliest send time of another value that ended up at the record's offset.
fn taken_ns(history: &History, record: &Record) -> Option<u64> {
    let value = record.value?;
    let log = log(history, &record.key)?;
    let read = log.records.iter().filter(|(offset, _)| *offset == record.offset);
    let read: BTreeSet<i64> = read.map(|(_, value)| *value).collect();
    let others = log.sends.iter().filter(|sent| sent.value != value);
    let others =
        others.filter(|sent| sent.offset() == Some(record.offset) || read.contains(&sent.value));
    others.map(|sent| history.op(sent.op).invoked_ns).min()
}

/// Returns the highest leader epoch probed before the send was acknowledged.
fn epoch_of_leader(history: &History, looks: &[&Probe], sent: Option<&Sent>) -> Option<i32> {
    let acknowledged =
        sent.map(|sent| history.op(sent.op)).filter(|op| op.outcome == Outcome::Ok)?;
    let before =
        looks.iter().filter(|look| look.leads && look.answered_ns < acknowledged.completed_ns);
    before.map(|look| look.state.leader_epoch).max()
}

/// Finds the first leader epoch after `epoch` that starts at or before `offset`.
fn successor<'a>(looks: &[&'a Probe], offset: i64, epoch: i32) -> Option<Successor<'a>> {
    let began = looks.iter().flat_map(|look| &look.epochs);
    let (epoch, start) =
        *began.filter(|(other, start)| *other > epoch && *start <= offset).min()?;
    let first = looks.iter().find(|look| look.leads && look.state.leader_epoch == epoch).copied();
    Some(Successor { epoch, start, first })
}

/// Explains why a replica without the record became leader. Returns the explanation and the
/// supporting history line numbers.
fn why(
    history: &History,
    looks: &[&Probe],
    first: &Probe,
    record: &Record,
    (epoch, sent): (i32, Option<&Sent>),
) -> (String, BTreeSet<u64>) {
    let mut lines = BTreeSet::new();
    let before = looks.iter().filter(|look| look.index < first.index);
    let older = before.clone().filter(|look| look.state.leader_epoch < first.state.leader_epoch);
    let led = older.clone().filter(|look| look.leads);
    let Some(leader) = led.max_by_key(|look| (look.state.leader_epoch, look.index)) else {
        return ("nobody looked while the leader before it led".to_owned(), lines);
    };
    // The previous leader may never have been probed, but its followers get the ISR from the
    // controller.
    let newest = older.max_by_key(|look| {
        (look.state.leader_epoch, look.state.partition_epoch, look.leads, look.index)
    });
    let last = newest.unwrap_or(leader);
    lines.insert(last.index + 1);
    let names = |ids: &[i32]| ids.iter().map(|id| format!("n{id}")).collect::<Vec<_>>().join(", ");
    let isr = &last.state.isr;
    let is_empty = first.state.log_end == 0
        || first.epochs.first().is_some_and(|(_, start)| *start == 0 && first.epochs.len() == 1);
    let own = before.filter(|look| look.node == first.node);
    let had = own.clone().rfind(|look| epoch_at(look, record.offset) == Some(epoch));
    let power = history.nemesis.iter().rfind(|note| {
        let strikes =
            ["power-off", "replace-disk", "spoil", "disk-error"].contains(&note.function.as_str());
        let since = had.map_or(0, |look| look.index);
        strikes
            && (since..first.index).contains(&note.index)
            && names_node(&note.value, history.probed.get(first.node))
    });
    let eligible = last.state.elr.as_ref().is_some_and(|elr| elr.contains(&first.id));
    let spoofed =
        history.nemesis.iter().find(|note| note.function == "spoof" && note.index < first.index);
    let why = if let Some(note) = power {
        lines.insert(note.index + 1);
        let came_back = taken_back(looks, note.index..first.index, first.id);
        lines.extend(came_back.map(|look| look.index + 1));
        let came_back =
            came_back.map_or("", |_| ", and it was taken back into the ISR without them");
        format!("its disk had lost them ({}){came_back}", note.function)
    } else if eligible && is_empty {
        "it was elected from the ELR with an empty log".to_owned()
    } else if eligible {
        "it was elected from the ELR, and its log was shorter".to_owned()
    } else if !isr.contains(&first.id) {
        format!("it was not in the ISR ({}): an unclean election", names(isr))
    } else if is_exempt(history, record, sent) {
        format!(
            "they had been acknowledged by {} alone, without acks=all",
            history.probed.get(leader.node)
        )
    } else if let Some(note) = spoofed {
        lines.insert(note.index + 1);
        "somebody had fetched in its name, and the leader before it took that for its own progress"
            .to_owned()
    } else if had.is_some() {
        "it was in the ISR and had them once, but no longer".to_owned()
    } else if history.promises.is_empty() {
        format!(
            "it was in the ISR ({}), but nothing says that sends waited for all of it (acks=all)",
            names(isr)
        )
    } else {
        format!("it was in the ISR ({}), and never had them", names(isr))
    };
    (why, lines)
}

/// Returns the first probe in the index range `span` that shows the node rejoining the ISR.
fn taken_back<'a>(looks: &[&'a Probe], span: Range<u64>, node_id: i32) -> Option<&'a Probe> {
    let mut since = looks
        .iter()
        .filter(|look| span.contains(&look.index))
        .skip_while(|look| look.state.isr.contains(&node_id));
    since.find(|look| look.state.isr.contains(&node_id)).copied()
}

/// Returns true if the record was sent without `acks=all`.
fn is_exempt(history: &History, record: &Record, sent: Option<&Sent>) -> bool {
    sent.is_some_and(|sent| {
        let mut less = history.exempt.iter().filter(|less| less.key == record.key);
        less.any(|less| (less.first..=less.last).contains(&sent.value))
    })
}

fn names_node(value: &serde_json::Value, node: &str) -> bool {
    let nodes = value["nodes"].as_array();
    nodes.is_some_and(|nodes| nodes.iter().any(|known| known == node))
        || value["evidence"].get(node).is_some()
}

/// Reports where the record still exists, given that no leader epoch started without it.
fn kept(history: &History, record: &Record, looks: &[&Probe]) -> Result<Cause, String> {
    let disks: Vec<_> = history
        .disks
        .iter()
        .filter(|disk| history.probed.get(disk.key) == record.key)
        .filter(|disk| (disk.value.log_start..disk.value.log_end).contains(&record.offset))
        .collect();
    if !disks.is_empty() {
        let nodes: Vec<&str> = disks.iter().map(|disk| disk.value.node.as_str()).collect();
        return Ok(Cause {
            sentence: format!(
                "no leader was without offset {}: it is still on the disk of {}",
                record.offset,
                nodes.join(", ")
            ),
            lines: disks.iter().map(|disk| disk.index + 1).collect(),
        });
    }
    match looks.iter().rfind(|look| look.leads) {
        Some(last) if has(last, record.offset) => Ok(Cause {
            sentence: format!(
                "{}, the last leader, still had offset {}",
                history.probed.get(last.node),
                record.offset
            ),
            lines: vec![last.index + 1],
        }),
        _ => Err("no look shows a leader that began without it".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    /// A probe, as `(node, leads, epoch, log end, ISR, ELR, epoch cache)`.
    type Look = (u32, bool, i32, i64, &'static str, &'static str, &'static str);

    fn history(looks: &[Look], others: &[&str]) -> History {
        let mut lines = vec![
            r#""process":1,"type":"invoke","f":"send","value":[["send","t-0",7]]}"#.to_owned(),
            r#""process":1,"type":"ok","f":"send","value":[["send","t-0",[4,7]]]}"#.to_owned(),
        ];
        lines.extend(looks.iter().map(|(node, leads, epoch, end, isr, elr, epochs)| {
            format!(
                r#""process":"observer","type":"info","f":"probe","value":{{"node":"n{node}","id":{node},"key":"t-0","asked_ns":1,"leads":{leads},"leader_epoch":{epoch},"partition_epoch":1,"isr":[{isr}],"elr":[{elr}],"high_watermark":0,"log_end":{end},"log_start":0,"epochs":[{epochs}]}}}}"#
            )
        }));
        for other in others {
            let (place, rest) = other.split_once(' ').unwrap();
            lines.insert(place.parse().unwrap(), rest.to_owned());
        }
        let mut text = String::new();
        for (index, line) in lines.iter().enumerate() {
            let _ = writeln!(text, "{{\"index\":{index},\"time\":{},{line}", index + 1);
        }
        History::read(text.as_bytes()).unwrap()
    }

    fn told(history: &History) -> Result<String, String> {
        let record = Record { key: "t-0".into(), offset: 4, value: Some(7) };
        cause(history, &record).map(|cause| cause.sentence)
    }

    const LEADER: Look = (1, true, 0, 6, "1", "", "[0,0]");

    #[test]
    fn cause_names_the_leader_without_the_record_and_the_reason() {
        let next = |isr: &'static str, elr: &'static str, end, epochs| -> [Look; 2] {
            [(1, true, 0, 6, isr, elr, "[0,0]"), (2, true, 2, end, "2", "", epochs)]
        };
        for (looks, others, expected) in [
            (
                next("1", "", 3, "[0,0],[2,3]"),
                vec![],
                "n2 led epoch 2 from offset 3, without offsets 3 to 5 of epoch 0: it was not in the ISR (n1)",
            ),
            (
                next("1", "2", 0, "[2,0]"),
                vec![],
                "from offset 0, without offsets 0 to 5 of epoch 0: it was elected from the ELR with an empty log",
            ),
            (
                next("1,2", "", 3, "[0,0],[2,3]"),
                vec![
                    r#"2 "process":"observer","type":"info","f":"promise","value":{"topics":{}}}"#,
                ],
                "it was in the ISR (n1, n2), and never had them",
            ),
            (
                next("1,2", "", 3, "[0,0],[2,3]"),
                vec![],
                "but nothing says that sends waited for all of it (acks=all)",
            ),
            (
                next("1,2", "", 3, "[0,0],[2,3]"),
                vec![
                    r#"2 "process":"observer","type":"info","f":"exempt","value":{"key":"t-0","first":5,"last":9}}"#,
                ],
                "acknowledged by n1 alone, without acks=all",
            ),
            (
                next("1,2", "", 3, "[0,0],[2,3]"),
                vec![
                    r#"3 "process":"nemesis","type":"info","f":"power-off","value":{"nodes":["n2"],"phase":"asked"}}"#,
                ],
                "its disk had lost them (power-off)",
            ),
        ] {
            let sentence = told(&history(&looks, &others)).unwrap();
            assert!(sentence.contains(expected), "{expected}: {sentence}");
        }
    }

    #[test]
    fn cause_names_the_replica_that_failed_to_truncate() {
        let looks = [
            (1, true, 0, 6, "1,2", "", "[0,0]"),
            (2, true, 2, 3, "2", "", "[0,0],[2,3]"),
            // Below the high watermark, every ISR member must match the leader.
            (2, true, 2, 6, "1,2", "", "[0,0],[2,3]"),
            (1, false, 2, 6, "1,2", "", "[0,0]"),
        ];
        let exempt = r#"2 "process":"observer","type":"info","f":"exempt","value":{"key":"t-0","first":5,"last":9}}"#;
        let committed = |high_watermark: i64| {
            let mut history = history(&looks, &[exempt]);
            for look in &mut history.probes {
                look.state.high_watermark = high_watermark;
                look.asked_ns = look.answered_ns;
            }
            told(&history).unwrap()
        };
        assert!(
            committed(6).starts_with("n1 was in the ISR of epoch 2 with offset 4 of epoch 0, where n2, its leader, had committed epoch 2"),
            "{}",
            committed(6)
        );
        assert!(committed(4).contains("without acks=all"), "{}", committed(4));
    }

    #[test]
    fn follower_probe_supplies_the_isr_of_an_unprobed_leader() {
        let looks = [
            LEADER,
            (1, true, 0, 6, "1,2", "", "[0,0]"),
            // n3 led epoch 1 but was never probed.
            (2, false, 1, 0, "3", "1,2", ""),
            (2, true, 2, 0, "2", "", "[2,0]"),
        ];
        let sentence = told(&history(&looks, &[])).unwrap();
        assert!(sentence.ends_with("it was elected from the ELR with an empty log"), "{sentence}");
    }

    #[test]
    fn cause_reports_missing_probes() {
        assert!(told(&history(&[], &[])).unwrap_err().contains("no looks"));
        let late = (2, true, 2, 3, "2", "", "[0,0],[2,3]");
        assert!(told(&history(&[late], &[])).unwrap_err().contains("no look fell between"));
        assert!(
            told(&history(&[LEADER], &[]))
                .unwrap()
                .contains("n1, the last leader, still had offset 4")
        );
        let later = (3, true, 4, 3, "3", "", "[0,0],[2,3],[4,3]");
        assert!(
            told(&history(&[LEADER, later], &[]))
                .unwrap()
                .contains("nobody looked while its first leader led")
        );
    }
}
