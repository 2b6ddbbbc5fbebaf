//! Validates the auxiliary nodes of an `app.toml` or `system.toml`, and locates what they run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Component, Path, PathBuf};

use cluster::kafka::ApplicationJars;
use cluster::kafka::find_java;
use cluster::{
    AuxiliaryPlan, AuxiliarySpec, MAX_INSTANCES, NODE_PLACEHOLDERS, NodeDefinition,
    SCHEMA_REGISTRY, SERVICE_PREFIX, start_order,
};
use cluster::{NodeName, is_executable};

use super::kafka::report_progress;
use super::software::BackendKind;
use super::source::{Source, SourceError};
use super::template::Template;
use crate::process::exit::Failure;

const MAX_SERVICES: usize = 16;
const INSTANCE: &str = "instance";
const JAVA: &str = "java";
const CLASSPATHS: [(&str, ApplicationJars); 2] = [
    ("kafka-classpath", ApplicationJars::Streams),
    ("mirror-classpath", ApplicationJars::MirrorMaker),
];

/// The kind of file that declares auxiliary nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    Application,
    System,
}

impl Owner {
    const fn dir_placeholder(self) -> &'static str {
        match self {
            Self::Application => "app-dir",
            Self::System => "system-dir",
        }
    }
}

/// Validates the auxiliary nodes of an application's `file`, which contains `text`.
pub(crate) fn check(plan: &AuxiliaryPlan, file: &Path, text: &str) -> Result<(), Failure> {
    let source = Source { path: file.to_owned(), text: text.to_owned() };
    Ok(check_in(plan, Owner::Application, &source)?)
}

/// Validates the names, commands, placeholders and templates that `source` declares.
pub(super) fn check_in(
    plan: &AuxiliaryPlan,
    owner: Owner,
    source: &Source,
) -> Result<(), SourceError> {
    if plan.instances > MAX_INSTANCES {
        let reason = format!("`instances` must be at most {MAX_INSTANCES}");
        return Err(source.error_at("instances", reason));
    }
    for (index, (name, service)) in plan.services.iter().enumerate() {
        let error = |reason| source.error_at(&[SERVICE_PREFIX, name, "]"].concat(), reason);
        NodeName::service(name).map_err(error)?;
        if index == MAX_SERVICES {
            return Err(error(format!("a file may declare at most {MAX_SERVICES} services")));
        }
        if service.command.is_none() && service.image.is_none() {
            return Err(error(format!("the service `{name}` needs a `command` or an `image`")));
        }
        check_service(service, plan, owner)
            .map_err(|(key, reason)| source.error_at(key, reason))?;
    }
    start_order(&plan.services, |&(name, service)| (Some(name.as_str()), &service.after[..]))
        .map_err(|(name, _)| {
            source.error_at("after", format!("`after` of the service `{name}` forms a cycle"))
        })?;
    let services = service_placeholders(plan);
    // One instance stands for all.
    for (name, definition) in definitions(plan, plan.instances.min(1)) {
        let mut known: Vec<&str> = services.iter().map(String::as_str).collect();
        known.extend(NODE_PLACEHOLDERS.into_iter().chain([owner.dir_placeholder(), JAVA]));
        known.extend(CLASSPATHS.map(|(placeholder, _)| placeholder));
        known.extend(name.is_instance().then_some(INSTANCE));
        known.extend(plan.schema_registry.as_ref().map(|_| SCHEMA_REGISTRY));
        if owner == Owner::System && !definition.env_files.0.is_empty() {
            return Err(source.error_at("env-file", "only an application takes `env-file`".into()));
        }
        check_definition(definition, &plan.dir, source, &known)?;
    }
    Ok(())
}

/// Checks the keys that only services have. Returns the invalid key, and the reason.
fn check_service(
    service: &NodeDefinition,
    plan: &AuxiliaryPlan,
    owner: Owner,
) -> Result<(), (&'static str, String)> {
    let of_system = [
        ("protocol", service.protocol.is_some()),
        ("faults", service.faults.is_some()),
        ("broker", service.broker),
    ];
    if let Some((key, _)) = of_system.into_iter().find(|it| it.1 && owner == Owner::Application) {
        return Err((key, format!("only a system's service takes `{key}`")));
    }
    if let Some(name) = service.after.iter().find(|name| !plan.services.contains_key(*name)) {
        return Err(("after", format!("this file has no service `{name}`")));
    }
    if service.broker && (service.protocol.is_some() || service.faults == Some(false)) {
        return Err(("broker", "`broker` cannot be combined with `protocol` or `faults`".into()));
    }
    let is_broker = |name: &&String| plan.services.get(*name).is_some_and(|it| it.broker);
    if let Some(name) = service.after.iter().find(is_broker).filter(|_| !service.broker) {
        return Err(("after", format!("the broker `{name}` starts after all other services")));
    }
    match service.protocol {
        Some(_) if service.proxied().is_none() => {
            Err(("protocol", "`protocol` needs `port` or `ready.port`".to_owned()))
        }
        None if service.port.is_some() => {
            Err(("port", "`port` has no effect without `protocol`".to_owned()))
        }
        _ => Ok(()),
    }
}

fn check_definition(
    definition: &NodeDefinition,
    dir: &Path,
    source: &Source,
    known: &[&str],
) -> Result<(), SourceError> {
    texts_of(definition).try_for_each(|text| source.check(&Template(text.clone()), known))?;
    if let Some(name) = definition.env.keys().find(|it| it.is_empty() || it.contains(['=', '\0'])) {
        return Err(source.error_at(name, format!("`{name}` is not a name of a variable")));
    }
    let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-/:@".contains(c);
    if let Some(image) = &definition.image
        && (image.is_empty() || !image.chars().all(is_legal))
    {
        return Err(source.error_at(image, format!("`{image}` is not the name of an image")));
    }
    for name in &definition.env_files.0 {
        let file = Source::read(dir.join(name));
        let file = file.map_err(|reason| source.error_at(name, reason.to_string()))?;
        let mut lines = file.text.lines().filter(|line| !line.trim_start().starts_with('#'));
        lines.try_for_each(|line| file.check(&Template(line.to_owned()), known))?;
    }
    for name in &definition.templates {
        let error = |reason| source.error_at(&name.to_string_lossy(), reason);
        if !name.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir)) {
            return Err(error("`templates` must be relative paths without `..`".to_owned()));
        }
        let file = Source::read(dir.join(name)).map_err(|reason| error(reason.to_string()))?;
        file.check(&Template(file.text.clone()), known)?;
    }
    Ok(())
}

/// Returns the placeholders for the addresses of the plan's services.
pub(super) fn service_placeholders(plan: &AuxiliaryPlan) -> Vec<String> {
    plan.services.keys().map(|name| [SERVICE_PREFIX, name].concat()).collect()
}

/// Returns the names by which faults can target the plan's nodes.
pub(super) fn targets(plan: &AuxiliaryPlan) -> BTreeSet<NodeName> {
    let names = definitions(plan, plan.instances.min(MAX_INSTANCES)).map(|(name, _)| name);
    let names = names.filter(|name| *name != NodeName::QUERY);
    names.chain((plan.instances > 0).then_some(NodeName::ALL_INSTANCES)).collect()
}

/// Returns the first `instances` instances, then the services and the query.
fn definitions(
    plan: &AuxiliaryPlan,
    instances: u32,
) -> impl Iterator<Item = (NodeName, &NodeDefinition)> {
    let instances = (1..=instances).map(|number| (NodeName::instance(number), &plan.instance));
    let services = plan.services.iter();
    let services = services.filter_map(|(name, it)| Some((NodeName::service(name).ok()?, it)));
    instances.chain(services).chain(plan.query.iter().map(|query| (NodeName::QUERY, query)))
}

/// Returns the words of the commands and the values of the environment.
fn texts_of(definition: &NodeDefinition) -> impl Iterator<Item = &String> {
    definition.commands().flat_map(|command| &command.0).chain(definition.env.values())
}

fn is_used(
    placeholder: &str,
    definition: &NodeDefinition,
    files: &BTreeMap<PathBuf, String>,
) -> bool {
    let mut texts = texts_of(definition).chain(files.values());
    texts.any(|text| Template(text.clone()).names().any(|it| it == placeholder))
}

/// The kernel takes the carriage return for a part of the interpreter's command line.
fn has_windows_shebang(path: &Path) -> bool {
    const MAX_SHEBANG_BYTES: u64 = 256;
    let mut line = Vec::new();
    let read = File::open(path)
        .and_then(|file| BufReader::new(file.take(MAX_SHEBANG_BYTES)).read_until(b'\n', &mut line));
    read.is_ok() && line.starts_with(b"#!") && line.ends_with(b"\r\n")
}

/// Finds the programs, templates and jars of auxiliary nodes.
pub(crate) struct Locator<'a> {
    pub(crate) backend: BackendKind,
    /// The Kafka release on the class path.
    pub(crate) kafka_version: &'a str,
    pub(crate) kafka_home: Option<&'a Path>,
}

impl Locator<'_> {
    /// Describes each node of `plan`. Blocks to download the jars if they are used and not cached.
    pub(crate) fn specs(
        &self,
        plan: &AuxiliaryPlan,
        owner: Owner,
    ) -> Result<Vec<AuxiliarySpec>, Failure> {
        let mut specs: Vec<AuxiliarySpec> = Vec::new();
        // The instances come first, so a node's position is also an instance's number.
        for (number, (name, definition)) in
            (1..).zip(definitions(plan, plan.instances.min(MAX_INSTANCES)))
        {
            let mut spec = match specs.first().filter(|_| name.is_instance()) {
                Some(first) => AuxiliarySpec { name, ..first.clone() },
                None => self.spec(name, definition, &plan.dir)?,
            };
            spec.values.insert(owner.dir_placeholder().to_owned(), plan.dir.display().to_string());
            spec.values.extend(name.is_instance().then(|| (INSTANCE.into(), format!("{number}"))));
            spec.values.extend(plan.schema_registry.clone().map(|it| (SCHEMA_REGISTRY.into(), it)));
            specs.push(spec);
        }
        // An instance may also reach the cluster through a service, such as a proxy.
        let connects = |it: &AuxiliarySpec| is_used("bootstrap", &it.definition, &it.files);
        if plan.instances > 0 && !specs.iter().any(connects) {
            return Err(Failure::usage(
                "the application cannot find the cluster; pass {{bootstrap}} in `command`, `env` \
                 or a template",
            ));
        }
        Ok(specs)
    }

    fn spec(
        &self,
        name: NodeName,
        definition: &NodeDefinition,
        dir: &Path,
    ) -> Result<AuxiliarySpec, Failure> {
        self.check_can_run(name, definition, dir)?;
        let read = |file: &PathBuf| Source::read(dir.join(file)).map(|it| (file.clone(), it.text));
        let files: BTreeMap<_, _> =
            definition.templates.iter().map(read).collect::<Result<_, _>>()?;
        let uses = |placeholder: &str| is_used(placeholder, definition, &files);
        let missing = |placeholder: &str, reason: String| {
            Failure::unavailable(format!("{name}: {{{{{placeholder}}}}}: {reason}"))
        };
        let (mut values, mut read_only) = (BTreeMap::new(), vec![dir.to_owned()]);
        if uses(JAVA) {
            let java = match definition.image {
                Some(_) => PathBuf::from(JAVA),
                None => find_java().map_err(|error| missing(JAVA, error.to_string()))?.0,
            };
            values.insert(JAVA.to_owned(), java.display().to_string());
        }
        for (placeholder, jars) in CLASSPATHS.into_iter().filter(|(it, _)| uses(it)) {
            let jars = jars.resolve(self.kafka_version, self.kafka_home, &mut report_progress);
            let jars = jars.map_err(|reason| missing(placeholder, reason))?;
            values.insert(placeholder.to_owned(), format!("{}/*", jars.display()));
            read_only.extend((!read_only.contains(&jars)).then_some(jars));
        }
        let (definition, work_dir) = (definition.clone(), dir.to_owned());
        Ok(AuxiliarySpec { name, definition, work_dir, files, values, read_only })
    }

    fn check_can_run(
        &self,
        name: NodeName,
        definition: &NodeDefinition,
        dir: &Path,
    ) -> Result<(), Failure> {
        match &definition.image {
            Some(_) if self.backend == BackendKind::Docker => return Ok(()),
            Some(image) => {
                return Err(Failure::usage(format!(
                    "{name} runs the image {image}; use --backend docker, or replace `image` with \
                     a `command` that runs on this host"
                )));
            }
            None => {}
        }
        // Check only the first command, which may create the programs of the others.
        let program = definition.commands().next().and_then(|command| command.0.first());
        let is_known = |it: &&String| !it.contains("{{") && !definition.env.contains_key("PATH");
        let Some(program) = program.filter(is_known) else { return Ok(()) };
        if program.contains('/') && has_windows_shebang(&dir.join(program)) {
            return Err(Failure::unavailable(format!(
                "{name}: the script `{program}` has Windows line endings; convert them to LF"
            )));
        }
        if is_executable(program, dir) {
            return Ok(());
        }
        let remedy = if is_executable(&format!("./{program}"), dir) {
            format!("write ./{program} for the one in {}", dir.display())
        } else {
            "build or install it".to_owned()
        };
        Err(Failure::unavailable(format!(
            "{name}: the program `{program}` is missing or not executable; {remedy}"
        )))
    }
}
