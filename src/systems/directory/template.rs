//! Text with `{{name}}` placeholders, for a node's arguments, environment and config files.

use std::collections::BTreeMap;

use cluster::no_such;
use serde::Deserialize;
use thiserror::Error;

/// Prefix of the placeholders for single broker configs.
pub(super) const CONFIG_PREFIX: &str = "config.";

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
        self.0.split("{{").skip(1).filter_map(|part| Some(part.split_once("}}")?.0.trim()))
    }

    /// Checks that every placeholder is closed and is one of `known`.
    pub(super) fn check(&self, known: &[&str]) -> Result<(), TemplateError> {
        for part in self.0.split("{{").skip(1) {
            let line = part.lines().next().unwrap_or_default();
            let (text, reason) = match line.split_once("}}") {
                Some((name, _)) if known.contains(&name.trim()) => continue,
                Some((name, _)) if name.trim().starts_with(CONFIG_PREFIX) => {
                    ([name, "}}"].concat(), format!("`{}` has no default in [config]", name.trim()))
                }
                Some((name, _)) => (
                    [name, "}}"].concat(),
                    no_such("placeholder", name.trim(), known.iter().copied()),
                ),
                None => (line.to_owned(), "`{{` is not closed by `}}`".to_owned()),
            };
            return Err(TemplateError { source_text: ["{{", &text].concat(), reason });
        }
        Ok(())
    }

    /// Substitutes `values`, which are not expanded again.
    pub(super) fn render(&self, values: &BTreeMap<String, String>) -> String {
        let mut parts = self.0.split("{{");
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let found = part.split_once("}}");
            let found =
                found.and_then(|(name, rest)| Some([values.get(name.trim())?.as_str(), rest]));
            text.extend(found.unwrap_or(["{{", part]));
        }
        text
    }
}
