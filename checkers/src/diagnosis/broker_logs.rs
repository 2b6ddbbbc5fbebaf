//! Reconstructs a leader change from imported broker logs.
//!
//! Events of different nodes are related by epochs and offsets where possible, because their clocks
//! and time zones may differ.

use history::broker::{BrokerChange as Change, BrokerEvent, Election};
use history::{At, History};

use super::failover::{Failover, Replication};
use super::losses::Loss;

pub(super) type Event = At<BrokerEvent>;

/// Returns the events of `partition` and those that concern whole nodes or topics.
pub fn events_of<'a>(history: &'a History, partition: &str) -> Vec<&'a Event> {
    let topic = partition.rsplit_once('-').map(|(topic, _)| topic);
    let is_relevant = |event: &&Event| match &event.value.change {
        Change::Config { topic: Some(name), .. } => Some(name.as_str()) == topic,
        _ => event.value.partition.as_ref().is_none_or(|name| name == partition),
    };
    history.broker_events.iter().filter(is_relevant).collect()
}

/// A logged truncation.
pub(super) struct Truncation<'a> {
    pub(super) event: &'a Event,
    pub(super) offset: i64,
    /// The log end offset before the truncation.
    pub(super) log_end: Option<i64>,
    /// The node's preceding transition to follower.
    follower: Option<&'a Event>,
}

pub(super) fn truncations<'a>(events: &[&'a Event]) -> Vec<Truncation<'a>> {
    let found = events.iter().enumerate().filter_map(|(position, event)| {
        let Change::Truncated { offset, .. } = event.value.change else { return None };
        let earlier =
            events[..position].iter().rev().filter(|it| it.value.node == event.value.node);
        let mut truncation = Truncation { event, offset, log_end: None, follower: None };
        for earlier in earlier {
            match earlier.value.change {
                Change::Follower { log_end, .. } => {
                    (truncation.log_end, truncation.follower) = (Some(log_end), Some(*earlier));
                    break;
                }
                // Skip the duplicate message: Kafka logs a truncation below the high watermark
                // twice.
                Change::Truncated { offset: same, .. } if same == offset => return None,
                Change::Leader { .. } => break,
                _ => {}
            }
        }
        Some(truncation)
    });
    found.collect()
}

/// The start of a leader epoch.
#[derive(Clone, Copy)]
struct Term<'a> {
    event: &'a Event,
    epoch: i32,
    start: i64,
}

fn terms<'a>(events: &[&'a Event]) -> Vec<Term<'a>> {
    let terms = events.iter().filter_map(|event| match event.value.change {
        Change::Leader { epoch, log_end, .. } => Some(Term { event, epoch, start: log_end }),
        _ => None,
    });
    let mut terms: Vec<_> = terms.collect();
    terms.sort_by_key(|term| term.epoch);
    terms
}

/// Finds the leader epoch that started without the lost records.
pub(super) fn failover(events: &[&Event], loss: &Loss) -> Option<Failover> {
    let (first, last) = loss.offsets?;
    let covering = truncations(events).into_iter().filter(|it| {
        let is_later = it.event.time_ns >= loss.first_acked_ns;
        it.offset <= first
            && (is_later || it.offset == first)
            && it.log_end.is_none_or(|end| end > first)
    });
    // Prefer the node that had all the records, which is the old leader.
    let best = covering.min_by_key(|it| {
        let is_partial = it.log_end.is_some_and(|end| end <= last);
        (it.event.time_ns < loss.first_acked_ns, first.abs_diff(it.offset), is_partial)
    });
    best.and_then(|truncation| before_truncation(events, &truncation)).or_else(|| {
        // The old leader never returned, or its log is missing.
        let new = terms(events).into_iter().find(|term| {
            term.epoch > 0 && term.start <= first && term.event.time_ns >= loss.first_acked_ns
        })?;
        Some(election(events, new, Some(new.event.value.node.clone())))
    })
}

/// Reconstructs the leader change that caused `truncation`.
pub(super) fn before_truncation(events: &[&Event], truncation: &Truncation) -> Option<Failover> {
    let Truncation { event, offset, follower, .. } = *truncation;
    let is_own = |other: &Event| other.value.node == event.value.node && other.index < event.index;
    let terms = terms(events);
    let own_term = terms.iter().rfind(|term| is_own(term.event));
    let (followed, leader, high_watermark) = match follower.map(|it| &it.value.change) {
        Some(&Change::Follower { epoch, leader, high_watermark, .. }) => {
            (Some(epoch), leader, high_watermark)
        }
        _ => (None, None, None),
    };
    let epochs =
        own_term.map_or(0, |term| term.epoch).saturating_add(1)..=followed.unwrap_or(i32::MAX);
    let mut failover = if let Some(new) =
        terms.iter().find(|it| it.start == offset && epochs.contains(&it.epoch))
    {
        election(events, *new, Some(new.event.value.node.clone()))
    } else if let Some((event, epoch)) = follower.zip(followed) {
        election(events, Term { event, epoch, start: offset }, leader.map(|id| format!("n{id}")))
    } else {
        // Without state-change.log, only the controller names the new leader. The election must be
        // more recent than the node's previous truncation.
        let earlier = events.iter().rev().filter(|it| it.index < event.index);
        earlier
            .take_while(|it| !(is_own(it) && matches!(it.value.change, Change::Truncated { .. })))
            .find_map(|event| {
                let Change::Elected { leader, epoch, .. } = event.value.change else { return None };
                Some(election(
                    events,
                    Term { event, epoch, start: offset },
                    Some(format!("n{leader}")),
                ))
            })?
    };
    // Treat the high watermark as stalled only if the node did not restart. After a restart it
    // comes from a checkpoint, which may be seconds old.
    let kept_running = own_term.is_some_and(|term| {
        let mut since = events.iter().filter(|it| is_own(it) && it.index > term.event.index);
        !since.any(|it| matches!(it.value.change, Change::Started | Change::Loaded { .. }))
    });
    if matches!(event.value.change, Change::Truncated { high_watermark: Some(_), .. })
        || high_watermark > Some(offset)
    {
        failover.replication = Replication::Committed;
    } else if let Some(high_watermark) = high_watermark.filter(|_| kept_running) {
        failover.replication = Replication::StalledAt(high_watermark);
    }
    failover.truncated_by = Some(event.value.node.clone());
    failover.events.extend(follower.into_iter().chain([event]).map(|event| event.index));
    Some(failover)
}

/// Collects the facts about the election that started `new`.
fn election(events: &[&Event], new: Term, new_leader: Option<String>) -> Failover {
    let old = terms(events).into_iter().rfind(|term| term.epoch < new.epoch);
    let mut failover = Failover {
        old_leader: old.map(|term| term.event.value.node.clone()),
        new_leader,
        epoch: Some((new.epoch, new.start)),
        seen_ns: Some(new.event.time_ns),
        events: vec![new.event.index],
        ..Failover::default()
    };
    let last_isr = old.into_iter().flat_map(|old| during(events, old)).filter_map(|event| {
        match &event.value.change {
            Change::Isr { isr } | Change::Leader { isr: Some(isr), .. } => Some((event.index, isr)),
            _ => None,
        }
    });
    if let Some((index, isr)) = last_isr.last() {
        failover.isr = Some(isr.clone());
        failover.events.push(index);
    }
    let recovering = during(events, new).find(|it| it.value.change == Change::LeaderRecovering);
    if let Some(event) = recovering.filter(|_| failover.was_ineligible()) {
        failover.election = Some(Election::Unclean);
        failover.events.push(event.index);
    }
    for event in events {
        if let Change::Elected { epoch, previous_isr, election, .. } = &event.value.change
            && *epoch == new.epoch
            && *election != Election::Unmarked
        {
            failover.election = Some(*election);
            failover.isr = previous_isr.clone().filter(|isr| !isr.is_empty()).or(failover.isr);
            failover.events.push(event.index);
        }
    }
    failover
}

/// Returns the events that a leader logged from the start of `term` until its next role change.
/// Kafka logs the `RECOVERING` state just before the start, so that event is included.
fn during<'a>(events: &'a [&'a Event], term: Term<'a>) -> impl Iterator<Item = &'a Event> {
    let own = events.iter().copied().filter(move |it| it.value.node == term.event.value.node);
    let previous = own.clone().rfind(|event| event.index < term.event.index);
    let later = own.filter(move |event| event.index > term.event.index).take_while(|event| {
        !matches!(
            event.value.change,
            Change::Leader { .. } | Change::Follower { .. } | Change::LeaderRecovering
        )
    });
    let recovering = previous.filter(|event| event.value.change == Change::LeaderRecovering);
    recovering.into_iter().chain([term.event]).chain(later)
}
