//! Runs `docker compose`.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::timeout;

use super::Site;
use super::file::CopyError;
use crate::backend::BackendError;
use crate::nodes::config::node_secrets::hide_named_secrets;
use crate::shared::deadline::hard_limit;

const CONFIG_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for the health checks on which other services wait.
const UP_TIMEOUT: Duration = Duration::from_secs(300);
const BUILD_TIMEOUT: Duration = Duration::from_secs(3600);
/// The lines at the end of Compose's output that an error shows.
const SHOWN_LINES: usize = 5;

/// Returns `file`, and the file that `docker compose up` would merge into it.
pub(super) fn files(file: &Path) -> Vec<PathBuf> {
    let stem = file.file_stem().filter(|it| *it == "compose" || *it == "docker-compose");
    let candidates = ["yaml", "yml"].into_iter().filter_map(|extension| {
        Some(file.with_file_name(format!("{}.override.{extension}", stem?.display())))
    });
    let merged = candidates.filter(|it| it.is_file()).take(1);
    [file.to_owned()].into_iter().chain(merged).collect()
}

/// Returns the project of `files`, with its variables, profiles and other files resolved, and the
/// warnings of Compose.
pub(super) async fn config(files: &[PathBuf]) -> Result<(Value, String), CopyError> {
    if run(compose().arg("version"), None, CONFIG_TIMEOUT).await.is_err() {
        return Err(CopyError::Engine(BackendError::Missing {
            what: "a copy of a Compose project",
            reason: "`docker compose version` fails".to_owned(),
            remedy: "Install Docker's command line and its Compose plugin, version 2 or later."
                .to_owned(),
        }));
    }
    let mut command = compose();
    command.args(files.iter().flat_map(|file| [OsString::from("--file"), file.into()]));
    let (json, warnings) = run(command.args(["config", "--format", "json"]), None, CONFIG_TIMEOUT)
        .await
        .map_err(CopyError::Invalid)?;
    let project = serde_json::from_slice(&json);
    Ok((project.map_err(|error| CopyError::Invalid(format!("Compose printed {error}")))?, warnings))
}

/// Starts `project`, and waits for the services on which others depend.
pub(super) async fn up(site: &Site<'_>, project: &Value) -> Result<(), String> {
    let mut command = on_stdin(&site.engine.info().socket);
    if let Some(group) = site.group {
        command.process_group(group);
    }
    run(command.args(["up", "--detach"]), Some(project), UP_TIMEOUT).await.map(drop)
}

/// Builds the images of `project`.
pub(super) async fn build(socket: &Path, project: &Value) -> Result<(), String> {
    run(on_stdin(socket).arg("build"), Some(project), BUILD_TIMEOUT).await.map(drop)
}

fn compose() -> Command {
    let mut command = Command::new("docker");
    command.args(["compose", "--ansi", "never"]);
    command
}

/// Returns a command for a resolved project, which no variable or file of the user can redirect.
fn on_stdin(socket: &Path) -> Command {
    let mut command = compose();
    for (name, _) in env::vars_os().filter(|it| it.0.as_encoded_bytes().starts_with(b"COMPOSE_")) {
        command.env_remove(name);
    }
    command.env("DOCKER_HOST", format!("unix://{}", socket.display())).current_dir("/");
    command.args(["--env-file", "/dev/null", "--file", "-"]);
    command
}

/// Returns the standard output and the end of the error output, or else the latter.
async fn run(
    command: &mut Command,
    input: Option<&Value>,
    limit: Duration,
) -> Result<(Vec<u8>, String), String> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let running = async {
        let mut child = command.spawn()?;
        if let Some((mut stdin, input)) = child.stdin.take().zip(input) {
            // Compose says why it has stopped reading.
            let _ = stdin.write_all(input.to_string().as_bytes()).await;
        }
        child.wait_with_output().await
    };
    let output = timeout(hard_limit(limit), running)
        .await
        .map_err(|_| format!("`docker compose` has not ended within {} s", limit.as_secs()))?
        .map_err(|error| format!("cannot run `docker compose`: {error}"))?;
    let printed = String::from_utf8_lossy(&output.stderr);
    // The indented lines report progress.
    let lines: Vec<_> =
        printed.lines().filter(|it| !it.starts_with(' ') && !it.is_empty()).collect();
    let last = lines[lines.len().saturating_sub(SHOWN_LINES)..].iter();
    let said = last.map(|line| hide_named_secrets(line)).collect::<Vec<_>>().join("\n");
    if output.status.success() { Ok((output.stdout, said)) } else { Err(said) }
}
