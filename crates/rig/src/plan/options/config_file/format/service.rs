//! Resolves a service of a compose file to the image, command and variables of its container.
//!
//! As in Compose, `environment` takes precedence over `env_file`, and a service over the one that it
//! `extends`. References are to this process's environment, or else to `.env` beside the file. In an
//! `env_file`, they may also be to the service's `environment`, and then to earlier lines and files.

use std::cell::Cell;
use std::collections::BTreeMap;

use super::interpolation::{Resolved, interpolate};
use super::mounts::{Mount, MountedFile};
use super::variables::{Variable, from_environment, read_env_file};
use super::yaml::{self, BYTES_PER_NODE, Entry, Kind, Node};
use crate::plan::options::config_file::source::{Host, Location, Source};

pub(in crate::plan::options::config_file) const FLATTEN: &str =
    "save the output of `docker compose config`, and pass that";
/// The keys of a service that decide whether it runs Kafka, and with which configs.
pub(super) const CONFIG_KEYS: [&str; 6] =
    ["image", "entrypoint", "command", "environment", "env_file", "extends"];
const MAX_EXTENDS_DEPTH: usize = 16;
/// Bounds the work for files that `extends` and `env_file` repeat, in nodes of YAML.
const MAX_RESOLVED_NODES: usize = 200_000;

#[derive(Default)]
pub(super) struct Service {
    pub(super) name: String,
    /// The image without its tag. Empty if the service is built, or only overrides another file.
    pub(super) repository: String,
    entrypoint: Vec<Word>,
    command: Vec<Word>,
    /// The path and text of each `env_file`, until `environment` is complete.
    env_files: Vec<(String, String)>,
    from_files: Vec<Variable>,
    environment: Vec<Variable>,
    /// The variables that are keys of the service itself, because they lack indentation.
    pub(super) misplaced: Vec<Variable>,
    mounts: Vec<Mount>,
    /// The line of `image` or `build`, which a service lacks that only overrides another file.
    pub(super) image_at: Option<Location>,
    /// Describes a source of its configs that cannot be read.
    pub(super) unread: Option<String>,
    pub(super) is_built: bool,
    /// The first error, which matters only if the service runs Kafka.
    pub(super) error: Option<String>,
}

/// A word of a command line.
pub(super) struct Word {
    pub(super) at: Location,
    pub(super) value: Resolved,
}

impl Service {
    /// Returns the variables, of which later ones take precedence.
    pub(super) fn variables(&self) -> impl DoubleEndedIterator<Item = &Variable> {
        self.from_files.iter().chain(&self.environment)
    }

    pub(super) fn command_line(&self) -> impl Iterator<Item = &Word> {
        self.entrypoint.iter().chain(&self.command)
    }

    pub(super) fn mounted_files(&self) -> impl Iterator<Item = MountedFile<'_>> {
        let arguments = move || self.command_line().map(|word| word.value.text.as_str());
        self.mounts.iter().filter_map(move |mount| mount.properties(arguments()))
    }

    fn keep_error(&mut self, result: Result<(), String>) {
        self.error = self.error.take().or(result.err());
    }
}

/// Returns the services of a document, if it is a compose file.
pub(super) fn definitions(document: &Node) -> Option<&[Entry]> {
    if let Some(services) = document.get("services") {
        let mut values = services.entries().iter().map(|it| &it.value.kind);
        return values.any(|it| matches!(it, Kind::Mapping(_))).then(|| services.entries());
    }
    // The first version of the format had the services at the top level.
    let is_service =
        |it: &Entry| it.value.text_at("image").is_some() || it.value.get("build").is_some();
    Some(document.entries()).filter(|it| !it.is_empty() && it.iter().all(is_service))
}

/// The state that the services of one file share.
pub(super) struct Project<'a> {
    host: &'a dyn Host,
    dot_env: BTreeMap<String, Resolved>,
    resolved_nodes: Cell<usize>,
}

impl<'a> Project<'a> {
    pub(super) fn open(source: Source<'a>) -> Result<Self, String> {
        let (host, path) = (source.host, source.sibling(".env"));
        let text = host.read(&path)?.unwrap_or_default();
        let outer = |name: &str| from_environment(host, name);
        let variables =
            read_env_file(Source { path: &path, ..source }, &text, (&outer, &|_| None))?;
        let dot_env = variables.iter().map(|it| (it.name.clone(), it.substitute())).collect();
        Ok(Self { host, dot_env, resolved_nodes: Cell::new(0) })
    }

    /// Resolves `definition`, which is one of `all`.
    pub(super) fn resolve(
        &self,
        source: Source<'_>,
        all: &[Entry],
        definition: &Entry,
    ) -> Result<Service, String> {
        let mut service = Service { name: definition.key.to_string(), ..Service::default() };
        self.add(source, all, &definition.value, 0, &mut service);
        let result = self.read_env_files(source, &mut service);
        service.keep_error(result);
        self.spend(source, 0).map(|()| service)
    }

    fn read_env_files(&self, source: Source<'_>, service: &mut Service) -> Result<(), String> {
        let named = |it: &Variable| (it.name.clone(), it.substitute());
        let environment: BTreeMap<_, _> = service.environment.iter().map(named).collect();
        let mut earlier = BTreeMap::new();
        for (path, text) in std::mem::take(&mut service.env_files) {
            let first = |name: &str| self.lookup(name).or_else(|| environment.get(name).cloned());
            let last = |name: &str| earlier.get(name).cloned();
            let variables =
                read_env_file(Source { path: &path, ..source }, &text, (&first, &last))?;
            earlier.extend(variables.iter().map(named));
            service.from_files.extend(variables);
        }
        Ok(())
    }

    fn spend(&self, source: Source<'_>, nodes: usize) -> Result<(), String> {
        self.resolved_nodes.set(self.resolved_nodes.get() + nodes);
        if self.resolved_nodes.get() > MAX_RESOLVED_NODES {
            return Err(format!(
                "{}: the services expand to more than {MAX_RESOLVED_NODES} nodes",
                source.path
            ));
        }
        Ok(())
    }

    pub(super) fn lookup(&self, name: &str) -> Option<Resolved> {
        from_environment(self.host, name).or_else(|| self.dot_env.get(name).cloned())
    }

    fn interpolate(&self, template: &str) -> Resolved {
        interpolate(template, &|name| self.lookup(name))
    }

    fn add(
        &self,
        source: Source<'_>,
        all: &[Entry],
        definition: &Node,
        depth: usize,
        service: &mut Service,
    ) {
        if self.spend(source, definition.size).is_err() {
            return;
        }
        if let Some(base) = definition.get("extends") {
            let result = self.add_base(source, all, base, depth, service);
            service.keep_error(result);
        }
        for Entry { line, key, value } in definition.entries() {
            if value.has_merge_tag && CONFIG_KEYS.contains(&&**key) {
                let reason = format!("`!override` and `!reset` are not resolved; {FLATTEN}");
                service.keep_error(Err(source.error(*line, reason)));
            }
            match &**key {
                "image" => {
                    let image = self.interpolate(value.text().unwrap_or_default());
                    service.repository = repository_of(&image.text);
                    service.image_at = Some(source.at(*line));
                }
                "build" => (service.image_at, service.is_built) = (Some(source.at(*line)), true),
                "entrypoint" => service.entrypoint = self.words(source, value),
                "command" => service.command = self.words(source, value),
                "environment" => {
                    let result = self.add_environment(source, value, service);
                    service.keep_error(result);
                }
                "env_file" => {
                    for file in value.items() {
                        let result = self.add_env_file(source, file, service);
                        service.keep_error(result);
                    }
                }
                "volumes" | "configs" | "secrets" => {
                    let parse = |entry| Mount::parse(source, entry, |it| self.interpolate(it).text);
                    service.mounts.extend(value.items().into_iter().map(parse));
                }
                name if name.starts_with("KAFKA_") => {
                    service.unread =
                        Some(source.error(*line, "it is not indented below `environment`"));
                    service.misplaced.push(self.variable(source.at(*line), name, None));
                }
                _ => {}
            }
        }
    }

    fn add_base(
        &self,
        source: Source<'_>,
        all: &[Entry],
        extends: &Node,
        depth: usize,
        service: &mut Service,
    ) -> Result<(), String> {
        let error = |reason: &str| source.error(extends.line, format!("`extends` {reason}"));
        if depth == MAX_EXTENDS_DEPTH {
            return Err(error("forms a cycle, or too long a chain"));
        }
        let name = extends.text().or_else(|| extends.text_at("service"));
        let mut add_from = |source: Source<'_>, all: &[Entry]| {
            let base = all.iter().find(|it| Some(&*it.key) == name);
            let base = base.ok_or_else(|| error("names a service that does not exist"))?;
            self.add(source, all, &base.value, depth + 1, service);
            Ok(())
        };
        let Some(file) = extends.text_at("file") else { return add_from(source, all) };
        let path = source.sibling(&self.interpolate(file).text);
        let text = self.read(source, &path)?;
        let text = text.ok_or_else(|| error(&format!("names {path}, which does not exist")))?;
        let other = Source { path: &path, ..source };
        let documents = yaml::parse(other, &text)?;
        add_from(other, documents.first().and_then(|it| definitions(it)).unwrap_or_default())
    }

    fn read(&self, source: Source<'_>, path: &str) -> Result<Option<String>, String> {
        self.spend(source, 0)?;
        let text = self.host.read(path)?;
        let nodes = text.as_ref().map_or(0, |it| it.lines().count() + it.len() / BYTES_PER_NODE);
        self.spend(source, nodes).map(|()| text)
    }

    fn add_env_file(
        &self,
        source: Source<'_>,
        file: &Node,
        service: &mut Service,
    ) -> Result<(), String> {
        let path = file.text().or_else(|| file.text_at("path")).map(|it| self.interpolate(it));
        let Some(path) = path.filter(|it| !it.is_incomplete) else {
            return Err(source.error(file.line, "`env_file` needs a path whose variables are set"));
        };
        let path = source.sibling(&path.text);
        let text = match self.read(source, &path)? {
            Some(text) => text,
            None if file.text_at("required") == Some("false") => {
                service.unread = Some(source.error(file.line, "the env_file does not exist here"));
                return Ok(());
            }
            None => return Err(source.error(file.line, format!("env_file {path} does not exist"))),
        };
        service.env_files.push((path, text));
        Ok(())
    }

    fn add_environment(
        &self,
        source: Source<'_>,
        environment: &Node,
        service: &mut Service,
    ) -> Result<(), String> {
        let error = |line| {
            let forms = "`environment` takes lines of `NAME: value`, or else of `- NAME=value`";
            Err(source.error(line, forms))
        };
        match &environment.kind {
            Kind::Null => {}
            Kind::Scalar(_) => return error(environment.line),
            Kind::Mapping(entries) => {
                for Entry { line, key, value } in entries {
                    if matches!(value.kind, Kind::Sequence(_) | Kind::Mapping(_)) {
                        return error(*line);
                    }
                    service.environment.push(self.variable(source.at(*line), key, value.text()));
                }
            }
            Kind::Sequence(items) => {
                for item in items {
                    let Some(text) = item.text() else { return error(item.line) };
                    let (name, value) =
                        text.split_once('=').map_or((text, None), |it| (it.0, Some(it.1)));
                    if name.contains('$') {
                        let reason = "a reference in the name of a variable is not resolved";
                        service.unread = Some(source.error(item.line, reason));
                    }
                    service.environment.push(self.variable(source.at(item.line), name, value));
                }
            }
        }
        Ok(())
    }

    /// Resolves a variable. Without a value, it has that of the project.
    fn variable(&self, at: Location, name: &str, value: Option<&str>) -> Variable {
        let value = value.map(|it| self.interpolate(it)).or_else(|| self.lookup(name));
        Variable { at, name: name.trim().to_owned(), value: value.unwrap_or_else(Resolved::unset) }
    }

    /// Splits a command at spaces, also inside the quotes of `sh -c "..."`. A word has the line on
    /// which its scalar starts.
    fn words(&self, source: Source<'_>, command: &Node) -> Vec<Word> {
        let words = command.items().into_iter().flat_map(|item| {
            let lines = item.text().unwrap_or_default().lines();
            let lines = lines.filter(|line| !line.trim_start().starts_with('#'));
            let words = lines.flat_map(str::split_whitespace).filter(|word| *word != "\\");
            words.map(move |word| Word {
                at: source.at(item.line),
                value: self.interpolate(word.replace(['"', '\''], "").trim_end_matches(';')),
            })
        });
        words.collect()
    }
}

/// Removes the tag and the digest from the reference of an image.
fn repository_of(image: &str) -> String {
    let name_start = image.rfind('/').map_or(0, |slash| slash + 1);
    let end = image[name_start..].find([':', '@']).map_or(image.len(), |it| name_start + it);
    image[..end].to_ascii_lowercase()
}
