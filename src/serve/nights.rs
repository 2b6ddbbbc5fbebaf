//! The pages of nights and of their findings.

use std::path::Path;

use campaign::findings::Register;
use campaign::night::{night_names, stored_report, trend};
use campaign::reporting::{FindingLinks, Links, Point, finding_body, page_body, status_label};
use maud::{Markup, html};
use report::table::Text;
use rig::process::exit::Failure;
use rig::store::{self, near};

use super::pages::{address, page, verdict};
use super::rows::{Nights, TestCaseInNight};

/// Renders the report of the night or hunt in `dir`, which is `name` within the results. Returns
/// `None` if it is neither.
pub(super) fn night(dir: &Path, name: &str) -> Result<Option<String>, Failure> {
    let dir = &near(dir);
    let (Some(report), Some((store, _)), Some(own)) =
        (stored_report(dir)?, name.trim_end_matches('/').rsplit_once('/'), dir.file_name())
    else {
        return Ok(None);
    };
    let own = format!("{store}/{}", own.display());
    let links = Links {
        run: &|it| address("run", &format!("{own}/{}", it.parent().unwrap_or(it).display())),
        night: &|night| Some(address("night", &format!("{store}/{night}"))),
        finding: &|id| address("finding", id),
    };
    let body = html! {
        (page_body(&report, dir, &trend(dir, &report)?, &links))
        p {
            a href=(format!("/runs?name={}", address("", &own).trim_start_matches('/'))) { "Runs" } " \u{b7} "
            a href=(address("file", &own)) { "Files" } " \u{b7} "
            a href="/findings" { "Findings of all nights" }
        }
    };
    Ok(Some(page(&report.title(), false, &body)))
}

/// Renders the register of `results`.
pub(super) fn findings(results: &Path) -> Result<String, Failure> {
    let table = Register::read(results)?
        .table(|it, name| Text::Link(name.to_owned(), address("finding", &it.id)));
    let body = html! { @if table.is_empty() { p { "No night has had a finding." } } @else { (table.html()) } };
    Ok(page("Findings", false, &body))
}

/// Renders the finding `id` of `results`. Returns `None` if there is none.
pub(super) fn finding(results: &Path, id: &str) -> Result<Option<String>, Failure> {
    let register = Register::read(results)?;
    let Ok(finding) = register.find(id) else { return Ok(None) };
    let (dir, nights) = (results.join(finding.run()), night_names(results)?);
    let run = store::find(&dir, &dir.to_string_lossy()).ok();
    let run = run.as_ref().and_then(|run| run.path().strip_prefix(results).ok());
    let links = FindingLinks {
        run: run.map(|it| address("run", &it.to_string_lossy())),
        test: finding
            .regression_test(results)
            .map(|_| address("finding", &format!("{0}/{0}.toml", finding.id))),
        night: &|id| nights.get(id).map(|name| address("night", &format!("nightly/{name}"))),
    };
    let body = finding_body(finding, &near(results), &links);
    Ok(Some(page(&format!("Finding {}", finding.title()), false, &body)))
}

/// Renders the grid of test cases by night. `points` has an element for each night.
pub(super) fn grid(nights: &Nights, points: &[Option<Point>]) -> String {
    let body = html! {
        @if nights.nights.is_empty() { p { "No nightly results yet. Run `highwater nightly`." } }
        @else {
            p.faint { "An outlined cell is a new failure since the previous night." }
            div.scroll { table.grid {
                thead { tr { th { "Night" } @for night in &nights.nights { th { a href=(address("night", &format!("nightly/{night}"))) { (short(night)) } } } } }
                tbody {
                    tr { th scope="row" { "Result" } @for point in points { td { @if let Some(it) = point {
                        span title=(it.headline) { (status_label(it.status)) }
                    } } } }
                    tr { th scope="row" { "Build" } @for point in points { td.faint { @if let Some(it) = point {
                        @for build in &it.builds { div { (build) } }
                        @if it.has_new_build { b { "changed" } }
                    } } } }
                    @for row in &nights.cases { tr {
                        th scope="row" { (row.case) }
                        @for one in &row.nights { td { (cell(one.as_ref())) } }
                    } }
                }
            } }
        }
    };
    page("Nights", false, &body)
}

fn cell(one: Option<&TestCaseInNight>) -> Markup {
    let Some(one) = one else { return html! { span.cell.none { "not tested" } } };
    let word = one.outcome.name();
    let what = format!("{word}, {} runs: {}", one.runs, one.anomalies.join(", "));
    let view = if one.has_report { "run" } else { "file" };
    html! { a.cell.(word).new[one.is_new] href=(address(view, &one.run)) title=(what) {
        (verdict(word)) @for name in &one.findings { br; small { (name) } }
    } }
}

/// Shortens a timestamp such as `20261220T190859.111Z` to `12-20 19:08`.
fn short(stamp: &str) -> String {
    match (stamp.get(4..6), stamp.get(6..8), stamp.get(9..11), stamp.get(11..13)) {
        (Some(month), Some(day), Some(hour), Some(minute)) => {
            format!("{month}-{day} {hour}:{minute}")
        }
        _ => stamp.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::rows::Rows;
    use super::*;

    #[test]
    fn nightly_timestamp_is_shortened_to_date_and_time() {
        assert_eq!(short("20261220T190859.111Z"), "12-20 19:08");
        assert_eq!(short("odd"), "odd");
    }

    #[test]
    fn night_that_missed_a_required_case_is_incomplete_on_its_page_and_in_the_grid() {
        let results = tempfile::tempdir().unwrap();
        let dir = results.path().join("nightly/1");
        fs::create_dir_all(dir.join("runs/a")).unwrap();
        let case = |name| {
            serde_json::json!({ "name": name, "system": "s", "optional": false,
                                "release": { "system": "s", "version": "1" } })
        };
        let manifest = serde_json::json!({ "begun_at": "", "suite": "", "system_config": [],
            "seed": 7, "budget_ms": 9, "cells": [case("a"), case("<b>missed")] });
        let entry = r#"{"cell": "a", "seed": 7, "why": "new", "outcome": "passed", "command": "",
            "run": "runs/a", "took_ms": 1, "ended_ms": 1}"#;
        fs::write(dir.join("night.json"), manifest.to_string()).unwrap();
        fs::write(dir.join("runs/a/entry.json"), entry).unwrap();
        fs::write(dir.join("summary.json"), r#"{"outcome": "unknown", "spent_ms": 1}"#).unwrap();
        let rows = Rows::new(results.path().to_owned());
        let nights = rows.nights().unwrap();
        let own = night(&dir, "nightly/1").unwrap().unwrap();
        assert!(own.contains("&lt;b&gt;missed"), "{own}");
        for page in [own, grid(&nights, &rows.points(&nights).unwrap())] {
            assert!(
                page.contains("INCOMPLETE") && page.contains("no verdict for 1 required test case"),
                "{page}"
            );
        }
    }
}
