//! Folds the symptoms in a client's log into one event for each episode.
//!
//! An episode is the entries of one process and client with the same symptom, subject and error, up
//! to a pause of [`MAX_PAUSE_NS`]. What followed it is read from the same process only, because the
//! lines of a successor do not show that the trouble ended. At most [`MAX_OPEN`] episodes are held in
//! memory.

use std::collections::VecDeque;
use std::hash::BuildHasher as _;
use std::io;

use history::Names;
use history::broker::BrokerChange as Change;
use history::internal::{ClientComplaint, ClientSymptom as Symptom};
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::meaning::Sign;
use crate::broker::entry_text::quote;
use crate::broker::spool::{Place, Spool, Weight};

const MAX_PAUSE_NS: u64 = 300_000_000_000;
const MAX_OPEN: usize = 50_000;
/// An exit follows from a trouble that was logged at most this long before.
const MAX_EXIT_DELAY_NS: u64 = 10_000_000_000;
/// The number of a process's latest episodes that may have led to its exit.
const MAX_RECENT: usize = 8;

/// When a process logged an entry: its time, which may be a time of day, and then its line.
pub(super) type Moment = (i64, u32);

/// What one process logged besides symptoms.
#[derive(Default)]
pub(in crate::broker) struct Process {
    /// The latest entry that is no sign of trouble or of a shutdown.
    pub(in crate::broker) calm: Option<Moment>,
    /// The latest entry that shows a successful request.
    pub(in crate::broker) progress: Option<Moment>,
    /// The first group that it named, and whether it named others.
    group: Option<(String, bool)>,
    recent: VecDeque<u64>,
}

impl Process {
    pub(in crate::broker) fn add_group(&mut self, name: &str) {
        let (first, has_others) = self.group.get_or_insert_with(|| (name.to_owned(), false));
        *has_others |= first != name;
    }
}

struct Episode {
    place: Place,
    first_ns: i64,
    last: Moment,
    complaint: ClientComplaint,
}

#[derive(Default)]
pub(in crate::broker) struct Episodes {
    /// The current file's episodes, by the hash of their key.
    open: FxHashMap<u64, Episode>,
    processes: FxHashMap<u32, Process>,
    /// The number of failures that are kept even if other events must be omitted.
    pinned: usize,
}

impl Episodes {
    pub(in crate::broker) fn process(&mut self, id: u32) -> &mut Process {
        self.processes.entry(id).or_default()
    }

    /// Notes that a broker's log, whose clients count as one process, has a line at this time.
    pub(in crate::broker) fn observe(&mut self, time_ns: i64) {
        if let Some(process) = self.processes.get_mut(&0) {
            process.calm = process.calm.max(Some((time_ns, 0)));
        }
    }

    pub(in crate::broker) fn add(
        &mut self,
        (place, process, time_ns): (Place, u32, i64),
        sign: &Sign,
        names: &mut Names,
        spool: &mut Spool,
    ) -> io::Result<()> {
        let partition = sign.fields.partition().map(|it| names.intern(&it));
        let origin = (Place { partition, ..place }, process, time_ns);
        if sign.is_evicted {
            self.add_symptom(origin, Symptom::Evicted, sign, spool)?;
        }
        self.add_symptom(origin, sign.symptom, sign, spool)
    }

    fn add_symptom(
        &mut self,
        (place, process, time_ns): (Place, u32, i64),
        symptom: Symptom,
        sign: &Sign,
        spool: &mut Spool,
    ) -> io::Result<()> {
        let Sign { error, fields, .. } = sign;
        let broker = fields.broker.as_deref().filter(|_| symptom == Symptom::BrokerUnreachable);
        let subject = (place.partition, &fields.topic, &fields.group, broker);
        let key =
            FxBuildHasher.hash_one((place.stream, process, place.hint, symptom, subject, error));
        // An export may list the newest entry first.
        let is_over =
            |it: &Episode| time_ns.abs_diff(time_ns.clamp(it.first_ns, it.last.0)) > MAX_PAUSE_NS;
        if self.open.get(&key).is_some_and(is_over)
            && let Some(episode) = self.open.remove(&key)
        {
            self.store(episode, spool)?;
        }
        if self.open.len() == MAX_OPEN {
            self.store_all(spool)?;
        }
        let episode = self.open.entry(key).or_insert_with(|| {
            let complaint = ClientComplaint {
                group: fields.group.as_deref().map(quote),
                topic: fields.topic.as_deref().filter(|_| place.partition.is_none()).map(quote),
                error: error.as_deref().map(quote),
                detail: quote(&sign.detail),
                broker: broker.map(quote),
                offset: fields.offset,
                process,
                ..ClientComplaint::new(symptom)
            };
            Episode { place, first_ns: time_ns, last: (time_ns, place.line), complaint }
        });
        episode.complaint.count += 1;
        episode.complaint.is_reported |= sign.is_reported;
        episode.complaint.expired = episode.complaint.expired.max(fields.records);
        episode.last = episode.last.max((time_ns, place.line));
        if time_ns < episode.first_ns {
            (episode.place, episode.first_ns) = (place, time_ns);
        }
        let recent = &mut self.process(process).recent;
        if symptom < Symptom::Disconnected && !recent.contains(&key) {
            recent.truncate(MAX_RECENT - 1);
            recent.push_front(key);
        }
        Ok(())
    }

    /// Attaches an exit to the oldest trouble that lasted until then. Returns false if none did.
    pub(in crate::broker) fn add_exit(&mut self, process: u32, time_ns: i64, text: &str) -> bool {
        let recent = self.processes.get(&process).into_iter().flat_map(|it| &it.recent);
        let lasting = recent.filter_map(|key| {
            let episode = self.open.get(key)?;
            let is_lasting = episode.last.0.abs_diff(time_ns) <= MAX_EXIT_DELAY_NS;
            is_lasting.then_some((episode.first_ns, episode.place.line, *key))
        });
        let Some(episode) = lasting.min().and_then(|(.., key)| self.open.get_mut(&key)) else {
            return false;
        };
        episode.complaint.exit = Some(quote(text));
        true
    }

    fn store(&mut self, episode: Episode, spool: &mut Spool) -> io::Result<()> {
        let Episode { place, first_ns, last, mut complaint } = episode;
        let is_pinned = complaint.symptom <= Symptom::CommitFailed && self.pinned < MAX_OPEN;
        self.pinned += usize::from(is_pinned);
        let process = self.process(complaint.process);
        complaint.span_ns = last.0.abs_diff(first_ns);
        complaint.quiet_ns = process.calm.map_or(0, |it| it.0.max(last.0).abs_diff(last.0));
        complaint.has_progress = process.progress.is_some_and(|it| it > last);
        if complaint.group.is_none() && complaint.symptom.is_of_consumer() {
            complaint.group = process.group.as_ref().filter(|it| !it.1).map(|it| quote(&it.0));
        }
        let weight = if is_pinned { Weight::Context } else { Weight::Symptom };
        spool.push(place, weight, &Change::ClientComplaint(Box::new(complaint)))
    }

    fn store_all(&mut self, spool: &mut Spool) -> io::Result<()> {
        std::mem::take(&mut self.open).into_values().try_for_each(|it| self.store(it, spool))
    }

    /// Stores the episodes that remain at the end of a file.
    pub(in crate::broker) fn flush(&mut self, spool: &mut Spool) -> io::Result<()> {
        self.store_all(spool)?;
        self.processes.clear();
        Ok(())
    }
}
