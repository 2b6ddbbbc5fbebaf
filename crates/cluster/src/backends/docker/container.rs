//! Creates, inspects and removes containers through the Docker Engine API.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::engine::Engine;
use super::engine_error::EngineError;
use super::labels;
use crate::backend::Status;
use crate::nodes::node::{Launch, NodeName, NodeSpec};
use crate::nodes::private_files::parent_of_originals;

/// Configuration shared by all containers of a run.
#[derive(Clone, Debug)]
pub(super) struct ContainerTemplate {
    pub(super) image: String,
    /// The rig's `uid:gid`. Containers run as this user so that it owns the files in the node
    /// directories.
    pub(super) user: String,
    pub(super) labels: BTreeMap<String, String>,
}

impl ContainerTemplate {
    /// Returns the create request for the idle container that holds a node's network namespace.
    pub(super) fn holder(&self, node: NodeName, address: Ipv4Addr, network: &str) -> Value {
        // Block on an open stdin, because the image may not contain `sleep`.
        let mut body = self.body(node, &["sh", "-c", "read -r line"].map(str::to_owned));
        body["OpenStdin"] = json!(true);
        body["Hostname"] = json!(node);
        body["HostConfig"]["NetworkMode"] = json!(network);
        body["NetworkingConfig"] = json!({
            "EndpointsConfig": { network: { "IPAMConfig": { "IPv4Address": address } } },
        });
        body
    }

    /// Returns the create request for a container that runs `command` with the files of `node` and
    /// `launch`, in the network of container `holder`.
    pub(super) fn member(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        command: &[String],
        holder: &str,
    ) -> Value {
        let mut mounts = vec![bind(&node.dir, &node.dir, false)];
        let private = parent_of_originals(&node.dir);
        mounts.extend((private != node.dir).then(|| bind(&private, &private, false)));
        mounts.extend(launch.read_only.iter().map(|path| bind(path, path, true)));
        let mut body = self.body(node.name, command);
        body["WorkingDir"] = json!(node.dir);
        body["HostConfig"]["Mounts"] = json!(mounts);
        body["HostConfig"]["NetworkMode"] = json!(format!("container:{holder}"));
        body
    }

    pub(super) fn body(&self, node: NodeName, command: &[String]) -> Value {
        let mut all_labels = self.labels.clone();
        all_labels.insert(labels::NODE.into(), node.to_string());
        json!({
            "Image": self.image,
            "Entrypoint": command,
            "Cmd": [],
            "User": self.user,
            "Labels": all_labels,
            "StopSignal": "SIGTERM",
            "Healthcheck": { "Test": ["NONE"] },
            "HostConfig": {
                "CapDrop": ["ALL"],
                "SecurityOpt": ["no-new-privileges", "label=disable"],
                "UsernsMode": "host",
                "RestartPolicy": { "Name": "no" },
                // A node's output goes to its directory, so Docker need not store a copy.
                "LogConfig": { "Type": "none" },
            },
        })
    }
}

/// Hashes a create request. A container is reused as long as this hash is unchanged.
pub(super) fn digest(body: &Value) -> String {
    hex::encode(Sha256::digest(body.to_string()))
}

pub(super) fn bind(source: &Path, target: &Path, read_only: bool) -> Value {
    json!({ "Type": "bind", "Source": source, "Target": target, "ReadOnly": read_only })
}

/// The response to a container inspect request.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Inspection {
    pub(super) state: State,
}

/// The state of a container's main process.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct State {
    status: String,
    #[serde(default)]
    running: bool,
    #[serde(default)]
    paused: bool,
    #[serde(default)]
    pid: i32,
    #[serde(default)]
    exit_code: i32,
    #[serde(default, rename = "OOMKilled")]
    pub(super) oom_killed: bool,
    #[serde(default)]
    pub(super) error: String,
}

impl State {
    pub(super) fn status(&self) -> Status {
        let pid = self.pid;
        match self.status.as_str() {
            "created" => Status::NotStarted,
            _ if self.paused => Status::Paused { pid },
            _ if self.running && pid > 0 => Status::Running { pid },
            _ => Status::Exited { code: self.exit_code },
        }
    }
}

/// Creates a container without starting it and returns its id.
pub(super) async fn create(
    engine: &Engine,
    name: &str,
    body: &Value,
) -> Result<String, EngineError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Created {
        id: String,
    }
    let created: Created = engine.create("/containers/create", &[("name", name)], body).await?;
    Ok(created.id)
}

/// Inspects a container. Returns `None` if it does not exist.
pub(super) async fn inspect(engine: &Engine, id: &str) -> Result<Option<Inspection>, EngineError> {
    engine.find(&format!("/containers/{id}/json")).await
}

/// Removes a container in any state, with its anonymous volumes. Succeeds if it does not exist.
pub(super) async fn remove(engine: &Engine, id: &str) -> Result<(), EngineError> {
    let path = format!("/containers/{id}");
    let by_force = [("force", "1"), ("v", "1")];
    match engine.remove(&path, &by_force).await {
        Ok(()) => Ok(()),
        Err(error) if error.to_string().contains("already in progress") => Ok(()),
        Err(_) => {
            // Unpause and retry, because some engines cannot kill a paused container.
            let _ = engine.act(&format!("{path}/unpause"), &[]).await;
            engine.remove(&path, &by_force).await
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::nodes::node::Role;

    fn node() -> NodeSpec {
        NodeSpec::new(
            NodeName::new(2),
            Role::Combined,
            Ipv4Addr::new(10, 118, 0, 12),
            PathBuf::from("/run/x/n2"),
        )
    }

    fn template() -> ContainerTemplate {
        ContainerTemplate {
            image: "i:1".into(),
            user: "7:8".into(),
            labels: BTreeMap::from([("highwater".into(), "1".into())]),
        }
    }

    #[test]
    fn node_container_has_mounts_and_no_capabilities() {
        let launch = Launch::new(["java"]).reading(Path::new("/opt/libs"));
        let body = template().member(&node(), &launch, &launch.argv, "abc");
        let host = &body["HostConfig"];
        assert_eq!(body["User"], "7:8");
        assert_eq!(body["Labels"]["highwater.node"], "n2");
        assert_eq!(host["CapDrop"], json!(["ALL"]));
        assert_eq!(host["RestartPolicy"]["Name"], "no");
        let (dir, libs) = (Path::new("/run/x/n2"), Path::new("/opt/libs"));
        assert_eq!(host["Mounts"], json!([bind(dir, dir, false), bind(libs, libs, true)]));
        assert_eq!(host["NetworkMode"], "container:abc");
        assert!(body.get("Hostname").is_none(), "Docker rejects a hostname on a shared network");
    }

    #[test]
    fn digest_changes_with_the_command() {
        let launch = Launch::new(["java"]);
        let of = |word: &str| digest(&template().member(&node(), &launch, &[word.into()], "abc"));
        assert_eq!(of("java"), of("java"));
        assert_ne!(of("java"), of("sh"));
    }

    #[test]
    fn container_states_map_to_node_status() {
        let state = |text: &str| serde_json::from_str::<State>(text).unwrap().status();
        assert_eq!(state(r#"{"Status":"created"}"#), Status::NotStarted);
        let running = r#"{"Status":"running","Running":true,"Pid":9}"#;
        assert_eq!(state(running), Status::Running { pid: 9 });
        let paused = r#"{"Status":"paused","Running":true,"Paused":true,"Pid":9}"#;
        assert_eq!(state(paused), Status::Paused { pid: 9 });
        let exited = r#"{"Status":"exited","Pid":0,"ExitCode":137}"#;
        assert_eq!(state(exited), Status::Exited { code: 137 });
    }
}
