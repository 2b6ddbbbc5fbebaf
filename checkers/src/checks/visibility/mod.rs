//! Visibility: consumers read only committed records, and a committed record stays committed.
//!
//! A poll, an acknowledgement with acks=all and a reported high watermark each claim that a prefix
//! of a partition is committed (`model/timeline.rs`). [`CHECKER`] tests every claim against what the
//! brokers reported afterwards:
//!
//! | module | a committed offset is |
//! |---|---|
//! | `high_watermark` | below each later high watermark of its leader |
//! | `elections` | in the log of each later leader when it is elected |
//! | `copies` | on at least `min.insync.replicas` replicas |
//! | `isr` | on every member of the ISR |
//!
//! Two more checkers compare contents instead of offsets: a record that a consumer read
//! (`vanished`), or a batch that the observer read (`served_batches`), must not be replaced.
//!
//! A partition has one timeline, whether the queue or a lane uses it.

mod copies;
#[cfg(test)]
mod damage_tests;
mod elections;
mod high_watermark;
mod isr;
mod log_ends;
pub(crate) mod served_batches;
pub(crate) mod vanished;

use std::cell::OnceCell;

use history::History;
use rustc_hash::FxHashMap;

use super::checker::{Checker, gray_box};
use crate::algorithms::parallel::map_parallel;
use crate::checks::findings::Findings;
use crate::model::downtime::Downtime;
use crate::model::order::Orders;
use crate::model::permissions::{Losses, Permissions};
use crate::model::replicas::min_isr::MinIsr;
use crate::model::replicas::{Response, Sample};
use crate::model::timeline::{Claim, Source, Timeline, Timelines};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind::{
    AckUnderReplicated, HwRegression, HwViolation, IsrInvalid,
};
use crate::verdict::class::Class;
use crate::verdict::names::VISIBILITY;
use log_ends::LogEnds;

/// The name under which a verdict counts the responses of followers that were not checked.
const UNCOMPARED_FETCHES: &str = "uncompared-fetches";

pub(crate) const CHECKER: Checker =
    gray_box(VISIBILITY, &[AckUnderReplicated, HwRegression, HwViolation, IsrInvalid], check)
        .listing(&[(
            high_watermark::FOLLOWER_CHECK,
            Class::Safety,
            "no fetch from a follower was compared with its leader",
        )]);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.promises.is_empty() && history.run_config.is_some() && history.system.is_some() {
        let reason = "the topics' min.insync.replicas is unknown".to_owned();
        findings.skipped("under-replicated", Class::Safety, reason);
    }
    let (timelines, shrinks) = (Timelines::new(history), isr::Shrinks::new(history));
    let (permissions, downtime) = (&*orders.permissions, &timelines.downtime);
    let results = map_parallel(&orders.replicas, |log| {
        let (mut timeline, mut findings) = (timelines.of(log), Findings::default());
        let losses = &permissions.losses(log.name);
        timeline.claims.retain(|claim| is_credible(claim, losses, &mut findings));
        let partition = Partition {
            history,
            permissions,
            downtime,
            timeline,
            losses,
            log_ends: LogEnds::new(log, losses),
            min_isr: MinIsr::new(history, log),
            last_reads: OnceCell::new(),
        };
        high_watermark::check(&partition, &mut findings);
        elections::check(&partition, &mut findings);
        copies::check(&partition, &mut findings);
        isr::check(&partition, &shrinks, &mut findings);
        findings
    });
    for result in results {
        findings.append(result);
    }
}

/// Returns false for a follower whose high watermark may come from a damaged checkpoint, or from a
/// log that its leader has replaced.
fn is_credible(claim: &Claim<'_>, losses: &Losses<'_>, findings: &mut Findings) -> bool {
    let Source::Replica(sample @ Sample { leads: false, .. }) = claim.source else { return true };
    let permission = losses.of(sample.node, claim.missing(claim.last(), claim.time_ns));
    if let (Some(permission), Response::Fetch(_)) = (permission, sample.response) {
        findings.waivers.add(permission, UNCOMPARED_FETCHES, 1);
    }
    permission.is_none()
}

/// The input of the rules for one partition.
struct Partition<'a> {
    history: &'a History,
    permissions: &'a Permissions<'a>,
    downtime: &'a Downtime<'a>,
    timeline: Timeline<'a>,
    log_ends: LogEnds<'a>,
    losses: &'a Losses<'a>,
    min_isr: Option<MinIsr>,
    /// When each value was last polled.
    last_reads: OnceCell<FxHashMap<i64, u64>>,
}

impl Partition<'_> {
    /// Returns true if the claim is about a client's record that was not polled after `time_ns`. If
    /// a leader lacks such a record, the ledger or `vanished` reports it. They cannot see the loss
    /// of a record that a retry wrote again.
    fn is_left_to_ledger(&self, claim: &Claim<'_>, time_ns: u64) -> bool {
        let (Source::Poll { value } | Source::Acknowledgement { value, .. }) = claim.source else {
            return false;
        };
        let last_reads = self.last_reads.get_or_init(|| {
            let batches = self
                .timeline
                .operations
                .iter()
                .flat_map(|log| log.batches.iter().map(move |it| (log, it)));
            let reads = batches.flat_map(|(log, batch)| {
                let time_ns = self.history.op(batch.op).completed_ns;
                log.ids(batch).map(move |id| (log.records[id as usize].1, time_ns))
            });
            reads.collect()
        });
        last_reads.get(&value).is_none_or(|read_ns| *read_ns <= time_ns)
    }

    fn example(&self, text: &str, events: impl IntoIterator<Item = u64>) -> Example {
        let log = self.timeline.log;
        let name = log.client_name.unwrap_or(log.name);
        let events = events.into_iter().filter_map(|index| u32::try_from(index).ok());
        Example::new(name, format!("{name}: {text}.")).lines(events)
    }
}

/// States a claim as the first clause of a sentence.
fn describe(claim: &Claim<'_>) -> String {
    let (offset, index) = (claim.last(), claim.index);
    match claim.source {
        Source::Acknowledgement { .. } | Source::LaneAcknowledgement => {
            format!("offset {offset} was acknowledged with acks=all (index {index})")
        }
        Source::Poll { .. } => format!("offset {offset} was consumed (index {index})"),
        Source::Response | Source::LaneRead => {
            format!("offset {offset} was reported as committed (index {index})")
        }
        Source::Replica(Sample { node, epoch, leads: true, .. }) => {
            format!("{node}, leader in epoch {epoch}, had committed offset {offset}")
        }
        Source::Replica(Sample { node, .. }) => format!("follower {node} exposed offset {offset}"),
    }
}
