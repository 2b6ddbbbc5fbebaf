//! `highwater nightly init`.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use campaign::known::last_release_up_to;
use campaign::night;
use checkers::listed;
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use rig::process::quoting::shell_path;

use crate::cli::{COMMIT, InitArgs};

const KNOWN_ISSUES: &str = "known-issues.toml";
const KNOWN_ISSUES_HEADER: &str =
    "# Findings that do not fail a night. `highwater findings accept ID` adds one.\n";
const WORKFLOW: &str = include_str!("../../../../docs/examples/fork.yml");
const PULL_REQUEST_SUITE: &str = include_str!("../../../../docs/examples/pull-request.toml");
/// The workflow names this suite, and the files beside it.
const FORK_SUITE: &str = "highwater/nightly.toml";
const GRADLE_PROPERTIES: &str = "gradle.properties";
/// Kafka's `gradlew check` rejects a file without it.
const LICENSE_HEADER: &str = "\
# Licensed to the Apache Software Foundation (ASF) under one or more
# contributor license agreements.  See the NOTICE file distributed with
# this work for additional information regarding copyright ownership.
# The ASF licenses this file to You under the Apache License, Version 2.0
# (the \"License\"); you may not use this file except in compliance with
# the License.  You may obtain a copy of the License at
#
#    http://www.apache.org/licenses/LICENSE-2.0
#
# Unless required by applicable law or agreed to in writing, software
# distributed under the License is distributed on an \"AS IS\" BASIS,
# WITHOUT WARRANTIES OR CONDITIONS OF ANY KIND, either express or implied.
# See the License for the specific language governing permissions and
# limitations under the License.

";

/// The path and the text of each file.
type Files = Vec<(PathBuf, String)>;

pub(super) fn init(args: &InitArgs) -> Result<Exit, Failure> {
    let suite = if args.fork { Path::new(FORK_SUITE) } else { &args.file };
    let known = suite.with_file_name(if suite.ends_with(KNOWN_ISSUES) {
        "accepted.toml"
    } else {
        KNOWN_ISSUES
    });
    let (mut files, header, remedy) = if let Some(rig) = &args.rig {
        let files = fork_files(&known, &baseline()?, rig_source(rig, COMMIT)?);
        (files, LICENSE_HEADER, "remove it")
    } else {
        let remedy = "remove it, or use `highwater nightly init FILE`";
        (vec![(suite.to_owned(), night::generated(&known))], "", remedy)
    };
    if let Some((path, _)) = files.iter().find(|it| it.0.exists()) {
        return Err(Failure::usage(format!("{}: the file exists; {remedy}", path.display())));
    }
    // Several suites can share their known issues.
    files.extend((!known.exists()).then(|| (known, KNOWN_ISSUES_HEADER.to_owned())));
    for (path, text) in &files {
        create(path, &format!("{header}{text}"))
            .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
    }
    let (written, suite) = (listed(files.iter().map(|it| it.0.display()), 4), shell_path(suite));
    print(&format!(
        "wrote {written}; `highwater nightly {suite} --dry-run` shows what it would run"
    ))?;
    Ok(Exit::Valid)
}

fn create(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::create_new(path)?.write_all(text.as_bytes())
}

/// Returns the release from which the checkout in the current directory descends.
fn baseline() -> Result<String, Failure> {
    let wrong = |problem: String| {
        Failure::usage(format!(
            "--fork: {GRADLE_PROPERTIES}: {problem}; run this at the top of a checkout of Kafka"
        ))
    };
    let file = fs::read(GRADLE_PROPERTIES).map_err(|error| wrong(error.to_string()))?;
    let properties = broker::config::properties::parse(&file).map_err(wrong)?;
    let release = properties.get("version").and_then(|it| last_release_up_to(it));
    release.ok_or_else(|| wrong("it has no `version` of a supported Kafka".to_owned()))
}

/// Splits `URL#COMMIT`, whose commit defaults to `own`.
fn rig_source<'a>(text: &'a str, own: &'a str) -> Result<(&'a str, &'a str), Failure> {
    let (url, commit) = text.split_once('#').unwrap_or((text, own));
    // That excludes credentials, and anything that a workflow would interpret.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._~/:".contains(c);
    if !url.starts_with("https://") || !url.chars().all(is_plain) {
        return Err(Failure::usage(
            "--rig: expected the HTTPS address of Highwater's Git repository, without credentials",
        ));
    }
    // The workflow caches the rig by it, so a branch would never be updated.
    if commit.len() < 7 || !commit.chars().all(|c| c.is_ascii_hexdigit()) {
        return Err(Failure::usage(format!(
            "--rig: name the ID of a commit, as in {url}#86e889a5"
        )));
    }
    Ok((url, commit))
}

fn fork_files(known: &Path, baseline: &str, (url, commit): (&str, &str)) -> Files {
    let nightly = night::generated(known);
    let nightly = with_line(&nightly, "systems = ", r#"["kafka@."]"#);
    let nightly = with_line(&nightly, "baseline = ", &format!("\"{baseline}\""));
    let issues = format!("[\"builtin\", \"{}\"]", known.display());
    let workflow = with_line(WORKFLOW, "      HIGHWATER_REPOSITORY: ", &format!("\"{url}\""));
    let workflow = with_line(&workflow, "      HIGHWATER_COMMIT: ", &format!("\"{commit}\""));
    let pull_request = with_line(PULL_REQUEST_SUITE, "known-issues = ", &issues);
    vec![
        (".github/workflows/highwater.yml".into(), workflow),
        (FORK_SUITE.into(), nightly),
        (known.with_file_name("pull-request.toml"), pull_request),
    ]
}

/// Replaces the rest of each line that begins with `start`.
fn with_line(text: &str, start: &str, value: &str) -> String {
    let own = format!("{start}{value}");
    text.lines()
        .flat_map(|line| [if line.starts_with(start) { &own } else { line }, "\n"])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_a_fork_name_its_checkout_its_baseline_and_the_rig() {
        let known = Path::new("highwater/known-issues.toml");
        let files = fork_files(known, "kafka:4.3.1", ("https://git.test/rig", "1234567"));
        let [(_, workflow), (nightly_path, nightly), (other_path, other)] = &files[..] else {
            panic!("{files:?}")
        };
        for suite in [nightly, other] {
            assert!(suite.contains("\nsystems = [\"kafka@.\"]\n"), "{suite}");
            assert!(
                suite.contains("\nknown-issues = [\"builtin\", \"highwater/known-issues.toml\"]\n")
            );
        }
        assert!(nightly.contains("\nbaseline = \"kafka:4.3.1\"\n"));
        let paths = [nightly_path, other_path].map(|it| it.to_str().unwrap());
        for part in paths.into_iter().chain([": \"https://git.test/rig\"\n", ": \"1234567\"\n"]) {
            assert!(workflow.contains(part), "{part}");
        }
        assert!(!workflow.contains("vars."));
    }

    #[test]
    fn rig_is_a_plain_address_and_a_commit() {
        let source = |text, own| rig_source(text, own).ok();
        assert_eq!(source("https://a/b", "abcdef0"), Some(("https://a/b", "abcdef0")));
        assert_eq!(source("https://a/b#1234567", "unknown"), Some(("https://a/b", "1234567")));
        for text in ["https://a/b#main", "https://me:secret@a/b", "https://a/${{b}}", "a/b", ""] {
            assert_eq!(source(text, "abcdef0"), None, "{text}");
        }
        assert_eq!(source("https://a/b", "unknown"), None);
    }
}
