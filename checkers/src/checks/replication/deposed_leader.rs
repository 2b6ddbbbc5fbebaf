//! `wrongly-accepted`: a broker keeps acting as the leader although it knows of its successor, so it
//! acknowledges writes with acks=1 that no replica will fetch (KAFKA-14296).
//!
//! A broker updates its metadata cache before its replicas, and may take any time in between. It
//! applies metadata records in order, though, so a later record in the cache (the barrier) proves
//! that it has finished with the election.
//!
//! The observer writes the barrier as a quota for the client ID `highwater-barrier-NODE`. That
//! needs KRaft and the quota APIs, so the in-repo broker cannot fail this check.

use history::DeposedLeaderValue;
use history::{At, History};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Subject};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind::WronglyAccepted;
use crate::verdict::class::Class;

const CHECK: &str = "leaders.resign";

pub(crate) const CHECKER: Checker = gray_box("deposed-leader", &[WronglyAccepted], check)
    .listing(&[(CHECK, Class::Conformance, "no probe reached a deposed leader")]);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, time_ns, value } in &history.deposed_leaders {
        let DeposedLeaderValue { node, partition, successor, leader_epoch, .. } = value;
        if !value.accepted {
            findings.passed(CHECK, Class::Conformance);
        } else if !value.after_barrier {
            // The broker may still have been applying the election.
        } else if let Some(fault) = orders.permissions.at(Act::Exit, Subject::Node(node), *time_ns)
        {
            // An I/O error can abort the transition to follower.
            findings.waive(fault, WronglyAccepted);
        } else {
            findings.failed(CHECK, Class::Conformance, WronglyAccepted, || {
                let text = format!(
                    "{partition}: {node} still served a request for the leader (index {index}), \
                     although it had applied the election of {successor} in epoch {leader_epoch}."
                );
                Example { ops: vec![*index], ..Example::new(partition, text) }
            });
        }
    }
}
