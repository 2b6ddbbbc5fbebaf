//! Checks the minimal histories in `cases/`: one directory per anomaly and one test per file.
//!
//! A `caught-*` history shows the anomaly, an `allowed-*` history shows an occurrence that Kafka
//! permits, and a `near-miss-*` history narrowly avoids it. Every anomaly needs a positive case and
//! a near miss. `coverage` has histories with and without enough evidence.
//!
//! Each directory's `expected.json` maps the name of each history, without `.jsonl`, to its verdict
//! and the event indices of every example, in order. No other anomaly may be found.
//!
//! `verdicts.txt` is a snapshot of all messages, with their offsets, values and times. To update
//! it, run
//! `HIGHWATER_WRITE_VERDICTS=1 cargo test -p highwater-checkers --test cases`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;
use std::fs::{self, File};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use checkers::Verdict;
use checkers::{ANOMALIES, Example, Validity};
use diagnosis::diagnose;
use libtest_mimic::{Arguments, Failed, Trial};
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

/// The environment variable that regenerates `verdicts.txt`.
const WRITE: &str = "HIGHWATER_WRITE_VERDICTS";

/// The file with the expectations for all cases of its directory.
const EXPECTED: &str = "expected.json";

/// A field of events, and a prefix and a suffix that do not change what it means to a checker.
const REWORDINGS: [[&str; 3]; 5] = [
    ["step", "try ", ""],
    ["step", "then ", ""],
    ["step", "then try ", ""],
    ["step", "", " # boot n1, retention.ms"],
    ["messages", "", " after 1"],
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Expected {
    valid: Validity,
    anomalies: UniqueKeys<Vec<Vec<u64>>>,
}

/// A JSON object that rejects a repeated key, of which a plain map would keep only the last value.
struct UniqueKeys<V>(BTreeMap<String, V>);

impl<'de, V: Deserialize<'de>> Deserialize<'de> for UniqueKeys<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(UniqueKeysVisitor(PhantomData))
    }
}

struct UniqueKeysVisitor<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for UniqueKeysVisitor<V> {
    type Value = UniqueKeys<V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut entries = BTreeMap::new();
        while let Some(key) = map.next_key::<String>()? {
            if entries.contains_key(&key) {
                return Err(de::Error::custom(format!("duplicate key `{key}`")));
            }
            entries.insert(key, map.next_value::<V>()?);
        }
        Ok(UniqueKeys(entries))
    }
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let arguments = Arguments::from_args();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cases");
    let mut trials = vec![Trial::test("every_anomaly_has_a_case_and_a_near_miss", {
        let root = root.clone();
        move || check_completeness(&root).and_then(|()| check_layout(&root)).map_err(Failed::from)
    })];
    trials.push(Trial::test("messages_match_snapshot", {
        let root = root.clone();
        move || compare_snapshot(&root).map_err(Failed::from)
    }));
    trials.push(Trial::test("wording_changes_no_verdict_or_diagnosis", {
        let paths = histories(&root)?;
        move || REWORDINGS.iter().try_for_each(|rewording| check_rewording(&paths, *rewording))
    }));
    for path in histories(&root)? {
        let name = path.strip_prefix(&root)?.with_extension("").display().to_string();
        trials.push(Trial::test(name, move || check_case(&path).map_err(Failed::from)));
    }
    Ok(libtest_mimic::run(&arguments, trials).exit_code())
}

/// Returns the paths in `directory`, sorted.
fn list(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let text = |error: &dyn Error| format!("{}: {error}", directory.display());
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory).map_err(|error| text(&error))? {
        paths.push(entry.map_err(|error| text(&error))?.path());
    }
    paths.sort();
    Ok(paths)
}

fn is_history(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "jsonl")
}

fn histories(root: &Path) -> Result<Vec<PathBuf>, String> {
    let mut found = Vec::new();
    for directory in list(root)?.iter().filter(|path| path.is_dir()) {
        found.extend(list(directory)?.into_iter().filter(|path| is_history(path)));
    }
    Ok(found)
}

/// Reads an [`EXPECTED`] file.
fn read_expectations(file: &Path) -> Result<BTreeMap<String, Expected>, String> {
    let text = |error: &dyn Error| format!("{}: {error}", file.display());
    let bytes = fs::read(file).map_err(|error| text(&error))?;
    let UniqueKeys(cases) =
        serde_json::from_slice::<UniqueKeys<Expected>>(&bytes).map_err(|error| text(&error))?;
    Ok(cases)
}

/// Rejects the files and entries that no test would read.
fn check_layout(root: &Path) -> Result<(), String> {
    let mut problems = Vec::new();
    for directory in list(root)? {
        if !directory.is_dir() {
            problems.push(format!("{} is not in an anomaly's directory", directory.display()));
            continue;
        }
        let file = directory.join(EXPECTED);
        for path in list(&directory)? {
            if path != file && path.extension().is_some_and(|end| end == "json") {
                problems.push(format!("{} is not read; move it into {EXPECTED}", path.display()));
            }
        }
        for name in read_expectations(&file)?.keys() {
            if !directory.join(format!("{name}.jsonl")).is_file() {
                problems.push(format!("{}: `{name}` has no history {name}.jsonl", file.display()));
            }
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

fn check_completeness(root: &Path) -> Result<(), String> {
    let mut lacking = BTreeSet::new();
    for anomaly in ANOMALIES.iter() {
        let files = fs::read_dir(root.join(anomaly)).into_iter().flatten();
        let names: Vec<String> = files
            .filter_map(|entry| Some(entry.ok()?.file_name().to_string_lossy().into_owned()))
            .filter(|name| is_history(Path::new(name)))
            .collect();
        let caught =
            names.iter().any(|name| name.starts_with("caught-") || name.starts_with("allowed-"));
        if !caught && !names.iter().any(|name| name == "caught.jsonl") {
            lacking.insert(format!("{anomaly}/caught-*.jsonl"));
        }
        if !names.iter().any(|name| name.starts_with("near-miss-")) {
            lacking.insert(format!("{anomaly}/near-miss-*.jsonl"));
        }
    }
    if lacking.is_empty() { Ok(()) } else { Err(format!("checkers/tests/cases lacks {lacking:?}")) }
}

/// Compares all messages with `verdicts.txt`, or regenerates it if [`WRITE`] is set.
fn compare_snapshot(root: &Path) -> Result<(), String> {
    let mut all = Vec::new();
    for path in histories(root)? {
        let verdict = verdict_of(&path)?;
        let name = path.strip_prefix(root).unwrap_or(&path).with_extension("");
        all.push(name.display().to_string());
        all.extend(sentences(&verdict));
    }
    let all = all.join("\n") + "\n";
    let file = root.with_file_name("verdicts.txt");
    if std::env::var_os(WRITE).is_some() {
        return fs::write(&file, all).map_err(|error| error.to_string());
    }
    let known = fs::read_to_string(&file).map_err(|error| error.to_string())?;
    let different = known.lines().zip(all.lines()).find(|(known, now)| known != now);
    match different {
        Some((known, now)) => Err(format!("verdicts.txt expects\n{known}\nbut got\n{now}")),
        None if known.len() != all.len() => Err("verdicts.txt has a different length".to_owned()),
        None => Ok(()),
    }
}

/// Checks that a rewording changes nothing but the quotations of the reworded text.
fn check_rewording(paths: &[PathBuf], [field, prefix, suffix]: [&str; 3]) -> Result<(), Failed> {
    let results = |text: &str| -> Result<String, Failed> {
        let verdict = diagnosis::judge(
            &history::History::read(text.as_bytes())?,
            &checkers::Options::default(),
        );
        let diagnoses = diagnose(&history::History::read(text.as_bytes())?, &verdict);
        Ok(json!([verdict, diagnoses]).to_string())
    };
    let mut is_used = false;
    for path in paths {
        let original = fs::read_to_string(path)?;
        let events = original.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let texts = events.filter_map(|event| Some(event["value"][field].as_str()?.to_owned()));
        for text in texts.collect::<BTreeSet<_>>() {
            let other = format!("{prefix}{text}{suffix}");
            let reworded = original.replace(&json!(text).to_string(), &json!(other).to_string());
            if results(&reworded)?.replace(&other, &text) != results(&original)? {
                return Err(format!("`{other}` changes the result of {}", path.display()).into());
            }
            is_used = true;
        }
    }
    if is_used { Ok(()) } else { Err(format!("no case has the field `{field}`").into()) }
}

fn sentences(verdict: &Verdict) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, anomaly) in &verdict.anomalies {
        lines.push(format!("  {name}: {}, {} times", anomaly.valid, anomaly.count));
        for Example { key, offsets, values, time_ns, text, .. } in &anomaly.examples {
            let key = key.as_deref().unwrap_or("-");
            let time = time_ns.map_or_else(|| "-".to_owned(), |time| time.to_string());
            lines.push(format!("    {text}\n      {key} {offsets:?} {values:?} {time}"));
        }
    }
    let lag = verdict.stats.realtime_lag.iter().map(|lag| &lag.text);
    let warnings = verdict.stats.warnings.iter().map(ToString::to_string);
    for reason in verdict.reasons().into_iter().chain(warnings).chain(lag.cloned()) {
        lines.push(format!("  {reason}"));
    }
    lines
}

fn verdict_of(path: &Path) -> Result<Verdict, String> {
    let text = |error: &dyn Error| format!("{}: {error}", path.display());
    let file = File::open(path).map_err(|error| text(&error))?;
    history::History::read(file)
        .map(|it| diagnosis::judge(&it, &checkers::Options::default()))
        .map_err(|error| text(&error))
}

fn check_case(path: &Path) -> Result<(), String> {
    let verdict = verdict_of(path)?;
    let file = path.with_file_name(EXPECTED);
    let case = path.file_stem().unwrap_or_default().to_string_lossy();
    let Some(Expected { valid, anomalies: UniqueKeys(anomalies) }) =
        read_expectations(&file)?.remove(&*case)
    else {
        return Err(format!("{} has no entry for `{case}`", file.display()));
    };
    let found: BTreeMap<String, Vec<Vec<u64>>> = verdict
        .anomalies
        .iter()
        .map(|(name, anomaly)| {
            let ops = anomaly.examples.iter().map(|example| example.ops.clone());
            (name.clone(), ops.collect())
        })
        .collect();
    if (verdict.valid, &found) != (valid, &anomalies) {
        let shown = serde_json::to_string_pretty(&verdict).unwrap_or_default();
        return Err(format!(
            "{shown}\nexpected {valid} with {anomalies:?}\nfound {} with {found:?}",
            verdict.valid
        ));
    }
    consistent(path, &verdict)
}

/// Checks the invariants of every verdict, and that the result matches the file's name prefix.
fn consistent(path: &Path, verdict: &Verdict) -> Result<(), String> {
    let directory = path.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy();
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    let expected_here = verdict.anomalies.get(&*directory);
    if file.starts_with("caught") && expected_here.is_none_or(|a| a.valid == Validity::True) {
        return Err(format!("{file} does not show {directory}"));
    }
    if file.starts_with("allowed") && expected_here.is_none_or(|a| a.valid != Validity::True) {
        return Err(format!("{file} does not show {directory} as allowed"));
    }
    if file.starts_with("near-miss") && expected_here.is_some() {
        return Err(format!("{file} shows {directory}"));
    }
    let unknown = verdict.checkers.values().any(|report| !report.reasons.is_empty());
    if verdict.valid == Validity::Unknown && !unknown && verdict.anomalies.is_empty() {
        return Err("unknown without a reason".to_owned());
    }
    let history = fs::read_to_string(path).map_err(|error| error.to_string())?;
    let checks = verdict.checks.values().filter_map(|check| check.reason.as_ref());
    let reasons = verdict.checkers.values().flat_map(|report| &report.reasons);
    for text in reasons.chain(checks).chain(&verdict.stats.warnings) {
        if text.with_lines().contains("index ") && !history.contains("index ") {
            return Err(format!("`{text}` has a citation that is only text"));
        }
    }
    let json = serde_json::to_string(&verdict).map_err(|error| error.to_string())?;
    let again: Verdict = serde_json::from_str(&json).map_err(|error| error.to_string())?;
    if &again != verdict {
        return Err(format!("the verdict does not round-trip through JSON: {json}"));
    }
    for anomaly in verdict.anomalies.values() {
        for example in &anomaly.examples {
            let shown = example.ops.iter().all(|op| *op < verdict.stats.events);
            if example.text.is_empty() || !example.text.ends_with('.') || !shown {
                return Err(format!("{example:?} lacks a sentence or cites a missing event"));
            }
        }
    }
    Ok(())
}
