//! Tests the overview of whole logs, from their text to the screen.

mod brokers;
mod clients;
mod compacted_dumps;
mod products;
mod recorded;
mod repeating;
mod stalls;
mod subsets;

use diagnosis::overview::{Overview, overview};
use import::{Input, Options, Source, convert};

use super::overview_report;

fn overview_with(name: &str, log: &[u8], options: &Options) -> Overview {
    overview_of_inputs(&[Input { name: name.to_owned(), bytes: log.to_vec() }], options)
}

/// Each file is a name and a text.
fn overview_of_files(files: &[(&str, &str)]) -> Overview {
    let input = |&(name, text): &(&str, &str)| Input { name: name.to_owned(), bytes: text.into() };
    overview_of_inputs(&files.iter().map(input).collect::<Vec<_>>(), &Options::default())
}

fn overview_of_inputs(files: &[Input], options: &Options) -> Overview {
    let files: Vec<_> = files.iter().map(|it| it as &dyn Source).collect();
    overview(&convert(&files, options).unwrap().into_history().unwrap(), &[]).unwrap()
}

/// Returns the screen for `overview`, on one line.
fn screen(overview: &Overview) -> String {
    overview_report(overview).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Explains entries on 4 March, each of which starts with its time of day.
fn explain(entries: &[&str]) -> String {
    let log: String = entries.iter().flat_map(|entry| ["2026-03-04 ", entry, "\n"]).collect();
    screen(&overview_with("app.log", log.as_bytes(), &Options::default()))
}

#[track_caller]
fn assert_has(text: &str, expected: &[&str], absent: &[&str]) {
    for part in expected {
        assert!(text.contains(part), "expected `{part}` in: {text}");
    }
    for part in absent {
        assert!(!text.contains(part), "unexpected `{part}` in: {text}");
    }
}
