//! Turns a lane's responses into the claims and samples of a [`Timeline`], one for each partition
//! of each of its topics. `checks/visibility/high_watermark.rs` compares them.
//!
//! A lane sends one request at a time, so the timeline's clock is the order of its requests
//! ([`Step`]). Its epochs are numbered in that order too: a new one starts unless a read is known
//! to have the leader and leader epoch of the previous one. A read of a leader has two samples:
//!
//! - `ListOffsets` bounds every earlier claim, because a new leader rejects it until its high
//!   watermark has caught up (KIP-207).
//! - The last Fetch bounds that read's `ListOffsets` results. Kafka reads its high watermark before
//!   the records and the last stable offset, so only the next read bounds those.

use std::collections::BTreeMap;

use history::At;
use history::internal::lane::{
    AdminRequest, LaneEvent, LaneValue, LogRead, Lookup, Outcome, Reply, Request, Write,
};

use super::broken::{Broken, Detail, Subject};
use super::rule::Rule;
use crate::checks::visibility::high_watermark::contradictions;
use crate::model::replicas::{ReplicatedLog, Response, Sample};
use crate::model::timeline::{Claim, LaneSource, Source, Timeline};
use crate::verdict::guarantees::VisibilityEvidence;

/// The moments within one event, in order.
#[derive(Clone, Copy)]
enum Step {
    LookupRequest,
    LookupResponse,
    FetchRequest,
    End,
}

impl Step {
    const fn of(self, index: u64) -> u64 {
        index.saturating_mul(Self::End as u64 + 1).saturating_add(self as u64)
    }
}

/// The result of comparing all claims of a lane.
#[derive(Default)]
pub(super) struct Comparisons {
    /// By the index of the read that contradicts a claim.
    pub(super) broken: BTreeMap<u64, Vec<Broken>>,
    pub(super) evidence: VisibilityEvidence,
}

pub(super) fn compare(events: &[&At<LaneValue>]) -> Comparisons {
    let is_deletion = |it: &&At<LaneValue>| {
        let LaneEvent::Write(write) = &it.value.event else { return false };
        matches!(write.request, Request::Admin(AdminRequest::Delete { .. }))
    };
    let mut comparisons = Comparisons::default();
    for of_topic in events.split(is_deletion) {
        let mut partitions: BTreeMap<i32, Partition<'_>> = BTreeMap::new();
        for event in of_topic {
            match &event.value.event {
                LaneEvent::Write(Write {
                    request: Request::Produce(batch),
                    outcome: Outcome::Ok(Reply::Offset(base)),
                    ..
                }) if batch.acks == -1 => {
                    let end = base.saturating_add_unsigned(batch.records.len() as u64);
                    let time = Step::End.of(event.index);
                    let partition = partitions.entry(batch.partition).or_default();
                    partition.claim(end, (event.index, time), LaneSource::Acknowledgement);
                }
                LaneEvent::Log(read) => {
                    partitions.entry(read.partition).or_default().read(read, event.index);
                }
                _ => {}
            }
        }
        for partition in partitions.into_values() {
            partition.compare(&mut comparisons);
        }
    }
    comparisons
}

/// One incarnation of a partition.
#[derive(Default)]
struct Partition<'a> {
    claims: Vec<Claim<'a>>,
    samples: Vec<Sample<'a>>,
    /// The reads of leaders, by index.
    reads: BTreeMap<u64, &'a LogRead>,
}

impl<'a> Partition<'a> {
    fn claim(&mut self, end: i64, (index, time): (u64, u64), source: LaneSource) {
        self.claims.push(Claim::new(end, index, (0, time), Source::Lane(source)));
    }

    fn read(&mut self, read: &'a LogRead, index: u64) {
        if let Some((_, end)) = read.bounds {
            self.sample(read, end, index);
        }
        if let Some(end) = read.records.iter().map(|it| it.offset.saturating_add(1)).max() {
            // A record below an earlier high watermark was committed before the leader's last
            // Fetch.
            let latest = read.bounds.map_or(i64::MIN, |(_, latest)| latest);
            let fetch = self.samples.last().filter(|it| end <= it.high_watermark.max(latest));
            let time = fetch.map_or(Step::End.of(index), |it| it.requested_ns);
            let source = LaneSource::Records { is_ahead: end > read.high_watermark };
            self.claim(end, (index, time), source);
        }
        if read.bounds.is_none() {
            return;
        }
        let found = read.lookups.iter().filter_map(|lookup| match *lookup {
            Lookup::Time { found, .. } | Lookup::MaxTime { found } => found,
            Lookup::EpochEnd { .. } | Lookup::Epoch { .. } => None,
        });
        if let Some(end) = found.map(|(offset, _)| offset.saturating_add(1)).max() {
            self.claim(end, (index, Step::LookupResponse.of(index)), LaneSource::Lookup);
        }
        if read.last_stable > read.high_watermark {
            self.claim(read.last_stable, (index, Step::End.of(index)), LaneSource::LastStable);
        }
    }

    /// Adds the samples of a leader whose `ListOffsets` returned `latest`.
    fn sample(&mut self, read: &'a LogRead, latest: i64, index: u64) {
        let previous = self.reads.values().next_back().zip(self.samples.last());
        let epoch = previous.map_or(0, |(earlier, sample)| {
            sample.epoch.saturating_add(i32::from(!read.is_in_epoch_of(earlier)))
        });
        let sample = |high_watermark, response, request: Step, end: Step| Sample {
            index,
            node: "",
            epoch,
            leads: true,
            requested_ns: request.of(index),
            received_ns: end.of(index),
            high_watermark,
            response,
        };
        self.samples.extend([
            sample(latest, Response::LatestOffset, Step::LookupRequest, Step::LookupResponse),
            sample(read.high_watermark, Response::FetchAfterLookup, Step::FetchRequest, Step::End),
        ]);
        self.reads.insert(index, read);
    }

    fn compare(self, comparisons: &mut Comparisons) {
        let log = ReplicatedLog::of_client(self.samples);
        let timeline = Timeline::of_client(&log, &self.claims);
        for (claim, sample) in contradictions(&timeline, &mut comparisons.evidence) {
            let broken = describe(&claim, sample, &self.reads);
            comparisons.broken.entry(sample.index).or_default().extend(broken);
        }
    }
}

fn describe(
    claim: &Claim<'_>,
    sample: &Sample<'_>,
    reads: &BTreeMap<u64, &LogRead>,
) -> Option<Broken> {
    let read = *reads.get(&sample.index)?;
    let (rule, action) = match claim.source {
        Source::Lane(LaneSource::Acknowledgement) => {
            (Rule::EndRegressed, "was acknowledged with acks=all")
        }
        Source::Lane(LaneSource::Records { is_ahead }) => {
            (if is_ahead { Rule::AboveHighWatermark } else { Rule::EndRegressed }, "was served")
        }
        Source::Lane(LaneSource::Lookup) => {
            (Rule::AboveHighWatermark, "was the result of a lookup")
        }
        _ => (Rule::EndRegressed, "was reported as committed"),
    };
    let is_fetch = matches!(sample.response, Response::FetchAfterLookup);
    // The sample just before a decrease repeats the highest one, and is the better evidence.
    let index = match claim.source {
        Source::Replica(_) if is_fetch => sample.index,
        Source::Replica(_) => *reads.range(..sample.index).next_back()?.0,
        _ => claim.index,
    };
    let is_in_epoch = reads.get(&index).is_some_and(|it| read.is_in_epoch_of(it));
    let subject = Subject::default()
        .with(Detail::OneEpoch { leader: read.broker }, is_in_epoch)
        // No election or restart separates two requests of one read.
        .inexcusable_if(index == sample.index);
    let text = format!(
        "offset {} of partition {} {action}, but {} on its leader {} returned the high watermark {}",
        claim.last(),
        read.partition,
        if is_fetch { "Fetch" } else { "ListOffsets" },
        read.broker,
        sample.high_watermark
    );
    Some(Broken { rule, partition: Some(read.partition), subject, earlier: Some(index), text })
}
