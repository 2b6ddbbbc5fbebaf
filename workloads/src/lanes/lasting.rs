//! Lets a lane continue in the next run on the same cluster, so that its logs grow old and large.
//!
//! Each run has its own history, and a lane's model needs all of its writes. The next history
//! therefore repeats them, followed by the last final reads and a `resumed` event. Omitting the other
//! reads and the views only widens what the model accepts.
//!
//! Such a lane has no transactions and no group, and keeps its one topic.

use std::collections::BTreeMap;

use history::ObserverEvent;
use history::lane::{AdminRequest, Batch, LaneEvent, LaneValue, Outcome, Request};

use super::lane::{Lane, Session};

/// The events that each lane repeats, by its name.
pub type PastEvents = BTreeMap<String, Vec<LaneValue>>;

/// Selects the events that a lane must repeat from all those of its run.
pub fn events_to_carry<'a>(events: impl IntoIterator<Item = &'a LaneValue>) -> Vec<LaneValue> {
    let mut is_closing = false;
    let kept = events.into_iter().filter(|it| {
        is_closing |= it.event == LaneEvent::Closing;
        match &it.event {
            LaneEvent::Write(_) | LaneEvent::Created { .. } | LaneEvent::Defaults(_) => true,
            LaneEvent::Log(read) => is_closing && read.bounds.is_some(),
            _ => false,
        }
    });
    kept.cloned().collect()
}

impl Lane {
    /// Records the `past` events again, and restores the client's state from them.
    pub(super) fn resume(&mut self, past: &[LaneValue]) {
        let (mut partitions, mut has_failed) = (0, false);
        for mut value in past.iter().cloned() {
            // The times of another run mean nothing in this one.
            let now_ns = self.brokers.journal.now_ns();
            match &mut value.event {
                LaneEvent::Write(write) => {
                    write.sent_ns = now_ns;
                    match &write.request {
                        Request::Admin(AdminRequest::Create(new)) => {
                            partitions = new.replicas.len().try_into().unwrap_or(0);
                        }
                        Request::Produce(batch) if !write.late => {
                            self.restore(batch);
                            has_failed = !matches!(write.outcome, Outcome::Ok(_));
                        }
                        _ => {}
                    }
                }
                LaneEvent::Log(read) => read.requested_ns = Some(now_ns),
                LaneEvent::Created { id } => self.routes.set_topic(id.parse().unwrap_or_default()),
                LaneEvent::Defaults(defaults) => drop(self.defaults.insert(defaults.clone())),
                _ => {}
            }
            self.brokers.journal.observe(ObserverEvent::Lane(value));
        }
        if has_failed {
            self.bump_epoch();
        }
        (self.topic.partitions, self.topic.lifetime.is_resumed) = (partitions, true);
        self.record(LaneEvent::Resumed);
    }

    /// Advances the record IDs and the sequence numbers past `batch`.
    fn restore(&mut self, batch: &Batch) {
        self.counter = batch.records.iter().map(|it| it.id).fold(self.counter, u32::max);
        self.topic.remember(batch);
        let Some((producer, first)) = batch.sequence else { return };
        let earlier = self.idempotent.take().filter(|it| it.producer == producer);
        let mut session = earlier.unwrap_or_else(|| Session::new(producer));
        let next = first.saturating_add(batch.records.len().try_into().unwrap_or(0));
        session.sequences.insert(batch.partition, next);
        self.idempotent = Some(session);
    }
}

#[cfg(test)]
mod tests {
    use history::lane::LogRead;

    use super::*;

    #[test]
    fn only_the_final_reads_of_leaders_are_carried() {
        let read = |bounds| LaneEvent::Log(LogRead { bounds, ..LogRead::default() });
        let created = LaneEvent::Created { id: "a".into() };
        let events = [
            created.clone(),
            LaneEvent::Resumed,
            read(Some((0, 1))),
            LaneEvent::Closing,
            read(Some((0, 2))),
            read(None),
            LaneEvent::Finished,
        ];
        let events = events.map(|event| LaneValue { lane: "a".into(), wall_ms: 7, event });
        let carried = events_to_carry(&events).into_iter().map(|it| it.event);
        assert!(carried.eq([created, read(Some((0, 2)))]));
    }
}
