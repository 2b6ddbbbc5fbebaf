//! Decides the syntax of a file from all of its lines, before any key is read.
//!
//! No parser can decide this. Any text is valid as Java properties, properties with colons are valid
//! YAML, and YAML with a mistake must be reported as that. So the lines are classified:
//!
//! 1. A file is YAML if it has a structure that properties lack: it starts with a list or a JSON
//!    value, or a key has nested entries. A top-level key that marks a compose file or a Kubernetes
//!    resource also counts, so that one whose indentation was lost is not read as flat.
//! 2. Otherwise it is an env file if more lines set a `KAFKA_*` variable than a config.
//! 3. Otherwise it has properties.

use crate::plan::options::config_file::rules::{is_config_name, owner};
use crate::plan::syntax::env_file::without_export;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    Properties,
    Env,
    /// YAML, or JSON as a subset of it.
    Yaml,
}

impl Syntax {
    pub(super) fn of(text: &str) -> Self {
        let lines = significant_lines(text);
        if is_yaml(&lines) {
            return Self::Yaml;
        }
        let names = lines.iter().filter_map(|it| without_export(it.text).split(SEPARATORS).next());
        let variables = names.clone().filter(|name| name.starts_with("KAFKA_")).count();
        let configs = names.filter(|name| is_config_name(name)).count();
        if variables > configs { Self::Env } else { Self::Properties }
    }
}

const SEPARATORS: [char; 4] = ['=', ':', ' ', '\t'];

struct Line<'a> {
    indentation: usize,
    text: &'a str,
}

impl Line<'_> {
    fn is_list_item(&self) -> bool {
        self.text == "-" || self.text.starts_with("- ")
    }

    /// Splits `key: value`, where the value may be empty.
    fn entry(&self) -> Option<(&str, &str)> {
        let (key, value) = self.text.split_once(':')?;
        let key = key.trim_end().trim_matches(['"', '\'']);
        let is_entry = !key.contains(SEPARATORS) && value.chars().take(1).all(char::is_whitespace);
        is_entry.then(|| (key, value.trim()))
    }

    fn has_flow_collection(&self) -> bool {
        self.entry().is_some_and(|(key, value)| !is_config_name(key) && starts_mapping(value))
    }

    fn is_parent_of(&self, next: &Self) -> bool {
        let Some((key, value)) = self.entry() else { return false };
        let is_deeper = next.indentation > self.indentation;
        if value.starts_with(['|', '>']) {
            return is_deeper;
        }
        // Properties often leave a config such as `ssl.endpoint.identification.algorithm` empty.
        let is_child = next.entry().is_some_and(|(child, _)| {
            !(is_config_name(key) && owner(key).is_some() && is_config_name(child))
        });
        (value.is_empty() || value.starts_with(['#', '&', '!']))
            && (next.is_list_item() || (is_deeper && is_child))
    }
}

/// Returns the lines without blank ones, comments, document markers and continuations.
fn significant_lines(text: &str) -> Vec<Line<'_>> {
    let (mut lines, mut is_continued) = (Vec::new(), false);
    for line in text.lines() {
        let text = line.trim();
        let is_marker = text.starts_with("---") || text.starts_with("%YAML");
        if !is_continued && (text.is_empty() || text.starts_with(['#', '!']) || is_marker) {
            continue;
        }
        if !is_continued {
            lines.push(Line { indentation: line.len() - line.trim_start().len(), text });
        }
        is_continued = line.ends_with('\\');
    }
    lines
}

/// Returns true for `{`, unless it starts a placeholder of a template.
fn starts_mapping(text: &str) -> bool {
    text.strip_prefix('{').is_some_and(|rest| !rest.starts_with(['{', '%', '#']))
}

fn is_yaml(lines: &[Line<'_>]) -> bool {
    let Some(first) = lines.first() else { return false };
    let has_marker =
        lines.iter().any(|it| matches!(it.entry(), Some(("apiVersion", _) | ("services", ""))));
    // A value in quotes can span lines of any shape, but no YAML mapping starts with `name=`.
    let starts_with_assignment = without_export(first.text)
        .split_once('=')
        .is_some_and(|(name, _)| !name.trim_end().contains(SEPARATORS));
    // Unlike an array, `[section]` is a heading of INI files.
    let starts_array = first.text.strip_prefix('[').is_some_and(|rest| {
        rest.trim_start().chars().take(1).all(|next| matches!(next, '{' | '"' | ']'))
    });
    let is_nested = lines.iter().any(Line::has_flow_collection)
        || lines.windows(2).any(|pair| pair[0].is_parent_of(&pair[1]));
    has_marker
        || first.is_list_item()
        || starts_array
        || starts_mapping(first.text)
        || (is_nested && !starts_with_assignment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_keys_lists_and_json_are_yaml_even_if_invalid() {
        for text in [
            "a:\n  retries: 5",
            "# c\n---\na: &x # d\n\n\tb: 1",
            "a:\n- 1",
            "- KAFKA_A_B=1",
            "server.properties: |\n  a.b=1",
            "kafka.config:\n  a.b: 1",
            "a: {b.c: 1}",
            "{\"a.b\":1}",
            "[\n{}]",
            "apiVersion: v1\nspec:\nmin.insync.replicas: 1",
        ] {
            assert_eq!(Syntax::of(text), Syntax::Yaml, "{text}");
        }
    }

    #[test]
    fn properties_that_resemble_yaml_or_variables_stay_properties() {
        for text in [
            "",
            "---\na.b: 1\n  c.d: 2",
            "ssl.endpoint.identification.algorithm:\n  a.b: 1",
            "a.b: \\\n  c:\\\n    d: e",
            "[kafka]\na.b=1",
            "{{ header }}\na.b: {{ c }}",
            "values:\n\ta.b = 1",
            "KAFKA_HEAP_OPTS=-Xmx1g\na.b=1",
        ] {
            assert_eq!(Syntax::of(text), Syntax::Properties, "{text}");
        }
    }

    #[test]
    fn mostly_kafka_variables_are_an_env_file() {
        for text in [
            "export KAFKA_A=1",
            "KAFKA_A: 1",
            "KAFKA_A=1\nKAFKA_B=2\na.b=3",
            "KAFKA_A='\nb:\n  c: 1'",
        ] {
            assert_eq!(Syntax::of(text), Syntax::Env, "{text}");
        }
    }
}
