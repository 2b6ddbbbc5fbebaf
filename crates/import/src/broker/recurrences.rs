//! Finds the unrecognized warnings, errors and waiting messages that a node logs again and again.
//!
//! The entries of one node with the same template and root exception form a run, until there is a
//! pause of [`Recurrence::MAX_PAUSE_NS`]. A run counts its *rounds*: the entries that are at least
//! [`ROUND_NS`] from the previous round. A burst is therefore one round, however large it is.
//! Entries may be in either order of time. Every run with several rounds becomes an event, and the
//! checker joins those of rotated files and decides which have lasted.
//!
//! Healthy nodes wait briefly at each start, and for each partition in turn. A run of waiting
//! messages therefore belongs to one process and one partition.

use std::hash::BuildHasher as _;
use std::io;
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use history::broker::BrokerChange as Change;
use history::{LogLevel, Recurrence};
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::entry_text::{Exception, quote, write_template};
use super::fields::is_partition;
use super::messages::{WAITS, automaton};
use super::spool::{Place, Spool, Weight};

/// The number of runs that are tracked at once.
const MAX_RUNS: usize = 10_000;
/// The number of partitions that are stored for one run.
const MAX_PARTITIONS: usize = 100;
const ROUND_NS: u64 = 5_000_000_000;
/// The digits in the name of a segment's file.
const SEGMENT_DIGITS: usize = 20;

static WAIT_FINDER: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(WAITS.iter()));

/// Returns true if `text` says that its node waits for something, or tries it again.
pub(super) fn is_waiting(text: &str) -> bool {
    WAIT_FINDER.is_match(text)
        && !["Finished ", "Done ", "not waiting"].iter().any(|it| text.contains(it))
}

/// Returns the first partition that `text` calls one. Other names, such as transactional IDs and
/// hosts, often end with a number too.
fn partition_in(text: &str) -> Option<&str> {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_.:".contains(c);
    let words = text.split(is_separator).map(|it| it.trim_matches(['.', ':']));
    let (mut previous, mut is_labelled) = ("", false);
    for word in words.filter(|it| !it.is_empty()) {
        // A topic ID may precede the name.
        let name = word.rsplit(':').next().filter(|it| is_labelled && is_partition(it));
        let digits = word.bytes().take_while(u8::is_ascii_digit).count();
        let directory = Some(previous).filter(|it| digits == SEGMENT_DIGITS && is_partition(it));
        if let Some(found) = name.or(directory) {
            return Some(found);
        }
        let is_collection = is_labelled && (word.ends_with("Set") || word.ends_with("List"));
        is_labelled = is_collection
            || word.trim_end_matches('s').ends_with("artition")
            || ["log", "Log", "tp", "replica"].contains(&word);
        previous = word;
    }
    None
}

struct Run {
    /// The earliest entry.
    first: Place,
    last_ns: i64,
    round_ns: i64,
    recurrence: Recurrence,
}

impl Run {
    fn includes(&self, time_ns: i64) -> bool {
        let nearest_ns = time_ns.clamp(self.first.time.local_ns, self.last_ns);
        nearest_ns.abs_diff(time_ns) <= Recurrence::MAX_PAUSE_NS
    }

    fn add(&mut self, place: Place, partition: Option<&str>) {
        let (time_ns, recurrence) = (place.time.local_ns, &mut self.recurrence);
        recurrence.count += 1;
        if time_ns.abs_diff(self.round_ns) >= ROUND_NS {
            (recurrence.rounds, self.round_ns) = (recurrence.rounds + 1, time_ns);
        }
        self.last_ns = self.last_ns.max(time_ns);
        if time_ns < self.first.time.local_ns {
            self.first = place;
        }
        let Some(partition) = partition else { return };
        if let Some(count) = recurrence.partitions.get_mut(partition) {
            *count += 1;
        } else if recurrence.partitions.len() < MAX_PARTITIONS {
            recurrence.partitions.insert(partition.to_owned(), 1);
        }
    }

    fn release(self, spool: &mut Spool) -> io::Result<()> {
        let weight = match self.recurrence.rounds {
            ..=1 => return Ok(()),
            Recurrence::MIN_ROUNDS.. => Weight::Context,
            _ => Weight::Symptom,
        };
        let span_ns = self.last_ns.abs_diff(self.first.time.local_ns);
        let change = Change::Recurrence(Box::new(Recurrence { span_ns, ..self.recurrence }));
        spool.push(self.first, weight, &change)
    }
}

/// The open runs of the current file, by the hash of their key.
#[derive(Default)]
pub(super) struct Recurrences {
    runs: FxHashMap<u64, Run>,
    template: String,
}

impl Recurrences {
    /// Adds a warning or error.
    pub(super) fn add_failure(
        &mut self,
        place: Place,
        level: LogLevel,
        text: &str,
        exception: Option<Exception<'_>>,
        spool: &mut Spool,
    ) -> io::Result<()> {
        self.add((place, level, None), text, exception, spool)
    }

    /// Adds a waiting message. `starts` is the number of starts that its stream has shown so far.
    pub(super) fn add_wait(
        &mut self,
        place: Place,
        starts: u32,
        text: &str,
        spool: &mut Spool,
    ) -> io::Result<()> {
        self.add((place, LogLevel::Info, Some(starts)), text, None, spool)
    }

    fn add(
        &mut self,
        (place, level, process): (Place, LogLevel, Option<u32>),
        text: &str,
        exception: Option<Exception<'_>>,
        spool: &mut Spool,
    ) -> io::Result<()> {
        if !place.is_timed() {
            return Ok(());
        }
        write_template(text, &mut self.template);
        let partition = partition_in(text).or_else(|| partition_in(exception?.message));
        let (class, time_ns) = (exception.map(|it| it.class), place.time.local_ns);
        let owner = (place.stream, place.node, process.map(|it| (it, partition)));
        let key = FxBuildHasher.hash_one((owner, level, &self.template, class));
        match self.runs.get(&key).map(|it| it.includes(time_ns)) {
            Some(false) => self.runs.remove(&key).map_or(Ok(()), |it| it.release(spool))?,
            None if self.runs.len() == MAX_RUNS => self.flush(spool)?,
            _ => {}
        }
        let run = self.runs.entry(key).or_insert_with(|| {
            let recurrence = Recurrence {
                level,
                template: quote(&self.template),
                exception: class.map(quote),
                example: quote(text),
                detail: exception.map(|it| quote(it.message)),
                count: 0,
                rounds: 1,
                span_ns: 0,
                partitions: [].into(),
            };
            Run { first: place, last_ns: time_ns, round_ns: time_ns, recurrence }
        });
        run.add(place, partition);
        Ok(())
    }

    pub(super) fn flush(&mut self, spool: &mut Spool) -> io::Result<()> {
        self.runs.drain().try_for_each(|(_, run)| run.release(spool))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_a_partition_only_if_the_text_calls_it_one() {
        for text in [
            "[Copier=2 partition=a-bcdefghijklmnopqrstu:t-0] Broke",
            "Broke for topic-partition t-0.",
            "Broke in the thread worker-3 for partitions HashSet(t-0, u-1)",
            "Partition: t-0 broke",
            "Cannot clean log t-0",
            "/data/kafka-1/t-0/00000000000000000120.index (No such file)",
        ] {
            assert_eq!(partition_in(text), Some("t-0"), "{text}");
        }
        for text in ["No marker for pay-1", "Broke in /data/kafka-1", "partition 3 on kafka-1"] {
            assert_eq!(partition_in(text), None, "{text}");
        }
    }
}
