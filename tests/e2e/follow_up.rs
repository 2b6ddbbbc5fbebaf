//! Follows a failed run of a fork up, with the command that its summary prints.
//!
//! The fork is a script around the in-repo broker, and its fourth of six commits empties a log.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use serde_json::Value;

use crate::driver::{PROGRAM, output_text};
use crate::evidence::TestDir;
use crate::findings::{DAMAGE, SCENARIO, write_build};

pub(crate) fn failed_run_gets_its_owner_commit_and_test() {
    let dir = TestDir::new();
    let bin = Path::new(PROGRAM).parent().expect("a directory").display();
    let path = format!("{bin}:{}", env::var("PATH").unwrap_or_default());
    let run = |command: &str, code: i32| {
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).current_dir(dir.path()).env("PATH", &path);
        let output = shell.output().expect("the shell starts");
        assert_eq!(output.status.code(), Some(code), "{command}: {}", output_text(&output));
        if code < 64 {
            String::from_utf8(output.stdout).expect("UTF-8")
        } else {
            output_text(&output)
        }
    };
    fs::write(dir.path().join("restart.toml"), SCENARIO).expect("a scenario");
    run("git init -q && git config user.name Test && git config user.email test@example.com", 0);
    let commits = [1, 2, 3, 4, 5, 6].map(|number| {
        let start = if number < 4 { "true" } else { DAMAGE };
        write_build(&dir.path().join("fork"), &format!("{start} && : {number}"));
        let commit =
            format!("git add fork && git commit -qm 'change {number}' && git rev-parse HEAD");
        run(&commit, 0).trim().to_owned()
    });

    let summary = run("highwater scenario run restart.toml --system highwater@./fork", 1);
    let next = summary.lines().find_map(|it| it.trim().strip_prefix("next: ")).expect("a command");
    assert!(next.ends_with(" --systems highwater@./fork --baseline highwater"), "{next}");
    let answers: Value = run(&format!("{next} --format json"), 0).parse().expect("JSON");
    assert_eq!(answers["culprit"], *commits[3], "{answers}");
    let text = |question: &str| answers[question]["text"].as_str().expect("an answer");
    assert!(text("what_broke").starts_with("5 acknowledged writes lost"), "{answers}");
    assert!(text("whose_defect").starts_with("only in this build"), "{answers}");
    run(answers["test"]["command"].as_str().expect("a command"), 1);
    assert_eq!(run("git status --porcelain fork && git rev-parse HEAD", 0).trim(), commits[5]);

    // A commit that the user takes for good is tried too. The stored attempts are used again.
    let text = run(&format!("{next} --commits {}", commits[3]), 2);
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let oldest = format!("Which commit (open) at or before commit {:.12}, the oldest", commits[3]);
    assert!(words.starts_with("OPEN: 1 question") && words.contains(&oldest), "{text}");
    for (flags, expected) in [
        ("--commits HEAD..HEAD~2", "is not an ancestor"),
        ("--commits HEAD~2...HEAD", "with two dots"),
        ("--commits=--all", "has no commit `--all`"),
    ] {
        let error = run(&format!("{next} {flags}"), 64);
        assert!(error.contains(expected), "{error}");
    }
}
