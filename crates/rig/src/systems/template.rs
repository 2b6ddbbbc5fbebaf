//! Text with `{{name}}` placeholders, for a node's arguments, environment and config files.

use std::collections::BTreeMap;

use cluster::no_such;
use cluster::{Part, Syntax};
use serde::Deserialize;
use thiserror::Error;

/// Prefix of the placeholders for single broker configs.
pub(super) const CONFIG_PREFIX: &str = "config.";

/// Ends a message about an invalid placeholder.
pub(crate) const LITERAL_BRACES: &str = " (write `{{{{` for a literal `{{`)";

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Template(pub(super) String);

#[derive(Debug, Error)]
#[error("{reason}")]
pub(super) struct TemplateError {
    /// The invalid placeholder as written, for locating it in its file.
    pub(super) source_text: String,
    reason: String,
}

impl Template {
    /// Returns the placeholders' names.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        Syntax::BRACES.names(&self.0)
    }

    /// Checks that every placeholder is closed and is one of `known`.
    pub(super) fn check(&self, known: &[&str]) -> Result<(), TemplateError> {
        for part in Syntax::BRACES.split(&self.0) {
            let (text, close, reason) = match part {
                Part::Literal(_) => continue,
                Part::Placeholder(name) if known.contains(&name.trim()) => continue,
                Part::Placeholder(name) if name.trim().starts_with(CONFIG_PREFIX) => {
                    (name, "}}", format!("`{}` has no default in [config]", name.trim()))
                }
                Part::Placeholder(name) => {
                    (name, "}}", no_such("placeholder", name.trim(), known.iter().copied()))
                }
                Part::Unclosed(line) => (line, "", "`{{` is not closed by `}}`".to_owned()),
            };
            let reason = reason + LITERAL_BRACES;
            return Err(TemplateError { source_text: ["{{", text, close].concat(), reason });
        }
        Ok(())
    }

    /// Substitutes `values`, which are not expanded again.
    pub(super) fn render(&self, values: &BTreeMap<String, String>) -> String {
        Syntax::BRACES.expand(&self.0, |name| values.get(name))
    }
}
