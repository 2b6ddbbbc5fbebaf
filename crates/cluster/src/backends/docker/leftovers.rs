//! Removes containers, networks and volumes orphaned by killed runs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::sleep;

use super::container;
use super::engine::Engine;
use super::engine_error::EngineError;
use super::labels::{self, Owner};
use crate::backend::BackendError;

/// Timeout for removing a network or a volume.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay between sweeps. Docker completes a killed rig's last request, so a container may appear
/// shortly after the others were removed.
pub(super) const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Overall timeout if sweeps keep finding resources.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(60);

/// The scope of a cleanup. Resources of a live process are never removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sweep {
    /// Resources whose owner has exited.
    OwnerGone,
    /// Resources whose owner has exited, and clusters that were started to be kept.
    KeptToo,
}

/// Names of the removed resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removed {
    pub containers: Vec<String>,
    pub networks: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
}

impl Removed {
    pub const fn is_empty(&self) -> bool {
        self.containers.is_empty() && self.networks.is_empty() && self.volumes.is_empty()
    }

    /// Merges a later sweep without duplicates. Docker keeps listing a resource while removing it.
    fn add(&mut self, later: Self) {
        for (all, more) in [
            (&mut self.containers, later.containers),
            (&mut self.networks, later.networks),
            (&mut self.volumes, later.volumes),
        ] {
            for name in more {
                if !all.contains(&name) {
                    all.push(name);
                }
            }
        }
    }
}

/// Removes the rig's orphaned containers and networks, repeating until none remain.
///
/// # Errors
/// Returns the first engine error, after removing as much as possible.
pub async fn remove_leftovers(engine: &Engine, sweep: Sweep) -> Result<Removed, BackendError> {
    let is_selected = |labels: &BTreeMap<String, String>| {
        let owner = Owner::parse(labels.get(labels::OWNER).map_or("", String::as_str));
        owner.has_exited() || (sweep == Sweep::KeptToo && owner == Owner::Kept)
    };
    let started_at = Instant::now();
    let mut removed = Removed::default();
    loop {
        let found = remove_labelled(engine, &format!("{}=1", labels::MARK), is_selected).await?;
        if found.is_empty() {
            return Ok(removed);
        }
        removed.add(found);
        if started_at.elapsed() > SWEEP_TIMEOUT {
            return Err(BackendError::Failed {
                context: "cannot remove orphaned containers and networks".into(),
                reason: format!("some remain after {} s", started_at.elapsed().as_secs()),
            });
        }
        sleep(SWEEP_INTERVAL).await;
    }
}

/// Removes all containers, networks and volumes of one run.
pub(super) async fn remove_run(engine: &Engine, run: &str) -> Result<Removed, EngineError> {
    engine.await_creations().await;
    remove_labelled(engine, &format!("{}={run}", labels::RUN), |_| true).await
}

async fn remove_labelled(
    engine: &Engine,
    label: &str,
    is_selected: impl Fn(&BTreeMap<String, String>) -> bool,
) -> Result<Removed, EngineError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Container {
        id: String,
        #[serde(default)]
        names: Vec<String>,
        labels: Option<BTreeMap<String, String>>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Named {
        /// A volume has only its name.
        id: Option<String>,
        name: String,
        labels: Option<BTreeMap<String, String>>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Volumes {
        volumes: Option<Vec<Named>>,
    }
    let filters = json!({ "label": [label] }).to_string();
    let mut removed = Removed::default();
    let mut first_error = None;
    let query = [("all", "1"), ("filters", filters.as_str())];
    let containers: Vec<Container> = engine.get("/containers/json", &query).await?;
    let selected: Vec<_> =
        containers.iter().filter(|it| it.labels.as_ref().is_some_and(&is_selected)).collect();
    let results = join_all(selected.iter().map(|it| container::remove(engine, &it.id))).await;
    for (found, result) in selected.into_iter().zip(results) {
        match result {
            Ok(()) => removed.containers.push(
                found.names.first().map_or(&*found.id, |name| name.trim_start_matches('/')).into(),
            ),
            Err(error) => {
                first_error.get_or_insert(error);
            }
        }
    }
    let networks: Vec<Named> = engine.get("/networks", &[("filters", &filters)]).await?;
    let volumes: Volumes = engine.get("/volumes", &[("filters", &filters)]).await?;
    for (kind, all, names) in [
        ("networks", networks, &mut removed.networks),
        ("volumes", volumes.volumes.unwrap_or_default(), &mut removed.volumes),
    ] {
        for found in all.into_iter().filter(|it| it.labels.as_ref().is_some_and(&is_selected)) {
            let path = format!("/{kind}/{}", found.id.as_ref().unwrap_or(&found.name));
            match remove_once_unused(engine, &path).await {
                Ok(()) => names.push(found.name),
                Err(error) => {
                    first_error.get_or_insert(error);
                }
            }
        }
    }
    first_error.map_or(Ok(removed), Err)
}

async fn remove_once_unused(engine: &Engine, path: &str) -> Result<(), EngineError> {
    let started_at = Instant::now();
    loop {
        match engine.remove(path, &[]).await {
            // Removed containers release their networks (403) and volumes (409) with a delay.
            Err(EngineError::Refused { status: 403 | 409, .. })
                if started_at.elapsed() < RELEASE_TIMEOUT =>
            {
                sleep(Duration::from_millis(50)).await;
            }
            other => return other,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{UnixListener, UnixStream};
    use tokio::sync::Notify;

    use super::*;

    /// State of a mock engine. `late` is a container that is still being created.
    #[derive(Default)]
    struct MockEngine {
        creating: Arc<Notify>,
        containers: Vec<&'static str>,
        networks: Vec<&'static str>,
        late: Option<&'static str>,
    }

    impl MockEngine {
        fn response(&mut self, method: &str, path: &str) -> String {
            let list = |names: &[&str]| {
                let owner = "1:0:an earlier boot:1";
                let labels = json!({ labels::MARK: "1", labels::OWNER: owner });
                let one = |id: &&str| json!({ "Id": id, "Name": id, "Labels": labels });
                json!(names.iter().map(one).collect::<Vec<_>>()).to_string()
            };
            if method == "DELETE" {
                self.containers.retain(|id| !path.contains(id));
                self.networks.retain(|id| !path.contains(id));
                return String::new();
            }
            if path.contains("/version") {
                let version = json!({ "Version": "20.10.24", "ApiVersion": "1.41", "Os": "linux" });
                return version.to_string();
            }
            if path.contains("/containers/json") {
                let now = list(&self.containers);
                self.containers.extend(self.late.take());
                return now;
            }
            if path.contains("/networks") { list(&self.networks) } else { "{}".into() }
        }
    }

    async fn serve(mut stream: UnixStream, mock: Arc<Mutex<MockEngine>>) {
        let mut request = Vec::new();
        while !request.windows(4).any(|it| it == b"\r\n\r\n") {
            if stream.read_buf(&mut request).await.unwrap_or(0) == 0 {
                return;
            }
        }
        let request = String::from_utf8_lossy(&request);
        let mut words = request.split(' ');
        let (method, path) = (words.next().unwrap(), words.next().unwrap());
        if path.contains("/containers/create") {
            let creating = Arc::clone(&mock.lock().unwrap().creating);
            creating.notify_one();
            sleep(Duration::from_millis(200)).await;
            mock.lock().unwrap().containers.push("created");
        }
        let body = mock.lock().unwrap().response(method, path);
        let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close";
        let response = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let _ = stream.write_all(response.as_bytes()).await;
    }

    async fn start(dir: &std::path::Path, mock: MockEngine) -> (Engine, Arc<Mutex<MockEngine>>) {
        let socket = dir.join("engine.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let mock = Arc::new(Mutex::new(mock));
        let shared = Arc::clone(&mock);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&shared)));
            }
        });
        (Engine::connect_to(&socket).await.unwrap(), mock)
    }

    #[tokio::test]
    async fn container_whose_creation_was_interrupted_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let (engine, mock) = start(dir.path(), MockEngine::default()).await;
        let (creating, body) = (Arc::clone(&mock.lock().unwrap().creating), json!({}));
        tokio::select! {
            _ = container::create(&engine, "n1", &body) => panic!("it was not interrupted"),
            () = creating.notified() => {}
        }
        assert_eq!(remove_run(&engine, "run").await.unwrap().containers, ["created"]);
    }

    #[tokio::test]
    async fn container_that_appears_during_sweep_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let (containers, networks) = (vec!["n1"], vec!["net"]);
        let mock = MockEngine { containers, networks, late: Some("n2"), ..MockEngine::default() };
        let (engine, mock) = start(dir.path(), mock).await;
        let removed = remove_leftovers(&engine, Sweep::OwnerGone).await.unwrap();
        assert_eq!(removed.containers, ["n1", "n2"]);
        assert_eq!(removed.networks, ["net"]);
        let mock = mock.lock().unwrap();
        assert!(mock.containers.is_empty() && mock.networks.is_empty());
    }
}
