//! Formats a benchmark comparison for an 80-column terminal.

use std::fmt::Write as _;

use history::head_if_longer;
use report::table::{Format, Table};

use super::compare::{Change, Comparison, Failures, Finding, Origin};
use super::conditions::Difference;
use super::table::number;

const WIDTH: usize = 80;
/// Marks a change that is within round-to-round noise.
const NOISE: &str = "~";
/// Marks a change with too few rounds to test for significance.
const UNKNOWN: &str = "?";

/// Formats the differing conditions, the change in each metric, and the results that only one side
/// has.
pub fn changes(comparison: &Comparison) -> String {
    let mut text = format!("old  {}\n", origin(&comparison.old));
    let _ = writeln!(text, "new  {}", origin(&comparison.new));
    if !comparison.differences.is_empty() {
        text.push_str("\nconditions differ, so the results may not be comparable\n");
        comparison.differences.iter().for_each(|it| text.push_str(&difference(it)));
    }
    text.push_str(&table(&comparison.changes));
    let failure = |it: &Failures| format!("{}: {} in old and {} in new", it.what, it.old, it.new);
    let failures: Vec<String> = comparison.failures.iter().map(failure).collect();
    let unknown: Vec<String> = comparison.unknown_metrics.iter().cloned().collect();
    for (heading, names) in [
        ("only in old", &comparison.only_old),
        ("only in new", &comparison.only_new),
        ("failed rounds", &failures),
        ("not compared: metrics that this version does not know", &unknown),
    ] {
        if !names.is_empty() {
            let _ = write!(text, "\n{heading}\n{}", wrapped(names));
        }
    }
    text
}

/// Formats the regressions found by `--fail-if-worse`.
pub fn regressions<'a>(found: impl Iterator<Item = &'a Change>, percent: f64) -> String {
    let names: Vec<String> = found
        .map(|it| format!("{} {} {} {}", it.system, it.measure.name(), it.case, it.metric))
        .collect();
    if names.is_empty() {
        return String::new();
    }
    format!("\nworse by more than {percent}%\n{}", wrapped(&names))
}

fn origin(origin: &Origin) -> String {
    let file = origin.file.as_ref();
    let mut text = file.map_or("this measurement".to_owned(), |file| file.display().to_string());
    let rounds = if origin.rounds == 1 { "round" } else { "rounds" };
    let _ = write!(text, "\n     {} {rounds}", origin.rounds);
    if !origin.started_at.is_empty() {
        let _ = write!(text, " from {}", origin.started_at);
    }
    if let Some(load) = origin.load_1min_before {
        let _ = write!(text, ", load {} before", number(load));
    }
    text
}

/// Formats a differing condition on one line if it fits, or else with one line per value.
fn difference(it: &Difference) -> String {
    let line = format!("  {it}\n");
    if line.chars().count() <= WIDTH {
        return line;
    }
    let most = WIDTH - "    old  ".len();
    let [old, new] = it.sides().map(|value| {
        let head = head_if_longer(value, most).and_then(|it| head_if_longer(it, most - 3));
        head.map_or_else(|| value.to_owned(), |head| format!("{head}..."))
    });
    format!("  {}\n    old  {old}\n    new  {new}\n", it.condition)
}

fn table(rows: &[Change]) -> String {
    if rows.is_empty() {
        return "\nno metric was measured in both\n".to_owned();
    }
    let mut table = Table::default().columns([""]).numbers(["old", "new", "change"]).columns([""]);
    for row in rows {
        table.row([
            format!("  {}", row.label),
            number(row.old.median),
            number(row.new.median),
            row.difference_percent.map_or_else(|| "-".to_owned(), percent),
            format!("{:<6}  n={}/{}", word(row.finding), row.old.values, row.new.values),
        ]);
    }
    let mut lines = table.lines(Format::Terminal).into_iter();
    let mut text = format!("\n{}\n", lines.next().unwrap_or_default());
    let mut shown = None;
    for (row, line) in rows.iter().zip(lines) {
        let case = (&row.system, row.measure, &row.case);
        if shown != Some(case) {
            let _ = writeln!(text, "{}, {} {}", row.system, row.measure.name(), row.case);
            shown = Some(case);
        }
        let _ = writeln!(text, "{line}");
    }
    text.push_str(&legend(rows));
    text
}

const fn word(finding: Finding) -> &'static str {
    match finding {
        Finding::Better => "better",
        Finding::Worse => "worse",
        Finding::WithinNoise => NOISE,
        Finding::TooFewRounds => UNKNOWN,
    }
}

fn legend(rows: &[Change]) -> String {
    let count = |finding| rows.iter().filter(|row| row.finding == finding).count();
    let mut text = format!(
        "\nmedians of the rounds; {} better, {} worse",
        count(Finding::Better),
        count(Finding::Worse)
    );
    for (finding, mark, meaning) in [
        (Finding::WithinNoise, NOISE, "within noise"),
        (Finding::TooFewRounds, UNKNOWN, "too few rounds to test"),
    ] {
        if count(finding) > 0 {
            let _ = write!(text, "\n{mark}  {}: {meaning}", count(finding));
        }
    }
    text.push('\n');
    text
}

/// Formats a signed percentage, avoiding `-0.0%`.
fn percent(change: f64) -> String {
    if change.abs() < 0.05 {
        "0.0%".to_owned()
    } else if change.abs() < 99.95 {
        format!("{change:+.1}%")
    } else {
        format!("{change:+.0}%")
    }
}

/// Joins `names` with commas and wraps them at [`WIDTH`].
fn wrapped(names: &[String]) -> String {
    let mut text = String::new();
    let mut column = 0;
    for (index, name) in names.iter().enumerate() {
        let comma = if index + 1 < names.len() { "," } else { "" };
        let length = name.chars().count() + comma.len();
        if column > 0 && column + 1 + length > WIDTH {
            text.push('\n');
            column = 0;
        }
        let before = if column == 0 { "  " } else { " " };
        let _ = write!(text, "{before}{name}{comma}");
        column += before.len() + length;
    }
    text.push('\n');
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::compare::compare;
    use crate::compare::tests::bench;

    #[test]
    fn report_lists_differing_conditions_first_and_fits_80_columns() {
        let old = [
            ("a", "start", "cold", "cold_start_ms", &[99.0, 100.0, 101.0][..]),
            ("a", "produce", "1KiB", "throughput_mb_per_s", &[39.0, 40.0, 41.0]),
            ("a", "produce", "1KiB", "throughput_records_per_s", &[39_000.0]),
            ("a", "latency", "500/s", "ack_p50_ms", &[5.0, 6.0, 7.0]),
            ("b", "latency", "500/s", "ack_p50_ms", &[5.0, 6.0, 7.0]),
        ];
        let mut new = old;
        new[0].4 = &[299.0, 300.0, 301.0];
        new[1].4 = &[49.0, 50.0, 51.0];
        new[3].4 = &[5.9, 6.0, 6.1];
        new[4].3 = "";
        let (mut old, mut new) = (bench(&old), bench(&new));
        old.machine = json!({ "cores": 2, "cpu_model": "x".repeat(90) });
        new.machine = json!({ "cores": 4, "cpu_model": "y" });
        old.file = Some("old.json".into());
        old.started_at = "2026-01-02T03:04:05.678Z".into();
        let text = changes(&compare(&old, &new));
        let cpu = format!("    old  {}...", "x".repeat(68));
        let expected = [
            "old  old.json",
            "     3 rounds from 2026-01-02T03:04:05.678Z, load 0.50 before",
            "new  this measurement",
            "     3 rounds, load 0.50 before",
            "",
            "conditions differ, so the results may not be comparable",
            "  machine.cores: 2 -> 4",
            "  machine.cpu_model",
            &cpu,
            "    new  y",
            "",
            "                                         old    new  change",
            "a, start cold",
            "  first process to acks=all write, ms    100    300   +200%  worse   n=3/3",
            "a, produce 1KiB",
            "  throughput, MB/s                      40.0   50.0  +25.0%  better  n=3/3",
            "  throughput, records/s                39000  39000    0.0%  ?       n=1/1",
            "a, latency 500/s",
            "  send to ack p50, ms                   6.00   6.00    0.0%  ~       n=3/3",
            "",
            "medians of the rounds; 1 better, 1 worse",
            "~  1: within noise",
            "?  1: too few rounds to test",
            "",
            "only in old",
            "  b",
            "",
            "failed rounds",
            "  b latency 500/s: 0 in old and 3 in new",
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
    }

    #[test]
    fn names_wrap_at_line_width_and_percentages_are_rounded() {
        let name = "n".repeat(37);
        let names = vec![name.clone(); 3];
        assert_eq!(wrapped(&names), format!("  {name}, {name},\n  {name}\n"));
        assert_eq!([-0.01, 5.0, -99.96, 1234.5].map(percent), ["0.0%", "+5.0%", "-100%", "+1234%"]);
    }
}
