//! Describes the register and its findings for users.

use std::collections::BTreeSet;
use std::path::Path;

use checkers::{clause_of, counted};
use diagnosis::{CRASH_PREFIX, Cause};
use report::document::Document;
use report::plain_text::{sanitized, shell_path};
use report::table::{Format, Table, Text};
use rig::process::exit::Failure;
use serde_json::{Value, json};

use super::conclusions::{Conclusions, results_flag};
use super::fingerprint::{Fingerprint, most_specific};
use super::life::{Acceptance, Stamp, State, Tracked};
use super::register::Register;
use crate::known::to_toml;
use crate::result::{Rate, on_system, plan_command};

const NOTHING_ACCEPTED: &str =
    "# No finding is accepted. `highwater findings accept ID` accepts one.";

/// Shortens a time in RFC 3339 format to its date, hour and minute.
pub(crate) fn minute(time: &str) -> String {
    time.get(..16).unwrap_or(time).replace('T', " ")
}

/// Says what broke in the defect `name`, which has had `anomalies`.
pub(crate) fn headline<'a>(name: &str, mut anomalies: impl Iterator<Item = &'a String>) -> String {
    if let Some(cause) = Cause::from_id(name) {
        return cause.title();
    }
    let clause = match name.split(' ').next().unwrap_or_default() {
        _ if name.starts_with(CRASH_PREFIX) => Some("a node or one of its threads failed"),
        "inconclusive" => Some("a run could not collect its evidence"),
        "not-as-expected" => Some("a scenario did not give its expected result"),
        "not-caught" => Some("a seeded bug was not caught"),
        anomaly => clause_of(anomaly).or_else(|| anomalies.find_map(|it| clause_of(it))),
    };
    clause.map_or_else(|| name.to_owned(), |it| it[..1].to_uppercase() + &it[1..])
}

/// Fingerprints that differ only in what they export read the same.
fn descriptions<'a>(all: impl Iterator<Item = &'a Fingerprint>) -> BTreeSet<String> {
    all.map(Fingerprint::to_string).collect()
}

/// What one night showed of a finding.
pub(crate) struct NightRow<'a> {
    pub(crate) id: &'a str,
    pub(crate) time: String,
    pub(crate) build: &'a str,
    pub(crate) state: State,
    pub(crate) rate: Rate,
}

impl Register {
    /// Returns a row per finding. `name` presents a finding's name.
    pub fn table(&self, name: impl Fn(&Tracked, &str) -> Text) -> Table {
        let has_follow_up = self.findings().iter().any(|it| it.follow_up.is_some());
        let mut table = Table::default()
            .columns(["id", "state", "finding", "system", "class", "first seen", "last seen"])
            .numbers(["runs"])
            .columns(["baseline", "introduced"].into_iter().filter(|_| has_follow_up));
        for it in self.findings() {
            let time = |stamp: Option<&Stamp>| stamp.map(|it| minute(&it.begun_at));
            let Rate { hits, runs } = it.rate();
            let Conclusions { ownership, commits, .. } = it.conclusions().unwrap_or_default();
            let followed =
                [ownership, commits.map(|it| format!("{:.12}..{:.12}", it.good, it.bad))];
            let followed = followed
                .map(|it| Text::from(it.unwrap_or_default()))
                .into_iter()
                .filter(|_| has_follow_up);
            let cases = [
                Text::Code(it.id.clone()),
                it.state().name().into(),
                name(it, &it.name),
                it.system.as_str().into(),
                it.class.name().into(),
                time(it.sightings().next()).unwrap_or_default().into(),
                time(it.sightings().next_back()).unwrap_or_default().into(),
                format!("{hits} of {runs}").into(),
            ];
            table.row(cases.into_iter().chain(followed));
        }
        table
    }

    pub fn json(&self) -> Value {
        self.findings().into_iter().map(Tracked::json).collect()
    }

    /// Returns a known-issues file with the accepted findings.
    pub fn export(&self) -> Result<String, Failure> {
        let mut parts = Vec::new();
        for it in self.findings() {
            let Some(Acceptance { fingerprints, .. }) = it.acceptances().next() else { continue };
            let mut part = format!("# {}: {}\n", it.id, sanitized(&it.name));
            if fingerprints.iter().any(|it| it.signature.is_none()) {
                part.push_str("# Its occurrences without a signature cannot be known issues.\n");
            }
            if fingerprints.iter().any(|it| it.signature.is_some() && it.case.is_some()) {
                part.push_str(
                    "# It is accepted only in some test cases, but a known issue covers all.\n",
                );
            }
            parts.push(part + &to_toml(&it.issues(None))?);
        }
        Ok(if parts.is_empty() { NOTHING_ACCEPTED.to_owned() } else { parts.join("\n") })
    }
}

impl Tracked {
    /// Returns how often the builds with the defect have shown it, in the test cases that ever did.
    fn rate(&self) -> Rate {
        Rate::sum(self.evidence().into_values().map(|(rate, _)| rate))
    }

    /// Describes the occurrences that no acceptance has.
    fn unaccepted(&self) -> BTreeSet<String> {
        let accepted = descriptions(self.acceptances().flat_map(|it| &it.fingerprints));
        &descriptions(most_specific(&self.fingerprints)) - &accepted
    }

    /// Describes the finding's past in one sentence. A new finding has none.
    pub(crate) fn past(&self) -> Option<String> {
        let (first, last) = (self.sightings().next()?, self.sightings().next_back()?);
        let passed: u32 = self.evidence().values().map(|(_, passed)| passed).sum();
        let (passed, Rate { hits, runs }) = (counted(passed.into(), "run"), self.rate());
        let is_absent = self.nights.last().is_some_and(|night| !night.is_sighting());
        Some(match (self.state(), self.acceptances().max_by_key(|it| it.until)) {
            (State::New, _) => return None,
            (State::Fixed | State::Ongoing, _) if is_absent => {
                let is_obsolete = self.filed.is_some() && self.state() == State::Fixed;
                format!(
                    "Last seen {}, in {hits} of {runs} runs; {passed} passed after a change.{}",
                    minute(&last.begun_at),
                    if is_obsolete {
                        " Remove its entries from the known-issues file."
                    } else {
                        ""
                    }
                )
            }
            (State::Accepted, Some(it)) => {
                let reason = it.reason.as_ref().map_or_default(|it| format!(": {it}"));
                format!("Accepted until {}{reason}", it.until)
            }
            (_, Some(it)) if it.until.is_before(last.day()) => {
                format!("Its acceptance ended after {}.", it.until)
            }
            (_, Some(_)) => match self.unaccepted() {
                new if new.is_empty() => {
                    "It is accepted, but not in a test case that passed on the previous build."
                        .to_owned()
                }
                new => format!("New since its acceptance: {}.", Vec::from_iter(new).join("; ")),
            },
            (_, None) => format!("First seen {}.", minute(&first.begun_at)),
        })
    }

    /// Says what broke.
    pub(crate) fn headline(&self) -> String {
        headline(&self.name, self.anomalies.iter())
    }

    pub fn title(&self) -> String {
        format!("{}: {}", self.id, self.headline())
    }

    /// Returns what the nights and the follow-up have shown, with labels.
    pub(crate) fn facts(&self) -> Vec<(&'static str, String)> {
        let join = |names: &BTreeSet<String>| names.iter().cloned().collect::<Vec<_>>().join(", ");
        let seen = |it: &Stamp| format!("{} on {}", minute(&it.begun_at), it.build_text());
        let described = |name: &String| match clause_of(name) {
            Some(clause) => format!("{name} ({clause})"),
            None => name.clone(),
        };
        let own = [
            ("name", Some(format!("{} on {} [{}]", self.name, self.system, self.class))),
            ("anomalies", Some(join(&self.anomalies.iter().map(described).collect()))),
            ("merged", (!self.merged.is_empty()).then(|| join(&self.merged))),
            ("first seen", self.sightings().next().map(seen)),
            ("last seen", self.sightings().next_back().map(seen)),
        ];
        let own = own.into_iter().filter_map(|(label, text)| Some((label, text?)));
        self.conclusions().iter().flat_map(Conclusions::facts).chain(own).collect()
    }

    /// Returns the commands that act on the finding, with labels.
    pub(crate) fn commands(&self, results: &Path) -> Vec<(&'static str, String)> {
        let (id, flag) = (&self.id, results_flag(results));
        let mut commands = vec![
            ("why", format!("highwater explain {id} --all{flag}")),
            ("rerun", self.rerun(results)),
        ];
        commands.extend(
            self.conclusions().iter().flat_map(|it| it.commands(id, &self.system, results)),
        );
        commands.extend(
            self.is_open().then(|| ("accept", format!("highwater findings accept {id}{flag}"))),
        );
        commands
    }

    pub(crate) fn rerun(&self, results: &Path) -> String {
        let of_plan = || on_system(plan_command(&results.join(self.run())), &self.system);
        self.example.command.clone().unwrap_or_else(of_plan)
    }

    pub(crate) fn example_text(&self) -> &str {
        &self.example.text
    }

    /// Returns the nights that ran the finding's test cases, newest first.
    pub(crate) fn night_rows(&self) -> impl Iterator<Item = NightRow<'_>> {
        self.nights.iter().rev().map(|it| NightRow {
            id: &it.stamp.night,
            time: minute(&it.stamp.begun_at),
            build: it.stamp.build_text(),
            state: it.state,
            rate: Rate::sum(it.cases.values().copied()),
        })
    }

    /// Describes the finding for a terminal. `results` is the results directory.
    pub fn text(&self, results: &Path) -> String {
        let mut document = Document::new(Format::Terminal);
        document.line(format!("{} {}", self.state().name(), self.title()));
        for (label, text) in self.facts() {
            document.line(format!("{label:<11} {text}"));
        }
        document.section("runs that had it");
        for (case, (Rate { hits, runs }, passed)) in self.evidence() {
            document.item(&format!("{case}: {hits} of {runs}; {passed} passed after a change"));
        }
        document.section("smallest run");
        document.item(&self.example.text);
        document.field("files", &shell_path(&results.join(self.run())));
        document.field("rerun", &self.rerun(results));
        for (label, command) in
            self.conclusions().iter().flat_map(|it| it.commands(&self.id, &self.system, results))
        {
            document.field(label, &command);
        }
        for acceptance in self.acceptances() {
            let reason = acceptance.reason.as_ref().map_or_default(|it| format!(" ({it})"));
            document.heading(&format!("accepted until {}{reason}", acceptance.until));
            for it in &descriptions(acceptance.fingerprints.iter()) {
                document.bullet(it);
            }
        }
        document.finish()
    }

    /// Returns the stored fields, with the state, the rate and the conclusions.
    pub fn json(&self) -> Value {
        let mut value = json!(self);
        (value["state"], value["rate"]) = (json!(self.state()), json!(self.rate()));
        if let Some(conclusions) = self.conclusions() {
            value["conclusions"] = json!(conclusions);
        }
        value
    }
}
