//! Accounts for every warning and error in a log, and records its symptoms.
//!
//! An entry is a message with the root exception of its stack trace. Invariants:
//!
//! - Each `WARN`, `ERROR` and `FATAL` entry is counted in exactly one [`LogMessages`].
//! - Memory is bounded. After [`MAX_GROUPS`] groups of one level and disposition, new ones are
//!   formed by exception alone, and after twice as many, by node alone. Warnings therefore cannot
//!   displace errors.
//! - A recurring symptom yields a number of events that is logarithmic in its duration. An entry
//!   that closely follows the last event is held back, and counted in the next one. The minimum
//!   interval doubles as events accumulate. The entries on both sides of a longer pause always
//!   become events, so the start and end of a burst are exact. So does an entry that states a stall
//!   of at least that interval.

use std::hash::BuildHasher as _;
use std::{io, mem};

use history::Names;
use history::broker::BrokerChange as Change;
use history::{Complaint, Disposition, LogLevel, LogMessages, Symptom};
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::client_log::{Embedded, Episodes};
use super::entry_text::{Exception, abridged, has_other_logger, message, quote, write_template};
use super::messages::symptoms::{self, Sign};
use super::messages::{meanings, stalls};
use super::recurrences::Recurrences;
use super::spool::{Place, Spool, Weight};

pub(super) const MAX_GROUPS: usize = 5_000;
/// The number of recurring symptoms that are tracked at once.
const MAX_SERIES: usize = 50_000;
/// The number of events of a series after which its minimum interval doubles.
const EVENTS_PER_INTERVAL: u32 = 16;
const FIRST_INTERVAL_NS: u64 = 500_000_000;
/// The part of a line that is examined.
pub(super) const MAX_TEXT_BYTES: usize = 2_000;

/// The entry of a stream that later lines may continue. Its buffers are reused.
#[derive(Default)]
pub(super) struct OpenEntry {
    /// `None` if no entry is open.
    start: Option<(Place, LogLevel)>,
    /// True if the message yielded a state change.
    pub(super) is_change: bool,
    /// True if the stream is an application's, and so has no symptoms of a broker.
    pub(super) is_client: bool,
    text: String,
    /// The line of the innermost exception so far, or empty.
    root: String,
}

impl OpenEntry {
    pub(super) fn open(&mut self, place: Place, level: LogLevel, text: &str) {
        (self.start, self.is_change) = (Some((place, level)), false);
        // librdkafka's text has no level, but may quote one.
        let text = if text.trim_start().starts_with("[thrd:") { text } else { message(text) };
        (*abridged(text, MAX_TEXT_BYTES)).clone_into(&mut self.text);
        self.root.clear();
    }

    /// Adds the line of an exception. Returns false if it cannot be part of this entry's trace.
    pub(super) fn extend(&mut self, line: &str, is_cause: bool) -> bool {
        let is_part = self.start.is_some() && (is_cause || self.root.is_empty());
        if is_part {
            (*abridged(line, MAX_TEXT_BYTES)).clone_into(&mut self.root);
        }
        is_part
    }
}

/// Where a warning or error comes from.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) place: Place,
    pub(super) level: LogLevel,
    pub(super) is_client: bool,
    /// As in [`LogMessages`].
    pub(super) is_foreign: bool,
}

/// Entries that are counted together.
struct Group {
    first: Place,
    last_ns: i64,
    is_client: bool,
    messages: LogMessages,
}

/// The occurrences of one symptom.
struct Series {
    events: u32,
    last_event_ns: i64,
    /// The last entry that was held back. `complaint` counts all of them.
    held: Option<Place>,
    complaint: Complaint,
}

impl Series {
    fn release(&mut self, weight: Weight, spool: &mut Spool) -> io::Result<()> {
        let Some(place) = self.held.take() else { return Ok(()) };
        let change = Change::Complaint(Box::new(self.complaint.clone()));
        (self.complaint.count, self.complaint.stalled_ms) = (0, None);
        spool.push(place, weight, &change)
    }
}

/// The maps hold the current file's entries by the hash of their key, so that a lookup does not
/// allocate.
#[derive(Default)]
pub(super) struct Ledger {
    groups: FxHashMap<u64, Group>,
    series: FxHashMap<u64, Series>,
    /// The number of groups in all files, by level and whether they are unexplained.
    sizes: FxHashMap<(LogLevel, bool), usize>,
    /// The number of symptoms whose first event is kept even if others must be omitted.
    pinned: usize,
    template: String,
    pub(super) clients: Episodes,
    pub(super) recurrences: Recurrences,
}

impl Ledger {
    /// Accounts for `entry`, if it is open. Returns true if that made use of its line.
    pub(super) fn close(
        &mut self,
        entry: &mut OpenEntry,
        names: &mut Names,
        spool: &mut Spool,
    ) -> io::Result<bool> {
        let Some((place, level)) = entry.start.take() else { return Ok(false) };
        let OpenEntry { text, root, is_change, is_client, .. } = &*entry;
        let is_counted = level >= LogLevel::Warn;
        let exception = Exception::find(if root.is_empty() && (is_counted || *is_client) {
            text
        } else {
            root
        });
        let class = exception.map(|it| it.class);
        let find = |text| symptoms::find(text, class).filter(|_| !is_client);
        let sign = find(text).or_else(|| find(root));
        // A broker's log may be merged with that of a client, or have the lines of a plugin.
        let client = Embedded::of(text, level, root).filter(|_| sign.is_none());
        let client_sign = client.as_ref().and_then(|it| it.sign.as_ref());
        let is_client = *is_client || client_sign.is_some();
        let client = client.as_ref().filter(|_| is_client);
        let hint = client.and_then(|it| it.client.as_deref()).map(|it| names.intern(it));
        let place = Place { hint, ..place };
        if let Some(sign) = client_sign {
            self.clients.add((place, 0, place.time.local_ns), sign, names, spool)?;
        }
        let has_sign = sign.is_some() || client_sign.is_some();
        if let Some(sign) = sign {
            let place = Place { partition: sign.partition.map(|it| names.intern(it)), ..place };
            let detail = sign.reason.or(exception.map(|it| it.message)).unwrap_or(text);
            let meaning = || [text, root].iter().find_map(|it| meanings::of(sign.symptom, it));
            let stalled_ms = [text, root].iter().find_map(|it| stalls::stated_ms(it));
            self.add_symptom(place, sign, (class, detail, meaning), stalled_ms, spool)?;
        }
        if is_counted {
            let disposition = if has_sign || *is_change {
                Disposition::Explained
            } else {
                let reason = symptoms::harmless(text, level, class).or_else(|| client?.harmless);
                reason.map_or(Disposition::Unexplained, |it| Disposition::Harmless(it.to_owned()))
            };
            let is_foreign = disposition == Disposition::Unexplained && has_other_logger(text);
            let origin = Origin { place, level, is_client, is_foreign };
            // The errors of a plugin or library may be the only sign that the broker fails.
            if disposition == Disposition::Unexplained
                && !is_client
                && (!is_foreign || level >= LogLevel::Error)
            {
                self.recurrences.add_failure(place, level, text, exception, spool)?;
            }
            self.count(origin, client.map_or(text, |it| &it.message), exception, disposition);
        }
        Ok(!is_change && (is_counted || has_sign))
    }

    /// Counts a warning or error.
    pub(super) fn count(
        &mut self,
        Origin { place, level, is_client, is_foreign }: Origin,
        text: &str,
        exception: Option<Exception<'_>>,
        disposition: Disposition,
    ) {
        write_template(text, &mut self.template);
        let size = self.sizes.entry((level, disposition == Disposition::Unexplained)).or_default();
        let hash = |key: (&str, Option<&str>)| {
            FxBuildHasher.hash_one((place.stream, place.node, is_client, level, &disposition, key))
        };
        let class = exception.map(|it| it.class);
        let keys = [((self.template.as_str(), class), MAX_GROUPS), (("", class), 2 * MAX_GROUPS)];
        let fitting = keys
            .into_iter()
            .find(|(key, limit)| *size < *limit || self.groups.contains_key(&hash(*key)));
        let (template, class) = fitting.map_or(("", None), |(key, _)| key);
        let time_ns = place.time.local_ns;
        let group = self.groups.entry(hash((template, class))).or_insert_with(|| {
            *size += 1;
            let messages = LogMessages {
                level,
                template: quote(template),
                exception: class.map(quote),
                example: quote(text),
                detail: class.and(exception).map(|it| quote(it.message)),
                count: 0,
                span_ns: 0,
                disposition,
                is_foreign,
            };
            Group { first: place, last_ns: time_ns, is_client, messages }
        });
        group.messages.count += 1;
        group.last_ns = group.last_ns.max(time_ns);
        if place.is_timed() && (time_ns < group.first.time.local_ns || !group.first.is_timed()) {
            group.first = place;
        }
    }

    fn add_symptom(
        &mut self,
        place: Place,
        sign: Sign<'_>,
        (class, detail, meaning): (Option<&str>, &str, impl Fn() -> Option<String>),
        stalled_ms: Option<u64>,
        spool: &mut Spool,
    ) -> io::Result<()> {
        if self.series.len() == MAX_SERIES {
            self.release_all(spool)?;
        }
        let Sign { symptom, group, subject, number, reason, .. } = sign;
        let peer = number
            .filter(|_| matches!(symptom, Symptom::PeerUnreachable | Symptom::ExpansionRejected));
        let name = group.or(subject);
        let key = (place.stream, place.node, place.partition, symptom, name, peer, reason, class);
        let series = self.series.entry(FxBuildHasher.hash_one(key)).or_insert_with(|| {
            let [group, subject, exception] = [group, subject, class].map(|it| it.map(quote));
            let complaint =
                Complaint { count: 0, group, subject, exception, ..Complaint::new(symptom) };
            Series { events: 0, last_event_ns: 0, held: None, complaint }
        });
        let doublings = (series.events / EVENTS_PER_INTERVAL).checked_sub(1);
        let interval_ns = doublings.map_or(0, |count| FIRST_INTERVAL_NS << count.min(30));
        let is_due = place.time.local_ns.abs_diff(series.last_event_ns) >= interval_ns
            || stalled_ms >= Some(interval_ns / 1_000_000);
        if is_due {
            series.release(Weight::Symptom, spool)?;
        }
        (series.held, series.complaint.number) = (Some(place), number);
        series.complaint.count += 1;
        series.complaint.stalled_ms = series.complaint.stalled_ms.max(stalled_ms);
        if !is_due {
            return Ok(());
        }
        let is_pinned = series.events == 0 && name.is_none() && self.pinned < MAX_SERIES;
        self.pinned += usize::from(is_pinned);
        (series.events, series.last_event_ns) = (series.events + 1, place.time.local_ns);
        (series.complaint.detail, series.complaint.meaning) = (quote(detail), meaning());
        series.release(if is_pinned { Weight::Context } else { Weight::Symptom }, spool)
    }

    fn release_all(&mut self, spool: &mut Spool) -> io::Result<()> {
        self.series.drain().try_for_each(|(_, mut series)| series.release(Weight::Symptom, spool))
    }

    /// Stores the events that remain at the end of a file.
    pub(super) fn flush(&mut self, spool: &mut Spool) -> io::Result<()> {
        self.release_all(spool)?;
        self.clients.flush(spool)?;
        self.recurrences.flush(spool)?;
        for group in mem::take(&mut self.groups).into_values() {
            let Group { first, last_ns, is_client, messages } = group;
            let span_ns = last_ns.abs_diff(first.time.local_ns);
            let messages = Box::new(LogMessages { span_ns, ..messages });
            let change = if is_client {
                Change::ClientMessages(messages)
            } else {
                Change::Messages(messages)
            };
            spool.push(first, Weight::Context, &change)?;
        }
        Ok(())
    }
}
