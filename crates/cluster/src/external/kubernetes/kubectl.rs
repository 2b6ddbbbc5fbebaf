//! Runs `kubectl`, which brings the user's kubeconfig, authentication plugins and service account.

use std::fmt;
use std::process::{Output, Stdio};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use super::objects::{Pod, PodSet};
use crate::shared::deadline::Deadline;

/// Not passed as `--request-timeout`, with which `kubectl` ignores a pod's service account.
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_ERROR_CHARS: usize = 500;

#[derive(Debug, Error)]
pub enum KubectlError {
    /// The API server did not apply the request.
    #[error("{0}")]
    Rejected(String),
    #[error("kubectl: {0}")]
    Failed(String),
}

impl From<KubectlError> for String {
    fn from(error: KubectlError) -> Self {
        error.to_string()
    }
}

/// The pods that a command may read and affect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    /// `None` for a pod's service account.
    pub context: Option<String>,
    pub namespace: String,
    pub selector: String,
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (selector, namespace) = (self.selector.escape_debug(), self.namespace.escape_debug());
        write!(f, "pods {selector} in namespace {namespace}")?;
        self.context.iter().try_for_each(|it| write!(f, " of context {}", it.escape_debug()))
    }
}

#[derive(Deserialize)]
struct List<T> {
    items: Vec<T>,
}

impl Scope {
    /// Names the current context, so that `kubectl config use-context` cannot redirect a run.
    pub async fn pinned(mut self) -> Result<Self, KubectlError> {
        if self.context.is_none() {
            let output = self.output(&["config", "current-context"], "").await?;
            let name = String::from_utf8_lossy(&output.stdout).trim().to_owned();
            self.context = output.status.success().then_some(name);
        }
        Ok(self)
    }

    /// Returns a command with piped streams, whose process is killed when it is dropped.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command.args(self.context.iter().map(|context| format!("--context={context}")));
        command.arg(format!("--namespace={}", self.namespace)).args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // A separate process group keeps Ctrl-C from interrupting a heal.
        command.process_group(0).kill_on_drop(true);
        command
    }

    pub async fn pods(&self) -> Result<Vec<Pod>, KubectlError> {
        let selector = format!("--selector={}", self.selector);
        let mut pods = self.get::<List<Pod>>(&["pods", &selector]).await?.items;
        pods.retain(|pod| !pod.is_of_job());
        if pods.iter().any(Pod::is_of_pod_set) {
            // Reading them is optional, because existing roles do not grant it.
            let sets = self.list::<PodSet>("strimzipodsets").await.unwrap_or_default();
            for pod in &mut pods {
                pod.inherit_restart(&sets);
            }
        }
        Ok(pods)
    }

    pub async fn pod(&self, name: &str) -> Result<Option<Pod>, KubectlError> {
        self.get(&[&format!("pod/{name}"), "--ignore-not-found"]).await
    }

    /// Lists the objects of one kind in the namespace, whatever their labels.
    pub async fn list<T: DeserializeOwned>(&self, kind: &str) -> Result<Vec<T>, KubectlError> {
        Ok(self.get::<List<T>>(&[kind]).await?.items)
    }

    pub async fn get<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T, KubectlError> {
        let json = self.run(&[&["get", "--output=json"], arguments].concat(), "").await?;
        serde_json::from_slice(if json.is_empty() { b"null" } else { &json })
            .map_err(|error| KubectlError::Failed(format!("unexpected output: {error}")))
    }

    /// Sends `body` to `path`, which starts with a pod's name. `verb` is `create` or `replace`.
    pub async fn send(&self, verb: &str, path: &str, body: &Value) -> Result<(), KubectlError> {
        let path = format!("--raw=/api/v1/namespaces/{}/pods/{path}", self.namespace);
        self.run(&[verb, &path, "--filename=-"], &body.to_string()).await.map(drop)
    }

    /// Returns the remedy if this user may not apply `verb` to `resource`, such as `pods/log`.
    pub async fn denial(&self, verb: &str, resource: &str) -> Result<Option<String>, KubectlError> {
        let (kind, part) = resource.split_once('/').unwrap_or((resource, ""));
        let part = format!("--subresource={part}");
        let output = self.output(&["auth", "can-i", verb, kind, &part], "").await?;
        if output.stdout.starts_with(b"no") {
            let namespace = &self.namespace;
            return Ok(Some(format!("grant `{verb}` on `{resource}` in namespace {namespace}")));
        }
        stdout_of(output).map(|_| None)
    }

    async fn run(&self, arguments: &[&str], input: &str) -> Result<Vec<u8>, KubectlError> {
        stdout_of(self.output(arguments, input).await?)
    }

    async fn output(&self, arguments: &[&str], input: &str) -> Result<Output, KubectlError> {
        let mut child = self.command(arguments).spawn().map_err(|error| {
            KubectlError::Failed(format!("cannot start it ({error}); install it on the PATH"))
        })?;
        let exchange = async {
            if let Some(mut stdin) = child.stdin.take() {
                // If `kubectl` has exited, its own error says more.
                let _ = stdin.write_all(input.as_bytes()).await;
            }
            child.wait_with_output().await
        };
        match Deadline::for_attempt(TIMEOUT).run(Box::pin(exchange)).await {
            Ok(output) => output.map_err(|error| KubectlError::Failed(error.to_string())),
            Err(_) => Err(KubectlError::Failed(format!("no response within {TIMEOUT:?}"))),
        }
    }
}

fn stdout_of(output: Output) -> Result<Vec<u8>, KubectlError> {
    if output.status.success() {
        return Ok(output.stdout);
    }
    let line = error_line(&output.stderr);
    let status = line.strip_prefix("Error from server (").and_then(|it| it.split_once("): "));
    Err(match status {
        Some((
            "BadRequest" | "Conflict" | "Forbidden" | "NotFound" | "TooManyRequests",
            reason,
        )) => KubectlError::Rejected(reason.to_owned()),
        _ => KubectlError::Failed(line),
    })
}

/// Extracts the error from the standard error of `kubectl`. Further lines may quote a pod's spec.
pub fn error_line(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let is_error = |line: &&str| ["Error", "error", "The "].iter().any(|it| line.starts_with(it));
    let line = text.lines().find(is_error).or_else(|| text.lines().next_back());
    line.unwrap_or("no message").chars().filter(|c| !c.is_control()).take(MAX_ERROR_CHARS).collect()
}
