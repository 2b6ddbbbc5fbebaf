//! Extracts configs from the `ProducerConfig values:` and `ConsumerConfig values:` blocks that Java
//! clients log at startup.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::{ParseError, Parsed};

/// The configs that affect delivery guarantees, with their valid values; an empty list stands for
/// any number. No other config is stored, so credentials never reach a history.
const KNOWN: &[(&str, &[&str])] = &[
    ("acks", &["0", "1", "all"]),
    ("enable.idempotence", &["true", "false"]),
    ("retries", &[]),
    ("max.in.flight.requests.per.connection", &[]),
    ("delivery.timeout.ms", &[]),
    ("linger.ms", &[]),
    ("isolation.level", &["read_committed", "read_uncommitted"]),
    ("cleanup.policy", &["delete", "compact", "compact,delete", "delete,compact"]),
    ("delete.retention.ms", &[]),
    ("min.insync.replicas", &[]),
    ("replication.factor", &[]),
    ("unclean.leader.election.enable", &["true", "false"]),
];

/// Returns the canonical form of a config's value.
pub(crate) fn validate(name: &str, value: &str) -> Parsed<String> {
    let Some((_, choices)) = KNOWN.iter().find(|(known, _)| *known == name) else {
        let names: Vec<&str> = KNOWN.iter().map(|(name, _)| *name).collect();
        let names = names.join(", ");
        return Err(ParseError(format!("unknown config `{name}`; expected one of {names}")));
    };
    let value = if name == "acks" && value == "-1" { "all".into() } else { value.to_lowercase() };
    match choices {
        [] if value.parse::<u64>().is_ok() => Ok(value),
        [] => Err(ParseError(format!("{name} must be a non-negative integer"))),
        _ if choices.contains(&value.as_str()) => Ok(value),
        _ => Err(ParseError(format!("{name} must be {}", choices.join(" or ")))),
    }
}

pub(crate) fn starts_block(line: &str) -> bool {
    line.contains("ProducerConfig values:") || line.contains("ConsumerConfig values:")
}

/// The configs that clients logged.
#[derive(Debug, Default)]
pub(crate) struct LoggedConfigs {
    values: BTreeMap<String, BTreeSet<String>>,
    in_block: bool,
}

impl LoggedConfigs {
    /// Scans the next line of a log. Returns true if it belongs to a config block.
    pub(crate) fn scan(&mut self, line: &str) -> bool {
        let Some((prefix, value)) = line.split_once(" =").filter(|_| self.in_block) else {
            self.in_block = starts_block(line);
            return self.in_block;
        };
        let name = prefix.split_whitespace().next_back().unwrap_or_default();
        if let Ok(value) = validate(name, value.trim()) {
            self.values.entry(name.to_owned()).or_default().insert(value);
        }
        true
    }

    /// Returns the configs on which all clients agree, and adds a note for each of the others.
    pub(crate) fn agreed(&self, notes: &mut Vec<String>) -> BTreeMap<String, String> {
        let mut agreed = BTreeMap::new();
        for (name, values) in &self.values {
            let list = values.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            if values.len() == 1 {
                agreed.insert(name.clone(), list);
            } else {
                notes.push(format!("clients logged different values for {name}: {list}"));
            }
        }
        agreed
    }
}
