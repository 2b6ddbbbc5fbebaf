//! The statements about replicas and configs that a diagnosis makes, each with its evidence.
//!
//! A summary words these values, so a test can hold them against the disks of a run. An offset does
//! not identify a record, because a later leader can reuse it. Records therefore have their leader
//! epoch wherever samples show it.

use std::fmt::{self, Display, Formatter};

use history::ReportedConfig;
use serde::Serialize;

/// A statement, and the indices of the events that show it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Fact {
    #[serde(flatten)]
    pub statement: Statement,
    pub events: Vec<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "fact", rename_all = "kebab-case")]
pub enum Statement {
    /// A leader epoch started at the offset `start`.
    Elected {
        leader: Option<String>,
        epoch: i32,
        start: i64,
        truncated_by: Option<String>,
    },
    /// Later records have the same offsets.
    OffsetsReused {
        may_have_failed_over: bool,
    },
    NoElection,
    /// A new leader did not have these records.
    Lacked {
        leader: String,
        standing: Standing,
        records: Records,
    },
    /// A leader acknowledged or served these records, and did not commit them afterwards.
    Uncommitted {
        leader: String,
        high_watermark: i64,
        records: Records,
        was_served: bool,
    },
    LogStart {
        start: i64,
        records: Records,
    },
    Config(ReportedConfig),
    /// The log or the disk of a leader has this `start` for its epoch, and its probe another or none.
    Conflict {
        node: String,
        epoch: i32,
        start: i64,
        is_logged: bool,
        probed: Option<i64>,
    },
    /// These nodes have a record at `offset`: on their disks, or in the last sample of a leader.
    Held {
        offset: i64,
        epoch: Option<i32>,
        nodes: Vec<String>,
        is_on_disk: bool,
    },
    /// A node had an earlier record at `offset`.
    Replaced {
        offset: i64,
        epoch: i32,
        node: String,
    },
}

/// What was last known of a replica before its election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Standing {
    /// It was a member of this ISR.
    InIsr(Vec<i32>),
    InElr,
    /// It was a member of the ELR, but not necessarily until its election.
    OnceInElr,
    /// It was not a member of the ISR, which is given if it is known.
    OutsideIsr(Option<Vec<i32>>),
    /// The ISR and the ELR were empty.
    NoCandidate,
}

/// A range of records in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Records {
    pub first: Option<i64>,
    /// `None` if the range may extend to the end of the log.
    pub last: Option<i64>,
    /// The leader epochs of the first and the last record.
    pub epochs: Option<(i32, i32)>,
}

impl Statement {
    pub(crate) fn citing(self, events: impl IntoIterator<Item = u64>) -> Fact {
        Fact { statement: self, events: events.into_iter().collect() }
    }
}

impl Display for Fact {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}.", self.statement)
    }
}

impl Display for Statement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Elected { leader, epoch, start, truncated_by } => {
                match leader {
                    Some(node) => write!(f, "{node} became leader in epoch {epoch}")?,
                    None => write!(f, "An unidentified leader started epoch {epoch}")?,
                }
                write!(f, " at offset {start}")?;
                let mut truncated = truncated_by.iter();
                truncated
                    .try_for_each(|it| write!(f, ", and {it} truncated its log to offset {start}"))
            }
            Self::OffsetsReused { may_have_failed_over: true } => f.write_str(
                "The same offsets were later assigned to other records, which implies a leader \
                 with a shorter log",
            ),
            Self::OffsetsReused { .. } => {
                f.write_str("The same offsets were also assigned to other records")
            }
            Self::NoElection => f.write_str("The input shows no leader change that dropped them"),
            Self::Lacked { leader, standing, records } => lacked(f, leader, standing, records),
            Self::Uncommitted { leader, high_watermark, records, was_served } => {
                let (verb, to) = if *was_served {
                    ("served", "to a consumer")
                } else {
                    ("acknowledged", "with acks=all")
                };
                write!(
                    f,
                    "{leader} {verb} {records} {to}, although its high watermark stayed at \
                     {high_watermark}"
                )
            }
            Self::LogStart { start, records } => {
                write!(f, "The log start offset advanced to {start}, past {records}")
            }
            Self::Config(config) => config.fmt(f),
            Self::Conflict { node, epoch, start, is_logged, probed } => {
                let source = if *is_logged { "log" } else { "disk" };
                let probed = probed.map_or("omit that epoch".to_owned(), |it| format!("give {it}"));
                write!(
                    f,
                    "The sources disagree: by its {source}, {node} started epoch {epoch} at offset \
                     {start}, but its Fetch responses {probed}, so the probed epochs were not used"
                )
            }
            Self::Held { offset, epoch, nodes, is_on_disk } => {
                let epoch = epoch.map_or_default(|it| format!(" of leader epoch {it}"));
                write!(f, "Offset {offset} has a record{epoch} on ")?;
                match (is_on_disk, &nodes[..]) {
                    (false, _) => write!(f, "{}, the last leader", nodes.join(", ")),
                    (true, [node]) => write!(f, "the disk of {node}"),
                    (true, _) => write!(f, "the disks of {}", nodes.join(", ")),
                }
            }
            Self::Replaced { epoch, node, .. } => {
                write!(f, "That has replaced one of leader epoch {epoch}, which {node} had")
            }
        }
    }
}

fn lacked(
    f: &mut Formatter<'_>,
    node: &str,
    standing: &Standing,
    records: &Records,
) -> fmt::Result {
    match standing {
        Standing::InIsr(isr) => {
            write!(f, "{node} was in the last known ISR {}, but lacked {records}", node_list(isr))
        }
        Standing::InElr => write!(f, "{node} was elected from the ELR without {records}"),
        Standing::OnceInElr => write!(f, "{node} was in the ELR, but lacked {records}"),
        Standing::OutsideIsr(Some(isr)) => {
            let isr = node_list(isr);
            write!(f, "{node} was not in the last known ISR {isr} and lacked {records}")
        }
        Standing::OutsideIsr(None) => write!(f, "{node} was outside the ISR and lacked {records}"),
        Standing::NoCandidate => {
            write!(f, "The ISR and ELR were empty, and {node} was elected without {records}")
        }
    }
}

impl Records {
    pub(crate) fn pronoun(&self) -> &'static str {
        if self.first.is_some() && self.first == self.last { "it" } else { "them" }
    }
}

impl Display for Records {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match (self.first, self.last) {
            (Some(first), Some(last)) => f.write_str(&offset_range((first, last)))?,
            (Some(first), None) => write!(f, "any records from offset {first} on")?,
            (None, _) => f.write_str("the records")?,
        }
        match self.epochs {
            Some((first, last)) if first == last => write!(f, " of leader epoch {first}"),
            Some((first, last)) => write!(f, " of leader epochs {first}-{last}"),
            None => Ok(()),
        }
    }
}

pub fn offset_range((first, last): (i64, i64)) -> String {
    if first == last { format!("offset {first}") } else { format!("offsets {first}-{last}") }
}

/// Formats broker ids as in `[n1, n2]`.
pub fn node_list(ids: &[i32]) -> String {
    let mut ids = ids.to_vec();
    ids.sort_unstable();
    format!("[{}]", ids.iter().map(|id| format!("n{id}")).collect::<Vec<_>>().join(", "))
}
