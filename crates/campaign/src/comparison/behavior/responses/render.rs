//! Describes a comparison of responses, for a terminal, in Markdown and in HTML.

use std::collections::BTreeSet;
use std::path::Path;

use maud::{Markup, html};
use report::document::Document;
use report::page::url_path;
use report::table::{Format, Table, Text};
use rig::store::near;

use super::super::outcome::Outcome;
use super::groups::{Group, Responses, Shrunk};
use super::impact::{BEHAVIORS, Harm};
use super::lane::Key;
use super::normalize::OPEN;

const NOT_COMPARED: &str = "not compared";

impl Responses {
    /// Like every method here, calls the two systems by the names in `systems`.
    pub(in super::super) fn summary(&self, systems: &[String; 2]) -> String {
        let count = |outcome| self.groups.iter().filter(|it| it.outcome == outcome).count();
        format!(
            "Lanes of {}: {}, with {} responses in {} of {} steps. Differences: {} new, {} \
             undecided, {} accepted, {} unsupported.",
            systems.join(" and "),
            self.lanes,
            self.apis.iter().map(|api| api.responses).sum::<usize>(),
            self.compared_steps,
            self.steps,
            count(Outcome::Different),
            count(Outcome::Undecided),
            count(Outcome::Deliberate),
            count(Outcome::Unsupported),
        )
    }

    fn describe(group: &Group, [one, other]: &[String; 2]) -> String {
        let Key { api, field, values } = &group.key;
        let lanes = match &*group.lanes {
            [only] => format!("lane {only}"),
            all => format!("{} lanes", all.len()),
        };
        let detail = group.found.iter().find_map(|it| it.1.detail.as_ref());
        let detail = detail.map_or_else(String::new, |it| format!(": {it}"));
        let [first, second] = values;
        format!("{api} `{field}` is `{first}` on {one}, `{second}` on {other} ({lanes}{detail})")
    }

    /// Returns the groups under their headings. Deliberate ones have their reason as a heading.
    fn sections(&self) -> impl Iterator<Item = (String, &[Group])> {
        let is_adjacent = |one: &Group, other: &Group| {
            (one.outcome, &one.deliberate) == (other.outcome, &other.deliberate)
                && (one.outcome != Outcome::Different || one.harm == other.harm)
        };
        self.groups.chunk_by(is_adjacent).map(|groups| {
            let heading = match (&groups[0].deliberate, groups[0].outcome) {
                (Some(reason), _) => format!("Accepted: {reason}"),
                (_, Outcome::Different) => {
                    format!("Different responses: {}", groups[0].harm.heading())
                }
                (_, Outcome::Unsupported) => "Unsupported requests".to_owned(),
                _ => "Undecided, because no rerun confirmed a difference".to_owned(),
            };
            (heading, groups)
        })
    }

    /// Rates each behavior by its worst API or omitted feature.
    fn behavior_table(&self) -> Table {
        let mut table = Table::default().columns(["behavior", "outcome", "unsupported"]);
        table = table.numbers(["differences", "responses"]);
        for (behavior, names) in BEHAVIORS {
            let apis = || self.apis.iter().filter(|api| names.contains(&api.name.as_str()));
            let groups = || self.groups.iter().filter(|it| names.contains(&it.key.api.as_str()));
            let rated = apis().filter_map(|api| Some((api.outcome?, &api.name)));
            let rated: Vec<_> = rated.chain(groups().map(|it| (it.outcome, &it.key.api))).collect();
            let (lacking, compared): (Vec<_>, Vec<_>) =
                rated.into_iter().partition(|it| it.0 == Outcome::Unsupported);
            // What both systems have is rated, and the rest is named beside it.
            let outcome = compared.iter().map(|it| it.0).min().or(lacking.first().map(|it| it.0));
            let lacking: BTreeSet<&str> = lacking.iter().map(|it| it.1.as_str()).collect();
            table.row([
                behavior.to_owned(),
                outcome.map_or(NOT_COMPARED, Outcome::label).to_owned(),
                Vec::from_iter(lacking).join(", "),
                groups().filter(|it| it.outcome == Outcome::Different).count().to_string(),
                apis().map(|api| api.responses).sum::<usize>().to_string(),
            ]);
        }
        table
    }

    fn api_table(&self, systems: &[String; 2]) -> Table {
        let versions = systems.iter().map(|name| format!("versions on {name}"));
        let mut table =
            Table::default().columns(["API", "outcome"]).columns(versions).numbers(["responses"]);
        for api in &self.apis {
            let [one, other] = api.versions.map(|range| match range {
                Some((oldest, newest)) if oldest < newest => format!("{oldest} to {newest}"),
                Some((only, _)) => only.to_string(),
                None => "none".to_owned(),
            });
            let outcome = api.outcome.map_or(NOT_COMPARED, Outcome::label).to_owned();
            table.row([api.name.clone(), outcome, one, other, api.responses.to_string()]);
        }
        table
    }

    pub(in super::super) fn write(&self, document: &mut Document) {
        document.heading(&format!("APIs ({})", self.systems.join(", ")));
        if document.format == Format::Markdown {
            document.table(&self.behavior_table());
            document.table(&self.api_table(&self.systems));
        } else {
            for apis in self.apis.chunk_by(|one, other| one.outcome == other.outcome) {
                let names: Vec<_> = apis.iter().map(|api| api.name.as_str()).collect();
                let outcome = apis[0].outcome.map_or(NOT_COMPARED, Outcome::label);
                document.bullet(format!("{outcome}: {}", names.join(", ")));
            }
        }
        // A terminal shows the end, so what is new comes last.
        for (heading, groups) in self.sections().collect::<Vec<_>>().into_iter().rev() {
            document.heading(&heading);
            for group in groups {
                document.bullet(Text::Prose(Self::describe(group, &self.systems)));
                if let Some(Shrunk { file, steps, .. }) = &group.scenario {
                    document.field(&count_steps(*steps), &near(file).display().to_string());
                }
            }
        }
    }

    /// Renders the part of the page that is stored in `dir`.
    pub(in super::super) fn html(&self, systems: &[String; 2], dir: &Path) -> Markup {
        html! {
            h2 { "Responses of " (systems.join(" and ")) }
            p { (self.summary(systems)) }
            (self.behavior_table().html())
            @for (heading, groups) in self.sections() {
                @let is_open = groups[0].outcome == Outcome::Different && groups[0].harm < Harm::Description;
                details open[is_open] {
                    summary { (heading) " (" (groups.len()) ")" }
                    ul.differences { @for group in groups { li {
                        (Text::Prose(Self::describe(group, systems)).html())
                        @if let Some(shrunk) = &group.scenario { (requests_html(shrunk, dir)) }
                    } } }
                }
            }
            details {
                summary { "Each API" }
                (self.api_table(systems).html())
            }
            details {
                summary { "What the protocol leaves open" }
                (open_table().html())
            }
        }
    }
}

fn requests_html(Shrunk { file, requests, .. }: &Shrunk, dir: &Path) -> Markup {
    html! {
        ol { @for line in requests { li { (Text::Prose(line.clone()).html()) } } }
        @if let Ok(path) = file.strip_prefix(dir) {
            a.scenario href={ "./" (url_path(&path.to_string_lossy())) } { "as a scenario" }
        }
    }
}

fn count_steps(count: usize) -> String {
    format!("{count} step{}", if count == 1 { "" } else { "s" })
}

fn open_table() -> Table {
    let mut table = Table::default().columns(["fields", "reason"]);
    for open in OPEN {
        table.row([Text::Prose(format!("`{}`", open.fields.join("`, `"))), open.reason.into()]);
    }
    table
}
