//! `highwater runs` and `show`, and helpers for loading stored runs.

use std::fmt::Write as _;
use std::path::Path;

use campaign::known::notices;
use campaign::migrate::REPORT;
use campaign::night::stored_report;
use campaign::reporting::Extent;
use checkers::{Verdict, counted};
use report::Notices;
use report::explain::{diagnose, diagnose_run};
use report::offset_events::{PartitionOffset, events_at, offset_report};
use report::plain_text::sanitized;
use report::terminal::{Shown, run_report, verdict_report};
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use rig::store::build::software_name;
use rig::store::campaign_dir::CampaignDir;
use rig::store::input::Input;
use rig::store::{self, RunDir};
use serde::Serialize;
use serde_json::{Value, json};

use crate::cli::{Format, RunsArgs, ShowArgs, campaigns};
use crate::known_issues::notices_for;

/// Lists the stored runs and campaigns, or the runs of one campaign.
pub(super) fn runs(args: &RunsArgs) -> Result<Exit, Failure> {
    let results = &args.results;
    if let Some(name) = &args.campaign {
        let campaign = CampaignDir::find(results, name).ok_or_else(|| {
            let name = name.display();
            Failure::bad_data(format!("`{name}` is not a night, a hunt or another campaign"))
        })?;
        return runs_of(&campaign, args.format);
    }
    let rows: Vec<Value> = store::list(results).map_err(bad_data)?.iter().map(row).collect();
    if args.format == Format::Json {
        return print_json(&rows).map(|()| Exit::Valid);
    }
    let mut text = lines(&rows);
    for campaign in CampaignDir::list(results) {
        let result = match stored_report(&campaign.path) {
            Ok(Some(report)) => report.headline(),
            Ok(None) => counted(campaign.runs().len() as u64, "stored run"),
            Err(failure) => sanitized(&failure.message),
        };
        let name = sanitized(&short_name(&campaign.path));
        let _ = writeln!(text, "{name:<48} {:<14} {result}", campaign.kind);
    }
    if text.is_empty() {
        let _ = writeln!(text, "no runs under {}", results.display());
    }
    print(&text)?;
    Ok(Exit::Valid)
}

/// Lists the runs of `campaign` by their paths.
fn runs_of(campaign: &CampaignDir, format: Format) -> Result<Exit, Failure> {
    let mut rows: Vec<Value> = campaign.runs().iter().map(row).collect();
    for row in &mut rows {
        row["run"] = row["path"].clone();
    }
    match format {
        Format::Json => print_json(&rows)?,
        Format::Human if rows.is_empty() => {
            print(&format!(
                "the {} in {} has kept no runs",
                campaign.kind,
                campaign.path.display()
            ))?;
        }
        Format::Human => print(&lines(&rows))?,
    }
    Ok(Exit::Valid)
}

fn lines(rows: &[Value]) -> String {
    let mut text = String::new();
    for row in rows {
        let field = |name: &str| sanitized(row[name].as_str().unwrap_or_default());
        let _ = writeln!(
            text,
            "{:<48} {:<14} {:<10} seed {:<18} {}",
            field("run"),
            field(if row["build"].is_null() { "system" } else { "build" }),
            field("verdict"),
            row["seed"],
            field("anomalies")
        );
    }
    text
}

/// Returns `NAME/TIMESTAMP`.
fn short_name(path: &Path) -> String {
    let parent = path.parent().and_then(Path::file_name).unwrap_or_default();
    format!("{}/{}", parent.display(), path.file_name().unwrap_or_default().display())
}

fn row(run: &RunDir) -> Value {
    let path = run.path();
    let test = run.read_test();
    let (system, seed) = match &test {
        Ok(test) => (test.plan.cluster.label(), test.plan.seed.into()),
        Err(error) => (format!("? ({error:#})"), Value::Null),
    };
    let cluster = test.as_ref().ok().map(|test| &test.plan.cluster);
    let found = run.read_verdict().ok().flatten();
    let found: Vec<&str> = found.iter().flat_map(Verdict::broken).collect();
    let (verdict, anomalies) = match run.read_verdict() {
        Ok(Some(verdict)) => {
            let names: Vec<&str> = verdict.anomalies.keys().map(String::as_str).collect();
            (verdict.valid.to_string(), names.join(" "))
        }
        Ok(None) => ("none".into(), "no verdict; run `highwater check`".into()),
        Err(error) => ("broken".into(), format!("{error:#}")),
    };
    json!({
        "run": short_name(path),
        "system": system,
        "build": test.as_ref().ok().map(|it| software_name(&it.plan.cluster, it.build.as_ref())),
        "seed": seed,
        "verdict": verdict,
        "anomalies": anomalies,
        "path": path,
        "started_at": test.as_ref().ok().map(|test| &test.started_at),
        "system_name": cluster.filter(|it| it.existing.is_none()).map(|cluster| cluster.system),
        "system_version": cluster.filter(|it| it.existing.is_none()).map(|cluster| &cluster.version),
        "backend": cluster.map(|cluster| cluster.backend),
        "workload": test.as_ref().ok().map(|test| &test.plan.workload),
        "broken": found,
    })
}

/// Prints the report of a history, or the events for the offset given with `--at`.
pub(super) fn show(args: &ShowArgs) -> Result<Exit, Failure> {
    if let (Some(campaign), None) = (campaigns::named(&args.results, &args.input.paths), &args.at) {
        return show_campaign(&campaign, args);
    }
    if let (None, Some(finding)) = (&args.at, campaigns::finding(&args.results, &args.input.paths)?)
    {
        return show_run(&RunDir::open(finding.run), args);
    }
    // A stored run has a report even if its history is missing.
    if let ([path], None) = (args.input.paths.as_slice(), &args.at)
        && (!path.is_file() || store::run_of_file(path).is_some())
        && let Ok(run) = store::find(&args.results, &path.to_string_lossy())
        && run.path().join("test.json").exists()
    {
        return show_run(&run, args);
    }
    let input = args.input.load(&args.results)?;
    if let Some(at) = &args.at {
        return show_offset(&input, at, args.format);
    }
    let Input { path, history, verdict, .. } = &input;
    let diagnoses = diagnose(history, verdict);
    let shown = if args.all { Shown::All } else { Shown::FirstOf("add --all") };
    let known = notices_of(&input);
    match args.format {
        Format::Human => print(&verdict_report(verdict, &diagnoses, &known, shown))?,
        Format::Json => print_json(&json!({
            "path": path,
            "test": null,
            "verdict": verdict,
            "diagnoses": diagnoses,
            "known_issues": known.known_issues,
        }))?,
    }
    Ok(Exit::Valid)
}

/// Says which violations of `input` are known issues of Kafka.
pub(super) fn notices_of(input: &Input) -> Notices {
    notices(&input.history, &input.verdict, input.run_dir.as_ref().map(RunDir::path))
}

/// Prints the report of a night or a hunt. Other campaigns have none, and list their runs.
fn show_campaign(campaign: &CampaignDir, args: &ShowArgs) -> Result<Exit, Failure> {
    let Some(report) = stored_report(&campaign.path)? else {
        return runs_of(campaign, args.format);
    };
    let extent = if args.all { Extent::WithDetails } else { Extent::Brief };
    match args.format {
        Format::Json => print_json(&REPORT.stamp(&report))?,
        Format::Human => print(&report.text(&campaign.path, extent))?,
    }
    Ok(Exit::Valid)
}

fn show_run(run: &RunDir, args: &ShowArgs) -> Result<Exit, Failure> {
    let test = run.read_test().map_err(bad_data)?;
    let verdict = run.read_verdict().map_err(bad_data)?;
    let known = verdict.as_ref().map_or_default(|it| notices_for(run, it));
    if args.format == Format::Json {
        let diagnoses = verdict.as_ref().map_or_default(|it| diagnose_run(run, it));
        print_json(&json!({
            "path": run.path(),
            "test": test,
            "verdict": verdict,
            "diagnoses": diagnoses,
            "known_issues": known.known_issues,
        }))?;
        return Ok(Exit::Valid);
    }
    match verdict {
        Some(verdict) => print(&run_report(run, &test, &verdict, &known, args.all))?,
        None => print(&format!(
            "{}: started {}, seed {}; the run has no verdict\nto check its partial history: highwater check {0}",
            run.path().display(),
            test.started_at,
            test.plan.seed
        ))?,
    }
    Ok(Exit::Valid)
}

fn show_offset(input: &Input, at: &PartitionOffset, format: Format) -> Result<Exit, Failure> {
    let events = events_at(&input.history, at).ok_or_else(|| {
        Failure::bad_data(format!("{}: unknown partition {}", input.name, at.partition))
    })?;
    match format {
        Format::Human => print(&offset_report(at, &events))?,
        Format::Json => print_json(&events)?,
    }
    Ok(Exit::Valid)
}

/// Prints `value` as one JSON document.
pub(super) fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(value).map_err(|error| {
        Failure::internal(format!("cannot serialize the output as JSON: {error}"))
    })?;
    print(&text)
}

#[expect(clippy::needless_pass_by_value, reason = "passed to map_err")]
pub(super) fn bad_data(error: anyhow::Error) -> Failure {
    Failure::bad_data(format!("{error:#}"))
}
