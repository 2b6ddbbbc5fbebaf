//! Folds the symptoms in a client's log into one event for each episode.
//!
//! An episode is the entries of one process and client with the same symptom, subject and error, up
//! to a pause of [`MAX_PAUSE_NS`]. At most [`MAX_OPEN`] episodes are held in memory.

use std::hash::BuildHasher as _;
use std::io;

use history::Names;
use history::broker::BrokerChange as Change;
use history::{ClientComplaint, ClientSymptom as Symptom};
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::meaning::Sign;
use crate::broker::entry_text::quote;
use crate::broker::spool::{Place, Spool, Weight};

const MAX_PAUSE_NS: u64 = 300_000_000_000;
const MAX_OPEN: usize = 50_000;

struct Episode {
    place: Place,
    first_ns: i64,
    last_ns: i64,
    process: u32,
    complaint: ClientComplaint,
}

#[derive(Default)]
pub(in crate::broker) struct Episodes {
    /// The current file's episodes, by the hash of their key.
    open: FxHashMap<u64, Episode>,
    /// The first group that each process named, and whether it named others.
    groups: FxHashMap<u32, (String, bool)>,
    /// The number of failures that are kept even if other events must be omitted.
    pinned: usize,
}

impl Episodes {
    pub(in crate::broker) fn add_group(&mut self, process: u32, name: &str) {
        let (first, has_others) =
            self.groups.entry(process).or_insert_with(|| (name.to_owned(), false));
        *has_others |= first != name;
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
            |it: &Episode| time_ns.abs_diff(time_ns.clamp(it.first_ns, it.last_ns)) > MAX_PAUSE_NS;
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
                ..ClientComplaint::new(symptom)
            };
            Episode { place, first_ns: time_ns, last_ns: time_ns, process, complaint }
        });
        episode.complaint.count += 1;
        episode.complaint.expired = episode.complaint.expired.max(fields.records);
        episode.last_ns = episode.last_ns.max(time_ns);
        if time_ns < episode.first_ns {
            (episode.place, episode.first_ns) = (place, time_ns);
        }
        Ok(())
    }

    fn store(&mut self, episode: Episode, spool: &mut Spool) -> io::Result<()> {
        let Episode { place, first_ns, last_ns, process, mut complaint } = episode;
        let is_pinned = complaint.symptom <= Symptom::CommitFailed && self.pinned < MAX_OPEN;
        self.pinned += usize::from(is_pinned);
        complaint.span_ns = last_ns.abs_diff(first_ns);
        if complaint.group.is_none() && complaint.symptom.is_of_consumer() {
            complaint.group = self.groups.get(&process).filter(|it| !it.1).map(|it| quote(&it.0));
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
        self.groups.clear();
        Ok(())
    }
}
