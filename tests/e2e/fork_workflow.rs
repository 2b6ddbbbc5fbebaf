//! Runs the shell steps of `docs/examples/fork.yml` on a fork whose third of five commits has a regression.
//!
//! The fork's "Kafka" is a script around the in-repo broker. The actions are emulated: each night has a new
//! checkout at the same path, a cache is a copy, and an artifact is a copy without symbolic links.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::{env, fs};

use crate::driver::{PROGRAM, output_text};
use crate::evidence::TestDir;
use crate::findings::{DAMAGE, SCENARIO};

const WORKFLOW: &str = include_str!("../../docs/examples/fork.yml");
const BUILD: &str = r#"mkdir -p target/release
printf '#!/bin/sh\n(cd "${3%%/*}/../data" && %s)\nexec highwater "$@" # %s\n' "$(cat start)" "$(git rev-parse HEAD)" > target/release/highwater
chmod +x target/release/highwater"#;
const SUITE: &str = r#"systems = "highwater@./target/release/highwater"
baseline = "highwater"
scenarios = "highwater/restart.toml"
known-issues = "highwater/known-issues.toml""#;

/// A step, with the value of its `if` and its script, or else the action that it uses.
#[derive(Default)]
struct Step {
    condition: String,
    action: String,
    path: String,
    script: String,
}

fn steps() -> Vec<Step> {
    let (_, text) = WORKFLOW.split_once("    steps:").expect("the job has steps");
    let parse = |text: &str| {
        let value = |key: &str| {
            let found = text.lines().find_map(|line| line.trim().strip_prefix(key));
            found.unwrap_or_default().to_owned()
        };
        let block = text.split_once("run: |\n").map(|(_, rest)| {
            rest.lines()
                .map_while(|line| line.strip_prefix("          "))
                .collect::<Vec<_>>()
                .join("\n")
        });
        let script = block.unwrap_or_else(|| value("run: "));
        Step { condition: value("if: "), action: value("uses: "), path: value("path: "), script }
    };
    text.split("\n      - ").skip(1).map(parse).collect()
}

struct Fork {
    dir: TestDir,
}

impl Fork {
    fn script(&self, name: &str, text: &str) {
        let path = self.dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).expect("a script");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("the file exists");
    }

    /// Runs `script` as GitHub's default shell does, in the subdirectory `place`.
    fn shell(&self, place: &str, script: &str) -> Output {
        let root = self.dir.path();
        let own = Path::new(PROGRAM).parent().expect("a directory").display();
        let path = format!("{}/bin:{own}:{}", root.display(), env::var("PATH").unwrap_or_default());
        let mut shell = Command::new("bash");
        shell.args(["-e", "-c", script]).current_dir(root.join(place)).env("PATH", path);
        shell.env("HOME", root.join("home")).env("RUNNER_TEMP", root.join("temp"));
        shell.env("GITHUB_STEP_SUMMARY", root.join("summary.md")).env("IS_NIGHT", "true");
        shell.env("USER", nix::unistd::getuid().to_string()).output().expect("the shell starts")
    }

    fn run(&self, place: &str, script: &str, code: i32) -> String {
        let output = self.shell(place, script);
        assert_eq!(output.status.code(), Some(code), "{script}\n{}", output_text(&output));
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// Commits `start`, which the broker runs before each start, and returns the commit.
    fn commit(&self, start: &str) -> String {
        fs::write(self.dir.path().join("origin/start"), start).expect("a file");
        let commit = "git add . && git commit -qm change --allow-empty && git rev-parse HEAD";
        self.run("origin", commit, 0).trim().to_owned()
    }

    /// Runs the workflow, and returns whether it passed and what the night printed.
    fn night(&self) -> (bool, String) {
        self.run("", "rm -rf runner temp artifact && mkdir runner temp", 0);
        let (mut has_passed, mut printed) = (true, String::new());
        for Step { condition, action, path, script } in steps() {
            let is_due = has_passed || condition.starts_with("always()");
            // The rig is in its cache.
            if !is_due || condition.contains("cache-hit") || path.starts_with('~') {
                continue;
            }
            let emulated = match action.split('@').next() {
                Some("actions/checkout") => "git clone -q ../origin .".to_owned(),
                Some("actions/setup-java") => continue,
                Some("actions/cache/restore") => {
                    format!(
                        "[ ! -e ../cache ] || {{ mkdir -p {path} && cp -a ../cache/. {path}; }}"
                    )
                }
                Some("actions/cache/save") => format!("rm -rf ../cache && cp -a {path} ../cache"),
                Some("actions/upload-artifact") => {
                    format!("cp -RL {} ../artifact", path.replace("${{ runner.temp }}", "../temp"))
                }
                _ if script.contains(" nightly ") => {
                    let output = self.shell("runner", &script);
                    (has_passed, printed) = (output.status.success(), output_text(&output));
                    continue;
                }
                _ => script,
            };
            assert!(!emulated.is_empty(), "{action} is not emulated");
            self.run("runner", &emulated, 0);
        }
        self.run("", "rm -rf runner", 0);
        (has_passed, printed)
    }
}

pub(crate) fn finding_is_explained_bisected_and_accepted_from_its_artifact() {
    let fork = Fork { dir: TestDir::new() };
    fork.script("bin/sudo", r#"case $1 in --*) shift ;; esac; exec "$@""#);
    fork.script("bin/apt-get", "");
    fork.script("bin/cargo", "exec ./gradlew");
    // Kafka's jars have their commit, but a script has none.
    let rig = r#"exec highwater "$@" --build-label "$(git rev-parse HEAD)""#;
    fork.script("home/.cargo/bin/highwater", rig);
    fork.script("origin/gradlew", BUILD);
    let setup = "git config --global user.name Test && git config --global user.email test@example.com \
                 && git init -q && mkdir highwater && printf 'results\ntarget\n' > .gitignore";
    fork.run("origin", setup, 0);
    for (name, text) in [("nightly", SUITE), ("restart", SCENARIO), ("known-issues", "")] {
        fs::write(fork.dir.path().join(format!("origin/highwater/{name}.toml")), text)
            .expect("a file");
    }

    let first = fork.commit("true");
    let (has_passed, printed) = fork.night();
    assert!(has_passed, "{printed}");
    let [_, culprit, _, last] = ["true", DAMAGE, DAMAGE, DAMAGE].map(|start| fork.commit(start));
    let (has_passed, printed) = fork.night();
    let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    let range = format!("Introduced: after {first}, at or before {last}.");
    assert!(
        !has_passed && words.contains("only in this build") && words.contains(&range),
        "{printed}"
    );

    fork.run("", "git clone -q origin laptop && cp -R artifact/. laptop", 0);
    fork.run("laptop", "./gradlew jar", 0);
    let command = |label: &str| {
        let found = printed.lines().find_map(|line| line.trim().strip_prefix(&format!("{label} ")));
        found.unwrap_or_else(|| panic!("no {label} in {printed}")).trim().to_owned()
    };
    for (label, code, expected) in [
        ("why", 0, "5 writes lost"),
        ("details", 0, "FAILED: 1 new finding"),
        ("rerun", 1, "lost-write"),
        ("test", 1, "lost-write"),
        ("bisect", 0, &format!("commit {culprit:.12} \"")),
        ("accept", 0, "highwater/known-issues.toml"),
    ] {
        let text = fork.run("laptop", &command(label), code);
        assert!(text.contains(expected), "{label}: {text}");
    }

    let explained = fork.run("laptop", &command("why"), 0);
    let shrink = explained.lines().find_map(|it| it.strip_prefix("Next: ")).expect("a next step");
    assert!(shrink.contains("--system highwater@"), "{shrink}");
    fork.run("laptop", &format!("{shrink} --print-scenario"), 0);

    fork.run("origin", "cp ../laptop/highwater/known-issues.toml highwater", 0);
    fork.commit(DAMAGE);
    let (has_passed, printed) = fork.night();
    assert!(has_passed && printed.contains("PASSED: 1 accepted finding"), "{printed}");
}
