//! A recorded history, and the edits that turn it into a mutant.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::path::Path;

use checkers::{Detail, Verdict};
use diagnosis::judge;
use history::History;
use history::fault::Fault;
use libtest_mimic::Failed;
use serde_json::Value;

pub(crate) const PARTITION: &str = "t-0";

/// An acknowledged write of a step.
pub(crate) struct Write {
    pub(crate) invoked: usize,
    pub(crate) acknowledged: usize,
    pub(crate) offset: i64,
    pub(crate) value: i64,
    /// The event after the previous write.
    pub(crate) since: usize,
}

/// Replaces some events, each by any number of others.
pub(crate) type Edit = BTreeMap<usize, Vec<Value>>;

pub(crate) struct Recording {
    pub(crate) events: Vec<Value>,
    /// Each line without its index.
    lines: Vec<String>,
    pub(crate) history: History,
}

pub(crate) fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or(-1)
}

impl Recording {
    pub(crate) fn read(path: &Path) -> Result<Self, Failed> {
        let text = io::read_to_string(history::decoded(File::open(path)?)?.0)?;
        let events = text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        let lines = text.lines().filter_map(|line| Some(line.split_once(',')?.1.to_owned()));
        Ok(Self { events, lines: lines.collect(), history: History::read(text.as_bytes())? })
    }

    /// Iterates over the events of one kind, with their indices.
    pub(crate) fn all(&self, kind: &str) -> impl DoubleEndedIterator<Item = (usize, &Value)> {
        self.events.iter().enumerate().filter(move |(_, event)| event["f"] == kind)
    }

    pub(crate) fn writes(&self) -> Vec<Write> {
        let last_step = self.all("step").next_back().map_or(0, |(index, _)| index);
        let (mut writes, mut invoked, mut since) = (Vec::new(), 0, 0);
        for (index, event) in self.all("send").take_while(|(index, _)| *index < last_step) {
            if event["type"] == "ok" {
                let [offset, value] = [0, 1].map(|it| number(&event["value"][0][2][it]));
                writes.push(Write { invoked, acknowledged: index, offset, value, since });
                since = index + 1;
            }
            invoked = index;
        }
        // No replica has a record to lose before the third.
        writes.split_off(2)
    }

    /// Iterates over the faults that were requested before the event `index`.
    pub(crate) fn faults_before(&self, index: usize) -> impl Iterator<Item = &Fault> {
        self.history.faults().possible().filter(move |it| it.requested.index < index as u64)
    }

    pub(crate) fn place(&self, index: usize) -> String {
        let Some(fault) = self.faults_before(index).last() else {
            return "at the start".to_owned();
        };
        let phase = if fault.end().index > index as u64 { "during" } else { "after" };
        format!("{phase} {} (index {index})", fault.name)
    }

    /// Describes each fault that lacks a write before it, until its heal or after that.
    pub(crate) fn faults_without_writes(&self) -> Vec<String> {
        let writes: BTreeSet<_> = self.writes().iter().map(|it| it.invoked as u64).collect();
        let mut by_name: BTreeMap<&str, usize> = BTreeMap::new();
        for fault in
            self.history.faults().possible().filter(|it| writes.first() < Some(&it.requested.index))
        {
            let later = writes.range(fault.requested.index..).count();
            by_name.entry(&fault.name).or_insert(later);
        }
        let names = self.history.faults().possible().map(|it| it.name.as_str());
        let lacking = names.filter(|name| by_name.get(name).is_none_or(|later| *later < 3));
        lacking.map(|name| format!("{name} lacks its writes")).collect()
    }

    pub(crate) fn without(&self, kinds: &[&str]) -> Edit {
        kinds.iter().flat_map(|kind| self.all(kind)).map(|(index, _)| (index, Vec::new())).collect()
    }

    pub(crate) fn judge(&self, edit: &Edit) -> Result<Verdict, Failed> {
        let (mut text, mut indices) = (String::new(), 0..);
        for (position, line) in self.lines.iter().enumerate() {
            let Some(events) = edit.get(&position) else {
                writeln!(text, r#"{{"index":{},{line}"#, indices.next().unwrap_or(0))?;
                continue;
            };
            for mut event in events.iter().cloned() {
                event["index"] = indices.next().into();
                writeln!(text, "{event}")?;
            }
        }
        Ok(judge(&History::read(text.as_bytes())?, &Detail::FindingsOnly.into()))
    }
}
