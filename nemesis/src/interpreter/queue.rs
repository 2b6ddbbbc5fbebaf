//! The steps that a track has yet to execute, and the changes to their times.

use std::collections::VecDeque;
use std::time::Duration;

use crate::program::step::{Action, Step};

/// Backoff before repeating an injection that had no effect.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// A step in a track's queue.
#[derive(Clone, Copy)]
pub(super) struct Queued<'p> {
    pub(super) number: u64,
    pub(super) step: &'p Step,
    /// The step's time, which a retry postpones.
    pub(super) due: Option<Duration>,
}

/// Returns a timed injection that had no effect to `queue`, unless its heal is due first.
pub(super) fn retry<'p>(queue: &mut VecDeque<Queued<'p>>, injection: Queued<'p>, now: Duration) {
    let (Some(due), Some(id)) = (injection.due, injection.step.id) else { return };
    // Back off from the current time, since a slow fault may have delayed this step.
    let due = Some(due.max(now).saturating_add(RETRY_BACKOFF));
    let position = queue.iter().take_while(|it| it.due.is_some() && it.due <= due).count();
    if queue.range(position..).any(|it| it.step.action == Action::Heal(id) && it.due > due) {
        queue.insert(position, Queued { due, ..injection });
    }
}

/// Returns by how much the fault of `injection`, which took effect at `now`, would be shorter than
/// planned. Every injection takes some time, so up to a tenth of the fault counts as zero.
pub(super) fn shortfall(queue: &VecDeque<Queued<'_>>, injection: &Step, now: Duration) -> Duration {
    let late = injection.time().zip(injection.id).and_then(|(start, id)| {
        let end = queue.iter().find(|it| it.step.action == Action::Heal(id))?.due?;
        now.checked_sub(start).filter(|late| *late > end.saturating_sub(start) / 10)
    });
    late.unwrap_or_default()
}

/// Lets a fault that took effect late, at `now`, last for at least half of its planned duration.
pub(super) fn postpone_heal(queue: &mut VecDeque<Queued<'_>>, injection: &Step, now: Duration) {
    let (Some(start), Some(id)) = (injection.time(), injection.id) else { return };
    let heal = queue.iter_mut().find(|it| it.step.action == Action::Heal(id));
    if let Some(due) = heal.and_then(|it| it.due.as_mut()) {
        *due = now.saturating_add(due.saturating_sub(start) / 2).max(*due);
    }
}

/// Counts the faults whose time had come at `now`, but which still wait behind slower steps. One
/// that waits for a retry has started before.
pub(super) fn overdue_faults(queue: &VecDeque<Queued<'_>>, now: Duration) -> usize {
    let is_fault = |step: &Step| matches!(step.action, Action::Inject(_) | Action::FaultStep(_));
    let untried = queue.iter().filter(|it| is_fault(it.step) && it.due == it.step.time());
    untried.filter(|it| it.due.is_some_and(|due| due < now)).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::step::Program;

    #[test]
    fn late_fault_lasts_for_half_of_its_planned_duration() {
        let program: Program =
            "at 10s: try inject pause one seed=1 as 1\nat 40s: try heal 1".parse().unwrap();
        let (injection, step) = (&program.steps[0], &program.steps[1]);
        for (now, expected) in [(11, 40), (39, 54), (50, 65)] {
            let mut queue = [Queued { number: 2, step, due: step.time() }].into();
            postpone_heal(&mut queue, injection, Duration::from_secs(now));
            assert_eq!(queue[0].due, Some(Duration::from_secs(expected)));
        }
    }

    #[test]
    fn shortfall_is_the_delay_of_a_fault_that_would_lose_more_than_a_tenth() {
        let program: Program =
            "at 10s: try inject pause one seed=1 as 1\nat 40s: try heal 1".parse().unwrap();
        let (injection, step) = (&program.steps[0], &program.steps[1]);
        let queue = [Queued { number: 2, step, due: step.time() }].into();
        let at = |now| shortfall(&queue, injection, Duration::from_secs(now)).as_secs();
        assert_eq!([8, 13, 14, 50].map(at), [0, 0, 4, 40]);
    }

    #[test]
    fn only_a_fault_whose_time_has_passed_is_overdue() {
        let program: Program =
            "at 1s: try heal 2\nat 2s: try inject kill one seed=1 as 1".parse().unwrap();
        let steps = (1..).zip(&program.steps);
        let queue = steps.map(|(number, step)| Queued { number, step, due: step.time() }).collect();
        assert_eq!([2, 3].map(|now| overdue_faults(&queue, Duration::from_secs(now))), [0, 1]);
        let retried = Queued { due: Some(Duration::from_secs(3)), ..queue[1] };
        assert_eq!(overdue_faults(&[retried].into(), Duration::from_secs(4)), 0);
    }

    #[test]
    fn skipped_injection_is_retried_in_time_order_until_its_heal_is_due() {
        let program: Program =
            "at 1s: try inject kill one seed=1 as 1\nat 2s: try heal 2\nat 4s: try heal 1"
                .parse()
                .unwrap();
        let numbers_after_retry = |now_ms| {
            let steps = (1..).zip(&program.steps);
            let mut queue: VecDeque<_> =
                steps.map(|(number, step)| Queued { number, step, due: step.time() }).collect();
            let injection = queue.pop_front().unwrap();
            retry(&mut queue, injection, Duration::from_millis(now_ms));
            queue.iter().map(|it| it.number).collect::<Vec<_>>()
        };
        assert_eq!(numbers_after_retry(1_100), [2, 1, 3]);
        assert_eq!(numbers_after_retry(3_000), [2, 3]);
    }
}
