//! Lists and builds the commits of the Git checkout that holds a build.
//!
//! The builds happen in a clone, so the user's checkout never changes. Only first parents are listed, which
//! keeps the commits in one line: a merge is the culprit of everything that it brings. Each commit is built
//! once, and its files are copied for later attempts.

use std::cell::Cell;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use rig::process::interrupt::Interrupts;
use rig::process::quoting::{sanitized, shell_path};
use rig::store::build::Build;
use rig::store::near;
use tokio::task::spawn_blocking;
use tracing::info;

use super::kept::{ENTRY, copy};
use super::systems::identify;
use crate::directories::subdirectories;
use crate::findings::Tried;

/// The commits that are searched if neither the user nor a tag says where to begin.
const DEFAULT_COMMITS: usize = 64;
/// If this many builds fail before any succeeds, the command is at fault.
const MAX_FAILED_BUILDS: u32 = 3;
/// The file by which each build tool is recognized, and its command.
const BUILD_TOOLS: [(&str, &str); 2] =
    [("gradlew", "./gradlew clean jar"), ("Cargo.toml", "cargo build --release")];

pub(super) struct Checkout {
    root: PathBuf,
    /// The value of `--system` up to its `@`.
    kind: String,
    /// The path of the build below `root`.
    path: PathBuf,
    /// `None` if the build is committed.
    command: Option<String>,
    failed_builds: Cell<u32>,
}

fn git(dir: &Path, args: &[&str]) -> Result<String, String> {
    let output = Command::new("git").arg("-C").arg(dir).args(args).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("cannot run git: {error}"))?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

impl Checkout {
    /// Finds the checkout of the `--system` value, whose build need not exist yet. `command` builds it.
    pub(super) fn of(system: &str, command: Option<&str>) -> Result<Self, String> {
        let no_checkout = || format!("{system} is not in a Git checkout");
        let (kind, path) = system.split_once('@').ok_or_else(no_checkout)?;
        let path = std::path::absolute(path).ok().filter(|_| !path.contains("://"));
        let path = path.ok_or_else(no_checkout)?;
        let dir = path.ancestors().find(|it| it.is_dir()).ok_or_else(no_checkout)?;
        let found = git(dir, &["rev-parse", "--show-toplevel", "--show-prefix"]);
        let found = found.map_err(|reason| format!("{}: {reason}", no_checkout()))?;
        let (root, prefix) = found.split_once('\n').unwrap_or((&found, ""));
        let below = path.strip_prefix(dir).unwrap_or(&path).components();
        let (root, path) = (PathBuf::from(root), Path::new(prefix).components().chain(below));
        let path: PathBuf = path.collect();
        let asks = |args: [&str; 2]| {
            let pattern = Path::new(".").join(&path);
            git(&root, &[args[0], args[1], "--", &pattern.to_string_lossy()]).is_ok()
        };
        // A script that merely lies in a checkout is no product of its build tool.
        let is_product = path.as_os_str().is_empty() || asks(["check-ignore", "--quiet"]);
        let tool = BUILD_TOOLS.iter().find(|(file, _)| is_product && root.join(file).is_file());
        let command = command.or(tool.map(|it| it.1)).map(str::to_owned);
        if command.is_none() && !asks(["ls-files", "--error-unmatch"]) {
            return Err(format!("{system} is not committed; say how to make it with --build"));
        }
        Ok(Self { root, kind: kind.to_owned(), path, command, failed_builds: Cell::new(0) })
    }

    fn resolve(&self, revision: &str) -> Result<String, String> {
        let commit = format!("{revision}^{{commit}}");
        git(&self.root, &["rev-parse", "--verify", "--quiet", "--end-of-options", &commit])
            .map_err(|_| format!("{} has no commit `{revision}`", self.root.display()))
    }

    fn is_before(&self, older: &str, newer: &str) -> bool {
        older != newer && git(&self.root, &["merge-base", "--is-ancestor", older, newer]).is_ok()
    }

    /// Lists the commits of `range`, which is `GOOD` or `GOOD..BAD`, with both ends and oldest first.
    /// By default they end with the commit of `own`, and begin with the tag of `release`.
    pub(super) fn commits(
        &self,
        range: Option<&str>,
        own: &Build,
        release: Option<&str>,
    ) -> Result<Vec<Tried>, String> {
        if let Some(range) = range.filter(|it| it.contains("...")) {
            return Err(format!("`{range}` is no range of commits; write GOOD..BAD with two dots"));
        }
        let (good, bad) = range.map(|it| it.split_once("..").unwrap_or((it, ""))).unzip();
        let bad = match bad.filter(|it| !it.is_empty()) {
            Some(bad) => self.resolve(bad)?,
            None => own
                .revision()
                .and_then(|it| self.resolve(it).ok())
                .map_or_else(|| self.resolve("HEAD"), Ok)?,
        };
        let good = match good.map(|it| self.resolve(it)).transpose()? {
            Some(good) if !self.is_before(&good, &bad) => {
                return Err(format!("{good:.12} is not an ancestor of {bad:.12}; write GOOD..BAD"));
            }
            Some(good) => Some(good),
            None => {
                release.and_then(|it| self.resolve(it).ok()).filter(|it| self.is_before(it, &bad))
            }
        };
        let list = |args: &[&str]| {
            let format =
                ["log", "--first-parent", "--no-show-signature", "--reverse", "--format=%H %s"];
            git(&self.root, &[&format, args, &["--"]].concat())
        };
        let lines = match good {
            Some(good) => list(&["-1", &good])? + "\n" + &list(&[&format!("{good}..{bad}")])?,
            None => list(&[&format!("-{DEFAULT_COMMITS}"), &bad])?,
        };
        let tried = |line: &str| {
            let (hash, subject) = line.split_once(' ').unwrap_or((line, ""));
            let mut build = Build::default();
            build.version.clone_from(&self.kind);
            (build.commit, build.label) = (Some(hash.to_owned()), Some(sanitized(subject)));
            Tried::new(hash.to_owned(), build)
        };
        Ok(lines.lines().map(tried).collect())
    }

    /// Returns the value of `--system` for `commit`, which it builds in `dir` unless that has been done.
    pub(super) async fn build(
        &self,
        commit: &str,
        dir: &Path,
        interrupts: &Interrupts,
    ) -> Result<String, String> {
        let (copies, clone) = (dir.join("builds"), dir.join("checkout"));
        let (built, others) = (copies.join(commit), subdirectories(&copies));
        let system =
            |path: PathBuf| format!("{}@{}", self.kind, Path::new(".").join(path).display());
        if !built.exists() {
            if others.is_empty() && self.failed_builds.get() >= MAX_FAILED_BUILDS {
                return Err("not built, because no other commit could be".to_owned());
            }
            // A success leaves a copy, after which the count has no effect.
            self.failed_builds.set(self.failed_builds.get() + 1);
            self.check_out(commit, &clone)?;
            if let Some(command) = &self.command {
                info!("building commit {commit:.12}: {command}");
                let log = dir.join(format!("build-{commit:.12}.log"));
                run(command, &clone, &log, interrupts).await?;
            }
            let (source, built) =
                (system(clone.components().chain(self.path.components()).collect()), built.clone());
            let keep = move || {
                let found = identify(&source).map_err(|it| it.message)?;
                copy(&found, &built, others.last().map(PathBuf::as_path))
                    .map_err(|error| format!("cannot copy the build: {error}"))
            };
            spawn_blocking(keep).await.map_err(|error| error.to_string())??;
        }
        Ok(system(built.join(ENTRY)))
    }

    fn check_out(&self, commit: &str, clone: &Path) -> Result<(), String> {
        if !clone.join(".git").exists() {
            fs::create_dir_all(clone).map_err(|error| format!("{}: {error}", clone.display()))?;
            let root = self.root.to_string_lossy();
            git(clone, &["clone", "--quiet", "--shared", "--no-checkout", "--", &root, "."])?;
        }
        git(clone, &["checkout", "--quiet", "--force", "--detach", commit]).map(drop)
    }
}

/// Runs the shell `command` in `dir`, with its output in `log`.
async fn run(command: &str, dir: &Path, log: &Path, interrupts: &Interrupts) -> Result<(), String> {
    let start = || {
        let output = File::create(log)?;
        let mut shell = tokio::process::Command::new("sh");
        shell.args(["-c", command]).current_dir(dir).stdin(Stdio::null()).process_group(0);
        shell.stdout(output.try_clone()?).stderr(output).spawn()
    };
    let mut child = start().map_err(|error| format!("cannot run `{command}`: {error}"))?;
    let group = child.id().and_then(|it| i32::try_from(it).ok()).map(Pid::from_raw);
    tokio::select! {
        status = child.wait() => match status {
            Ok(status) if status.success() => Ok(()),
            _ => Err(format!("`{command}` failed; see {}", shell_path(&near(log)))),
        },
        () = interrupts.stopped() => {
            // This fails only if the build has just ended.
            let _ = group.map(|it| killpg(it, Signal::SIGTERM));
            Err("the build was interrupted".to_owned())
        }
    }
}

/// Removes the clone and the builds in `dir`.
pub(super) fn clean(dir: &Path) {
    for name in ["builds", "checkout"] {
        super::turn::remove(&dir.join(name));
    }
}
