//! The events of the nemesis at which a stopped node may be started.

use super::interval::{Fault, Faults, Moment};

/// An event that precedes or reports a possible start of a node.
///
/// A node starts after a request, and before the event that reports the result. A proof that it was
/// still down must therefore end at the request. Match all variants by name, so that a new way to
/// start a node cannot be overlooked.
#[derive(Clone, Copy, Debug)]
pub enum StartEvent<'a> {
    /// The request to inject a fault, which may restart its nodes.
    Request(&'a Fault),
    /// The result of that request.
    Injection(&'a Fault),
    /// The first request to heal a fault.
    HealRequest(&'a Fault),
    /// A fault's last event, which may also be one of the above.
    Last(&'a Fault),
    /// The report that this node had exited by itself. It follows the node's restart.
    Exit(&'a str),
    /// An event of a `boot` step, which may have started any node.
    Boot,
}

impl Faults {
    /// Iterates over the events that may accompany a node's start, in no particular order.
    pub fn start_events(&self) -> impl Iterator<Item = (Moment, StartEvent<'_>)> {
        let of_faults = self.possible().flat_map(|fault| {
            let events = [
                Some((fault.requested, StartEvent::Request(fault))),
                fault.injection.as_ref().map(|report| (report.at, StartEvent::Injection(fault))),
                fault.heal_requested.map(|at| (at, StartEvent::HealRequest(fault))),
                Some((fault.last(), StartEvent::Last(fault))),
            ];
            events.into_iter().flatten()
        });
        let exits = self.crashes.iter().map(|it| {
            let at = Moment { index: it.index, time_ns: it.time_ns };
            (at, StartEvent::Exit(it.value.node.as_str()))
        });
        let boots = self.boots().map(|it| Moment { index: it.index, time_ns: it.time_ns });
        of_faults.chain(exits).chain(boots.map(|at| (at, StartEvent::Boot)))
    }
}
