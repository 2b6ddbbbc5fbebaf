//! Runs the commands of `docs/guide.md` and compares their output with what the guide shows.
//!
//! Each section of the guide is one test, in an empty directory with a link to `docs/`.
//!
//! - In a `console` block, a line that starts with `$ ` is a shell command. It must exit with 0, or
//!   with the code in a trailing `# exits with N`.
//! - The lines after a command are its standard output. They are compared word by word, so columns
//!   and line breaks may move. `...` stands for any words, and a number other than 0 for any number.
//! - A block in another language starts with `# NAME`, and is written to the file of that name.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use libtest_mimic::Trial;
use regex_lite::Regex;

use crate::compose::Project;
use crate::driver::{PROGRAM, output_text};
use crate::evidence::{TestDir, started};
use crate::existing_cluster::broker;
use crate::needs::Need::{Docker, Kafka, Namespaces, OneCore, Python, Seaweedfs, Serial, Time};
use crate::needs::machine::distribution;
use crate::needs::machine::python_dir;
use crate::needs::{Need, trial};

const GUIDE: &str = include_str!("../../docs/guide.md");

/// The heading of a section, its prerequisites, and the function that runs it.
type Task = (&'static str, &'static [Need], fn(&str));

const TASKS: [Task; 12] = [
    ("Test your fork", &[Namespaces, Kafka], run_with_fork),
    ("Run nightly", &[Namespaces], run_plain),
    ("A failed night in a few minutes", &[Namespaces, OneCore], run_plain),
    ("Compare with Kafka", &[Namespaces, Kafka], run_plain),
    ("Reproduce an incident", &[Namespaces], run_plain),
    ("Write a regression test", &[Namespaces, Time, OneCore], run_plain),
    ("Read a verdict", &[Namespaces], run_plain),
    ("Test your configuration", &[Namespaces], run_plain),
    ("Run the brokers in containers", &[Docker, Kafka, Serial], run_with_fork_and_project),
    ("Test your cluster", &[], run_with_cluster),
    ("Test your application", &[Namespaces, Python], run_with_python),
    ("Test another broker", &[Namespaces, Seaweedfs], run_with_seaweedfs),
];

pub(crate) fn trials() -> Vec<Trial> {
    let tasks = TASKS.map(|(heading, needs, run)| {
        let name = format!("guide::{}", heading.to_lowercase().replace(' ', "_"));
        trial(&name, needs, move || run(heading))
    });
    let others = [
        trial("guide::every_section_is_run", &[], every_section_is_run),
        trial("guide::every_block_is_a_session_or_a_file", &[], every_block_is_a_session_or_a_file),
        trial("guide::only_numbers_and_ellipses_vary", &[], only_numbers_and_ellipses_vary),
    ];
    tasks.into_iter().chain(others).collect()
}

/// Returns the heading and text of each section.
fn sections() -> impl Iterator<Item = (&'static str, &'static str)> {
    GUIDE.split("\n## ").skip(1).map(|section| section.split_once('\n').expect("a heading"))
}

fn run_plain(heading: &str) {
    run_section(heading, &[], "");
}

fn run_with_python(heading: &str) {
    run_section(heading, &[python_dir().expect("Python was found")], "");
}

/// Uses the `weed` on the `PATH`, or else installs the release that the guide shows.
fn run_with_seaweedfs(heading: &str) {
    let prefix = Path::new(env!("CARGO_TARGET_TMPDIR")).join("seaweedfs");
    if !cluster::is_executable("weed", Path::new(".")) && !prefix.join("bin/weed").exists() {
        let mut install = Command::new("micromamba");
        install.args(["create", "--quiet", "--yes", "--override-channels", "-c", "conda-forge"]);
        let output = install.arg("--prefix").arg(&prefix).arg("seaweedfs=4.18").output();
        let output = output.expect("micromamba runs");
        assert!(output.status.success(), "{}", output_text(&output));
    }
    run_section(heading, &[prefix.join("bin")], "");
}

fn run_with_fork_and_project(heading: &str) {
    let _project = Project::up("team");
    run_with_fork(heading);
}

/// The fork has the release's jars, and one more.
fn run_with_fork(heading: &str) {
    let dir = TestDir::new();
    let libs = dir.path().join("fork/libs");
    fs::create_dir_all(&libs).expect("a directory");
    for jar in env::split_paths(&distribution().as_ref().expect("Kafka").classpath) {
        symlink(&jar, libs.join(jar.file_name().expect("a name"))).expect("a link");
    }
    // An empty ZIP file.
    fs::write(libs.join("patch.jar"), [&b"PK\x05\x06"[..], &[0; 18]].concat()).expect("a jar");
    run_section_in(&dir, heading, &[], "");
}

fn run_with_cluster(heading: &str) {
    let cluster = broker("");
    run_section(heading, &[], &cluster.clients[0].to_string());
}

fn run_section(heading: &str, programs: &[PathBuf], brokers: &str) {
    run_section_in(&TestDir::new(), heading, programs, brokers);
}

/// Runs a section with `programs` at the start of the `PATH`, and `brokers` as `$BROKERS`.
fn run_section_in(dir: &TestDir, heading: &str, programs: &[PathBuf], brokers: &str) {
    symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/docs"), dir.path().join("docs")).expect("a link");
    let own = Path::new(PROGRAM).parent().expect("a directory").to_owned();
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = [own].into_iter().chain(programs.to_vec()).chain(env::split_paths(&inherited));
    let path = env::join_paths(path).expect("a PATH");

    let (_, text) = sections().find(|(name, _)| *name == heading).expect("the section exists");
    for block in text.split("```").skip(1).step_by(2) {
        let Some(session) = block.strip_prefix("console") else {
            write_file(dir.path(), block);
            continue;
        };
        for entry in session.split("\n$ ").skip(1) {
            let (command, shown) = entry.split_once('\n').unwrap_or((entry, ""));
            let mut shell = Command::new("sh");
            shell.current_dir(dir.path()).env("PATH", &path).env("BROKERS", brokers);
            check_command(shell, command, shown);
        }
    }
}

/// The sections take turns, so a block that cannot be run would otherwise fail a later commit.
fn every_block_is_a_session_or_a_file() {
    let dir = TestDir::new();
    let run = sections().filter(|(name, _)| TASKS.iter().any(|task| task.0 == *name));
    let blocks = run.flat_map(|(_, text)| text.split("```").skip(1).step_by(2));
    for block in blocks.filter(|it| !it.starts_with("console")) {
        write_file(dir.path(), block);
    }
}

fn write_file(dir: &Path, block: &str) {
    let (_language, content) = block.split_once('\n').expect("a block has lines");
    let name = content.lines().next().and_then(|line| line.strip_prefix("# "));
    fs::write(dir.join(name.expect("the block starts with `# NAME`")), content).expect("a file");
}

fn check_command(mut shell: Command, command: &str, shown: &str) {
    let code = command.split_once("# exits with ");
    let code = code.map_or(0, |(_, code)| code.parse().expect("an exit code"));
    started("sh", &["-c", command]);
    let output = shell.args(["-c", command]).stdin(Stdio::null()).output().expect("the shell runs");
    let printed = output_text(&output);
    assert_eq!(output.status.code(), Some(code), "$ {command}\n{printed}");
    assert!(
        shown.trim().is_empty() || matches(shown, &String::from_utf8_lossy(&output.stdout)),
        "$ {command}\n{printed}\nThe guide shows:\n{shown}"
    );
}

fn matches(shown: &str, printed: &str) -> bool {
    let number = Regex::new(r"\d+(\\\.\d+)?").expect("a pattern");
    let any_number = |found: &regex_lite::Captures<'_>| match &found[0] {
        "0" => "0",
        _ => r"\d+(\.\d+)?",
    };
    let words = shown.split_whitespace().map(|word| match word {
        "..." => r"(\S+ )*".to_owned(),
        _ => format!("{} ", number.replace_all(&regex_lite::escape(word), any_number)),
    });
    let pattern = Regex::new(&format!("^{}$", words.collect::<String>())).expect("a pattern");
    pattern.is_match(&printed.split_whitespace().flat_map(|word| [word, " "]).collect::<String>())
}

fn every_section_is_run() {
    let headings: Vec<&str> = sections().map(|(heading, _)| heading).collect();
    assert_eq!(headings, TASKS.map(|(heading, ..)| heading));
    for (heading, text) in sections() {
        assert!(text.contains("```console\n$ "), "{heading} has no command");
    }
}

fn only_numbers_and_ellipses_vary() {
    let shown = "...\nVALID: 12 read in 1.5 s,\n0 lost";
    assert!(matches(shown, "seed 7\nVALID:  300 read in 2 s, 0 lost\n"));
    assert!(matches(shown, "VALID: 1 read in 0.2 s, 0 lost"));
    assert!(!matches(shown, "INVALID: 12 read in 1.5 s, 0 lost"));
    assert!(!matches(shown, "VALID: 12 read in 1.5 s, 10 lost"));
    assert!(!matches(shown, "VALID: 12 read in 1.5 s, 0 lost, 1 unverified"));
}
