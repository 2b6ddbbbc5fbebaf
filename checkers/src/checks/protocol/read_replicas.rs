//! `wrong-answer`: a leader sends a consumer to a follower that has deleted the fetch offset
//! (KIP-392). The consumer then resets its position, and may skip records that the leader has.
//!
//! A leader learns a follower's log start offset from its fetches, so it may briefly not know. It
//! does know once its high watermark has passed the log end offset that the follower had after the
//! deletion: it selects only ISR members, which have all fetched beyond that offset.

use std::collections::BTreeMap;

use history::ReadReplicaValue;
use history::{At, Capability, History, Probe};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::Missing;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind::WrongAnswer;
use crate::verdict::class::Class;

const CHECK: &str = "followers.have-fetch-offset";

pub(crate) const CHECKER: Checker = gray_box("read-replicas", &[WrongAnswer], check)
    .requiring(Capability::ReplicaProbes)
    .listing(&[(CHECK, Class::Conformance, "no leader redirected a probe to a follower")]);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.read_replicas.is_empty() {
        return;
    }
    let mut probes: BTreeMap<(&str, &str, i32), Vec<&Probe>> = BTreeMap::new();
    for probe in history.probes.iter().filter(|probe| !probe.leads) {
        let [key, node] = [probe.key, probe.node].map(|name| history.probed.get(name));
        probes.entry((key, node, probe.state.leader_epoch)).or_default().push(probe);
    }
    for At { index, time_ns, value } in &history.read_replicas {
        let ReadReplicaValue { leader, partition, leader_epoch, offset, high_watermark, follower } =
            value;
        let probes = probes.get(&(partition.as_str(), follower.as_str(), *leader_epoch));
        let Some(probes) = probes.filter(|_| !history.deleted.contains(partition)) else {
            continue;
        };
        let earlier = &probes[..probes.partition_point(|probe| probe.index < *index)];
        let passed = earlier.partition_point(|probe| probe.state.log_end < *high_watermark);
        let next = probes.get(probes.partition_point(|probe| probe.asked_ns < *time_ns));
        let Some((&before, &after)) = earlier[..passed].last().zip(next) else { continue };
        let missing = Missing::new(before.state.log_end, before.asked_ns, after.answered_ns);
        let log_start = before.state.log_start.min(after.state.log_start);
        if log_start <= *offset || before.state.log_end >= *high_watermark {
            findings.passed(CHECK, Class::Conformance);
        } else if let Some(permission) = orders.permissions.losses(partition).of(follower, missing)
        {
            findings.waive(permission, WrongAnswer);
        } else {
            findings.failed(CHECK, Class::Conformance, WrongAnswer, || {
                let text = format!(
                    "{partition}: leader {leader} directed a Fetch at offset {offset} to {follower} \
                     (index {index}), whose log started at offset {log_start}."
                );
                let ops = vec![before.index, *index, after.index];
                Example { ops, ..Example::new(partition, text).offsets([*offset]) }
            });
        }
    }
}
