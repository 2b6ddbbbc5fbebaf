//! Describes the summary of a night as a report.

use std::collections::{BTreeMap, BTreeSet};

use checkers::{counted, first_of};
use report::document::Document;
use report::table::Format;

use super::entry::Entry;
use super::news::Change;
use super::summary::{Summary, status_of};
use super::untested::Untested;
use crate::findings::State;
use crate::reporting::{
    Item, Report, Reported, RunCounts, Section, Standing, duration_text, pair_items, section_of,
};
use crate::result::{Outcome, RecordCounts, RiskyStateCounts};

/// The most untested test cases that the report names for one reason. Its details have all.
const MAX_NAMED_CASES: usize = 5;

/// Formats the results so far of a night in progress.
pub fn progress(summary: &Summary<'_>) -> String {
    let mut document = Document::new(Format::Terminal);
    let runs = counted(summary.run_counts().total(), "run");
    let findings = counted(summary.defects.failing.0.len() as u64, "finding");
    document.line(format!("{runs} in {}, {findings}", duration_text(summary.frame.spent_ms)));
    document.table(&summary.case_table().table());
    document.finish()
}

impl Summary<'_> {
    pub fn report(&self) -> Report {
        let (builds, has_new_build) = self.builds();
        let mut records = RecordCounts::default();
        self.all_runs().for_each(|entry| records += entry.assessment.record_counts());
        Report {
            status: status_of(self.outcome),
            kind: "Night".to_owned(),
            begun_at: self.frame.begun_at.clone(),
            spent_ms: self.frame.spent_ms,
            shortcomings: self.shortcomings(),
            builds,
            has_new_build,
            records,
            runs: self.run_counts(),
            notes: self.notes(),
            findings: self.findings(),
            untested: self.not_tested(),
            details: self.details(),
        }
    }

    fn all_runs(&self) -> impl Iterator<Item = &Entry> {
        self.tonight.iter().chain(&self.frame.attempts)
    }

    fn run_counts(&self) -> RunCounts {
        let count = |outcome| self.all_runs().filter(|it| it.outcome == outcome).count() as u64;
        RunCounts {
            passed: count(Outcome::Passed),
            known: count(Outcome::Known),
            failed: count(Outcome::Failed),
            unknown: count(Outcome::Unknown),
        }
    }

    /// Describes each build, and returns whether any differs from the last night that ran its test
    /// cases.
    fn builds(&self) -> (Vec<(String, String)>, bool) {
        let (mut lines, mut has_changed) = (Vec::new(), false);
        for (flags, build, cases) in self.frame.software.iter() {
            let builds_of = |night: &Vec<Entry>| -> BTreeSet<String> {
                let runs = night.iter().filter(|entry| cases.contains(&entry.case));
                runs.filter_map(|entry| entry.build.clone()).collect()
            };
            let before = self.nights.iter().map(builds_of).find(|builds| !builds.is_empty());
            let change = match before.as_ref().and_then(BTreeSet::first) {
                None => String::new(),
                Some(_) if before.iter().flatten().any(|it| build.is_shown_as(it)) => {
                    "; unchanged".to_owned()
                }
                Some(before) => {
                    has_changed = true;
                    let mut runs =
                        self.nights.iter().flatten().filter(|it| it.build.as_ref() == Some(before));
                    let before =
                        runs.next().and_then(|it| it.shown_build.as_ref()).unwrap_or(before);
                    format!("; CHANGED, was {before}")
                }
            };
            lines.push((
                build.to_string(),
                format!(" ({}){change}", flags.trim_start_matches("--system ")),
            ));
        }
        (lines, has_changed)
    }

    fn shortcomings(&self) -> Vec<String> {
        let required = self.untested.iter().filter(|it| !it.case.optional).count() as u64;
        let shards = self.frame.shards.iter().filter(|it| !it.is_finished()).count() as u64;
        let has_verdict = self.tonight.iter().any(|entry| entry.outcome.is_judged());
        let all = [
            (self.frame.interrupted, "the night is unfinished".to_owned()),
            (shards > 0, counted(shards, "incomplete shard")),
            (required > 0, format!("no verdict for {}", counted(required, "required test case"))),
            (required == 0 && !has_verdict, "no run reached a verdict".to_owned()),
            (!self.too_few_risky_states.is_empty(), "too few risky states".to_owned()),
        ];
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
    }

    fn notes(&self) -> Vec<(String, String)> {
        let mut notes = Vec::new();
        let mut add = |label: &str, text: String| notes.push((label.to_owned(), text));
        if let count @ 1.. = self.frame.attempts.len() {
            add("follow-up", format!("{count} of these runs repeated the run of a finding"));
        }
        for case in &self.cases {
            case.experiments.iter().for_each(|it| add("search", format!("{}: {it}", case.system)));
        }
        for (build, executed) in &self.frame.executed {
            add("coverage", format!("{build}: {executed}"));
            if let Some(methods) = executed.suspects().filter(|_| self.outcome == Outcome::Failed) {
                add("changed", format!("{build}: {methods}"));
            }
        }
        for news in self.new.iter().filter(|news| news.change == Change::Slower) {
            add("slower", format!("{}: {}", news.entry.case, news.detail));
        }
        for issue in &self.frame.retired {
            add("retired", format!("the known issue {issue}, because its scenario keeps passing"));
        }
        self.frame
            .shard
            .iter()
            .for_each(|shard| add("shard", format!("{shard}, seed {}", self.frame.seed)));
        self.frame.ignored.iter().for_each(|input| add("ignored", input.clone()));
        self.frame.ended_early.iter().for_each(|reason| add("ended early", reason.clone()));
        if !self.frame.evicted.is_empty() {
            let runs = counted(self.frame.evicted.len() as u64, "run");
            add("evicted", format!("{runs}, for lack of space (listed in driver.log)"));
        }
        notes
    }

    fn findings(&self) -> Vec<Reported> {
        let mut all = Reported::list(&self.frame.dir, &self.defects);
        for finding in &mut all {
            self.frame
                .register
                .of(&finding.system, &finding.name)
                .iter()
                .for_each(|it| finding.track(it));
        }
        // A shard has only some of the runs, so it cannot say what is absent.
        for tracked in
            self.frame.register.findings().into_iter().filter(|_| self.frame.shard.is_none())
        {
            let standing = match tracked.state() {
                State::Fixed if tracked.state_in(&self.frame.night).is_some() => Standing::Fixed,
                State::Fixed | State::Accepted => continue,
                State::New | State::Back | State::Ongoing => Standing::NotSeen,
            };
            let mut systems = self.suite.iter().map(|case| &case.system);
            if systems.any(|system| *system == tracked.system)
                && all.iter().all(|it| it.id.as_ref() != Some(&tracked.id))
            {
                all.push(Reported::absent(tracked, standing, &self.frame.dir, &self.frame.night));
            }
        }
        all.sort_by_key(|finding| finding.standing);
        all
    }

    fn not_tested(&self) -> Vec<Item> {
        let shards = self.frame.shards.iter().filter(|shard| !shard.is_finished());
        let mut items: Vec<Item> = shards.map(|shard| Item::new(shard.describe())).collect();
        items.extend(self.frame.executed.iter().flat_map(|(build, it)| it.untested(build)));
        items.extend(self.too_few_risky_states.iter().map(|it| Item::new(it.describe())));
        let (optional, required): (Vec<_>, Vec<_>) =
            self.untested.iter().partition(|it| it.case.optional);
        for group in required.chunk_by(|a, b| a.describe() == b.describe()) {
            let names = first_of(group.iter().map(|it| it.label()), MAX_NAMED_CASES);
            let cases = counted(group.len() as u64, "required test case");
            items.push(
                Item::new(format!("{cases} {}", group[0].describe())).detail(names.join(", ")),
            );
        }
        for group in optional.chunk_by(|a, b| a.status == b.status) {
            let cases = counted(group.len() as u64, "optional test case");
            let has_one_reason = group.iter().all(|it| it.reason == group[0].reason);
            let status = if has_one_reason { group[0].describe() } else { group[0].status_text() };
            items.push(Item::new(format!("{cases} {status}")));
        }
        let of_rounds = self.cases.iter().filter_map(|case| case.experiments.as_ref());
        let omitted: BTreeSet<_> =
            of_rounds.flat_map(|it| &it.omitted).chain(&self.frame.omitted).collect();
        items.extend(omitted.into_iter().map(Item::new));
        for (system, counts) in &self.episodes {
            let (missed, all) = (counts.missed(), counts.total());
            items.extend((!missed.is_empty()).then(|| {
                Item::new(format!(
                    "no run on {system} completed {} of the {all} episodes",
                    missed.len()
                ))
                .detail(missed.join(", "))
                .detail("raise --budget, or remove --time-limit from the suite")
            }));
        }
        for (name, by_system) in self.coverage() {
            for (system, counts) in by_system {
                let (missed, all) = (counts.missed().len(), counts.total());
                items.extend((missed > 0).then(|| {
                    Item::new(format!("{missed} of {all} {name} were not reached on {system}"))
                }));
            }
        }
        items
    }

    const fn coverage(&self) -> [(&'static str, &BTreeMap<&str, RiskyStateCounts>); 2] {
        [("risky states", &self.risky_states), ("combinations", &self.combinations)]
    }

    fn skipped_checks(&self) -> Vec<Item> {
        let mut cases: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
        for entry in self.tonight {
            for check in &entry.assessment.skipped {
                cases.entry(check).or_default().insert(&entry.case);
            }
        }
        let items = cases.into_iter().map(|((id, reason), cases)| {
            let names = first_of(cases.into_iter().map(str::to_owned), MAX_NAMED_CASES);
            Item::new(format!("{id}: {reason}")).detail(names.join(", "))
        });
        items.collect()
    }

    fn details(&self) -> Vec<Section> {
        let classes = self.classes.iter().map(|(class, valid)| format!("{class}: {valid}"));
        let has_known = !self.defects.known.0.is_empty();
        let caveat =
            if has_known { " (apart from accepted findings and known issues)" } else { "" };
        let classes = classes.collect::<Vec<_>>().join(", ");
        let mut cases = self.case_table();
        cases.items.extend((!classes.is_empty()).then(|| Item::new(classes + caveat)));
        let untested = self.untested.chunk_by(|a, b| a.describe() == b.describe()).map(|group| {
            let details = group.iter().map(Untested::label).collect();
            Item { details, ..Item::new(group[0].describe()) }
        });
        let unknown = self.all_runs().filter(|entry| entry.outcome == Outcome::Unknown).map(|it| {
            let item = Item::new(format!("{}, seed {}", it.case, it.seed)).detail(&it.detail);
            item.field("rerun", &it.command)
        });
        let [risky_states, combinations] = self.coverage().map(|(name, by_system)| {
            Section::new(name, by_system.iter().filter_map(|(system, counts)| counts.item(system)))
        });
        let mut details = vec![
            cases,
            Section::new("test cases without a verdict", untested),
            Section::new("runs without a verdict", unknown),
            Section::new("skipped checks", self.skipped_checks()),
            section_of(&self.known_issues),
            risky_states,
            combinations,
            Section::new(
                "shards",
                self.frame.shards.iter().map(|shard| Item::new(shard.describe())),
            ),
        ];
        details.extend(self.frame.executed.iter().flat_map(|(build, it)| it.sections(build)));
        details.extend(self.pairs.iter().map(|(system, pairs)| {
            Section::new(format!("operations in risky states on {system}"), pair_items(pairs))
        }));
        for case in &self.cases {
            details.extend(
                case.experiments.iter().flat_map(|it| it.sections(&format!(" of {}", case.name))),
            );
        }
        details
    }

    fn case_table(&self) -> Section {
        let header = ["test case", "runs", "passed", "known", "failed", "unknown", "findings"];
        let mut rows = vec![header.map(str::to_owned).to_vec()];
        for line in self.cases.iter().filter(|line| line.started() > 0) {
            let counts = [line.started(), line.passed, line.known, line.failed, line.unknown];
            let mut row = vec![line.name.to_owned()];
            row.extend(counts.map(|count| count.to_string()));
            row.push(line.defects().join(", "));
            rows.push(row);
        }
        Section { rows, ..Section::new("test cases", []) }
    }
}
