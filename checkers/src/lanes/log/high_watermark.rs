//! Checks that a lane never reads a lower high watermark than its earlier responses imply.
//!
//! `checks/visibility/` compares those responses with the probes. This rule needs none, because a lane
//! sends one request at a time and never returns to a deposed leader. A read of a leader has two bounds:
//!
//! - `ListOffsets` bounds every earlier response, because a new leader rejects it until its high
//!   watermark has caught up (KIP-207).
//! - The last Fetch bounds that read's `ListOffsets` results. Kafka reads its high watermark before
//!   the records and the last stable offset, so only the next read bounds those.

use history::lane::{LogRead, Lookup};

use crate::lanes::rules::broken::{Detail, Now, Subject};
use crate::lanes::rules::rule::Rule;

/// The rule that a lower high watermark breaks, and what had happened to the offset.
type Kind = (Rule, &'static str);

const ACKNOWLEDGED: Kind = (Rule::EndRegressed, "was acknowledged with acks=all");
const REPORTED: Kind = (Rule::EndRegressed, "was reported as committed");
const LOOKED_UP: Kind = (Rule::AboveHighWatermark, "was the result of a lookup");

/// A response that implies that the offsets below `end` are committed.
#[derive(Clone, Copy, Debug)]
struct Implied {
    end: i64,
    index: u64,
    kind: Kind,
    /// The broker and the leader epoch of a read that has one.
    term: Option<(i32, i32)>,
}

/// The responses that no high watermark has bounded yet.
#[derive(Debug, Default)]
pub(crate) struct HighWatermark {
    unbounded: Vec<Implied>,
    /// The leader's last high watermark.
    reported: Option<Implied>,
}

impl HighWatermark {
    pub(super) fn acknowledge(&mut self, end: i64, now: &Now) {
        self.unbounded.push(Implied { end, index: now.index, kind: ACKNOWLEDGED, term: None });
    }

    pub(crate) fn check(&mut self, read: &LogRead, now: &mut Now) {
        let (index, term) = (now.index, read.leader_epoch.map(|epoch| (read.broker, epoch)));
        let implied = |end, kind| Implied { end, index, kind, term };
        let mut served =
            read.records.iter().map(|it| it.offset.saturating_add(1)).max().map(|end| {
                let is_ahead = end > read.high_watermark;
                implied(
                    end,
                    (
                        if is_ahead { Rule::AboveHighWatermark } else { Rule::EndRegressed },
                        "was served",
                    ),
                )
            });
        let Some((_, latest)) = read.bounds else {
            let known = self.reported.map_or(0, |it| it.end);
            return self.unbounded.extend(served.filter(|it| it.end > known));
        };
        self.bound("ListOffsets", implied(latest, REPORTED), read, now);
        // A record below either high watermark was committed before the last Fetch.
        self.unbounded.extend(served.take_if(|it| it.end <= latest.max(read.high_watermark)));
        let found = read.lookups.iter().filter_map(|lookup| match *lookup {
            Lookup::Time { found, .. } | Lookup::MaxTime { found } => found,
            Lookup::EpochEnd { .. } | Lookup::Epoch { .. } => None,
        });
        let found = found.map(|(offset, _)| offset.saturating_add(1)).max();
        self.unbounded.extend(found.map(|end| implied(end, LOOKED_UP)));
        self.bound("Fetch", implied(read.high_watermark, REPORTED), read, now);
        let stable = Some(read.last_stable).filter(|it| *it > read.high_watermark);
        self.unbounded.extend(served.into_iter().chain(stable.map(|end| implied(end, REPORTED))));
    }

    /// Reports the earlier responses that exceed the high watermark which `api` has returned.
    fn bound(&mut self, api: &str, returned: Implied, read: &LogRead, now: &mut Now) {
        let earlier = self.unbounded.drain(..).chain(self.reported.replace(returned));
        for Implied { end, index, kind: (rule, action), term } in
            earlier.filter(|it| it.end > returned.end)
        {
            let subject = Subject::default()
                .with(
                    Detail::OneEpoch { leader: read.broker },
                    term.is_some() && term == returned.term,
                )
                // No election or restart separates two requests of one read.
                .inexcusable_if(index == returned.index);
            let text = format!(
                "offset {} of partition {} {action}, but {api} on its leader {} returned the high \
                 watermark {}",
                end.saturating_sub(1),
                read.partition,
                read.broker,
                returned.end
            );
            now.report_on(subject, rule, Some(index), text);
        }
    }
}
