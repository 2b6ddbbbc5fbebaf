//! What the brokers reported about each partition: high watermarks, log ends, leaders and replicas.
//!
//! A broker reads its state at some point between a request and its response, so two samples are
//! ordered only if they do not overlap. Offsets and epochs restart in a recreated topic, so each
//! incarnation has its own [`ReplicatedLog`].

pub(crate) mod assignments;
pub(crate) mod convergence;
pub(crate) mod entries;
pub(crate) mod lane_topics;
pub(crate) mod leadership;
pub(crate) mod min_isr;
pub(crate) mod topic_ids;

use std::collections::BTreeMap;

use history::PartitionName;
use history::{At, Capability, FetchValue, Fetched, History, LogBoundsValue, NameId, Probe};

use crate::model::capabilities::lacks;
use crate::model::decisions::Decisions;
use crate::model::decisions::partition::PartitionRecord;
use crate::model::decisions::state::Bounds;
use assignments::Assignments;
use entries::{Entry, entries};
use lane_topics::{LanePartition, LanePartitions};
use leadership::Leadership;
use topic_ids::{TopicIds, attributable_probes};

/// A message in a node's log can be recorded this long after the node wrote it.
pub const MAX_LOG_DELAY_NS: u64 = 2_000_000_000;

/// The response that a [`Sample`] comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Response<'a> {
    Probe(&'a Probe),
    Fetch(&'a FetchValue),
    /// `ListOffsets`, while the workload runs.
    LatestOffset,
    /// `ListOffsets`, after a recovery or around the final reads.
    Bounds(&'a LogBoundsValue),
}

/// The high watermark of one replica in one leader epoch.
#[derive(Clone, Copy, Debug)]
pub struct Sample<'a> {
    pub index: u64,
    pub node: &'a str,
    pub epoch: i32,
    pub leads: bool,
    pub requested_ns: u64,
    pub received_ns: u64,
    pub high_watermark: i64,
    pub(crate) response: Response<'a>,
}

impl<'a> Sample<'a> {
    fn of_probe(history: &'a History, probe: &'a Probe) -> Self {
        Self {
            index: probe.index,
            node: history.probed.get(probe.node),
            epoch: probe.state.leader_epoch,
            leads: probe.leads,
            requested_ns: probe.asked_ns,
            received_ns: probe.answered_ns,
            high_watermark: probe.state.high_watermark,
            response: Response::Probe(probe),
        }
    }

    fn of_fetch(Fetched { index, answered_ns, value, .. }: &'a Fetched, leads: bool) -> Self {
        Self {
            index: *index,
            node: &value.node,
            epoch: value.leader_epoch,
            leads,
            requested_ns: value.asked_ns,
            received_ns: *answered_ns,
            high_watermark: value.high_watermark,
            response: Response::Fetch(value),
        }
    }

    fn of_lso(At { index, time_ns, value }: &'a At<history::LsoValue>) -> Self {
        Self {
            index: *index,
            node: &value.node,
            epoch: value.leader_epoch,
            leads: true,
            requested_ns: value.requested_ns,
            received_ns: *time_ns,
            high_watermark: value.high_watermark,
            response: Response::LatestOffset,
        }
    }

    fn of_bounds(At { index, time_ns, value }: &'a At<LogBoundsValue>) -> Self {
        Self {
            index: *index,
            node: &value.leader,
            epoch: value.leader_epoch,
            leads: true,
            requested_ns: value.requested_ns,
            received_ns: *time_ns,
            high_watermark: value.high_watermark,
            response: Response::Bounds(value),
        }
    }

    pub const fn log_end(&self) -> Option<i64> {
        match self.response {
            Response::Probe(probe) => Some(probe.state.log_end),
            Response::Bounds(bounds) => bounds.log_end,
            Response::Fetch(_) | Response::LatestOffset => None,
        }
    }
}

/// One incarnation of a partition.
#[derive(Debug, Default)]
pub struct ReplicatedLog<'a> {
    /// The partition, as brokers name it.
    pub name: &'a str,
    /// Empty if nothing shows it.
    pub topic_id: &'a str,
    /// Set if it belongs to a lane.
    pub lane: Option<LanePartition<'a>>,
    /// The name under which client operations used this incarnation, if it is known.
    pub client_name: Option<&'a str>,
    /// True if a later incarnation was observed.
    pub is_replaced: bool,
    /// In history order.
    pub samples: Vec<Sample<'a>>,
    /// In history order.
    pub probes: Vec<&'a Probe>,
    pub leadership: Leadership<'a>,
    /// By leader epoch, the elections from outside the ISR and the ELR. `None` unless the controller's
    /// record of the partition is complete.
    pub(crate) unclean_elections: Option<BTreeMap<i32, Bounds>>,
    /// The additions to the ISR in the controller's record.
    pub(crate) entries: Vec<Entry>,
    pub(crate) assignments: Assignments<'a>,
}

impl<'a> ReplicatedLog<'a> {
    /// Describes a partition that only the controller's record shows.
    pub(crate) fn unprobed(
        history: &History,
        decisions: &Decisions<'_>,
        record: &PartitionRecord<'a>,
    ) -> Self {
        let entries = entries(history, decisions, record);
        Self { name: record.name, topic_id: record.topic_id, entries, ..Self::default() }
    }

    /// Iterates over the probes that were requested at `from_ns` or later, with their nodes.
    pub(crate) fn probes_from(&self, from_ns: u64) -> impl Iterator<Item = (&'a str, &'a Probe)> {
        let earlier = self.samples.partition_point(|sample| sample.received_ns < from_ns);
        self.samples[earlier..].iter().filter_map(move |sample| match sample.response {
            Response::Probe(probe) if probe.asked_ns >= from_ns => Some((sample.node, probe)),
            _ => None,
        })
    }
}

/// Returns the logs of all partitions that have a sample or belong to a lane, sorted by name.
pub fn replicated_logs<'a>(
    history: &'a History,
    decisions: &Decisions<'_>,
) -> Vec<ReplicatedLog<'a>> {
    let topic_ids = TopicIds::new(history);
    let mut metadata: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for event in &history.assignments {
        metadata.entry(&event.value.partition).or_default().push(event);
    }
    let mut of_lanes = LanePartitions::new(history);
    let logs = samples(history, &topic_ids).into_iter().map(|((name, id), mut log)| {
        log.name = name;
        log.topic_id = log.probes.first().map_or("", |it| history.probed.get(it.topic_id));
        log.lane = of_lanes.take(name, log.topic_id);
        log.samples.sort_by_key(|sample| sample.index);
        match id {
            None => log.client_name = Some(name),
            Some(_) => {
                log.is_replaced =
                    history.probed.find(name).and_then(|it| topic_ids.newest(it)) != id;
            }
        }
        // An `assignment` event does not name its incarnation.
        let metadata =
            metadata.get(name).filter(|_| id.is_none() && !history.deleted.contains(name));
        let metadata = metadata.map_or(&[][..], Vec::as_slice);
        log.assignments = Assignments::new(history, &log, metadata);
        log.leadership = Leadership::new(history, &log, metadata);
        log
    });
    let mut logs: Vec<_> = logs.collect();
    for ((name, topic_id), lane) in of_lanes.used {
        let mut log =
            ReplicatedLog { name, topic_id, lane: Some(lane), ..ReplicatedLog::default() };
        log.assignments = Assignments::new(history, &log, &[]);
        logs.push(log);
    }
    for log in &mut logs {
        let record = decisions.of(log.name, log.topic_id);
        log.entries = record.map_or_default(|it| entries(history, decisions, it));
        log.unclean_elections = record.filter(|it| it.is_complete).map(|record| {
            let unclean = record.elections().filter(|it| !it.is_clean());
            unclean.map(|it| (it.state.value.leader_epoch, it.state.at)).collect()
        });
    }
    logs.sort_by_key(|log| log.name);
    logs
}

/// Returns one incarnation of a partition among the [`replicated_logs`].
pub(crate) fn find_log<'l, 'a>(
    logs: &'l [ReplicatedLog<'a>],
    name: &str,
    topic_id: &str,
) -> Option<&'l ReplicatedLog<'a>> {
    let named = logs[logs.partition_point(|log| log.name < name)..].iter();
    named.take_while(|log| log.name == name).find(|log| log.topic_id == topic_id)
}

/// A partition, with its topic id if the topic may have had several.
type Incarnation<'a> = (&'a str, Option<NameId>);

/// Groups the samples by incarnation, and omits those that could belong to several.
fn samples<'a>(
    history: &'a History,
    topic_ids: &TopicIds<'_>,
) -> BTreeMap<Incarnation<'a>, ReplicatedLog<'a>> {
    let incarnation = |name: &'a str, sample: &Sample<'_>| {
        let Some(key) = history.probed.find(name).filter(|key| !topic_ids.has_single_id(*key))
        else {
            return (!history.deleted.contains(name)).then_some((name, None));
        };
        let (node, during_ns) = (sample.node, (sample.requested_ns, sample.received_ns));
        Some((name, Some(topic_ids.between(key, history.probed.find(node)?, during_ns)?)))
    };
    let mut logs: BTreeMap<Incarnation<'a>, ReplicatedLog<'a>> = BTreeMap::new();
    for probe in attributable_probes(history).filter(|_| !lacks(history, Capability::ReplicaProbes))
    {
        let id = (!topic_ids.has_single_id(probe.key)).then_some(probe.topic_id);
        let log = logs.entry((history.probed.get(probe.key), id)).or_default();
        log.probes.push(probe);
        log.samples.push(Sample::of_probe(history, probe));
    }
    let fetches = [(&history.fetches, true), (&history.follower_fetches, false)].into_iter();
    let fetches = fetches.flat_map(|(fetches, leads)| {
        fetches.iter().map(move |it| (it.value.key.as_str(), Sample::of_fetch(it, leads)))
    });
    let lookups = history.transactions.lso_samples.iter();
    let lookups = lookups.map(|it| (it.value.partition.as_str(), Sample::of_lso(it)));
    for (name, sample) in fetches.chain(lookups) {
        if let Some(incarnation) = incarnation(name, &sample) {
            logs.entry(incarnation).or_default().samples.push(sample);
        }
    }
    // These events use the clients' names, and so relate them to topic ids.
    let mut bounds: BTreeMap<&str, Vec<Sample<'_>>> = BTreeMap::new();
    for event in &history.log_bounds {
        bounds.entry(&event.value.partition).or_default().push(Sample::of_bounds(event));
    }
    for (name, samples) in bounds {
        let original = PartitionName::parse(name).and_then(PartitionName::original);
        let original = original.and_then(|original| history.deleted.get(&original.to_string()));
        let original = original.filter(|_| !history.deleted.contains(name));
        let probed = samples.iter().rev().find_map(|sample| incarnation(original?, sample));
        let log = logs.entry(probed.unwrap_or((name, None))).or_default();
        log.client_name = Some(name);
        log.samples.extend(samples);
    }
    logs
}
