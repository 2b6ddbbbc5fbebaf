//! Builds the create request for an auxiliary node's container.
//!
//! Such an image was not made for the rig. It keeps its user, working directory and environment,
//! and Docker's default capabilities, which entrypoints need to change their user.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use serde::Deserialize;
use serde_json::{Value, json};

use super::container::{ContainerTemplate, bind};
use super::engine::Engine;
use crate::backend::BackendError;
use crate::nodes::auxiliary_launch::AuxiliaryLaunch;
use crate::nodes::node::NodeName;

/// Appends stdout and stderr to the first two arguments, and execs the others.
const REDIRECT: &str = r#"exec >>"$1" 2>>"$2"; shift 2; exec "$@""#;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Image {
    config: Option<ImageConfig>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ImageConfig {
    user: String,
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
}

/// Returns the create request for a container of `image` in the network of container `holder`, and
/// lets the image's user write to the node's files.
pub(super) async fn create_request(
    engine: &Engine,
    template: &ContainerTemplate,
    (node, holder): (NodeName, &str),
    (launch, image): (&AuxiliaryLaunch, &str),
) -> Result<Value, BackendError> {
    let found: Image = engine.get(&format!("/images/{image}/json"), &[]).await?;
    let ImageConfig { user, entrypoint, cmd } = found.config.unwrap_or_default();
    let argv = if launch.argv.is_empty() {
        entrypoint.into_iter().chain(cmd).flatten().collect()
    } else {
        launch.argv.clone()
    };
    if argv.is_empty() {
        let reason = format!("the image {image} has no command; set `command`");
        return Err(BackendError::state(node, "start", &reason));
    }
    if !user.is_empty() {
        // The user's ID is known only inside the image.
        let directories = launch.writable.iter().map(|dir| (dir, 0o1777));
        for (path, mode) in directories.chain(launch.logs.iter().map(|log| (log, 0o666))) {
            fs::set_permissions(path, Permissions::from_mode(mode)).map_err(|error| {
                BackendError::cannot(&format!("make {} writable", path.display()), &error)
            })?;
        }
    }
    let mut command = Vec::from(["/bin/sh", "-c", REDIRECT, "sh"].map(str::to_owned));
    command.extend(launch.logs.iter().map(|log| log.display().to_string()));
    command.extend(launch.under_init(&argv));
    let writable = launch.writable.iter().map(|dir| bind(dir, dir, false));
    let mounts = writable.chain(launch.read_only.iter().map(|dir| bind(dir, dir, true)));
    let env = launch.environment().map(|(name, value)| format!("{name}={value}"));
    let mut body = template.body(node, &command);
    body["Image"] = json!(image);
    body["User"] = json!(user);
    body["Env"] = env.collect();
    body["HostConfig"]["CapDrop"] = json!([]);
    body["HostConfig"]["Mounts"] = mounts.collect();
    body["HostConfig"]["NetworkMode"] = json!(format!("container:{holder}"));
    Ok(body)
}
