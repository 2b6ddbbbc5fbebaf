//! Compares the batches that leaders and followers served to the observer during the whole run.
//! Reports `read-uncommitted-hw` and `hw-violation`.

use std::collections::BTreeMap;

use history::{BatchMark, Capability, Fetched, History, NameId};

use crate::checks::checker::{Checker, gray_box};
use crate::model::order::Orders;
use crate::model::survival::compaction::may_rewrite;
use crate::model::topic_ids::TopicIds;
use crate::permissions::{Act, Subject};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

/// The name under which a verdict counts the responses of followers that were not checked.
const UNCOMPARED_FETCHES: &str = "uncompared-fetches";
const FOLLOWER_CHECK: &str = "followers.serve-committed";

pub(crate) const CHECKER: Checker =
    gray_box("served-batches", &[AnomalyKind::HwViolation, AnomalyKind::ReadUncommittedHw], check);

/// The responses for one incarnation of a partition, each list in the order of arrival.
#[derive(Default)]
struct Responses<'a> {
    of_leaders: Vec<&'a Fetched>,
    of_followers: Vec<&'a Fetched>,
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let topic_ids = TopicIds::new(history);
    let partition_of = |fetched: &Fetched| {
        let time = (fetched.value.asked_ns, fetched.answered_ns);
        Some((fetched.key, topic_ids.between(fetched.key, fetched.node, time)?))
    };
    let mut partitions: BTreeMap<(NameId, NameId), Responses<'_>> = BTreeMap::new();
    for (partition, fetched) in
        history.fetches.iter().filter_map(|it| Some((partition_of(it)?, it)))
    {
        partitions.entry(partition).or_default().of_leaders.push(fetched);
    }
    for fetched in &history.follower_fetches {
        // A follower trusts its high watermark checkpoint, which a corruption may have raised.
        let subject = Subject::Partition(&fetched.value.key);
        if let Some(permission) = orders.permissions.at(Act::Corrupt, subject, fetched.answered_ns)
        {
            findings.waivers.add(permission, UNCOMPARED_FETCHES, 1);
            continue;
        }
        let Some(partition) = partition_of(fetched) else { continue };
        partitions.entry(partition).or_default().of_followers.push(fetched);
    }
    // Other systems need not return a batch unchanged, and an existing cluster may compact.
    let keeps_batches = history
        .system
        .as_ref()
        .is_some_and(|system| system.capabilities.contains(&Capability::KafkaDiskFormat));
    for ((key, _), responses) in &partitions {
        ahead_of_leader(responses, findings);
        if keeps_batches && !may_rewrite(history, history.probed.get(*key)) {
            replaced_batches(responses, findings);
        }
    }
}

/// Reports a follower that served a batch before its leader had committed it.
///
/// Only the leader of an epoch commits that epoch's batches while the epoch lasts, and its high
/// watermark never decreases (R18). Its next response therefore bounds what the follower may serve.
fn ahead_of_leader(responses: &Responses<'_>, findings: &mut Findings) {
    let mut by_epoch: BTreeMap<i32, Vec<&Fetched>> = BTreeMap::new();
    for fetched in &responses.of_leaders {
        by_epoch.entry(fetched.value.leader_epoch).or_default().push(fetched);
    }
    for follower in &responses.of_followers {
        let value = &follower.value;
        let batch = value.batches.last().filter(|batch| batch.epoch == value.leader_epoch);
        let Some((batch, leaders)) = batch.zip(by_epoch.get(&value.leader_epoch)) else { continue };
        let next = leaders.partition_point(|leader| leader.value.asked_ns < follower.answered_ns);
        let Some(leader) = leaders.get(next) else { continue };
        if batch.last < leader.value.high_watermark {
            findings.passed(FOLLOWER_CHECK, Class::Safety);
            continue;
        }
        findings.failed(FOLLOWER_CHECK, Class::Safety, AnomalyKind::HwViolation, || {
            let text = format!(
                "{}: follower {} served offset {}, but the high watermark of leader {} was only {} \
                 afterwards.",
                value.key, value.node, batch.last, leader.value.node, leader.value.high_watermark
            );
            Example { ops: vec![follower.index, leader.index], ..Example::new(&value.key, text) }
        });
    }
}

/// Reports offsets that were served in two different batches, one of which was therefore truncated.
fn replaced_batches(responses: &Responses<'_>, findings: &mut Findings) {
    let all = responses.of_leaders.iter().chain(&responses.of_followers);
    let mut served: Vec<(&BatchMark, &Fetched)> =
        all.flat_map(|fetched| fetched.value.batches.iter().map(|it| (it, *fetched))).collect();
    served.sort_by_key(|(batch, fetched)| (**batch, fetched.index));
    served.dedup_by_key(|(batch, _)| **batch);
    for pair in served.windows(2) {
        let &[mut earlier, mut later] = pair else { continue };
        if earlier.0.last < later.0.first {
            continue;
        }
        let offset = later.0.first;
        if earlier.1.index > later.1.index {
            (earlier, later) = (later, earlier);
        }
        findings.add(AnomalyKind::ReadUncommittedHw, Validity::False, || {
            let key = &earlier.1.value.key;
            let [first, second] = [earlier, later].map(|(batch, fetched)| {
                let node = &fetched.value.node;
                format!(
                    "{node} served a batch of leader epoch {} with CRC {:08x}",
                    batch.epoch, batch.crc
                )
            });
            let text = format!("{key}: at offset {offset}, {first}, and later {second}.");
            let ops = vec![earlier.1.index, later.1.index];
            Example { ops, ..Example::new(key, text).offsets([offset]) }
        });
    }
}
