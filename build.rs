//! Sets `HIGHWATER_COMMIT` to the commit of the sources, or to `unknown`. A packager can set it too.

use std::io::Write as _;
use std::path::Path;
use std::process::Command;

const VARIABLE: &str = "HIGHWATER_COMMIT";

fn git(arguments: &[&str]) -> Option<String> {
    let output =
        Command::new("git").args(arguments).output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// Returns the commit of a checkout, and adds the files that change with it to `watched`.
fn commit_of_checkout(watched: &mut Vec<String>) -> Option<String> {
    // Otherwise Git would find the repository of a project that has vendored these sources.
    Path::new(".git").exists().then_some(())?;
    let files =
        ["HEAD", "logs/HEAD"].into_iter().filter_map(|it| git(&["rev-parse", "--git-path", it]));
    watched.extend(files.filter(|it| Path::new(it).exists()));
    git(&["rev-parse", "HEAD"])
}

/// Returns the commit that `cargo package` has recorded.
fn commit_of_package() -> Option<String> {
    let text = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(text.split('"').skip_while(|it| *it != "sha1").nth(2)?.to_owned())
}

fn main() -> std::io::Result<()> {
    let mut watched = vec!["build.rs".to_owned()];
    let commit = std::env::var(VARIABLE)
        .ok()
        .or_else(commit_of_package)
        .or_else(|| commit_of_checkout(&mut watched));
    let is_id = |it: &String| !it.is_empty() && it.bytes().all(|it| it.is_ascii_hexdigit());
    let mut out = std::io::stdout();
    writeln!(
        out,
        "cargo:rustc-env={VARIABLE}={}",
        commit.filter(is_id).as_deref().unwrap_or("unknown")
    )?;
    writeln!(out, "cargo:rerun-if-env-changed={VARIABLE}")?;
    watched.iter().try_for_each(|file| writeln!(out, "cargo:rerun-if-changed={file}"))
}
