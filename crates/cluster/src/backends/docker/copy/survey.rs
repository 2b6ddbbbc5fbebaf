//! Reads a Compose file, and learns its nodes by starting a copy once.
//!
//! An image can derive a node's configs from anything, so only its running process shows them. Plans
//! need them before a run starts. The result is cached under a hash of everything that it depends on:
//! the resolved file without its credentials, the IDs of the images, and the mounted configs and scripts.
//!
//! A node that is overlooked would silently make the cluster smaller. A service that looks like one, by
//! its variables or its command, must therefore run one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fmt, fs, io};

use digest_io::IoWrapper;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::time::sleep;
use wire::security::is_secret;

use super::super::engine::Engine;
use super::super::image_build::{Progress, inspect_image};
use super::super::images::{ImageChoice, ensure_image};
use super::super::labels::{self, Lifetime, Owner};
use super::super::leftovers::remove_run;
use super::super::node_process::{NodeProcess, ParseProperties};
use super::super::reaper::Reaper;
use super::super::stream::split_outputs;
use super::super::{container, namespaces, storage, subnet};
use super::file::{ComposeFile, CopyError};
use super::layout::{Layout, Seen};
use super::rewrite::refusal;
use super::{Site, compose, containers, host_files, service_placements, start};
use crate::backend::{BackendError, Status};
use crate::nodes::config::node_secrets::hide_named_secrets;
use crate::nodes::node::NodeName;
use crate::shared::deadline::Deadline;

/// Changes whenever a cached survey would be read differently.
const FORMAT: &str = "1";
/// The time in which a node's process starts.
const NODE_TIMEOUT: Duration = Duration::from_secs(120);
/// The time, after the last node, in which another container may still turn out to be one.
const SETTLING_TIME: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const SHOWN_LINES: &str = "8";

/// A team's Compose file, with its images and its nodes.
pub struct Original {
    pub(super) file: ComposeFile,
    /// The image ID of each service that may be started.
    pub(super) images: BTreeMap<String, String>,
    pub layout: Layout,
    /// The Compose files, and the cached survey, whose name and content identify the system.
    pub files: Vec<PathBuf>,
    /// The hash of the resolved file, its images and its mounted configs.
    pub digest: String,
}

impl fmt::Debug for Original {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Original").field("files", &self.files).finish_non_exhaustive()
    }
}

impl Original {
    /// Reads the file at the absolute `path`. Pulls or builds its images, and starts a copy unless
    /// `cache` has its survey.
    pub async fn open(
        path: &Path,
        cache: &Path,
        parse: ParseProperties,
        progress: Progress<'_>,
    ) -> Result<Self, CopyError> {
        let mut files = compose::files(path);
        let (project, warnings) = compose::config(&files).await?;
        let engine = Engine::connect().await.map_err(BackendError::from)?;
        namespaces::check_root()?;
        let file = ComposeFile(project);
        let (images, left_out) = startable(&engine, &file, path, progress).await?;
        let digest = digest(&file, &images);
        let cached = cache.join(format!("{digest}.json"));
        files.push(cached.clone());
        let mut original = Self { file, images, layout: Layout::default(), files, digest };
        let stored =
            fs::read(&cached).ok().and_then(|it| serde_json::from_slice::<Value>(&it).ok());
        if let Some(Ok(layout)) = stored.map(|mut it| serde_json::from_value(it["layout"].take())) {
            original.layout = layout;
            return Ok(original);
        }
        warnings.lines().for_each(progress);
        progress(&format!(
            "starting a copy of {} to find its nodes (first use only)",
            path.display()
        ));
        let seen = original.survey(&engine, parse).await?;
        let nodes = seen.keys().cloned().collect();
        original.layout = Layout::of(&original.file, seen).map_err(CopyError::Unsuitable)?;
        original.check_left_out(&nodes, &left_out)?;
        let content = json!({ "digest": original.digest, "layout": original.layout });
        let store = || {
            fs::create_dir_all(cache)?;
            let new = tempfile::NamedTempFile::new_in(cache)?;
            fs::write(&new, content.to_string())?;
            new.persist(&cached).map(drop).map_err(io::Error::from)
        };
        store().map_err(|error| BackendError::cannot("cache the nodes of the file", &error))?;
        Ok(original)
    }

    /// Returns the name and the ID of the image of `service`.
    pub fn image(&self, service: &str) -> (String, &str) {
        (self.file.image(service), self.images.get(service).map_or("", String::as_str))
    }

    /// Returns the variables and the commands of all services that a run starts.
    pub fn texts(&self) -> Vec<(String, String)> {
        let nodes = self.layout.nodes.iter().map(|it| &it.service);
        nodes.chain(&self.layout.services).flat_map(|it| self.file.texts(it)).collect()
    }

    /// Fails if a service that could not be started is needed, or may be a node.
    fn check_left_out(
        &self,
        nodes: &BTreeSet<String>,
        left_out: &BTreeMap<String, String>,
    ) -> Result<(), CopyError> {
        let is_needed = |name: &String| {
            self.layout.services.contains(name)
                || nodes.iter().any(|it| self.file.run_alike(it, name))
        };
        if let Some((_, reason)) = left_out.iter().find(|(name, _)| is_needed(name)) {
            return Err(CopyError::Unsuitable(reason.clone()));
        }
        match self.layout.services.iter().find(|it| !self.images.contains_key(*it)) {
            Some(name) => Err(CopyError::Unsuitable(format!(
                "the nodes' configs name the service {name}; add it to their depends_on"
            ))),
            None => Ok(()),
        }
    }

    /// Starts all startable services, and returns the nodes among them.
    async fn survey(
        &self,
        engine: &Engine,
        parse: ParseProperties,
    ) -> Result<BTreeMap<String, Seen>, CopyError> {
        let run = format!("survey-{}-{:.8}", std::process::id(), self.digest);
        let labels = labels::of_run(&run, &Owner::current(Lifetime::Driver));
        let reaper = Reaper::start(engine, &run)
            .map_err(|error| BackendError::cannot("start the reaper of the containers", &error))?;
        let (network, group) = (format!("highwater-{run}"), reaper.as_ref().map(Reaper::group));
        let site = Site { engine, network: &network, labels: &labels, group };
        let seen = self.start_and_watch(&site, parse).await;
        remove_run(engine, &run).await.map_err(BackendError::from)?;
        reaper.into_iter().for_each(Reaper::dismiss);
        seen
    }

    async fn start_and_watch(
        &self,
        site: &Site<'_>,
        parse: ParseProperties,
    ) -> Result<BTreeMap<String, Seen>, CopyError> {
        let subnet = subnet::create(site.engine, site.network, site.labels).await?;
        let placements = service_placements(subnet, self.images.keys());
        // A service that is no node may fail to start.
        let failure = start(self, site, &placements).await.err();
        let containers = containers(site).await?;
        let (deadline, mut last_found) = (Deadline::after(NODE_TIMEOUT), Instant::now());
        let mut seen = BTreeMap::new();
        let missing = loop {
            let mut states = BTreeMap::new();
            for (service, id) in &containers {
                if seen.contains_key(service) {
                    continue;
                }
                let main = namespaces::open(site.engine, NodeName::new(0), id, id).await?;
                let process = main.and_then(|it| NodeProcess::find(it.pid.cast_unsigned(), parse));
                let address = placements.get(service).map(|it| it.address.to_string());
                if let Some(node) = process.zip(address).and_then(|it| describe(service, it)) {
                    seen.insert(service.clone(), node);
                    last_found = Instant::now();
                } else {
                    let found =
                        container::inspect(site.engine, id).await.map_err(BackendError::from)?;
                    states
                        .insert(service, found.map_or(Status::NotStarted, |it| it.state.status()));
                }
            }
            let is_expected = |name: &&String| {
                let is_like_node = seen.keys().any(|it| self.file.run_alike(it, name));
                let is_done = states.get(*name) == Some(&Status::Exited { code: 0 });
                !seen.contains_key(*name)
                    && (self.file.declares_node(name) || is_like_node && !is_done)
            };
            let is_alive = |name: &String| states.get(name).is_some_and(Status::is_alive);
            let missing: Vec<&String> = self.images.keys().filter(is_expected).collect();
            let may_follow = states.keys().any(|it| is_alive(it))
                && (seen.is_empty() || !missing.is_empty() || last_found.elapsed() < SETTLING_TIME);
            if !may_follow || !missing.iter().all(|it| is_alive(it)) || deadline.expiry().is_some()
            {
                break missing.into_iter().cloned().collect::<Vec<_>>();
            }
            sleep(POLL_INTERVAL).await;
        };
        if missing.is_empty() && !seen.is_empty() {
            return Ok(seen);
        }
        let who = if missing.is_empty() {
            "no service runs a".to_owned()
        } else {
            format!("{} ran no", missing.join(", "))
        };
        let failures = failures(site.engine, &containers).await;
        let said = failure.map_or_default(|it| format!("\n{it}"));
        Err(CopyError::NotStarted(format!(
            "{who} node, which is a process that names a properties file with process.roles or \
             zookeeper.connect{said}{failures}"
        )))
    }
}

/// Returns `None` until the node has created its log directory, whose file system matters.
fn describe(service: &str, (process, address): (NodeProcess, String)) -> Option<Seen> {
    let owner = fs::metadata(format!("/proc/{}", process.pid)).ok()?;
    let metadata_dir = process.config("metadata.log.dir").filter(|_| !process.role().is_broker());
    storage::resolve(process.pid, metadata_dir.or(process.log_dirs().first().copied())?.as_ref())
        .ok()?;
    Some(Seen {
        volatile_data: process.volatile_data(service),
        owner: (owner.uid(), owner.gid()),
        process,
        address,
    })
}

/// Returns the image ID of each service that the survey starts, and the reason for each other one that it
/// would start.
async fn startable(
    engine: &Engine,
    file: &ComposeFile,
    path: &Path,
    progress: Progress<'_>,
) -> Result<(BTreeMap<String, String>, BTreeMap<String, String>), CopyError> {
    let declared: BTreeSet<_> =
        file.services().filter(|it| file.declares_node(it)).cloned().collect();
    let required = file.needed_by(&declared, &[]);
    let (mut images, mut left_out) = (BTreeMap::new(), BTreeMap::new());
    for name in file.with_dependencies(file.candidates()).union(&required) {
        let image = match refusal(file, name, &engine.info().socket) {
            Some(what) => Err(CopyError::Unsuitable(format!(
                "the service {name} has {what}, with which a copy could affect the original or this \
                 host; remove it, or test the running project with --compose"
            ))),
            None => image_id(engine, file, (path, name), progress).await,
        };
        match image {
            Ok(id) => drop(images.insert(name.clone(), id)),
            Err(error) if required.contains(name) => return Err(error),
            Err(error) => drop(left_out.insert(name.clone(), error.to_string())),
        }
    }
    match left_out.first_key_value().filter(|_| images.is_empty()) {
        Some((_, reason)) => Err(CopyError::Unsuitable(reason.clone())),
        None if images.is_empty() => Err(CopyError::Unsuitable("it has no services".to_owned())),
        None => Ok((images, left_out)),
    }
}

/// Returns the image that `docker compose up` would run. A missing one is built under a tag of the rig.
async fn image_id(
    engine: &Engine,
    file: &ComposeFile,
    (path, name): (&Path, &str),
    progress: Progress<'_>,
) -> Result<String, CopyError> {
    let (mut reference, mut build) = (file.image(name), file.service(name)["build"].clone());
    if let Some(keys) = build.as_object_mut()
        && inspect_image(engine, &reference).await?.is_none()
    {
        let hash = Sha256::digest([path.as_os_str().as_encoded_bytes(), name.as_bytes()].concat());
        reference = format!("highwater-compose:{:.16}", hex::encode(hash));
        if inspect_image(engine, &reference).await?.is_none() {
            progress(&format!("building the image of {name}"));
        }
        keys.retain(|key, _| !["tags", "cache_to"].contains(&key.as_str()));
        let services = json!({ name: { "image": reference, "build": build } });
        let project = json!({ "name": "highwater", "services": services, "secrets": file.0["secrets"].as_object().cloned().unwrap_or_default() });
        let result = compose::build(&engine.info().socket, &project).await;
        result.map_err(|it| {
            CopyError::NotStarted(format!("cannot build the image of {name}: {it}"))
        })?;
    }
    Ok(ensure_image(engine, &ImageChoice::Named(reference), progress).await?.id)
}

fn digest(file: &ComposeFile, images: &BTreeMap<String, String>) -> String {
    let mut hash = IoWrapper(Sha256::new_with_prefix(FORMAT));
    hash.0.update(json!(images).to_string());
    let mut project = file.0.clone();
    hide_secrets("", &mut project);
    hash.0.update(project.to_string());
    for service in images.keys() {
        let mounted = file.binds(service).map(|it| it.0).chain(file.given_files(service));
        for path in mounted.flat_map(|it| host_files::config_files(&it)) {
            // The start of the copy reports a file that cannot be read.
            let _ = fs::File::open(path).and_then(|mut it| io::copy(&mut it, &mut hash));
        }
    }
    hex::encode(hash.0.finalize())
}

fn hide_secrets(name: &str, value: &mut Value) {
    match value {
        Value::String(text) if is_secret(name) => text.clear(),
        Value::String(text) => *text = hide_named_secrets(text),
        Value::Array(all) => all.iter_mut().for_each(|it| hide_secrets(name, it)),
        Value::Object(all) => all.iter_mut().for_each(|(name, it)| hide_secrets(name, it)),
        _ => {}
    }
}

/// Returns a paragraph on each of `containers` that has failed, with the end of its output.
pub(super) async fn failures(engine: &Engine, containers: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    for (service, id) in containers {
        let found = container::inspect(engine, id).await.ok().flatten();
        let Some(Status::Exited { code: code @ 1.. }) = found.map(|it| it.state.status()) else {
            continue;
        };
        let query = [("stdout", "1"), ("stderr", "1"), ("tail", SHOWN_LINES)];
        let frames = engine.bytes(&format!("/containers/{id}/logs"), &query).await;
        let printed = <[String; 2]>::from(split_outputs(&frames.unwrap_or_default())).concat();
        let _ = write!(text, "\n{service} exited with code {code}:");
        for line in printed.lines() {
            let _ = write!(text, "\n  {}", hide_named_secrets(line).replace(char::is_control, " "));
        }
    }
    text
}
