//! The page of one finding: whose it is, where it came from, and how to reproduce it.

use std::path::Path;

use checkers::counted;
use maud::{Markup, html};
use report::table::{Table, Text};

use super::page::commands;
use crate::findings::{Conclusions, NightRow, State, Tracked};

/// The URLs of what the page of a finding refers to. `None` stands for what it cannot reach.
pub struct FindingLinks<'a> {
    /// The report of the smallest run.
    pub run: Option<String>,
    /// The regression test.
    pub test: Option<String>,
    /// Takes the id of a night.
    pub night: &'a dyn Fn(&str) -> Option<String>,
}

/// Renders `finding`, whose commands refer to `results`.
pub fn finding_body(finding: &Tracked, results: &Path, links: &FindingLinks<'_>) -> Markup {
    let conclusions = finding.conclusions().unwrap_or_default();
    let tone = match finding.state() {
        State::New | State::Back | State::Ongoing => "failed",
        State::Accepted => "known",
        State::Fixed => "passed",
    };
    // The facts say why a question is still open.
    let answers = conclusions.summary().filter(|it| it != Conclusions::UNDECIDED);
    let summary: Vec<_> = [finding.headline()].into_iter().chain(answers).collect();
    html! {
        p.banner.(tone) { span.verdict { (finding.state().name().to_uppercase()) } span { (summary.join("; ")) } }
        @if let Some(past) = finding.past() { p { (past) } }
        dl.facts {
            @for (label, text) in finding.facts() { dt { (label) } dd { (text) } }
            @if let Some((url, steps)) = links.test.as_ref().zip(conclusions.test_steps) {
                dt { "test" }
                dd {
                    a href=(url) download { (finding.id) ".toml" }
                    ", a scenario of " (counted(steps, "step")) " that fails until the defect is fixed"
                }
            }
        }
        h2 { "Commands" }
        (commands(&finding.commands(results)))
        h2 { "What happened" }
        @if let Some(text) = finding.explanation() {
            pre.screen { span.faint { "$ highwater explain " (finding.id) "\n" } (text) }
        } @else { p { (finding.example_text()) } }
        p {
            "A line number without a file refers to the history of the run in "
            code { (results.join(finding.run()).display()) } ". "
            @if let Some(url) = &links.run { a href=(url) { "Report of the run" } }
        }
        @if let Some(follow_up) = finding.follow_up.as_ref().filter(|it| it.own.trial.attempts() > 0) {
            h2 { "Attempts" }
            (follow_up.attempts_table().html())
        }
        h2 { "Nights" }
        (nights(finding, links).html())
    }
}

fn nights(finding: &Tracked, links: &FindingLinks<'_>) -> Table {
    let mut table =
        Table::default().columns(["night", "state", "build"]).numbers(["runs that had it"]);
    for NightRow { id, time, build, state, rate } in finding.night_rows() {
        let night = (links.night)(id)
            .map_or_else(|| time.as_str().into(), |url| Text::Link(time.clone(), url));
        table.row([
            night,
            state.name().into(),
            build.into(),
            format!("{} of {}", rate.hits, rate.runs).into(),
        ]);
    }
    table
}
