//! Determines why an application went past records without their outputs.
//!
//! Each range is first explained alone. In a run with many faults, some fault fits almost any range
//! by chance, so the explanations are then compared:
//!
//! - If many ranges fit no fault, the application drops records anyway, and no fault is blamed.
//! - An instance that is killed after its writes failed fits two causes. It committed too early if
//!   another range shows that, and otherwise it ignored the failure.

use checkers::application::checks::{idle_time, lacking_output};
use checkers::application::model::fate::Range;
use checkers::application::model::observations::{Record, Sample};
use history::Effect;
use history::application::Mode;
use history::fault::{Fault, MessageAction};

use super::{BUFFER_NS, Run, describe, is_soon_after};
use crate::causes::Cause;
use crate::finding::{Basis, Conclusion};

/// How long after an instance has printed an id or joined its group the rig may record that.
const REPORT_DELAY_NS: u64 = 2_000_000_000;

/// The number of ranges without a fault, and their share, from which no fault is blamed.
const MIN_FAULTLESS_RANGES: usize = 3;
const MIN_FAULTLESS_PERCENT: usize = 10;

impl<'a> Run<'a> {
    /// Returns a conclusion for each of `ranges`.
    pub(super) fn skips(&self, ranges: &[Range<'_>]) -> Vec<Conclusion> {
        if self.has_stopped_delivering(ranges) {
            return ranges.iter().map(|range| self.stopped(range)).collect();
        }
        let alone: Vec<_> = ranges.iter().map(|range| (range, self.skip(range))).collect();
        let faultless = alone
            .iter()
            .filter(|(range, it)| it.is_none() && self.faults_during(range).next().is_none())
            .count();
        let drops_anyway = faultless >= MIN_FAULTLESS_RANGES
            && 100 * faultless >= MIN_FAULTLESS_PERCENT * ranges.len();
        let is_rejected = |range: &Range<'_>| self.faults_during(range).any(rejects);
        let is_hasty = alone.iter().any(|(range, it)| {
            let cause = it.as_ref().and_then(|it| it.cause);
            matches!(
                cause,
                Some(Cause::ApplicationCommitBeforeOutput | Cause::ApplicationReportBeforeAck)
            ) && !is_rejected(range)
        });
        let compared = alone.into_iter().map(|(range, it)| {
            let it = if !is_hasty && is_rejected(range) { self.ignored_failure(range) } else { it };
            it.filter(|_| !drops_anyway).unwrap_or_else(|| self.unexplained(range))
        });
        compared.collect()
    }

    /// Returns true if the losses last until the end of the run, and either start with the first
    /// input or continue long after the last fault. If one fault spans them, they show nothing of the
    /// application without it.
    fn has_stopped_delivering(&self, ranges: &[Range<'_>]) -> bool {
        let seen = &self.fates.seen;
        let healed = seen.history.all_faults().possible().map(Fault::end).max();
        let is_within_fault = |range: &Range<'_>| {
            let delivered_ns = range.first.started.time_ns.saturating_add(BUFFER_NS);
            seen.history.all_faults().possible().any(|fault| {
                fault.requested.time_ns <= delivered_ns
                    && (fault.requested..fault.end()).contains(&range.last.started)
            })
        };
        let lasts = |range: &Range<'_>| {
            let since = range.first.started.max(healed.unwrap_or(range.first.started));
            range.next.is_none()
                && !range.first.has_output()
                && !is_within_fault(range)
                && (range.previous.is_none() || !is_soon_after(since, range.last.started))
        };
        seen.declaration.mode != Mode::Source && ranges.iter().all(lasts)
    }

    fn idle_time(&self) -> String {
        self.fates.seen.waits.last().map_or_default(|(_, settled)| idle_time(settled))
    }

    fn stopped(&self, range: &Range<'_>) -> Conclusion {
        let text = format!(
            "The application worked at first, but then consumed {} and delivered none of them, \
             even {} after the last one.",
            range.describe(),
            self.idle_time()
        );
        Conclusion::new(Cause::ApplicationStoppedDelivering, Basis::Observed, text)
    }

    fn skip(&self, range: &Range<'_>) -> Option<Conclusion> {
        let found = if self.fates.seen.declaration.mode == Mode::Source {
            self.early_report(range)
        } else {
            match self.early_commit(range) {
                Some(conclusion) if conclusion.basis == Basis::Observed => Some(conclusion),
                inferred => self.offset_reset(range).or(inferred),
            }
        };
        found.or_else(|| self.ignored_failure(range))
    }

    fn unexplained(&self, range: &Range<'_>) -> Conclusion {
        let (seen, records) = (&self.fates.seen, range.describe());
        let place = lacking_output(seen, range).map_or_default(|it| format!(" in {it}"));
        Conclusion::unexplained(if seen.declaration.mode == Mode::Source {
            format!(
                "{} reported {records}, but there is no output{place}. No fault explains it.",
                range.last.stream
            )
        } else if range.next.is_none() {
            format!(
                "The application consumed {records}, but had delivered nothing{place} for {} when \
                 the run ended. No fault explains it. If it holds records for longer, raise \
                 `output-delay`.",
                self.idle_time()
            )
        } else if seen.references.outputs.is_empty() {
            format!(
                "The application went past {records} without an output{place}. No fault explains \
                 it. If it filters records on purpose, set `reference = true` for the output."
            )
        } else {
            format!("The application went past {records} without an output{place}.")
        })
    }

    /// Matches an instance that stopped after it had committed past the range.
    fn early_commit(&self, range: &Range<'_>) -> Option<Conclusion> {
        const CAUSE: Cause = Cause::ApplicationCommitBeforeOutput;
        let (last, records) = (range.last.offset()?, range.describe());
        let next_output = range.next.and_then(|next| next.live.first());
        let mut stops = self.stops_after(range).take_while(|stop| {
            next_output.is_none_or(|it| stop.from.time_ns < it.at.time_ns.saturating_add(BUFFER_NS))
        });
        let Some(passing) = range.stream.passing(last) else {
            let stop = stops.next().filter(|stop| is_soon_after(range.last.started, stop.from))?;
            let text = format!(
                "{} {} just after the send of {records}. It had probably stored its position \
                 before \
                 it delivered them.",
                stop.instance, stop.how
            );
            return Some(Conclusion::new(CAUSE, Basis::Inferred, text).citing([stop.to.index]));
        };
        let is_sink = self.fates.seen.declaration.mode == Mode::Sink;
        let acks =
            if is_sink { "" } else { " In a topic, that is a successful send with acks=all." };
        stops.find_map(|stop| {
            // The last commit of an instance may be sampled only after its end.
            let (before, after) = range.stream.split(stop.to);
            let later =
                after.iter().find(|it| it.committed != before.last().and_then(|it| it.committed));
            let mut samples = before.last().into_iter().chain(later);
            let resumes = |sample: &&Sample<'_>| {
                let next = range.next.and_then(Record::offset).unwrap_or(i64::MAX);
                sample.committed.is_some_and(|committed| last < committed && committed <= next)
            };
            let (sample, basis) = match samples.find(resumes) {
                Some(sample) => (sample, Basis::Observed),
                None if passing.at.time_ns.abs_diff(stop.to.time_ns) < BUFFER_NS => {
                    (passing, Basis::Inferred)
                }
                None => return None,
            };
            let text = format!(
                "{} committed offset {} before it delivered {records}, and then {}. The next \
                 consumer resumed after them. Commit an offset only once its output is stored.{acks}",
                stop.instance, sample.committed?, stop.how
            );
            Some(Conclusion::new(CAUSE, basis, text).citing([sample.at.index, stop.to.index]))
        })
    }

    /// Matches a partition that got a new consumer before its group had committed any offset.
    fn offset_reset(&self, range: &Range<'_>) -> Option<Conclusion> {
        let samples = &range.stream.samples;
        let commit = samples.partition_point(|sample| sample.highest.is_none());
        let first_commit = samples.get(commit).filter(|it| it.committed > range.last.offset())?;
        let stops = self.stops.iter().map(|stop| stop.to).filter(|at| *at < range.last.started);
        let pairs = samples[..=commit].windows(2);
        let moves = pairs.filter(|it| it[0].owner.is_some() && it[0].owner != it[1].owner);
        // The change must lie between the delivered records on both sides of the range.
        let delivered = range.previous.map(|record| record.started);
        let mut changes = stops.chain(moves.map(|it| it[1].at));
        let resumed_ns = range.next.map_or(u64::MAX, |record| record.started.time_ns);
        let fits = changes.any(|at| {
            delivered < Some(at) && at.time_ns <= resumed_ns.saturating_add(REPORT_DELAY_NS)
        });
        fits.then(|| {
            let text = format!(
                "The partition got a new consumer before the group had committed an offset, and it \
                 started after {}. Set auto.offset.reset=earliest.",
                range.describe()
            );
            Conclusion::new(Cause::ApplicationOffsetReset, Basis::Inferred, text)
                .citing([first_commit.at.index])
        })
    }

    /// Matches a source that stopped just after its report.
    fn early_report(&self, range: &Range<'_>) -> Option<Conclusion> {
        let reported = range.last.started;
        let mut stops = self.stops.iter().filter(|stop| stop.instance == range.last.stream);
        let stop =
            stops.find(|it| reported.time_ns <= it.to.time_ns.saturating_add(REPORT_DELAY_NS));
        let stop = stop.filter(|stop| is_soon_after(reported, stop.from))?;
        // A later id that the same process delivered shows that the stop did not cut this one off.
        range.next.is_none_or(|next| stop.from < next.started).then(|| {
            let text = format!(
                "{} reported {} as written, and {} before the cluster had them. Report a record \
                 only once it is acknowledged.",
                stop.instance,
                range.describe(),
                stop.how
            );
            Conclusion::new(Cause::ApplicationReportBeforeAck, Basis::Inferred, text)
                .citing([stop.to.index])
        })
    }

    /// Iterates over the faults between the send of the range and the application's moving on.
    fn faults_during(&self, range: &Range<'_>) -> impl Iterator<Item = &'a Fault> + use<'a> {
        let next_output = range.next.and_then(|next| next.live.first()).map(|output| output.at);
        let commit = range.last.offset().and_then(|last| range.stream.passing(last));
        let passed = next_output.or(commit.map(|sample| sample.at));
        let to_ns =
            passed.map_or(range.last.started.time_ns.saturating_add(BUFFER_NS), |it| it.time_ns);
        let from_ns = range.first.started.time_ns;
        let faults = self.fates.seen.history.all_faults().possible();
        faults.filter(move |fault| fault.overlaps(from_ns, to_ns.max(from_ns)))
    }

    /// Matches a fault that can fail a write. Stopping or pausing an instance does not.
    fn ignored_failure(&self, range: &Range<'_>) -> Option<Conclusion> {
        let declaration = self.fates.seen.declaration;
        let takes_down = |fault: &Fault, nodes: &[String]| {
            fault.has_any(&[Effect::Crash, Effect::Shutdown, Effect::Pause])
                && fault.nodes().iter().any(|node| nodes.contains(node))
        };
        let faults = self.faults_during(range).filter(|it| !takes_down(it, &declaration.instances));
        let fails_writes =
            |fault: &Fault| rejects(fault) || takes_down(fault, &declaration.services);
        let fault = faults.min_by_key(|it| (!fails_writes(it), it.nodes().is_empty()))?;
        let reason = if fails_writes(fault) || declaration.mode == Mode::Sink {
            "ignored a failed write"
        } else {
            "did not wait for a durable write (acks=all), or ignored a failed one"
        };
        let (records, during) = (range.describe(), describe(fault));
        let text =
            format!("The application went past {records} during {during}. It probably {reason}.");
        let conclusion =
            Conclusion::new(Cause::ApplicationFailedWriteIgnored, Basis::Inferred, text);
        Some(conclusion.citing([fault.injected().index]))
    }
}

fn rejects(fault: &Fault) -> bool {
    let rule = fault.targets.rule.as_ref().filter(|rule| rule.api == "Produce");
    rule.is_some_and(|rule| matches!(rule.action, MessageAction::Reject { .. }))
}
