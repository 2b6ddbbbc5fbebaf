//! Decides whether timing explains why two runs are in different states after a step.
//!
//! A step does not wait for its effects, so one run is often ahead of the other. Only waiting steps
//! bring the runs back in line, so the search for a common state extends to the waits beyond the
//! neighboring actions. A sample from beyond those actions never counts as the step's own state.
//!
//! - Unequal values are attributed to timing if one is changing and they meet by the next wait, or
//!   if they agree before the next action.
//! - So is a run that merely lags, unless it had 10 s to catch up (2 s for the high watermark)
//!   since the last action or election. An offset can pass the other run's value between two
//!   samples, which counts as reaching it if the runs then meet.

use std::ops::Range;

use nemesis::internal::{Action, Step};

use super::timeline::Timeline;

/// The maximum time between the end of a step and a sample of its state.
const MAX_DISTANCE_NS: u64 = 1_000_000_000;

/// One observed value of a field.
#[derive(Clone, Debug)]
pub(super) struct Point {
    pub(super) requested_ns: u64,
    pub(super) received_ns: u64,
    pub(super) value: String,
    /// The leader's role. Equal values under different leaders are different states.
    pub(super) leader: String,
}

impl Point {
    fn is_in(&self, points: &[Self]) -> bool {
        points.iter().any(|other| other.value == self.value && other.leader == self.leader)
    }
}

/// The values of one field of one run around the end of a step.
pub(super) struct Window<'a> {
    /// The value nearest to the end of the step.
    pub(super) current: &'a Point,
    /// False if the value changed between the samples on either side of the step's end.
    is_stable: bool,
    earlier: &'a [Point],
    later: &'a [Point],
    /// The last value before the next step that acts on the cluster.
    settled: &'a Point,
    /// The time from the last step that acts on the cluster, or a later election, to the next such step.
    undisturbed_ns: u64,
}

const fn waits(step: &Step) -> bool {
    matches!(step.action, Action::Await(..) | Action::Expect(..) | Action::ExpectRecovery(_))
}

const fn acts(step: &Step) -> bool {
    !waits(step)
        && !matches!(
            step.action,
            Action::Let(..)
                | Action::LetCoordinator(..)
                | Action::Wait(_)
                | Action::Read(_)
                | Action::ExpectFor(..)
        )
}

/// Returns the first matching step from index `from` on.
fn next(steps: &[Step], from: usize, matches: fn(&Step) -> bool) -> Option<usize> {
    (from..steps.len()).find(|index| matches(&steps[*index]))
}

/// Returns the last matching step before index `to`, or else the first step.
fn previous(steps: &[Step], to: usize, matches: fn(&Step) -> bool) -> usize {
    steps[..to].iter().rposition(matches).unwrap_or(0)
}

/// Returns the time that a step took. A step that did not finish ends at `u64::MAX`.
fn span_ns(timeline: &Timeline, index: usize) -> Range<u64> {
    let end_of = |step: usize| timeline.steps.get(step).map_or(u64::MAX, |it| it.end_ns);
    index.checked_sub(1).map_or(0, end_of)..end_of(index)
}

/// The times of the steps around one step.
#[expect(clippy::struct_field_names, reason = "the suffix is the unit")]
struct Neighborhood {
    /// The latest step that acts on the cluster, which may be the step itself.
    last_action_ns: Range<u64>,
    next_action_ns: Option<Range<u64>>,
    /// The period in which to search for a common state.
    search_ns: Range<u64>,
}

impl Neighborhood {
    fn of(steps: &[Step], timeline: &Timeline, index: usize) -> Self {
        let last_action = previous(steps, index + 1, acts);
        let next_action = next(steps, index + 1, acts);
        let last_wait = previous(steps, last_action, waits);
        let next_wait = next_action.and_then(|action| next(steps, action, waits));
        let from_ns = span_ns(timeline, previous(steps, last_wait, acts)).start;
        let until = next_wait.and_then(|wait| next(steps, wait, acts));
        Self {
            last_action_ns: span_ns(timeline, last_action),
            next_action_ns: next_action.map(|action| span_ns(timeline, action)),
            search_ns: from_ns..until.map_or(u64::MAX, |action| span_ns(timeline, action).start),
        }
    }

    /// Returns false for a sample from beyond the neighboring actions.
    fn contains(&self, point: &Point) -> bool {
        point.received_ns >= self.last_action_ns.start
            && self.next_action_ns.as_ref().is_none_or(|action| point.requested_ns <= action.end)
    }
}

/// Returns the position of the last sample received by `ns`, or else of the first sample.
fn sample_before(points: &[Point], ns: u64) -> usize {
    points.partition_point(|point| point.received_ns <= ns).saturating_sub(1)
}

/// Returns the position of the first sample requested from `ns` on, or else of the last sample.
fn sample_after(points: &[Point], ns: u64) -> usize {
    let position = points.iter().position(|point| point.requested_ns >= ns);
    position.unwrap_or(points.len().saturating_sub(1))
}

/// Returns the time of the first sample after the last change of leader, or 0 if there is none.
fn last_election_ns(points: &[Point]) -> u64 {
    let change = points.windows(2).rfind(|pair| pair[0].leader != pair[1].leader);
    change.map_or(0, |pair| pair[1].requested_ns)
}

impl<'a> Window<'a> {
    /// Returns `None` if no sample is close to the end of step `index`.
    pub(super) fn new(
        points: &'a [Point],
        steps: &[Step],
        timeline: &Timeline,
        index: usize,
    ) -> Option<Self> {
        let last = points.last()?;
        let neighborhood = Neighborhood::of(steps, timeline, index);
        let end_ns = span_ns(timeline, index).end;
        let mut around = sample_before(points, end_ns)..=sample_after(points, end_ns);
        let own = around.clone().filter(|it| neighborhood.contains(&points[*it]));
        let nearest = own.map(|it| (points[it].requested_ns.abs_diff(end_ns), it)).min();
        let (_, current) = nearest.filter(|(distance_ns, _)| *distance_ns <= MAX_DISTANCE_NS)?;

        let Neighborhood { last_action_ns, next_action_ns, search_ns } = neighborhood;
        let disturbed_ns = last_action_ns.end.max(last_election_ns(&points[..=current]));
        let settled_ns = next_action_ns.map_or(last.received_ns, |action| action.start);
        Some(Self {
            current: &points[current],
            is_stable: around.all(|it| points[it].value == points[current].value),
            earlier: &points[sample_before(points, search_ns.start).min(current)..=current],
            later: &points[current..=sample_after(points, search_ns.end).max(current)],
            settled: &points[sample_after(points, settled_ns)],
            undisturbed_ns: settled_ns.saturating_sub(disturbed_ns),
        })
    }

    /// Returns true if this run reaches the other's state soon, or if it is in a state that the
    /// other has just left and the scenario gave it less than `settle_ns` to follow.
    fn lags(&self, other: &Self, settle_ns: u64) -> bool {
        self.undisturbed_ns < settle_ns
            && (other.current.is_in(self.later)
                || self.current.is_in(other.earlier)
                || self.passes(other))
    }

    /// Returns true if this run's offset passes the other's, to a value that the other reaches too.
    fn passes(&self, other: &Self) -> bool {
        let offset = |point: &Point| point.value.parse::<i64>().ok();
        let Some((own, ahead)) = offset(self.current).zip(offset(other.current)) else {
            return false;
        };
        let next = self.later.iter().find(|it| offset(it) > Some(ahead));
        own < ahead && next.is_some_and(|it| it.is_in(other.later))
    }

    /// Returns true if timing explains unequal values. A change takes at most `settle_ns`.
    pub(super) fn differs_by_timing(&self, other: &Self, settle_ns: u64) -> bool {
        let is_changing = !(self.is_stable && other.is_stable);
        (is_changing && self.later.iter().any(|point| point.is_in(other.later)))
            || self.settled.value == other.settled.value
            || self.lags(other, settle_ns)
            || other.lags(self, settle_ns)
    }
}
