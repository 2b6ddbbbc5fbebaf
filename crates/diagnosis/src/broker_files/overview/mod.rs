//! Summarizes imported broker files and client logs for the person on call.
//!
//! | purpose | file |
//! |---|---|
//! | elections, ISR shrinks and offline periods | `activity.rs` |
//! | warnings and errors | `entries.rs` |
//! | unrecognized messages that kept repeating | `repeating.rs` |
//! | the errors of known bugs | `known_errors.rs` |
//! | what clients logged, and what the brokers did then | `clients.rs`, `client_finding.rs`, `client_text.rs`, `client_positions.rs`, `client_context.rs` |
//! | configs that permitted a loss | `advice.rs` |
//!
//! - Partitions are listed if they had an election, an ISR shrink, a truncation, an unhealthy period
//!   or an early deletion, in the order `lost`, `at-risk`, `unavailable`, `degraded`, `changed`.
//! - A deletion is early if it has a `retention.*` or `topic.*` cause, or follows from
//!   `DeleteRecords`, `retention.bytes` or a `retention.ms` below one hour.
//! - Replicas are compared at the offsets that they share. In compacted topics, holes and CRCs are
//!   ignored.
//! - A transaction without a marker in any segment is hanging if it is 15 minutes older than a
//!   later record.

mod activity;
mod advice;
mod client_context;
mod client_finding;
mod client_positions;
mod client_text;
mod clients;
mod entries;
mod known_errors;
mod repeating;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::broker::{BrokerChange as Change, METADATA_LOG};
use history::{LogLevel, OtherLines};
use serde::Serialize;

pub(crate) use self::activity::Activity;
pub use self::advice::Advice;
pub use self::client_finding::{ClientFinding, Impact};
pub use self::entries::{LogEntries, Unexplained};
pub use self::known_errors::KNOWN_ERRORS;
pub(crate) use self::known_errors::KnownError;
pub use self::repeating::Repeating;
use super::health::{Condition, Health, Period};
pub use super::offsets::Missing;
use super::replica_files::{Comparison, OpenTransaction};
use super::survey::survey;
use crate::evidence::broker_logs::{BrokerLogs, data_files};
use crate::evidence::faults::broker_id;
use crate::finding::{Basis, Diagnosis, Risk, Severity};

/// Everything that the broker files of one incident show.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Overview {
    pub examined: Examined,
    /// The partitions with any finding or activity, worst first.
    pub partitions: Vec<PartitionSummary>,
    /// The periods in which a node, partition or group was unhealthy, in the order of their start.
    pub unhealthy: Vec<Period>,
    /// The unrecognized messages that a node kept logging, worst first.
    pub repeating: Vec<Repeating>,
    /// The offsets without which the files cannot rule out a loss, most important first.
    pub missing: Vec<Missing>,
    /// What clients logged, worst first.
    pub clients: Vec<ClientFinding>,
    pub log_entries: LogEntries,
    /// `None` if every line was recognized.
    pub other_lines: Option<OtherLines>,
    #[serde(skip)]
    pub known_errors: Vec<KnownError>,
    pub replicas: Vec<Comparison>,
    pub open_transactions: Vec<OpenTransaction>,
    pub configs: Vec<Advice>,
    /// Known bugs that fit. The caller supplies them, since the checkers do not know any.
    pub candidates: Vec<Candidate>,
}

impl Overview {
    /// Returns the worst severity of any finding.
    pub fn severity(&self) -> Option<Severity> {
        let partitions = self.partitions.iter().map(|it| it.severity);
        let periods = self.unhealthy.iter().map(|it| it.severity);
        let repeating = self.repeating.first().map(|_| Severity::Degraded);
        partitions
            .chain(periods)
            .chain(repeating)
            .chain(self.clients.iter().map(|it| it.severity))
            .max()
    }

    /// Adds `periods` to the partitions, which are sorted by name, and drops the uneventful ones.
    fn add_periods(&mut self, periods: Vec<Period>) {
        for period in &periods {
            let position =
                |name| self.partitions.binary_search_by(|it| it.partition.cmp(name)).ok();
            let Some(position) = period.partition.as_ref().and_then(position) else { continue };
            let summary = &mut self.partitions[position];
            summary.severity = summary.severity.max(period.severity);
            summary.activity.add_period(period);
            summary.conditions.extend(period.is_alarm().then_some(period.condition));
        }
        self.partitions
            .retain(|it| it.activity.total() + it.at_risk.len() + it.conditions.len() > 0);
        self.unhealthy = periods;
    }
}

/// The extent of the input.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent fields of the JSON output")]
pub struct Examined {
    /// The nodes that logged an event.
    pub nodes: BTreeSet<String>,
    /// The brokers that are named as replicas, but logged no event.
    pub missing_nodes: BTreeSet<String>,
    /// The brokers whose logs end before a leader began an epoch with them, which they would log.
    pub incomplete_nodes: BTreeSet<String>,
    /// The brokers whose logs begin during their startup, and so may omit a recovery or a truncation.
    pub late_nodes: BTreeSet<String>,
    pub releases: BTreeSet<String>,
    pub partitions: usize,
    /// True if there are logs of brokers or controllers.
    pub has_logs: bool,
    /// True if there is any file of a broker or controller.
    pub has_broker_files: bool,
    pub client_logs: usize,
    /// True if a client log mentions a producer.
    pub has_producer: bool,
    /// The text files that were skipped, because they have no known format.
    pub skipped_text: Vec<String>,
    /// The logs of other servers, each with the name of its product.
    pub other_products: BTreeMap<String, String>,
    /// The client logs in which no entry is recognizably from a Kafka client.
    pub unattributed_logs: Vec<String>,
    /// True if there is output of `kafka-transactions find-hanging`.
    pub has_transaction_search: bool,
    /// The number of events from logs.
    pub events: usize,
    /// The Unix times of the first and last event, in nanoseconds.
    pub period_ns: Option<(i64, i64)>,
    /// True if any node logged a change of its role, as in `state-change.log`.
    pub has_role_changes: bool,
    pub batches: usize,
    pub crashes: usize,
    pub failed_log_dirs: usize,
    /// The largest lag that `kafka-consumer-groups` shows for one partition.
    pub max_consumer_lag: Option<i64>,
    /// True if the clients' records prove a loss on a partition that no broker file mentions.
    #[serde(skip)]
    pub has_loss_only_in_clients: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PartitionSummary {
    pub partition: String,
    pub severity: Severity,
    #[serde(flatten)]
    pub activity: Activity,
    /// The conditions of its unhealthy periods, except routine ones.
    pub conditions: BTreeSet<Condition>,
    /// Worst first.
    pub at_risk: Vec<AtRisk>,
}

/// A range of offsets that a finding concerns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AtRisk {
    pub severity: Severity,
    pub cause: String,
    pub basis: Basis,
    pub first_offset: Option<i64>,
    /// `None` if the files do not show where the range ends.
    pub last_offset: Option<i64>,
    /// True if the range may extend beyond `last_offset`.
    pub is_lower_bound: bool,
    /// The Kafka release at the time.
    pub release: Option<String>,
}

/// A known Kafka bug whose symptom and release fit a finding. Only a reproduction can confirm it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Candidate {
    pub cause: String,
    /// The logged release, if any.
    pub release: Option<String>,
    pub title: Option<String>,
    pub link: String,
    /// The releases on which Highwater reproduces the bug.
    pub seen_in: String,
    pub fixed: Option<String>,
}

/// Returns `None` if `history` has no broker files or client logs. The losses among `diagnoses` replace what the
/// logs alone suggest about the same offsets.
pub fn overview(history: &History, diagnoses: &[Diagnosis]) -> Option<Overview> {
    // The log of a healthy broker may have no event.
    let count = |format| history.source.info.files.iter().filter(|it| it.format == format).count();
    let (has_log, client_logs) = (count("broker log") > 0, count("client log"));
    let has_other = history.source.info.files.iter().any(|it| it.other_product.is_some());
    if !has_log && !has_other && client_logs == 0 && history.broker_events.is_empty() {
        return None;
    }
    let logs = BrokerLogs::new(history);
    let mut losses: BTreeMap<&str, Vec<&Diagnosis>> = BTreeMap::new();
    for loss in diagnoses.iter().filter(|it| it.ids.is_some()) {
        losses.entry(loss.partition.as_deref().unwrap_or_default()).or_default().push(loss);
    }
    let mut overview = Overview { examined: examined(history, &logs), ..Overview::default() };
    overview.examined.has_logs |= has_log;
    overview.examined.has_broker_files |= has_log;
    overview.examined.client_logs = client_logs;
    overview.examined.has_loss_only_in_clients =
        losses.keys().any(|it| !logs.partitions.contains_key(it));
    let skipped = history.source.info.files.iter().filter(|it| it.is_skipped());
    let texts = skipped.filter(|it| it.skipped.values().any(|rows| rows.first_line.is_some()));
    overview.examined.skipped_text = texts.map(|it| it.name.clone()).collect();
    let names: BTreeSet<&str> = logs.partitions.keys().chain(losses.keys()).copied().collect();
    let mut advice = advice::Collector::default();
    let mut health = Health::new(history);
    for partition in names {
        let mut survey = survey(history, &logs, partition);
        let risks = with_losses(std::mem::take(&mut survey.risks), losses.get(partition));
        let activity = Activity::of(&logs, partition, &survey.incarnations, &risks);
        advice.add(&logs, partition, &activity, &risks);
        health.add(&logs, partition, &survey.incarnations);
        overview.missing.extend(survey.missing);
        overview.replicas.extend(survey.comparison);
        overview.open_transactions.extend(survey.transactions);
        let severity = risks.iter().map(|it| it.severity).fold(Severity::Changed, Ord::max);
        let at_risk = risks.into_iter().map(|Risk { severity, first, diagnosis }| AtRisk {
            severity,
            basis: diagnosis.basis,
            first_offset: first,
            last_offset: diagnosis.offsets.map(|(_, last)| last),
            is_lower_bound: diagnosis.is_lower_bound,
            release: logs.release(diagnosis.last_event()).map(str::to_owned),
            cause: diagnosis.cause,
        });
        let (partition, at_risk) = (partition.to_owned(), at_risk.collect());
        overview.partitions.push(PartitionSummary {
            partition,
            severity,
            activity,
            conditions: BTreeSet::new(),
            at_risk,
        });
    }
    overview.add_periods(health.finish());
    overview.missing.sort_by_key(|it| (it.partition.starts_with("__"), !it.has_failure));
    overview.log_entries = LogEntries::of(history);
    overview.repeating = repeating::find(history);
    let named = overview.repeating.iter().flat_map(|it| it.entries.partitions.keys());
    let named = named.filter(|it| !logs.partitions.contains_key(it.as_str()));
    overview.examined.partitions += named.collect::<BTreeSet<_>>().len();
    overview.clients = clients::findings(history, &logs, &overview.unhealthy);
    overview.known_errors = known_errors::find(history, &logs);
    overview.other_lines = history.broker_events.iter().find_map(|it| match &it.value.change {
        Change::OtherLines(lines) => Some((**lines).clone()),
        _ => None,
    });
    overview.examined.has_producer =
        overview.other_lines.as_ref().is_some_and(|it| it.has_producer);
    overview.other_lines.take_if(|it| it.count == 0);
    if !overview.examined.has_broker_files {
        // The verdict on the clients' records says more than their quiet logs.
        let is_quiet = overview.clients.iter().all(|it| it.impact == Impact::InitialPosition)
            && overview.log_entries.unexplained.iter().all(|it| it.level < LogLevel::Error);
        if !history.operations.is_empty() && is_quiet {
            return None;
        }
        overview.partitions.clear();
    }
    overview.partitions.sort_by_cached_key(|it| {
        let worst = it.at_risk.iter().filter(|risk| risk.severity == it.severity);
        let ranges = worst.filter_map(|it| it.first_offset.zip(it.last_offset));
        let offsets = ranges.map(|(first, last)| last.abs_diff(first).saturating_add(1));
        let is_internal = it.partition.starts_with("__");
        let offsets = offsets.fold(0, u64::saturating_add);
        Reverse((it.severity, !is_internal, offsets, it.activity.offline_ms, it.activity.total()))
    });
    overview.open_transactions.sort_by_key(|it| Reverse(it.age_ms));
    overview.configs = advice.finish(history);
    Some(overview)
}

/// Adds the losses that client records prove, and sorts the result.
fn with_losses(mut risks: Vec<Risk>, losses: Option<&Vec<&Diagnosis>>) -> Vec<Risk> {
    let losses = losses.map_or(&[][..], Vec::as_slice);
    let cited: BTreeSet<u64> = losses.iter().flat_map(|it| &it.events).copied().collect();
    let firsts: BTreeSet<i64> = losses.iter().filter_map(|it| Some(it.offsets?.0)).collect();
    // A producer's log can end before the leader's, and then proves only the start of a loss.
    let ends = risks.iter().filter_map(|it| it.diagnosis.offsets);
    let ends: BTreeMap<i64, i64> = ends.collect();
    risks.retain(|risk| {
        let is_cited = cited.contains(&risk.diagnosis.last_event());
        !is_cited && risk.first.is_none_or(|first| !firsts.contains(&first))
    });
    let proven = losses.iter().map(|&loss| {
        let mut diagnosis = loss.clone();
        diagnosis.is_lower_bound |=
            loss.offsets.is_some_and(|(first, last)| ends.get(&first) > Some(&last));
        Risk { severity: Severity::Lost, first: loss.offsets.map(|(first, _)| first), diagnosis }
    });
    risks.splice(..0, proven);
    risks.sort_by_key(|it| (Reverse(it.severity), it.diagnosis.is_symptom()));
    risks
}

fn examined(history: &History, logs: &BrokerLogs) -> Examined {
    let mut examined = Examined { partitions: logs.partitions.len(), ..Examined::default() };
    let (mut nodes, mut brokers) = (BTreeSet::new(), BTreeSet::new());
    let mut other_files = data_files(&history.broker_events);
    let described = history.source.info.files.iter().filter(|it| it.format == "describe output");
    other_files.extend(described.map(|it| it.name.as_str()));
    for file in &history.source.info.files {
        match file.other_product.as_deref() {
            Some("") => examined.unattributed_logs.push(file.name.clone()),
            Some(name) => examined.other_products.extend([(file.name.clone(), name.to_owned())]),
            None => {}
        }
    }
    for event in history.broker_events.iter().map(|it| &it.value) {
        examined.has_broker_files |= event.change.is_from_cluster();
        match &event.change {
            change if !change.is_from_cluster() => continue,
            Change::Contents { batches, .. } => {
                examined.batches += batches.len();
                continue;
            }
            Change::TransactionSearch => {
                examined.has_transaction_search = true;
                continue;
            }
            Change::Transactions { .. }
            | Change::Records { .. }
            | Change::Segment { .. }
            | Change::SegmentDamage { .. }
            | Change::Checkpoint { .. } => continue,
            Change::GroupOffset { committed: Some(from), log_end: Some(to), .. } => {
                examined.max_consumer_lag =
                    examined.max_consumer_lag.max(Some(to.saturating_sub(*from)));
            }
            Change::Version { version } => examined.releases.extend([version.clone()]),
            Change::Leader { isr, .. } => {
                examined.has_role_changes = true;
                brokers.extend(isr.iter().flatten());
            }
            Change::Follower { leader, .. } => {
                examined.has_role_changes = true;
                brokers.extend(leader);
            }
            Change::Isr { isr: ids } | Change::Assigned { replicas: ids } => brokers.extend(ids),
            Change::UncleanStart => examined.crashes += 1,
            Change::LogDirFailed { .. } => examined.failed_log_dirs += 1,
            _ => {}
        }
        let is_own_line = !matches!(
            event.change,
            Change::LastLine | Change::PreviousRole { .. } | Change::Recurrence(_)
        );
        examined.events += usize::from(is_own_line);
        let is_logged = !other_files.contains(event.file.as_str());
        examined.has_logs |= is_logged;
        examined.has_role_changes |= event.node == METADATA_LOG;
        nodes
            .extend((is_logged || broker_id(&event.node).is_none()).then_some(event.node.as_str()));
        if let Some(time) = event.wall_ns {
            let (first, last) = examined.period_ns.unwrap_or((time, time));
            examined.period_ns = Some((first.min(time), last.max(time)));
        }
    }
    let named = brokers.into_iter().map(|id: &i32| format!("n{id}"));
    examined.missing_nodes = named.filter(|node| !nodes.contains(node.as_str())).collect();
    examined.incomplete_nodes = incomplete_nodes(history);
    examined.late_nodes = late_nodes(history);
    examined.nodes = nodes.into_iter().map(str::to_owned).collect();
    examined
}

fn late_nodes(history: &History) -> BTreeSet<String> {
    let mut is_late = BTreeMap::new();
    for event in history.broker_events.iter().map(|it| &it.value) {
        if matches!(event.change, Change::Started | Change::ControllerStarted | Change::Ready) {
            is_late.entry(&event.node).or_insert(event.change == Change::Ready);
        }
    }
    is_late.into_iter().filter(|it| it.1).map(|(node, _)| node.clone()).collect()
}

fn incomplete_nodes(history: &History) -> BTreeSet<String> {
    /// Allows for clock skew, and for the time that metadata takes to reach a follower.
    const MARGIN_NS: i64 = 2_000_000_000;
    let (mut last_line, mut last_role) = (BTreeMap::new(), BTreeMap::new());
    for event in history.broker_events.iter().map(|it| &it.value) {
        let Some(time_ns) = event.wall_ns.filter(|_| event.change.is_from_cluster()) else {
            continue;
        };
        last_line.extend(broker_id(&event.node).zip(Some(time_ns)));
        if let Change::Leader { isr: Some(isr), .. } = &event.change {
            last_role.extend(isr.iter().map(|id| (*id, time_ns)));
        }
    }
    let ends_early = |(id, end_ns): &(i32, i64)| {
        last_role.get(id).is_some_and(|it| it.saturating_sub(*end_ns) > MARGIN_NS)
    };
    last_line.into_iter().filter(ends_early).map(|(id, _)| format!("n{id}")).collect()
}
