//! Reads the `--describe` output of `kafka-topics`, `kafka-consumer-groups` and
//! `kafka-metadata-quorum`, and that of `kafka-transactions find-hanging`, in any combination.
//!
//! Fields are found by label and columns by heading, because releases add and reorder them. The
//! output has no time, so its events describe the state at the end of the incident.

use history::broker::{BrokerChange as Change, BrokerEvent};
use history::{Disposition, LogLevel, LogMessages, METADATA_PARTITION};

use super::fields::{after, exception_class, ids, is_terminal_noise, name, number, plain};
use super::messages::configs::pairs;
use super::{Evidence, LEVELS};
use crate::ImportError;
use crate::source::{Lines, Source};

/// The lines of `describe --status` that the lag makes redundant, and notices of the group tool.
const ROUTINE: &[&str] = &[
    "ClusterId:",
    "LeaderId:",
    "LeaderEpoch:",
    "HighWatermark:",
    "CurrentVoters:",
    "CurrentObservers:",
    "Note:This will ",
];
/// The number of errors and unknown lines that are listed for one file.
const MAX_PROBLEMS: usize = 100;

pub(super) fn is_describe(head: &str) -> bool {
    let labels = [
        "Replicas:",
        "PartitionCount:",
        "CURRENT-OFFSET",
        "#MEMBERS",
        "#PARTITIONS",
        "LogEndOffset",
        "MaxFollowerLag:",
        "ProducerEpoch",
    ];
    let mut lines = head.lines().filter(|line| labels.iter().any(|it| line.contains(it)));
    lines.any(|line| Parser::default().parse(&normalized(line)).is_some())
}

/// Leaves one space between words and none after a colon, and makes each cell a single word.
fn normalized(line: &str) -> String {
    let words: Vec<_> = line.split_whitespace().collect();
    words.join(" ").replace(": ", ":").replace(" ms ago", "ms").replace(" (", "(")
}

#[derive(Default)]
struct Parser {
    /// The headings of the current table.
    columns: Vec<String>,
    /// The last group that was named. Tables before 2.3 have no column for it.
    group: String,
    /// The `LastCaughtUpTimestamp` of the quorum's leader, which is the time of the response.
    now_ms: Option<i64>,
    max_lag: Option<i64>,
    changes: Vec<(Option<String>, Change)>,
}

impl Parser {
    /// Returns `None` if the line is not understood.
    fn parse(&mut self, line: &str) -> Option<()> {
        let words: Vec<&str> = line.split(' ').collect();
        let is_heading =
            matches!(words[0], "GROUP" | "TOPIC" | "NodeId" | "COORDINATOR(ID)" | "CONSUMER-ID")
                && words.iter().any(|it| {
                    matches!(*it, "CURRENT-OFFSET" | "#MEMBERS" | "#PARTITIONS" | "LogEndOffset")
                });
        let is_search = words[0] == "Topic"
            && ["Partition", "ProducerId", "StartOffset"].iter().all(|it| words.contains(it));
        if is_heading || is_search {
            self.columns = words.into_iter().map(str::to_owned).collect();
            self.changes.extend(is_search.then_some((None, Change::TransactionSearch)));
        } else if line.starts_with("Topic:") {
            self.topic(line)?;
        } else if let Some((group, state)) =
            after(line, "Consumer group '").and_then(|it| it.rsplit_once("' "))
        {
            let is_rebalancing = state.starts_with("is rebalancing");
            (is_rebalancing || state.starts_with("has no active")).then_some(())?;
            group.clone_into(&mut self.group);
            self.changes
                .push((None, Change::GroupState { group: group.to_owned(), is_rebalancing }));
        } else if let Some(lag) = line.strip_prefix("MaxFollowerLag:") {
            self.max_lag = Some(lag.parse().ok()?);
        } else if let Some(lag_ms) = line.strip_prefix("MaxFollowerLagTimeMs:") {
            let lag_ms = Some(lag_ms.parse().ok()?).filter(|it| *it >= 0);
            let replica =
                Change::QuorumReplica { id: None, is_voter: true, lag: self.max_lag?, lag_ms };
            self.changes.push((Some(METADATA_PARTITION.to_owned()), replica));
        } else if line == "LeaderId:-1" {
            self.changes
                .push((Some(METADATA_PARTITION.to_owned()), Change::Offline { epoch: None }));
        } else if !ROUTINE.iter().any(|it| line.starts_with(it)) {
            self.row(&words)?;
        }
        Some(())
    }

    fn topic(&mut self, line: &str) -> Option<()> {
        let topic = name(line, "Topic:")?;
        if line.contains(" PartitionCount:") {
            let configs = after(line, "Configs:").unwrap_or_default();
            self.changes.extend(pairs(Some(topic), configs).into_iter().map(|it| (None, it)));
            return Some(());
        }
        let partition = format!("{topic}-{}", number::<u32>(line, " Partition:")?);
        let is_offline = matches!(name(line, " Leader:")?, "none" | "-1");
        let (mut replicas, isr) = (ids(line, " Replicas:")?, ids(line, "Isr:")?);
        // These replicas are not expected to be in sync.
        for label in ["Adding Replicas:", "Observers:"] {
            let others = ids(line, label).unwrap_or_default();
            replicas.retain(|id| !others.contains(id));
        }
        let mut changes = vec![Change::Assigned { replicas }, Change::Isr { isr }];
        changes.extend(is_offline.then_some(Change::Offline { epoch: None }));
        if line.contains("MarkedForDeletion:true") {
            changes = vec![Change::Deleted];
        }
        self.changes.extend(changes.into_iter().map(|it| (Some(partition.clone()), it)));
        Some(())
    }

    fn row(&mut self, words: &[&str]) -> Option<()> {
        let column = |heading: &str| self.columns.iter().position(|it| it == heading);
        let cell = |heading| words.get(column(heading)?).copied();
        let integer = |heading| cell(heading)?.parse::<i64>().ok();
        let group = cell("GROUP").unwrap_or(&self.group).to_owned();
        let change = if let Some(id) = cell("NodeId") {
            let (status, caught_up) = (*words.last()?, cell("LastCaughtUpTimestamp")?);
            let time_ms = caught_up.parse::<i64>().ok().filter(|it| *it > 0);
            if status == "Leader" {
                self.now_ms = time_ms;
            }
            let age_ms = caught_up.strip_suffix("ms").and_then(|it| it.parse().ok());
            let lag_ms = age_ms.or(self.now_ms.zip(time_ms).map(|(now, then)| now - then));
            let (id, lag) = (Some(id.parse().ok()?), integer("Lag")?);
            (
                Some(METADATA_PARTITION.to_owned()),
                Change::QuorumReplica { id, is_voter: status != "Observer", lag, lag_ms },
            )
        } else if column("ProducerId").is_some() {
            // A shorter row may end in the middle of its offset.
            (words.len() >= self.columns.len()).then_some(())?;
            let units = [("Duration(min)", 60_000), ("Duration(s)", 1_000)];
            let transaction = Change::HangingTransaction {
                producer_id: integer("ProducerId")?,
                producer_epoch: cell("ProducerEpoch")?.parse().ok()?,
                first_offset: integer("StartOffset").filter(|it| *it >= 0)?,
                idle_ms: units.into_iter().find_map(|(it, ms)| integer(it)?.checked_mul(ms)),
            };
            let index = cell("Partition")?.parse::<u32>().ok()?;
            (Some(format!("{}-{index}", cell("Topic")?)), transaction)
        } else if column("#MEMBERS").is_some() {
            // An empty group has no assignment strategy, so the state has no fixed column.
            words.last()?.parse::<u32>().ok()?;
            let is_rebalancing = words[1..].iter().any(|it| {
                matches!(
                    *it,
                    "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling"
                )
            });
            (None, Change::GroupState { group, is_rebalancing })
        } else if integer("#PARTITIONS").is_some() || cell("PARTITION")? == "-" {
            (None, Change::GroupState { group, is_rebalancing: false })
        } else {
            let partition =
                format!("{}-{}", cell("TOPIC")?, cell("PARTITION")?.parse::<u32>().ok()?);
            let [committed, log_end] =
                ["CURRENT-OFFSET", "LOG-END-OFFSET"].map(|heading| match cell(heading)? {
                    "-" | "unknown" => Some(None),
                    offset => offset.parse().ok().map(Some),
                });
            // Without its lag, the row may end in the middle of a number.
            column("LAG").is_none_or(|it| it < words.len()).then_some(())?;
            let has_consumer = cell("CONSUMER-ID").map(|it| it != "-");
            (
                Some(partition),
                Change::GroupOffset {
                    group,
                    committed: committed?,
                    log_end: log_end?,
                    has_consumer,
                },
            )
        };
        self.changes.push(change);
        Some(())
    }
}

/// Reports a line that is not understood. It is not quoted, because it may be from any command.
fn unexplained(line: &str) -> Change {
    let exception = exception_class(line).map(str::to_owned);
    let (level, text) = if exception.is_some() || line.starts_with("Error") {
        (LogLevel::Error, "The tool reported an error")
    } else {
        (LogLevel::Warn, "A line of the tool's output was not recognized")
    };
    Change::Messages(Box::new(LogMessages {
        level,
        template: text.to_owned(),
        exception,
        example: text.to_owned(),
        detail: None,
        count: 1,
        span_ns: 0,
        disposition: Disposition::Unexplained,
        is_foreign: false,
    }))
}

/// Adds the output in `file` to `evidence`. Returns the numbers of lines used and skipped, and
/// whether the file also has log messages.
pub(super) fn read(
    file: &dyn Source,
    evidence: &mut Evidence,
) -> Result<(u64, u64, bool), ImportError> {
    let (mut lines, mut parser) = (Lines::open(file)?, Parser::default());
    let (mut used, mut skipped, mut problems) = (0, 0, 0);
    let (mut has_log, mut is_in_output) = (false, false);
    while lines.advance()? {
        if LEVELS.iter().any(|it| lines.text.contains(it)) {
            (has_log, is_in_output) = (true, false);
            parser.columns.clear();
            skipped += 1;
            continue;
        }
        let line = normalized(&plain(&lines.text));
        if parser.parse(&line).is_some() {
            (used, is_in_output) = (used + 1, true);
        } else {
            skipped += 1;
            if let Some(group) = name(&line, "--group ") {
                group.clone_into(&mut parser.group);
            }
            let is_suspect = is_in_output || line.starts_with("Error");
            if is_suspect && !is_terminal_noise(&plain(&lines.text)) && problems < MAX_PROBLEMS {
                problems += 1;
                parser.changes.push((None, unexplained(&line)));
            }
        }
        evidence.events.extend(parser.changes.drain(..).map(|(partition, change)| BrokerEvent {
            node: file.name().to_owned(),
            file: file.name().to_owned(),
            line: Some(lines.number.into()),
            wall_ns: None,
            partition,
            change,
        }));
    }
    Ok((used, skipped, has_log))
}
