//! Follows a node's log and converts the messages with a known meaning to history events.
//!
//! The log is read once. Its events and its shortages are each kept until they are taken.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};

use history::{LogMeaning, LogPattern, NodeEvent, NodeLogValue, Resource, ShortageValue};

use super::shortage::{note_exhaustion, shortage_values};
use crate::nodes::node::NodeSpec;

const MAX_MESSAGE_CHARS: usize = 400;

/// An event with its partition and offset.
type Parsed = (NodeEvent, Option<String>, Option<i64>);
/// Returns the events of a line.
type Parser = fn(&str) -> Vec<Parsed>;

/// A reader of the lines that a node appends to its `stdout.log`.
#[derive(Debug)]
pub struct LogTail {
    node: NodeSpec,
    patterns: Vec<(String, NodeEvent)>,
    parser: Option<Parser>,
    file: Option<BufReader<File>>,
    /// The start of a line that the node has not finished.
    line: Vec<u8>,
    line_number: u64,
    /// Partitions with a pending ISR shrink. Kafka logs its completion like an expansion.
    shrinking: BTreeSet<Option<String>>,
    events: Vec<NodeLogValue>,
    exhaustion_patterns: Vec<LogPattern>,
    /// The first excerpt for each resource since the shortages were last taken.
    shortages: BTreeMap<Resource, String>,
}

impl LogTail {
    /// Creates a reader that starts at the first line and recognizes `patterns`.
    pub fn new(node: NodeSpec, patterns: &[LogPattern]) -> Self {
        let is_exhaustion = |it: &&LogPattern| matches!(it.meaning, LogMeaning::Exhausted { .. });
        let exhaustion_patterns = patterns.iter().filter(is_exhaustion).cloned().collect();
        let patterns = patterns.iter().filter_map(|pattern| match pattern.meaning {
            LogMeaning::Event { event } => Some((pattern.text.clone(), event)),
            _ => None,
        });
        let (line, shrinking) = (Vec::new(), BTreeSet::new());
        Self {
            node,
            patterns: patterns.collect(),
            parser: None,
            file: None,
            line,
            line_number: 0,
            shrinking,
            events: Vec::new(),
            exhaustion_patterns,
            shortages: BTreeMap::new(),
        }
    }

    /// Recognizes messages with `parser` first, and with the patterns only if it finds no event.
    #[must_use]
    pub fn with_parser(self, parser: Parser) -> Self {
        Self { parser: Some(parser), ..self }
    }

    /// Returns the events of the lines that were completed since the last call.
    pub fn poll(&mut self) -> io::Result<Vec<NodeLogValue>> {
        if self.parser.is_some() || !self.patterns.is_empty() {
            self.read()?;
        }
        Ok(std::mem::take(&mut self.events))
    }

    /// Reads the lines that were completed since the last call.
    fn read(&mut self) -> io::Result<()> {
        loop {
            let file = match &mut self.file {
                Some(file) => file,
                None => self.file.insert(BufReader::new(File::open(self.node.stdout_log())?)),
            };
            file.read_until(b'\n', &mut self.line)?;
            if self.line.last() != Some(&b'\n') {
                return Ok(());
            }
            self.line_number += 1;
            let line = std::mem::take(&mut self.line);
            let line = String::from_utf8_lossy(&line);
            let masked = self.node.hide_secrets(&line);
            note_exhaustion(&masked, &self.exhaustion_patterns, &mut self.shortages);
            for parsed in self.parse(line.trim_end()) {
                let value = self.value_of(parsed, masked.trim_end());
                self.events.extend(value);
            }
        }
    }

    fn read_shortages(&mut self) {
        if !self.exhaustion_patterns.is_empty() {
            // Treat an unreadable log as empty: a node that was never started has none.
            let _ = self.read();
        }
    }

    fn parse(&self, line: &str) -> Vec<Parsed> {
        self.parser.map(|parse| parse(line)).filter(|it| !it.is_empty()).unwrap_or_else(|| {
            Vec::from_iter(self.patterns.iter().find_map(|(text, event)| {
                let Captures { partition, offset } = capture(text, line)?;
                Some((*event, partition.map(str::to_owned), offset))
            }))
        })
    }

    fn value_of(&mut self, (event, partition, offset): Parsed, line: &str) -> Option<NodeLogValue> {
        match event {
            NodeEvent::IsrShrink => drop(self.shrinking.insert(partition.clone())),
            NodeEvent::IsrExpansion if self.shrinking.remove(&partition) => return None,
            NodeEvent::Election => drop(self.shrinking.remove(&partition)),
            _ => {}
        }
        let message = line.chars().filter(|c| !c.is_control()).take(MAX_MESSAGE_CHARS);
        Some(NodeLogValue {
            node: self.node.name.to_string(),
            event,
            line: self.line_number,
            partition,
            offset,
            message: (!event.is_routine()).then(|| message.collect()),
        })
    }
}

/// Returns one shortage per resource in the lines that were completed since the last call.
pub fn take_shortages(tail: &mut LogTail) -> Vec<ShortageValue> {
    tail.read_shortages();
    shortage_values(tail.node.name, std::mem::take(&mut tail.shortages), None)
}

/// Like [`take_shortages`] at the end of a run. Includes the unfinished last line, which a dying
/// node can leave, and the description of an external `kill`.
pub fn take_final_shortages(tail: &mut LogTail, kill: Option<String>) -> Vec<ShortageValue> {
    tail.read_shortages();
    let unfinished = tail.node.hide_secrets(&String::from_utf8_lossy(&tail.line));
    note_exhaustion(&unfinished, &tail.exhaustion_patterns, &mut tail.shortages);
    shortage_values(tail.node.name, std::mem::take(&mut tail.shortages), kill)
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Captures<'a> {
    partition: Option<&'a str>,
    offset: Option<i64>,
}

/// Matches `line` against a [`LogPattern::text`].
fn capture<'a>(pattern: &str, line: &'a str) -> Option<Captures<'a>> {
    let mut parts = pattern.split('{');
    let mut rest = line.split_once(parts.next()?)?.1;
    let mut captures = Captures::default();
    for part in parts {
        let (placeholder, literal) = part.split_once('}')?;
        if placeholder.is_empty() {
            rest = rest.split_once(literal)?.1;
            continue;
        }
        let is_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        let is_value =
            |c: char| if placeholder == "offset" { c.is_ascii_digit() } else { is_name(c) };
        let (value, after) = rest.split_at(rest.find(|c| !is_value(c)).unwrap_or(rest.len()));
        match placeholder {
            "offset" => captures.offset = Some(value.parse().ok()?),
            _ => captures.partition = Some(value),
        }
        rest = after.strip_prefix(literal)?;
    }
    Some(captures)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::nodes::node_logs::log_patterns::{kafka_events, libc};

    fn empty_log(dir: &tempfile::TempDir, patterns: &[LogPattern]) -> (File, LogTail) {
        let node = NodeSpec::sample(2, dir.path());
        std::fs::create_dir_all(node.logs_dir()).unwrap();
        (File::create(node.stdout_log()).unwrap(), LogTail::new(node, patterns))
    }

    fn resources(shortages: Vec<ShortageValue>) -> Vec<Resource> {
        shortages.into_iter().map(|shortage| shortage.of).collect()
    }

    #[test]
    fn shortage_is_taken_once_its_line_is_complete_even_without_event_patterns() {
        let dir = tempfile::tempdir().unwrap();
        let (mut log, mut tail) = empty_log(&dir, &libc());
        log.write_all(b"No space left on device\nToo many open files").unwrap();
        assert_eq!(resources(take_shortages(&mut tail)), [Resource::DiskSpace]);
        assert!(take_shortages(&mut tail).is_empty());
        log.write_all(b"\nDisk quota exceeded").unwrap();
        assert_eq!(resources(take_shortages(&mut tail)), [Resource::OpenFiles]);
        assert_eq!(resources(take_final_shortages(&mut tail, None)), [Resource::DiskSpace]);
    }

    #[test]
    fn events_and_shortages_are_taken_independently() {
        let dir = tempfile::tempdir().unwrap();
        let (mut log, mut tail) = empty_log(&dir, &[libc(), kafka_events()].concat());
        let lines = b"Creating a new snapshot\nNo space left on device\n";
        log.write_all(lines).unwrap();
        assert_eq!(resources(take_shortages(&mut tail)), [Resource::DiskSpace]);
        assert_eq!(tail.poll().unwrap().len(), 1);
        log.write_all(lines).unwrap();
        assert_eq!(tail.poll().unwrap().len(), 1);
        assert_eq!(resources(take_shortages(&mut tail)), [Resource::DiskSpace]);
        let killed = take_final_shortages(&mut tail, Some("killed".to_owned()));
        assert_eq!(resources(killed), [Resource::Memory]);
    }

    #[test]
    fn complete_lines_with_known_messages_become_events() {
        let dir = tempfile::tempdir().unwrap();
        let (mut log, mut tail) = empty_log(&dir, &kafka_events());
        let mut append = |text: &str| {
            log.write_all(text.as_bytes()).unwrap();
            let events = tail.poll().unwrap().into_iter();
            events
                .map(|it| (it.event, it.line, it.partition.unwrap_or_default(), it.offset))
                .collect::<Vec<_>>()
        };
        let event = |event, line, offset| vec![(event, line, "a.b-0".to_owned(), offset)];
        assert_eq!(
            append(
                "INFO started\nINFO [UnifiedLog partition=a.b-0, dir=/d] Truncating to offset 1"
            ),
            []
        );
        assert_eq!(append("0 (UnifiedLog)\n"), event(NodeEvent::Truncation, 2, Some(10)));
        let decrease = "WARN [UnifiedLog partition=a.b-0, dir=/d] Non-monotonic update of high watermark \
                        from (offset=15segment=[0:9]) to (offset=10segment=[0:5])\n";
        assert_eq!(append(decrease), event(NodeEvent::HighWatermarkDecrease, 3, Some(10)));
        let update = "INFO [Partition a.b-0 broker=2] ISR updated to 2,3\n";
        let shrink = format!("INFO [Partition a.b-0 broker=2] Shrinking ISR from 1,2,3\n{update}");
        assert_eq!(append(&shrink), event(NodeEvent::IsrShrink, 4, None));
        assert_eq!(append(update), event(NodeEvent::IsrExpansion, 6, None));
        let following = "INFO [Broker id=2] Follower a.b-0 starts at leader epoch 3 from offset 21 with \
                         partition epoch 4 and high watermark 20. Current leader is 1.\n";
        assert_eq!(append(following), event(NodeEvent::Following, 7, Some(20)));
        let failure = "ERROR [Broker id=3] Unable to start fetching a.b-0 with topic ID qm1s due to \
                       IOException (logger)\n";
        assert_eq!(append(failure), event(NodeEvent::FollowerIoError, 8, None));
        let subclass = failure.replace("IO", "FileSystem");
        assert_eq!(append(&subclass), event(NodeEvent::FollowerIoError, 9, None));
        assert_eq!(append(&failure.replace("IO", "InconsistentTopicId")), []);
        let fault = "ERROR Encountered metadata publishing fault: Error applying topics delta in \
                     MetadataDelta up to 31 (LoggingFaultHandler)\n";
        assert_eq!(append(fault), [(NodeEvent::TopicChangeError, 11, String::new(), None)]);
    }
}
