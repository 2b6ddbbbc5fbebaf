//! What a plan stores about a config file.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

use crate::plan::scope::Scope;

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
    pub fn cite(&self, Applied { line, name, value, file }: &Applied) -> String {
        match line {
            0 => format!("{name}={value} (Kafka's default)"),
            _ => format!("{name}={value} ({}:{line})", file.as_ref().unwrap_or(&self.path)),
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
