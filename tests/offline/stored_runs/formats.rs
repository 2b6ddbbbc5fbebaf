//! Reads every file of the archives `8f52f42c`, `877d77e4`, `c4ee98d0` and `86e889a5` in
//! `tests/stored/` completely. Never edit those archives.
//!
//! | directory | origin |
//! |---|---|
//! | `making/` | the script that ran that commit, and its inputs |
//! | `results/`, `state/` | what it stored, without logs, reports and most campaigns' runs |
//! | `inherited/` | a night that accepted a finding of its baseline |
//! | `covered/` | a shard on Kafka with an excerpt of its coverage, and the merged night |
//! | `imports/` | the output of `import` and `check` for Kafka's logs, data files and tools |
//! | `plans/` | the output of `test --print-plan` |
//! | `inputs/` | that commit's scenarios and examples, and the TOML files that it prints |
//! | `values/` | values that no short run writes, or parts of runs that are too large |
//!
//! `values/` has placeholders for every field and variant of the events, verdicts, lanes, nights
//! and proofs, and for faults on pods. That commit's types serialize them so. Its events do not
//! form a history.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io, thread};

use campaign::CoverageFiles;
use campaign::bisect::Bisection;
use campaign::comparison::behavior::Deliberate;
use campaign::findings::Register;
use campaign::night::{Entry, Manifest, Suite};
use campaign::prove::Proof;
use campaign::replay::{ClusterTrials, Trials as _};
use campaign::reporting::Report;
use campaign::{known, migrate};
use checkers::Verdict;
use highwater::{Failure, Plan};
use history::ObserverKind;
use history::fault::{Evidence, FaultEvent};
use history::format::Format;
use history::{Draft, Event, Process};
use nemesis::hooks::Journal;
use nemesis::{Action, Injection, Step, spaced};
use regex_lite::Regex;
use rig::run::existing::hooks::HookSource;
use rig::run::existing::leftovers::Leftovers;
use rig::scenario::Scenario;
use rig::store::RunDir;
use rig::store::build::Build;
use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};
use serde_json::{Value, json};

use super::archive::{assert_contains, assert_same_result, files_in, read_json, stored_by};
use super::program::stdout_of;
use super::runs::assert_all_metrics_compare;

/// Reads a file, and panics if any part of it is lost.
type Reader = fn(&Path);

/// Patterns for the end of a path, with a reader of those files.
const READERS: &[(&str, Reader)] = &[
    (r"/(history|events)\.jsonl(\.zst)?", events),
    (r"/(verdict|check)\.json", same_result),
    (r"/values/events\.jsonl", typed_faults),
    (r"/verdict(-\d+)?\.json", round_trip::<Verdict>),
    (r"/test\.json", test_file),
    (r"/(plans/.*|plan)\.json", plan_file),
    (r"/file-calls\.json", file_calls),
    (r"/faults\.jsonl", journal),
    (r"/cleanup\.json", leftovers),
    (r"/(night|superseded)\.json", |path| upgraded::<Manifest>(migrate::NIGHT, path)),
    (r"/entry(-\d+)?\.json", entry),
    (r"/proof\.json", |path| upgraded::<Proof>(migrate::PROOF, path)),
    (r"/findings\.json", register),
    (r"/report\.json", |path| upgraded::<Report>(migrate::REPORT, path)),
    (r"/bisect\.json", |path| upgraded::<Bisection>(migrate::BISECTION, path)),
    (r"/build\.json", |path| upgraded::<Build>(migrate::COMPARED_BUILD, path)),
    (r"/shrink\.json", shrink_trials),
    (r"/jacoco\.exec", execution_data),
    (r"/inputs/accept\.toml", accepted_differences),
    (r"/bench\.json", bench),
    (r"/inputs/suite(s/.*)?\.toml", suite),
    (r"/known(-issues)?\.toml", known_issues),
    (r"/hooks(/.*)?\.toml", hooks),
    (r"/(apps/.*|app)\.toml", application),
    (r"/application-steps\.toml", steps),
    (r"/system\.toml", system),
    (r"/existing\.properties", broker_config),
];

const SCENARIOS: &str = r"/(scenarios/.*|scenario|findings/.*/test)\.toml";

/// The files that the tests in `runs.rs` and `follow_ups.rs` read.
const READ_BY_COMMANDS: &str = r"/(summary|cluster)\.json|/methods\.tsv\.zst|/nightly/builds/.*";

/// The script's inputs, the files that examples refer to, and results that no command reads again.
const UNREAD: &str = concat!(
    r"/making/.*|/inputs/(apps|systems)/.*",
    r"|/(availability|comparison|scenarios|hunt|track-record|rounds)\.json"
);

#[test]
fn every_archived_file_is_read_completely() {
    let directories = ["8f52f42c", "877d77e4", "c4ee98d0", "86e889a5"].map(stored_by);
    let files: Vec<_> = directories.iter().flat_map(|it| files_in(it.path())).collect();
    let name = |path: &Path| {
        let relative = directories.iter().find_map(|it| path.strip_prefix(it.path()).ok());
        format!("/{}", relative.expect("a file in an archive").display())
    };
    let mut unmatched: BTreeSet<&PathBuf> = files.iter().collect();
    let mut matching = |pattern: &str| {
        let regex = Regex::new(&format!("({pattern})$")).expect("a pattern");
        let found: Vec<_> = files.iter().filter(|it| regex.is_match(&name(it))).collect();
        assert!(!found.is_empty(), "no file matches {pattern}");
        unmatched.retain(|path| !found.contains(path));
        found
    };
    thread::scope(|scope| {
        for (pattern, read) in READERS {
            let found = matching(pattern);
            scope.spawn(move || found.into_iter().for_each(|path| read(path)));
        }
        scenarios(&matching(SCENARIOS));
    });
    matching(READ_BY_COMMANDS);
    matching(UNREAD);
    assert!(unmatched.is_empty(), "these files have no reader: {unmatched:?}");
}

fn round_trip<T: Serialize + DeserializeOwned>(path: &Path) {
    let (of, then) = (path.to_string_lossy(), read_json(path));
    let now = T::deserialize(&then).unwrap_or_else(|error| panic!("{of}: {error}"));
    assert_contains(&of, &json!(now), &then);
}

fn without_format(mut file: Value) -> Value {
    file.as_object_mut().expect("an object").remove("format");
    file
}

fn leftovers(path: &Path) {
    let (now, _lock) =
        Leftovers::open(&RunDir::open(directory_of(path).to_owned())).expect("names");
    assert_contains(&path.to_string_lossy(), &json!(now), &without_format(read_json(path)));
}

fn test_file(path: &Path) {
    let now = RunDir::open(directory_of(path).to_owned()).read_test().expect("a test");
    let (of, mut then) = (path.to_string_lossy(), without_format(read_json(path)));
    assert_same_plan(
        &of,
        &now.plan,
        then.as_object_mut().and_then(|it| it.remove("plan")).expect(&of),
    );
    assert_contains(&of, &json!(now), &then);
}

fn plan_file(path: &Path) {
    let (of, then) = (path.to_string_lossy(), read_json(path));
    assert_same_plan(&of, &Plan::deserialize(&then).expect(&of), then);
}

/// Asserts that `now` has every value of `then`, in the place to which the migration moves it.
fn assert_same_plan(of: &str, now: &Plan, mut then: Value) {
    if then.get("format").is_none() {
        let mut take = |part: &str, key: &str| {
            then.pointer_mut(part)
                .and_then(|it| it.as_object_mut()?.remove(key))
                .unwrap_or_default()
        };
        assert_eq!(json!(now.cluster.node_needs), take("/cluster", "fittings"), "{of}");
        let listed = take("", "workload");
        let mut names: BTreeSet<_> = listed.as_str().expect(of).split(',').collect();
        if take("/queue", "extra_topics") == true {
            names.extend(["log", "groups", "admin", "conformance"]);
        }
        names.extend((take("", "compare_after_restart") == true).then_some("restart"));
        assert_eq!(now.workload.names().collect::<BTreeSet<_>>(), names, "{of}");
        let codecs = [
            take("/queue/producer", "compression"),
            take("/queue/producer/extra", "compression.type"),
        ];
        let codec = codecs.iter().rfind(|it| !it.is_null()).expect(of);
        assert_eq!(&json!(now.queue.producer.clone().settled().compression), codec, "{of}");
        let script = take("/nemesis", "script");
        assert_eq!(now.nemesis.script.len(), script.as_array().expect(of).len(), "{of}");
        for (now, then) in now.nemesis.script.iter().zip(script.as_array().expect(of)) {
            assert_same_step(of, now, then);
        }
    }
    assert_contains(of, &json!(now), &then);
}

fn assert_same_step(of: &str, now: &Step, then: &Value) {
    let tokens =
        || spaced(&now.action.to_string()).split_whitespace().collect::<Vec<_>>().join(" ");
    let (id, action) = match &now.action {
        Action::Inject(Injection { fault, target, shape, seed, .. }) => {
            let inject =
                json!({ "fault": fault, "target": target, "partition": shape, "choice": seed });
            (json!(now.id), json!({ "inject": inject }))
        }
        Action::FaultStep(_) => (json!(now.id), json!({ "strike": tokens() })),
        Action::Heal(id) => (json!(id), json!("heal")),
        _ => (then["id"].clone(), json!({ "undo": tokens() })),
    };
    let at_ms = now.time().expect(of).as_millis();
    assert_eq!(&json!({ "at_ms": at_ms, "id": id, "action": action }), then, "{of}");
}

fn upgraded<T: Serialize + DeserializeOwned>(format: Format, path: &Path) {
    assert_upgrade_keeps::<T>(format, path, &read_json(path));
}

fn assert_upgrade_keeps<T: Serialize + DeserializeOwned>(
    format: Format,
    path: &Path,
    kept: &Value,
) {
    let of = path.to_string_lossy();
    let now: T = format.read(read_json(path)).unwrap_or_else(|error| panic!("{of}: {error}"));
    assert_contains(&of, &json!(format.stamp(&now)), kept);
}

/// The migration lists the operations that a session could not trace among what it has omitted.
fn entry(path: &Path) {
    let mut then = read_json(path);
    if let Some(Value::Object(counts)) = then.get_mut("experiments")
        && let Some(Value::Array(untraced)) = counts.remove("untraced")
    {
        let omitted = counts["omitted"].as_array_mut().expect("a list");
        let names = untraced.iter().map(|it| it.as_str().expect("a name"));
        omitted.extend(names.map(|it| json!(format!("precise faults in {it} (not traced)"))));
    }
    assert_upgrade_keeps::<Entry>(migrate::ENTRY, path, &then);
}

/// The migration drops the fingerprints that accepted an anomaly by its name, and nothing else.
fn register(path: &Path) {
    fn migrate(value: &mut Value) {
        match value {
            Value::Array(items) => {
                items.retain(|it| it["is_precursor"] != true);
                items.iter_mut().for_each(migrate);
            }
            Value::Object(fields) => fields.values_mut().for_each(migrate),
            _ => {}
        }
    }
    let mut then = read_json(path);
    migrate(&mut then);
    assert_upgrade_keeps::<Register>(migrate::FINDINGS, path, &then);
}

fn json_lines(path: &Path) -> Vec<Value> {
    let (input, _) = history::decoded(fs::File::open(path).expect("a file")).expect("a header");
    let text = io::read_to_string(input).expect("UTF-8");
    text.lines().map(|line| line.parse().expect("JSON")).collect()
}

/// Asserts that every event has a known type, which keeps all of its fields.
fn events(path: &Path) {
    let events = Event::read_all(fs::File::open(path).expect("a file")).expect("events");
    let lines = json_lines(path);
    assert_eq!(events.len(), lines.len(), "{}", path.display());
    for (event, mut then) in events.into_iter().zip(lines) {
        let name = event.body.function.as_str();
        let of = format!("{}, {name} at index {}", path.display(), event.index);
        assert_contains(&of, &json!(event), &then);
        let upgraded = json!(event.body.value);
        let typed: Draft = match event.body.process {
            Process::Client(_) => continue,
            Process::Nemesis => FaultEvent::parse(name, &upgraded).expect(&of).into(),
            Process::Observer => {
                ObserverKind::named(name).expect(&of).parse(&upgraded).expect(&of).into()
            }
        };
        remove_untyped(name, &mut then["value"]);
        assert_contains(&of, &json!(typed.value), &then["value"]);
    }
}

/// Removes the field that the migration turns into `compacted_topics`, and those of imported client
/// logs that no command reads.
fn remove_untyped(event: &str, value: &mut Value) {
    let names: &[&str] = match event {
        "run-config" => &["tombstone_retention_ms"],
        "broker-event" => &["process", "quiet_ns", "is_reported", "has_progress"],
        _ => return,
    };
    if let Value::Object(fields) = value {
        fields.retain(|name, _| !names.contains(&name.as_str()));
        fields.values_mut().for_each(|field| remove_untyped(event, field));
    }
}

/// Asserts that no typed field of a fault has become an opaque detail, which [`events`] accepts.
fn typed_faults(path: &Path) {
    for then in json_lines(path).iter().filter(|line| line["f"] == "kill") {
        let Some(FaultEvent::Fault { value, .. }) = FaultEvent::parse("kill", &then["value"])
        else {
            panic!("not a fault: {then}");
        };
        assert_eq!(value.targets.details.keys().collect::<Vec<_>>(), ["a"]);
        let evidence = &then["value"]["evidence"]["n1"];
        assert_contains("evidence", &json!(Evidence::from_stored(evidence.clone())), evidence);
    }
}

/// Two stored runs were wrongly VALID, because their only interception has matched no message.
fn correct_unmatched_interception(run: &Path, then: &mut Value) {
    let test = run.parent().expect("a directory");
    if ["results/intercepted", "results/described"].iter().any(|it| test.ends_with(it)) {
        for field in ["/valid", "/classes/safety", "/checkers/coverage/valid"] {
            *then.pointer_mut(field).expect("a field") = json!("unknown");
        }
        assert!(stdout_of(&["check"], run, 2).contains("the intercept fault never took effect"));
    }
}

/// Checks a history again, and asserts that it has the result that is stored at `path`.
fn same_result(path: &Path) {
    let (run, mut then) = (directory_of(path), read_json(path));
    if !RunDir::open(run.to_owned()).history().exists() {
        // A night keeps no history of a run that passed.
        return;
    }
    correct_unmatched_interception(run, &mut then);
    // One stored reason has the former name of risky states.
    let renamed = then.to_string().replace("1 of 8 situations,", "1 of 8 risky states,");
    then = renamed.parse().expect("JSON");
    let code = then["valid"].as_bool().map_or(2, |valid| i32::from(!valid));
    let mut now: Value = stdout_of(&["check", "--format=json"], run, code).parse().expect("JSON");
    // A later release may need fewer permissions, and compare other events, for the same verdict.
    then.as_object_mut().expect("an object").remove("permissions");
    if let Some(Value::Object(visibility)) = then.get_mut("visibility") {
        visibility.remove("evidence");
    }
    let lanes = then.get_mut("lanes").and_then(Value::as_array_mut);
    for (position, lane) in lanes.into_iter().flatten().enumerate() {
        if let Some(Value::Array(excused)) = lane.as_object_mut().expect("a lane").remove("excused")
        {
            let mut still = now["lanes"][position]["excused"].as_array().into_iter().flatten();
            assert!(still.all(|id| excused.contains(id)), "{lane} excuses further records");
        }
    }
    for result in [&mut now, &mut then] {
        if let Some(Value::Array(diagnoses)) = result.get_mut("diagnoses") {
            for it in diagnoses {
                *it = json!([it["cause"], it["partition"], it["offsets"], it["sources"]]);
            }
        }
    }
    assert_same_result(&path.to_string_lossy(), &now, &then);
}

/// Asserts that the trials of `shrink` keep their fields. Their type is private, so it is inferred.
fn shrink_trials(path: &Path) {
    fn read_as_result_of<A, T: Serialize + DeserializeOwned>(
        _: impl AsyncFn(&mut ClusterTrials<'static>, A) -> Result<Vec<T>, Failure>,
        stored: &Value,
    ) -> Value {
        json!(BTreeMap::<String, T>::deserialize(stored).expect("trials"))
    }
    let then = &read_json(path)["trials"];
    let now = read_as_result_of(async |trials, trial| trials.run(&[], trial).await, then);
    assert_contains(&path.to_string_lossy(), &now, then);
}

/// Asserts that merging stored coverage into a file without classes keeps every probe.
fn execution_data(path: &Path) {
    const HEADER_BYTES: usize = 5;
    let (run, then) = (tempfile::tempdir().expect("a directory"), fs::read(path).expect("a file"));
    let [stored, node] =
        ["executed/jacoco.exec", "n1/coverage/1.exec"].map(|it| run.path().join(it));
    for (file, bytes) in [(&stored, &then[..HEADER_BYTES]), (&node, &then)] {
        fs::create_dir_all(directory_of(file)).expect("a directory");
        fs::write(file, bytes).expect("a file");
    }
    CoverageFiles::of(run.path()).add(run.path());
    assert_eq!(fs::read(stored).expect("a file"), then, "{}", path.display());
}

fn bench(path: &Path) {
    assert_all_metrics_compare(path);
}

fn file_calls(path: &Path) {
    let now = RunDir::open(directory_of(path).to_owned()).read_file_calls().expect("calls");
    assert_contains(&path.to_string_lossy(), &json!(now), &without_format(read_json(path)));
}

fn journal(path: &Path) {
    let (of, lines) = (path.to_string_lossy(), json_lines(path));
    let entries = |kind: &'static str| lines.iter().filter(move |line| line["entry"] == kind);
    let unhealed = entries("inject")
        .filter(|inject| entries("healed").all(|healed| healed["number"] != inject["number"]))
        .map(|inject| &inject["injection"]);
    let journal = Journal::open(directory_of(path)).expect(&of);
    assert_contains(
        &of,
        &json!([journal.hooks(), journal.pods(), journal.unhealed()]),
        &json!([lines[0]["hooks"], lines[0]["pods"], unhealed.collect::<Vec<_>>()]),
    );
}

fn scenarios(files: &[&PathBuf]) {
    let (last, others) = files.split_last().expect("a file");
    let others = others.iter().map(|path| path.to_str().expect("UTF-8"));
    stdout_of(&["scenario", "check"].into_iter().chain(others).collect::<Vec<_>>(), last, 0);
}

/// Parses a scenario that `scenario check` rejects, because it can be played only with `--app`.
fn steps(path: &Path) {
    let scenario = Scenario::parse("stored", &fs::read_to_string(path).expect("a file"));
    scenario.expect("a scenario").parsed_steps().expect("steps");
}

fn suite(path: &Path) {
    Suite::parse(&fs::read_to_string(path).expect("a file"), &[]).expect("a suite");
}

fn known_issues(path: &Path) {
    known::load(&[path.display().to_string()], &[]).expect("known issues");
}

fn accepted_differences(path: &Path) {
    Deliberate::load(&[path.to_owned()]).expect("accepted differences");
}

fn hooks(path: &Path) {
    HookSource::read(path, false).expect("hooks");
}

fn application(path: &Path) {
    stdout_of(&["test", "--print-plan", "--app"], path, 0);
}

fn system(path: &Path) {
    let directory = directory_of(path).to_string_lossy();
    highwater::SystemKind::from_directory(&directory).expect("a system");
}

fn broker_config(path: &Path) {
    broker::config::Config::read(path).expect("a config");
}

fn directory_of(file: &Path) -> &Path {
    file.parent().expect("a directory")
}
