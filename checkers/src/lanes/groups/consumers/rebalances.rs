//! Checks the data that the coordinator of a classic group forwards between its members.
//!
//! The leader must receive a subscription that each member has sent, and each member an assignment
//! that a leader has sent in that generation. A changed subscription must start a new generation.
//! None of this holds once the group may have been converted, because the coordinator then assigns.

use std::collections::{BTreeMap, BTreeSet};

use history::lane::{
    ConsumerEvent, MemberApi, MemberExchange, MemberOutcome, TopicPartitions, TopicSelection,
};

use crate::lanes::rules::broken::Now;
use crate::lanes::rules::rule::Rule;

/// A member's last successful `JoinGroup`.
#[derive(Debug)]
struct Joined<'a> {
    subscription: Option<&'a TopicSelection>,
    generation: i32,
    /// The index of its `SyncGroup` response, with which the generation was stored.
    synced: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Rebalances<'a> {
    may_be_converted: bool,
    subscriptions: BTreeMap<&'a str, Vec<&'a BTreeSet<String>>>,
    /// By generation, which a new coordinator or a new group of this name may use again.
    assignments: BTreeMap<i32, Vec<&'a BTreeMap<String, TopicPartitions>>>,
    joined: BTreeMap<&'a str, Joined<'a>>,
}

impl<'a> Rebalances<'a> {
    /// `in_doubt` has the members with a request that may still arrive.
    pub(super) fn apply(
        &mut self,
        event: &'a ConsumerEvent,
        in_doubt: &BTreeSet<&str>,
        now: &mut Now,
    ) {
        match event {
            _ if self.may_be_converted => {}
            ConsumerEvent::Subscribes { id, topics } => {
                self.subscriptions.entry(id).or_default().push(topics);
            }
            ConsumerEvent::Assigns { generation, assignments } => {
                self.assignments.entry(*generation).or_default().push(assignments);
            }
            ConsumerEvent::Subscribers(subscribers) => {
                for (id, topics) in subscribers {
                    // A static member's first request has no ID.
                    let is_known = self.joined.contains_key(id.as_str());
                    let sent = self.subscriptions.get(id.as_str()).filter(|_| is_known);
                    if sent.is_some_and(|sent| !sent.contains(&topics)) {
                        let text =
                            format!("the leader got the topics {topics:?}, which {id} never sent");
                        now.report(Rule::AlteredRebalance, None, text);
                    }
                }
            }
            ConsumerEvent::Exchange(exchange) => {
                self.joined.retain(|id, _| !in_doubt.contains(id));
                self.exchange(exchange, now);
            }
            _ => {}
        }
    }

    fn exchange(&mut self, exchange: &'a MemberExchange, now: &mut Now) {
        let MemberExchange { request, outcome, .. } = exchange;
        let id = request.id.as_str();
        match (request.api, outcome) {
            (MemberApi::ConsumerGroupHeartbeat, _) => {
                self.may_be_converted =
                    !matches!(outcome, MemberOutcome::Error(name) if name == "UNSUPPORTED_VERSION");
            }
            (MemberApi::JoinGroup, &MemberOutcome::Ok { epoch, .. })
                if request.instance.is_none() =>
            {
                let subscription = request.subscription.as_ref();
                let new = Joined { subscription, generation: epoch, synced: None };
                if let Some(old) = self.joined.insert(id, new)
                    && old.synced.is_some()
                    && old.generation == epoch
                    && old.subscription != subscription
                {
                    let text = format!("{id} changed its subscription within generation {epoch}");
                    now.report(Rule::AlteredRebalance, old.synced, text);
                }
            }
            (MemberApi::SyncGroup, MemberOutcome::Ok { epoch, assignment: Some(received) }) => {
                self.joined.entry(id).and_modify(|it| it.synced = Some(now.index));
                // Only a leader that the lane itself plays records its assignments.
                let Some(all) = self.assignments.get(epoch) else { return };
                // A static member that restarts gets the assignment of its former ID.
                let is_sent = |sent: &&BTreeMap<String, TopicPartitions>| {
                    sent.get(id).map_or(received.is_empty(), |it| it == received)
                        || (request.instance.is_some() && sent.values().any(|it| it == received))
                };
                if !all.iter().any(is_sent) {
                    let text = format!(
                        "{id} received {received:?}, which no leader assigned to it in generation {epoch}"
                    );
                    now.report(Rule::AlteredRebalance, None, text);
                }
            }
            _ => {}
        }
    }
}
