//! Reads config files, and replaces `@FILE` with their configs.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{env, fs};

use cluster::Role;
use cluster::namespaces::sandbox;

use super::clients::{canonical, is_of_librdkafka};
use super::combine::combine;
use super::durability::{Settings, Unknown};
use super::format;
use super::record::{Applied, ConfigFile};
use super::rules::Recipient;
use super::source::{Host, Source};
use crate::plan::nodes::role_configs::{override_with, split_key};
use crate::plan::syntax::scope::Scope;
use crate::plan::{ClusterPlan, pairs};
use crate::process::console::print_notice;
use crate::process::exit::Failure;
use crate::process::text_file::written_text;

const MAX_FILE_BYTES: u64 = 1 << 20;

/// A file that has been read.
#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) file: ConfigFile,
    unknown: Vec<Unknown>,
    /// The roles of the nodes that it describes.
    roles: Vec<Role>,
    is_fragment: bool,
    mounted: Vec<String>,
    is_of_librdkafka: bool,
}

/// Parses the values of a config flag, of which later ones take precedence. Adds each `@FILE` to
/// `files`, and prints which of its properties are not applied.
///
/// Kafka's defaults do not override the configs that `cluster` has so far. `has_option` tells the
/// configs that another flag sets.
pub(crate) fn expand(
    values: &[impl AsRef<str>],
    recipient: Recipient,
    (cluster, has_option): (&ClusterPlan, &dyn Fn(&str) -> bool),
    files: &mut Vec<ConfigFile>,
) -> Result<BTreeMap<String, String>, Failure> {
    let (flag, mut configs) = (format!("--{}", recipient.scope.flag()), BTreeMap::new());
    let usage = |reason| Failure::usage(format!("{flag}: {reason}"));
    let values: Vec<&str> = values.iter().map(AsRef::as_ref).collect();
    let host = LocalHost(values.iter().filter_map(|it| it.strip_prefix('@')).collect());
    let loaded = load_all(&host, recipient).map_err(usage)?;
    let mut settings = Settings::new(recipient, has_option);
    for group in values.chunk_by(|a, b| !a.starts_with('@') && !b.starts_with('@')) {
        let Some(path) = group[0].strip_prefix('@') else {
            let options = pairs(&flag, group)?;
            for (role, name) in options.keys().map(|key| split_key(key)) {
                settings.add_option(role, canonical(name));
            }
            override_with(&mut configs, options);
            continue;
        };
        let Some(Loaded { file, unknown, .. }) = loaded.get(path) else { continue };
        print_once(&file.details());
        settings.add_file(&file.applied, unknown);
        override_with(&mut configs, by_key(&file.applied));
        files.push(file.clone());
    }
    let roles: Vec<Role> = loaded.values().flat_map(|it| it.roles.clone()).collect();
    if !roles.is_empty() || loaded.values().any(|it| it.is_fragment) {
        let mut configured = cluster.clone();
        configured.add_configs(configs.clone());
        settings.add_roles(&roles, &configured);
    }
    if let Some(file) = files.last_mut().filter(|_| !loaded.is_empty()) {
        let is_of_librdkafka = loaded.values().any(|it| it.is_of_librdkafka);
        file.kafka_defaults = settings.kafka_defaults(&configs, cluster, is_of_librdkafka);
        configs.extend(by_key(&file.kafka_defaults));
    }
    settings.require_known().map_err(usage)?;
    Ok(configs)
}

fn by_key(configs: &[Applied]) -> BTreeMap<String, String> {
    configs.iter().map(|it| (it.key(), it.value.clone())).collect()
}

/// Reads the files of a flag. One that a service mounts counts only as a part of that service.
fn load_all<'a>(
    host: &LocalHost<'a>,
    recipient: Recipient,
) -> Result<BTreeMap<&'a str, Loaded>, String> {
    let results: Vec<_> = host.0.iter().map(|path| (*path, load(path, recipient, host))).collect();
    let mounted = results.iter().flat_map(|it| &it.1).flat_map(|it| &it.mounted);
    let mounted: Vec<_> = mounted.map(|path| identity(path)).collect();
    let own = results.into_iter().filter(|it| !mounted.contains(&identity(it.0)));
    let loaded: BTreeMap<_, _> =
        own.map(|(path, result)| result.map(|it| (path, it))).collect::<Result<_, _>>()?;
    let has_roles = loaded.values().flat_map(|it| &it.roles).any(|it| *it != Role::Combined);
    match loaded.values().find(|it| it.is_fragment && has_roles) {
        Some(Loaded { file, .. }) => Err(format!(
            "{} extends services whose roles another file sets; {}",
            file.path,
            format::FLATTEN
        )),
        None => Ok(loaded),
    }
}

/// Prints a notice only once, although commands resolve their options many times, and again in
/// the sandbox.
pub(crate) fn print_once(text: &str) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let is_new = PRINTED.lock().unwrap_or_else(PoisonError::into_inner).insert(text.to_owned());
    if is_new && !sandbox::is_inside() {
        print_notice(text);
    }
}

/// Reads the file of `@PATH` or `@PATH#NAME`, which must describe nodes or have a config of use.
pub(super) fn load(
    argument: &str,
    recipient: Recipient,
    host: &dyn Host,
) -> Result<Loaded, String> {
    let (path, selected) = match argument.rsplit_once('#') {
        Some((path, name)) if host.read(argument)?.is_none() => (path, Some(name)),
        _ => (argument, None),
    };
    let text = host.read(path)?.ok_or_else(|| format!("cannot read `{path}`: no such file"))?;
    let contents = format::read(Source { path, selected, host }, &text, recipient.scope)?;
    let describes_nodes = recipient.scope == Scope::System && contents.describes_nodes();
    let (is_fragment, mounted) = (contents.is_fragment, contents.mounted.clone());
    let nodes = contents.sections.iter().filter(|_| describes_nodes && !is_fragment);
    let roles = nodes.map(|it| it.role).collect();
    let mut properties = contents.sections.iter().flat_map(|it| &it.properties);
    let is_of_librdkafka = properties.any(|it| is_of_librdkafka(&it.name));
    let (file, unknown) = combine(path, contents, recipient)?;
    if file.applied.is_empty() && unknown.is_empty() && !describes_nodes {
        let details = file.details();
        return Err(format!(
            "the run would test nothing of {path}; omit it, or pass KEY=VALUE\n{details}"
        ));
    }
    Ok(Loaded { file, unknown, roles, is_fragment, mounted, is_of_librdkafka })
}

/// The file system and the environment of this process, and the files of one flag.
struct LocalHost<'a>(Vec<&'a str>);

impl Host for LocalHost<'_> {
    fn is_given(&self, path: &str) -> bool {
        self.0.iter().any(|it| identity(it.split('#').next().unwrap_or(it)) == identity(path))
    }

    fn read(&self, path: &str) -> Result<Option<String>, String> {
        static TEXTS: Mutex<BTreeMap<String, Option<String>>> = Mutex::new(BTreeMap::new());
        let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
        if !texts.contains_key(path) {
            texts.insert(path.to_owned(), read(&in_home(path))?);
        }
        Ok(texts[path].clone())
    }

    fn variable(&self, name: &str) -> Option<String> {
        env::var(name).ok()
    }
}

/// Expands a leading tilde, which shells leave alone after `@`.
fn in_home(path: &str) -> PathBuf {
    let expanded = path.strip_prefix("~/").and_then(|rest| Some(env::home_dir()?.join(rest)));
    expanded.unwrap_or_else(|| PathBuf::from(path))
}

/// Returns the same path for all names of a file.
fn identity(path: &str) -> PathBuf {
    let path = in_home(path);
    path.canonicalize().unwrap_or(path)
}

fn read(path: &Path) -> Result<Option<String>, String> {
    let name = path.display();
    let metadata = match fs::metadata(path) {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(format!("cannot read `{name}`: {error}")),
    };
    // Python projects often have a virtual environment of this name.
    if metadata.is_dir() && path.ends_with(".env") {
        return Ok(None);
    }
    // The driver reads the file again in its sandbox, where a pipe would be empty.
    if !metadata.is_file() {
        return Err(format!("{name} is not a regular file; save the configs to one"));
    }
    if metadata.len() > MAX_FILE_BYTES {
        return Err(format!("{name} exceeds the limit of {MAX_FILE_BYTES} bytes"));
    }
    let text = written_text(path).map_err(|failure| failure.message)?;
    Ok(Some(text.replace('\r', "\n")))
}
