//! HTML pages for browsing results. The templates escape all text from runs and users.

use std::path::Path;

use campaign::comparison::{Comparison, Row};
use campaign::reporting::STYLE;
use maud::{DOCTYPE, Markup, html};
use report::page::{head, inert, url_path};
use report::table::{Table, Text};

use super::rows::{Filter, RunRow, counts};

pub(super) fn page(title: &str, refresh: bool, body: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                (head(&format!("{title} - Highwater"), &[STYLE]))
                @if refresh { meta http-equiv="refresh" content="5"; }
            }
            body {
                nav { a href="/" { "Latest" } a href="/nights" { "Nights" } a href="/findings" { "Findings" } a href="/runs" { "Runs" } }
                main { h1 { (title) } (body) }
            }
        }
    };
    inert(&page.into_string())
}

/// Renders a page with a single message.
pub(super) fn notice(text: &str) -> String {
    page("Nothing to show", false, &html! { p { (text) } })
}

/// Renders a run of which only the plan and the verdict were kept.
pub(super) fn without_history(run: &str, word: &str) -> String {
    let body = html! {
        p { (verdict(word)) }
        p { "This run has no report. Its history was deleted because it passed or exceeded the disk quota." }
        ul { @for name in ["verdict.json", "test.json"] {
            li { a href=(address("file", &format!("{run}/{name}"))) { (name) } }
        } }
    };
    page(run, false, &body)
}

/// Renders the filter form and the list of runs.
pub(super) fn runs(rows: &[RunRow], filter: &Filter) -> String {
    let fields = [
        ("name", "Name", &filter.name),
        ("system", "System", &filter.system),
        ("fault", "Fault", &filter.fault),
        ("anomaly", "Anomaly", &filter.anomaly),
        ("seed", "Seed", &filter.seed),
    ];
    let body = html! {
        form method="get" action="/runs" {
            label { "Verdict "
                select name="verdict" {
                    @for (value, word) in [("", "any"), ("valid", "valid"), ("invalid", "invalid"), ("unknown", "unknown"), ("running", "running"), ("none", "none")] {
                        option value=(value) selected[filter.verdict == value] { (word) }
                    }
                }
            }
            @for (name, label, value) in fields {
                label { (label) " " input name=(name) value=(value) size="12"; }
            }
            button { "Filter" }
        }
        p.faint {
            @for (verdict, count) in counts(rows) { span { (count) " " (verdict) } " " }
            @if rows.is_empty() { "No matching runs. Create one with `highwater test`." }
        }
        form method="get" action="/compare" {
            div.scroll { table {
                thead { tr { th { span.hidden { "Compare" } } th { "Verdict" } th { "Started (UTC)" } th { "Run" } th { "System" } th { "Faults" } th { "Anomalies" } th.number { "Seed" } th.number { "Length" } } }
                tbody {
                    @for row in rows {
                        tr {
                            td { input type="checkbox" name="run" value=(row.run) aria-label=(format!("compare {}", row.run)); }
                            td { (verdict(&row.verdict)) }
                            td.number { (row.started_at.get(..19).unwrap_or_default().replace('T', "\u{a0}")) }
                            td { a href=(address("run", &row.run)) title=(row.run) { (label(&row.run)) } " " a.faint href=(address("file", &row.run)) { "files" } }
                            td { (row.system) }
                            td { (row.faults.join(", ")) }
                            td { (row.anomalies.join(", ")) }
                            td.number { (row.seed) }
                            td.number { (row.seconds) " s" }
                        }
                    }
                }
            } }
            @if rows.len() > 1 { button { "Compare selected" } }
        }
    };
    page("Runs", rows.iter().any(|row| row.verdict == "running"), &body)
}

/// Names a run without the timestamps in its path. That of a night is named after its job.
fn label(run: &str) -> String {
    match run.split('/').collect::<Vec<_>>().as_slice() {
        [store, _, "runs", job, "rerun", ..] => format!("{store}: {job} (rerun)"),
        [store, _, "runs", job, ..] => format!("{store}: {job}"),
        [name, ..] => (*name).to_owned(),
        [] => String::new(),
    }
}

/// Renders a verdict with a symbol, so that it does not depend on color alone.
pub(super) fn verdict(word: &str) -> Markup {
    let sign = match word {
        "valid" | "passed" => "\u{2713}",
        "invalid" | "failed" => "\u{2717}",
        "known" => "!",
        "running" => "\u{25b6}",
        _ => "?",
    };
    html! { span.verdict.(word) { (sign) " " (word) } }
}

/// Builds the URL of a stored path, percent-encoding each segment.
pub(super) fn address(view: &str, path: &str) -> String {
    format!("/{view}/{}", url_path(path))
}

/// Renders a comparison of runs.
pub(super) fn comparison(comparison: &Comparison) -> String {
    let table = |title: &str, rows: &[Row], unit: &str| {
        let link = |name: &String| Text::Link(name.clone(), address("run", name));
        let runs = comparison.columns.iter().map(link);
        let mut table = Table::default().columns([title]).numbers(runs);
        for Row { name, values, .. } in rows {
            let medians = values.iter().map(|it| it.map(|it| format!("{:.1}{unit}", it.median)));
            table.row([name.clone()].into_iter().chain(medians.map(|it| it.unwrap_or("-".into()))));
        }
        table.html()
    };
    let body = html! {
        (table("Behavior", &comparison.behaviour, ""))
        (table("Speed", &comparison.speed, " ms"))
        @for warning in &comparison.warnings { p { "Warning: " (warning) } }
        p.faint { "Differences between single runs may be noise. Use `highwater compare --seeds 5` for repeated runs." }
    };
    page("Side by side", false, &body)
}

/// Renders a directory listing.
pub(super) fn folder(path: &Path, names: &[String]) -> String {
    let body =
        html! { ul { @for name in names { li { a href=(relative(path, name)) { (name) } } } } };
    page(&path.file_name().unwrap_or_default().to_string_lossy(), false, &body)
}

/// Returns the link to `name` relative to the directory's URL, which has no trailing slash.
fn relative(path: &Path, name: &str) -> String {
    let folder = path.file_name().unwrap_or_default().to_string_lossy();
    address("x", &format!("{folder}/{name}")).trim_start_matches("/x/").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_text_is_escaped_in_html_and_urls() {
        let row = RunRow {
            run: "a b/<x>\"?".to_owned(),
            started_at: String::new(),
            system: "<script>".to_owned(),
            verdict: "valid".to_owned(),
            anomalies: Vec::new(),
            faults: Vec::new(),
            seed: 1,
            seconds: 2,
        };
        let page = runs(&[row], &Filter { name: "\"><b>".to_owned(), ..Filter::default() });
        assert!(!page.contains("<script>") && !page.contains("<b>") && !page.contains("<x>"));
        assert!(page.contains("/run/a%20b/%3Cx%3E%22%3F"), "{page}");
    }
}
