//! What a plan stores about a config file.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use cluster::Role;
use serde::{Deserialize, Serialize};

use crate::plan::nodes::role_configs::key_of;
use crate::plan::syntax::scope::Scope;

/// The properties of one file, and what became of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigFile {
    /// The path as the user gave it, for messages only.
    pub path: String,
    pub scope: Scope,
    pub applied: Vec<Applied>,
    /// Kafka's defaults for the durability configs that no file or option sets. Their line is 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) kafka_defaults: Vec<Applied>,
    /// The replication factor of the topic that it describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replicas: Option<u32>,
    pub(super) not_applied: Vec<NotApplied>,
    /// How a file in another format than properties was read, and which parts were not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) notes: Vec<String>,
}

/// A config that a file sets, in the spelling that the run uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    pub line: usize,
    pub name: String,
    pub value: String,
    /// The file that has the line, if the given file only refers to that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) file: Option<String>,
    /// The only role that has this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) role: Option<Role>,
}

impl Applied {
    /// Returns a config without a line.
    pub(super) fn new(role: Role, name: String, value: String) -> Self {
        Self { line: 0, name, value, file: None, role: (role != Role::Combined).then_some(role) }
    }

    pub(super) fn role(&self) -> Role {
        self.role.unwrap_or(Role::Combined)
    }

    /// Returns the key with which an option sets this config.
    pub(super) fn key(&self) -> String {
        key_of(self.role(), &self.name)
    }

    /// Formats it as in `min.insync.replicas=1 on the controllers`.
    pub(super) fn assignment(&self) -> String {
        let nodes = match self.role() {
            Role::Broker => " on the brokers",
            Role::Controller => " on the controllers",
            Role::Combined => "",
        };
        format!("{}={}{nodes}", self.name, self.value)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NotApplied {
    pub(super) line: usize,
    /// `None` if the name may be a fragment of a credential.
    pub(super) name: Option<String>,
    pub(super) reason: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) file: Option<String>,
}

impl ConfigFile {
    /// Formats a config with its location, as in `acks=1 (producer.properties:4)`.
    pub fn cite(&self, config: &Applied) -> String {
        let (text, path) = (config.assignment(), config.file.as_ref().unwrap_or(&self.path));
        match config.line {
            0 => format!("{text} (Kafka's default)"),
            line => format!("{text} ({path}:{line})"),
        }
    }

    /// Returns the configs that the file sets or implies.
    pub(crate) fn configs(&self) -> impl Iterator<Item = &Applied> {
        self.applied.iter().chain(&self.kafka_defaults)
    }

    pub fn summary(&self) -> String {
        let applied = self.applied.len();
        let total = applied + self.not_applied.len();
        format!("{}: {applied} of {total} configs applied", self.path)
    }

    /// Formats the summary, the notes, and the properties that are not applied, one line per reason.
    pub fn details(&self) -> String {
        let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for NotApplied { line, name, reason, file } in &self.not_applied {
            let label = match (name, file) {
                (Some(name), _) => name.clone(),
                (None, Some(file)) => format!("{file}:{line}"),
                (None, None) => format!("line {line}"),
            };
            by_reason.entry(reason).or_default().push(label);
        }
        let mut text = self.summary();
        for note in &self.notes {
            let _ = write!(text, "\n  {note}");
        }
        for (reason, labels) in by_reason {
            let _ = write!(text, "\n  not applied ({reason}): {}", labels.join(", "));
        }
        text
    }
}
