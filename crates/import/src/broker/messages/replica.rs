//! The messages of a partition's replicas.

use history::broker::BrokerChange as Change;

use super::{
    METADATA_LOGS, Meaning, Message, Rule, of, of_node, partition, routine, stalls, uuid,
    with_topic_id,
};
use crate::broker::fields::{after, ids, name, number};

pub(super) const ISR_UPDATED: &str = "ISR updated to ";
/// A follower may copy a segment that has expired since the leader last applied retention.
const RETENTION_DELAY_MS: i64 = 3_600_000;

pub(super) const RULES: &[Rule] = &[
    // Leadership. Releases before 2.4 capitalize the phrase, and those before 2.6 log only leaders.
    (" starts at leader epoch ", role),
    (" starts at Leader Epoch ", role),
    ("was marked as RECOVERING", |it| {
        let changes = [Change::LeaderRecovering];
        of(partition(it.text, "topic partition "), changes.clone()).or(it.in_context(changes))
    }),
    ("Creating new partition ", |it| match uuid(it.rest, " with topic id ") {
        Some(id) => it.of_next([Change::TopicId { id }]),
        None => routine(it),
    }),
    // The ISR. Releases before 2.4 log no line when a change is committed.
    ("Shrinking ISR from ", shrink),
    ("Shrinking ISR for partition ", shrink),
    ("Expanding ISR from ", expansion),
    ("Expanding ISR for partition ", expansion),
    (ISR_UPDATED, isr),
    ("ISR updated from AlterIsr to ", isr),
    ("skip updating ISR", |it| it.in_context([Change::IsrChangeRejected])),
    ("Skipped the become-leader state change", skipped_transition),
    ("Skipped the become-follower state change", continued_following),
    ("current ISR Set", routine),
    ("current ISR :", routine),
    // Truncation.
    ("Truncating to offset ", |it| {
        it.in_context([Change::Truncated { offset: number(it.rest, "")?, high_watermark: None }])
    }),
    (" below high watermark ", below_high_watermark),
    ("Truncating partition ", announced_truncation),
    ("has no effect as the largest offset", routine),
    ("from Fetch response from leader", routine),
    ("eset fetch offset for partition ", reset),
    ("Exiting because log truncation is not allowed for partition ", refused_truncation),
    (" marked as failed", |it| of(partition(it.text, "Partition "), [Change::FetcherFailed])),
    ("Non-monotonic update of high watermark from ", high_watermark_decrease),
    // Loading and recovery.
    ("Completed load of ", loaded),
    ("Recovering unflushed segment ", |it| match it.in_context([])? {
        Meaning::Changes(Some(name), _) if METADATA_LOGS.contains(&name.as_str()) => routine(it),
        _ => of_node([Change::UncleanStart]),
    }),
    ("Rolled new log segment at offset ", |it| {
        let mut changes = vec![Change::Rolled { offset: number(it.rest, "")? }];
        changes.extend(stalls::of_roll(it));
        it.in_context(changes)
    }),
    ("Found invalid offset during recovery", |it| it.in_context([Change::RecoveryTruncated])),
    ("Corruption found in segment", |it| it.in_context([Change::RecoveryTruncated])),
    // Deletion. Confluent Server calls a log with tiered storage merged.
    ("Incremented log start offset to ", log_start),
    ("Incrementing log start offset to ", log_start),
    ("Incremented merged log start offset to ", log_start),
    ("Incrementing merged log start offset to ", log_start),
    ("local log start offset to", routine),
    ("Deleting segment LogSegment(", deleted_segment),
    ("Found deletable segments with base offsets ", deleted_segments),
    (" and is scheduled for deletion", |it| {
        of(partition(it.text, "Log for partition "), [Change::Deleted]).or(routine(it))
    }),
];

fn role(it: Message<'_>) -> Option<Meaning> {
    let (epoch, log_end) = (number(it.rest, "")?, number(it.rest, "from offset ")?);
    let high_watermark = number(it.rest, "high watermark ");
    // A new partition has no previous role, and what a follower calls its previous leader may be
    // the current one.
    let previous = previous_role(it.rest).filter(|_| epoch > 0 || log_end > 0);
    let is_reopened = matches!(previous, Some(Change::PreviousRole { epoch: ..0, .. }));
    if let Some(name) = partition(it.before, "Follower ") {
        let stated: Option<i32> = number(it.rest, "Current leader is ");
        let leader = stated.filter(|id| *id >= 0);
        let mut changes = Vec::from_iter(previous.filter(|_| is_reopened));
        changes.push(Change::Follower { epoch, log_end, high_watermark, leader });
        changes.extend((stated != leader).then_some(Change::Offline { epoch: Some(epoch) }));
        return of(Some(name), changes);
    }
    let leader = Change::Leader { epoch, log_end, high_watermark, isr: ids(it.rest, " ISR ") };
    let mut changes = with_topic_id(it.before, " with topic id ", leader);
    changes.splice(changes.len() - 1..changes.len() - 1, previous);
    changes.extend(under_min_isr(it));
    match partition(it.before, "Leader ") {
        None => it.in_context(changes),
        name => of(name, changes),
    }
}

fn previous_role(text: &str) -> Option<Change> {
    let epoch = ["epoch was ", "Epoch was: "].iter().find_map(|label| number(text, label))?;
    let leader = ["leader Some(", "leader Optional["].iter().find_map(|label| number(text, label));
    (epoch < 0 || leader.is_some()).then_some(Change::PreviousRole { epoch, leader })
}

fn shrink(it: Message<'_>) -> Option<Meaning> {
    it.in_context([Change::IsrShrinkRequested {
        isr: ids(it.rest, " to ")?,
        high_watermark: number(it.rest, "highWatermark: "),
        log_end: number(it.rest, "endOffset: "),
    }])
}

fn expansion(it: Message<'_>) -> Option<Meaning> {
    it.in_context([Change::Isr { isr: ids(it.rest, " to ")? }])
}

fn under_min_isr(it: Message<'_>) -> Option<Change> {
    it.rest.contains("(under-min-isr)").then_some(Change::UnderMinIsr)
}

fn isr(it: Message<'_>) -> Option<Meaning> {
    let mut changes = vec![Change::Isr { isr: ids(it.rest, "").filter(|isr| !isr.is_empty())? }];
    changes.extend(under_min_isr(it));
    it.in_context(changes)
}

/// Parses the leader's only record of an ISR change that the controller made by itself.
fn skipped_transition(it: Message<'_>) -> Option<Meaning> {
    match ids(it.rest, ", ISR ").filter(|_| it.has("already the leader")) {
        Some(isr) => of(partition(it.rest, " for "), [Change::Isr { isr }]),
        None => routine(it),
    }
}

/// Parses a follower's line about an ISR change, which shows that there have been elections.
fn continued_following(it: Message<'_>) -> Option<Meaning> {
    let epoch = number(it.rest, "already a follower with leader epoch ")?;
    let leader = Some(number(it.rest, " leader=")?);
    of(partition(it.rest, " for "), [Change::PreviousRole { epoch, leader }])
}

fn below_high_watermark(it: Message<'_>) -> Option<Meaning> {
    // A future replica is the copy that moves to another log directory.
    if it.has("Truncating future ") {
        return routine(it);
    }
    let (offset, high_watermark) = (number(it.before, " to offset ")?, number(it.rest, "")?);
    let change = Change::Truncated { offset, high_watermark: Some(high_watermark) };
    of(partition(it.before, "Truncating "), [change])
}

/// Parses the fetcher's announcement, which it also logs if there is nothing to remove.
fn announced_truncation(it: Message<'_>) -> Option<Meaning> {
    let partition = Some(partition(it.rest, "")?.to_owned());
    let labels = ["TruncationState(offset=", "to local high watermark "];
    Some(
        labels.iter().find_map(|label| number(it.rest, label)).map_or(Meaning::Routine, |offset| {
            Meaning::Claim(partition, Change::Truncated { offset, high_watermark: None })
        }),
    )
}

/// Parses the fetcher's response to an offset that is out of range. It discards the log only if
/// the leader's log starts after its end.
fn reset(it: Message<'_>) -> Option<Meaning> {
    let from: i64 = number(it.rest, " from ")?;
    let start = number(it.rest, "start offset ").filter(|offset| *offset > from);
    let end = number(it.rest, "latest offset ").filter(|offset| *offset < from);
    match (start, end) {
        (Some(offset), _) => it.of_next([Change::LogReset { offset }]),
        (_, Some(leader_end)) => it.of_next([Change::AheadOfLeader { log_end: from, leader_end }]),
        _ => routine(it),
    }
}

/// Parses the exit of a follower before 2.0, which is a symptom too.
fn refused_truncation(it: Message<'_>) -> Option<Meaning> {
    let ahead = || {
        let of_follower = after(it.rest, "latest offset ")?;
        let (leader_end, log_end) =
            (number(of_follower, "")?, number(of_follower, "latest offset ")?);
        it.of_next([Change::AheadOfLeader { log_end, leader_end }])
    };
    ahead().or(Some(Meaning::Symptom))
}

fn high_watermark_decrease(it: Message<'_>) -> Option<Meaning> {
    let (from, to) = it.rest.split_once(" to ")?;
    let offset = |text| number(text, "offset=").or_else(|| number(text, ""));
    it.in_context([Change::HighWatermarkDecreased { from: offset(from)?, to: offset(to)? }])
}

fn loaded(it: Message<'_>) -> Option<Meaning> {
    if ["-delete,", "-future,", "-stray,"].iter().any(|suffix| it.has(suffix)) {
        return routine(it);
    }
    let labels = ["logEndOffset=", "log end offset ", "log-end-offset "];
    let log_end = labels.iter().find_map(|at| number(it.rest, at))?;
    let changes = with_topic_id(it.rest, " topicId=", Change::Loaded { log_end });
    match name(it.rest, " topic=").zip(number::<u32>(it.rest, " partition=")) {
        Some((topic, index)) => of(Some(&format!("{topic}-{index}")), changes),
        None => it.in_context(changes),
    }
}

fn log_start(it: Message<'_>) -> Option<Meaning> {
    let reason = after(it.rest, " due to ").and_then(|reason| reason.split(['(', '[', '"']).next());
    let reason = reason.unwrap_or_default().trim().to_owned();
    it.in_context([Change::LogStart { offset: number(it.rest, "")?, reason }])
}

/// Returns the topic config that a message blames for a deletion, and its value.
fn breached_config(text: &str) -> Option<(&'static str, Option<i64>)> {
    // With tiered storage, local retention removes only a copy.
    let reason = after(text, " due to ").filter(|reason| !reason.starts_with("local "))?;
    if let Some(limit) = after(reason, "retention time ") {
        return Some(("retention.ms", number(limit, "")));
    }
    let limit = after(reason, "retention size ")?;
    Some(("retention.bytes", number(limit.trim_start_matches("in bytes "), "")))
}

fn deleted_segment(it: Message<'_>) -> Option<Meaning> {
    let Some((config, limit)) = breached_config(it.rest) else { return routine(it) };
    let labels = ["largestRecordTimestamp=Some(", "largestRecordTimestamp=", "largestTime="];
    let largest_timestamp_ms =
        labels.iter().find_map(|label| number::<i64>(it.rest, label)).filter(|ms| *ms >= 0);
    let expired_ms = largest_timestamp_ms.zip(limit).filter(|_| config == "retention.ms");
    let expired_ms = expired_ms.map(|(largest, limit)| largest.saturating_add(limit));
    let modified_ms = number::<i64>(it.rest, "lastModifiedTime=").filter(|modified| {
        expired_ms.is_some_and(|expired| modified.saturating_sub(expired) > RETENTION_DELAY_MS)
    });
    let mut changes =
        Vec::from_iter(modified_ms.map(|modified_ms| Change::SegmentBackdated { modified_ms }));
    let (base_offset, config) = (number(it.rest, "baseOffset=")?, config.to_owned());
    changes.push(Change::SegmentDeleted { base_offset, config, limit, largest_timestamp_ms });
    it.in_context(changes)
}

/// Parses the message of releases before 2.7.
fn deleted_segments(it: Message<'_>) -> Option<Meaning> {
    let Some((config, limit)) = breached_config(it.rest) else { return routine(it) };
    let offsets = it.rest.strip_prefix('[')?.split(']').next()?.split(',');
    let changes = offsets.map(|offset| {
        let (base_offset, config) = (offset.trim().parse().ok()?, config.to_owned());
        Some(Change::SegmentDeleted { base_offset, config, limit, largest_timestamp_ms: None })
    });
    it.in_context(changes.collect::<Option<Vec<_>>>()?)
}
