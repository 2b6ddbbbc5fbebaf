//! Finds the cluster of a Docker Compose project, for `--compose`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cluster::check_health;
use cluster::compose::{Project, ProjectError};
use cluster::{NodeName, external};
use rig::process::console::print_notice;
use rig::process::exit::Failure;
use rig::process::quoting::sanitized;

/// The time for a project to become ready, unless `--ready-limit` sets another.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// Brokers that are starting give misleading errors, which are not shown for this long.
const QUIET_TIME: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Waits until the brokers of project `name` form a cluster, which must be healthy if `needs_health`.
/// `bootstrap` selects one of several clusters. Runtimes that the calling thread starts afterwards can
/// reach its brokers. Call it outside a runtime.
pub(super) fn find(
    name: &str,
    bootstrap: Option<&str>,
    needs_health: bool,
    limit: Duration,
) -> Result<Project, Failure> {
    let (started_at, mut has_waited) = (Instant::now(), false);
    loop {
        let is_last = started_at.elapsed() >= limit;
        // A container that has not become a node within the limit is no reason to fail.
        let waited = if is_last { Duration::MAX } else { started_at.elapsed() };
        let finding = Project::find(name, bootstrap, waited, broker::config::properties::parse);
        let reason = match attempt(block_on(finding)?, needs_health)? {
            Ok(project) => {
                project.to_string().lines().for_each(|line| print_notice(&sanitized(line)));
                return Ok(project);
            }
            Err(reason) => sanitized(&reason.split_whitespace().collect::<Vec<_>>().join(" ")),
        };
        if is_last {
            let waited = limit.as_secs();
            return Err(Failure::unavailable(format!(
                "{name} is not ready after {waited} s: {reason}"
            )));
        }
        if started_at.elapsed() >= QUIET_TIME && !std::mem::replace(&mut has_waited, true) {
            print_notice(&format!("waiting up to {} s for {name}: {reason}", limit.as_secs()));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The inner error may pass with time.
fn attempt(
    found: Result<Project, ProjectError>,
    needs_health: bool,
) -> Result<Result<Project, String>, Failure> {
    let project = match found {
        Ok(project) => project,
        Err(ProjectError::Starting(reason)) => return Ok(Err(reason)),
        Err(ProjectError::Engine(error)) => return Err(error.into()),
        Err(error) => {
            return Err(Failure::usage(format!("--compose: {}", sanitized(&error.to_string()))));
        }
    };
    project.resolve_names()?;
    if let Err(reason) = block_on(check(&project, needs_health))? {
        let reason = match project.stopped() {
            [] => reason,
            names => format!(
                "a container is not running; try `docker start {}`. Meanwhile, {reason}",
                names.join(" ")
            ),
        };
        project.forget_names()?;
        return Ok(Err(reason));
    }
    Ok(Ok(project))
}

async fn check(project: &Project, needs_health: bool) -> Result<(), String> {
    let found = external::discover(&project.bootstrap(), REQUEST_TIMEOUT).await;
    let nodes = found.map_err(|error| error.to_string())?.nodes;
    let listed: BTreeSet<NodeName> = nodes.iter().map(|it| it.name).collect();
    let own = project.roles().into_iter().filter(|(_, role)| role.is_broker());
    let own: BTreeSet<NodeName> = own.map(|(node, _)| node).collect();
    if let Some(node) = own.difference(&listed).next() {
        return Err(format!("the cluster does not list {node}"));
    } else if let Some(node) = listed.difference(&own).next() {
        return Err(format!("the cluster lists {node}, which no container of the project runs"));
    }
    if !needs_health {
        return Ok(());
    }
    check_health(&nodes).await.map_err(|it| format!("{it}; --ignore-health accepts that"))
}

/// Runs `work` on a new runtime, whose threads have this thread's view of `/etc/hosts`.
fn block_on<T>(work: impl Future<Output = T>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(anyhow::Error::from)?;
    let result = runtime.block_on(work);
    // Do not wait for a DNS lookup that has timed out.
    runtime.shutdown_background();
    Ok(result)
}
