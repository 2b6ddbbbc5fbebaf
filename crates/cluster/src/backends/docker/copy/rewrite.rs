//! Derives the file of a copy from the team's.
//!
//! A key reaches the copy only if it is listed here, so one that Compose adds later is refused until
//! somebody has decided that it cannot reach the original or the host.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::file::{ComposeFile, fields, items, path_of};

/// The keys of a service that affect only its own container.
const KEPT: &str = "cap_add cap_drop command configs cpu_count cpu_percent cpu_period cpu_quota \
    cpu_shares cpus cpuset entrypoint environment group_add healthcheck init mem_limit \
    mem_reservation mem_swappiness memswap_limit oom_score_adj pids_limit platform read_only secrets \
    security_opt shm_size stdin_open stop_grace_period stop_signal tmpfs ulimits user working_dir";
/// The keys that the copy replaces, or does without.
const REPLACED: &str = "annotations attach build container_name depends_on deploy develop dns dns_opt \
    dns_search domainname env_file expose extra_hosts hostname image label_file labels links logging \
    mac_address networks ports profiles pull_policy restart scale sysctls tty volumes";
/// The capabilities that end at the container's own namespaces and files.
const CAPABILITIES: &str = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID IPC_LOCK KILL NET_ADMIN \
    NET_BIND_SERVICE NET_RAW SETGID SETUID SYS_CHROOT SYS_NICE SYS_PTRACE SYS_RESOURCE";

fn is_among(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|it| it == word)
}

/// Where a service of the copy runs.
pub(super) struct Placement {
    pub(super) address: Ipv4Addr,
    /// The container whose network namespace it joins.
    pub(super) holder: Option<String>,
    /// A directory of the run, and the path at which the service gets it.
    pub(super) data: Option<(PathBuf, String)>,
}

/// What a copy gets from its run.
pub(super) struct Run<'a> {
    /// The name of the project and of its network.
    pub(super) name: &'a str,
    pub(super) labels: &'a BTreeMap<String, String>,
    /// The ID of each service's image.
    pub(super) images: &'a BTreeMap<String, String>,
    /// The services to start.
    pub(super) placements: &'a BTreeMap<String, Placement>,
    /// The private copy of each path that the original can write to.
    pub(super) copies: &'a BTreeMap<PathBuf, PathBuf>,
}

/// Returns what `name` has that could reach the original or the host. `socket` is the engine's.
pub(super) fn refusal(file: &ComposeFile, name: &str, socket: &Path) -> Option<String> {
    let service = file.service(name);
    let is_known =
        |key: &str| is_among(KEPT, key) || is_among(REPLACED, key) || key.starts_with("x-");
    let is_set = |value: &Value| !value.is_null() && *value != false;
    if let Some((key, _)) = fields(service).find(|(key, value)| !is_known(key) && is_set(value)) {
        return Some(format!("`{key}`"));
    }
    let capabilities = items(&service["cap_add"]).filter_map(Value::as_str).map(str::to_uppercase);
    let mut capabilities =
        capabilities.filter(|it| !is_among(CAPABILITIES, it.trim_start_matches("CAP_")));
    let mut counts = [&service["scale"], &service["deploy"]["replicas"]].into_iter();
    let kinds = items(&service["volumes"]).filter_map(|it| it["type"].as_str());
    let mut kinds = kinds.filter(|it| !is_among("bind volume tmpfs", it));
    let socket = socket.canonicalize().unwrap_or_else(|_| socket.to_owned());
    let reaches_host = |path: &PathBuf| {
        let is_special =
            |kind: std::fs::FileType| kind.is_socket() || kind.is_fifo() || kind.is_block_device();
        !path.is_absolute()
            || path.metadata().is_ok_and(|it| is_special(it.file_type()))
            || path.canonicalize().is_ok_and(|it| socket.starts_with(it))
    };
    let paths = file.binds(name).map(|it| it.0).chain(file.given_files(name));
    (capabilities.next().map(|it| format!("`cap_add: {it}`")))
        .or_else(|| counts.any(|it| it.as_u64() > Some(1)).then(|| "several replicas".to_owned()))
        .or_else(|| kinds.next().map(|kind| format!("a mount of the type `{kind}`")))
        .or_else(|| {
            paths.filter(reaches_host).map(|it| format!("a mount of {}", it.display())).next()
        })
}

/// Returns the file of a copy. No service of `run` may have a [`refusal`].
pub(super) fn rewrite(file: &ComposeFile, run: &Run<'_>) -> Value {
    let network = json!({ "default": { "name": run.name, "external": true } });
    let mut copy = json!({ "name": run.name, "networks": network, "volumes": {} });
    let moved = run.placements.iter().flat_map(|(name, placement)| {
        file.fixed_addresses(name).map(|fixed| (fixed, placement.address.to_string()))
    });
    let moved = moved.collect();
    for (name, placement) in run.placements {
        let original = file.service(name);
        let kept = fields(original).filter(|(key, value)| is_among(KEPT, key) && !value.is_null());
        let mut service = Value::Object(kept.map(|(key, it)| (key.clone(), it.clone())).collect());
        move_addresses(&mut service, &moved);
        service["image"] = json!(run.images.get(name));
        service["pull_policy"] = json!("never");
        service["labels"] = json!(run.labels);
        service["logging"] = json!({ "driver": "json-file" });
        let needed = fields(&original["depends_on"]).filter(|it| run.placements.contains_key(it.0));
        service["depends_on"] = needed.map(|(key, it)| (key.clone(), it.clone())).collect();
        if let Some(limits) = original["deploy"]["resources"].get("limits") {
            service["deploy"] = json!({ "resources": { "limits": limits } });
        }
        if let Some(holder) = &placement.holder {
            service["network_mode"] = json!(format!("container:{holder}"));
        } else {
            let own = json!({ "aliases": file.names(name), "ipv4_address": placement.address });
            service["networks"] = json!({ "default": own });
            service["hostname"] = json!(name);
            for key in ["hostname", "domainname", "sysctls"] {
                if let Some(value) = original.get(key) {
                    service[key] = value.clone();
                }
            }
        }
        service["volumes"] = mounts(file, run, name, &mut copy["volumes"]).into();
        for kind in ["secrets", "configs"] {
            for source in items(&original[kind]).filter_map(|it| it["source"].as_str()) {
                copy[kind][source] = file.0[kind][source].clone();
            }
        }
        copy["services"][name] = service;
    }
    copy
}

/// Returns the mounts of the service `name`, and adds their volumes to `volumes`.
fn mounts(file: &ComposeFile, run: &Run<'_>, name: &str, volumes: &mut Value) -> Vec<Value> {
    let escaped = |path: &Path| path.to_string_lossy().replace('$', "$$");
    let mut declare = |key: &str, options: Value| {
        let name = format!("{}-{key}", run.name);
        volumes[key] = json!({ "name": name, "labels": run.labels, "driver_opts": options });
    };
    let data = run.placements.get(name).and_then(|it| it.data.as_ref());
    let mut mounts = Vec::new();
    for original in items(&file.service(name)["volumes"]) {
        if data.is_some_and(|(_, target)| Path::new(target) == path_of(&original["target"])) {
            continue;
        }
        let mut mount = original.clone();
        if original["type"] == "bind" {
            // These options would relabel the team's files, or share later mounts with the host.
            mount.as_object_mut().map(|it| it.remove("bind"));
            match run.copies.get(&path_of(&original["source"])) {
                Some(copy) => mount["source"] = json!(escaped(copy)),
                None => mount["read_only"] = json!(true),
            }
        } else if let Some(source) = original["source"].as_str() {
            // Any other option may name a directory or a server that the original uses.
            let options = &file.0["volumes"][source]["driver_opts"];
            let options =
                if options["type"] == "tmpfs" { options.clone() } else { Map::new().into() };
            let key = format!("volume-{source}");
            declare(&key, options);
            mount["source"] = json!(key);
        }
        mounts.push(mount);
    }
    if let Some((dir, target)) = data {
        // Unlike a bind mount, a volume starts with the image's files.
        let key = format!("data-{name}");
        declare(&key, json!({ "type": "none", "o": "bind", "device": escaped(dir) }));
        mounts.push(json!({ "type": "volume", "source": key, "target": escaped(target.as_ref()) }));
    }
    mounts
}

/// Replaces the original's fixed addresses in every string of `value`.
fn move_addresses(value: &mut Value, moved: &BTreeMap<&str, String>) {
    match value {
        Value::String(text) => {
            let is_separator = |c: char| !c.is_ascii_digit() && c != '.';
            let parts = text.split_inclusive(is_separator).map(|part| {
                let word = part.trim_end_matches(is_separator);
                moved.get(word).map_or(word, String::as_str).to_owned() + &part[word.len()..]
            });
            *text = parts.collect();
        }
        Value::Array(all) => all.iter_mut().for_each(|it| move_addresses(it, moved)),
        Value::Object(all) => all.values_mut().for_each(|it| move_addresses(it, moved)),
        _ => {}
    }
}
