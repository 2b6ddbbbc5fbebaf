//! Reads the configs of the brokers and controllers of a compose file.
//!
//! `docker compose config` cannot replace this reader. Its output has no lines for a diagnosis to cite,
//! and has an empty string for an unset variable, which must make a config unknown. It also fails if any
//! other service lacks a required variable or its `env_file`, as on a host without a team's secrets.

use std::rc::Rc;

use cluster::Role;

use super::image::{Image, skip};
use super::interpolation::{Resolved, interpolate};
use super::role::{bypasses_start_script, has_own_command, runs_kafka};
use super::service::{FLATTEN, Project, Service, Word, definitions};
use super::variables::Variable;
use super::yaml::Node;
use super::{listed, properties};
use crate::plan::options::config_file::contents::{Contents, Property, Section, Skipped};
use crate::plan::options::config_file::durability::includes;
use crate::plan::options::config_file::source::Source;

/// What one service adds to the contents of its file.
struct KafkaNode {
    service: String,
    section: Section,
    skipped: Vec<Skipped>,
    notes: Vec<String>,
    mounted: Vec<String>,
    is_fragment: bool,
}

pub(super) fn read(source: Source<'_>, documents: &[Rc<Node>]) -> Result<Contents, String> {
    if let Some(second) = documents.get(1) {
        return Err(source.error(second.line, format!("a second document starts; {FLATTEN}")));
    }
    let all = definitions(&documents[0]).unwrap_or_default();
    let project = Project::open(source)?;
    let services = all.iter().map(|definition| project.resolve(source, all, definition));
    let nodes = select(source, &services.collect::<Result<Vec<_>, _>>()?)?;
    let names: Vec<&str> = nodes.iter().map(|it| it.service.as_str()).collect();
    super::overrides::check(source, &project, &names)?;
    let others = listed(all.iter().map(|it| &*it.key).filter(|it| !names.contains(it)));
    let included = documents[0].get("include");
    if nodes.is_empty() {
        let path = source.path;
        return Err(match source.selected {
            Some(name) => format!("{path} has no service `{name}`, only {others}"),
            None if included.is_some() => {
                format!("{path} has no Kafka broker, and `include` is not read; {FLATTEN}")
            }
            None => format!(
                "{path} is a compose file without a Kafka broker among {others}; if one of them is \
                 a broker, select it with @{path}#SERVICE"
            ),
        });
    }
    let list_of = |is_broker| {
        let of_role = nodes.iter().filter(|it| it.section.role.is_broker() == is_broker);
        listed(of_role.map(|it| it.service.as_str()))
    };
    let label = if source.selected.is_some() { "not selected" } else { "not Kafka, so not read" };
    let groups = [("brokers", list_of(true)), ("controllers", list_of(false)), (label, others)];
    let groups =
        groups.iter().filter(|it| !it.1.is_empty()).map(|it| format!("{}: {}", it.0, it.1));
    let overview = format!("read as a compose file; {}", groups.collect::<Vec<_>>().join("; "));
    let mut contents = Contents { notes: vec![overview], has_brokers: true, ..Contents::default() };
    let unread =
        included.map(|it| source.error(it.line, format!("`include` is not read; {FLATTEN}")));
    for KafkaNode { mut section, skipped, mut notes, mounted, is_fragment, .. } in nodes {
        notes.retain(|note| !contents.notes.contains(note));
        contents.notes.extend(notes);
        contents.skipped.extend(skipped);
        contents.mounted.extend(mounted);
        contents.is_fragment |= is_fragment;
        section.unread = section.unread.or(unread.clone());
        contents.sections.push(section);
    }
    contents.notes.extend(included.map(|_| format!("not read: `include`; {FLATTEN}")));
    Ok(contents)
}

/// Reads the services that run Kafka. A selected one replaces the others in the roles that it has.
fn select(source: Source<'_>, services: &[Service]) -> Result<Vec<KafkaNode>, String> {
    let others = services.iter().filter(|it| runs_kafka(it) && Some(&*it.name) != source.selected);
    let others = others.map(|it| read_node(source, it));
    let Some(name) = source.selected else { return others.collect() };
    let Some(service) = services.iter().find(|it| it.name == name) else { return Ok(Vec::new()) };
    let mut nodes = vec![read_node(source, service)?];
    let lacking = match nodes[0].section.role {
        Role::Broker => Role::Controller,
        Role::Controller => Role::Broker,
        Role::Combined => return Ok(nodes),
    };
    for node in others {
        let mut node = node?;
        if includes(node.section.role, lacking) {
            node.section.role = lacking;
            nodes.push(node);
        }
    }
    Ok(nodes)
}

/// Reads a service's mounted properties if the flag names them too, then its variables, and then the
/// overrides of its command.
fn read_node(source: Source<'_>, service: &Service) -> Result<KafkaNode, String> {
    if let Some(error) = &service.error {
        return Err(error.clone());
    }
    let (mut all, mut skipped, mut notes, mut mounted) = (vec![], vec![], vec![], vec![]);
    let (mut unread, mut is_in_command) = (service.unread.clone(), false);
    for file in service.mounted_files() {
        let given = file.path.as_deref().filter(|path| source.host.is_given(path));
        let text = given.map(|path| source.host.read(path)).transpose()?.flatten();
        if let Some((path, text)) = given.zip(text) {
            let section = properties::read(Source { path, ..source }, &text)?;
            all.extend(section.properties);
            unread = unread.or(section.unread);
            is_in_command |= file.is_in_command;
            mounted.push(path.to_owned());
        } else {
            let remedy = file.path.as_ref().map_or("", |_| "; pass that file as another @FILE");
            notes.push(format!("not read: the properties that {} mounts{remedy}", file.at));
            unread = Some(format!("{} mounts properties that were not read{remedy}", file.at));
        }
    }
    let variables: Vec<Variable> = service.variables().cloned().collect();
    let image = match Image::of(&service.repository, &variables) {
        _ if bypasses_start_script(service) => Image::Bypassed,
        Image::Bitnami if service.mounted_files().next().is_some() => Image::BitnamiWithFile,
        image => image,
    };
    all.extend(image.properties(&variables, &mut skipped)?);
    all.extend(overrides(service));
    let misplaced = service.misplaced.iter();
    skipped.extend(misplaced.map(|it| skip(it, "it is not indented below `environment`")));
    let name = listed([service.name.as_str()]);
    if variables.is_empty() && all.is_empty() {
        notes.push(format!("{name} has no variables under `environment` or `env_file`"));
    }
    let command =
        service.command_line().next().filter(|_| has_own_command(service) && !is_in_command);
    let is_own_image = (service.is_built || image == Image::Unknown) && mounted.is_empty();
    let own_image = service.image_at.as_ref().filter(|_| is_own_image);
    let unread = unread
        .or(command.map(|word| format!("{}: the command may set further configs", word.at)))
        .or(own_image.map(|at| format!("{at}: this image may have configs of its own")));
    Ok(KafkaNode {
        service: service.name.clone(),
        section: Section { unread, ..Section::new(name, all) },
        skipped,
        notes,
        mounted,
        is_fragment: service.image_at.is_none(),
    })
}

/// Returns the configs that the command passes as `--override NAME=VALUE`.
fn overrides(service: &Service) -> Vec<Property> {
    let words: Vec<&Word> = service.command_line().collect();
    let arguments = words.windows(2).filter_map(|pair| {
        let separate = (pair[0].value.text == "--override").then_some(pair[1].value.text.as_str());
        Some((pair[1], separate.or_else(|| pair[1].value.text.strip_prefix("--override="))?))
    });
    // Compose turns `$${NAME}` into a reference that the container's shell resolves.
    let lookup =
        |name: &str| service.variables().rfind(|it| it.name == name).map(Variable::substitute);
    let properties = arguments.map(|(word, argument)| {
        let (name, value) = argument.split_once('=').unwrap_or((argument, ""));
        let value =
            if word.value.is_incomplete { Resolved::unset() } else { interpolate(value, &lookup) };
        let origin = value.origin.clone().or_else(|| word.value.origin.clone());
        Property { at: word.at.clone(), name: name.to_owned(), value: value.value(), origin }
    });
    properties.collect()
}
