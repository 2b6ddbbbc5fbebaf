//! Describes a comparison of responses, for a terminal, in Markdown and in HTML.

use maud::{Markup, html};
use report::internal::document::Document;
use report::internal::table::{Format, Table, Text};
use rig::internal::run::store::near;

use super::super::outcome::Outcome;
use super::groups::{Group, Responses, Shrunk};
use super::lane::Key;
use super::normalize::OPEN;

const NOT_COMPARED: &str = "not compared";

impl Responses {
    pub(in super::super) fn summary(&self) -> String {
        let count = |outcome| self.groups.iter().filter(|it| it.outcome == outcome).count();
        format!(
            "Lanes of {}: {}, with {} responses in {} of {} steps. Differences: {} new, {} \
             undecided, {} deliberate, {} unsupported.",
            self.systems.join(" and "),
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

    fn describe(&self, group: &Group) -> String {
        let (Key { api, field, values }, [one, other]) = (&group.key, &self.systems);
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
        };
        self.groups.chunk_by(is_adjacent).map(|groups| {
            let heading = match (&groups[0].deliberate, groups[0].outcome) {
                (Some(reason), _) => format!("Deliberate: {reason}"),
                (_, Outcome::Different) => "Different responses".to_owned(),
                (_, Outcome::Unsupported) => "Unsupported requests".to_owned(),
                _ => "Undecided, because no rerun confirmed a difference".to_owned(),
            };
            (heading, groups)
        })
    }

    fn api_table(&self) -> Table {
        let versions = self.systems.iter().map(|name| format!("versions on {name}"));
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
            document.table(&self.api_table());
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
                document.bullet(Text::Prose(self.describe(group)));
                if let Some(Shrunk { file, steps }) = &group.scenario {
                    document.field(&count_steps(*steps), &near(file).display().to_string());
                }
            }
        }
    }

    pub(in super::super) fn html(&self) -> Markup {
        html! {
            h2 { "Responses of " (self.systems.join(" and ")) }
            p { (self.summary()) }
            @for (heading, groups) in self.sections() {
                details open[groups[0].outcome < Outcome::Deliberate] {
                    summary { (heading) }
                    ul { @for group in groups { li {
                        (Text::Prose(self.describe(group)).html())
                        @if let Some(Shrunk { file, steps }) = &group.scenario {
                            ": " code { (near(file).display()) } ", " (count_steps(*steps))
                        }
                    } } }
                }
            }
            (self.api_table().html())
            details {
                summary { "What the protocol leaves open" }
                (open_table().html())
            }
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
