//! Names the values that the inequalities lack, and the files that have them.

use std::collections::BTreeSet;

use serde::Serialize;

use super::table::{Epoch, Table};
use crate::evidence::faults::broker_id;

/// An offset without which the files cannot rule out a loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Missing {
    pub partition: String,
    /// The node whose log has the offset, if that is known.
    pub node: Option<String>,
    /// The first offset that may be lost, if that is known.
    pub first_offset: Option<i64>,
    /// A description in complete sentences.
    pub summary: String,
    /// True if a leader is known to have failed, and not only to have been replaced.
    #[serde(skip)]
    pub has_failure: bool,
}

/// Returns what `table` lacks, apart from the epochs that start at one of the `reported` offsets.
pub(crate) fn missing(table: &Table, partition: &str, reported: &BTreeSet<i64>) -> Vec<Missing> {
    let new = |node: Option<&str>, first_offset, summary| Missing {
        partition: partition.to_owned(),
        node: node.map(str::to_owned),
        first_offset,
        summary,
        has_failure: false,
    };
    let (mut found, mut previous) = (Vec::new(), None::<(i32, &Epoch)>);
    // If a follower names just one epoch, the files may be about its election.
    let (mut expected, is_only) = (0, table.epochs.len() == 1);
    for (&number, epoch) in &table.epochs {
        let is_after_gap = number > expected;
        expected = number.saturating_add(1);
        let (leader, start) = (epoch.leader.as_deref(), epoch.term.map(|it| it.start));
        let before = previous;
        previous = if epoch.is_offline { previous } else { Some((number, epoch)) };
        if let Some(leader) = leader.filter(|_| epoch.is_interrupted && reported.is_empty()) {
            let text = format!(
                "{leader} restarted while it led {partition}. Unless its server.log has a clean \
                 shutdown, no line shows where its log had ended."
            );
            found.push(Missing { has_failure: true, ..new(Some(leader), None, text) });
        }
        if start.is_some_and(|it| reported.contains(&it)) {
            continue;
        }
        let unseen = table.silent_since(number).next().filter(|_| is_after_gap);
        match (before, start) {
            (Some((_, old @ Epoch { leader: Some(node), has_end: false, .. })), _)
                if !old.is_interrupted && Some(node.as_str()) != leader =>
            {
                let isr = epoch.term.and_then(|it| it.isr).zip(broker_id(node));
                let has_left = isr.is_some_and(|(isr, id)| !isr.contains(&id));
                let text = format!(
                    "{node} led {partition} until epoch {number}{}, and its log {}.{}",
                    if has_left { " and left the ISR" } else { "" },
                    if table.has_role_of(node) {
                        "ends before that"
                    } else {
                        "is not among the files"
                    },
                    start.map_or_default(|it| format!(
                        " With acks=1, records from offset {it} may be lost."
                    ))
                );
                found.push(Missing { has_failure: has_left, ..new(Some(node), start, text) });
            }
            (_, None) if !epoch.is_offline && (before.is_some() || (is_only && number > 0)) => {
                let owner = leader.unwrap_or("its leader");
                let text = format!(
                    "The state-change.log of {owner} is needed, which shows where epoch {number} \
                     of {partition} starts."
                );
                found.push(new(leader, None, text));
            }
            (Some((last, _)), _) if unseen.is_some() => {
                let text = format!(
                    "The state-change.log of {} is needed, which shows who led {partition} between \
                     epochs {last} and {number}.",
                    unseen.unwrap_or_default()
                );
                found.push(new(unseen, start, text));
            }
            (None, Some(_)) if number > 0 => {
                let text = format!(
                    "An earlier state-change.log is needed, which shows who led {partition} before \
                     epoch {number}."
                );
                found.push(new(None, start, text));
            }
            _ => {}
        }
    }
    if table.epochs.is_empty() && table.has_logged_isr {
        let text = format!(
            "The ISR of {partition} changed, and the files have no offset of its leader \
             (state-change.log)."
        );
        found.push(new(None, None, text));
    }
    let lagging = table.commits.iter().filter(|it| it.offset < it.log_end);
    let unchecked = lagging.filter(|it| {
        !reported.contains(&it.offset)
            && table.log_start.is_none_or(|start| !start.is_exact || start.offset > it.log_end)
    });
    found.extend(unchecked.map(|it| {
        let text = format!(
            "{} is at offset {} of {partition}, and the files do not show whether the log still \
             starts below that (the leader's server.log).",
            it.subject(),
            it.offset
        );
        new(None, Some(it.offset), text)
    }));
    found
}
