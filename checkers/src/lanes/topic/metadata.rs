//! The model of a lane's metadata: a register for each config, assignment and credential.

use std::collections::{BTreeMap, BTreeSet};

use history::FlushPolicy;
use history::lane::{AdminRequest, Batch, Configs, NewTopic, TopicView, View};

use super::cleanup_configs::{CLEANUP_CONFIGS, Cleanup, CleanupConfigs, VIEWS_TO_SETTLE};
use super::reassignments::Reassignments;
use crate::lanes::rules::broken::Now;
use crate::lanes::rules::register::{Certainty, Register, alternatives};
use crate::lanes::rules::rule::Rule;
pub(crate) use crate::model::replicas::lane_topics::MIN_ISR;
use crate::model::replicas::lane_topics::NO_TOPIC_ID;

const REMOTE_STORAGE: &str = "remote.storage.enable";

#[derive(Debug, Default)]
pub(crate) struct Metadata<'a> {
    /// Every set of defaults that a broker reported.
    pub(crate) defaults: Vec<&'a Configs>,
    /// The ID of the topic, until its deletion is requested.
    pub(crate) live: Option<&'a str>,
    deleted: BTreeMap<&'a str, u64>,
    pub(crate) incarnations: usize,
    /// The index of the first request that may have created the current topic.
    pub(crate) created_index: Option<u64>,
    creating_index: u64,
    /// The acknowledged creation, and those that may take effect whenever the name is free.
    created: Option<&'a NewTopic>,
    pending_creations: Vec<&'a NewTopic>,
    /// True from a `CreateTopics` request until the lane has a topic.
    pub(crate) is_creating: bool,
    configs: BTreeMap<&'a str, Register<Option<&'a str>>>,
    /// The register of every config that is not in `configs`.
    other_configs: Register<Option<&'a str>>,
    former_configs: BTreeSet<(&'a str, &'a str)>,
    /// By broker, the views of the topic since its configs were last written.
    views: BTreeMap<i32, u32>,
    /// The events at which a former value of a cleanup config ended.
    cleanup_changes: Vec<u64>,
    /// The configs whose former values are assumed to apply where the topic has no override.
    pub(crate) inherited: &'a [&'a str],
    /// Each value of `remote.storage.enable` that was requested for the topic, with its index.
    tiering: Vec<(bool, u64)>,
    partitions: Register<usize>,
    /// The most partitions that a deleted topic with this name may have had.
    former_partitions: usize,
    /// The target replicas. `None` if the controller chose them.
    replicas: BTreeMap<i32, Register<Option<Vec<i32>>>>,
    /// The partitions with a cancelled reassignment, which restores the replicas in any order.
    unordered: BTreeSet<i32>,
    /// The indices of each partition's reassignments.
    pub(crate) moves: BTreeMap<i32, Vec<u64>>,
    reassignments: BTreeMap<i32, Reassignments>,
    /// The replicas that the controller chose for an added partition, once a view has shown them.
    chosen: BTreeMap<i32, &'a [i32]>,
    pub(crate) has_stuck_move: bool,
    /// True if this topic's `min.insync.replicas` may have been written while one of its partitions
    /// was offline.
    pub(crate) has_changed_min_isr_offline: bool,
    credentials: BTreeMap<i8, Register<Option<i32>>>,
    /// An upper bound on the size of the lane's logs.
    max_bytes: i64,
}

impl<'a> Metadata<'a> {
    pub(crate) fn write(&mut self, request: &'a AdminRequest, certainty: Certainty, index: u64) {
        if matches!(request, AdminRequest::Create(_)) && !self.is_creating {
            (self.is_creating, self.creating_index) = (true, index);
        }
        match request {
            _ if certainty == Certainty::Rejected => {}
            AdminRequest::Create(new) if certainty == Certainty::Applied => {
                self.created = Some(new);
            }
            AdminRequest::Create(new) => self.pending_creations.push(new),
            AdminRequest::Delete { id } => {
                self.live = None;
                self.deleted
                    .extend((certainty == Certainty::Applied).then_some((id.as_str(), index)));
            }
            AdminRequest::AddPartitions { total, .. } => {
                self.partitions.write(&usize::try_from(*total).unwrap_or(0), certainty, index);
            }
            AdminRequest::Configure { name, value } => {
                if name == REMOTE_STORAGE {
                    self.tiering.push((value.as_deref() == Some("true"), index));
                }
                if CLEANUP_CONFIGS.contains(&name.as_str()) {
                    self.views.clear();
                }
                self.config(name).write(&value.as_deref(), certainty, index);
            }
            AdminRequest::ReplaceConfigs(configs) => {
                let is_tiered = configs.get(REMOTE_STORAGE).is_some_and(|it| it == "true");
                self.tiering.push((is_tiered, index));
                self.views.clear();
                self.track(configs);
                for (name, register) in &mut self.configs {
                    register.write(&configs.get(*name).map(String::as_str), certainty, index);
                }
                self.other_configs.write(&None, certainty, index);
            }
            AdminRequest::Reassign { partition, replicas } => {
                let register = self.replicas.entry(*partition).or_default();
                let moves = self.moves.entry(*partition).or_default();
                let reassignments = self.reassignments.entry(*partition).or_default();
                let target = if let Some(replicas) = replicas {
                    moves.push(index);
                    reassignments.request(replicas, certainty, register);
                    Some(replicas.clone())
                } else {
                    self.unordered.insert(*partition);
                    if certainty == Certainty::Applied {
                        reassignments.end(register);
                    }
                    // After several reassignments, the result depends on which had completed.
                    let is_certain = moves.len() == 1
                        && certainty == Certainty::Applied
                        && register.ever().count() == 2;
                    register.ever().next().filter(|_| is_certain).cloned().flatten()
                };
                register.write(&target, certainty, index);
            }
            AdminRequest::SetUser { mechanism, iterations } => {
                self.credentials.entry(*mechanism).or_default().write(iterations, certainty, index);
            }
            AdminRequest::Validate(_) | AdminRequest::Elect { .. } | AdminRequest::NewProducer => {}
        }
    }

    /// Notes that no copy of the request at `index` is in flight any more.
    pub(crate) fn settle(&mut self, index: u64) {
        self.configs.values_mut().chain([&mut self.other_configs]).for_each(|it| it.settle(index));
        self.replicas.values_mut().for_each(|it| it.settle(index));
        self.credentials.values_mut().for_each(|it| it.settle(index));
        self.partitions.settle(index);
    }

    /// Returns true if `request` sets the topic's `min.insync.replicas`, or may delete it.
    pub(crate) fn writes_min_isr(&self, request: &AdminRequest) -> bool {
        match request {
            AdminRequest::Configure { name, .. } => name == MIN_ISR,
            AdminRequest::ReplaceConfigs(configs) => {
                let register = self.configs.get(MIN_ISR);
                configs.contains_key(MIN_ISR)
                    || register.is_some_and(|it| it.possible().any(Option::is_some))
            }
            _ => false,
        }
    }

    /// Returns true if some partition may have no in-sync replica outside `brokers`. A former
    /// assignment counts too, because the new replicas may not have caught up.
    pub(crate) fn may_depend_on(&self, brokers: &BTreeSet<i32>) -> bool {
        let assignments = self.replicas.values().flat_map(Register::ever).flatten();
        let known: Vec<&[i32]> = assignments.map(Vec::as_slice).collect();
        let count = self.partitions.ever().copied().max().unwrap_or(0);
        // The controller chooses the brokers of an added partition, as many as for the others.
        let has_unknown = (0_i32..).take(count).any(|partition| {
            self.replicas.get(&partition).is_none_or(|it| it.ever().any(Option::is_none))
        });
        let min_replicas = known.iter().copied().map(<[i32]>::len).min().unwrap_or(1);
        known.iter().any(|replicas| replicas.iter().all(|id| brokers.contains(id)))
            || (has_unknown && brokers.len() >= min_replicas)
    }

    /// Notes that the controller had no reassignment of `partition` to cancel.
    pub(crate) fn end_reassignment(&mut self, partition: i32) {
        let register = self.replicas.get(&partition);
        if let Some((reassignments, register)) =
            self.reassignments.get_mut(&partition).zip(register)
        {
            reassignments.end(register);
        }
    }

    /// Allows for a cancellation that a broker forwarded twice, and that was rejected the second time.
    pub(crate) fn may_have_cancelled(&mut self, partition: i32) {
        self.replicas.entry(partition).or_default().allow(&None);
    }

    /// Allows for an operator's reassignment, whose outcome the lane does not see.
    pub(crate) fn may_have_moved(&mut self, partition: i32, target: BTreeSet<i32>, index: u64) {
        self.moves.entry(partition).or_default().push(index);
        self.unordered.insert(partition);
        let (register, target) =
            (self.replicas.entry(partition).or_default(), Vec::from_iter(target));
        self.reassignments.entry(partition).or_default().request(
            &target,
            Certainty::Unknown,
            register,
        );
        register.write(&Some(target), Certainty::Unknown, index);
    }

    /// Returns true if a reassignment of `partition`, or else of any, can have replaced another.
    pub(crate) fn has_replaced_move(&self, partition: Option<i32>) -> bool {
        let mut all = self.reassignments.iter();
        all.any(|(own, it)| it.has_replaced && partition.is_none_or(|it| it == *own))
    }

    /// Returns true if the topic was recreated with fewer partitions.
    pub(crate) fn has_shrunk(&self) -> bool {
        self.partitions.ever().any(|it| *it < self.former_partitions)
    }

    /// Returns true for a lane on a system that does not replicate as Kafka does.
    pub(crate) fn is_plain(&self) -> bool {
        self.live == Some(NO_TOPIC_ID)
    }

    pub(crate) fn is_tiered(&self) -> bool {
        self.values(REMOTE_STORAGE).contains(&"true")
    }

    /// Returns true if remote storage is enabled, and no request in flight can disable it.
    pub(crate) fn stays_tiered(&self) -> bool {
        let register = self.configs.get(REMOTE_STORAGE);
        register.is_some_and(|it| it.possible().all(|value| *value == Some("true")))
    }

    /// Returns the index of the last request that may have enabled remote storage again.
    pub(crate) fn tiered_again_index(&self) -> Option<u64> {
        let later = self.tiering.iter().skip_while(|it| !it.0).skip_while(|it| it.0);
        later.filter(|it| it.0).map(|it| it.1).max()
    }

    /// Returns true if only one broker has ever had a replica of the partition.
    pub(crate) fn is_unreplicated(&self, partition: i32) -> bool {
        let Some(register) = self.replicas.get(&partition) else { return false };
        !self.moves.contains_key(&partition)
            && !register.has_pending()
            && register.ever().all(|it| it.as_ref().is_some_and(|it| it.len() == 1))
    }

    /// Returns true if an indeterminate request may still change whether segments are offloaded.
    pub(crate) fn has_pending_tiering(&self) -> bool {
        let mut pending = self.configs.iter().filter(|(_, it)| it.has_pending());
        pending.any(|(name, _)| name.starts_with("remote.") || name.starts_with("local."))
    }

    /// Disabling tiered storage deletes the remote segments (KIP-950).
    fn may_have_dropped_remote_log(&self) -> bool {
        let mut values = self.configs.get(REMOTE_STORAGE).into_iter().flat_map(Register::ever);
        self.is_tiered()
            && values.any(|it| *it != Some("true"))
            && self.values("remote.log.delete.on.disable").contains(&"true")
    }

    fn config(&mut self, name: &'a str) -> &mut Register<Option<&'a str>> {
        self.configs.entry(name).or_insert_with(|| self.other_configs.clone())
    }

    fn track(&mut self, configs: &'a Configs) {
        for name in configs.keys() {
            self.config(name);
        }
    }

    pub(crate) fn create(&mut self, id: &'a str, index: u64) {
        let candidates = self.created.take().map_or(self.pending_creations.clone(), |it| vec![it]);
        (self.live, self.is_creating) = (Some(id), false);
        self.incarnations += 1;
        self.created_index = Some(self.creating_index);
        self.moves.clear();
        self.reassignments.clear();
        self.chosen.clear();
        self.views.clear();
        self.cleanup_changes.clear();
        self.has_changed_min_isr_offline = false;
        for &new in &candidates {
            self.track(&new.configs);
            for partition in (0..).take(new.replicas.len()) {
                self.replicas.entry(partition).or_default();
            }
        }
        for (&name, register) in &mut self.configs {
            self.former_configs.extend(register.ever().flatten().map(|value| (name, *value)));
            register.reset(
                candidates.iter().map(|&it| it.configs.get(name).map(String::as_str)),
                index,
            );
        }
        for (partition, register) in &mut self.replicas {
            let assigned = candidates
                .iter()
                .map(|it| it.replicas.get(usize::try_from(*partition).ok()?).cloned());
            register.reset(assigned, index);
        }
        self.former_partitions =
            self.partitions.ever().copied().fold(self.former_partitions, usize::max);
        self.partitions.reset(candidates.iter().map(|it| it.replicas.len()), index);
        self.tiering = vec![(self.is_tiered(), index)];
    }

    pub(crate) fn check(&mut self, view: &'a View, brokers: &[i32], now: &mut Now) {
        let broker = view.broker;
        match (&view.topic, self.live) {
            (Some(topic), Some(id)) if topic.id == id => {
                self.check_configs(view, topic, now);
                self.check_partitions(view, topic, now);
                self.count_view(broker, brokers, now.index);
            }
            (_, Some(id)) => {
                now.report(
                    Rule::WrongTopic,
                    self.partitions.written,
                    format!("broker {broker} does not know the topic with ID {id}"),
                );
            }
            (Some(topic), None) => {
                if let Some(index) = self.deleted.get(topic.id.as_str()) {
                    now.report(
                        Rule::WrongTopic,
                        Some(*index),
                        format!("broker {broker} still has the deleted topic"),
                    );
                }
            }
            (None, None) => {}
        }
        let Some(credentials) = &view.credentials else { return };
        for (mechanism, _) in credentials {
            self.credentials.entry(*mechanism).or_default();
        }
        for (mechanism, register) in &mut self.credentials {
            let found = credentials.iter().find(|it| it.0 == *mechanism).map(|it| it.1);
            if let Err(expected) = register.read(&found, view.survey) {
                let rule =
                    if found.is_none() { Rule::LostCredential } else { Rule::WrongCredential };
                let [found, expected] =
                    [&[found][..], &expected].map(|it| alternatives(it, i32::to_string));
                let text = format!(
                    "broker {broker} reports the iterations of SCRAM mechanism {mechanism} as \
                     {found}, expected {expected}"
                );
                now.report(rule, register.written, text);
            }
        }
    }

    fn count_view(&mut self, broker: i32, brokers: &[i32], index: u64) {
        *self.views.entry(broker).or_default() += 1;
        if brokers.iter().all(|id| self.views.get(id) >= Some(&VIEWS_TO_SETTLE)) {
            let own = self.configs.iter_mut().filter(|(name, _)| CLEANUP_CONFIGS.contains(name));
            let has_ended = own.fold(false, |any, (_, it)| it.end_former_values(index) || any);
            self.cleanup_changes.extend(has_ended.then_some(index));
        }
    }

    fn check_configs(&mut self, view: &View, topic: &'a TopicView, now: &mut Now) {
        self.track(&topic.configs);
        for (&name, register) in &mut self.configs {
            let found = topic.configs.get(name).map(String::as_str);
            let Err(expected) = register.read(&found, view.survey) else { continue };
            let is_inherited =
                found.is_some_and(|value| self.former_configs.contains(&(name, value)));
            let rule = if is_inherited { Rule::InheritedConfig } else { Rule::WrongConfig };
            let (found, expected) =
                (found.unwrap_or("none"), alternatives(&expected, |it| (*it).to_owned()));
            let text =
                format!("broker {} reports {name} as {found}, expected {expected}", view.broker);
            now.report(rule, register.written, text);
        }
    }

    fn check_partitions(&mut self, view: &View, topic: &'a TopicView, now: &mut Now) {
        let (broker, count) = (view.broker, topic.replicas.len());
        if let Err(expected) = self.partitions.read(&count, view.survey) {
            let text = format!("broker {broker} reports {count} partitions, expected {expected:?}");
            now.report(Rule::WrongTopic, self.partitions.written, text);
        }
        if topic.id == NO_TOPIC_ID {
            return;
        }
        let assigned = self.replicas.values().flat_map(Register::ever).flatten();
        let factors: BTreeSet<usize> = assigned.map(Vec::len).collect();
        for (partition, found) in (0..).zip(&topic.replicas) {
            // The controller gives an added partition as many brokers as the others have.
            let count = BTreeSet::from_iter(found).len();
            let has_factor = !self.moves.is_empty() || factors.contains(&count);
            let register = self.replicas.entry(partition).or_default();
            self.reassignments.entry(partition).or_default().view(found, register);
            if !self.moves.contains_key(&partition) {
                self.chosen.insert(partition, found);
            }
            // During a reassignment, a partition also has the replicas that it is leaving.
            let may_be_moving = register.has_pending()
                || (self.moves.contains_key(&partition)
                    && (!now.is_closing || self.has_stuck_move));
            let fits = |target: &Vec<i32>| {
                let may_differ = may_be_moving
                    || (self.unordered.contains(&partition) && target.len() == found.len());
                target == found || (may_differ && target.iter().all(|it| found.contains(it)))
            };
            let is_placed = has_factor && count == found.len();
            if !register.possible().any(|target| target.as_ref().map_or(is_placed, fits)) {
                let expected: Vec<_> = register.possible().flatten().map(Some).collect();
                let expected = if expected.is_empty() {
                    "as many distinct brokers as its topic was created with".to_owned()
                } else {
                    alternatives(&expected, |it| format!("{it:?}"))
                };
                let text = format!(
                    "broker {broker} has partition {partition} on {found:?}, expected {expected}"
                );
                now.partition = Some(partition);
                now.report(Rule::WrongReplicas, register.written, text);
                now.partition = None;
            }
        }
    }

    /// Returns every value that a config may have had during the life of the topic.
    pub(crate) fn values(&self, name: &str) -> Vec<&'a str> {
        self.values_after(name, 0)
    }

    fn values_after(&self, name: &str, index: u64) -> Vec<&'a str> {
        let register = self.configs.get(name).unwrap_or(&self.other_configs);
        self.effective(name, &register.after(index).copied().collect::<Vec<_>>())
    }

    /// Returns whether the topic has `LogAppendTime`, if that is known and has never changed. A
    /// recreated topic may have inherited the config.
    pub(crate) fn is_append_time(&self) -> Option<bool> {
        const NAME: &str = "message.timestamp.type";
        self.defaults.iter().find(|it| self.incarnations == 1 && it.contains_key(NAME))?;
        let values = self.values(NAME);
        let first = values.first().filter(|first| values.iter().all(|it| it == *first))?;
        Some(*first == "LogAppendTime")
    }

    /// Returns true if every value that a config may have now satisfies `condition`.
    pub(crate) fn is_certainly(&self, name: &str, condition: impl Fn(&str) -> bool) -> bool {
        let register = self.configs.get(name).unwrap_or(&self.other_configs);
        let values = self.effective(name, &register.possible().copied().collect::<Vec<_>>());
        !values.is_empty() && values.into_iter().all(condition)
    }

    /// Returns the values that a config has with any of these overrides.
    fn effective(&self, name: &str, overrides: &[Option<&'a str>]) -> Vec<&'a str> {
        let defaults = self.defaults.iter().filter_map(|&it| it.get(name)).map(String::as_str);
        let inherits = overrides.contains(&None);
        let former =
            self.former_configs.iter().filter(|it| it.0 == name && self.inherited.contains(&it.0));
        let fallbacks = defaults.chain(former.map(|it| it.1)).filter(|_| inherits);
        overrides.iter().flatten().copied().chain(fallbacks).collect()
    }

    /// Returns the lowest such value, without the negative ones that disable a limit.
    pub(crate) fn lowest(&self, name: &str) -> Option<i64> {
        self.lowest_after(name, 0)
    }

    fn lowest_after(&self, name: &str, index: u64) -> Option<i64> {
        let values = self.values_after(name, index).into_iter();
        values.filter_map(|it| it.parse().ok()).filter(|it| *it >= 0).min()
    }

    pub(crate) fn max_partitions(&self) -> i32 {
        self.partitions.ever().max().map_or(0, |it| i32::try_from(*it).unwrap_or(i32::MAX))
    }

    pub(crate) fn move_indices(&self, partition: i32) -> impl Iterator<Item = u64> {
        self.moves.get(&partition).into_iter().flatten().copied()
    }

    /// Returns the number of reassignments of `partition`, or else the most of any partition.
    pub(crate) fn moves_of(&self, partition: Option<i32>) -> usize {
        let own = self.moves.iter().filter(|(it, _)| partition.is_none_or(|own| own == **it));
        own.map(|(_, moves)| moves.len()).max().unwrap_or(0)
    }

    /// Returns each assignment that a partition may have had, as some brokers and the number of them
    /// that have a replica.
    pub(crate) fn assignments<'b>(
        &'b self,
        partition: i32,
        brokers: &'b [i32],
    ) -> Vec<(&'b [i32], usize)> {
        let all = self.replicas.values().flat_map(Register::ever).flatten();
        let unknown = (brokers, all.map(Vec::len).min().unwrap_or(1));
        let chosen = self.chosen.get(&partition).map_or(unknown, |it| (*it, it.len()));
        let Some(register) = self.replicas.get(&partition) else { return vec![unknown] };
        register.ever().map(|it| it.as_deref().map_or(chosen, |it| (it, it.len()))).collect()
    }

    /// Returns true if every broker syncs each write before it acknowledges it.
    pub(crate) fn is_synced(&self) -> bool {
        let [messages, _] = FlushPolicy::TOPIC_CONFIGS;
        let overrides = self.values(messages);
        let syncs = |defaults: &Configs, of_topic: Option<&str>| {
            let default = |name: &str| defaults.get::<str>(name).map(String::as_str);
            FlushPolicy::of(|name| if name == messages { of_topic } else { default(name) })
                .syncs_each_write()
        };
        let always_syncs = |defaults: &&Configs| {
            syncs(defaults, None) && overrides.iter().all(|it| syncs(defaults, Some(it)))
        };
        !self.defaults.is_empty() && self.defaults.iter().all(always_syncs)
    }

    /// Counts an attempt to write `batch`.
    pub(crate) fn count_bytes(&mut self, batch: &Batch) {
        /// Covers a record's key, its header, a batch of its own and a transaction marker.
        const OVERHEAD: i64 = 1_024;
        let sizes = batch.records.iter().map(|it| OVERHEAD + it.bytes.map_or(0, i64::from));
        self.max_bytes = sizes.fold(self.max_bytes, i64::saturating_add);
    }

    /// Returns what any config that the topic has had lets a broker discard.
    pub(crate) fn cleanup(&self) -> Cleanup {
        self.cleanup_after(0)
    }

    pub(crate) fn cleanup_configs(&self) -> CleanupConfigs {
        let narrowed = self.cleanup_changes.iter().map(|&it| (it, self.cleanup_after(it)));
        CleanupConfigs { ever: self.cleanup(), narrowed: narrowed.collect() }
    }

    fn cleanup_after(&self, index: u64) -> Cleanup {
        /// Any lower `retention.bytes` counts as reached, because markers need no record.
        const MIN_UNREACHED_BYTES: i64 = 1 << 20;
        const DEFAULT_EXPIRATION_MS: i64 = 86_400_000;
        let policies = self.values_after("cleanup.policy", index);
        let has_policy = |policy| policies.iter().any(|it| it.contains(policy));
        let lowest = |name| self.lowest_after(name, index);
        // Before KIP-854, producer IDs expired like transactional IDs.
        let expiration =
            lowest("producer.id.expiration.ms").or(lowest("transactional.id.expiration.ms"));
        let unreached_bytes = self.max_bytes.max(MIN_UNREACHED_BYTES);
        let is_small = lowest("retention.bytes").is_some_and(|it| it < unreached_bytes);
        Cleanup {
            deletes_any: self.defaults.is_empty() || (has_policy("delete") && is_small),
            drops_remote_log: self.may_have_dropped_remote_log(),
            retention_ms: lowest("retention.ms").filter(|_| has_policy("delete")),
            tombstone_ms: has_policy("compact").then(|| lowest("delete.retention.ms").unwrap_or(0)),
            producer_expiration_ms: expiration.unwrap_or(DEFAULT_EXPIRATION_MS),
        }
    }
}
