//! Derives the permission of each `DeleteRecords` request.
//!
//! It starts with the request, and ends once that has taken effect: when its step has succeeded, or
//! when a leader that was asked after the request reports a log start offset at or above the
//! requested one. The end limits which sends it covers, and those records may be missing at any later
//! time. A request with neither sign may still be applied, so its permission has no end.

use std::collections::{BTreeMap, BTreeSet};

use history::fault::StepKind;
use history::{At, ExtraValue, History};

use super::permission::{Act, Permission, Scope, Size};

/// An event of one partition, with an offset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// The request with this index was sent.
    Requested { before: i64, index: u64 },
    /// A leader was asked for its log start offset, and responded at `time_ns`.
    Sampled { log_start: i64, time_ns: u64 },
}

pub(super) fn permissions(history: &History) -> Vec<Permission> {
    let requests = history.extra.iter().filter_map(|At { index, value, .. }| match value {
        ExtraValue::Deleted { partition, asked_ns, before } => {
            Some((partition.as_str(), *index, *asked_ns, *before))
        }
        _ => None,
    });
    let mut events: BTreeMap<&str, Vec<(u64, Event)>> = BTreeMap::new();
    for (partition, index, asked_ns, before) in requests.clone() {
        events.entry(partition).or_default().push((asked_ns, Event::Requested { before, index }));
    }
    if events.is_empty() {
        return Vec::new();
    }
    add_samples(history, &mut events);
    let sampled: BTreeMap<u64, u64> = events.into_values().flat_map(sampled_effects).collect();
    let acknowledged = acknowledgements(history);
    let permissions = requests.map(|(partition, index, asked_ns, before)| {
        let ends_ns = [&sampled, &acknowledged].map(|ends| ends.get(&index).copied());
        let scope = Scope::Partition(partition.to_owned());
        let draft =
            Permission::draft(Act::RemovePrefix, "DeleteRecords", scope, Size::Below(before));
        match ends_ns.into_iter().flatten().min() {
            Some(until_ns) => draft.since(index, asked_ns).until(until_ns),
            None => draft.since(index, asked_ns).open("it was not observed to take effect"),
        }
    });
    permissions.collect()
}

/// Adds the leaders' log start offsets to the partitions in `events`, at the times of the queries.
fn add_samples(history: &History, events: &mut BTreeMap<&str, Vec<(u64, Event)>>) {
    let probes = history.probes.iter().filter(|it| it.leads);
    let probes = probes.map(|it| (it.key, it.asked_ns, it.state.log_start, it.answered_ns));
    let fetches = history.fetches.iter();
    let fetches = fetches.map(|it| (it.key, it.value.asked_ns, it.value.log_start, it.answered_ns));
    let named = probes.chain(fetches).map(|(key, asked_ns, log_start, time_ns)| {
        (history.probed.get(key), asked_ns, log_start, time_ns)
    });
    // Those samples have the same name in every incarnation of a topic.
    let named = named.filter(|(partition, ..)| !history.deleted.contains(*partition));
    let bounds = history.log_bounds.iter().map(|At { time_ns, value, .. }| {
        (value.partition.as_str(), value.requested_ns, value.log_start, *time_ns)
    });
    for (partition, asked_ns, log_start, time_ns) in named.chain(bounds) {
        if let Some(events) = events.get_mut(partition) {
            events.push((asked_ns, Event::Sampled { log_start, time_ns }));
        }
    }
}

/// Returns the index of each request that a sample shows to have taken effect, with that time.
fn sampled_effects(mut events: Vec<(u64, Event)>) -> Vec<(u64, u64)> {
    events.sort_unstable();
    let (mut pending, mut effects) = (BTreeSet::new(), Vec::new());
    for (_, event) in events {
        match event {
            Event::Requested { before, index } => drop(pending.insert((before, index))),
            Event::Sampled { log_start, time_ns } => {
                while let Some((_, index)) = pending.first().filter(|(it, _)| *it <= log_start) {
                    effects.push((*index, time_ns));
                    pending.pop_first();
                }
            }
        }
    }
    effects
}

/// Maps the index of each request whose step succeeded to the end of that step. The step records the
/// request just before it ends.
fn acknowledgements(history: &History) -> BTreeMap<u64, u64> {
    let steps = history.faults().steps.iter().filter(|step| step.value.is_satisfied());
    let acknowledged = steps.filter_map(|At { index, time_ns, value }| {
        let StepKind::DeleteRecords { before: requested, .. } = value.kind else { return None };
        let last = history.extra[..history.extra.partition_point(|it| it.index < *index)].last()?;
        matches!(last.value, ExtraValue::Deleted { before, .. } if before == requested)
            .then_some((last.index, *time_ns))
    });
    acknowledged.collect()
}
