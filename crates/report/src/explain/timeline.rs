//! Merges client operations, faults, replica samples and broker logs into one timeline.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::Path;

use checkers::{FaultWindow, times_of};
use checkers::{Verdict, is_of_commits};
use diagnosis::history_lines::source_of;
use diagnosis::{Basis, Diagnosis, Fault, bears_on, events_of, probes_of};
use history::decision::DecisionValue;
use history::source::Origin;
use history::{At, CommitPhase, Effect, History};
use rig::store::RunDir;
use rig::store::input::Input;
use serde::Serialize;

use super::decision_events::decision_events;
use super::lane_events::lane_events;
use super::other_evidence::other_evidence;
use super::subject::Subject;
use super::{broker_events, node_logs};
use crate::application_events::{Selection, application_events};
use crate::fault_context::from_requests;
use crate::offset_events::{
    PartitionOffset, events_at, fault_event, label, log, sample_event, send_events,
};
use crate::timeline_event::{Actor, OffsetEvent};
use crate::transaction_events::cited_events;

/// Maximum gap between two faults of the same timeline.
const GAP_NS: u64 = 5_000_000_000;
/// Time included after the last cited event.
const AFTER_NS: u64 = 1_000_000_000;
/// Extra time included for imported logs, which covers Kafka's default session and lag timeouts.
const LOG_MARGIN_NS: u64 = 60_000_000_000;

/// The number of imported events that the timeline of a finding shows before its last evidence.
const MAX_LOGGED_EVENTS: usize = 80;

/// A history, and the files and clock that its timelines refer to.
pub struct Context<'a> {
    pub history: &'a History,
    pub verdict: &'a Verdict,
    pub(crate) history_file: &'a str,
    pub run_dir: Option<&'a Path>,
    /// The Unix time of the history's start. Node logs are omitted without it.
    pub started_ns: Option<i64>,
}

impl<'a> Context<'a> {
    pub fn of(input: &'a Input) -> Self {
        let run_dir = input.run_dir.as_ref().map(RunDir::path);
        let name = input.path.file_name().and_then(|name| name.to_str());
        Self {
            history: &input.history,
            verdict: &input.verdict,
            history_file: name.filter(|_| run_dir.is_none()).unwrap_or("history.jsonl"),
            run_dir,
            started_ns: input.started_ns(),
        }
    }
}

/// One line of a timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// Nanoseconds since the start of the history. Meaningless unless `timed`.
    pub time_ns: i64,
    pub timed: bool,
    /// File and line, such as `history.jsonl:12`.
    #[serde(rename = "place")]
    pub(crate) location: String,
    #[serde(rename = "who")]
    pub(crate) actor: Actor,
    #[serde(rename = "what")]
    pub description: String,
    /// True if the finding cites this event as evidence.
    pub(crate) cited: bool,
    #[serde(skip)]
    pub(super) role: Role,
}

/// What an entry contributes to a timeline that has no room for all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It starts a fault that can have affected the partition before the harm was done.
    Fault {
        label: String,
        end_ns: Option<i64>,
    },
    /// It changes the partition's state before the harm was done.
    Change,
    /// It decides what a cited request of a lane means.
    Request,
    /// It is the controller's state that a cited election replaced.
    Replaced,
    /// It is a later change, or concerns the subject's record.
    Context,
    Detail,
}

/// Returns the events that concern `subject`, in chronological order.
pub(super) fn timeline(context: &Context, subject: &Subject) -> Vec<Entry> {
    let history = context.history;
    let Some(partition) = &subject.partition else { return Vec::new() };
    let diagnosis = subject.diagnoses.first().filter(|it| it.partition == subject.partition);
    let decisive = diagnosis.map_or(&subject.cited, |it| &it.events);
    let cited: BTreeSet<u64> = decisive.iter().chain(&subject.cited).copied().collect();
    let faults = from_requests(history, &context.verdict.stats.fault_windows);
    let window = subject.anomaly.as_ref().and_then(|_| window(history, decisive, &faults));
    let window = window.unwrap_or(0..=u64::MAX);

    // The state of replicas does not bear on what an application did.
    let is_of_application = diagnosis.map_or(subject.application_id.is_some(), |it| {
        it.cause.starts_with("application.") && it.basis == Basis::Observed
    });
    let replicated = diagnosis.and_then(Diagnosis::replicated_partition).unwrap_or(partition);
    let mut events = leader_changes(history, replicated, &window, &cited);
    // Nor do the replicas of a partition store its groups' offsets.
    let is_of_group =
        replicated == partition && subject.anomaly.as_deref().is_some_and(is_of_commits);
    events.retain(|it| !is_of_application && (!is_of_group || cited.contains(&(it.line - 1))));
    events.extend(commit_events(history, partition, &cited));
    let mut changes: BTreeSet<u64> = events.iter().map(|it| it.line - 1).collect();
    events.extend(
        history
            .nemesis
            .iter()
            .filter(|it| window.contains(&it.time_ns))
            .filter_map(|it| fault_event(history, it)),
    );
    let sends = log(history, partition).into_iter().flat_map(|log| &log.sends);
    let sends = sends.filter(|sent| cited.contains(&history.op(sent.op).completed.into()));
    events.extend(sends.filter_map(|sent| send_events(history, sent).pop()));
    events.extend(cited_events(history, partition, &cited));
    events.extend(decision_events(history, replicated, &cited));
    events.extend(lane_events(history, &cited));
    if history.declared_application().is_some() && log(history, partition).is_none() {
        let ends = diagnosis.iter().flat_map(|it| &it.ids).flat_map(|(first, last)| [first, last]);
        let ids = ends.chain(&subject.application_id).map(String::as_str).collect();
        let selection =
            Selection { partition, ids, offset: None, window: window.clone(), cited: &cited };
        events.extend(application_events(history, &selection));
    }
    // The record's own events extend to the final reads, and so would add every later fault.
    let is_explained = subject.application_id.is_some() && subject.anomaly.is_some();
    if let Some(record) = subject.record.as_ref().filter(|_| !is_explained) {
        events.extend(
            events_at(history, &PartitionOffset::new(partition, record.offset)).unwrap_or_default(),
        );
    }
    let log_window =
        window.start().saturating_sub(LOG_MARGIN_NS)..=window.end().saturating_add(LOG_MARGIN_NS);
    let mut untimed = BTreeSet::new();
    let mut logged = events_of(history, partition);
    logged.retain(|it| it.value.wall_ns.is_none() || log_window.contains(&it.time_ns));
    logged.retain(|it| {
        cited.contains(&it.index) || broker_events::describe(&it.value.change).is_some()
    });
    // The evidence of a finding can span weeks, so keep only the events nearest to its end.
    let end = logged.partition_point(|it| decisive.iter().any(|index| it.index <= *index));
    let near = end.saturating_sub(MAX_LOGGED_EVENTS)..end + MAX_LOGGED_EVENTS / 4;
    for (position, event) in logged.into_iter().enumerate() {
        untimed.extend(event.value.wall_ns.is_none().then_some(event.index));
        if subject.anomaly.is_none() || near.contains(&position) || cited.contains(&event.index) {
            changes.insert(event.index);
            let text = broker_events::describe_cited(&event.value.change);
            events.extend(
                text.map(|text| {
                    OffsetEvent::new(event.index, event.time_ns, &event.value.node, text)
                }),
            );
        }
    }

    let all = other_evidence(history, partition, diagnosis, &cited).into_iter().chain(events);
    let by_index: BTreeMap<u64, OffsetEvent> = all.map(|it| (it.line - 1, it)).collect();
    let decisive_event = diagnosis.map(Diagnosis::decisive_event).or(cited.last().copied());
    let causes = Causes { history, decisive_event: decisive_event.unwrap_or(u64::MAX), changes };
    let mut roles = causes.roles(replicated, &by_index, &cited);
    let entries = by_index.into_iter().map(|(index, event)| Entry {
        time_ns: i64::try_from(event.time_ns).unwrap_or(i64::MAX),
        timed: !untimed.contains(&index) && !history.source.origin(index).has(Origin::UNTIMED),
        location: source_of(history, index)
            .unwrap_or_else(|| format!("{}:{}", context.history_file, event.line)),
        actor: event.actor,
        description: event.description,
        cited: cited.contains(&index),
        role: roles.remove(&index).unwrap_or(Role::Detail),
    });
    let node_window = if subject.record.is_some() { &log_window } else { &window };
    let mut entries: Vec<_> = entries.collect();
    if !is_of_application {
        entries.extend(node_log_entries(context, replicated, node_window));
    }
    entries.sort_by_key(|entry| entry.time_ns);
    entries
}

/// Returns the cited commits of a group, and the cited fetches of its offsets.
fn commit_events(history: &History, partition: &str, cited: &BTreeSet<u64>) -> Vec<OffsetEvent> {
    let commits = history.commits.iter().filter(|it| cited.contains(&it.index)).filter_map(|it| {
        let (offset, group) = (it.value.offsets.get(partition)?, &it.value.group);
        let state = match it.value.phase {
            CommitPhase::Asked => "sent",
            CommitPhase::Acknowledged => "acknowledged",
            CommitPhase::Unknown => "failed or timed out",
        };
        let text = format!("commit of offset {offset} for group {group}: {state}");
        Some(OffsetEvent::new(it.index, it.time_ns, "consumer", text))
    });
    let fetches =
        history.committed.iter().filter(|it| cited.contains(&it.index)).filter_map(|it| {
            let found = it
                .value
                .offsets
                .get(partition)?
                .map_or("no offset".to_owned(), |it| format!("offset {it}"));
            let text = format!("OffsetFetch for group {}: {found}", it.value.group);
            Some(OffsetEvent::new(it.index, it.time_ns, "consumer", text))
        });
    commits.chain(fetches).collect()
}

/// What decides the roles of a timeline's events.
struct Causes<'a> {
    history: &'a History,
    decisive_event: u64,
    /// The indices of the events that change the partition's state.
    changes: BTreeSet<u64>,
}

impl Causes<'_> {
    fn roles(
        &self,
        partition: &str,
        events: &BTreeMap<u64, OffsetEvent>,
        cited: &BTreeSet<u64>,
    ) -> BTreeMap<u64, Role> {
        let Self { history, decisive_event, changes } = self;
        let of_nemesis: BTreeSet<u64> = history.nemesis.iter().map(|it| it.index).collect();
        let others = events.keys().filter(|index| !of_nemesis.contains(index)).map(|index| {
            let is_cause = changes.contains(index) && index <= decisive_event;
            let is_request = history.lanes.binary_search_by_key(index, |it| it.index).is_ok();
            let is_decision = history.decisions.binary_search_by_key(index, |it| it.index).is_ok();
            let role = match (is_request, is_decision, is_cause) {
                (true, ..) => Role::Request,
                (_, true, _) => Role::Replaced,
                (.., true) => Role::Change,
                _ => Role::Context,
            };
            (*index, role)
        });
        let probes = probes_of(history, partition);
        let faults = history.all_faults().possible().filter_map(|fault| {
            let (requested, injected) = (fault.requested.index, fault.injected().index);
            let is_cited = cited.contains(&injected);
            // A slow fault acts from its request on.
            let index =
                if events.contains_key(&requested) && !is_cited { requested } else { injected };
            let is_cause = requested <= *decisive_event && bears_on(history, fault, &probes);
            let (label, end_ns) = match controller_returns_ns(history, fault) {
                Some(end_ns) => (format!("{}: nothing committed", label(fault)), Some(end_ns)),
                None => (label(fault), fault.heal_requested.map(|it| it.time_ns)),
            };
            let end_ns = end_ns.and_then(|it| i64::try_from(it).ok());
            let is_plain = fault.is_verified() && fault.id.is_some() && fault.targets.key.is_none();
            let role = if is_plain { Role::Fault { label, end_ns } } else { Role::Change };
            (is_cause || is_cited).then_some((index, role))
        });
        others.chain(faults).collect()
    }
}

/// Returns when the next controller committed its first change, if `fault` has crashed the only active one
/// and that was after the heal. A restart can take much longer than its heal.
fn controller_returns_ns(history: &History, fault: &Fault) -> Option<u64> {
    let has_no_replicas = |node: &String| history.probed.find(node).is_none();
    if !fault.has_any(&[Effect::Crash]) || !fault.nodes().iter().any(has_no_replicas) {
        return None;
    }
    let epoch = |it: &At<DecisionValue>| match it.value {
        DecisionValue::Batch { epoch, .. } => Some((epoch, it.time_ns)),
        _ => None,
    };
    let position = history.decisions.partition_point(|it| it.index < fault.injected().index);
    let (earlier, later) = history.decisions.split_at(position);
    let (before, _) = earlier.iter().rev().find_map(epoch)?;
    let (after, time_ns) = later.iter().find_map(epoch)?;
    (before < after && time_ns > fault.heal_requested?.time_ns).then_some(time_ns)
}

/// Returns the time range of a timeline. It ends shortly after the last of `events`, and extends
/// back over the preceding faults while they are at most [`GAP_NS`] apart.
fn window(
    history: &History,
    events: &[u64],
    faults: &[FaultWindow],
) -> Option<RangeInclusive<u64>> {
    let times = times_of(history, events.iter().copied());
    let (first, last) = (*times.values().min()?, *times.values().max()?);
    // A state can stay stuck long after the faults that caused it.
    let is_calm = faults.iter().all(|fault| fault.end_ns < first || last < fault.start_ns);
    let healed = faults.iter().map(|fault| fault.end_ns).filter(|end_ns| *end_ns < first).max();
    let mut from = healed.filter(|_| is_calm).unwrap_or(first);
    while let Some(earlier) = faults
        .iter()
        .filter(|fault| fault.start_ns < from && fault.end_ns.saturating_add(GAP_NS) >= from)
        .map(|fault| fault.start_ns)
        .min()
    {
        from = earlier;
    }
    Some(from..=last.saturating_add(AFTER_NS))
}

/// Returns the samples within `window` that show a new leader or ISR, and those in `cited`.
fn leader_changes(
    history: &History,
    partition: &str,
    window: &RangeInclusive<u64>,
    cited: &BTreeSet<u64>,
) -> Vec<OffsetEvent> {
    let mut last: Option<(i32, BTreeSet<i32>)> = None;
    let mut events = Vec::new();
    for probe in
        probes_of(history, partition).into_iter().filter(|it| window.contains(&it.answered_ns))
    {
        let state = (probe.state.leader_epoch, probe.state.isr.iter().copied().collect());
        // Ignore stale state from a deposed leader.
        let is_change =
            probe.leads && last.as_ref().is_none_or(|last| state.0 >= last.0 && state != *last);
        if is_change || cited.contains(&probe.index) {
            events.push(sample_event(history, probe));
        }
        if is_change {
            last = Some(state);
        }
    }
    events
}

fn node_log_entries(
    context: &Context,
    partition: &str,
    window: &RangeInclusive<u64>,
) -> Vec<Entry> {
    let Some((run_dir, started_ns)) = context.run_dir.zip(context.started_ns) else {
        return Vec::new();
    };
    let mut entries = Vec::new();
    for node_logs::Matches { node, file, lines } in node_logs::search(run_dir, partition) {
        entries.extend(lines.into_iter().map(|line| Entry {
            time_ns: line.time_ns - started_ns,
            timed: true,
            location: format!("{file}:{}", line.line),
            actor: Actor::from(&node),
            description: line.text,
            cited: false,
            role: Role::Detail,
        }));
    }
    entries.retain(|entry| window.contains(&u64::try_from(entry.time_ns).unwrap_or(0)));
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_commit_is_shown_by_its_own_events() {
        let lines = [
            ("commit", r#""id":0,"phase":"acknowledged","offsets":{"t-0":13}"#),
            ("commit", r#""id":1,"phase":"asked","offsets":{"t-0":14}"#),
            ("committed", r#""asked_ns":1,"offsets":{"t-0":null}"#),
        ];
        let line = |(index, (f, value))| {
            format!(
                r#"{{"index":{index},"time":{index},"process":"observer","type":"info","f":"{f}","value":{{"group":"g",{value}}}}}"#
            ) + "\n"
        };
        let text: String = lines.into_iter().enumerate().map(line).collect();
        let events = commit_events(&History::read(text.as_bytes()).unwrap(), "t-0", &[0, 2].into());
        assert_eq!(
            events.iter().map(|it| &it.description).collect::<Vec<_>>(),
            ["commit of offset 13 for group g: acknowledged", "OffsetFetch for group g: no offset"]
        );
    }

    #[test]
    fn timeline_starts_at_the_first_of_closely_spaced_faults() {
        let line = r#"{"index":0,"time":30000000000,"process":"observer","type":"info","f":"recovery","value":{}}"#;
        let history = History::read(format!("{line}\n").as_bytes()).unwrap();
        let fault = |start_s: u64, end_s: u64| FaultWindow {
            start_ns: start_s * 1_000_000_000,
            end_ns: end_s * 1_000_000_000,
            ..FaultWindow::default()
        };
        let of = |faults: &[FaultWindow]| window(&history, &[0], faults).unwrap();
        assert_eq!(of(&[]), 30_000_000_000..=31_000_000_000);
        let faults = [fault(1, 2), fault(10, 15), fault(18, 29), fault(40, 50)];
        assert_eq!(of(&faults), 10_000_000_000..=31_000_000_000);
        assert_eq!(of(&faults[..2]), 10_000_000_000..=31_000_000_000);
    }
}
