//! Reads the log of an application that uses any Kafka client, in four stages.
//!
//! | stage | files |
//! |---|---|
//! | 1. rows become entries, by their layout alone | `assembly.rs`, `collector.rs`, `layout.rs`, `timestamps.rs`, `logfmt.rs`, `exception.rs`, `entry.rs` |
//! | 2. an entry gets its meaning from its error code and operation | `meaning.rs`, `codes.rs`, `events.rs`, `wording.rs`, `phrases.rs` |
//! | 3. its values come from placeholders and members | `fields.rs`, `positions.rs` |
//! | 4. the entries of each process become episodes | `../client_scanner.rs`, `episodes.rs` |

pub(super) mod assembly;
mod codes;
mod collector;
pub(super) mod entry;
mod episodes;
pub(super) mod events;
mod exception;
pub(super) mod fields;
mod layout;
mod logfmt;
pub(super) mod meaning;
mod phrases;
pub(super) mod positions;
#[cfg(test)]
mod tests;
mod timestamps;
pub(super) mod wording;

use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use history::LogLevel;

use self::assembly::Assembly;
use self::entry::{Author, Entry};
pub(super) use self::episodes::Episodes;
use self::exception::Thrown;
use self::layout::Layout;
use self::meaning::{Meaning, Sign};
use super::messages::{CONTEXTS, automaton};
use crate::Input;
use crate::container::rows;

static CONTEXT_FINDER: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(CONTEXTS.iter()));

pub(super) fn has_context(text: &str) -> bool {
    CONTEXT_FINDER.is_match(text)
}

/// What the start of a file shows about its author.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent observations")]
pub(crate) struct Survey {
    /// True if it has entries with a time or a level, or a stack trace.
    pub(crate) is_log: bool,
    pub(crate) has_levels: bool,
    /// True if an entry names its client, as in `[Consumer clientId=a]`.
    pub(crate) has_context: bool,
    /// True if a Kafka client or a framework for one wrote an entry.
    pub(crate) has_client: bool,
    /// True if an entry reports an error of Kafka, which a broker may log too.
    pub(crate) has_symptom: bool,
}

impl Survey {
    pub(crate) fn of(head: &[u8]) -> Self {
        let (mut survey, mut entries, mut headers) = (Self::default(), 0_usize, 0_usize);
        let mut sink = |_: &str, entry: Entry| {
            let has_header = entry.time.is_some() || entry.level.is_some();
            let is_entry = has_header || entry.causes.iter().any(|it| it.class().is_some());
            survey.has_levels |= entry.level.is_some();
            entries += 1;
            headers += usize::from(is_entry && !entry.message.is_empty());
            survey.has_client |= is_entry && entry.author != Author::Application;
            survey.has_symptom = survey.has_symptom || Meaning::of(&entry).sign.is_some();
        };
        let mut assembly = Assembly::default();
        let file = Input { name: String::new(), bytes: head.to_vec() };
        // The head may end within a row. Any other error recurs when the file is read.
        let _ = rows::read(&file, |number, row| {
            assembly.add(number, row, &mut sink);
            Ok(())
        });
        assembly.finish(&mut sink);
        // Notes and scripts have an occasional time or level.
        let is_log = headers > 0 && 5 * headers >= entries;
        let has_context = CONTEXT_FINDER.is_match(head);
        Self { is_log, has_context, has_client: survey.has_client || has_context, ..survey }
    }
}

/// What a line of a client says in the log of a broker, or among an application's records.
pub(super) struct Embedded {
    pub(super) sign: Option<Sign>,
    pub(super) client: Option<String>,
    pub(super) message: String,
    pub(super) is_known: bool,
    pub(super) harmless: Option<&'static str>,
}

impl Embedded {
    /// Reads `text`, whose root exception is on the line `root`. Returns `None` for any other author.
    pub(super) fn of(text: &str, level: LogLevel, root: &str) -> Option<Self> {
        let text = &text[CONTEXT_FINDER.find(text)?.start()..];
        let message = super::entry_text::without_logger(text);
        let mut entry = Entry::new(Layout { level: Some(level), message, ..Layout::default() });
        entry.causes.extend(Thrown::parse(root));
        let Meaning { sign, event, harmless, .. } = Meaning::of(&entry);
        let is_known = sign.is_some() || event.is_some();
        let Entry { client, message, .. } = entry;
        Some(Self { sign, client, message, is_known, harmless })
    }
}

/// Returns the phrases that must occur in Apache Kafka's jars. Only their letters are compared.
pub fn java_phrases() -> Vec<&'static str> {
    codes::java_phrases().chain(events::java_phrases()).flat_map(phrases::parts).collect()
}
