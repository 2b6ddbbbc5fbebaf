//! Folds imported broker events into the periods in which a node, partition or group was unhealthy.
//!
//! | purpose | file |
//! |---|---|
//! | a period, and its length | `period.rs` |
//! | starts, exits and fencing | `nodes.rs`, `second_process.rs` |
//! | what a node's exception says about its remedy | `root_cause.rs` |
//! | leaders and ISRs | `partitions.rs` |
//! | replicas that stopped fetching | `followers.rs` |
//! | brokers that left several ISRs | `departures.rs` |
//! | groups, as `kafka-consumer-groups` describes them | `groups.rs` |
//! | symptoms that no state change delimits | `episodes.rs`, `episode_text.rs` |
//!
//! Any log may be missing or partial, so these invariants hold:
//!
//! - A period has a duration only if events show both its start and its end, or a line states it.
//! - Neither the end of a file nor a missing line is evidence of a failure. What has not lasted by
//!   the end of its log is undecided: it is ongoing, and has the severity `Changed`.
//! - A graceful restart, and the retries that it causes, have the severity `Changed`.
//! - If the logs end with a graceful shutdown of all nodes, "the end" is the start of that shutdown.

mod departures;
mod episode_kinds;
mod episode_text;
mod episodes;
mod followers;
mod groups;
mod nodes;
mod partitions;
mod period;
mod root_cause;
mod second_process;

use history::History;

use self::nodes::Nodes;
pub use self::period::{Condition, Period};
use self::second_process::SecondProcesses;
use crate::evidence::broker_logs::BrokerLogs;
use crate::evidence::epochs::Epochs;
use crate::finding::history_lines::source_of;

/// Collects the periods of all nodes and groups, and of the partitions that are added.
pub(crate) struct Health<'a> {
    history: &'a History,
    nodes: Nodes<'a>,
    periods: Vec<Period>,
}

impl<'a> Health<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let second = SecondProcesses::find(&history.broker_events);
        let nodes = Nodes::new(&history.broker_events, &second.events);
        let mut periods = nodes.periods();
        periods.extend(second.periods);
        periods.extend(episodes::periods(&history.broker_events, &nodes));
        periods.extend(groups::periods(&history.broker_events));
        Self { history, nodes, periods }
    }

    pub(crate) fn add(&mut self, logs: &BrokerLogs<'a>, partition: &'a str, all: &[Epochs<'a>]) {
        for epochs in all {
            self.periods.extend(partitions::periods(logs, &self.nodes, partition, epochs));
            self.periods.extend(followers::periods(&self.nodes, epochs));
        }
    }

    /// Returns the periods in the order of their start.
    pub(crate) fn finish(mut self) -> Vec<Period> {
        self.periods.sort_by_key(|period| period.events.first().copied());
        // A cause precedes the effect that has the same evidence.
        let departures = departures::periods(&self.periods);
        self.periods.splice(..0, departures);
        self.periods.sort_by_key(|period| period.events.first().copied());
        for period in &mut self.periods {
            period.source = period.events.first().and_then(|it| source_of(self.history, *it));
        }
        self.periods
    }
}
