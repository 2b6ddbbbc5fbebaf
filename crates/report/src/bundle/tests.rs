use std::collections::BTreeMap;

use rig::plan::ScenarioPlan;
use rig::plan::options::patch::PlanPatch;
use rig::store::RunDir;
use serde_json::json;

use super::*;
use crate::fixture::Fixture;

/// Stores a run that lost a write. Every secret and host path in it contains `MARKER`.
fn run_with_markers(root: &Path) -> Input {
    let dir = root.join("MARKER run MARKER");
    fs::create_dir_all(dir.join("n1/logs")).unwrap();
    let mut plan = Plan::default();
    plan.cluster.system_config.extend(
        [
            ("ssl.key.password", "MARKER_1"),
            ("sasl.jaas.config", "Module required password=\"MARKER 2\";"),
            ("vendor.passphrase", "MARKER3"),
            ("vendor.root", "/srv/MARKER4"),
            ("num.io.threads", "3"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned())),
    );
    plan.cluster.build = rig::plan::nodes::system::BuildSource::Directory("/opt/my MARKER5".into());
    let steps = "kill n1 # see /home/MARKER6/notes\nstart n1".to_owned();
    plan.scenario =
        Some(ScenarioPlan { name: "MARKER7".into(), steps, expected: Expectation::Valid });
    let versions = BTreeMap::from([
        ("java".to_owned(), "17 (/home/MARKER8/bin/java)".to_owned()),
        ("image".to_owned(), "MARKER9.example/kafka".to_owned()),
    ]);
    let mut test = TestFile::begin(plan, versions);
    test.settings = json!({ "n1": { "log.dirs": "/old MARKER/n1/data", "num.io.threads": "3" } });
    test.effective_settings = json!({ "n1": { "num.io.threads": { "default": "8" } } });
    let run = RunDir::open(dir.clone());
    run.write_test(&test).unwrap();
    let log = format!(
        "[1] INFO routine\n[2] ERROR in {}/n1/data, /old MARKER/n1/data and /opt/my MARKER5/libs\n\
         java.io.IOException: rejected MARKER_1, MARKER 2 and MARKER3\n\tat kafka.A.b(A.java:1)\n\
         [3] ERROR set client.secret=MARKER ten\n\tdumped = MARKER\n",
        dir.canonicalize().unwrap().display()
    );
    fs::write(dir.join("n1/logs/stdout.log"), log).unwrap();
    let mut fixture = Fixture::default();
    fixture.send(0, 10).fault("kill", "n1").heal().send(0, 11).read(&[11]);
    let history = fixture.history();
    let verdict = diagnosis::judge(&history, &checkers::Options::default());
    Input { name: "run".into(), path: run.history(), history, verdict, run_dir: Some(run) }
}

#[test]
fn bundle_has_the_evidence_but_no_secret_or_host_path() {
    let root = tempfile::tempdir().unwrap();
    let input = run_with_markers(root.path());
    let files: BTreeMap<_, _> =
        Bundle::new(&input).unwrap().files("Failed in /MARKER.").unwrap().into_iter().collect();
    assert_eq!(files.keys().collect::<Vec<_>>(), ["README.md", "logs/n1.log", "scenario.toml"]);
    for (name, text) in &files {
        assert!(!text.contains("MARKER") && !text.contains('\u{fffd}'), "{name}: {text}");
    }
    assert_eq!(
        files["logs/n1.log"],
        "2: [2] ERROR in RUN/n1/data, RUN/n1/data and PATH/libs\n\
         3: java.io.IOException: rejected HIDDEN, HIDDEN and HIDDEN\n\
         4: \tat kafka.A.b(A.java:1)\n5: [3] ERROR set client.secret=HIDDEN\n"
    );
    for expected in ["| num.io.threads | 3 | 8 |", "ssl.key.password", "kill n1", "17 (PATH)"] {
        assert!(files["README.md"].contains(expected), "{expected}: {}", files["README.md"]);
    }
    let scenario = Scenario::parse("scenario", &files["scenario.toml"]).unwrap();
    let plan = scenario.plan(&PlanPatch::default()).unwrap();
    assert_eq!(plan.cluster.system_config["num.io.threads"], "3");
}

#[test]
fn bundle_of_a_known_defect_starts_with_it_and_has_only_its_test() {
    let root = tempfile::tempdir().unwrap();
    let input = run_with_markers(root.path());
    let mut bundle = Bundle::new(&input).unwrap();
    let link = "docs/findings/delayed-end-txn.md".to_owned();
    bundle.set_defect(Some(Defect { title: None, link }));
    let files: BTreeMap<_, _> = bundle.files("").unwrap().into_iter().collect();
    let summary = &files["README.md"];
    let headings: Vec<_> = summary.lines().filter(|line| line.starts_with('#')).collect();
    assert!(headings[0].starts_with("# A delayed EndTxn ends the next transaction"), "{summary}");
    let first = ["Defect", "Broken guarantee", "Configs and conditions", "Steps", "Upstream"];
    assert_eq!(headings[1..6], first.map(|it| format!("## {it}")));
    assert!(summary.contains("Kill n1 with SIGKILL") && summary.contains("KAFKA-17754"));
    let tests = files.keys().filter(|name| name.ends_with("Test.java"));
    assert!(tests.eq(["test/src/test/java/findings/DelayedEndTxnTest.java"]));
    assert!(files.contains_key("test/pom.xml"));
}

#[test]
fn only_an_invalid_run_directory_can_be_bundled() {
    let root = tempfile::tempdir().unwrap();
    let run = || run_with_markers(root.path());
    for (input, expected) in [
        (Input { run_dir: None, ..run() }, "not a run directory"),
        (Input { verdict: checkers::Verdict::default(), ..run() }, "no violation"),
    ] {
        assert!(Bundle::new(&input).is_err_and(|error| error.message.contains(expected)));
    }
}

#[test]
fn paths_and_credentials_are_recognized_without_knowing_their_values() {
    for (text, expected) in [
        ("Log(dir=/a/b, topic=t) in file:///c/d", "Log(dir=PATH, topic=t) in file:PATH"),
        ("GET https://user:pw@host/x failed", "GET https:PATH failed"),
        ("from /10.117.0.11:9092, 1/2 of t-0/*.log", "from /10.117.0.11:9092, 1/2 of t-0/*.log"),
        ("in /1st/home", "in PATH"),
        ("{\"a\": 1, \"db_password\": \"x y\"}", "{\"a\": 1, \"db_password\":HIDDEN"),
        ("Map(ssl.key.password -> x)", "Map(ssl.key.password ->HIDDEN"),
        ("the password was rejected: retrying", "the password was rejected: retrying"),
    ] {
        assert_eq!(Redactor::default().clean(text), expected);
    }
}
