//! Reduces the sections of a file to one set of configs for each role, because a run gives all
//! brokers the same, and all controllers.
//!
//! Each section's properties are decided on their own, so nodes may differ in whatever the run does
//! not apply, such as IDs and addresses. Then, for each role, and each config that some section can
//! apply:
//!
//! 1. The nodes that set it must have the same value. Choosing one could hide the unsafe node.
//! 2. If some nodes lack it, it is applied with a note, unless it makes the others safer than Kafka's
//!    default leaves them.

use std::collections::{BTreeMap, BTreeSet};

use cluster::Role;
use history::FlushPolicy;

use super::clients::canonical;
use super::contents::{Contents, Property, Section, Skipped};
use super::durability::{
    Unknown, durability_configs, essential_configs, includes, resembled_config,
};
use super::record::{Applied, ConfigFile, NotApplied};
use super::rules::{Decision, Recipient, decide, is_config_name};
use super::source::Location;

/// A config that one section can apply.
struct Candidate<'a> {
    section: &'a Section,
    property: &'a Property,
    name: String,
    value: String,
}

/// A section with the names of its unknown configs.
struct Node<'a> {
    section: &'a Section,
    unknown: Vec<String>,
}

/// Returns what a file applies, and the durability configs whose values it does not reveal.
pub(super) fn combine(
    path: &str,
    contents: Contents,
    recipient: Recipient,
) -> Result<(ConfigFile, Vec<Unknown>), String> {
    let Contents { sections, mut skipped, mut notes, replicas, .. } = contents;
    let (mut candidates, mut unknown, mut nodes) = (Vec::new(), Vec::new(), Vec::new());
    for section in &sections {
        let (own, of_section) = decide_section(section, recipient, &mut skipped)?;
        let names = of_section.iter().map(|it| it.name.clone()).collect();
        nodes.push(Node { section, unknown: names });
        candidates.extend(own);
        unknown.extend(of_section);
    }
    let mut by_name: BTreeMap<&str, Vec<&Candidate<'_>>> = BTreeMap::new();
    for candidate in &candidates {
        by_name.entry(&candidate.property.name).or_default().push(candidate);
    }
    let file_of = |at: &Location| (at.path != path).then(|| at.path.clone());
    let mut applied = Vec::new();
    for candidate in &candidates {
        let Some(setters) = by_name.remove(candidate.property.name.as_str()) else { continue };
        let mut of_role = |role| reconcile(path, role, (&setters, &nodes), &mut notes);
        let chosen = match (of_role(Role::Broker)?, of_role(Role::Controller)?) {
            (Some(a), Some(b)) if a.value == b.value => {
                [(Role::Combined, Some(a)), (Role::Combined, None)]
            }
            (broker, controller) => [(Role::Broker, broker), (Role::Controller, controller)],
        };
        for (role, candidate) in chosen {
            let Some(Candidate { property, name, value, .. }) = candidate else { continue };
            notes
                .extend(property.origin.iter().map(|origin| format!("{name}={value} is {origin}")));
            let (line, file) = (property.at.line, file_of(&property.at));
            applied.push(Applied { line, file, ..Applied::new(role, name.clone(), value.clone()) });
        }
    }
    notes.dedup();
    skipped.sort_by(|a, b| a.at.cmp(&b.at));
    // Nodes repeat each other, but one node's repeated line is a property of its own.
    let mut seen = BTreeSet::new();
    skipped.retain(|Skipped { at, name, reason }| {
        sections.len() == 1 || seen.insert((name.clone().ok_or_else(|| at.clone()), *reason))
    });
    let not_applied = skipped.into_iter().map(|Skipped { at, name, reason }| NotApplied {
        line: at.line,
        name,
        reason: reason.to_owned(),
        file: file_of(&at),
    });
    let (scope, not_applied) = (recipient.scope, not_applied.collect());
    let (path, kafka_defaults) = (path.to_owned(), Vec::new());
    Ok((ConfigFile { path, scope, applied, kafka_defaults, replicas, not_applied, notes }, unknown))
}

fn skip(Property { at, name, .. }: &Property, reason: &'static str) -> Skipped {
    Skipped { at: at.clone(), name: is_config_name(name).then(|| name.clone()), reason }
}

fn decide_section<'a>(
    section: &'a Section,
    recipient: Recipient,
    skipped: &mut Vec<Skipped>,
) -> Result<(Vec<Candidate<'a>>, Vec<Unknown>), String> {
    let properties = section.properties.iter().enumerate();
    let last: BTreeMap<&String, usize> = properties.clone().map(|(n, it)| (&it.name, n)).collect();
    let (mut candidates, mut unknown) = (Vec::new(), Vec::new());
    let mut add_unknown = |name: &str, is_placeholder, reason| {
        unknown.push(Unknown { role: section.role, name: name.to_owned(), is_placeholder, reason });
    };
    let mut omitted = essential_configs(recipient.scope).to_vec();
    for (position, property) in properties {
        let Property { at, name, value, .. } = property;
        omitted.retain(|it| *it != canonical(name));
        let decision = if last[name] == position {
            decide(recipient, name, value).map_err(|reason| format!("{at}: {reason}"))?
        } else if section.name.is_empty() {
            Decision::Skip("a later line sets it again")
        } else {
            Decision::Skip("another line overrides it")
        };
        match decision {
            Decision::Apply { name, value } => {
                candidates.push(Candidate { section, property, name, value });
            }
            Decision::Skip(reason) => {
                skipped.push(skip(property, reason));
                if let Some(config) = resembled_config(recipient.scope, name)
                    && last.keys().all(|it| canonical(it) != config)
                {
                    add_unknown(config, false, format!("{at}: the key only resembles this name"));
                }
            }
            Decision::Unknown(reason) => {
                skipped.push(skip(property, reason));
                if durability_configs(recipient.scope).contains(&canonical(name)) {
                    add_unknown(canonical(name), true, format!("{at}: {reason}"));
                }
            }
        }
    }
    if let Some(reason) = &section.unread {
        for name in omitted {
            add_unknown(name, false, reason.clone());
        }
    }
    Ok((candidates, unknown))
}

/// Returns the one among the `setters` of a config that stands for all nodes with `role`, and fails if
/// none can. Adds a note if its value will also reach nodes that lack it.
fn reconcile<'a, 'b>(
    path: &str,
    role: Role,
    (setters, sections): (&[&'a Candidate<'b>], &[Node<'_>]),
    notes: &mut Vec<String>,
) -> Result<Option<&'a Candidate<'b>>, String> {
    let mut setters = setters.to_vec();
    setters.retain(|it| includes(it.section.role, role));
    let Some(&first) = setters.first() else { return Ok(None) };
    let Candidate { section, name, value, .. } = first;
    let describe =
        |it: &Candidate<'_>| format!("{} on {} ({})", it.value, it.section.name, it.property.at);
    let conflict = |other: String, choice: &str| {
        format!(
            "{name} is {}, but {other}; a run gives all nodes of a role the same configs, so \
             select one service, as in @{path}#{choice}",
            describe(first)
        )
    };
    if let Some(other) = setters.iter().find(|it| it.value != *value) {
        return Err(conflict(describe(other), &section.name));
    }
    let names: BTreeSet<&str> = setters.iter().map(|it| it.section.name.as_str()).collect();
    let peers =
        sections.iter().filter(|it| includes(it.section.role, role) && !it.unknown.contains(name));
    let lacking: Vec<&str> =
        peers.map(|it| it.section.name.as_str()).filter(|it| !names.contains(it)).collect();
    let is_safer_than_default = match name.as_str() {
        "min.insync.replicas" => value != "1",
        _ => FlushPolicy::of(|it| (it == name).then_some(value.as_str())).may_sync(),
    };
    match lacking.first() {
        Some(node) if is_safer_than_default => {
            return Err(conflict(format!("is not set on {node}"), node));
        }
        Some(_) => notes.push(format!(
            "{name} is applied to all nodes of a role, although it is not set on {}",
            lacking.join(", ")
        )),
        None => {}
    }
    Ok(Some(first))
}
