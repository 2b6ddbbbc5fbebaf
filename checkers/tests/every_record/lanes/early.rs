//! Acknowledges each batch of the mix, and serves each read, before its last record is committed.
//!
//! A mutant has one more probe of the leader, just after the response, whose high watermark excludes that
//! record. The edit applies where nothing earlier shows the record, and the probes before and after have
//! one leader epoch. Each lane has its share of the sample.

use diagnosis::judge;
use history::lane::{LaneEvent, MIX, Outcome, Reply, Request, Write};
use history::{History, Probe};
use libtest_mimic::Failed;

use super::renumbered;
use crate::{Fate, Tally, sample};

/// The events that say what the run tested, and when it had recovered.
const CONTEXT: [&str; 7] =
    ["header", "record-check", "system", "run-config", "promise", "recovery", "closing"];
const UNPROBED: &str = "a topic that is recreated is not probed by protocol";

/// A response that shows the offsets below `end` as committed.
#[derive(Clone, Copy)]
struct Response {
    partition: i32,
    broker: i32,
    end: i64,
    is_read: bool,
}

impl Response {
    fn of(event: &LaneEvent) -> Option<Self> {
        match event {
            LaneEvent::Write(Write {
                request: Request::Produce(batch),
                outcome: Outcome::Ok(Reply::Offset(base)),
                broker,
                ..
            }) if batch.acks == -1 => {
                let end = base.saturating_add_unsigned(batch.records.len() as u64);
                Some(Self { partition: batch.partition, broker: *broker, end, is_read: false })
            }
            LaneEvent::Log(read) => {
                let end = read.records.last()?.offset + 1;
                Some(Self { partition: read.partition, broker: read.broker, end, is_read: true })
            }
            _ => None,
        }
    }
}

pub(crate) fn mutate(text: &str, tally: &mut Tally) -> Result<(), Failed> {
    let (mut lanes, mut by_owner) = (Vec::new(), Vec::new());
    for line in text.split_inclusive('\n') {
        let owner = match field(line, "f").unwrap_or_default() {
            "probe" => field(line, "key").and_then(|key| Some(key.rsplit_once('-')?.0)),
            "lane" => {
                if field(line, "preset") == Some(MIX) {
                    lanes.extend(field(line, "lane").zip(field(line, "topic")));
                }
                field(line, "lane")
            }
            f if CONTEXT.contains(&f) || field(line, "process") == Some("nemesis") => None,
            _ => continue,
        };
        by_owner.push((owner, line));
    }
    for &(lane, topic) in &lanes {
        let own =
            by_owner.iter().filter(|(owner, _)| owner.is_none_or(|it| it == lane || it == topic));
        let own: Vec<_> = own.map(|(_, line)| *line).collect();
        let history = History::read(renumbered(&own).as_bytes())?;
        mutate_lane(&history, (lane, topic), lanes.len(), tally)?;
    }
    Ok(())
}

/// Returns the first string field with this name, which is much faster than parsing the line.
fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split_once(&format!("\"{name}\":\""))?.1.split('"').next()
}

fn mutate_lane(
    history: &History,
    (lane, topic): (&str, &str),
    lanes: usize,
    tally: &mut Tally,
) -> Result<(), Failed> {
    if history.probes.is_empty() {
        let creations =
            history.lanes.iter().filter(|it| matches!(it.value.event, LaneEvent::Created { .. }));
        let fate = if creations.count() > 1 {
            Fate::Allowed(UNPROBED)
        } else {
            Fate::Unexplained("no probe".into())
        };
        tally.add(lane, "any", fate);
        return Ok(());
    }
    if is_noticed(history) {
        return Err(format!("{lane} violates visibility without an edit").into());
    }
    let before = tally.mutants;
    for (edit, is_read) in [("acknowledged early", false), ("read early", true)] {
        let events = history.lanes.iter().enumerate();
        let responses =
            events.filter_map(|(position, it)| Some((position, Response::of(&it.value.event)?)));
        let (candidates, count) =
            sample(responses.filter(|(_, it)| it.is_read == is_read).collect())?;
        let mutants = candidates.into_iter().filter_map(|(position, it)| {
            Some((it, with_lower_probe(history, topic, position, it)?))
        });
        for (Response { partition, end, .. }, mutant) in mutants.take((count / (2 * lanes)).max(1))
        {
            let missed = Fate::Unexplained(format!("offset {} of partition {partition}", end - 1));
            tally.add(lane, edit, if is_noticed(&mutant) { Fate::Noticed } else { missed });
        }
    }
    let has_records = history.lanes.iter().any(|it| Response::of(&it.value.event).is_some());
    if has_records && tally.mutants == before {
        return Err(format!("no edit applies to {lane}").into());
    }
    Ok(())
}

fn is_noticed(history: &History) -> bool {
    judge(history, &checkers::Options::default()).anomalies.contains_key("hw-violation")
}

/// Returns the mutant of the lane's event at `position`, or `None` if the edit does not apply.
fn with_lower_probe(
    history: &History,
    topic: &str,
    position: usize,
    response: Response,
) -> Option<History> {
    let Response { partition, broker, end, is_read } = response;
    let event = &history.lanes[position];
    let (created, id) =
        history.lanes[..position].iter().enumerate().rev().find_map(|(position, it)| {
            if let LaneEvent::Created { id } = &it.value.event {
                Some((position, id))
            } else {
                None
            }
        })?;
    let log = (history.probed.find(&format!("{topic}-{partition}"))?, history.probed.find(id)?);
    let probes = history.probes.iter().filter(|it| (it.key, it.topic_id) == log);
    let (before, after): (Vec<&Probe>, Vec<&Probe>) =
        probes.partition(|it| it.asked_ns < event.time_ns);
    let next_epoch = |id| after.iter().find(|it| it.id == id).map(|it| it.state.leader_epoch);
    let epoch = next_epoch(broker)?;
    let leader = before.iter().rfind(|it| it.leads && it.state.leader_epoch == epoch)?;
    let is_known = history.lanes[created..position].iter().any(|it| match &it.value.event {
        LaneEvent::Log(read) if read.partition == partition && end <= read.high_watermark => true,
        other => Response::of(other).is_some_and(|it| {
            it.partition == partition && end <= it.end && (it.is_read || !is_read)
        }),
    });
    if is_known
        || next_epoch(leader.id)? != epoch
        || before.iter().any(|it| end <= it.state.log_end)
    {
        return None;
    }
    let mut mutant = history.clone();
    // Only the read may show the record as committed.
    for earlier in mutant.lanes[..position].iter_mut().filter(|_| is_read) {
        if let LaneEvent::Write(Write { request: Request::Produce(batch), .. }) =
            &mut earlier.value.event
        {
            batch.acks = 1;
        }
    }
    let mut probe = (*leader).clone();
    (probe.index, probe.asked_ns, probe.answered_ns) = (event.index, event.time_ns, event.time_ns);
    (probe.state.high_watermark, probe.state.log_end) = (end - 1, i64::MAX);
    mutant.probes.insert(history.probes.partition_point(|it| it.index < event.index), probe);
    Some(mutant)
}
