//! Finds the intervals in which a node certainly had no running process.
//!
//! An interval starts when a fault reports the node's exit code. It ends at the first event that may
//! start the node: a heal of that fault, another fault on the node, or a `boot` step. There is none
//! if an earlier fault on the node was still active, because its heal may start the node, or if the
//! node responded to a probe meanwhile, as it does if a supervisor restarts it.
//!
//! The same rules apply to a verified pause.

use std::collections::BTreeMap;

use history::fault::{Fault, FaultOutcome, Moment, StartEvent};
use history::{Effect, History};

/// The effects that stop a node's process.
pub const STOPPING: &[Effect] = &[Effect::Crash, Effect::Shutdown, Effect::RollingRestart];

/// Returns true if `fault` stopped a node, or if its heal started one that had exited.
pub fn has_restarted(fault: &Fault) -> bool {
    fault.has_any(STOPPING) || fault.own_exits().next().is_some()
}

#[derive(Clone, Copy)]
struct Interval {
    exited: Moment,
    until_ns: u64,
}

/// The disjoint intervals of each node, by their start times.
pub struct Downtime<'a>(BTreeMap<&'a str, BTreeMap<u64, Interval>>);

impl<'a> Downtime<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut faults: BTreeMap<&str, Vec<&Fault>> = BTreeMap::new();
        for fault in history.faults().possible() {
            for node in fault.nodes() {
                faults.entry(node).or_default().push(fault);
            }
        }
        let by_node = faults
            .iter()
            .map(|(node, faults)| (*node, intervals(node, faults, &starts(history, node))));
        let mut downtime = Self(by_node.collect());
        for probe in &history.probes {
            let node = history.probed.get(probe.node);
            if let Some(exited) = downtime.exit_before(node, probe.asked_ns, probe.answered_ns) {
                downtime.0.entry(node).or_default().remove(&exited.time_ns);
            }
        }
        downtime
    }

    /// Returns the event that reports the exit of `node`, if it was down from `from_ns` to `to_ns`.
    pub fn exit_before(&self, node: &str, from_ns: u64, to_ns: u64) -> Option<Moment> {
        let (_, interval) = self.0.get(node)?.range(..from_ns).next_back()?;
        (to_ns < interval.until_ns).then_some(interval.exited)
    }
}

/// Returns the events after which `node` may be running, sorted by time.
fn starts<'a>(history: &'a History, node: &str) -> Vec<(Moment, StartEvent<'a>)> {
    let events = history.faults().start_events().filter(|(_, event)| match *event {
        StartEvent::Request(fault) | StartEvent::HealRequest(fault) => {
            fault.nodes().iter().any(|it| it == node)
        }
        StartEvent::Boot => true,
        StartEvent::Injection(_) | StartEvent::Last(_) | StartEvent::Exit(_) => false,
    });
    let mut events: Vec<_> = events.collect();
    events.sort_by_key(|(at, _)| at.time_ns);
    events
}

/// `faults` are those on `node`, in the order of their requests.
fn intervals(
    node: &str,
    faults: &[&Fault],
    starts: &[(Moment, StartEvent<'_>)],
) -> BTreeMap<u64, Interval> {
    let (mut intervals, mut active_until) = (BTreeMap::new(), None);
    for fault in faults {
        let stopped = exit(node, fault).or_else(|| pause(fault));
        if let Some(exited) = stopped.filter(|_| active_until < Some(fault.requested)) {
            let first = starts.partition_point(|(at, _)| at.time_ns < fault.requested.time_ns);
            let next = starts[first..]
                .iter()
                .find(|(at, event)| *at > fault.requested || matches!(event, StartEvent::Boot));
            let until_ns = next.map_or(u64::MAX, |(at, _)| at.time_ns);
            intervals.insert(exited.time_ns, Interval { exited, until_ns });
        }
        active_until = active_until.max(Some(fault.end()));
    }
    intervals
}

fn exit(node: &str, fault: &Fault) -> Option<Moment> {
    let stays_down = fault.has_any(&[Effect::Crash, Effect::Shutdown])
        && !fault.has_any(&[Effect::RollingRestart]);
    let report = fault.injection.as_ref().filter(|_| stays_down)?;
    report.evidence.get(node)?.code.map(|_| report.at)
}

fn pause(fault: &Fault) -> Option<Moment> {
    let report = fault.injection.as_ref().filter(|_| fault.has_any(&[Effect::Pause]))?;
    let is_verified = report.outcome == FaultOutcome::Installed && report.problems.is_empty();
    // No event records the end of a fault without an id.
    (is_verified && fault.id.is_some()).then_some(report.at)
}
