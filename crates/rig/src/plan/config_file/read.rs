//! Reads properties files, and replaces `@FILE` with their configs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{env, fs};

use broker::config::properties::{self, Entry};
use cluster::namespaces::sandbox;

use super::record::{Applied, ConfigFile, NotApplied};
use super::rules::{Decision, Recipient, decide, is_config_name};
use crate::plan::pairs;
use crate::process::console::print_notice;
use crate::process::exit::Failure;
use crate::process::text_file::written_text;

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Parses the values of a config flag, of which later ones take precedence. Adds each `@FILE` to
/// `files`, and prints which of its properties are not applied.
pub(crate) fn expand(
    values: &[impl AsRef<str>],
    recipient: Recipient,
    files: &mut Vec<ConfigFile>,
) -> Result<BTreeMap<String, String>, Failure> {
    let (flag, mut configs) = (format!("--{}", recipient.scope.flag()), BTreeMap::new());
    let values: Vec<&str> = values.iter().map(AsRef::as_ref).collect();
    for group in values.chunk_by(|a, b| !a.starts_with('@') && !b.starts_with('@')) {
        let Some(path) = group[0].strip_prefix('@') else {
            configs.extend(pairs(&flag, group)?);
            continue;
        };
        let file = read_once(path).and_then(|text| parse(path, &text, recipient));
        let file = file.map_err(|reason| Failure::usage(format!("{flag}: {reason}")))?;
        print_once(&file.details());
        configs.extend(file.applied.iter().map(|it| (it.name.clone(), it.value.clone())));
        files.push(file);
    }
    Ok(configs)
}

/// Prints a notice only once, although commands resolve their options many times, and again in
/// the sandbox.
pub(crate) fn print_once(text: &str) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let is_new = PRINTED.lock().unwrap_or_else(PoisonError::into_inner).insert(text.to_owned());
    if is_new && !sandbox::is_inside() {
        print_notice(text);
    }
}

fn read_once(path: &str) -> Result<String, String> {
    static TEXTS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    if !texts.contains_key(path) {
        // Shells do not expand a tilde after `@`.
        let in_home = path.strip_prefix("~/").and_then(|rest| Some(env::home_dir()?.join(rest)));
        texts.insert(path.to_owned(), read(&in_home.unwrap_or_else(|| PathBuf::from(path)))?);
    }
    Ok(texts[path].clone())
}

fn read(path: &Path) -> Result<String, String> {
    let name = path.display();
    let metadata = fs::metadata(path).map_err(|error| format!("cannot read `{name}`: {error}"))?;
    // The driver reads the file again in its sandbox, where a pipe would be empty.
    if !metadata.is_file() {
        return Err(format!("{name} is not a regular file; save the properties to one"));
    }
    if metadata.len() > MAX_FILE_BYTES {
        return Err(format!("{name} exceeds the limit of {MAX_FILE_BYTES} bytes"));
    }
    written_text(path).map_err(|failure| failure.message)
}

pub(super) fn parse(path: &str, text: &str, recipient: Recipient) -> Result<ConfigFile, String> {
    // The parser's message may quote part of a password.
    let entries = properties::entries(text).map_err(|(line, _)| {
        format!(r"{path}:{line}: invalid \u escape; write a backslash as \\")
    })?;
    if !entries.is_empty() && !entries.iter().any(|entry| is_config_name(&entry.name)) {
        return Err(format!(
            "{path} has no Kafka configs; expected lines of the form `config.name=value`"
        ));
    }
    let last_lines: BTreeMap<&String, usize> =
        entries.iter().map(|it| (&it.name, it.line)).collect();
    let (mut applied, mut not_applied) = (Vec::new(), Vec::new());
    for Entry { line, name, value, .. } in &entries {
        let line = *line;
        let decision = if last_lines[name] == line {
            decide(recipient, name, value).map_err(|reason| format!("{path}:{line}: {reason}"))?
        } else {
            Decision::Skip("a later line sets it again")
        };
        match decision {
            Decision::Apply { name, value } => applied.push(Applied { line, name, value }),
            Decision::Skip(reason) => {
                let name = is_config_name(name).then(|| name.clone());
                not_applied.push(NotApplied { line, name, reason: reason.to_owned() });
            }
        }
    }
    Ok(ConfigFile { path: path.to_owned(), scope: recipient.scope, applied, not_applied })
}
