//! Compares a lane's claims that offsets are committed with the high watermarks of its later reads.
//!
//! The rules are those of `checks/visibility/high_watermark.rs`. A lane never returns to a deposed
//! leader, so it needs no leader epochs to apply them:
//!
//! - `ListOffsets` bounds every earlier claim, because a new leader rejects it until its high
//!   watermark has caught up (KIP-207).
//! - The Fetch of a read bounds that read's `ListOffsets` results, which are of the same epoch.
//! - Kafka reads its high watermark before the records and the last stable offset of a Fetch, so
//!   only the next read bounds those.

use history::internal::lane::{LogRead, Lookup};

use super::broken::{Now, Subject};
use super::rule::Rule;
use crate::verdict::guarantees::VisibilityEvidence;

#[derive(Clone, Copy, Debug)]
enum Source {
    Acknowledgement,
    /// A Fetch returned the records. They were below its own high watermark unless `is_ahead`.
    Records {
        is_ahead: bool,
    },
    Lookup,
    HighWatermark,
}

/// Evidence that all offsets below `end` were committed.
#[derive(Clone, Copy, Debug)]
struct Claim {
    end: i64,
    index: u64,
    source: Source,
}

#[derive(Debug, Default)]
pub(super) struct Visibility {
    /// The claims since the leader's last read.
    pending: Vec<Claim>,
    /// The high watermark of that read.
    high_watermark: i64,
    evidence: VisibilityEvidence,
}

impl Visibility {
    pub(super) fn acknowledge(&mut self, end: i64, now: &Now) {
        self.pending.push(Claim { end, index: now.index, source: Source::Acknowledgement });
    }

    pub(super) fn read(&mut self, read: &LogRead, now: &mut Now) {
        let index = now.index;
        let claim = |end, source| Claim { end, index, source };
        let served = read.records.iter().map(|it| it.offset.saturating_add(1)).max();
        let records =
            served.map(|end| claim(end, Source::Records { is_ahead: end > read.high_watermark }));
        let Some((_, end)) = read.bounds else {
            // The leader's earlier high watermark already covers what a follower usually serves.
            match records {
                Some(it) if it.end > self.high_watermark => self.pending.push(it),
                Some(it) => self.count(it),
                None => {}
            }
            return;
        };
        for earlier in std::mem::take(&mut self.pending) {
            self.compare(earlier, ("ListOffsets", end), read, now);
        }
        let found = read.lookups.iter().filter_map(|lookup| match *lookup {
            Lookup::Time { found, .. } | Lookup::MaxTime { found } => found,
            Lookup::EpochEnd { .. } => None,
        });
        let lookup = found.map(|(offset, _)| offset.saturating_add(1)).max();
        // A record below the earlier log end cannot have been committed during the Fetch.
        let (old, new) = match records {
            Some(it) if it.end <= end.max(read.high_watermark) => (Some(it), None),
            it => (None, it),
        };
        let own = old.into_iter().chain([claim(end, Source::HighWatermark)]);
        for it in own.chain(lookup.map(|end| claim(end, Source::Lookup))) {
            self.compare(it, ("Fetch", read.high_watermark), read, now);
        }
        self.high_watermark = read.high_watermark;
        let highest = read.high_watermark.max(read.last_stable);
        self.pending.extend(new.into_iter().chain([claim(highest, Source::HighWatermark)]));
    }

    fn compare(
        &mut self,
        claim: Claim,
        (api, high_watermark): (&str, i64),
        read: &LogRead,
        now: &mut Now,
    ) {
        self.count(claim);
        if claim.end <= high_watermark {
            return;
        }
        let (rule, action) = match claim.source {
            Source::Acknowledgement => (Rule::EndRegressed, "was acknowledged with acks=all"),
            Source::Records { is_ahead: true } => (Rule::AboveHighWatermark, "was served"),
            Source::Records { is_ahead: false } => (Rule::EndRegressed, "was served"),
            Source::Lookup => (Rule::AboveHighWatermark, "was the result of a lookup"),
            Source::HighWatermark => (Rule::EndRegressed, "was reported as committed"),
        };
        let text = format!(
            "offset {} of partition {} {action}, but {api} on its leader {} returned the high \
             watermark {high_watermark}",
            claim.end.saturating_sub(1),
            read.partition,
            read.broker
        );
        // No election separates two requests of one read.
        let subject = Subject::default().inexcusable_if(claim.index == now.index);
        now.report_on(subject, rule, Some(claim.index), text);
    }

    const fn count(&mut self, claim: Claim) {
        *match claim.source {
            Source::Acknowledgement => &mut self.evidence.acknowledgements,
            Source::Records { .. } => &mut self.evidence.polls,
            Source::Lookup | Source::HighWatermark => &mut self.evidence.high_watermarks,
        } += 1;
    }

    /// Starts again for the topic's successor.
    pub(super) fn delete(&mut self) {
        *self = Self { evidence: self.evidence(), ..Self::default() };
    }

    /// Returns the counts so far, in which the pending claims are uncompared.
    pub(super) fn evidence(&self) -> VisibilityEvidence {
        let pending = self.pending.iter().filter(|it| it.end > 0).count() as u64;
        VisibilityEvidence { uncompared: self.evidence.uncompared + pending, ..self.evidence }
    }
}
