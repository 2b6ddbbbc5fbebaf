//! Waits for the start of a track's next step: a time, another fault, a condition or a logged event.

use std::collections::VecDeque;
use std::future::pending;
use std::time::Duration;

use cluster::deadline::Deadline;
use history::NodeEvent;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, sleep_until};

use super::queue::{Queued, postpone_heal, shortfall};
use super::{Interpreter, Logged};
use crate::program::step::{Action, Start, Step};
use crate::program::step_error::StepError;

impl Interpreter<'_> {
    /// Lets the hooks skip a scheduled fault that their checks delay until its heal is due.
    pub(super) fn announce_heal_time(&self, queue: &VecDeque<Queued<'_>>, step: &Step) {
        if let Some((hooks, id)) = self.runner.hooks().zip(step.id)
            && let Some(heal) = queue.iter().find(|it| it.step.action == Action::Heal(id))
            && let Some(due) = heal.due.and_then(|due| self.origin.get().checked_add(due))
        {
            hooks.set_heal_time(id, due.into_std());
        }
    }

    /// Keeps the fault of `injection` from being short if it took effect late. Sets the clock of all
    /// tracks back as far as the program may be delayed, and beyond that postpones only the heal.
    pub(super) fn preserve_duration(&self, queue: &mut VecDeque<Queued<'_>>, injection: &Step) {
        let origin = self.origin.get();
        let max_delay = self.latest_origin.saturating_duration_since(origin);
        self.origin.set(origin + shortfall(queue, injection, origin.elapsed()).min(max_delay));
        postpone_heal(queue, injection, self.origin.get().elapsed());
    }

    /// Waits for the first step of `queue` to start, or for a trigger that starts a later one.
    pub(super) async fn next(
        &self,
        queue: &VecDeque<Queued<'_>>,
    ) -> (usize, Result<Option<Logged>, StepError>) {
        let mut timed = queue.iter().map_while(|it| Some((it.due?, &it.step.start))).enumerate();
        let triggered = async {
            let found = timed.find_map(|(index, (due, start))| match start {
                Start::At(_, Some(trigger)) => Some((index, due, trigger)),
                _ => None,
            });
            let Some((index, due, trigger)) = found else { return pending().await };
            self.sleep_until(due.saturating_sub(trigger.lead)).await;
            (index, Ok(Some(self.next_logged(&trigger.events).await)))
        };
        tokio::select! {
            biased;
            start = self.start(&queue[0]) => (0, start),
            early = triggered => early,
        }
    }

    async fn start(&self, queued: &Queued<'_>) -> Result<Option<Logged>, StepError> {
        match &queued.step.start {
            Start::Next => {}
            Start::At(due, _) => self.sleep_until(queued.due.unwrap_or(*due)).await,
            Start::With(id) => self.until(|it| it.started.contains(id)).await,
            Start::When(condition, timeout) => {
                let wait = Action::Await(condition.clone(), *timeout).into();
                let wait = Step { may_fail: queued.step.may_fail, ..wait };
                self.workload.execute(&wait, &self.scope).await?;
            }
            Start::Logged(events, timeout) => {
                let logged = Deadline::after(*timeout).run(self.next_logged(events)).await;
                let reason = |_| StepError(format!("no node logged the event within {timeout:?}"));
                return logged.map(Some).map_err(reason);
            }
        }
        Ok(None)
    }

    async fn sleep_until(&self, time: Duration) {
        // Another track may set the clock back meanwhile.
        loop {
            match self.origin.get().checked_add(time) {
                Some(instant) if instant <= Instant::now() => return,
                Some(instant) => sleep_until(instant).await,
                None => pending().await,
            }
        }
    }

    /// Waits for one of `events`, or for any if there are none. Earlier events do not count.
    async fn next_logged(&self, events: &[NodeEvent]) -> Logged {
        let mut logged = self.logged.resubscribe();
        loop {
            match logged.recv().await {
                Ok(it) if events.is_empty() || events.contains(&it.1) => return it,
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return pending().await,
            }
        }
    }
}
