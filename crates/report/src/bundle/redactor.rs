//! Removes secrets and the host's paths from text.
//!
//! Values that the run is known to have used are replaced wherever they occur, even if they contain
//! spaces. Two patterns catch the rest: whatever follows a credential's name on its line, and any
//! absolute path or URL. Paths inside the run directory keep their relative part.

use std::cmp::Reverse;
use std::path::Path;

use cluster::security::{Secret, is_secret};
use rig::plan::load::client::ClientChoice;
use rig::plan::nodes::system::{SystemKind, system_text};
use rig::plan::syntax::secrets;
use rig::plan::{Plan, is_portable_config};
use rig::store::TestFile;

const HIDDEN: &str = "HIDDEN";
const PATH: &str = "PATH";
const RUN: &str = "RUN";
/// Shorter values of other configs than credentials, such as `1` or `true`, occur in any text.
const MIN_VALUE_CHARS: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Redactor {
    /// Texts and their replacements, longest first so that none is left incomplete.
    known: Vec<(String, &'static str)>,
}

impl Redactor {
    pub(super) fn of_run(test: &TestFile, run_dir: &Path) -> Self {
        let mut redactor = Self::default();
        redactor.add_plan(&test.plan);
        if let Ok(dir) = run_dir.canonicalize() {
            redactor.add(&dir.to_string_lossy(), RUN);
        }
        for (node, configs) in test.settings.as_object().into_iter().flatten() {
            for (name, value) in configs.as_object().into_iter().flatten() {
                let value = value.as_str().unwrap_or_default();
                // The run may have been moved since the nodes logged its directory.
                match value.split_once(&format!("/{node}/")) {
                    Some((dir, _)) if dir.starts_with('/') => redactor.add(dir, RUN),
                    _ if is_secret(name) => redactor.add_config(name, value),
                    _ => {}
                }
            }
        }
        redactor
    }

    pub(super) fn add_plan(&mut self, plan: &Plan) {
        let Plan { cluster, queue, topic_config, client, .. } = plan;
        let configs =
            [&cluster.configs(), topic_config, &queue.producer.extra, &queue.consumer.extra];
        for (name, value) in configs.into_iter().flatten() {
            if !is_portable_config(name, value) {
                let secret = secrets::resolve(value);
                self.add_config(name, secret.as_ref().map_or(value.as_str(), Secret::expose));
            }
        }
        let upgrade = cluster.upgrade.iter().filter_map(|upgrade| upgrade.path.as_deref());
        for path in cluster.build.path().into_iter().chain(upgrade) {
            self.add(&path.to_string_lossy(), PATH);
        }
        for option in cluster.jvm_options.iter().filter(|option| option.contains('/')) {
            self.add(option, PATH);
        }
        let app_dir = cluster.app.as_ref().and_then(|app| app.file.parent());
        if let Some(dir) = app_dir.filter(|dir| dir.is_absolute()) {
            self.add(&dir.to_string_lossy(), PATH);
        }
        let system = system_text(cluster.system, "");
        if matches!(cluster.system, SystemKind::Directory(_)) && system.starts_with('/') {
            self.add(&system, PATH);
        }
        if let ClientChoice::Exec(command) = client {
            for word in command.iter().filter(|word| word.len() >= MIN_VALUE_CHARS) {
                self.add(word, HIDDEN);
            }
        }
    }

    /// Adds a value, and its lines and quoted parts, such as the password in a JAAS config.
    fn add_config(&mut self, name: &str, value: &str) {
        let quoted = value.split(['"', '\'']).skip(1).step_by(2);
        for text in value.lines().chain(quoted) {
            if is_secret(name) || text.len() >= MIN_VALUE_CHARS {
                self.add(text, HIDDEN);
            }
        }
    }

    fn add(&mut self, text: &str, replacement: &'static str) {
        if text.trim().len() > 1 {
            self.known.push((text.to_owned(), replacement));
            self.known.sort_by_key(|(text, _)| Reverse(text.len()));
        }
    }

    pub(super) fn clean(&self, text: &str) -> String {
        let known = self.known.iter();
        let text = known.fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
        let lines = text.lines().map(|line| without_paths(&without_credential(line)));
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Cuts `line` after `NAME=`, `NAME:` or `NAME ->` if that names a credential.
fn without_credential(line: &str) -> String {
    let mut end = 0;
    for part in line.split_inclusive(['=', ':', '>']) {
        end += part.len();
        let name = part.trim_end_matches(['=', ':', '>', '-', ' ', '"', '\'']);
        let name = name.rsplit(' ').next().unwrap_or_default();
        if end < line.len() && is_secret(name) {
            return format!("{}{HIDDEN}", &line[..end]);
        }
    }
    line.to_owned()
}

/// Replaces each word that starts with a slash, unless it is an address as Java prints it.
fn without_paths(line: &str) -> String {
    let ends_word = |letter: char| letter.is_whitespace() || "\"'`,;()[]<>".contains(letter);
    let (mut cleaned, mut rest) = (String::new(), line);
    while let Some(slash) = rest.find('/') {
        let (before, from_slash) = rest.split_at(slash);
        cleaned.push_str(before);
        let is_relative = cleaned.ends_with(|it: char| it.is_alphanumeric() || "._-*".contains(it));
        let length =
            if is_relative { 1 } else { from_slash.find(ends_word).unwrap_or(from_slash.len()) };
        let (word, after) = from_slash.split_at(length);
        let is_address = word.chars().all(|it| it.is_ascii_digit() || "/.:-".contains(it));
        cleaned.push_str(if is_address { word } else { PATH });
        rest = after;
    }
    cleaned + rest
}
