//! Renders a comparison as one self-contained HTML page: its status, the differences of the
//! responses, and both timelines of each scenario.

use std::path::Path;

use maud::{DOCTYPE, Markup, html};
use report::page::{head, inert, url_path};
use report::table::Text;
use rig::process::exit::Exit;

use super::cell::{AlignedStep, Field, Status};
use super::compared::Compared;
use super::outcome::Outcome;
use super::report::{Report, Tested};
use super::short_names::ShortNames;

const COLUMNS: [Field; 5] =
    [Field::Leader, Field::Isr, Field::HighWatermark, Field::LastStableOffset, Field::Result];

/// The most scenarios whose conclusion precedes the details.
const MAX_CONCLUSIONS: usize = 3;

/// Renders the page that is stored in `dir`.
pub fn page(report: &Report, dir: &Path) -> String {
    let names = ShortNames::new(&report.builds);
    let short: Vec<&str> = report.builds.iter().map(|it| names.of(&it.system)).collect();
    let conclusions = report
        .scenarios
        .iter()
        .filter_map(|it| Some((&it.scenario, it.conclusion(&names.of_pair(&it.systems))?)));
    let title = match short.split_first() {
        Some((baseline, others)) => format!("{} compared with {baseline}", others.join(", ")),
        None => "Scenario comparison".to_owned(),
    };
    let (class, status) = match report.exit() {
        Exit::Valid => ("same", "NO NEW DIFFERENCE"),
        Exit::Invalid => ("differs", "DIFFERENT"),
        _ => ("open", "UNDECIDED"),
    };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head { (head(&title, &[include_str!("page.css")])) }
            body {
                h1 { (title) }
                p class={ "status " (class) } { strong { (status) } " " (report.summary()) }
                @for (scenario, text) in conclusions.take(MAX_CONCLUSIONS) {
                    p.conclusion { b { "Scenario " (scenario) ": " } (Text::Prose(text).html()) }
                }
                ul { @for Tested { system, build } in &report.builds { li {
                    b { (names.of(system)) }
                    @if names.of(system) != system { " is " code { (system) } }
                    @if let Some(build) = build { ": " (build) }
                } } }
                @for it in &report.responses { (it.html(&names.of_pair(&it.systems), dir)) }
                @if !report.responses.is_empty() { h2 { "Scenarios" } }
                p {
                    "Each row shows the result of a step. Before a step that acts on the cluster, it "
                    "also shows the stable state, with nodes named by role. "
                    span.different { "different" } " " span.undecided { "undecided" } " "
                    span.timing { "same in a rerun that let it settle" }
                }
                @for scenario in &report.scenarios { (section(scenario, &names.of_pair(&scenario.systems), dir)) }
            }
        }
    };
    inert(&page.into_string())
}

fn section(scenario: &Compared, systems: &[String; 2], dir: &Path) -> Markup {
    let lines = scenario.lines(systems);
    let reports = systems.iter().zip(&scenario.runs).filter_map(|(system, run)| {
        let page = Some(run.as_ref()?.join("report.html")).filter(|it| it.exists())?;
        Some((system, url_path(&page.strip_prefix(dir).ok()?.to_string_lossy())))
    });
    let ends = scenario.steps.iter().flat_map(|step| step.end_ms).flatten();
    let total_ms = ends.fold(1, u64::max);
    html! {
        details id=(scenario.scenario) open[scenario.outcome <= Outcome::Deliberate && !lines.is_empty()] {
            summary { (scenario.title(systems)) }
            p.runs { @for (system, path) in reports { a href={ "./" (path) } { "Run on " (system) } " " } }
            ul { @for line in lines { li { (Text::Prose(line).html()) } } }
            @if !scenario.steps.is_empty() { div.scroll { table {
                thead {
                    tr {
                        th rowspan="2" colspan="2" { "step" }
                        @for system in systems { th.side colspan=(COLUMNS.len() + 1) { (system) } }
                    }
                    tr { @for _ in 0..2 {
                        th.side { "time" }
                        @for field in COLUMNS { th { (field.label()) } }
                    } }
                }
                tbody { @for step in &scenario.steps { tr {
                    td { (step.number) }
                    td.step { code { (step.text) } }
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
        @for column in COLUMNS { td.result[column == Field::Result] { @for cell in cells(column) {
            div.different[cell.status == Status::Different].undecided[cell.status == Status::Undecided].timing[cell.status == Status::Timing] {
                @if has_several_partitions && column == Field::Leader {
                    small { (cell.partition.as_deref().unwrap_or_default()) " " }
                }
                (cell.values[side].as_deref().unwrap_or("-"))
            }
        } } }
    }
}
