//! The parts of a history that risky states depend on.

use history::application::ApplicationValue;
use history::fault::Moment;
use history::{AssignmentValue, DiscoveryValue};
use history::{
    At, History, IsrChangeValue, NodeLogValue, Outcome, PromiseValue, ReplicaState, RunConfigValue,
};
use serde_json::Value as Json;

/// The least latency of a send that waited for a failover. It is Kafka's `retry.backoff.ms`.
pub(super) const MIN_RETRY_NS: u64 = 100_000_000;

pub(super) type BrokerId = i32;

/// Returns the id of a node such as `n2`, or `None` for an application's nodes.
pub(super) fn broker_id(node: &str) -> Option<BrokerId> {
    node.strip_prefix('n')?.parse().ok()
}

#[derive(Clone, Copy)]
pub(super) enum Fact<'a> {
    Config(&'a RunConfigValue),
    Discovery(&'a DiscoveryValue),
    Promise(&'a PromiseValue),
    Nemesis {
        function: &'a str,
        value: &'a Json,
    },
    Probe(Probed<'a>),
    Application(&'a ApplicationValue),
    Assignment(&'a AssignmentValue),
    Logged(&'a NodeLogValue),
    IsrChange(&'a IsrChangeValue),
    /// The acknowledgement of a send. Only black-box risky states need those that took less than
    /// [`MIN_RETRY_NS`].
    Acknowledged {
        partition: &'a str,
        offset: i64,
        invoked_ns: u64,
    },
}

/// A `probe` event, borrowed from either of its representations.
#[derive(Clone, Copy)]
pub(super) struct Probed<'a> {
    pub(super) partition: &'a str,
    pub(super) topic_id: &'a str,
    pub(super) id: BrokerId,
    pub(super) requested_ns: u64,
    pub(super) leads: bool,
    pub(super) state: &'a ReplicaState,
    pub(super) epochs: &'a [(i32, i64)],
}

/// Returns the facts of `history` in the order of their events.
pub(super) fn of_history(history: &History) -> Vec<(Moment, Fact<'_>)> {
    let start = Moment { index: 0, time_ns: 0 };
    let mut facts = Vec::from_iter(history.run_config.as_ref().map(|it| (start, Fact::Config(it))));
    facts.extend(history.discovery.iter().map(|it| (start, Fact::Discovery(it))));
    facts.extend(of_events(&history.promises, Fact::Promise));
    facts.extend(of_events(&history.assignments, Fact::Assignment));
    facts.extend(of_events(&history.node_logs, Fact::Logged));
    facts.extend(of_events(&history.isr_changes, Fact::IsrChange));
    facts.extend(of_events(&history.application, Fact::Application));
    facts.extend(history.nemesis.iter().map(|note| {
        let at = Moment { index: note.index, time_ns: note.time_ns };
        (at, Fact::Nemesis { function: &note.function, value: &note.value })
    }));
    facts.extend(history.probes.iter().map(|probe| {
        let probed = Probed {
            partition: history.probed.get(probe.key),
            topic_id: history.probed.get(probe.topic_id),
            id: probe.id,
            requested_ns: probe.asked_ns,
            leads: probe.leads,
            state: &probe.state,
            epochs: &probe.epochs,
        };
        (Moment { index: probe.index, time_ns: probe.answered_ns }, Fact::Probe(probed))
    }));
    let send = history.functions.find("send");
    let needs_all = history.discovery.as_ref().is_some_and(|it| !it.aims.is_empty());
    for (partition, log) in history.names.iter().zip(&history.logs) {
        facts.extend(log.sends.iter().filter_map(|sent| {
            let (op, offset) = (history.op(sent.op), sent.offset()?);
            let at = Moment { index: op.completed.into(), time_ns: op.completed_ns };
            let is_slow = op.completed_ns.saturating_sub(op.invoked_ns) >= MIN_RETRY_NS;
            ((is_slow || needs_all) && op.outcome == Outcome::Ok && Some(op.function) == send)
                .then_some((
                    at,
                    Fact::Acknowledged { partition, offset, invoked_ns: op.invoked_ns },
                ))
        }));
    }
    // Each list is already in order, so the stable sort only merges them.
    facts.sort_by_key(|(at, _)| at.index);
    facts
}

fn of_events<'a, T>(
    events: &'a [At<T>],
    fact: fn(&'a T) -> Fact<'a>,
) -> impl Iterator<Item = (Moment, Fact<'a>)> {
    events.iter().map(move |it| (Moment { index: it.index, time_ns: it.time_ns }, fact(&it.value)))
}
