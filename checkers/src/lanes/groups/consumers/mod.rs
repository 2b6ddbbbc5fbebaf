//! The model of a group with several members. It checks these guarantees of KIP-848:
//!
//! 1. A member receives a partition only after its previous owner has released it or was removed.
//!    This includes classic members, and the migration of a group in either direction.
//! 2. In a group that has settled, each subscribed partition is owned by one of its subscribers.
//! 3. Member epochs and the group epoch do not decrease, and stop increasing when the members,
//!    subscriptions and topics stop changing.
//! 4. A member stays until it leaves, is replaced or times out. It may use its current epoch, or
//!    repeat a heartbeat whose response was lost.
//! 5. A member cannot commit after it has left, or with an epoch since which it has lost the
//!    partition (KIP-1251).
//! 6. A member's epoch, subscription and assignment change only through its own heartbeats, and its
//!    target only with the assignment epoch. Compaction and reloads therefore change nothing.
//!
//! `rebalances.rs` checks the data that a classic group forwards.
//!
//! The model does not predict assignments or timeouts. If a member may have timed out, its conflict
//! with another owner is reported only after a later heartbeat proves that it had not. A request that
//! failed may have been applied, and a failed leave may still be until the member's epoch has
//! increased. A request without a response may be applied at any later time, so only guarantee 2 is
//! still checked for its member ID and instance ID.

mod member;
mod rebalances;

use std::collections::{BTreeMap, BTreeSet};

use history::lane::{
    AdminRequest, ConsumerEvent, DescribedGroup, GroupRequest, MemberApi, MemberExchange,
    MemberOutcome, Outcome, Request, TopicPartitions, TopicSizes, Write,
};

use self::member::{Member, Timeouts};
use self::rebalances::Rebalances;
use crate::lanes::evidence::Members;
use crate::lanes::rules::broken::{Detail, Now, Subject};
use crate::lanes::rules::conditions::Conditions;
use crate::lanes::rules::rule::Rule;
use crate::model::permissions::Act;

/// The group epochs that a member can cause without a join: by a pending change of its subscription,
/// and by its timeout.
const EPOCHS_PER_MEMBER: usize = 2;
/// The group epochs that pending changes of topics and regular expressions can cause.
const EPOCHS_PER_GROUP: usize = 6;

/// Two members that processed one partition at the same time.
#[derive(Debug)]
struct Conflict<'a> {
    /// The owners that may have been removed by then.
    unproven: Vec<&'a str>,
    index: u64,
    has_classic_owner: bool,
    text: String,
}

#[derive(Debug, Default)]
pub(crate) struct Consumers<'a> {
    /// The ID of the lane's topic.
    pub(crate) topic_id: &'a str,
    members: BTreeMap<&'a str, Member<'a>>,
    /// The member IDs and instance IDs with a request that may still arrive.
    in_doubt: BTreeSet<&'a str>,
    conflicts: Vec<Conflict<'a>>,
    rebalances: Rebalances<'a>,
    timeouts: Timeouts,
    sizes: TopicSizes,
    /// After a deletion, a topic's name is ambiguous, and descriptions may omit its partitions.
    has_deleted_topic: bool,
    features: BTreeSet<Feature>,
    /// The first description on the healed cluster since the last join or leave, and its index.
    at_rest: Option<(&'a DescribedGroup, u64)>,
    /// True from the start of a member until the final assignment has been checked.
    pub(crate) is_unsettled: bool,
}

/// Something that has happened in the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Feature {
    Consumer,
    Classic,
    Pattern,
    Static,
    /// The coordinator failed the join that would have created the consumer group.
    FailedFirstJoin,
}

impl<'a> Consumers<'a> {
    /// `session_ms` is the brokers' `group.consumer.session.timeout.ms`.
    pub(crate) fn apply(
        &mut self,
        event: &'a ConsumerEvent,
        session_ms: Option<i64>,
        conditions: Conditions<'_>,
        now: &mut Now,
    ) {
        self.timeouts.session_ms = session_ms;
        self.rebalances.apply(event, &self.in_doubt, now);
        match event {
            ConsumerEvent::Subscribes { .. }
            | ConsumerEvent::Subscribers(_)
            | ConsumerEvent::Assigns { .. } => {}
            ConsumerEvent::Started { instance, rebalance_timeout_ms } => {
                self.is_unsettled = true;
                self.timeouts.add_rebalance_timeout(*rebalance_timeout_ms, now);
                for member in self.members.values_mut() {
                    member.may_be_replaced |=
                        instance.is_some() && member.instance == instance.as_deref();
                }
            }
            ConsumerEvent::Exchange(exchange) => {
                let may_fail_over =
                    conditions.permits(Act::FailOver, exchange.sent_ns, now.time_ns);
                self.exchange(exchange, may_fail_over, now);
            }
            ConsumerEvent::Owns { id, partitions } => self.own(id, partitions, now),
            ConsumerEvent::Topics(sizes) => self.sizes.clone_from(sizes),
            ConsumerEvent::Described(group) => self.check_description(group.as_ref(), now),
            ConsumerEvent::Settled(subscribers) => self.check_assignment(subscribers, now),
        }
        for conflict in self.conflicts.extract_if(.., |it| it.unproven.is_empty()) {
            let subject = Subject::default().with(Detail::ClassicOwner, conflict.has_classic_owner);
            now.report_on(subject, Rule::TwoOwners, Some(conflict.index), conflict.text);
        }
    }

    pub(crate) fn write(&mut self, write: &Write, now: &mut Now) {
        match &write.request {
            Request::Admin(AdminRequest::Delete { .. }) => self.has_deleted_topic = true,
            Request::Group(GroupRequest::Commit { partition, member: Some(sender), .. }) => {
                let Some(member) = self.members.get(sender.id.as_str()) else { return };
                match &write.outcome {
                    Outcome::Ok(_) => {
                        let partition = (self.topic_id.to_owned(), *partition);
                        let partition = (!self.has_deleted_topic).then_some(&partition);
                        member.check_commit(sender.generation, partition, now);
                    }
                    Outcome::Error(name) if !write.late => {
                        member.check_error(name, sender.generation, None, self.timeouts, now);
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    pub(crate) fn members(&self) -> Members {
        Members {
            used_classic_protocol: self.features.contains(&Feature::Classic),
            used_consumer_protocol: self.features.contains(&Feature::Consumer),
            has_failed_first_join: self.features.contains(&Feature::FailedFirstJoin),
        }
    }

    /// Returns the most unusual feature that the group has used, unless that would give a failure
    /// of `rule` the signature of a cause.
    pub(crate) fn context(&self, rule: Rule) -> Option<&'static str> {
        use Rule::{CoordinatorError, StaleAssignment, StuckGroup, TwoOwners};
        let contexts: [(&[Feature], _, &[Rule]); 5] = [
            (&[Feature::FailedFirstJoin], "failed-first-join", &[CoordinatorError, StuckGroup]),
            (&[Feature::Classic, Feature::Consumer], "mixed", &[TwoOwners, StaleAssignment]),
            (&[Feature::Classic], "classic", &[]),
            (&[Feature::Pattern], "pattern", &[]),
            (&[Feature::Static], "static", &[]),
        ];
        contexts.into_iter().find_map(|(features, context, reserved)| {
            let is_used = features.iter().all(|it| self.features.contains(it));
            (is_used && !reserved.contains(&rule)).then_some(context)
        })
    }

    fn exchange(&mut self, exchange: &'a MemberExchange, may_fail_over: bool, now: &mut Now) {
        let MemberExchange { request, outcome, .. } = exchange;
        let (id, instance) = (request.id.as_str(), request.instance.as_deref());
        let is_classic = request.api != MemberApi::ConsumerGroupHeartbeat;
        let names = || [Some(id).filter(|id| !id.is_empty()), instance].into_iter().flatten();
        let is_heartbeat =
            request.api == MemberApi::Heartbeat || (!is_classic && request.epoch > 0);
        match outcome {
            MemberOutcome::NoResponse if request.api != MemberApi::Heartbeat => {
                self.in_doubt.extend(names());
            }
            MemberOutcome::Error(name) if name == "UNKNOWN_SERVER_ERROR" => {
                let mut others =
                    self.members.values().filter(|it| !it.is_classic && it.has_joined());
                let is_first = !is_classic
                    && request.epoch == 0
                    && others.all(|it| it.may_be_removed(self.timeouts, now));
                self.features.extend(is_first.then_some(Feature::FailedFirstJoin));
                if !may_fail_over {
                    let text = format!("{:?} of member {id:?} failed with {name}", request.api);
                    now.report(Rule::CoordinatorError, None, text);
                }
            }
            MemberOutcome::Ok { .. } => {
                let has_regex =
                    request.subscription.as_ref().is_some_and(|it| !it.regex.is_empty());
                self.features.insert(if is_classic { Feature::Classic } else { Feature::Consumer });
                self.features.extend(has_regex.then_some(Feature::Pattern));
                self.features.extend(instance.map(|_| Feature::Static));
            }
            _ => {}
        }
        self.at_rest.take_if(|_| request.epoch <= 0);
        let is_in_doubt = names().any(|name| self.in_doubt.contains(name));
        if is_in_doubt || !is_heartbeat {
            self.conflicts.retain(|it| !it.unproven.contains(&id));
        } else if matches!(outcome, MemberOutcome::Ok { .. }) {
            self.conflicts.iter_mut().for_each(|it| it.unproven.retain(|owner| *owner != id));
        }
        if !id.is_empty() {
            let member = self.members.entry(id).or_insert_with(|| Member::new(request));
            if is_in_doubt {
                member.forget();
            } else {
                member.apply(exchange, self.timeouts, may_fail_over, now);
            }
        }
    }

    /// Replaces the topic names of a classic member's partitions with IDs.
    fn by_id(&self, partitions: &TopicPartitions) -> TopicPartitions {
        let id = |topic: &String| self.sizes.get(topic).map_or(topic, |it| &it.0).clone();
        partitions.iter().map(|(topic, index)| (id(topic), *index)).collect()
    }

    fn own(&mut self, id: &'a str, partitions: &TopicPartitions, now: &Now) {
        let Some(mut member) = self.members.remove(id) else { return };
        let gained = self.by_id(&(partitions - &member.owned));
        for other in self.members.values().filter(|it| it.has_joined() && member.has_joined()) {
            let is_ambiguous = self.has_deleted_topic && (member.is_classic || other.is_classic);
            let shared = &gained & &self.by_id(&other.owned);
            let Some((topic, index)) = shared.first().filter(|_| !is_ambiguous) else { continue };
            // Only a classic member can see a response long after it was sent.
            let owners = [Some(other), member.is_classic.then_some(&member)].into_iter().flatten();
            let unproven = owners.filter(|it| it.may_be_removed(self.timeouts, now));
            self.conflicts.push(Conflict {
                unproven: unproven.map(|it| it.id).collect(),
                index: other.owned_index,
                has_classic_owner: member.is_classic || other.is_classic,
                text: format!(
                    "{id} received partition {index} of topic {topic} while {} still owned it",
                    other.id
                ),
            });
        }
        (member.owned, member.owned_index) = (partitions.clone(), now.index);
        self.members.insert(id, member);
    }

    fn check_description(&mut self, group: Option<&'a DescribedGroup>, now: &mut Now) {
        for member in self.members.values_mut().filter(|it| !it.is_classic) {
            member.check_description(group, !self.has_deleted_topic, self.timeouts, now);
        }
        self.check_rest(group.filter(|_| now.is_closing), now);
        let mut owners = BTreeMap::new();
        for (id, member) in group.iter().flat_map(|it| &it.members) {
            for (kind, partitions) in [("current", &member.assignment), ("target", &member.target)]
            {
                for (topic, index) in partitions {
                    if let Some(other) = owners.insert((kind, topic, index), id) {
                        let text = format!(
                            "partition {index} of topic {topic} is in the {kind} assignments of both {other} and {id}"
                        );
                        now.report(Rule::OverlappingAssignments, None, text);
                    }
                }
            }
        }
    }

    fn check_rest(&mut self, group: Option<&'a DescribedGroup>, now: &mut Now) {
        self.at_rest = group.map(|it| self.at_rest.unwrap_or((it, now.index)));
        let Some((group, (first, index))) = group.zip(self.at_rest) else { return };
        let epochs = usize::try_from(group.epoch.saturating_sub(first.epoch)).unwrap_or(0);
        if epochs > EPOCHS_PER_GROUP + EPOCHS_PER_MEMBER * first.members.len() {
            let text = format!(
                "the group epoch went from {} to {} although no member joined or left",
                first.epoch, group.epoch
            );
            now.report(Rule::EndlessRebalance, Some(index), text);
        }
    }

    fn check_assignment(
        &mut self,
        subscribers: &BTreeMap<String, BTreeSet<String>>,
        now: &mut Now,
    ) {
        let (mut expected, mut owned) = (TopicPartitions::new(), TopicPartitions::new());
        let mut broken = Vec::new();
        for (id, topics) in subscribers {
            let sizes = topics.iter().filter_map(|name| self.sizes.get(name));
            let subscribed: TopicPartitions =
                sizes.flat_map(|(id, count)| (0..*count).map(|it| (id.clone(), it))).collect();
            let member = self.members.get(id.as_str());
            for partition in member.map_or_default(|it| self.by_id(&it.owned)) {
                let text = format!("{id} keeps partition {} of topic {}", partition.1, partition.0);
                if !subscribed.contains(&partition) {
                    broken.push((Rule::StaleAssignment, format!("{text} without a subscription")));
                } else if !owned.insert(partition) {
                    broken.push((Rule::TwoOwners, format!("{text}, as does another member")));
                }
            }
            expected.extend(subscribed);
        }
        broken.extend(expected.difference(&owned).map(|(topic, index)| {
            let text = format!("partition {index} of topic {topic} has subscribers but no owner");
            (Rule::StaleAssignment, text)
        }));
        // Coordinators space their assignments by the wall clock.
        self.is_unsettled = now.skew_ms > 0 && !broken.is_empty();
        let mut members = subscribers.keys().filter_map(|id| self.members.get(id.as_str()));
        let subject =
            Subject::default().with(Detail::ClassicOwner, members.any(|it| it.is_classic));
        for (rule, text) in broken.into_iter().filter(|_| !self.is_unsettled) {
            now.report_on(subject, rule, None, format!("the group has settled, and {text}"));
        }
    }
}
