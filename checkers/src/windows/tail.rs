//! The end of a history. The final reads stay in the file, and a fixed number of blocks index them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Seek, SeekFrom};
use std::ops::Range;

use history::{Event, Function, Key, Kind, Pair, Process};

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
}

#[derive(Default)]
pub(super) struct Tail {
    /// The position of its first line in the file.
    pub(super) start: u64,
    /// The number of events in the whole history.
    pub(super) events: u64,
    pub(super) end_ns: u64,
    /// The invocations and completions of the closing writes.
    pub(super) sends: Vec<Event>,
    /// The final reads' altered records, which only the last window counts.
    pub(super) mismatches: Vec<Event>,
    /// Other observer events and the readers' assignments, which every window needs.
    shared: Vec<Event>,
    readers: BTreeSet<Process>,
    /// The value of the last closing write to each partition.
    last_values: BTreeMap<Key, i64>,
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
            let (start, mut spans) = (position, BTreeMap::new());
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
                tail.keep(event);
            }
            tail.blocks.push(Block { bytes: start..position, spans });
        }
        Ok(tail)
    }

    fn keep(&mut self, event: Event) {
        (self.events, self.end_ns) = (event.index + 1, event.time_ns);
        let process = event.body.process;
        if event.body.function == Function::Assign && event.body.kind == Kind::Invoke {
            self.readers.insert(process);
        }
        if let Some(send) = send_of(&event).filter(|_| event.body.kind == Kind::Invoke) {
            self.last_values.insert(send.key.clone(), send.value);
        }
        match event.body.function {
            _ if is_record_check(&event, "mismatch") => self.mismatches.push(event),
            _ if !matches!(process, Process::Client(_)) => self.shared.push(event),
            Function::Send => self.sends.push(event),
            Function::Assign if self.readers.contains(&process) => self.shared.push(event),
            _ => {}
        }
    }

    pub(super) fn was_sent(&self, key: &Key, value: i64) -> bool {
        self.last_values.get(key).is_some_and(|last| (0..=*last).contains(&value))
    }

    /// Adds the closing writes without their completions. Reading one proves that a final read went
    /// past the window's records, but only the last window counts them as acknowledged.
    pub(super) fn add_closing_writes(&self, window: &mut Window) -> io::Result<()> {
        for send in self.sends.iter().filter(|send| send.body.kind == Kind::Invoke) {
            window.mention(send);
            window.push_open_send(send.clone())?;
        }
        Ok(())
    }

    /// Adds the final reads, reduced to the offsets and values that the window mentions and the
    /// last record of each partition. Checkers order only the offsets that occur in a history, so
    /// the omitted records do not look skipped.
    pub(super) fn add_final_reads(
        &self,
        input: &mut (impl BufRead + Seek),
        window: &mut Window,
    ) -> io::Result<()> {
        self.shared.iter().try_for_each(|event| window.push(event))?;
        let mut wanted = std::mem::take(&mut window.mentions);
        for (key, mentions) in &mut wanted {
            let spans = self.blocks.iter().filter_map(|block| block.spans.get(key));
            // No window mentions a value that was never sent.
            let extremes = spans.clone().flat_map(|[_, values]| [values.min, values.max]);
            mentions.values.extend(extremes.filter(|value| !self.was_sent(key, *value)));
            mentions.offsets.extend(spans.map(|[offsets, _]| offsets.max).max());
            mentions.offsets.sort_unstable();
            mentions.values.sort_unstable();
        }
        let overlaps = |(key, [offsets, values]): (&Key, &[Span; 2])| {
            let mentions = wanted.get(key);
            mentions.is_some_and(|it| {
                offsets.contains_any(&it.offsets) || values.contains_any(&it.values)
            })
        };
        let reduce = |(key, records): (&Key, &Vec<Pair>)| {
            let (mentions, mut records) = (wanted.get(key)?, records.clone());
            records.retain(|(offset, value)| {
                mentions.offsets.binary_search(offset).is_ok()
                    || mentions.values.binary_search(value).is_ok()
            });
            (!records.is_empty()).then(|| (key.clone(), records))
        };
        let mut line = Vec::new();
        for block in self.blocks.iter().filter(|block| block.spans.iter().any(overlaps)) {
            let mut position = input.seek(SeekFrom::Start(block.bytes.start))?;
            while position < block.bytes.end {
                let event = read_event(input, &mut line)?;
                position += line.len() as u64;
                let records: BTreeMap<_, _> = polled(&event).filter_map(reduce).collect();
                if !records.is_empty() && self.readers.contains(&event.body.process) {
                    window.push_with_invocation(&with_records(&event, records))?;
                }
            }
        }
        Ok(())
    }
}
