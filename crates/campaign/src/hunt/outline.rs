//! Describes the results of a hunt as a report.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use checkers::Validity;
use checkers::{counted, listed};

use super::findings::Findings;
use crate::reporting::{
    Item, Report, Reported, RunCounts, Section, Status, pair_items, section_of,
};

/// The length at which the report truncates a list. `hunt.json` is complete.
const MAX_LISTED: usize = 8;

impl Findings {
    /// Describes the hunt in `dir`, which started at `begun_at`.
    pub fn report(&self, dir: &Path, begun_at: &str) -> Report {
        let status = match self.validity() {
            Validity::True if self.unavailable.is_none() => Status::Passed,
            Validity::False => Status::Failed,
            _ => Status::Incomplete,
        };
        let shortcoming = match status {
            _ if self.software_changed => Some("the build was replaced during the hunt"),
            Status::Incomplete if self.runs == 0 && self.stopped_runs > 0 => {
                Some("no run reached a verdict; raise --budget, or lower --jobs")
            }
            Status::Incomplete if self.unconfirmed_runs == 0 => Some("no run reached a verdict"),
            _ => None,
        };
        Report {
            status,
            kind: "Hunt".to_owned(),
            begun_at: begun_at.to_owned(),
            spent_ms: self.took_ms,
            shortcomings: shortcoming.into_iter().map(str::to_owned).collect(),
            builds: self.software.iter().map(|it| (it.to_string(), String::new())).collect(),
            has_new_build: false,
            records: self.records,
            runs: RunCounts {
                passed: self.valid,
                known: self.known_runs,
                failed: self.invalid_runs,
                unknown: self.unknown_runs + self.unconfirmed_runs,
            },
            notes: self.notes(),
            findings: Reported::list(dir, &self.defects),
            untested: self.not_tested(),
            details: self.details(),
        }
    }

    fn notes(&self) -> Vec<(String, String)> {
        let shard = self.shard.map_or_default(|shard| format!(", shard {shard}"));
        let seeds = self.evicted.iter().map(|run| run.file_name().unwrap_or_default().display());
        let evicted = format!("for lack of space (see --keep): seeds {}", list(seeds));
        let notes = [
            ("search", self.experiments.as_ref().map(ToString::to_string)),
            ("coverage", self.coverage.as_ref().map(ToString::to_string)),
            ("seed", Some(format!("{}{shard}", self.seed))),
            ("ended early", self.ended_early.clone()),
            ("evicted", (!self.evicted.is_empty()).then_some(evicted)),
        ];
        notes.into_iter().filter_map(|(label, text)| Some((label.to_owned(), text?))).collect()
    }

    fn not_tested(&self) -> Vec<Item> {
        let of_rounds = self.experiments.iter().flat_map(|rounds| &rounds.omitted);
        let mut items: Vec<Item> = self.omitted.iter().chain(of_rounds).map(Item::new).collect();
        if self.stopped_runs > 0 {
            let runs = counted(self.stopped_runs, "run");
            items.push(Item::new(format!("{runs} that the end of the hunt stopped")));
        }
        let (missed, all) = (self.risky_states.missed().len(), self.risky_states.total());
        items.extend(
            (missed > 0)
                .then(|| Item::new(format!("{missed} of {all} risky states were not reached"))),
        );
        items
    }

    fn details(&self) -> Vec<Section> {
        let mut groups = Vec::from_iter(&self.unknown);
        groups.sort_by_key(|(_, group)| Reverse(group.runs));
        let unknown = groups.into_iter().map(|(name, group)| {
            let item = Item::new(format!("{name} x {}", group.runs)).detail(&group.example);
            item.field("seeds", list(group.seeds.iter())).field("rerun", &group.first.command)
        });
        let mut details = vec![Section::new("runs without a verdict", unknown)];
        details.extend(self.experiments.iter().flat_map(|rounds| rounds.sections("")));
        details.extend(self.coverage.iter().flat_map(|it| it.sections("the build")));
        details.extend([
            section_of(&self.known_issues),
            Section::new("risky states", self.risky_states.item("all runs")),
            Section::new("operations in risky states", pair_items(&self.pairs)),
            Section::new("file system calls at which nodes were killed", self.crash_items()),
        ]);
        details
    }

    /// Lists the coverage of the `crash-at` fault, if it killed any node.
    fn crash_items(&self) -> Vec<Item> {
        let has_crash = |call: &str| {
            self.crashes.keys().any(|crash| crash.split_once(' ').is_some_and(|(_, at)| at == call))
        };
        // The list is long if few runs used this fault, so group it by file operation.
        let mut without: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for call in self.file_calls.iter().filter(|it| !self.crashes.is_empty() && !has_crash(it)) {
            let (operation, file) = call.split_once(" of ").unwrap_or((call, ""));
            without.entry(operation).or_default().push(file);
        }
        let with = self.crashes.iter().map(|(call, times)| format!("{times} x {call}"));
        let without =
            without.iter().map(|(call, files)| format!("0 x at {call} of {}", files.join(", ")));
        with.chain(without).map(Item::new).collect()
    }
}

fn list(items: impl Iterator<Item = impl ToString>) -> String {
    listed(items, MAX_LISTED)
}
