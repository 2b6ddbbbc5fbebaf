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

use nemesis::internal::{Action, Step};

use super::timeline::Timeline;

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

impl<'a> Window<'a> {
    /// Returns `None` if no sample is close to the end of step `index`.
    pub(super) fn new(
        points: &'a [Point],
        steps: &[Step],
        timeline: &Timeline,
        index: usize,
    ) -> Option<Self> {
        const MAX_DISTANCE_NS: u64 = 1_000_000_000;
        let end_of = |step: usize| timeline.steps.get(step).map_or(u64::MAX, |it| it.end_ns);
        let start_of = |step: usize| step.checked_sub(1).map_or(0, end_of);
        let next =
            |from: usize, is: fn(&Step) -> bool| (from..steps.len()).find(|it| is(&steps[*it]));
        let previous =
            |to: usize, is: fn(&Step) -> bool| steps[..to].iter().rposition(is).unwrap_or(0);
        let last = points.len().checked_sub(1)?;
        let before = |ns: u64| points.partition_point(|it| it.received_ns <= ns).saturating_sub(1);
        let after = |ns: u64| points.iter().position(|it| it.requested_ns >= ns).unwrap_or(last);

        let end_ns = end_of(index);
        let distance = |position: &usize| points[*position].requested_ns.abs_diff(end_ns);
        let mut around = before(end_ns)..=after(end_ns);
        let (last_action, next_action) = (previous(index + 1, acts), next(index + 1, acts));
        let is_own = |position: &usize| {
            points[*position].received_ns >= start_of(last_action)
                && points[*position].requested_ns <= next_action.map_or(u64::MAX, end_of)
                && distance(position) <= MAX_DISTANCE_NS
        };
        let current = around.clone().filter(is_own).min_by_key(distance)?;
        let next_action_ns = next_action.map_or(points[last].received_ns, start_of);
        let from_ns = start_of(previous(previous(last_action, waits), acts));
        let next_wait = next_action.and_then(|action| next(action, waits));
        let until_ns = next_wait.and_then(|wait| next(wait, acts)).map_or(u64::MAX, start_of);
        let last_under_other_leader =
            points[..current].iter().rposition(|it| it.leader != points[current].leader);
        let elected_ns = last_under_other_leader.map_or(0, |it| points[it + 1].requested_ns);
        Some(Self {
            current: &points[current],
            is_stable: around.all(|it| points[it].value == points[current].value),
            earlier: &points[before(from_ns).min(current)..=current],
            later: &points[current..=after(until_ns).max(current)],
            settled: &points[after(next_action_ns)],
            undisturbed_ns: next_action_ns.saturating_sub(end_of(last_action).max(elected_ns)),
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
