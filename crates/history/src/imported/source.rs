//! The provenance of an imported history: its files, the user's record ids, and the line that each
//! event came from.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Event name (`f`) of a [`SourceValue`].
pub const SOURCE: &str = "source";
/// Event name (`f`) of a [`SourceInfo`].
pub const SOURCE_INFO: &str = "source-info";
/// Event name (`f`) of a list that extends [`Provenance::ids`].
pub const SOURCE_IDS: &str = "source-ids";
/// Event name (`f`) of a list that extends [`Provenance::origins`].
pub const SOURCE_LINES: &str = "source-lines";

/// The value that stands for the first entry of [`Provenance::ids`]. It is larger than any offset
/// or count in a message, and still exact in JavaScript.
pub const FIRST_SURROGATE: i64 = 8_000_000_000_000_000;

/// The value of a `source` event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceValue {
    /// One sentence for each check that is skipped or weakened, with the reason.
    pub notes: Vec<String>,
}

/// A description of the imported files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceInfo {
    pub files: Vec<SourceFile>,
    /// The Unix time, in nanoseconds, that corresponds to time 0 of the history.
    pub started_ns: Option<i64>,
    /// Client and topic configs that the files reveal or the user stated, as `NAME` or
    /// `TOPIC:NAME`.
    pub configs: BTreeMap<String, String>,
    /// Present if the operations were reconstructed from log lines, which record neither client
    /// threads nor seeks and rebalances.
    pub client_logs: Option<ClientLogs>,
}

impl SourceFile {
    /// The format of a file that was skipped. Its only reason for skipped rows applies to the file, and
    /// has a first line if the file is text.
    pub const SKIPPED: &str = "skipped";

    pub fn is_skipped(&self) -> bool {
        self.format == Self::SKIPPED
    }
}

/// A summary of the rows and columns that were imported from one file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceFile {
    pub name: String,
    pub format: String,
    /// The number of rows used.
    pub used: u64,
    /// Skipped rows by reason.
    pub skipped: BTreeMap<String, SkippedRows>,
    /// The columns that supplied each field.
    pub columns: BTreeMap<String, Vec<String>>,
    /// Set for a log in which no entry is recognizably from Kafka or one of its clients: the product
    /// that wrote it, or empty if that is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_product: Option<String>,
}

/// The rows of a file that were skipped for one reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkippedRows {
    pub count: u64,
    pub first_line: Option<u32>,
}

/// Properties of client logs that limit what checkers may conclude.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientLogs {
    pub producers: usize,
    pub consumers: usize,
    /// The maximum clock skew. Events whose timestamps differ by no more than this are treated as
    /// concurrent.
    pub max_skew_ns: u64,
    /// True if the producers' clocks may differ by more than `max_skew_ns`.
    pub skew_is_assumed: bool,
    /// Observations that a history cannot express, each of which prevents a valid verdict.
    pub unresolved: Vec<String>,
}

/// The line that an event came from. Stored as `[file, line, flags]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(u16, u32, u8)", into = "(u16, u32, u8)")]
pub struct Origin {
    /// Index into [`SourceInfo::files`].
    pub file: u16,
    /// The 1-based line, or 0 if the event has none.
    pub line: u32,
    pub flags: u8,
}

impl Origin {
    /// The source does not state when the event happened.
    pub const UNTIMED: u8 = 1;
    /// The acknowledged record was read, but no row has its partition and offset.
    pub const READ_WITHOUT_OFFSET: u8 = 2;
    /// The acknowledged record has a known key.
    pub const KEYED: u8 = 4;
    /// The acknowledged record is a tombstone, or a later record has the same key.
    pub const COMPACTABLE: u8 = 8;
    /// A dump of the acknowledged record's partition lacks its offset.
    pub const NOT_IN_DUMP: u8 = 16;
    /// A later record has the same key, although it may be outside the imported window.
    pub const SUPERSEDED: u8 = 32;

    pub const fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    #[must_use]
    pub const fn with(self, flags: u8) -> Self {
        Self { flags: self.flags | flags, ..self }
    }
}

impl From<(u16, u32, u8)> for Origin {
    fn from((file, line, flags): (u16, u32, u8)) -> Self {
        Self { file, line, flags }
    }
}

impl From<Origin> for (u16, u32, u8) {
    fn from(origin: Origin) -> Self {
        (origin.file, origin.line, origin.flags)
    }
}

/// Maps a history back to the files that it was imported from. Empty for a recorded run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Provenance {
    pub info: SourceInfo,
    /// The user's ids for the values from [`FIRST_SURROGATE`] up. Any other value is its own id.
    pub ids: Vec<Box<str>>,
    /// Indexed by event index.
    pub origins: Vec<Origin>,
}

impl Provenance {
    pub fn is_imported(&self) -> bool {
        !self.info.files.is_empty()
    }

    /// Returns a config that applies to all clients or topics, such as `acks`.
    pub fn config(&self, name: &str) -> Option<&str> {
        self.info.configs.get(name).map(String::as_str)
    }

    /// Returns a config of `topic`, or else the one for all topics.
    pub fn topic_config(&self, topic: &str, name: &str) -> Option<&str> {
        self.config(&format!("{topic}:{name}")).or_else(|| self.config(name))
    }

    /// Returns the origin of the event at `index`.
    pub fn origin(&self, index: impl TryInto<usize>) -> Origin {
        index.try_into().ok().and_then(|index| self.origins.get(index)).copied().unwrap_or_default()
    }

    /// Returns `FILE:LINE` for the event at `index`.
    pub fn location(&self, index: u64) -> Option<String> {
        let Origin { file, line, .. } = self.origin(index);
        let file = self.info.files.get(usize::from(file)).filter(|_| line > 0)?;
        Some(format!("{}:{line}", printable(&file.name)))
    }

    /// Returns the user's id for `value`.
    pub fn id(&self, value: i64) -> Cow<'_, str> {
        self.surrogate(value).map_or_else(|| value.to_string().into(), Cow::from)
    }

    /// Returns the values that may stand for `id`. Each send of an id has its own value.
    pub fn values_of(&self, id: &str) -> Vec<i64> {
        let matches = (FIRST_SURROGATE..).zip(&self.ids).filter(|(_, known)| ***known == *id);
        id.parse().into_iter().chain(matches.map(|(value, _)| value)).collect()
    }

    /// Rewrites `index N` in a message to `FILE:LINE`, and surrogate values to the user's ids.
    pub fn cite(&self, text: &str) -> String {
        self.rewrite(text, |index| self.location(index))
    }

    /// Rewrites only the surrogate values, for a text that may quote `index N`.
    pub fn with_ids(&self, text: &str) -> String {
        self.rewrite(text, |_| None)
    }

    fn rewrite(&self, text: &str, locate: impl Fn(u64) -> Option<String>) -> String {
        let mut cited = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
            let (before, tail) = rest.split_at(start);
            let end = tail.find(|c: char| !c.is_ascii_digit()).unwrap_or(tail.len());
            let number = &tail[..end];
            if let Some(before) = before.strip_suffix("index ")
                && let Some(location) = number.parse().ok().and_then(&locate)
            {
                cited.extend([before, &location]);
            } else {
                let id = number.parse().ok().and_then(|value| self.surrogate(value));
                cited.extend([before, &printable(id.unwrap_or(number))]);
            }
            rest = &tail[end..];
        }
        cited + rest
    }

    fn surrogate(&self, value: i64) -> Option<&str> {
        let index = usize::try_from(value.checked_sub(FIRST_SURROGATE)?).ok()?;
        self.ids.get(index).map(|id| &**id)
    }
}

/// Shortens a user's text and replaces control characters, which a terminal would interpret.
pub fn printable(text: &str) -> String {
    const MAX_CHARS: usize = 200;
    crate::text::printable_head(text, MAX_CHARS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cite_replaces_only_known_indices_and_surrogates() {
        let file = SourceFile { name: "a.csv".into(), ..SourceFile::default() };
        let source = Provenance {
            info: SourceInfo { files: vec![file], ..SourceInfo::default() },
            ids: vec!["ord\x1b-1".into()],
            origins: vec![Origin::default(), Origin { file: 0, line: 7, flags: 0 }],
        };
        let text = format!("t-0: {FIRST_SURROGATE} at offset 1 (index 1, index 0)");
        assert_eq!(source.cite(&text), "t-0: ord\u{fffd}-1 at offset 1 (a.csv:7, index 0)");
        assert_eq!(Provenance::default().cite(&text), text);
        assert_eq!(source.values_of("ord\x1b-1"), [FIRST_SURROGATE]);
    }
}
