//! Builds the base image, Debian with Java, from a registry image or with debootstrap if no
//! registry is reachable.

use std::env;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nix::unistd::geteuid;
use serde_json::json;
use sha2::{Digest, Sha256};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::context::{self, Entry};
use super::engine::{Content, Engine};
use super::image_build::{
    BUILD_IDLE_TIMEOUT, ImageInfo, Progress, build, built, inspect_image, pull,
};
use super::labels::RECIPE;
use crate::backend::BackendError;
use crate::shared::host::programs;

pub const BASE_TAG: &str = "highwater-base:bookworm";
/// Environment variable that overrides the parent image. The value `debootstrap` avoids registries.
pub(crate) const BASE_IMAGE_VARIABLE: &str = "HIGHWATER_BASE_IMAGE";
/// Environment variable that sets the Debian mirror for debootstrap.
const MIRROR_VARIABLE: &str = "HIGHWATER_DEBIAN_MIRROR";
const DEFAULT_IMAGE: &str = "debian:bookworm-slim";

const DOCKERFILE: &str = include_str!("../../../docker/base/Dockerfile");
const PACKAGES: &str = include_str!("../../../docker/base/packages");
const BOOTSTRAP: &str = include_str!("../../../docker/base/bootstrap.sh");
/// Timeout for bootstrapping the base image, which takes about 40 s with a nearby package mirror
/// and minutes with a distant one.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_mins(20);

/// The source of the base image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BaseSource {
    /// This image, falling back to debootstrap if it is missing and cannot be pulled.
    Preferred(String),
    /// This image, with no fallback.
    Named(String),
    /// Debian packages, without contacting a registry.
    Debootstrap,
}

impl BaseSource {
    /// Reads [`BASE_IMAGE_VARIABLE`]. Prefers `debian:bookworm-slim` if it is unset.
    pub fn from_environment() -> Self {
        match env::var(BASE_IMAGE_VARIABLE).unwrap_or_default().as_str() {
            "" => Self::Preferred(DEFAULT_IMAGE.into()),
            "debootstrap" => Self::Debootstrap,
            name => Self::Named(name.into()),
        }
    }
}

/// Builds [`BASE_TAG`] from `source` unless it is up to date. An image built with debootstrap also
/// satisfies [`BaseSource::Preferred`].
///
/// # Errors
/// Returns [`BackendError::Unsupported`] if a prerequisite is missing, or [`BackendError::Failed`]
/// with the output of a failed build step.
pub async fn ensure_base(
    engine: &Engine,
    source: &BaseSource,
    progress: Progress<'_>,
) -> Result<ImageInfo, BackendError> {
    let from_packages = recipe("debootstrap");
    let from_image = |name: &str| recipe(&format!("image {name}"));
    let good = match source {
        BaseSource::Preferred(name) => vec![from_image(name), from_packages.clone()],
        BaseSource::Named(name) => vec![from_image(name)],
        BaseSource::Debootstrap => vec![from_packages.clone()],
    };
    if let Some(info) = inspect_image(engine, BASE_TAG).await?
        && info.labels.get(RECIPE).is_some_and(|recipe| good.contains(recipe))
    {
        return Ok(info);
    }
    match source {
        BaseSource::Debootstrap => bootstrap(engine, &from_packages, None, progress).await?,
        BaseSource::Named(name) | BaseSource::Preferred(name) => {
            match obtain(engine, name, progress).await {
                Ok(()) => {
                    let entries =
                        [Entry::Text("Dockerfile", DOCKERFILE), Entry::Text("packages", PACKAGES)];
                    let context = context::write(&entries)
                        .map_err(|error| failed("write the build context", &error.to_string()))?;
                    let arguments = json!({ "FROM": name });
                    let recipe = from_image(name);
                    build(engine, BASE_TAG, context, &arguments, &recipe, progress).await?;
                }
                Err(reason) if matches!(source, BaseSource::Preferred(_)) => {
                    progress(&format!("{reason}; falling back to debootstrap"));
                    bootstrap(engine, &from_packages, Some(&reason), progress).await?;
                }
                Err(reason) => {
                    return Err(BackendError::Unsupported {
                        backend: "docker",
                        reason,
                        remedy: format!(
                            "Load the image with `docker load`, or unset {BASE_IMAGE_VARIABLE}."
                        ),
                    });
                }
            }
        }
    }
    built(engine, BASE_TAG).await
}

/// Pulls an image unless it exists locally.
async fn obtain(engine: &Engine, name: &str, progress: Progress<'_>) -> Result<(), String> {
    if inspect_image(engine, name).await.is_ok_and(|found| found.is_some()) {
        return Ok(());
    }
    pull(engine, name, progress).await.map_err(|error| format!("cannot pull {name} ({error})"))
}

/// Builds the base image with debootstrap.
async fn bootstrap(
    engine: &Engine,
    recipe: &str,
    why: Option<&str>,
    progress: Progress<'_>,
) -> Result<(), BackendError> {
    check_bootstrap(why)?;
    let work = create_work_dir()
        .map_err(|error| failed("create a working directory", &error.to_string()))?;
    let tar = work.path().join("rootfs.tar");
    make_root_file_system(work.path(), &tar, progress).await?;
    let file = File::open(&tar)
        .map_err(|error| failed("read the root file system archive", &error.to_string()))?;
    let (name, tag) = BASE_TAG.split_once(':').unwrap_or((BASE_TAG, "latest"));
    let label = format!("LABEL {RECIPE}={recipe}");
    let query = [
        ("fromSrc", "-"),
        ("repo", name),
        ("tag", tag),
        ("changes", &label),
        ("changes", "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
        ("changes", "CMD [\"/bin/sh\"]"),
    ];
    progress(&format!("importing {BASE_TAG}"));
    let body = Content::Tar(file);
    Ok(engine.follow("/images/create", &query, body, BUILD_IDLE_TIMEOUT, &|_| {}).await?)
}

/// Checks that debootstrap can run. `why` explains in the error why it is needed.
fn check_bootstrap(why: Option<&str>) -> Result<(), BackendError> {
    let missing = match (geteuid().is_root(), programs::find("debootstrap").is_some()) {
        (true, true) => return Ok(()),
        (true, false) => "debootstrap is not installed",
        (false, _) => "debootstrap needs root",
    };
    let reason = why.map_or_else(|| missing.to_owned(), |why| format!("{why}, and {missing}"));
    Err(BackendError::Unsupported {
        backend: "docker",
        reason: format!("cannot build the base image: {reason}"),
        remedy: format!(
            "Install debootstrap (Debian: apt-get install debootstrap) and run `highwater image \
             build` once as root, load {DEFAULT_IMAGE} with `docker load`, or set \
             {BASE_IMAGE_VARIABLE} to a local image."
        ),
    })
}

/// Creates the working directory. Defaults to `/var/tmp`, because a root file system is large and
/// `/tmp` is often in memory.
fn create_work_dir() -> std::io::Result<TempDir> {
    let parent = env::var_os("TMPDIR").map_or_else(|| PathBuf::from("/var/tmp"), PathBuf::from);
    tempfile::Builder::new().prefix("highwater-base-").tempdir_in(parent)
}

async fn make_root_file_system(
    work: &Path,
    tar: &Path,
    progress: Progress<'_>,
) -> Result<(), BackendError> {
    for (name, text) in [("bootstrap.sh", BOOTSTRAP), ("packages", PACKAGES)] {
        fs::write(work.join(name), text)
            .map_err(|error| failed("write the bootstrap script", &error.to_string()))?;
    }
    let mut command = Command::new("unshare");
    // When `unshare` exits, its descendants are killed and their mounts are removed.
    command
        .args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc"])
        .args(["sh", "-c", "exec sh \"$@\" 2>&1", "sh"])
        .arg(work.join("bootstrap.sh"))
        .args([work.join("rootfs").as_path(), tar])
        .args(env::var_os(MIRROR_VARIABLE))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    progress("creating a root file system with debootstrap (first use only, about a minute)");
    match timeout(BOOTSTRAP_TIMEOUT, run(command, progress)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(reason)) => Err(failed("create a root file system with debootstrap", &reason)),
        Err(_) => Err(failed(
            "create a root file system with debootstrap",
            &format!("timed out after {} s", BOOTSTRAP_TIMEOUT.as_secs()),
        )),
    }
}

/// Runs a command to completion. An error includes the last lines of its output.
async fn run(mut command: Command, progress: Progress<'_>) -> Result<(), String> {
    const LAST_LINES: usize = 8;
    let mut child = command.spawn().map_err(|error| format!("unshare: {error}"))?;
    let mut last = std::collections::VecDeque::new();
    if let Some(stdout) = child.stdout.take() {
        let mut lines = BufReader::new(stdout).lines();
        while let Some(line) = lines.next_line().await.map_err(|error| error.to_string())? {
            progress(&line);
            last.push_back(line);
            if last.len() > LAST_LINES {
                last.pop_front();
            }
        }
    }
    let status = child.wait().await.map_err(|error| error.to_string())?;
    if status.success() {
        return Ok(());
    }
    Err(format!("{status}; output:\n{}", Vec::from(last).join("\n")))
}

/// Hashes all build inputs of the base image.
fn recipe(source: &str) -> String {
    let mut hash = Sha256::new();
    for part in [source, PACKAGES, if source == "debootstrap" { BOOTSTRAP } else { DOCKERFILE }] {
        hash.update(part);
        hash.update([0]);
    }
    hex::encode(hash.finalize())
}

fn failed(action: &str, reason: &str) -> BackendError {
    BackendError::Failed {
        context: format!("base image: cannot {action}"),
        reason: reason.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_hash_depends_on_source() {
        assert_ne!(recipe("debootstrap"), recipe("image debian:bookworm-slim"));
        assert_ne!(recipe("image a"), recipe("image b"));
        assert_eq!(recipe("image a"), recipe("image a"));
    }

    #[tokio::test]
    async fn failed_command_reports_status_and_output() {
        let mut command = Command::new("sh");
        command.args(["-c", "echo one; echo two; exit 3"]).stdout(Stdio::piped());
        let error = run(command, &|_| {}).await.unwrap_err();
        assert!(error.contains("exit status: 3") && error.ends_with("one\ntwo"), "{error}");
    }
}
