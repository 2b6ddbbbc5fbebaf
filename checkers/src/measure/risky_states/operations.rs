//! Pairs each risky state with the operations that lanes performed in it.
//!
//! Risky states are recognized on the queue's partitions. But faults affect whole nodes and links, so a
//! lane's partition is taken to share the state of one with the same leader. A request counts if:
//!
//! - it was pending within [`WINDOW_NS`] of some evidence of the risky state, and after the first fault
//! - it went to that partition's leader or its predecessor, unless the risky state concerns the whole
//!   cluster or the request is not for a leader or coordinator
//!
//! The window extends both ways, because a tail is recognized only after its leader has failed.

use std::collections::{BTreeMap, BTreeSet};

use history::At;
use history::Brokers;
use history::lane::{LaneEvent, LaneValue, Operation, Request};
use history::risky_state::RiskyState;

use super::fact::{BrokerId, broker_id};

const WINDOW_NS: u64 = 3_000_000_000;

/// The requests that some evidence applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Recipient {
    /// Those for no particular broker.
    Unbound,
    Broker(BrokerId),
    EveryBroker,
}

/// All evidence of each risky state.
#[derive(Debug, Default)]
pub(super) struct Occurrences(BTreeMap<RiskyState, BTreeSet<(Recipient, u64)>>);

impl Occurrences {
    /// Adds evidence of a partition with these `leaders`, or of the cluster if there are none.
    pub(super) fn add(&mut self, risky_state: RiskyState, time_ns: u64, leaders: &[BrokerId]) {
        let brokers = leaders.iter().copied().map(Recipient::Broker);
        let every = leaders.is_empty().then_some(Recipient::EveryBroker);
        let recipients = brokers.chain(every).chain([Recipient::Unbound]);
        self.0.entry(risky_state).or_default().extend(recipients.map(|it| (it, time_ns)));
    }

    /// Returns the operations of `lanes` in each risky state, from `since_ns` on.
    pub(super) fn operations(
        &self,
        (lanes, brokers): (&[At<LaneValue>], &Brokers),
        since_ns: u64,
    ) -> BTreeMap<RiskyState, BTreeSet<Operation>> {
        let mut found = BTreeMap::<RiskyState, BTreeSet<Operation>>::new();
        let mut closing = BTreeSet::new();
        for At { time_ns, value: LaneValue { lane, event, .. }, .. } in lanes {
            closing.extend((*event == LaneEvent::Closing).then_some(lane));
            let (broker, sent_ns) = match event {
                _ if *time_ns < since_ns || closing.contains(lane) => continue,
                LaneEvent::Write(write) => {
                    let is_forwarded = matches!(write.request, Request::Admin(_));
                    ((!is_forwarded).then_some(write.broker), write.sent_ns)
                }
                LaneEvent::Log(read) => {
                    (read.bounds.map(|_| read.broker), read.requested_ns.unwrap_or(*time_ns))
                }
                _ => continue,
            };
            let from_ns = sent_ns.min(*time_ns).saturating_sub(WINDOW_NS);
            let to_ns = time_ns.saturating_add(WINDOW_NS);
            // The evidence has the numbers of nodes.
            let broker = broker.map(|id| brokers.node(id).and_then(broker_id).unwrap_or(id));
            let own = broker.map_or(Recipient::Unbound, Recipient::Broker);
            let operations = Operation::of(event);
            for (risky_state, evidence) in &self.0 {
                let has = |it| evidence.range((it, from_ns)..=(it, to_ns)).next().is_some();
                if has(own) || has(Recipient::EveryBroker) {
                    found.entry(*risky_state).or_default().extend(&operations);
                }
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use history::lane::{AdminRequest, Outcome, Write};

    use super::*;

    const S: u64 = 1_000_000_000;

    fn at(time_s: u64, event: LaneEvent) -> At<LaneValue> {
        At {
            index: 0,
            time_ns: time_s * S,
            value: LaneValue { lane: "a".into(), wall_ms: 0, event },
        }
    }

    fn write(request: Request, broker: i32, (start_s, time_s): (u64, u64)) -> At<LaneValue> {
        let (outcome, sent_ns) = (Outcome::NoResponse, start_s * S);
        at(
            time_s,
            LaneEvent::Write(Write {
                request,
                outcome,
                broker,
                sent_ns,
                late: false,
                append_time_ms: None,
            }),
        )
    }

    fn is_paired(leaders: &[i32], events: &[At<LaneValue>], since_s: u64) -> bool {
        let mut occurrences = Occurrences::default();
        occurrences.add(RiskyState::UncommittedTail, 10 * S, leaders);
        !occurrences.operations((events, &Brokers::default()), since_s * S).is_empty()
    }

    #[test]
    fn request_must_be_near_the_evidence_in_time_and_reach_its_leader() {
        let deletion = Request::DeleteRecords { partition: 0, before: 1 };
        let election = Request::Admin(AdminRequest::Elect { partition: 0 });
        for (request, broker, seconds, leaders, expected) in [
            (&deletion, 1, (7, 7), &[1, 2][..], true),
            (&deletion, 1, (6, 6), &[1, 2], false),
            (&deletion, 2, (13, 20), &[1, 2], true),
            (&deletion, 2, (14, 20), &[1, 2], false),
            (&deletion, 3, (10, 10), &[1, 2], false),
            (&deletion, 3, (10, 10), &[], true),
            (&election, 3, (10, 10), &[1, 2], true),
        ] {
            let events = [write(request.clone(), broker, seconds)];
            assert_eq!(is_paired(leaders, &events, 0), expected, "{events:?}, {leaders:?}");
        }
    }

    #[test]
    fn requests_before_the_first_fault_and_of_the_closing_do_not_count() {
        let request = write(Request::DeleteRecords { partition: 0, before: 1 }, 1, (8, 8));
        let events = [at(8, LaneEvent::Closing), request];
        assert!(is_paired(&[1], &events[1..], 8));
        assert!(!is_paired(&[1], &events[1..], 9) && !is_paired(&[1], &events, 8));
    }
}
