//! The HTML report of a run: a self-contained page that shows faults, client impact and violations,
//! and works offline.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `rates.rs` | throughput, latency and consumer lag over time | yes |
//! | `lanes.rs` | timeline of individual operations | yes |
//! | `partitions.rs` | replicas, leaders, ISRs and consumers per partition | yes |
//! | `mod.rs` | assembles the page | yes |
//! | `stored.rs` | the report of a stored run | no |
//! | `picture.rs` | SVG chart | yes |
//! | `page.html`, `page.css`, `page.js` | browser code | |
//!
//! Charts use uPlot, which is vendored in `uplot/` with its license.

mod lanes;
mod partitions;
mod picture;
mod rates;
mod stored;

use std::collections::{BTreeMap, BTreeSet};

use checkers::{CheckReport, SHORTAGE, Validity, Verdict, times_of};
use history::History;
use serde::Serialize;

use crate::report::anomaly_order::rank;
use crate::report::explain::Story;
use crate::report::history_lines::by_line;
use crate::report::moment::moment;
use crate::report::verdict_summary::summary_rows;
use lanes::{Lanes, lanes};
use partitions::{Partition, partitions};
pub(crate) use picture::picture;
use rates::{Rates, rates, rounded};
pub(crate) use stored::{leave_page, page_of_history, page_of_run};

const FRAME: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");
const PLOTS: &str = include_str!("uplot/uPlot.iife.min.js");
const PLOTS_STYLE: &str = include_str!("uplot/uPlot.min.css");

/// The report's header.
#[derive(Clone, Debug, Default)]
struct About {
    title: String,
    /// Name-value pairs, such as the broker count and the seed.
    facts: Vec<(String, String)>,
    /// Start time in RFC 3339 format, if known.
    begun_at: Option<String>,
    /// True if the run is in progress, which makes the page refresh itself.
    goes_on: bool,
    /// The command that prints the full details.
    again: String,
}

/// The JSON data embedded in the page.
#[derive(Serialize)]
struct Data<'a> {
    title: &'a str,
    valid: String,
    headline: String,
    summary: Vec<(&'static str, String)>,
    checks: &'a BTreeMap<String, CheckReport>,
    facts: &'a [(String, String)],
    begun_at: &'a Option<String>,
    again: &'a str,
    duration_s: f64,
    operations: u64,
    events: u64,
    /// Duration and start of the longest gap between acknowledged sends, in seconds.
    gap: Option<(f64, f64)>,
    reasons: Vec<String>,
    warnings: Vec<String>,
    anomalies: Vec<Found<'a>>,
    faults: Vec<Fault<'a>>,
    errors: Vec<(String, u64)>,
    rates: Rates,
    lanes: Lanes,
    partitions: Vec<Partition>,
}

#[derive(Serialize)]
struct Found<'a> {
    name: &'a str,
    count: u64,
    /// `allowed` if Kafka's guarantees permit the anomaly, `inconclusive`, or empty for a
    /// violation.
    weight: &'static str,
    examples: Vec<Shown<'a>>,
    /// Explanation of the first example.
    story: Option<&'a Story>,
}

#[derive(Serialize)]
struct Shown<'a> {
    text: String,
    /// Start time and the fault that was active then.
    when: Option<String>,
    key: &'a Option<String>,
    /// Supporting history line numbers.
    lines: Vec<u64>,
    /// Start of the example's time range in seconds, or `None` if no cited event has a time.
    from: Option<f64>,
    to: Option<f64>,
}

#[derive(Serialize)]
struct Fault<'a> {
    name: &'a str,
    target: &'a Option<String>,
    from: f64,
    to: f64,
    healed: bool,
}

/// Renders the report. `stories` holds any explanations of the anomalies' first examples.
fn page(
    history: &History,
    verdict: &Verdict,
    stories: &[Story],
    about: &About,
) -> Result<String, serde_json::Error> {
    let examples = || verdict.anomalies.values().flat_map(|found| &found.examples);
    let cited: BTreeSet<u64> = examples().flat_map(|example| example.ops.iter().copied()).collect();
    let keys: BTreeSet<String> = examples().filter_map(|example| example.key.clone()).collect();
    let decided = stories.iter().filter_map(|story| story.cause.as_ref());
    let decided = decided.flat_map(|cause| cause.lines.iter().map(|line| line - 1));
    let times = times_of(history, cited.iter().copied().chain(decided));
    let stats = &verdict.stats;
    let errors = history.errors.iter().map(|((function, code), count)| {
        (format!("{} {code}", history.functions.get(*function)), *count)
    });
    let data = Data {
        title: &about.title,
        valid: verdict.valid.to_string(),
        headline: verdict.headline(),
        summary: summary_rows(verdict),
        checks: &verdict.checks,
        facts: &about.facts,
        begun_at: &about.begun_at,
        again: &about.again,
        duration_s: seconds(history.duration_ns),
        operations: stats.operations,
        events: history.events,
        gap: stats.availability.map(|gap| (seconds(gap.longest_gap_ns), seconds(gap.start_ns))),
        reasons: verdict.reasons().iter().map(|reason| by_line(reason)).collect(),
        warnings: stats.warnings.iter().map(|warning| by_line(warning)).collect(),
        anomalies: anomalies(verdict, stories, &times),
        faults: stats
            .fault_windows
            .iter()
            .map(|window| Fault {
                name: &window.fault,
                target: &window.target,
                from: seconds(window.start_ns),
                to: seconds(window.end_ns),
                healed: window.healed,
            })
            .collect(),
        errors: errors.collect(),
        rates: rates(history),
        lanes: lanes(history, &cited),
        partitions: partitions(history, &keys),
    };
    let refresh = if about.goes_on { "<meta http-equiv=\"refresh\" content=\"5\">" } else { "" };
    // Escape `<` so that the data cannot close its script element.
    let data = serde_json::to_string(&data)?.replace('<', "\\u003c");
    let parts = [
        ("{{refresh}}", refresh),
        ("{{title}}", &escaped(&about.title)),
        ("{{plots-style}}", PLOTS_STYLE),
        ("{{style}}", STYLE),
        ("{{plots}}", PLOTS),
        ("{{script}}", SCRIPT),
        ("{{data}}", &data),
    ];
    let mut page = String::with_capacity(data.len() + 100_000);
    let mut rest = FRAME;
    // Substitute in template order, so that inserted text is never scanned for placeholders.
    for (mark, part) in parts {
        let (before, behind) = rest.split_once(mark).unwrap_or((rest, ""));
        page.extend([before, part]);
        rest = behind;
    }
    page.push_str(rest);
    Ok(page)
}

fn seconds(ns: u64) -> f64 {
    rounded(ns as f64 / 1e9)
}

/// Escapes text for HTML element content.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Prepares the anomalies for display, violations first.
fn anomalies<'a>(
    verdict: &'a Verdict,
    stories: &'a [Story],
    times: &BTreeMap<u64, u64>,
) -> Vec<Found<'a>> {
    let mut anomalies: Vec<_> = verdict.anomalies.iter().collect();
    anomalies.sort_by_key(|(name, anomaly)| rank(name, anomaly));
    let found =
        anomalies.into_iter().filter(|(name, _)| *name != SHORTAGE).map(|(name, anomaly)| Found {
            name,
            count: anomaly.count,
            weight: match anomaly.valid {
                Validity::False => "",
                Validity::Unknown => "inconclusive",
                Validity::True => "allowed",
            },
            examples: anomaly
                .examples
                .iter()
                .map(|example| {
                    // The time of the root cause is more useful than that of the last poll that
                    // missed the record.
                    let story = stories.iter().find(|story| story.subject.cited == example.ops);
                    let span = story.map(|story| span_of(story, times)).unwrap_or_default();
                    let at = || example.ops.iter().filter_map(|index| times.get(index).copied());
                    let (from, to) = span.unwrap_or_else(|| (at().min(), at().max()));
                    Shown {
                        text: by_line(&example.text),
                        // Verdicts stored by older releases have no `time_ns`.
                        when: example
                            .time_ns
                            .or_else(|| at().min())
                            .map(|time_ns| moment(time_ns, &verdict.stats.fault_windows)),
                        key: &example.key,
                        lines: example.ops.iter().map(|index| index + 1).collect(),
                        from: from.map(seconds),
                        to: to.map(seconds),
                    }
                })
                .collect(),
            story: stories
                .iter()
                .find(|story| story.subject.anomaly.as_ref().is_some_and(|of| of == name)),
        });
    found.collect()
}

/// Returns the time range that is relevant to an explanation.
fn span_of(story: &Story, times: &BTreeMap<u64, u64>) -> Option<(Option<u64>, Option<u64>)> {
    if story.subject.record.is_none() {
        return story.subject.time.as_ref().map(|time| (Some(*time.start()), Some(*time.end())));
    }
    let lines = &story.cause.as_ref()?.lines;
    let at = || lines.iter().filter_map(|line| times.get(&(line - 1)).copied());
    Some((at().min(), at().max()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_escapes_html_in_partitions_errors_and_title() {
        let text = concat!(
            r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"send","value":[["send","</script><b>-0",1]]}"#,
            "\n",
            r#"{"index":1,"time":5,"process":0,"type":"fail","f":"send","value":[["send","</script><b>-0",1]],"error":"<img src=x>: y"}"#,
            "\n",
        );
        let history = History::read(text.as_bytes()).unwrap();
        let verdict = checkers::judge(&history);
        let about = About { title: "{{data}} <i>".to_owned(), ..About::default() };
        let page = page(&history, &verdict, &[], &about).unwrap();
        assert!(!page.contains("<b>-0") && !page.contains("<img") && !page.contains("<i>"));
        assert!(page.contains("<title>{{data}} &lt;i&gt;</title>"));
        assert_eq!(page.matches("</script>").count(), 4, "its own four");
    }
}
