//! Formats a report as HTML, without scripts or external resources. The templates escape all text.

use std::path::Path;

use maud::{DOCTYPE, Markup, html};
use report::page::{head, inert, url_path};

use super::content::{Item, Report, RunCounts, Status};
use super::finding::Reported;
use super::text::PASTE_HINT;
use crate::findings::minute;

/// The style of reports, and of the pages that browse them.
pub const STYLE: &str = include_str!("page.css");

/// The directory of a night with the pages and the tests of its findings.
pub(super) const FINDINGS_DIR: &str = "findings";

/// A night in the trend.
#[derive(Clone, Debug)]
pub struct Point {
    /// The name of the night's directory.
    pub name: String,
    pub status: Status,
    pub headline: String,
    pub builds: Vec<String>,
    pub has_new_build: bool,
    begun_at: String,
    runs: RunCounts,
    open_findings: usize,
}

impl Point {
    pub(crate) fn of(name: String, report: &Report) -> Self {
        Self {
            name,
            status: report.status,
            headline: report.headline(),
            builds: report.builds.iter().map(|(build, _)| build.clone()).collect(),
            has_new_build: report.has_new_build,
            begun_at: report.begun_at.clone(),
            runs: report.runs,
            open_findings: report.findings.iter().filter(|it| it.standing.is_open()).count(),
        }
    }
}

/// The URLs of what a page refers to.
pub struct Links<'a> {
    /// Takes the path of a run's `report.html`, relative to the campaign's directory.
    pub run: &'a dyn Fn(&Path) -> String,
    /// Takes the name of a night. Returns `None` if the page cannot reach other nights.
    pub night: &'a dyn Fn(&str) -> Option<String>,
    /// Takes the id of a finding.
    pub finding: &'a dyn Fn(&str) -> String,
}

/// Renders a status with a symbol, so that it does not depend on color alone.
pub fn status_label(status: Status) -> Markup {
    html! { span.verdict.(class_of(status)) { (symbol_of(status)) " " (status.name()) } }
}

fn class_of(status: Status) -> String {
    status.name().to_lowercase()
}

const fn symbol_of(status: Status) -> &'static str {
    match status {
        Status::Passed => "\u{2713}",
        Status::Failed => "\u{2717}",
        Status::Incomplete => "?",
    }
}

/// Renders a self-contained page, whose links are relative to the campaign's directory.
pub(super) fn page(report: &Report, dir: &Path, trend: &[Point]) -> String {
    let run = |path: &Path| format!("./{}", url_path(&path.to_string_lossy()));
    let links = Links {
        run: &run,
        night: &|_| None,
        finding: &|id| format!("./{FINDINGS_DIR}/{}.html", url_path(id)),
    };
    let title = format!("{}: {}", report.status.name(), report.title());
    standalone(&title, &html! { h1 { (report.title()) } (page_body(report, dir, trend, &links)) })
}

pub(crate) fn standalone(title: &str, body: &Markup) -> String {
    let page = html! { (DOCTYPE) html lang="en" { head { (head(title, &[STYLE])) } body { main { (body) } } } };
    inert(&page.into_string())
}

/// Renders commands with their labels. A line breaks only between words, unless one is too long for it.
pub(super) fn commands(all: &[(&str, String)]) -> Markup {
    html! { dl.facts { @for (label, command) in all { dt { (label) } dd { code {
        @for (position, word) in command.split(' ').enumerate() { @if position > 0 { " " } span.word { (word) } }
    } } } } }
}

/// Renders the report of the campaign in `dir`. `trend` is oldest first, and ends with this night.
pub fn page_body(report: &Report, dir: &Path, trend: &[Point], links: &Links<'_>) -> Markup {
    html! {
        p.banner.(class_of(report.status)) { (status_label(report.status)) span { (report.reasons()) } }
        div.overview {
            dl.facts { @for (label, text) in report.facts() { dt { (label) } dd { (text) } } }
            @if trend.len() > 1 { (trend_chart(trend, links)) }
        }
        @if report.entries().next().is_some() {
            h2 { "Findings" }
            @for it in report.entries() { (finding(it, dir, links)) }
        }
        @if !report.untested.is_empty() { h2 { "Not tested" } (list(&report.untested)) }
        @if report.details.iter().any(|section| !section.is_empty()) { h2 { "Details" } }
        @for section in report.details.iter().filter(|section| !section.is_empty()) {
            details {
                summary { (section.title) }
                (list(&section.items))
                @if !section.rows.is_empty() { (section.table().html()) }
            }
        }
    }
}

fn finding(finding: &Reported, dir: &Path, links: &Links<'_>) -> Markup {
    let tone = match finding.standing {
        standing if standing.is_failure() => "failed",
        standing if standing.is_open() => "unknown",
        super::Standing::Fixed => "passed",
        _ => "known",
    };
    html! { article.finding.(tone) id=[&finding.id] {
        h3 {
            span.badge { (finding.standing.name()) } " " (finding.title())
            @if let Some(id) = &finding.id { " " a href=((links.finding)(id)) { "Page of the finding" } }
            @if let Some(page) = &finding.page { " " a href=((links.run)(page)) { "Report of the run" } }
        }
        @for sentence in finding.sentences() { p { (sentence) } }
        (commands(&finding.commands(dir)))
        @if let Some(entry) = finding.entry_to_paste() { p { (PASTE_HINT) } pre { (entry) } }
    } }
}

fn list(items: &[Item]) -> Markup {
    html! { @if !items.is_empty() { ul.items { @for item in items { li {
        (item.title)
        @for detail in &item.details { div.faint { (detail) } }
        @for (label, value) in &item.fields { div.faint { (label) ": " code { (value) } } }
    } } } } }
}

/// Renders a column per night, with its status above a stacked bar of its runs.
fn trend_chart(trend: &[Point], links: &Links<'_>) -> Markup {
    let most = trend.iter().map(|point| point.runs.total()).max().unwrap_or(0).max(1);
    html! { figure.trend {
        div.nights { @for point in trend {
            @let time = minute(&point.begun_at);
            a.night href=[(links.night)(&point.name)] title=(format!("{time} {}", point.headline)) {
                span.verdict.(class_of(point.status)) {
                    (symbol_of(point.status))
                    @if point.open_findings > 0 { (point.open_findings) }
                }
                span.bar { @for (count, result) in point.runs.by_result() { @if count > 0 {
                    span.(result) style=(format!("height: {}%", 100 * count / most)) {}
                } } }
                small { (time.get(5..10).unwrap_or_default()) }
                small { @if point.has_new_build { "\u{25c6}" } @else { "\u{a0}" } }
            }
        } }
        figcaption.faint {
            "Status, open findings and runs per night" br;
            @for (_, result) in RunCounts::default().by_result() { span { span.key.(result) {} (result) } " " }
            "\u{25c6}\u{a0}new build"
        }
    } }
}
