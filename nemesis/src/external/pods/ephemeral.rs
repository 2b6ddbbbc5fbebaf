//! Adds an ephemeral container with Highwater's image to a pod.

use cluster::kubernetes::{KubectlError, Pod, Scope};
use serde_json::{Value, json};

/// Returns an ephemeral container that runs Highwater with one argument.
pub(super) fn container_manifest(
    name: &str,
    image: &str,
    argument: &str,
    capabilities: &[&str],
) -> Value {
    json!({
        "name": name,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["highwater", argument],
        // Added capabilities take effect only for root.
        "securityContext": {
            "runAsUser": 0,
            "runAsNonRoot": false,
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": { "drop": ["ALL"], "add": capabilities },
        },
    })
}

pub(super) async fn add_container(
    scope: &Scope,
    checked: &Pod,
    manifest: Value,
    query: &str,
) -> Result<(), KubectlError> {
    let name = checked.name();
    let mut pod: Value = scope.get(&[&format!("pod/{name}")]).await?;
    let mut containers = pod["spec"]["ephemeralContainers"].as_array().cloned().unwrap_or_default();
    containers.push(manifest);
    pod["spec"]["ephemeralContainers"] = containers.into();
    // The update must reach the pod that was checked, whose status may change meanwhile.
    pod["metadata"]["uid"] = json!(checked.metadata.uid);
    pod["metadata"]["resourceVersion"] = Value::Null;
    scope.send("replace", &format!("{name}/ephemeralcontainers{query}"), &pod).await
}
