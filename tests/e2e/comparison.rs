//! Tests `compare --scenarios`.

use std::fs;

use serde_json::Value;

use crate::driver::{highwater, output_text, wrapped_broker};
use crate::evidence::TestDir;

/// A system does not differ from itself, and stored runs are reused only for the same configs.
pub(crate) fn scenarios_are_compared_and_reused() {
    let test_dir = TestDir::new();
    let results = test_dir.path().to_string_lossy();
    let compare = |more: &[&str], exit: i32| -> Value {
        let common = "compare --scenarios stopped-follower --systems highwater,highwater --jobs 2";
        let mut args: Vec<&str> = common.split(' ').collect();
        args.extend(["--format", "json", "--results", &results]);
        let output = highwater(&[&args, more].concat());
        assert_eq!(output.status.code(), Some(exit), "{}", output_text(&output));
        serde_json::from_slice::<Value>(&output.stdout).expect("JSON")["scenarios"][0].take()
    };
    let played = compare(&[], 0);
    assert_eq!(played["outcome"], "same");
    assert_ne!(played["runs"][0], played["runs"][1]);
    assert!(played["steps"].to_string().contains("F,G,L"), "{played}");
    assert!(test_dir.path().join("behavior/latest/scenarios.html").exists());
    assert_eq!(compare(&["--resume"], 0), played);
    for (flag, value) in [("--system-config", "min.insync.replicas=1"), ("--client", "java")] {
        assert_eq!(compare(&["--stored", flag, value], 2)["outcome"], "incomplete", "{flag}");
    }
    let other = compare(&["--resume", "--system-config", "min.insync.replicas=1"], 0);
    assert_ne!(other["runs"], played["runs"]);
    assert_eq!(compare(&["--stored"], 0), played, "the runs with the first configs are kept");
    for flag in ["--rounds", "--experiments"] {
        let round = compare(&["--stored", flag, "1"], 2);
        assert_eq!([&round["scenario"], &round["outcome"]], ["round-1", "incomplete"], "{flag}");
    }
}

/// One broker commits below the minimum ISR, and the scenario gives that no time to show.
pub(crate) fn unsettled_difference_is_found_and_can_be_accepted() {
    let dir = TestDir::new();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let steps = "let L = leader of t-0\nlet F,G = followers of t-0\nsend 10 to t-0\nstop F,G\n\
                 await isr of t-0 is L\nattempt 3 to t-0 acks=1 within 3s\n\
                 attempt 1 to t-0 within 500ms\nstart F,G";
    let scenario = format!("title = 'a'\nabout = 'b'\nsteps = {steps:?}\ntopic.config = {{}}");
    fs::write(path("low.toml"), scenario).expect("a file");
    let lax = wrapped_broker(dir.path(), r#"echo min.insync.replicas=1 >> "$3""#);
    let compare = |more: &[&str], exit: i32| {
        let (systems, file, results) = (format!("highwater,{lax}"), path("low.toml"), path(""));
        let common = ["compare", "--scenarios", &file, "--systems", &systems, "--jobs=2"];
        let output = highwater(&[&common[..], &["--results", &results], more].concat());
        assert_eq!(output.status.code(), Some(exit), "{}", output_text(&output));
        output_text(&output).split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let text = compare(&[], 1);
    for part in ["high watermark of t-0 is `10` on highwater, `13` on", "(NOT_ENOUGH_REPLICAS)"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let page = fs::read_to_string(path("behavior/latest/scenarios.html")).expect("a page");
    assert_eq!(page.matches("/report.html\">Run on ").count(), 2, "{page}");
    let template = fs::read_to_string(path("behavior/latest/differences.toml")).expect("a file");
    fs::write(path("ours.toml"), template.replace("\"\"", "'known'")).expect("a file");
    let text = compare(&["--stored", "--accept", &path("ours.toml")], 2);
    assert!(text.contains("Accepted: known") && text.contains("undecided: step"), "{text}");
}

/// One broker has a lower limit for commit metadata, which only the fourth step meets.
pub(crate) fn different_response_is_confirmed_and_shrunk() {
    let dir = TestDir::new();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let scenario = r#"
        title = "a"
        about = "b"
        steps = "send 1 to t-0\nlanes 0"
        [[lane]]
        name = "a"
        compared = true
        phases = [[
            { op = "create", replicas = [[0, 1, 2]] },
            { op = "produce", partition = 0, producer = "idempotent", records = [{}] },
            { op = "inspect" },
            { op = "commit", partition = 0, transactional = false, metadata-bytes = 100 },
            { op = "inspect" },
        ]]"#;
    fs::write(path("lane.toml"), scenario).expect("a file");
    let strict = wrapped_broker(dir.path(), r#"echo offset.metadata.max.bytes=10 >> "$3""#);
    let compare = |more: &[&str], exit: i32| -> Value {
        let (systems, file, results) = (format!("highwater,{strict}"), path("lane.toml"), path(""));
        let common = ["compare", "--scenarios", &file, "--systems", &systems, "--format=json"];
        let output = highwater(&[&common[..], &["--jobs=2", "--results", &results], more].concat());
        assert_eq!(output.status.code(), Some(exit), "{}", output_text(&output));
        let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        report["responses"][0].clone()
    };
    let found = compare(&[], 1);
    assert_eq!((&found["compared_steps"], &found["steps"]), (&4.into(), &5.into()));
    let [group] = &found["groups"].as_array().expect("groups")[..] else { panic!("{found}") };
    assert_eq!(group["values"], serde_json::json!(["NONE", "OFFSET_METADATA_TOO_LARGE"]));
    assert_eq!(group["scenario"]["steps"], 2);
    let shrunk = fs::read_to_string(group["scenario"]["file"].as_str().expect("a path"));
    assert!(shrunk.expect("a file").contains("compared = true"));
    assert_eq!(compare(&["--stored"], 1), found);
    let template = fs::read_to_string(path("behavior/latest/differences.toml")).expect("a file");
    fs::write(path("ours.toml"), template.replace("\"\"", "'known'")).expect("a file");
    let accepted = compare(&["--stored", "--accept", &path("ours.toml")], 0);
    assert_eq!(accepted["groups"][0]["deliberate"], "known");
}
