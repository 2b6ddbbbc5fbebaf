//! A minimal client for the Docker Engine API over a Unix socket.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, io};

use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, Method, Response, StatusCode, redirect};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::RwLock;
use tokio::time::{sleep, timeout};

use super::endpoint::DockerEnv;
use super::engine_error::EngineError;
use super::stream::Lines;

/// Minimum supported API version (Docker 20.10).
const OLDEST_API: (u32, u32) = (1, 41);
/// Newest API version that this client was written for. A newer one is used only if the engine
/// requires it.
const NEWEST_API: (u32, u32) = (1, 47);
/// Timeout for a short request. Starting a container on a busy host takes seconds.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for the initial version request, to which a healthy engine responds immediately.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESTART_POLL_INTERVAL: Duration = Duration::from_millis(250);
const FOUND_VARIABLE: &str = "HIGHWATER_PARENT_FOUND_ENGINE";

static WAS_FOUND: AtomicBool = AtomicBool::new(false);

/// The version and socket of a Docker engine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EngineInfo {
    /// Engine version, such as `20.10.24`.
    pub version: String,
    /// Negotiated API version, such as `1.41`.
    pub api_version: String,
    pub socket: PathBuf,
}

/// A Docker engine client. Cheap to clone. Use it on the runtime that created it.
#[derive(Clone, Debug)]
pub struct Engine {
    info: EngineInfo,
    client: Client,
    /// Each request that creates something holds a read lock.
    creations: Arc<RwLock<()>>,
}

/// The body of a request.
#[derive(Debug)]
pub(super) enum Content<'a> {
    Nothing,
    Json(&'a Value),
    /// A tar archive, streamed from the file's current position.
    Tar(std::fs::File),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    #[serde(rename = "Version")]
    engine: String,
    #[serde(rename = "ApiVersion")]
    newest_api: String,
    #[serde(rename = "MinAPIVersion", default)]
    oldest_api: String,
    os: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Security {
    #[serde(default)]
    security_options: Option<Vec<String>>,
}

impl Engine {
    /// Connects to the engine at `DOCKER_HOST` (`unix://…`), or that of the Docker context.
    ///
    /// # Errors
    /// [`EngineError::Unreachable`] or [`EngineError::Unsuitable`], each with a remedy.
    pub async fn connect() -> Result<Self, EngineError> {
        Self::connect_to(&DockerEnv::current().socket()?).await
    }

    /// Returns the variable that tells a child process that this one has found an engine, if it has.
    pub fn environment() -> Option<(&'static str, &'static str)> {
        WAS_FOUND.load(Ordering::Relaxed).then_some((FOUND_VARIABLE, "1"))
    }

    /// Waits until the engine that the parent process has found responds, or `limit` has passed. An
    /// upgrade of its package restarts it.
    pub async fn await_restart(limit: Duration) {
        let is_down = |error: EngineError| !matches!(error, EngineError::Unsuitable { .. });
        let polling = async {
            while env::var_os(FOUND_VARIABLE).is_some() && Self::connect().await.is_err_and(is_down)
            {
                sleep(RESTART_POLL_INTERVAL).await;
            }
        };
        // The next request reports an engine that is still down.
        let _ = timeout(limit, polling).await;
    }

    /// Connects to the engine at `socket`.
    ///
    /// # Errors
    /// [`EngineError::Unreachable`] or [`EngineError::Unsuitable`], each with a remedy.
    pub(crate) async fn connect_to(socket: &Path) -> Result<Self, EngineError> {
        // Disable pooling, because a pooled connection would stop working when the runtime that
        // opened it shuts down.
        let client = Client::builder()
            .unix_socket(socket)
            .no_proxy()
            .pool_max_idle_per_host(0)
            .redirect(redirect::Policy::none())
            .build()
            .map_err(|error| broken("create HTTP client", error))?;
        let mut engine = Self {
            client,
            creations: Arc::default(),
            info: EngineInfo {
                version: String::new(),
                api_version: String::new(),
                socket: socket.to_owned(),
            },
        };
        let found: Version = engine.fetch_version().await?;
        engine.info.api_version = negotiate_api(&found)?;
        engine.info.version = found.engine;
        let security: Security = engine.get("/info", &[]).await?;
        let options = security.security_options.unwrap_or_default();
        if options.iter().any(|option| option.starts_with("name=rootless")) {
            return Err(EngineError::Unsuitable {
                reason: format!("the Docker engine at {} is rootless", socket.display()),
                remedy: "The host cannot reach its containers by address: use an engine that \
                         runs as root (DOCKER_HOST=unix:///var/run/docker.sock), or the \
                         namespaces backend."
                    .into(),
            });
        }
        WAS_FOUND.store(true, Ordering::Relaxed);
        Ok(engine)
    }

    pub(crate) const fn info(&self) -> &EngineInfo {
        &self.info
    }

    async fn fetch_version(&self) -> Result<Version, EngineError> {
        match self
            .request_json(Method::GET, "/version", &[], Content::Nothing, CONNECT_TIMEOUT)
            .await
        {
            Err(EngineError::Deadline { waited_ms, .. }) => Err(EngineError::Unreachable {
                socket: self.info.socket.display().to_string(),
                reason: format!(
                    "it accepted the connection but did not respond within {waited_ms} ms"
                ),
                remedy: "Check the Docker engine's log and restart it.".into(),
            }),
            response => response,
        }
    }

    /// Sends a GET request and decodes the response.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<T, EngineError> {
        self.request_json(Method::GET, path, query, Content::Nothing, REQUEST_TIMEOUT).await
    }

    /// Like `get`, but returns `None` on 404.
    pub(super) async fn find<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<T>, EngineError> {
        absent(self.get(path, &[]).await.map(Some), None)
    }

    /// Posts `body` and decodes the response. The engine completes the request even if this future is
    /// dropped, so a task awaits it for [`Self::await_creations`].
    pub(super) async fn create<T: DeserializeOwned + Send + 'static>(
        &self,
        path: &str,
        query: &[(&str, &str)],
        body: &Value,
    ) -> Result<T, EngineError> {
        let pending = Arc::clone(&self.creations).read_owned().await;
        let (engine, own_path, body) = (self.clone(), path.to_owned(), body.clone());
        let query: Vec<_> = query.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
        let task = tokio::spawn(async move {
            let (_pending, content) = (pending, Content::Json(&body));
            let query: Vec<_> = query.iter().map(|it| (&*it.0, &*it.1)).collect();
            engine.request_json(Method::POST, &own_path, &query, content, REQUEST_TIMEOUT).await
        });
        task.await.map_err(|error| EngineError::Broken {
            request: format!("POST {path}"),
            reason: error.to_string(),
        })?
    }

    /// Waits until no [`Self::create`] of this client or its clones is in progress.
    pub(super) async fn await_creations(&self) {
        drop(self.creations.write().await);
    }

    /// Sends a POST request without a body. Treats 304 Not Modified as success.
    pub(super) async fn act(&self, path: &str, query: &[(&str, &str)]) -> Result<(), EngineError> {
        self.send(Method::POST, path, query, Content::Nothing, REQUEST_TIMEOUT).await.map(drop)
    }

    /// Sends a DELETE request. Treats 404 as success.
    pub(super) async fn remove(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<(), EngineError> {
        let sent = self.send(Method::DELETE, path, query, Content::Nothing, REQUEST_TIMEOUT).await;
        absent(sent.map(drop), ())
    }

    /// Sends a request with a custom timeout and decodes the response.
    pub(super) async fn request_json<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        query: &[(&str, &str)],
        content: Content<'_>,
        deadline: Duration,
    ) -> Result<T, EngineError> {
        let request = format!("{method} {path}");
        let response = self.send(method, path, query, content, deadline).await?;
        let bytes = within(deadline, &request, response.bytes()).await?;
        serde_json::from_slice(&bytes).map_err(|error| EngineError::Broken {
            reason: format!("malformed response: {error}"),
            request,
        })
    }

    /// Sends a GET request and returns the raw response body.
    pub(super) async fn bytes(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Vec<u8>, EngineError> {
        let response =
            self.send(Method::GET, path, query, Content::Nothing, REQUEST_TIMEOUT).await?;
        let bytes = within(REQUEST_TIMEOUT, &format!("GET {path}"), response.bytes()).await?;
        Ok(bytes.to_vec())
    }

    /// Sends a GET request whose response does not end, and returns once that has begun.
    pub(super) async fn stream(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Response, EngineError> {
        self.send(Method::GET, path, query, Content::Nothing, REQUEST_TIMEOUT).await
    }

    /// Posts `content` and streams the engine's progress messages to `progress`. Fails on the first
    /// error message, or if no message arrives within `idle_timeout`.
    pub(super) async fn follow(
        &self,
        path: &str,
        query: &[(&str, &str)],
        content: Content<'_>,
        idle_timeout: Duration,
        progress: &(dyn Fn(&str) + Send + Sync),
    ) -> Result<(), EngineError> {
        let request = format!("POST {path}");
        let mut response = self.send(Method::POST, path, query, content, idle_timeout).await?;
        let mut lines = Lines::default();
        while let Some(chunk) = within(idle_timeout, &request, response.chunk()).await? {
            for line in lines.push(&chunk) {
                forward_progress(&request, &line, progress)?;
            }
        }
        lines.rest().map_or(Ok(()), |line| forward_progress(&request, &line, progress))
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        query: &[(&str, &str)],
        content: Content<'_>,
        deadline: Duration,
    ) -> Result<Response, EngineError> {
        let name = format!("{method} {path}");
        let request = self.client.request(method, self.url(path)).query(query);
        let request = match content {
            Content::Nothing => request,
            Content::Json(body) => request.json(body),
            Content::Tar(file) => request
                .header(CONTENT_TYPE, "application/x-tar")
                .body(tokio::fs::File::from_std(file)),
        };
        let response = match timeout(deadline, request.send()).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) if error.is_connect() => return Err(self.unreachable(error)),
            Ok(Err(error)) => return Err(broken(&name, error)),
            Err(_) => return Err(timed_out(&name, deadline)),
        };
        let status = response.status();
        if status.is_success() || status == StatusCode::NOT_MODIFIED {
            return Ok(response);
        }
        let text = within(deadline, &name, response.bytes()).await?;
        let message = error_message(&String::from_utf8_lossy(&text));
        Err(EngineError::Refused { request: name, status: status.as_u16(), message })
    }

    /// Returns the URL for an API path. Its host name is only used for the `Host` header, because
    /// the client connects to the Unix socket.
    fn url(&self, path: &str) -> String {
        match self.info.api_version.as_str() {
            "" => format!("http://localhost{path}"),
            version => format!("http://localhost/v{version}{path}"),
        }
    }

    fn unreachable(&self, error: reqwest::Error) -> EngineError {
        let error = anyhow::Error::new(error);
        let error = error.root_cause();
        let remedy = match error.downcast_ref().map(io::Error::kind) {
            Some(io::ErrorKind::PermissionDenied) => {
                "Run as root, or as a user of the group that owns the socket (often `docker`)."
            }
            _ => {
                "If the engine is restarting, try again. Otherwise start it (systemctl start \
                 docker), name its socket with DOCKER_HOST=unix:///path, or install one (Debian: \
                 apt-get install docker.io)."
            }
        };
        EngineError::Unreachable {
            socket: self.info.socket.display().to_string(),
            reason: error.to_string(),
            remedy: remedy.into(),
        }
    }
}

/// Negotiates the API version.
fn negotiate_api(found: &Version) -> Result<String, EngineError> {
    let newest_there = parse_api(&found.newest_api);
    let oldest_there = parse_api(&found.oldest_api).unwrap_or(OLDEST_API);
    match newest_there {
        Some(newest) if newest >= OLDEST_API && found.os == "linux" => {
            let (major, minor) = newest.min(NEWEST_API).max(oldest_there);
            Ok(format!("{major}.{minor}"))
        }
        _ => Err(EngineError::Unsuitable {
            reason: format!(
                "the engine is version {} (API {}) for {}",
                found.engine, found.newest_api, found.os
            ),
            remedy: format!(
                "Install an engine for Linux with API {}.{} or newer (Docker 20.10).",
                OLDEST_API.0, OLDEST_API.1
            ),
        }),
    }
}

fn parse_api(text: &str) -> Option<(u32, u32)> {
    let (major, minor) = text.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

/// Maps a 404 error to `fallback`.
fn absent<T>(response: Result<T, EngineError>, fallback: T) -> Result<T, EngineError> {
    match response {
        Err(EngineError::Refused { status: 404, .. }) => Ok(fallback),
        other => other,
    }
}

fn forward_progress(
    request: &str,
    line: &str,
    progress: &(dyn Fn(&str) + Send + Sync),
) -> Result<(), EngineError> {
    let Ok(message) = serde_json::from_str::<Value>(line) else {
        return Ok(());
    };
    if let Some(error) = message["error"].as_str() {
        return Err(EngineError::Refused {
            request: request.to_owned(),
            status: 0,
            message: error.to_owned(),
        });
    }
    for text in [&message["stream"], &message["status"]] {
        let lines = text.as_str().unwrap_or_default().lines().map(without_colours);
        lines.filter(|line| !line.is_empty()).for_each(|line| progress(&line));
    }
    Ok(())
}

/// Strips ANSI colour sequences, which the engine adds to a build step's stderr.
fn without_colours(line: &str) -> String {
    let mut parts = line.split('\u{1b}');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        text.push_str(part.split_once('m').map_or("", |(_, rest)| rest));
    }
    text.trim_end().to_owned()
}

/// Extracts the message from an error body of the form `{"message": "…"}`.
fn error_message(text: &str) -> String {
    serde_json::from_str::<Value>(text)
        .ok()
        .and_then(|body| Some(body["message"].as_str()?.to_owned()))
        .unwrap_or_else(|| text.trim().to_owned())
}

async fn within<T>(
    deadline: Duration,
    request: &str,
    response: impl Future<Output = reqwest::Result<T>>,
) -> Result<T, EngineError> {
    match timeout(deadline, response).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(broken(request, error)),
        Err(_) => Err(timed_out(request, deadline)),
    }
}

fn timed_out(request: &str, deadline: Duration) -> EngineError {
    EngineError::Deadline { request: request.to_owned(), waited_ms: deadline.as_millis() }
}

fn broken(request: &str, error: reqwest::Error) -> EngineError {
    let reason = anyhow::Error::new(error).root_cause().to_string();
    EngineError::Broken { request: request.to_owned(), reason }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::BackendError;

    fn version(newest: &str, oldest: &str) -> Version {
        Version {
            engine: "x".into(),
            newest_api: newest.into(),
            oldest_api: oldest.into(),
            os: "linux".into(),
        }
    }

    #[test]
    fn negotiated_api_version_is_within_engine_range() {
        assert_eq!(negotiate_api(&version("1.41", "1.12")).unwrap(), "1.41");
        assert_eq!(negotiate_api(&version("1.52", "1.44")).unwrap(), "1.47");
        assert_eq!(negotiate_api(&version("1.60", "1.50")).unwrap(), "1.50");
        let error = negotiate_api(&version("1.39", "1.12")).unwrap_err();
        assert!(error.to_string().contains("Docker 20.10"), "{error}");
        assert!(negotiate_api(&version("", "")).is_err());
    }

    #[tokio::test]
    async fn missing_engine_error_includes_socket_and_remedy() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("no.sock");
        let error = BackendError::from(Engine::connect_to(&socket).await.unwrap_err());
        let text = error.to_string();
        assert!(matches!(error, BackendError::Unsupported { backend: "docker", .. }));
        assert!(text.contains("cannot connect to Docker at") && text.contains("no.sock"), "{text}");
        assert!(text.contains("No such file"), "{text}");
        assert!(text.contains("apt-get install docker.io"), "{text}");
    }

    #[test]
    fn progress_stream_forwards_lines_and_propagates_errors() {
        let quiet = |_: &str| {};
        assert!(
            forward_progress("POST /build", r#"{"stream":"Step 1/2 : FROM x"}"#, &quiet).is_ok()
        );
        let heard = std::sync::Mutex::new(Vec::new());
        let listen = |line: &str| heard.lock().unwrap().push(line.to_owned());
        forward_progress(
            "POST /build",
            r#"{"stream":"\u001b[91mopenjdk 17\nServer VM\n\u001b[0m"}"#,
            &listen,
        )
        .unwrap();
        assert_eq!(*heard.lock().unwrap(), ["openjdk 17", "Server VM"]);
        let error =
            forward_progress("POST /build", r#"{"error":"no such file"}"#, &quiet).unwrap_err();
        assert!(error.to_string().contains("no such file"), "{error}");
    }
}
