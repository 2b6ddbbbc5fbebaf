//! Puts each operation into the window in which it completes. The state that is carried between
//! windows depends only on the number of partitions, clients and operations in flight.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use history::{Draft, Event, Function, Key, Kind, PROMISE, Process, RUN_CONFIG, SYSTEM, Value};
use history::{HEADER, ObserverKind};

use super::sent_values::SentValues;
use super::totals::Totals;
use super::window::{Window, field, is_record_check, polled, send_of, with_records};

struct Acknowledged {
    offset: i64,
    window: u64,
    events: [Event; 2],
}

struct InFlight {
    invocation: Event,
    /// For a send: the partition's highest acknowledged send at the time of the invocation.
    must_follow: Option<Rc<Acknowledged>>,
}

struct Consumer {
    /// The completion of its last assign or subscribe.
    setup: Event,
    /// For each partition, a poll with only the last record that was read.
    positions: BTreeMap<Key, Event>,
}

#[derive(Default)]
pub(super) struct Splitter {
    window: u64,
    /// Configuration events, which apply to all later windows.
    configs: Vec<Event>,
    in_flight: BTreeMap<Process, InFlight>,
    /// The `producer` event of each process, and the last window that has it.
    producers: BTreeMap<Process, (Event, u64)>,
    consumers: BTreeMap<Process, Consumer>,
    highest: BTreeMap<Key, Rc<Acknowledged>>,
    inversion: Option<Window>,
    pub(super) sent: SentValues,
    /// True from the first operation on. The configuration events precede it.
    pub(super) has_begun: bool,
}

impl Splitter {
    /// Starts the next window.
    pub(super) fn begin(&mut self) -> io::Result<Window> {
        self.window += 1;
        let mut window = self.configured_window()?;
        for (process, Consumer { setup, positions }) in &self.consumers {
            // Without an assign, the consumer would be assumed to start at the beginning of the log.
            let keys = Value::Names(positions.keys().map(|key| key.as_str().into()).collect());
            let body = Draft::new(*process, Kind::Ok, Function::Assign, keys);
            window.push_with_invocation(&Event { body, ..*setup })?;
            for poll in positions.values() {
                window.mention(poll);
                window.push_with_invocation(poll)?;
            }
        }
        Ok(window)
    }

    fn configured_window(&self) -> io::Result<Window> {
        let mut window = Window::default();
        self.configs.iter().try_for_each(|event| window.push(event)).map(|()| window)
    }

    pub(super) fn add(
        &mut self,
        event: Event,
        window: &mut Window,
        totals: &mut Totals,
    ) -> io::Result<()> {
        let process = event.body.process;
        if !matches!(process, Process::Client(_)) {
            return self.add_note(event, window);
        }
        self.has_begun = true;
        if event.body.kind == Kind::Invoke {
            totals.invoked(&event);
            if let Some(send) = send_of(&event) {
                self.sent.insert(send.key, send.value);
            }
            let must_follow = send_of(&event).and_then(|send| self.highest.get(send.key)).cloned();
            self.in_flight.insert(process, InFlight { invocation: event, must_follow });
            return Ok(());
        }
        let started = self.in_flight.remove(&process).ok_or_else(|| {
            io::Error::other(format!("the completion at index {} has no invocation", event.index))
        })?;
        totals.completed(&started.invocation, &event);
        self.add_producer(&event, window)?;
        for event in [&started.invocation, &event] {
            window.mention(event);
            window.push(event)?;
        }
        self.track_position(&event);
        self.track_order(started, event)
    }

    fn add_note(&mut self, event: Event, window: &mut Window) -> io::Result<()> {
        let name = event.body.function.as_str();
        if name == ObserverKind::Producer.name()
            && let Some(process) = field(&event, "process").and_then(serde_json::Value::as_u64)
        {
            self.producers.insert(Process::Client(process), (event, 0));
            return Ok(());
        }
        window.push(&event)?;
        if [HEADER, SYSTEM, RUN_CONFIG, PROMISE].contains(&name)
            || is_record_check(&event, "started")
        {
            self.configs.push(event);
        }
        Ok(())
    }

    /// Adds the event that names the producer of an operation, unless the window has it.
    fn add_producer(&mut self, completion: &Event, window: &mut Window) -> io::Result<()> {
        let Draft { process, kind, .. } = &completion.body;
        if let Some((event, last_window)) = self.producers.get_mut(process)
            && std::mem::replace(last_window, self.window) != self.window
        {
            window.push(event)?;
        }
        if *kind == Kind::Info {
            self.producers.remove(process);
        }
        Ok(())
    }

    /// Adds the sends that never completed.
    pub(super) fn add_open_sends(&self, window: &mut Window) -> io::Result<()> {
        let invocations = self.in_flight.values().map(|open| &open.invocation);
        invocations.filter(|event| send_of(event).is_some()).try_for_each(|event| {
            window.mention(event);
            window.push(event)
        })
    }

    /// Returns a history of two sends from different windows whose offsets are out of order.
    pub(super) const fn take_inversion(&mut self) -> Option<Window> {
        self.inversion.take()
    }

    fn track_position(&mut self, completion: &Event) {
        let Draft { process, kind, function, rebalance_log, .. } = &completion.body;
        if *kind == Kind::Info {
            self.consumers.remove(process);
        } else if *kind == Kind::Ok && matches!(function, Function::Assign | Function::Subscribe) {
            let consumer = Consumer { setup: completion.clone(), positions: BTreeMap::new() };
            self.consumers.insert(*process, consumer);
        } else if let Some(Consumer { positions, .. }) = self.consumers.get_mut(process) {
            for (key, last) in polled(completion).filter_map(|(key, all)| Some((key, all.last()?)))
            {
                let poll = with_records(completion, [(key.clone(), vec![*last])].into());
                positions.insert(key.clone(), poll);
            }
            for key in rebalance_log.iter().flat_map(|rebalance| &rebalance.keys) {
                positions.remove(key);
            }
        }
    }

    fn track_order(&mut self, started: InFlight, completion: Event) -> io::Result<()> {
        let placed = send_of(&completion).and_then(|send| Some((send.key.clone(), send.offset?)));
        let Some((key, offset)) = placed else { return Ok(()) };
        let events = [started.invocation, completion];
        if let Some(earlier) = started.must_follow
            && earlier.window < self.window
            && earlier.offset > offset
            && self.inversion.is_none()
        {
            let mut window = self.configured_window()?;
            earlier.events.iter().chain(&events).try_for_each(|event| window.push(event))?;
            self.inversion = Some(window);
        }
        if self.highest.get(&key).is_none_or(|highest| offset > highest.offset) {
            self.highest.insert(key, Rc::new(Acknowledged { offset, window: self.window, events }));
        }
        Ok(())
    }
}
