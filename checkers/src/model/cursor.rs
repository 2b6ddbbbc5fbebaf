//! Tracks the seeks, assignment changes and rebalances that move a consumer's position in a
//! partition.

use history::{Batch, Change, History, NameId, OpId, Setup};
use rustc_hash::FxHashMap;

/// The way in which a process obtained its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// No assign or subscribe was recorded, as in histories with only sends and polls. The process
    /// is assumed to read from the beginning.
    Unspecified,
    /// Manual assignment.
    Assigned,
    /// Assignment by a consumer group.
    Subscribed,
}

/// Changes to a process's position in a partition since its previous poll of that partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PositionChange {
    /// True if no assign, subscribe or crash reset the position.
    pub(crate) continues: bool,
    /// The operation that sought to the beginning, if any.
    pub(crate) sought: Option<OpId>,
    /// True if the group assigned or revoked the partition before or during this poll.
    pub(crate) rebalanced: bool,
    /// True if the rebalance occurred during this poll, so the records may precede or follow it.
    /// False for a subscriber's first assignment of the partition, which precedes all its records.
    pub(crate) rebalanced_now: bool,
    pub(crate) mode: Mode,
}

#[derive(Debug)]
struct Position<'a> {
    /// Assignment changes not yet applied.
    ahead: &'a [Setup],
    mode: Mode,
    /// The previous poll, if its records may precede or follow a rebalance within it.
    ambiguous_poll: Option<OpId>,
    /// True if the process may have owned the partition before.
    was_owner: bool,
}

/// The position state of every process that polls one partition.
#[derive(Debug)]
pub(crate) struct Cursors<'a> {
    history: &'a History,
    key: NameId,
    positions: FxHashMap<u32, Position<'a>>,
}

impl<'a> Cursors<'a> {
    pub(crate) fn new(history: &'a History, key: NameId) -> Self {
        Self { history, key, positions: FxHashMap::default() }
    }

    /// Advances to `batch`. Call in completion order.
    pub(crate) fn advance(&mut self, batch: &Batch, process: u32) -> PositionChange {
        let position = self.positions.entry(process).or_insert_with(|| Position {
            ahead: self.history.setups.get(&process).map_or(&[], Vec::as_slice),
            mode: Mode::Unspecified,
            ambiguous_poll: None,
            was_owner: false,
        });
        let mut since = PositionChange {
            continues: true,
            sought: None,
            rebalanced: position.ambiguous_poll.is_some(),
            rebalanced_now: position.ambiguous_poll == Some(batch.op),
            mode: position.mode,
        };
        while let Some((setup, ahead)) = position.ahead.split_first()
            && setup.op <= batch.op
        {
            position.ahead = ahead;
            apply(setup, self.key, batch.op, &mut position.was_owner, &mut since);
        }
        position.mode = since.mode;
        position.ambiguous_poll = since.rebalanced_now.then_some(batch.op);
        position.was_owner = true;
        since
    }
}

fn apply(setup: &Setup, key: NameId, poll: OpId, was_owner: &mut bool, since: &mut PositionChange) {
    let elsewhere = |since: &mut PositionChange, sought: bool| {
        since.continues = false;
        since.rebalanced = false;
        since.sought = sought.then_some(setup.op);
    };
    match &setup.change {
        Change::Assign { keys, seek_to_beginning } => {
            since.mode = Mode::Assigned;
            let assigned = keys.binary_search(&key).is_ok();
            if *seek_to_beginning || !assigned {
                elsewhere(since, *seek_to_beginning && assigned);
            }
        }
        Change::Subscribe { seek_to_beginning } => {
            since.mode = Mode::Subscribed;
            elsewhere(since, *seek_to_beginning);
        }
        Change::Crash => elsewhere(since, false),
        Change::Rebalance { keys } => {
            let first = keys.partition_point(|other| *other < key);
            // The partition is listed once per assignment or revocation.
            let times = keys[first..].iter().take_while(|other| **other == key).count();
            if times > 0 {
                let is_first = !*was_owner && times == 1 && since.mode == Mode::Subscribed;
                *was_owner = true;
                since.rebalanced = true;
                since.rebalanced_now |= setup.op == poll && !is_first;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    /// Returns the [`PositionChange`] of each poll, given one process's operations as `f` and extra fields.
    fn followed(operations: &[(&str, Json)]) -> Vec<PositionChange> {
        let mut text = String::new();
        for (number, (f, more)) in operations.iter().enumerate() {
            let (invoked, done) = match *f {
                "poll" => (json!([["poll"]]), json!([["poll", {"k-0": [[0, 0]]}]])),
                _ => (json!(["k-0"]), json!(["k-0"])),
            };
            for (index, kind, value) in
                [(2 * number, "invoke", invoked), (2 * number + 1, "ok", done)]
            {
                let mut line = json!({
                    "index": index, "time": index, "process": 1, "type": kind, "f": f, "value": value,
                });
                line.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
                text += &line.to_string();
                text.push('\n');
            }
        }
        let history = History::read(text.as_bytes()).unwrap();
        let mut cursors = Cursors::new(&history, 0);
        history.logs[0].batches.iter().map(|batch| cursors.advance(batch, 0)).collect()
    }

    /// The rebalance may have followed the poll's records, so the next poll may also jump.
    #[test]
    fn rebalance_during_poll_also_affects_next_poll() {
        let given = json!({"rebalance-log": [{"event": "assign", "keys": ["k-0"]}]});
        let polls = [json!({}), given, json!({}), json!({})].map(|more| ("poll", more));
        let since = followed(&polls);
        let rebalanced: Vec<_> =
            since.iter().map(|since| (since.rebalanced, since.rebalanced_now)).collect();
        assert_eq!(rebalanced, [(false, false), (true, true), (true, false), (false, false)]);
        assert!(since.iter().all(|since| since.continues && since.mode == Mode::Unspecified));
    }

    #[test]
    fn rebalance_marks_every_listed_partition_as_rebalanced() {
        let given = json!({"rebalance-log": [{"event": "assign", "keys": ["k-0", "l-0", "m-0"]}]});
        let since = followed(&[("poll", json!({})), ("poll", given)]);
        assert_eq!(since.iter().map(|since| since.rebalanced).collect::<Vec<_>>(), [false, true]);
    }

    #[test]
    fn repeated_assign_keeps_position_unless_it_seeks() {
        let poll = || ("poll", json!({}));
        let seek = ("assign", json!({"seek-to-beginning": true}));
        let since = followed(&[poll(), seek, poll(), ("assign", json!({})), poll()]);
        let actual: Vec<_> =
            since.iter().map(|since| (since.mode, since.continues, since.sought)).collect();
        let expected = [
            (Mode::Unspecified, true, None),
            (Mode::Assigned, false, Some(1)),
            (Mode::Assigned, true, None),
        ];
        assert_eq!(actual, expected);
    }
}
