//! `highwater nightly --dry-run`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write as _};
use std::time::Duration;

use campaign::night::Night;
use report::plain_text::{sanitized, wrapped};
use report::table::{self, Table};
use rig::process::console::print;
use rig::process::exit::Failure;
use serde::Serialize;

use crate::cli::Format;
use crate::cli::commands::stored::print_json;

#[derive(Default, Serialize)]
struct Preview<'a> {
    runs: Vec<Run<'a>>,
    not_run: Vec<NotRun<'a>>,
    /// Describes the builds that are at hand, and the baseline.
    builds: Vec<String>,
}

#[derive(Serialize)]
struct Run<'a> {
    #[serde(rename = "cell")]
    case: &'a str,
    #[serde(skip)]
    title: String,
    seed: u64,
    why: &'static str,
    expected_ms: u64,
    /// The flags that select the software under test, such as `--program`.
    software: String,
}

#[derive(Serialize)]
struct NotRun<'a> {
    #[serde(rename = "cell")]
    case: &'a str,
    optional: bool,
    reason: String,
    /// True if no host or budget would run it.
    #[serde(skip)]
    is_unsupported: bool,
}

pub(super) fn print_plan(
    night: &Night,
    builds: Vec<String>,
    format: Format,
    is_verbose: bool,
) -> Result<(), Failure> {
    let preview = Preview { builds, ..preview(night) };
    match format {
        Format::Json => print_json(&preview),
        Format::Human => print(&text(&preview, is_verbose)),
    }
}

/// Plans the night as if its runs were sequential. With concurrency, more fit in the budget.
fn preview(night: &Night) -> Preview<'_> {
    let (mut agenda, mut left_ms) = (night.agenda(), night.left_ms());
    let mut preview = Preview::default();
    while let Some(planned) = agenda.next(left_ms) {
        left_ms -= planned.expected_ms;
        preview.runs.push(Run {
            case: night.cases[planned.case].name(),
            title: night.cases[planned.case].title(),
            seed: planned.seed,
            why: planned.why.words(),
            expected_ms: planned.expected_ms,
            software: night.cases[planned.case].software_flags(),
        });
    }
    for (index, case) in night.cases.iter().enumerate() {
        let has_run = preview.runs.iter().any(|run| run.case == case.name())
            || night.done.iter().any(|entry| entry.case == case.name());
        let reason = match (night.blocked.get(&index), &case.info.unsupported) {
            (Some(reason), _) => format!("cannot run on this host: {reason}"),
            (None, Some(reason)) => format!("unsupported: {reason}"),
            (None, None) if has_run => continue,
            (None, None) => "would not fit the budget with --jobs 1".to_owned(),
        };
        let (optional, is_unsupported) = (case.info.optional, case.info.unsupported.is_some());
        preview.not_run.push(NotRun { case: case.name(), optional, reason, is_unsupported });
    }
    preview.not_run.sort_by(|a, b| b.reason.cmp(&a.reason));
    preview
}

fn text(preview: &Preview<'_>, is_verbose: bool) -> String {
    let mut table = Table::default().numbers(["takes"]).columns(["test case", "seed", "why"]);
    for Run { title, seed, why, expected_ms, .. } in &preview.runs {
        let cells: [&dyn Display; 4] = [&format!("{} s", expected_ms / 1000), title, seed, why];
        table.row(cells);
    }
    let mut text = table.lines(table::Format::Terminal).join("\n") + "\n";
    let software: BTreeSet<&str> = preview.runs.iter().map(|run| run.software.as_str()).collect();
    if !software.is_empty() {
        text.push('\n');
    }
    for flags in software {
        let _ = writeln!(text, "under test: {}", sanitized(flags));
    }
    for build in &preview.builds {
        let _ = writeln!(text, "{}", wrapped(build, 0));
    }
    let (hidden, listed): (Vec<_>, Vec<_>) =
        preview.not_run.iter().partition(|it| it.is_unsupported && it.optional && !is_verbose);
    if !hidden.is_empty() {
        let _ = writeln!(
            text,
            "\ntest cases that their system does not support: {} (-v lists them)",
            hidden.len()
        );
    }
    for group in listed.chunk_by(|a, b| a.reason == b.reason) {
        let _ = writeln!(text, "\n{}", wrapped(&group[0].reason, 0));
        for NotRun { case, optional, .. } in group {
            let kind = if *optional { "optional" } else { "required" };
            let _ = writeln!(text, "  {} ({kind})", sanitized(case));
        }
    }
    let cases: BTreeMap<_, _> =
        preview.runs.iter().map(|run| (run.case, run.expected_ms)).collect();
    let time = |ms: u64| humantime::format_duration(Duration::from_secs(ms / 1000));
    let _ = writeln!(
        text,
        "\nruns: {}, test cases: {}, time with --jobs 1: {}, test cases that would not run: {}",
        preview.runs.len(),
        cases.len(),
        time(preview.runs.iter().map(|run| run.expected_ms).sum()),
        preview.not_run.len()
    );
    if cases.len() < preview.runs.len() {
        let _ =
            writeln!(text, "One pass over all test cases takes {}.", time(cases.values().sum()));
    }
    if preview.not_run.iter().any(|case| !case.optional) {
        text.push_str("The night cannot pass unless every required test case gets a verdict.\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preview_names_each_program_once() {
        let flags = "--system highwater --program=./patched";
        let run = |seed| Run {
            case: "a",
            title: "a".into(),
            seed,
            why: "new",
            expected_ms: 0,
            software: flags.into(),
        };
        let text = text(&Preview { runs: vec![run(1), run(2)], ..Preview::default() }, false);
        assert_eq!(text.matches(&format!("under test: {flags}\n")).count(), 1, "{text}");
    }

    #[test]
    fn preview_times_one_pass_and_lists_unsupported_scenarios_only_if_verbose() {
        let run = |case: &'static str| Run {
            case,
            title: case.into(),
            seed: 1,
            why: "new",
            expected_ms: 2_000,
            software: String::new(),
        };
        let absent = |case, is_unsupported| NotRun {
            case,
            optional: true,
            reason: "r".into(),
            is_unsupported,
        };
        let preview = Preview {
            runs: vec![run("a"), run("b"), run("a")],
            not_run: vec![absent("tiered", true), absent("long", false)],
            builds: Vec::new(),
        };
        let brief = text(&preview, false);
        assert!(brief.contains("One pass over all test cases takes 4s."), "{brief}");
        assert!(brief.contains("long (optional)") && !brief.contains("tiered"), "{brief}");
        assert!(text(&preview, true).contains("tiered (optional)"));
    }
}
