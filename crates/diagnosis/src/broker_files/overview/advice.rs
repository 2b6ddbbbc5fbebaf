//! Names the configs that permitted each finding, and what to change.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use history::History;
use history::broker::BrokerChange;
use history::decision::UNCLEAN_ELECTION;
use serde::Serialize;

use super::activity::Activity;
use crate::causes::{Cause, Weakness};
use crate::evidence::broker_logs::{BrokerLogs, Config};
use crate::finding::history_lines::source_of;
use crate::finding::{Risk, Severity};

/// A config that permitted a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Advice {
    pub name: String,
    /// The logged value. `None` if the logs do not show it.
    pub value: Option<String>,
    /// The file and line of `value`.
    pub source: Option<String>,
    /// What to change, in complete sentences.
    pub change: &'static str,
}

/// The distinct advice so far: its highest severity, its order, and the event that shows the value.
#[derive(Default)]
pub(super) struct Collector(BTreeMap<(String, Option<String>, &'static str), Rank>);

type Rank = (Reverse<Severity>, usize, Option<u64>);

impl Collector {
    pub(super) fn add<'a>(
        &mut self,
        logs: &BrokerLogs<'a>,
        partition: &'a str,
        activity: &Activity,
        risks: &'a [Risk],
    ) {
        let single = logs.of(partition).iter().find(|event| {
            matches!(&event.value.change, BrokerChange::Assigned { replicas } if replicas.len() == 1)
        });
        for risk in risks {
            self.add_risk(logs, partition, risk, single.map(|event| event.index));
        }
        if let Some((name, limit, index)) = &activity.tight_retention
            && risks.iter().all(|it| !it.diagnosis.is(Cause::TopicInheritedConfigs))
        {
            let change = "Raise it if consumers may need the deleted records.";
            self.insert(Severity::Changed, name, Some((limit.to_string(), *index)), change);
        }
    }

    /// `single` is the event that created the partition with one replica.
    fn add_risk<'a>(
        &mut self,
        logs: &BrokerLogs<'a>,
        partition: &'a str,
        risk: &'a Risk,
        single: Option<u64>,
    ) {
        let diagnosis = &risk.diagnosis;
        let node = diagnosis.old_leader.as_deref().or(diagnosis.new_leader.as_deref());
        let config = |node, name| logs.config(partition, node, name, diagnosis.last_event());
        for weakness in diagnosis.known_cause().into_iter().flat_map(|it| it.spec().advice) {
            let (name, config, change) = match weakness {
                Weakness::LeaderAcks => ("acks", None, "Set it to all in every producer."),
                Weakness::UncleanElections => {
                    match config(None, UNCLEAN_ELECTION).filter(|it| it.value == "true") {
                        None => (
                            UNCLEAN_ELECTION,
                            None,
                            "Check that it is false for the topic, and that no operator forced an \
                         unclean election.",
                        ),
                        logged => (
                            UNCLEAN_ELECTION,
                            logged,
                            "Set it to false to wait for an in-sync replica.",
                        ),
                    }
                }
                Weakness::DeferredFlush => match config(node, "flush.messages") {
                    Some(Config { value: "1", .. }) => continue,
                    flush => (
                        "flush.messages",
                        flush,
                        "Set it to 1 to sync each write, or give the replicas independent power.",
                    ),
                },
                Weakness::ProducerTimestamps => (
                    "message.timestamp.type",
                    config(None, "message.timestamp.type"),
                    "Set it to LogAppendTime, so that retention ignores the producers' timestamps.",
                ),
                Weakness::SingleCopy if single.is_some() => {
                    let logged = single.map(|index| ("1".to_owned(), index));
                    self.insert(
                        risk.severity,
                        "replication.factor",
                        logged,
                        "Use at least 3 replicas.",
                    );
                    continue;
                }
                Weakness::SingleCopy => match config(node, "min.insync.replicas") {
                    Some(min) if min.value == "1" && diagnosis.new_leader.is_some() => (
                        min.name,
                        Some(min),
                        "Set it to 2, with 3 replicas, so that acks=all needs two copies.",
                    ),
                    _ => continue,
                },
            };
            let logged = config.map(|it| (it.value.to_owned(), it.event.index));
            self.insert(risk.severity, config.map_or(name, |it| it.name), logged, change);
        }
    }

    fn insert(
        &mut self,
        severity: Severity,
        name: &str,
        logged: Option<(String, u64)>,
        change: &'static str,
    ) {
        let (value, index) = logged.unzip();
        let rank = (Reverse(severity), self.0.len(), index);
        let known = self.0.entry((name.to_owned(), value, change)).or_insert(rank);
        *known = rank.min(*known);
    }

    /// Returns the advice for the worst findings first.
    pub(super) fn finish(self, history: &History) -> Vec<Advice> {
        let mut entries = Vec::from_iter(self.0);
        entries.sort_by_key(|(_, rank)| *rank);
        let advice = entries.into_iter().map(|((name, value, change), (.., index))| Advice {
            name,
            value,
            source: index.and_then(|index| source_of(history, index)),
            change,
        });
        advice.collect()
    }
}
