//! Renders both timelines of each scenario as one self-contained HTML page.

use std::path::Path;

use maud::{DOCTYPE, Markup, html};
use report::internal::page::{head, url_path};
use report::internal::table::Text;

use super::cell::{AlignedStep, Field, Status};
use super::outcome::Outcome;
use super::report::{Compared, Report};

const COLUMNS: [Field; 5] =
    [Field::Leader, Field::Isr, Field::HighWatermark, Field::LastStableOffset, Field::Result];

/// Renders the page that is stored in `dir`.
pub fn page(report: &Report, dir: &Path) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head { (head("Scenario comparison", &[include_str!("page.css")])) }
            body {
                h1 { "Scenario comparison" }
                p { (report.summary()) }
                ul { @for line in report.build_lines() { li { (line) } } }
                @for responses in &report.responses { (responses.html()) }
                @if !report.responses.is_empty() { h2 { "Scenarios" } }
                p {
                    "Each row shows the result of a step. Before a step that acts on the cluster, it "
                    "also shows the stable state, with nodes named by role. "
                    span.different { "different" } " " span.undecided { "undecided" } " "
                    span.timing { "same in a rerun that let it settle" }
                }
                @for scenario in &report.scenarios { (section(scenario, dir)) }
            }
        }
    };
    page.into_string()
}

fn section(scenario: &Compared, dir: &Path) -> Markup {
    let links = scenario.systems.iter().zip(&scenario.runs).filter_map(|(system, run)| {
        let page = Some(run.as_ref()?.join("report.html")).filter(|it| it.exists())?;
        Some((system, url_path(&page.strip_prefix(dir).ok()?.to_string_lossy())))
    });
    let ends = scenario.steps.iter().flat_map(|step| step.end_ms).flatten();
    let total_ms = ends.fold(1, u64::max);
    html! {
        details id=(scenario.scenario) open[scenario.outcome <= Outcome::Deliberate && !scenario.lines().is_empty()] {
            summary { (scenario.title()) }
            p { @for (system, path) in links { a href={ "./" (path) } { "Run on " (system) } " " } }
            ul { @for line in scenario.lines() { li { (Text::Prose(line).html()) } } }
            @if !scenario.steps.is_empty() { div.scroll { table {
                thead {
                    tr {
                        th rowspan="2" colspan="2" { "step" }
                        @for system in &scenario.systems { th.side colspan=(COLUMNS.len() + 1) { (system) } }
                    }
                    tr { @for _ in 0..2 {
                        th.side { "time" }
                        @for field in COLUMNS { th { (field.label()) } }
                    } }
                }
                tbody { @for step in &scenario.steps { tr {
                    td { (step.number) }
                    td { code { (step.text) } }
                    @for side in 0..2 { (state(step, side, total_ms)) }
                } } }
            } } }
        }
    }
}

fn state(step: &AlignedStep, side: usize, total_ms: u64) -> Markup {
    let cells = |column: Field| {
        let is_last = column == Field::Result;
        step.cells
            .iter()
            .filter(move |it| it.field == column || is_last && it.field >= Field::Verdict)
    };
    let has_several_partitions = cells(Field::Leader).count() > 1;
    html! {
        td.side { @if let Some(ms) = step.end_ms[side] {
            div.time style=(format!("--elapsed: {}%", 100 * ms / total_ms)) {
                (format!("{:.1} s", ms as f64 / 1e3))
            }
        } }
        @for column in COLUMNS { td { @for cell in cells(column) {
            div.different[cell.status == Status::Different].undecided[cell.status == Status::Undecided].timing[cell.status == Status::Timing] {
                @if has_several_partitions && column == Field::Leader {
                    small { (cell.partition.as_deref().unwrap_or_default()) " " }
                }
                (cell.values[side].as_deref().unwrap_or("-"))
            }
        } } }
    }
}
