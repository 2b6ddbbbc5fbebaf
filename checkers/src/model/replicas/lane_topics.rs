//! What the events of a lane say about the partitions of its topic: their replicas, their durability
//! configs and the responses that concern them.
//!
//! A lane's request may take effect late, even on a later topic with the same name. Configs are
//! therefore the weakest that the lane ever requested or a broker ever had as its default, and a
//! reassignment counts from its request on, whatever its outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use history::decision::{MIN_ISR, UNCLEAN_ELECTION as UNCLEAN};
use history::fault::Moment;
use history::lane::{AdminRequest, Configs, LaneEvent, LaneValue, NewTopic, Request};
use history::{At, History};

/// The topic ID in a plain lane. Its brokers may place the replicas as they like.
pub(crate) const NO_TOPIC_ID: &str = "00000000-0000-0000-0000-000000000000";

/// The facts that hold for every incarnation of a lane's topic.
#[derive(Debug, Default)]
pub struct LaneTopic<'a> {
    creations: Vec<&'a NewTopic>,
    defaults: Vec<&'a Configs>,
    /// Each requested set of overrides, and each single one.
    overrides: Vec<&'a Configs>,
    changes: Vec<(&'a str, Option<&'a str>)>,
    /// The reassignments of each partition, with their targets.
    moves: BTreeMap<i32, Vec<(Moment, &'a [i32])>>,
    /// The first request to cancel a reassignment of each partition, after one to begin it.
    cancellations: BTreeMap<i32, Moment>,
    /// True if earlier runs on the same cluster have used the topic.
    is_resumed: bool,
}

impl<'a> LaneTopic<'a> {
    /// Returns every value that a config may have had. `None` stands for an unknown default.
    pub(crate) fn values(&self, name: &str) -> BTreeSet<Option<&'a str>> {
        let value = |configs: &&'a Configs| configs.get(name).map(String::as_str);
        let changed = self.changes.iter().filter(|(it, _)| *it == name).map(|(_, value)| *value);
        let mut values: BTreeSet<_> = self.overrides.iter().map(value).chain(changed).collect();
        values.extend(self.overrides.is_empty().then_some(None));
        if !self.defaults.is_empty() && values.remove(&None) {
            values.extend(self.defaults.iter().map(value));
        }
        values
    }

    pub(crate) fn min_isr(&self) -> usize {
        let values = self.values(MIN_ISR).into_iter();
        values.map(|it| it.and_then(|it| it.parse().ok()).unwrap_or(1)).min().unwrap_or(1)
    }

    pub fn may_enable_unclean_elections(&self) -> bool {
        self.values(UNCLEAN).contains(&Some("true"))
    }

    pub(crate) fn has_clean_elections(&self) -> bool {
        self.values(UNCLEAN).iter().all(|it| *it == Some("false"))
    }

    fn add(&mut self, request: &'a AdminRequest, requested: Moment) {
        match request {
            AdminRequest::Create(new) => {
                self.creations.push(new);
                self.overrides.push(&new.configs);
            }
            AdminRequest::ReplaceConfigs(configs) => self.overrides.push(configs),
            AdminRequest::Configure { name, value } => self.changes.push((name, value.as_deref())),
            AdminRequest::Reassign { partition, replicas: Some(target) } => {
                self.moves.entry(*partition).or_default().push((requested, target));
            }
            AdminRequest::Reassign { partition, replicas: None }
                if self.moves.contains_key(partition) =>
            {
                self.cancellations.entry(*partition).or_insert(requested);
            }
            _ => {}
        }
    }
}

/// One incarnation of a partition of a lane.
#[derive(Clone, Debug, Default)]
pub struct LanePartition<'a> {
    pub topic: Arc<LaneTopic<'a>>,
    pub(crate) number: i32,
    pub(crate) topic_id: &'a str,
    /// Its Produce requests and its reads in this run.
    pub(crate) events: Vec<&'a At<LaneValue>>,
    /// The index of its first view in this run, and the replicas in that.
    first_view: Option<(u64, &'a [i32])>,
}

impl<'a> LanePartition<'a> {
    pub(crate) fn moves(&self) -> &[(Moment, &'a [i32])] {
        self.topic.moves.get(&self.number).map_or(&[], Vec::as_slice)
    }

    /// Returns the first request that can have removed the replica on a broker that `is_own`. A
    /// cancellation removes the replicas that the reassignment was adding.
    pub(crate) fn first_removal(&self, is_own: impl Fn(&i32) -> bool) -> Option<Moment> {
        let has_own = |ids: &[i32]| ids.iter().any(&is_own);
        let omitted = self.moves().iter().find(|(_, target)| !has_own(target)).map(|(at, _)| *at);
        let may_be_added = !self.initial_replicas(u64::MAX).is_some_and(has_own);
        let cancelled = self.topic.cancellations.get(&self.number).filter(|_| may_be_added);
        omitted.into_iter().chain(cancelled.copied()).min()
    }

    /// Returns the brokers of its replicas before any reassignment, if they are known. An operator
    /// requests none before the event `index`.
    pub(crate) fn initial_replicas(&self, index: u64) -> Option<&'a [i32]> {
        let index = self.moves().first().map_or(index, |(first, _)| first.index.min(index));
        let viewed = self.first_view.filter(|(viewed, _)| *viewed < index).map(|(_, ids)| ids);
        let created = || {
            let (first, others) = self.topic.creations.split_first()?;
            let is_certain =
                !self.topic.is_resumed && others.iter().all(|it| it.replicas == first.replicas);
            let replicas = first.replicas.get(usize::try_from(self.number).ok()?)?;
            is_certain.then_some(replicas.as_slice())
        };
        viewed.or_else(created).filter(|_| self.topic_id != NO_TOPIC_ID)
    }

    /// Returns true if its reads show that no leader was elected in the inclusive interval.
    pub(crate) fn has_one_epoch(&self, from_ns: u64, to_ns: u64) -> bool {
        let mut reads = self.events.iter().filter_map(|event| {
            let LaneEvent::Log(read) = &event.value.event else { return None };
            Some((event.time_ns, read.leader_epoch?))
        });
        let before = reads.clone().rfind(|(time_ns, _)| *time_ns <= from_ns);
        let after = reads.find(|(time_ns, _)| to_ns <= *time_ns);
        self.topic_id != NO_TOPIC_ID
            && after.is_some_and(|(_, epoch)| epoch == before.map_or(0, |(_, it)| it))
    }
}

/// The topic of one lane, and its partitions by topic ID and number.
#[derive(Default)]
struct Lane<'a> {
    name: &'a str,
    topic: LaneTopic<'a>,
    /// The topic's ID, until its deletion is requested.
    live: Option<&'a str>,
    partitions: BTreeMap<(&'a str, i32), LanePartition<'a>>,
}

impl<'a> Lane<'a> {
    fn partition(&mut self, number: i32) -> Option<&mut LanePartition<'a>> {
        Some(self.partitions.entry((self.live?, number)).or_default())
    }

    fn apply(&mut self, event: &'a At<LaneValue>) -> Option<()> {
        match &event.value.event {
            LaneEvent::Started { topic, .. } => self.name = topic,
            LaneEvent::Defaults(configs) => self.topic.defaults.push(configs),
            LaneEvent::Created { id } => self.live = Some(id),
            // The events so far do not have the times at which they happened.
            LaneEvent::Resumed => {
                (self.partitions, self.topic.is_resumed) = (BTreeMap::new(), true);
            }
            LaneEvent::Log(read) => self.partition(read.partition)?.events.push(event),
            LaneEvent::View(view) => {
                let topic = view.topic.as_ref().filter(|it| self.live == Some(&it.id))?;
                for (number, replicas) in (0..).zip(&topic.replicas) {
                    self.partition(number)?.first_view.get_or_insert((event.index, replicas));
                }
            }
            LaneEvent::Write(write) => match &write.request {
                Request::Produce(batch) => self.partition(batch.partition)?.events.push(event),
                Request::Admin(AdminRequest::Delete { .. }) => self.live = None,
                Request::Admin(request) => {
                    let time_ns = write.sent_ns.min(event.time_ns);
                    self.topic.add(request, Moment { index: event.index, time_ns });
                }
                _ => {}
            },
            _ => {}
        }
        Some(())
    }
}

/// The topics and partitions of all lanes.
#[derive(Default)]
pub(crate) struct LanePartitions<'a> {
    topics: BTreeMap<&'a str, Arc<LaneTopic<'a>>>,
    /// Those that a lane has seen, by the brokers' name for them and their topic ID.
    pub(super) used: BTreeMap<(&'a str, &'a str), LanePartition<'a>>,
}

impl<'a> LanePartitions<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut lanes: BTreeMap<&str, Lane<'_>> = BTreeMap::new();
        for event in &history.lanes {
            lanes.entry(&event.value.lane).or_default().apply(event);
        }
        let mut all = Self::default();
        for Lane { name, topic, partitions, .. } in lanes.into_values() {
            let topic = all.topics.entry(name).or_insert(Arc::new(topic));
            for ((topic_id, number), partition) in partitions {
                let partition =
                    LanePartition { topic: Arc::clone(topic), number, topic_id, ..partition };
                let name = format!("{name}-{number}");
                let probed = || history.probed.find(&name).map(|it| history.probed.get(it));
                if let Some(name) =
                    history.lane_partitions.get(&name).map(String::as_str).or_else(probed)
                {
                    all.used.insert((name, topic_id), partition);
                }
            }
        }
        all
    }

    /// Takes a partition that a probe has seen, if it belongs to the topic of a lane.
    pub(super) fn take(&mut self, name: &'a str, topic_id: &'a str) -> Option<LanePartition<'a>> {
        self.used.remove(&(name, topic_id)).or_else(|| {
            let (topic, number) = name.rsplit_once('-')?;
            let (topic, number) = (Arc::clone(self.topics.get(topic)?), number.parse().ok()?);
            Some(LanePartition { topic, number, topic_id, events: Vec::new(), first_view: None })
        })
    }
}
