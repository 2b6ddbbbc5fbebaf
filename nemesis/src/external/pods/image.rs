//! Gets the agents' image onto a pod's node, with an ephemeral container that exits at once.
//!
//! An agent that started late would wait for its order, and fail the health check meanwhile.

use std::time::{Duration, Instant};

use cluster::kubernetes::{ContainerState, Pod, Scope};

use super::ephemeral::{add_container, container_manifest};
use super::wait::await_pod;

pub(super) const PULL_PREFIX: &str = "highwater-pull-";
/// Time for the kubelet to repeat a failed pull, which it first does after 10 s.
const PULL_RETRY_TIME: Duration = Duration::from_secs(30);

/// The state of a container that only starts the image.
#[derive(Debug, PartialEq, Eq)]
enum Pull {
    Done,
    Pending,
    /// The kubelet cannot pull the image, and keeps trying.
    Failing(String),
    CannotRun(String),
}

impl Pull {
    fn of(state: ContainerState) -> Self {
        match (state.terminated, state.waiting) {
            (Some(exit), _) if exit.exit_code == 0 => Self::Done,
            (Some(exit), _) => {
                Self::CannotRun(format!("{}, exit code {}", exit.reason, exit.exit_code))
            }
            (_, Some(it)) if it.reason.contains("Image") => Self::Failing(it.reason),
            (_, Some(it)) if it.reason.ends_with("Error") => Self::CannotRun(it.reason),
            _ => Self::Pending,
        }
    }

    fn result(&self, image: &str) -> Result<(), String> {
        Err(match self {
            Self::Done => return Ok(()),
            Self::Pending => format!("its node is still pulling {image}"),
            Self::Failing(reason) => format!(
                "cannot pull {image} ({reason}); check --fault-image, the pod's imagePullSecrets, \
                 and that the image exists for the node's architecture"
            ),
            Self::CannotRun(reason) => format!(
                "{image} does not start ({reason}); --fault-image must be Highwater's image for \
                 the node's architecture"
            ),
        })
    }
}

/// Returns the name and state of the last container that started `image` in `pod`.
fn last_pull<'a>(pod: &'a Pod, image: &str) -> Option<(&'a str, Pull)> {
    let mut containers = pod.spec.ephemeral_containers.iter();
    let last = containers.rfind(|it| it.name.starts_with(PULL_PREFIX) && it.image == image)?;
    Some((&last.name, Pull::of(pod.state(&last.name))))
}

/// Fails if `image` could not run in `pod`. Each retry of a fault would leave another container.
pub(super) fn require_runnable(pod: &Pod, image: &str) -> Result<(), String> {
    match last_pull(pod, image) {
        Some((_, pull @ Pull::CannotRun(_))) => pull.result(image),
        _ => Ok(()),
    }
}

/// Waits until `image` has run in `pod`.
pub(super) async fn pull(
    scope: &Scope,
    pod: &Pod,
    image: &str,
    timeout: Duration,
) -> Result<(), String> {
    let name = match last_pull(pod, image) {
        Some((_, Pull::Done)) => return Ok(()),
        Some((name, Pull::Pending | Pull::Failing(_))) => name.to_owned(),
        Some((_, Pull::CannotRun(_))) | None => {
            let name = format!("{PULL_PREFIX}{}", pod.spec.ephemeral_containers.len());
            let manifest = container_manifest(&name, image, "--version", &[]);
            add_container(scope, pod, manifest, "").await?;
            name
        }
    };
    let started_at = Instant::now();
    let has_ended = |now: Option<Pod>| {
        let Some(now) = now.filter(|it| it.metadata.uid == pod.metadata.uid) else {
            return Ok(Err("it was deleted".to_owned()));
        };
        let pull = Pull::of(now.state(&name));
        match pull {
            Pull::Done | Pull::CannotRun(_) => Ok(pull.result(image)),
            Pull::Failing(_) if started_at.elapsed() > PULL_RETRY_TIME => Ok(pull.result(image)),
            Pull::Failing(_) | Pull::Pending => pull.result(image).map(Ok),
        }
    };
    let ended = await_pod(scope, pod.name(), timeout, has_ended).await?;
    ended.map_err(|reason| format!("pod {}: {reason}", pod.name()))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn slow_pull_is_not_blamed_on_secrets_and_foreign_binary_names_the_architecture() {
        for (state, expected) in [
            (json!({ "terminated": { "exitCode": 0 } }), ""),
            (json!({}), "still pulling"),
            (json!({ "waiting": { "reason": "ContainerCreating" } }), "still pulling"),
            (json!({ "waiting": { "reason": "ImagePullBackOff" } }), "imagePullSecrets"),
            (json!({ "terminated": { "reason": "Error", "exitCode": 255 } }), "architecture"),
        ] {
            let error = Pull::of(from_value(state).unwrap()).result("i").err().unwrap_or_default();
            assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
        }
    }
}
