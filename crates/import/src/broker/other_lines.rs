//! Accounts for the lines that are neither a known message, nor a warning or error.
//!
//! They are counted by template, of which at most [`MAX_TEMPLATES`] are held.

use std::cmp::Reverse;
use std::hash::BuildHasher as _;
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use history::source::printable;
use history::{OtherLines, OtherMessage};
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::entry_text::{quote, write_template};
use super::messages::automaton;
use crate::container::lines::Line;

const MAX_TEMPLATES: usize = 5_000;
/// The number of templates that are stored.
const MAX_LISTED: usize = 20;
/// The number of templates with a word of failure that precede more frequent ones.
const MAX_PROMOTED: usize = 3;

static FAILURE: LazyLock<AhoCorasick> = LazyLock::new(|| {
    let words = "Fail| fail|Unable| unable|Cannot| cannot|Could not| could not|Timed out| timed out|\
        Retrying| retry|Still | still |Waiting for| not available| refused|Reject| rejected|Abort|\
        Error ";
    automaton(words.split('|'))
});

struct Template {
    message: OtherMessage,
    has_failure: bool,
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) recognized: u64,
    pub(super) has_producer: bool,
    count: u64,
    is_estimate: bool,
    templates: FxHashMap<u64, Template>,
    buffer: String,
}

/// Returns true for a line of a stack trace, a config listing or a banner.
fn is_continuation(text: &str) -> bool {
    text.starts_with([' ', '\t', '(', '*'])
        || ["at ", "... "].iter().any(|it| text.starts_with(it))
        || text.split(' ').nth(1) == Some("=")
}

impl Tally {
    /// Counts a line of `file`, whose message is `text`.
    pub(super) fn add(&mut self, file: &str, line: Line<'_>, text: &str) {
        if line.level.is_none() && is_continuation(line.text) {
            return;
        }
        let weight = u64::from(line.sample_of.unwrap_or(1));
        self.count += weight;
        self.is_estimate |= weight > 1;
        // Other text may be anything that the user pasted, and so is not stored.
        if line.level.is_none() && line.time.is_none() {
            return;
        }
        write_template(text, &mut self.buffer);
        if self.buffer.is_empty() {
            return;
        }
        let key = FxBuildHasher.hash_one(&self.buffer);
        if self.templates.len() == MAX_TEMPLATES && !self.templates.contains_key(&key) {
            return;
        }
        let template = self.templates.entry(key).or_insert_with(|| {
            let source = format!("{}:{}", printable(file), line.number);
            let message =
                OtherMessage { template: quote(&self.buffer), count: 0, stalled_ms: None, source };
            Template { message, has_failure: FAILURE.is_match(&self.buffer) }
        });
        template.message.count += weight;
    }

    /// Returns `None` if all lines were recognized, and none is from a producer.
    pub(super) fn finish(self) -> Option<OtherLines> {
        let Self { count, recognized, is_estimate, templates, has_producer, .. } = self;
        let mut templates: Vec<_> = templates.into_values().collect();
        templates.sort_by_cached_key(|Template { message: it, has_failure }| {
            (Reverse((*has_failure, it.count)), it.template.clone())
        });
        if let Some(rest) = templates.get_mut(MAX_PROMOTED..) {
            rest.sort_by_key(|it| Reverse(it.message.count));
        }
        let messages = templates.into_iter().take(MAX_LISTED).map(|it| it.message).collect();
        let lines = OtherLines { count, recognized, is_estimate, messages, has_producer };
        (count > 0 || has_producer).then_some(lines)
    }
}
