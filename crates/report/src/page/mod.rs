//! The HTML report of a run: a self-contained page that shows faults, client impact and violations,
//! and works offline.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `rates.rs` | throughput, latency and consumer lag over time | yes |
//! | `lanes.rs` | timeline of individual operations | yes |
//! | `partitions.rs` | replicas, leaders, ISRs and consumers per partition | yes |
//! | `application.rs` | an application's backlog and partition owners | yes |
//! | `episodes.rs` | the episodes of a steered run | yes |
//! | `known.rs` | the descriptions of known issues | yes |
//! | `terms.rs` | the meanings of anomalies and other names | yes |
//! | `mod.rs` | assembles the page | yes |
//! | `stored.rs` | the report of a stored run | no |
//! | `head.rs` | the head and the links of pages without scripts | yes |
//! | `svg.rs` | SVG chart | yes |
//! | `page.html`, `page.css`, `page.js` | browser code | |
//!
//! Charts use uPlot, which is vendored in `uplot/` with its license.

mod application;
mod episodes;
mod head;
mod known;
mod lanes;
mod last_stable;
mod partitions;
mod rates;
mod stored;
mod svg;
mod terms;

use std::collections::{BTreeMap, BTreeSet};

use application::{Application, application};
use checkers::{CheckReport, Example, SHORTAGE, SituationReport, Validity, times_of};
use cluster::Syntax;
use diagnosis::anomaly_order::rank;
use diagnosis::history_lines::source_of;
use episodes::{Episode, episodes};
use history::combination::{FollowerState, PartitionEvent};
use history::risky_state::RiskyState;
use known::Description;
use lanes::{Lanes, lanes};
use nemesis::FaultKind;
use nemesis::{describe_traffic, display_name};
use partitions::{Partition, chart_of, partitions};
use rates::{Rates, rates, rounded};
use serde::Serialize;

use crate::explain::{
    Context, Diagnosis, Explanation, Screen, diagnose_with_configs, explain, subjects,
};
use crate::fault_context::{self, from_requests, requested_ns, time_with_fault};
use crate::permissions::{example_text, occurrences};
use crate::verdict_summary::summary_rows;
pub use head::{head, inert, url_path};
pub use known::Known;
pub use stored::{leave_page, page_of_input, page_of_run};
pub use svg::svg_chart;

const TEMPLATE: &str = include_str!("page.html");
pub const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");
const PLOTS: &str = include_str!("uplot/uPlot.iife.min.js");
const PLOTS_STYLE: &str = include_str!("uplot/uPlot.min.css");

/// Maximum number of timelines. Each one scans the node logs.
const MAX_EXPLANATIONS: usize = 6;

/// Maximum number of ranges listed for one cause.
const MAX_RANGES: usize = 1_000;

/// The report's header.
#[derive(Debug, Default)]
struct Header {
    title: String,
    /// Name-value pairs, such as the broker count and the seed.
    facts: Vec<(String, String)>,
    /// Start time in RFC 3339 format, if known.
    started_at: Option<String>,
    /// True if the run is in progress, which makes the page refresh itself.
    in_progress: bool,
    /// The command that prints the full details.
    command: String,
    notices: crate::Notices,
    descriptions: Vec<Description>,
    overview: Option<Screen>,
}

/// The axes of the table of combinations, each entry with its meaning, and its cells by name.
#[derive(Serialize)]
struct Combinations<'a> {
    states: Vec<(&'static str, &'static str)>,
    events: Vec<(&'static str, &'static str)>,
    cells: &'a BTreeMap<String, SituationReport>,
}

impl<'a> Combinations<'a> {
    fn of(verdict: &'a checkers::Verdict) -> Self {
        Self {
            states: FollowerState::ALL.iter().map(|it| (it.name(), it.meaning())).collect(),
            events: PartitionEvent::ALL.iter().map(|it| (it.name(), it.meaning())).collect(),
            cells: &verdict.combinations,
        }
    }
}

/// The JSON data embedded in the page.
#[derive(Serialize)]
struct Data<'a> {
    title: &'a str,
    valid: String,
    headline: String,
    #[serde(flatten)]
    notices: &'a crate::Notices,
    descriptions: &'a [Description],
    terms: Vec<(&'a str, &'static str)>,
    overview: &'a Option<Screen>,
    findings: Vec<Finding<'a>>,
    summary: Vec<(&'static str, String)>,
    /// The results that color rows of `summary`, by label.
    guarantees: BTreeMap<&'static str, Option<String>>,
    checks: &'a BTreeMap<String, CheckReport>,
    /// The name, description and result of each risky state.
    #[serde(rename = "situations")]
    risky_states: Vec<(&'a str, &'static str, &'a SituationReport)>,
    combinations: Combinations<'a>,
    facts: &'a [(String, String)],
    started_at: &'a Option<String>,
    command: &'a str,
    duration_s: f64,
    operations: u64,
    events: u64,
    /// Duration and start of the longest gap between acknowledged sends, in seconds.
    gap: Option<(f64, f64)>,
    reasons: Vec<String>,
    warnings: Vec<String>,
    anomalies: Vec<AnomalyView<'a>>,
    faults: Vec<Fault<'a>>,
    episodes: Vec<Episode>,
    errors: Vec<(String, u64)>,
    application: Option<Application<'a>>,
    rates: Rates,
    lanes: Lanes,
    partitions: &'a [Partition],
    /// The partition that is charted first. `None` if a lane failed whose partitions have no chart.
    first_partition: Option<&'a str>,
    /// The charted partition of each failed lane, by the key of its examples.
    lane_partitions: BTreeMap<&'a str, &'a str>,
}

#[derive(Serialize)]
struct Finding<'a> {
    #[serde(flatten)]
    diagnosis: &'a Diagnosis,
    extent: String,
    /// The explanation with its timeline. Only the first finding of each cause has one.
    explanation: Option<&'a Explanation>,
}

#[derive(Serialize)]
struct AnomalyView<'a> {
    name: &'a str,
    count: u64,
    /// `allowed` if Kafka's guarantees permit the anomaly, `inconclusive`, or empty for a
    /// violation.
    status: &'static str,
    examples: Vec<ExampleView<'a>>,
}

#[derive(Serialize)]
struct ExampleView<'a> {
    text: String,
    /// Start time and the fault that was active then.
    when: Option<String>,
    key: &'a Option<String>,
    /// Supporting history line numbers.
    lines: Vec<u64>,
    /// The locations of those events in imported files.
    sources: Vec<String>,
    explanation: Option<&'a Explanation>,
    /// Start of the example's time range in seconds, or `None` if no cited event has a time.
    from: Option<f64>,
    to: Option<f64>,
}

#[derive(Serialize)]
struct Fault<'a> {
    /// The label of its row in the chart.
    name: &'a str,
    /// The fault with its target, as a step of a scenario.
    step: String,
    target: &'a Option<String>,
    /// A shorter form of `target`, for a fault on messages or links.
    label: Option<String>,
    from: f64,
    to: f64,
    healed: bool,
}

fn page(context: &Context, header: &Header) -> Result<String, serde_json::Error> {
    let Context { history, verdict, .. } = *context;
    let (mut diagnoses, mut explanations) = (Vec::new(), Vec::new());
    if !header.in_progress {
        diagnoses = diagnose_with_configs(history, verdict, context.run_dir);
        let subjects = subjects(history, verdict, &diagnoses, None).unwrap_or_default();
        explanations
            .extend(subjects.into_iter().take(MAX_EXPLANATIONS).map(|it| explain(context, it)));
    }
    let causes = diagnoses.chunk_by(|a, b| a.cause == b.cause);
    let shown = causes.flat_map(|group| group.iter().take(MAX_RANGES));
    let findings = shown.filter(|it| it.is_informative()).map(|diagnosis| Finding {
        diagnosis,
        extent: diagnosis.extent(),
        explanation: explanations.iter().find(|it| it.subject.diagnoses.first() == Some(diagnosis)),
    });
    let examples = verdict.anomalies.values().flat_map(|found| &found.examples);
    let cited: BTreeSet<u64> = examples.flat_map(|example| example.ops.iter().copied()).collect();
    let explained = diagnoses.iter().take(MAX_RANGES).filter_map(Diagnosis::replicated_partition);
    let violated = verdict.anomalies.values().filter(|found| found.valid != Validity::True);
    let affected: BTreeSet<String> = violated
        .flat_map(|found| &found.examples)
        .filter_map(|it| it.key.clone())
        .chain(explained.map(str::to_owned))
        .collect();
    let evidence = diagnoses.iter().flat_map(|diagnosis| diagnosis.events.iter().copied());
    let times = times_of(history, cited.iter().copied().chain(evidence));
    let stats = &verdict.stats;
    let errors = history.errors.iter().map(|((function, code), count)| {
        (format!("{} {code}", history.functions.get(*function)), *count)
    });
    let risky_states = verdict.situations.iter().map(|(name, report)| {
        (name.as_str(), RiskyState::named(name).map_or("", RiskyState::description), report)
    });
    let partitions = &partitions(history, &affected);
    let of_lanes = diagnoses.iter().filter(|it| it.lane.is_some());
    // The first diagnosis of a lane takes precedence.
    let lane_partitions =
        of_lanes.rev().filter_map(|it| it.partition.as_deref().zip(chart_of(it, partitions)));
    let data = Data {
        title: &header.title,
        valid: verdict.valid.to_string(),
        headline: verdict.headline(),
        notices: &header.notices,
        descriptions: &header.descriptions,
        terms: terms::terms(verdict),
        overview: &header.overview,
        findings: findings.collect(),
        summary: summary_rows(verdict),
        guarantees: [
            ("durability", verdict.durability.as_ref().map(|it| it.valid.to_string())),
            ("visibility", verdict.visibility.as_ref().map(|it| it.valid.to_string())),
        ]
        .into(),
        checks: &verdict.checks,
        combinations: Combinations::of(verdict),
        risky_states: risky_states.collect(),
        facts: &header.facts,
        started_at: &header.started_at,
        command: &header.command,
        duration_s: seconds(history.duration_ns),
        operations: stats.operations,
        events: history.events,
        gap: stats.availability.map(|gap| (seconds(gap.longest_gap_ns), seconds(gap.start_ns))),
        reasons: verdict.reasons_with_lines(),
        warnings: verdict.warnings_with_lines(),
        anomalies: anomalies(context, &explanations, &times),
        faults: faults(context),
        episodes: episodes(history),
        errors: errors.collect(),
        application: application(history),
        rates: rates(history),
        lanes: lanes(history, &cited),
        partitions,
        first_partition: first_partition(&diagnoses, partitions),
        lane_partitions: lane_partitions.collect(),
    };
    let refresh =
        if header.in_progress { "<meta http-equiv=\"refresh\" content=\"5\">" } else { "" };
    let data = inert_json(&serde_json::to_string(&data)?);
    // Escape `<` so that the data cannot close its script element.
    let data = data.replace('<', "\\u003c");
    let parts = [
        ("refresh", refresh),
        ("title", &escaped(&inert(&header.title))),
        ("plots-style", PLOTS_STYLE),
        ("style", STYLE),
        ("plots", PLOTS),
        ("script", SCRIPT),
        ("data", &data),
    ];
    let part = |name| parts.iter().find(|(known, _)| *known == name).map(|(_, part)| *part);
    Ok(Syntax::BRACES.expand(TEMPLATE, part))
}

/// Returns the partition of the main diagnosis, or else the most affected one, unless a lane failed.
fn first_partition<'a>(diagnoses: &[Diagnosis], partitions: &'a [Partition]) -> Option<&'a str> {
    let main = diagnoses.iter().find(|it| it.is_informative()).or(diagnoses.first());
    let other = partitions.first().filter(|_| main.is_none_or(|it| it.lane.is_none()));
    main.and_then(|it| chart_of(it, partitions)).or(other.map(|it| it.key.as_str()))
}

/// Returns the label of a fault's row. `intercept` is the name of a flag's value, and of no step.
fn row_name(fault: &str) -> &str {
    let rows = [
        (FaultKind::INTERCEPT, "node messages"),
        (FaultKind::INTERCEPT_CLIENTS, "client messages"),
    ];
    rows.iter().find(|it| it.0.to_string() == fault).map_or(display_name(fault), |it| it.1)
}

fn faults<'a>(context: &Context<'a>) -> Vec<Fault<'a>> {
    let attempts = context.history.all_faults().attempts.iter();
    let labels: BTreeMap<String, String> = attempts
        .filter_map(|it| it.describe_targets().zip(describe_traffic(&it.targets)))
        .collect();
    let faults = context.verdict.stats.fault_windows.iter().map(|window| Fault {
        name: row_name(&window.fault),
        step: fault_context::name(window),
        target: &window.target,
        label: window.target.as_ref().and_then(|target| labels.get(target)).cloned(),
        from: seconds(requested_ns(context.history, window)),
        to: seconds(window.end_ns),
        healed: window.healed,
    });
    faults.collect()
}

fn seconds(ns: u64) -> f64 {
    rounded(ns as f64 / 1e9)
}

/// Like [`inert`], for JSON, in which control characters are escapes. Tabs and line breaks stay.
fn inert_json(json: &str) -> String {
    // An escaped backslash is the only escape after which another may seem to start.
    let parts = json.split("\\\\").map(|part| {
        let mut pieces = part.split("\\u00");
        let first = pieces.next().unwrap_or_default().to_owned();
        let part = pieces.fold(first, |all, it| all + "\u{fffd}" + it.get(2..).unwrap_or_default());
        ["\\b", "\\f", "\\r"].iter().fold(part, |part, it| part.replace(it, "\u{fffd}"))
    });
    inert(&parts.collect::<Vec<_>>().join("\\\\"))
}

/// Escapes text for HTML element content.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Prepares the anomalies for display, violations first.
fn anomalies<'a>(
    context: &Context<'a>,
    explanations: &'a [Explanation],
    times: &BTreeMap<u64, u64>,
) -> Vec<AnomalyView<'a>> {
    let Context { history, verdict, .. } = *context;
    let faults = from_requests(history, &verdict.stats.fault_windows);
    let example_view = |example: &'a Example| {
        let explanation = explanations.iter().find(|it| it.subject.text == example.text);
        let times_of =
            |events: &'a [u64]| events.iter().filter_map(|index| times.get(index).copied());
        // Prefer the time from the diagnosis, which is more useful than the time of the last poll
        // that missed the record.
        let diagnosis = explanation.and_then(|it| it.subject.diagnoses.first());
        let span = times_of(diagnosis.map_or(&example.ops, |it| &it.events));
        let time_ns = times_of(&example.ops).next();
        ExampleView {
            text: example_text(example, &verdict.permissions),
            when: time_ns.map(|time_ns| time_with_fault(time_ns, &faults)),
            key: &example.key,
            lines: example.ops.iter().map(|index| index + 1).collect(),
            sources: example.ops.iter().filter_map(|index| source_of(history, *index)).collect(),
            explanation,
            from: span.clone().min().map(seconds),
            to: span.max().map(seconds),
        }
    };
    let mut anomalies: Vec<_> =
        verdict.anomalies.iter().filter(|(name, _)| *name != SHORTAGE).collect();
    anomalies.sort_by_key(|(name, anomaly)| rank(name, anomaly));
    let views = anomalies.into_iter().map(|(name, anomaly)| AnomalyView {
        name,
        count: occurrences(name, anomaly, &verdict.permissions),
        status: match anomaly.valid {
            Validity::False => "",
            Validity::Unknown => "inconclusive",
            Validity::True => "allowed",
        },
        examples: anomaly.examples.iter().map(example_view).collect(),
    });
    views.collect()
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
        let history = history::History::read(text.as_bytes()).unwrap();
        let verdict = diagnosis::judge(&history, &checkers::Options::default());
        let header = Header { title: "{{data}} <i>".to_owned(), ..Header::default() };
        let context = Context {
            history: &history,
            verdict: &verdict,
            history_file: "h",
            run_dir: None,
            started_ns: None,
        };
        let page = page(&context, &header).unwrap();
        assert!(!page.contains("<b>-0") && !page.contains("<img") && !page.contains("<i>"));
        assert!(page.contains("<title>{{data}} &lt;i&gt;</title>"));
        assert_eq!(page.matches("</script>").count(), 4, "the template has four scripts");
    }

    #[test]
    fn only_a_failure_outside_the_lanes_falls_back_to_the_most_affected_partition() {
        use diagnosis::FailedLane;
        let charted = [Partition { key: "t-0".to_owned(), ..Partition::default() }];
        let lane = FailedLane { topic: "lane-a".into(), partition: None, signature: String::new() };
        let first = |lane| first_partition(&[Diagnosis { lane, ..Diagnosis::default() }], &charted);
        assert_eq!([first(None), first(Some(lane))], [Some("t-0"), None]);
    }

    #[test]
    fn faults_on_messages_have_rows_in_plain_words() {
        let names = ["intercept", "intercept-clients", "kill"].map(row_name);
        assert_eq!(names, ["node messages", "client messages", "kill"]);
    }

    #[test]
    fn data_has_no_character_that_reorders_text_or_controls_a_terminal() {
        let json = serde_json::to_string("a\u{202e}\u{1b}[0m\r\n\\u001b\\\u{7}").unwrap();
        let text: String = serde_json::from_str(&inert_json(&json)).unwrap();
        assert_eq!(text, "a\u{fffd}\u{fffd}[0m\u{fffd}\n\\u001b\\\u{fffd}");
    }

    #[test]
    fn page_and_terminal_keep_an_index_that_a_reason_quotes() {
        let failed = serde_json::json!({ "key": "t-0", "reason": "end index 70" });
        let history = crate::fixture::Fixture::default().observe("disk-unread", failed).history();
        let verdict = diagnosis::judge(&history, &checkers::Options::default());
        let context = Context {
            history: &history,
            verdict: &verdict,
            history_file: "h",
            run_dir: None,
            started_ns: None,
        };
        let terminal = crate::terminal::verdict_report(
            &verdict,
            &[],
            &crate::Notices::default(),
            crate::terminal::Shown::All,
        );
        for text in [page(&context, &Header::default()).unwrap(), terminal] {
            let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(text.contains("(line 1): end index 70"), "{text}");
        }
    }
}
