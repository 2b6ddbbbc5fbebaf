//! Adds up the warnings and errors of all nodes and files.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::broker::BrokerChange;
use history::{Disposition, LogLevel};
use serde::Serialize;

use crate::finding::history_lines::source_of;

/// Every `WARN`, `ERROR` and `FATAL` entry is counted in exactly one place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LogEntries {
    pub explained: u64,
    /// The numbers of harmless entries, by reason.
    pub harmless: BTreeMap<String, u64>,
    /// The highest level first. Errors are in the order of their first entry, and warnings by count.
    pub unexplained: Vec<Unexplained>,
}

/// The entries with one level, template and root exception.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unexplained {
    pub level: LogLevel,
    /// Empty for the entries that exceeded the limit of distinct templates.
    pub template: String,
    pub exception: Option<String>,
    pub example: String,
    /// The message of the example's root exception.
    pub detail: Option<String>,
    pub nodes: BTreeSet<String>,
    pub count: u64,
    /// The Unix times of the first and last entry, in nanoseconds.
    pub period_ns: Option<(i64, i64)>,
    /// The file and line of the first entry.
    pub source: Option<String>,
    /// True if another program's logger wrote them, and they do not mention Kafka.
    pub is_foreign: bool,
}

impl LogEntries {
    pub(super) fn of(history: &History) -> Self {
        let (mut entries, mut positions) = (Self::default(), BTreeMap::new());
        for event in &history.broker_events {
            let (BrokerChange::Messages(it) | BrokerChange::ClientMessages(it)) =
                &event.value.change
            else {
                continue;
            };
            let total = match &it.disposition {
                Disposition::Explained => &mut entries.explained,
                Disposition::Harmless(reason) => {
                    entries.harmless.entry(reason.clone()).or_default()
                }
                Disposition::Unexplained => {
                    let key = (it.level, &it.template, &it.exception);
                    let position = *positions.entry(key).or_insert_with(|| {
                        entries.unexplained.push(Unexplained {
                            level: it.level,
                            template: it.template.clone(),
                            exception: it.exception.clone(),
                            example: it.example.clone(),
                            detail: it.detail.clone(),
                            nodes: BTreeSet::new(),
                            count: 0,
                            period_ns: event.value.wall_ns.map(|ns| (ns, ns)),
                            source: source_of(history, event.index),
                            is_foreign: it.is_foreign,
                        });
                        entries.unexplained.len() - 1
                    });
                    let group = &mut entries.unexplained[position];
                    group.is_foreign &= it.is_foreign;
                    group.nodes.insert(event.value.node.clone());
                    if let Some(((_, last), first)) =
                        group.period_ns.as_mut().zip(event.value.wall_ns)
                    {
                        *last = first.saturating_add_unsigned(it.span_ns).max(*last);
                    }
                    &mut group.count
                }
            };
            *total = total.saturating_add(it.count);
        }
        let frequency = |it: &Unexplained| (it.level == LogLevel::Warn).then_some(it.count);
        entries.unexplained.sort_by_key(|it| Reverse((it.level, frequency(it))));
        entries
    }
}
