//! The end of a history. The final reads stay in the file, and a fixed number of blocks index them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Seek, SeekFrom};
use std::ops::Range;

use history::{Event, Function, Key, Kind, Pair, Process};

use super::sent_values::SentValues;
use super::window::{Window, is_record_check, polled, read_event, send_of, with_records};

const MAX_BLOCKS: u64 = 1024;

/// The lowest and highest of some numbers.
#[derive(Clone, Copy)]
struct Span {
    min: i64,
    max: i64,
}

impl Span {
    const EMPTY: Self = Self { min: i64::MAX, max: i64::MIN };

    const fn of(number: i64) -> Self {
        Self { min: number, max: number }
    }

    fn include(&mut self, number: i64) {
        *self = Self { min: self.min.min(number), max: self.max.max(number) };
    }

    fn contains_any(self, sorted: &[i64]) -> bool {
        sorted.get(sorted.partition_point(|it| *it < self.min)).is_some_and(|it| *it <= self.max)
    }
}

/// Consecutive lines of the file.
struct Block {
    bytes: Range<u64>,
    /// The spans of the polled offsets and values, by partition.
    spans: BTreeMap<Key, [Span; 2]>,
    has_failed_poll: bool,
}

#[derive(Default)]
pub(super) struct Tail {
    /// The position of its first line in the file.
    pub(super) start: u64,
    /// The number of events in the whole history.
    pub(super) events: u64,
    pub(super) end_ns: u64,
    /// What only the last window counts: the closing writes, the altered records, and all other
    /// operations except those of the final readers.
    pub(super) unshared: Vec<Event>,
    /// Other observer events and the readers' assignments, which every window needs.
    shared: Vec<Event>,
    readers: BTreeSet<Process>,
    blocks: Vec<Block>,
}

impl Tail {
    /// Reads the events from `first_index` onward.
    pub(super) fn index(input: &mut (impl BufRead + Seek), first_index: u64) -> io::Result<Self> {
        let len = input.seek(SeekFrom::End(0))?;
        input.rewind()?;
        let mut tail = Self::default();
        while tail.events < first_index && tail.start < len {
            tail.start += input.skip_until(b'\n')? as u64;
            tail.events += 1;
        }
        let block_bytes = (len - tail.start).div_ceil(MAX_BLOCKS);
        let (mut position, mut line) = (tail.start, Vec::new());
        while position < len {
            let (start, mut spans, mut has_failed_poll) = (position, BTreeMap::new(), false);
            while position < len.min(start + block_bytes) {
                let event = read_event(input, &mut line)?;
                position += line.len() as u64;
                for (key, records) in polled(&event) {
                    let [offsets, values] = spans.entry(key.clone()).or_insert([Span::EMPTY; 2]);
                    for (offset, value) in records {
                        offsets.include(*offset);
                        values.include(*value);
                    }
                }
                has_failed_poll |= is_failed_poll(&event);
                tail.keep(event);
            }
            tail.blocks.push(Block { bytes: start..position, spans, has_failed_poll });
        }
        Ok(tail)
    }

    fn keep(&mut self, event: Event) {
        (self.events, self.end_ns) = (event.index + 1, event.time_ns);
        let process = event.body.process;
        // The workload has stopped, so only the final readers start these.
        if matches!(event.body.function, Function::Assign | Function::Poll)
            && event.body.kind == Kind::Invoke
        {
            self.readers.insert(process);
        }
        let is_client = matches!(process, Process::Client(_));
        if is_record_check(&event, "mismatch") || (is_client && !self.readers.contains(&process)) {
            self.unshared.push(event);
        } else if event.body.function != Function::Poll {
            self.shared.push(event);
        }
    }

    /// Adds the closing writes without their completions. Reading one proves that a final read went
    /// past the window's records, but only the last window counts them as acknowledged.
    pub(super) fn add_closing_writes(&self, window: &mut Window) -> io::Result<()> {
        let sends = self.unshared.iter().filter(|event| send_of(event).is_some());
        for send in sends.filter(|send| send.body.kind == Kind::Invoke) {
            window.mention(send);
            window.push_open_send(send.clone())?;
        }
        Ok(())
    }

    /// Adds the final reads, reduced to the offsets and values that the window mentions and the
    /// last record of each partition. Checkers order only the offsets that occur in a history, so
    /// the omitted records do not look skipped.
    ///
    /// The last window passes `all_sent`, and also receives what no window mentions: the values
    /// that were never sent, and the polls that failed.
    pub(super) fn add_final_reads(
        &self,
        input: &mut (impl BufRead + Seek),
        window: &mut Window,
        all_sent: Option<&SentValues>,
    ) -> io::Result<()> {
        self.shared.iter().try_for_each(|event| window.push(event))?;
        let mut wanted = std::mem::take(&mut window.mentions);
        for (key, mentions) in &mut wanted {
            let spans = self.blocks.iter().filter_map(|block| block.spans.get(key));
            mentions.offsets.extend(spans.map(|[offsets, _]| offsets.max).max());
            mentions.offsets.sort_unstable();
            mentions.values.sort_unstable();
        }
        let is_wanted = |key: &Key, [offsets, values]: [Span; 2]| {
            all_sent.is_some_and(|sent| !sent.contains(key, values.min, values.max))
                || wanted.get(key).is_some_and(|it| {
                    offsets.contains_any(&it.offsets) || values.contains_any(&it.values)
                })
        };
        let reduce = |(key, records): (&Key, &Vec<Pair>)| {
            let mut records = records.clone();
            records.retain(|(offset, value)| is_wanted(key, [Span::of(*offset), Span::of(*value)]));
            (!records.is_empty()).then(|| (key.clone(), records))
        };
        let is_last = all_sent.is_some();
        let blocks = self.blocks.iter().filter(|block| {
            (is_last && block.has_failed_poll)
                || block.spans.iter().any(|(key, spans)| is_wanted(key, *spans))
        });
        let mut line = Vec::new();
        for block in blocks {
            let mut position = input.seek(SeekFrom::Start(block.bytes.start))?;
            while position < block.bytes.end {
                let event = read_event(input, &mut line)?;
                position += line.len() as u64;
                if !self.readers.contains(&event.body.process) {
                    continue;
                }
                let records: BTreeMap<_, _> = polled(&event).filter_map(reduce).collect();
                if is_last && is_failed_poll(&event) {
                    window.push_with_invocation(&event)?;
                } else if !records.is_empty() {
                    window.push_with_invocation(&with_records(&event, records))?;
                }
            }
        }
        Ok(())
    }
}

fn is_failed_poll(event: &Event) -> bool {
    event.body.function == Function::Poll && matches!(event.body.kind, Kind::Fail | Kind::Info)
}
