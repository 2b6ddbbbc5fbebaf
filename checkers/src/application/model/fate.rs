//! The final state of each id of an application.
//!
//! The final read of the input shows what the application could consume, and the final reads of the
//! outputs what it delivered. A record that lacks a required output (`outputs.rs`) is lost by the
//! application only if
//!
//! - its send was acknowledged and the input still holds it, or a source reported it;
//! - every output was read completely, and some output or probe had a known id;
//! - the application will not return to it, because its group committed past it. Without committed
//!   offsets, or once a mirror's source is gone, a later record must have an output;
//! - the application was then idle on a healed cluster, and its intermediate topics hold too few
//!   unconsumed records to account for the missing ones.
//!
//! If only the third condition fails, the record is pending and the application has stalled.

use std::collections::BTreeMap;

use history::application::{Guarantee, Location, Mode, Settled};
use history::fault::Moment;
use history::source::printable;
use history::wait::Expectation;
use history::{Expiry, History};

use super::observations::{Observations, Record, Sighting, Stream};
use super::outputs::{Outputs, Shortfall};
use super::reference::Expected;
use crate::model::delivery::{Delivery, Visibility, delivery};
use crate::model::permissions::{Missing, Permission, Permissions};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Delivered,
    /// It has more outputs in one topic than copies in the input.
    Repeated,
    Lost(Loss),
    /// It was sent just before a mirror's disaster, and no later record was mirrored.
    Unmirrored,
    /// It has no output and needs none, because its send was not acknowledged.
    Unacknowledged,
    /// It needs no output, according to the reference run.
    Filtered,
    /// Its transaction was aborted, and it has no output.
    Aborted,
    /// Its transaction was aborted, but it has an output.
    AbortedButProcessed,
    /// The application went idle before it reached the record.
    Pending,
    Unverified(Gap),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The acknowledged input is not in its partition.
    Input,
    /// An output was read from the cluster, but is no longer there.
    Output,
    /// The same in a sink's store or on a mirror's target.
    ExternalOutput,
    /// The cluster lost inputs and reused their offsets, which a consumer may already have passed.
    ReusedOffset,
    /// No output was ever seen.
    Skipped,
}

/// The evidence that is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap {
    /// The outputs were not read completely, or none has a known id.
    OutputRead,
    InputRead,
    /// The wait that ended at this index proves nothing.
    Wait(u64),
    /// Outputs without a known id could account for every missing record.
    Unidentified,
    /// The application went past a record that is in the input although its send was indeterminate.
    Indeterminate,
    /// At most once, and without committed offsets, a lost record looks like an unprocessed one.
    Position,
    /// Unconsumed records in intermediate topics could account for every missing record.
    Lag,
    /// No usable reference run says whether it needs an output.
    Reference,
}

/// Consecutive records of a stream with the same fate, ignoring unacknowledged ones.
#[derive(Debug)]
pub struct Range<'a> {
    pub fate: Fate,
    pub stream: &'a Stream<'a>,
    pub first: &'a Record<'a>,
    pub last: &'a Record<'a>,
    pub count: u64,
    /// The records before `first` and after `last`, ignoring unacknowledged ones.
    pub previous: Option<&'a Record<'a>>,
    pub next: Option<&'a Record<'a>>,
}

impl Range<'_> {
    pub fn offsets(&self) -> Option<(i64, i64)> {
        self.first.offset().zip(self.last.offset())
    }

    /// Describes the records, as in `offsets 5 to 9 (ids a to e)`.
    pub fn describe(&self) -> String {
        let (first, last) = (printable(self.first.id), printable(self.last.id));
        let ids =
            if self.count == 1 { format!("id {first}") } else { format!("ids {first} to {last}") };
        match self.offsets() {
            Some((offset, _)) if self.count == 1 => format!("offset {offset} ({ids})"),
            Some((first, last)) => format!("offsets {first} to {last} ({ids})"),
            None => ids,
        }
    }
}

/// What the records of one stream show about the consumer's progress.
#[derive(Clone, Copy, Default)]
struct Progress {
    committed: Option<i64>,
    /// The highest offset with an output.
    delivered: Option<i64>,
    /// The highest acknowledged offset whose record the cluster lost or moved.
    reused: Option<i64>,
}

pub struct Fates<'a> {
    pub seen: Observations<'a>,
    /// The fate of each of [`Observations::records`].
    pub of: Vec<Fate>,
}

impl<'a> Fates<'a> {
    /// Returns `None` if the run has no application.
    pub fn new(history: &'a History) -> Option<Self> {
        let seen = Observations::new(history)?;
        let mut of: Vec<Fate> = {
            let judge = Judge::new(&seen);
            seen.records.iter().map(|record| judge.fate(record)).collect()
        };
        // A source's unreported ids are those of sends that it did not see succeed.
        let is_expected = seen.declaration.mode == Mode::Source || seen.declaration.foreign_ids;
        let unidentified =
            seen.without_id + if is_expected { 0 } else { seen.foreign.len() as u64 };
        let lags = seen.waits.last().into_iter().flat_map(|(_, settled)| settled.lag.values());
        let lag = lags.fold(0_u64, |sum, lag| sum.saturating_add(*lag));
        let is_skipped = |fate: &Fate| *fate == Fate::Lost(Loss::Skipped);
        if seen.declaration.guarantee != Guarantee::AtMostOnce
            && of.iter().filter(|fate| is_skipped(fate)).count() as u64
                <= lag.saturating_add(unidentified)
        {
            for fate in of.iter_mut().filter(|fate| is_skipped(fate)) {
                *fate = Fate::Unverified(if lag > 0 { Gap::Lag } else { Gap::Unidentified });
            }
        }
        Some(Self { seen, of })
    }

    /// Returns the outputs whose id no input had, unless the application may write such ids or they
    /// may be misread ids of the missing records.
    pub(crate) fn invented(&self) -> Vec<(&'a str, Sighting<'a>)> {
        let seen = &self.seen;
        let is_excused = seen.declaration.foreign_ids
            || seen.declaration.mode == Mode::Source
            || seen.first_leftover.is_some()
            || !seen.has_worked()
            || self.of.contains(&Fate::Unverified(Gap::Unidentified));
        let invented = seen.foreign.iter().filter(|(id, it)| {
            !is_excused
                && !seen.initial.contains(id)
                && seen.references.expects(it.topic(), id) != Expected::Present
        });
        invented.copied().collect()
    }

    /// Returns the ranges of every stream, and then those of the inputs that the cluster lost. The
    /// latter are kept apart because other records may have the same offsets.
    pub fn ranges(&self) -> Vec<Range<'_>> {
        let (mut ranges, mut losses): (Vec<Range<'_>>, Vec<Range<'_>>) = Default::default();
        for stream in self.seen.streams.values() {
            let (start, lost_start) = (ranges.len(), losses.len());
            for position in &stream.records {
                let (record, fate) = (&self.seen.records[*position], self.of[*position]);
                if matches!(
                    fate,
                    Fate::Unacknowledged
                        | Fate::Filtered
                        | Fate::Aborted
                        | Fate::Unverified(Gap::Indeterminate)
                ) {
                    continue;
                }
                let is_lost = fate == Fate::Lost(Loss::Input);
                let (ranges, start) =
                    if is_lost { (&mut losses, lost_start) } else { (&mut ranges, start) };
                let previous = ranges[start..].last().map(|range| range.last);
                if let Some(range) = ranges[start..].last_mut() {
                    let is_adjacent =
                        record.offset() == range.last.offset().map(|it| it.saturating_add(1));
                    if range.fate == fate && (is_adjacent || !is_lost) {
                        (range.last, range.count) = (record, range.count + 1);
                        continue;
                    }
                    range.next = Some(record);
                }
                let (first, last) = (record, record);
                ranges.push(Range { fate, stream, first, last, count: 1, previous, next: None });
            }
        }
        ranges.append(&mut losses);
        ranges
    }
}

/// Returns a permission under which the cluster may have dropped an output of `record`, or the
/// group's offsets, before they were read.
pub fn cluster_may_lose<'a>(
    permissions: &'a Permissions<'_>,
    record: &Record<'_>,
) -> Option<&'a Permission> {
    let since_ns = record.started.time_ns;
    permissions.loss_anywhere(Missing::sent(i64::MAX, since_ns, u64::MAX)).map(|it| &**it)
}

/// Returns why the wait that ended `at` does not show that the application was idle although it
/// could have worked.
pub(crate) fn unconfirmed_idleness(
    seen: &Observations<'_>,
    (at, settled): (Moment, &Settled),
) -> Option<String> {
    let history = seen.history;
    if seen.disaster.is_none_or(|disaster| at < disaster) {
        if let Some(fault) = history.all_faults().active_at(at.index) {
            return Some(format!("the {} fault was not healed", fault.name));
        }
        let mut waits = history.waits.iter().filter(|wait| wait.index < at.index);
        let recovery = waits.rfind(|wait| wait.value.expectation == Expectation::Recovered);
        if recovery.is_some_and(|wait| wait.value.timing.expiry.is_some())
            || history.closing.iter().any(|closing| !closing.value.errors.is_empty())
        {
            return Some("the cluster had not recovered".to_owned());
        }
    }
    match settled.timing.expiry {
        Some(Expiry::Elapsed) => None,
        Some(Expiry::HardLimit) => {
            Some("the application was still making progress, or was starved of CPU".to_owned())
        }
        None => Some("the wait for the application ended early".to_owned()),
    }
}

/// Returns the last report of a source that has stalled. The wait for a source also expires if an
/// output is missing, which shows a stall only if nothing was reported after the last fault.
pub(crate) fn stalled_source(seen: &Observations<'_>) -> Option<Moment> {
    let (report, wait) = seen.last_report.zip(seen.waits.last().copied())?;
    let is_delivered = |record: &Record<'_>| record.live.first().is_some_and(|it| it.at < wait.0);
    let is_silent = Some(report.index) < seen.history.all_faults().last_verified()
        || seen.records.iter().all(is_delivered);
    (is_silent && unconfirmed_idleness(seen, wait).is_none()).then_some(report)
}

struct Judge<'a> {
    seen: &'a Observations<'a>,
    progress: BTreeMap<&'a str, Progress>,
    outputs: Outputs<'a>,
    /// True if all outputs were read, and ids were found in them.
    are_outputs_known: bool,
    /// The last wait before any disaster, and the last of all. Each is true if it shows idleness.
    waits: [Option<(Moment, bool)>; 2],
}

impl<'a> Judge<'a> {
    fn new(seen: &'a Observations<'a>) -> Self {
        let waits = [seen.wait_before_disaster(), seen.waits.last().copied()];
        let mut judge = Self {
            seen,
            progress: BTreeMap::new(),
            outputs: Outputs::new(seen),
            are_outputs_known: seen.has_worked() && seen.output_problem().is_none(),
            waits: waits
                .map(|it| it.map(|wait| (wait.0, unconfirmed_idleness(seen, wait).is_none()))),
        };
        for (name, stream) in &seen.streams {
            let records = stream.records.iter().map(|position| &seen.records[*position]);
            let moved = records.clone().filter(|record| judge.has_left_its_offset(record));
            let progress = Progress {
                committed: stream.committed(),
                delivered: records.filter(|it| it.has_output()).filter_map(Record::offset).max(),
                reused: moved.filter_map(Record::acknowledged_offset).max(),
            };
            judge.progress.insert(*name, progress);
        }
        judge
    }

    /// Returns true if the final read covers the acknowledged offset, but has no such record there.
    fn has_left_its_offset(&self, record: &Record<'_>) -> bool {
        let read = self.seen.complete_input(record.stream);
        record.acknowledged_offset().zip(read).is_some_and(|(offset, read)| {
            read.covers(offset, record.completed()) && !record.copies.contains(&offset)
        })
    }

    /// Returns true if `record` was sent into a mirror's disaster.
    fn is_at_risk(&self, record: &Record<'_>) -> bool {
        self.seen.is_in_disaster(record.started)
    }

    fn fate(&self, record: &Record<'a>) -> Fate {
        let has_moved = self.has_left_its_offset(record);
        if has_moved && record.copies.is_empty() && !self.is_at_risk(record) {
            return Fate::Lost(Loss::Input);
        }
        if self.seen.vanished(record).is_some() {
            return Fate::Lost(Loss::Output);
        }
        // If the final read has an aborted input, the cluster is at fault for exposing it.
        if record.aborted_offset().is_some() && record.copies.is_empty() {
            return if record.has_output() { Fate::AbortedButProcessed } else { Fate::Aborted };
        }
        let unconfirmed = if self.are_outputs_known { &[][..] } else { &record.live };
        let found = [&record.outputs[..], unconfirmed].concat();
        let read = record.outputs_in_one_topic().into_iter().map(|_| Visibility::Read);
        let copies = (record.copies.len() + usize::from(has_moved)).max(1);
        let is_repeated = delivery(read, copies) == Delivery::Repeated;
        let shortfall = self.outputs.shortfall(self.seen, record.id, &found);
        match shortfall.map(|shortfall| self.incomplete(record, shortfall)) {
            // At most once, a loss in one output must not hide a repetition in another.
            Some(fate)
                if !is_repeated || self.seen.declaration.guarantee == Guarantee::AtLeastOnce =>
            {
                fate
            }
            _ if is_repeated => self.repeated(record),
            _ if found.is_empty() => Fate::Filtered,
            _ => Fate::Delivered,
        }
    }

    fn incomplete(&self, record: &Record<'_>, shortfall: Shortfall<'_>) -> Fate {
        let is_required = match self.seen.declaration.mode {
            // The final read need not include what was reported after the wait.
            Mode::Source => self.waits[1].is_none_or(|(at, _)| record.started < at),
            _ => record.acknowledged_offset().is_some(),
        };
        let fate = match shortfall {
            _ if !self.are_outputs_known => Fate::Unverified(Gap::OutputRead),
            Shortfall::Unknown => Fate::Unverified(Gap::Reference),
            _ => self.missing(record, shortfall),
        };
        let may_lose = self.seen.declaration.guarantee == Guarantee::AtMostOnce;
        match fate {
            _ if is_required => fate,
            Fate::Lost(Loss::Skipped) if !may_lose && !record.copies.is_empty() => {
                Fate::Unverified(Gap::Indeterminate)
            }
            _ => Fate::Unacknowledged,
        }
    }

    fn repeated(&self, record: &Record<'_>) -> Fate {
        let declaration = self.seen.declaration;
        let read = self.seen.complete_input(record.stream);
        let are_copies_known =
            !record.copies.is_empty() && read.is_some_and(|it| it.log_start == 0);
        if are_copies_known
            || declaration.mode == Mode::Source
            || declaration.guarantee == Guarantee::AtLeastOnce
        {
            Fate::Repeated
        } else {
            Fate::Unverified(Gap::InputRead)
        }
    }

    /// Returns `None` if the last wait, or the last before any disaster, shows idleness.
    const fn missing_wait(&self, is_last: bool) -> Option<Gap> {
        match self.waits[if is_last { 1 } else { 0 }] {
            Some((_, true)) => None,
            Some((at, false)) => Some(Gap::Wait(at.index)),
            None => Some(Gap::OutputRead),
        }
    }

    fn missing(&self, record: &Record<'_>, shortfall: Shortfall<'_>) -> Fate {
        let declaration = self.seen.declaration;
        let is_lacking = |it: &&Sighting<'_>| {
            [Shortfall::Anywhere, Shortfall::In(it.topic())].contains(&shortfall)
        };
        if let Some(output) = record.live.iter().find(is_lacking) {
            let is_external =
                declaration.mode == Mode::Mirror || *output.location == Location::Store;
            return Fate::Lost(if is_external { Loss::ExternalOutput } else { Loss::Output });
        }
        let Some(offset) = record.offset() else {
            return self.missing_wait(true).map_or(Fate::Lost(Loss::Skipped), Fate::Unverified);
        };
        let progress = self.progress.get(record.stream).copied().unwrap_or_default();
        let is_overtaken = Some(offset) < progress.delivered;
        let is_passed = record.copies.last().copied().max(Some(offset)) < progress.committed
            || (is_overtaken && (progress.committed.is_none() || self.seen.disaster.is_some()));
        let is_at_risk = self.is_at_risk(record);
        if let Some(gap) = self.missing_wait(is_passed || is_at_risk) {
            Fate::Unverified(gap)
        } else if is_at_risk && (!is_overtaken || self.has_left_its_offset(record)) {
            Fate::Unmirrored
        } else if record.copies.is_empty() {
            Fate::Unverified(Gap::InputRead)
        } else if Some(offset) <= progress.reused && is_passed {
            Fate::Lost(Loss::ReusedOffset)
        } else if is_passed {
            Fate::Lost(Loss::Skipped)
        } else if progress.committed.is_none() && declaration.guarantee == Guarantee::AtMostOnce {
            Fate::Unverified(Gap::Position)
        } else {
            Fate::Pending
        }
    }
}
