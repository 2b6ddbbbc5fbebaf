//! Attributes each unknown result to the host, the test or the cluster.
//!
//! A checker states the origin of a gap if it knows it. The state of the host then overrides it:
//!
//! | host | gaps that become the host's |
//! |---|---|
//! | broke the rig, ran out of a resource, or lost 15 of any 20 s to CPU starvation | all |
//! | stalled, or lost 5 of any 20 s | unexplained ones outside the safety class |
//!
//! The waits for safety evidence do not count starved time. They give up early only at their hard
//! limit, which takes 20 s or more and a loss of three quarters of that time. Less starvation
//! therefore does not explain an unread record.

use history::History;

use crate::model::starvation;
use crate::verdict::class::Class;
use crate::verdict::gaps::{Gap, GapOrigin};

const WINDOW_NS: u64 = 20_000_000_000;
const MIN_OVERLOADED_NS: u64 = WINDOW_NS / 4 * 3;
const MIN_BUSY_NS: u64 = WINDOW_NS / 4;

/// The worst condition of the host during a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostState {
    Healthy,
    Busy,
    Overloaded,
}

impl HostState {
    pub(crate) fn of(history: &History, is_exhausted: bool) -> Self {
        let lost_ns = starvation::max_lost_ns(history, WINDOW_NS);
        if is_exhausted || !history.rig_failures.is_empty() || lost_ns >= MIN_OVERLOADED_NS {
            Self::Overloaded
        } else if lost_ns >= MIN_BUSY_NS || history.starved.iter().any(starvation::is_stall) {
            Self::Busy
        } else {
            Self::Healthy
        }
    }

    /// Returns the gap for which `checker` has `stated` an origin.
    pub(crate) fn attribute(self, checker: &str, class: Class, stated: GapOrigin) -> Gap {
        let origin = match (self, stated) {
            (Self::Overloaded, _) => GapOrigin::Host,
            (Self::Busy, GapOrigin::Unexplained) if class != Class::Safety => GapOrigin::Host,
            _ => stated,
        };
        Gap { checker: checker.to_owned(), class, origin }
    }
}

#[cfg(test)]
mod tests {
    use history::At;
    use history::wait::StarvedValue;

    use super::GapOrigin::{Cluster, Host, Unexplained};
    use super::*;

    /// Returns a history that loses `lost_ms` in each of its `seconds`.
    fn starved(seconds: u64, lost_ms: u64) -> History {
        let interval = |index| At {
            index,
            time_ns: (index + 1) * 1_000_000_000,
            value: StarvedValue { since_ns: index * 1_000_000_000, lost_ms },
        };
        History { starved: (0..seconds).map(interval).collect(), ..History::default() }
    }

    #[test]
    fn starvation_explains_only_the_gaps_that_it_can_cause() {
        let stated = [
            (Class::Safety, Unexplained),
            (Class::Liveness, Unexplained),
            (Class::Liveness, Cluster),
        ];
        for (seconds, lost_ms, expected) in [
            (600, 200, [Unexplained, Unexplained, Cluster]),
            (1, 1000, [Unexplained, Host, Cluster]),
            (600, 700, [Unexplained, Host, Cluster]),
            (14, 1000, [Unexplained, Host, Cluster]),
            (20, 800, [Host; 3]),
        ] {
            let host = HostState::of(&starved(seconds, lost_ms), false);
            let origins = stated.map(|(class, origin)| host.attribute("c", class, origin).origin);
            assert_eq!(origins, expected, "{lost_ms} ms in each of {seconds} s");
        }
        assert_eq!(HostState::of(&starved(0, 0), true), HostState::Overloaded);
    }
}
