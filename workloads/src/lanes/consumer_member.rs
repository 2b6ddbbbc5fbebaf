//! The client side of both group protocols, as a state machine without I/O.
//!
//! A member takes new partitions as soon as it sees them, and reports exactly those that it
//! processes. It omits unchanged fields from `ConsumerGroupHeartbeat`, except after a failure.

use std::collections::{BTreeMap, BTreeSet};

use history::lane::{
    ConsumerConfig, GroupProtocol, LEAVE_EPOCH, MemberApi, MemberOutcome, MemberRequest, Outcome,
    STATIC_LEAVE_EPOCH, TopicPartitions, TopicSelection, TopicSizes,
};

use super::transient::is_transient;

/// The topic names and owned partitions of each member, which a classic group's leader receives.
pub(super) type Subscribers = BTreeMap<String, (BTreeSet<String>, TopicPartitions)>;

pub(super) struct Response {
    pub(super) outcome: MemberOutcome,
    /// The member ID and the subscribers in a `JoinGroup` response.
    pub(super) joined: Option<(String, Subscribers)>,
}

impl Response {
    pub(super) const NONE: Self = Self { outcome: MemberOutcome::NoResponse, joined: None };

    pub(super) fn is_transient(&self) -> bool {
        match &self.outcome {
            MemberOutcome::Ok { .. } => false,
            MemberOutcome::Error(name) => is_transient(&Outcome::Error(name.clone())),
            MemberOutcome::NoResponse => true,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Consumer {
    pub(super) config: ConsumerConfig,
    pub(super) id: String,
    pub(super) instance: Option<String>,
    pub(super) epoch: i32,
    pub(super) selection: TopicSelection,
    /// The names of the topics that `selection` covers.
    pub(super) topics: BTreeSet<String>,
    pub(super) owned: TopicPartitions,
    pub(super) next: MemberApi,
    /// The assignments that a classic leader sends in its next `SyncGroup`.
    pub(super) assignments: BTreeMap<String, TopicPartitions>,
    assigned: TopicPartitions,
    /// What the coordinator has acknowledged.
    reported: Option<(TopicSelection, TopicPartitions)>,
    /// The subscription and metadata of a classic member's last `JoinGroup`.
    joined_with: Option<(BTreeSet<String>, TopicSizes)>,
}

impl Consumer {
    pub(super) fn new(config: ConsumerConfig, id: String, instance: Option<String>) -> Self {
        let mut consumer = Self {
            config,
            id,
            instance,
            epoch: 0,
            selection: TopicSelection::default(),
            topics: BTreeSet::new(),
            owned: TopicPartitions::new(),
            next: MemberApi::ConsumerGroupHeartbeat,
            assignments: BTreeMap::new(),
            assigned: TopicPartitions::new(),
            reported: None,
            joined_with: None,
        };
        consumer.reset();
        consumer
    }

    pub(super) fn is_classic(&self) -> bool {
        self.config.is_classic()
    }

    /// Returns true if the member has nothing to send but heartbeats.
    pub(super) fn is_stable(&self) -> bool {
        if self.is_classic() {
            return self.next == MemberApi::Heartbeat;
        }
        self.reported.as_ref().is_some_and(|it| it.0 == self.selection && it.1 == self.assigned)
    }

    /// Abandons all partitions, and joins again with the next request.
    pub(super) fn reset(&mut self) {
        self.owned.clear();
        self.assigned.clear();
        (self.epoch, self.reported) = (0, None);
        if self.is_classic() {
            (self.id, self.epoch, self.next) = (String::new(), -1, MemberApi::JoinGroup);
        }
    }

    /// Makes the member send its whole state again.
    pub(super) fn resend(&mut self) {
        (self.reported, self.joined_with) = (None, None);
    }

    fn bare_request(&self, api: MemberApi, epoch: i32) -> MemberRequest {
        let (id, instance) = (self.id.clone(), self.instance.clone());
        MemberRequest { api, id, instance, epoch, subscription: None, owned: None }
    }

    /// Releases what the member must release, and returns its next request.
    pub(super) fn request(&mut self, is_slow: bool, sizes: &TopicSizes) -> MemberRequest {
        let current = Some((self.topics.clone(), sizes.clone()));
        if self.next == MemberApi::Heartbeat && self.joined_with != current {
            self.next = MemberApi::JoinGroup;
        }
        let mut request = self.bare_request(self.next, self.epoch);
        if self.next == MemberApi::JoinGroup {
            self.owned.retain(|it| {
                self.config.protocol == GroupProtocol::Cooperative && self.topics.contains(&it.0)
            });
            self.joined_with = current;
            // A classic client evaluates its pattern itself.
            request.subscription =
                Some(TopicSelection { names: self.topics.clone(), regex: String::new() });
            request.owned = Some(self.owned.clone());
        } else if !self.is_classic() {
            self.owned.retain(|it| is_slow || self.assigned.contains(it));
            let (selection, owned) = self.reported.take().unzip();
            request.subscription =
                Some(self.selection.clone()).filter(|it| Some(it) != selection.as_ref());
            request.owned = Some(self.owned.clone()).filter(|it| Some(it) != owned.as_ref());
        }
        request
    }

    /// Returns the request with which the member leaves, if it sends one.
    pub(super) fn leave_request(&self, is_permanent: bool) -> Option<MemberRequest> {
        let returns = self.instance.is_some() && !is_permanent;
        if self.is_classic() {
            return (!returns && !self.id.is_empty())
                .then(|| self.bare_request(MemberApi::LeaveGroup, LEAVE_EPOCH));
        }
        Some(self.bare_request(self.next, if returns { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH }))
    }

    /// Handles the response to the last request. Returns false after a fatal error.
    pub(super) fn handle(&mut self, response: Response, sizes: &TopicSizes) -> bool {
        if response.is_transient() {
            if self.next == MemberApi::SyncGroup {
                self.next = MemberApi::JoinGroup;
            }
            return true;
        }
        let (id, subscribers) = response.joined.unwrap_or_default();
        match response.outcome {
            MemberOutcome::Ok { epoch, .. } if self.next == MemberApi::JoinGroup => {
                (self.id, self.epoch, self.next) = (id, epoch, MemberApi::SyncGroup);
                self.assignments = assign(&subscribers, sizes);
            }
            MemberOutcome::Ok { assignment: Some(assigned), .. } if self.is_classic() => {
                let revokes = !self.owned.is_subset(&assigned);
                self.next = if revokes { MemberApi::JoinGroup } else { MemberApi::Heartbeat };
                self.owned = assigned;
            }
            MemberOutcome::Ok { epoch, assignment } if !self.is_classic() => {
                self.reported = Some((self.selection.clone(), self.owned.clone()));
                self.epoch = epoch;
                if let Some(assigned) = assignment {
                    self.owned.extend(assigned.iter().cloned());
                    self.assigned = assigned;
                }
            }
            MemberOutcome::Error(name) => return self.handle_error(&name, id),
            MemberOutcome::Ok { .. } | MemberOutcome::NoResponse => {}
        }
        true
    }

    fn handle_error(&mut self, name: &str, assigned_id: String) -> bool {
        match name {
            "MEMBER_ID_REQUIRED" => self.id = assigned_id,
            "REBALANCE_IN_PROGRESS" if self.is_classic() => self.next = MemberApi::JoinGroup,
            "ILLEGAL_GENERATION" => {
                let id = self.id.clone();
                self.reset();
                self.id = id;
            }
            "UNKNOWN_MEMBER_ID" | "FENCED_MEMBER_EPOCH" => self.reset(),
            "GROUP_ID_NOT_FOUND" if self.epoch > 0 => self.reset(),
            "UNSUPPORTED_VERSION" if !self.is_classic() => {
                self.config.protocol = GroupProtocol::Eager;
                self.reset();
            }
            _ => return false,
        }
        true
    }
}

/// Assigns each topic round-robin. A partition that another member still owns stays unassigned until
/// the next generation, as KIP-429 requires.
fn assign(subscribers: &Subscribers, sizes: &TopicSizes) -> BTreeMap<String, TopicPartitions> {
    let mut assignments: BTreeMap<_, _> =
        subscribers.keys().map(|id| (id.clone(), TopicPartitions::new())).collect();
    for (topic, (_, count)) in sizes {
        let candidates = subscribers.iter().filter(|(_, it)| it.0.contains(topic));
        for (index, (id, _)) in (0..*count).zip(candidates.cycle()) {
            let partition = (topic.clone(), index);
            if subscribers.iter().all(|(other, it)| other == id || !it.1.contains(&partition)) {
                assignments.entry(id.clone()).or_default().insert(partition);
            }
        }
    }
    assignments
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions(indexes: &[i32]) -> TopicPartitions {
        indexes.iter().map(|index| ("t".to_owned(), *index)).collect()
    }

    #[test]
    fn member_reports_changes_and_everything_after_a_lost_response() {
        let sizes = TopicSizes::new();
        let mut consumer = Consumer::new(ConsumerConfig::default(), "a".into(), None);
        let mut poll = |is_slow, assigned: Option<&[i32]>| {
            let request = consumer.request(is_slow, &sizes);
            let outcome = assigned.map_or(MemberOutcome::NoResponse, |it| MemberOutcome::Ok {
                epoch: 1,
                assignment: Some(partitions(it)),
            });
            assert!(consumer.handle(Response { outcome, joined: None }, &sizes));
            (request.subscription.is_some(), request.owned)
        };
        assert_eq!(poll(false, Some(&[0, 1])), (true, Some(partitions(&[]))));
        assert_eq!(poll(false, Some(&[0])), (false, Some(partitions(&[0, 1]))));
        assert_eq!(poll(true, None), (false, None));
        assert_eq!(poll(true, Some(&[0])), (true, Some(partitions(&[0, 1]))));
        assert_eq!(poll(false, Some(&[0])), (false, Some(partitions(&[0]))));
    }

    #[test]
    fn member_falls_back_to_the_classic_protocol() {
        let mut consumer = Consumer::new(ConsumerConfig::default(), "a".into(), None);
        assert!(consumer.handle_error("UNSUPPORTED_VERSION", String::new()));
        let request = consumer.request(false, &TopicSizes::new());
        assert_eq!((request.api, request.id.as_str()), (MemberApi::JoinGroup, ""));
    }

    #[test]
    fn leader_withholds_a_partition_that_another_member_owns() {
        let member = |id: &str, owned| (id.to_owned(), (["t".to_owned()].into(), owned));
        let subscribers = [member("a", partitions(&[0, 1])), member("b", partitions(&[]))].into();
        let assignments = assign(&subscribers, &[("t".to_owned(), (String::new(), 4))].into());
        assert_eq!(assignments["a"], partitions(&[0, 2]));
        assert_eq!(assignments["b"], partitions(&[3]));
    }
}
