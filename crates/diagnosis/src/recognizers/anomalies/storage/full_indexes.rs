//! Recognizes a segment with more batches than its indexes can hold.

use history::At;
use history::fault::StartEvent;
use history::wait::WaitValue;

use crate::causes::Cause;
use crate::finding::Conclusion;
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

fn full_index() -> Conclusion {
    inferred(
        Cause::FollowerIndexOverflow,
        "a segment has more batches than its indexes can hold, because a follower appended them at \
         once or `segment.index.bytes` was lowered",
    )
}

/// Returns true if `node` had exited with the error of a full offset or time index.
fn exited_on_full_index(wait: &WaitValue, node: &str) -> bool {
    wait.observed.exited.get(node).is_some_and(|log| log.contains("Attempt to append to a full"))
}

impl Symptom<'_> {
    pub(crate) fn crash_on_full_index(&self) -> Option<Conclusion> {
        let node = self.example.key.as_ref()?;
        let wait = self.wait().or_else(|| self.wait_since_last_start(node))?;
        exited_on_full_index(&wait.value, node).then(|| full_index().citing([wait.index]))
    }

    /// Returns the last wait before the symptom, unless `node` may have been started after it. Only a
    /// wait records the log of a node that has exited, but the nemesis reports the same exit again.
    fn wait_since_last_start(&self, node: &str) -> Option<&At<WaitValue>> {
        let wait = self.history.waits.iter().rfind(|it| self.follows(it.index))?;
        let mut starts = self.history.faults().start_events().filter(|(_, event)| match *event {
            StartEvent::Injection(fault) | StartEvent::Last(fault) => {
                fault.injection.is_some() && fault.affects(Some(node))
            }
            StartEvent::Exit(exited) => exited == node,
            StartEvent::Boot => true,
            // The node may still be down after a request.
            StartEvent::Request(_) | StartEvent::HealRequest(_) => false,
        });
        (!starts.any(|(at, _)| at.index > wait.index && self.follows(at.index))).then_some(wait)
    }

    /// The logged line lacks the exception, so this needs the exit that followed as evidence.
    pub(crate) fn fatal_fault_on_full_index(&self) -> Option<Conclusion> {
        let node = self.example.key.as_ref()?;
        let mut later = self.history.waits.iter().filter(|wait| !self.follows(wait.index));
        let exit = later.find(|wait| wait.value.observed.exited.contains_key(node))?;
        exited_on_full_index(&exit.value, node).then(|| full_index().citing([exit.index]))
    }

    /// A history contains a broker's errors only if it exits, so this needs a crash as evidence.
    pub(crate) fn follower_with_full_index(&self) -> Option<Conclusion> {
        let state = self.partition_state()?;
        let crash = |node: &String| {
            let mut waits = self.history.waits.iter();
            waits.find(|wait| exited_on_full_index(&wait.value, node)).map(|wait| wait.index)
        };
        let crashes: Vec<u64> =
            state.replicas.difference(&state.isr).map(crash).collect::<Option<_>>()?;
        (!crashes.is_empty()).then(|| full_index().citing(crashes))
    }
}
