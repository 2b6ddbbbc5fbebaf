//! Looks up the producer of a send.

use history::ProducerValue;
use history::{At, History, Operation};
use rustc_hash::FxHashMap;

/// Returns the event that names the producer of one send. Use [`Producers`] for many.
pub fn producer_of<'a>(history: &'a History, send: &Operation) -> Option<&'a ProducerValue> {
    let process = history.processes[send.process as usize];
    let earlier = history.producers.partition_point(|it| it.index < u64::from(send.invoked));
    history.producers[..earlier].iter().map(|it| &it.value).rfind(|it| it.process == process)
}

/// The `producer` events of each process number, in order.
pub(crate) struct Producers<'a> {
    history: &'a History,
    by_process: FxHashMap<u64, Vec<&'a At<ProducerValue>>>,
}

impl<'a> Producers<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut by_process: FxHashMap<u64, Vec<_>> = FxHashMap::default();
        for event in &history.producers {
            by_process.entry(event.value.process).or_default().push(event);
        }
        Self { history, by_process }
    }

    /// Returns the event that names the producer of `send`. An import has none.
    pub(crate) fn of(&self, send: &Operation) -> Option<&'a At<ProducerValue>> {
        let events = self.by_process.get(&self.history.processes[send.process as usize])?;
        let earlier = events.partition_point(|event| event.index < u64::from(send.invoked));
        events[..earlier].last().copied()
    }
}
