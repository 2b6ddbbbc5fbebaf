//! The reasons and warnings of a verdict as values.
//!
//! A sentence may quote a broker, so its text is never searched for citations, and its wording
//! decides nothing.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// What a reason means to the code that acts on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum GapKind {
    /// A scenario ended at a step whose condition was never met.
    UnmetStep,
    /// Faults were requested, but none was verified.
    NoFault,
    /// No output of the application has a known id.
    NothingProcessed,
    #[default]
    #[serde(other)]
    Other,
}

impl GapKind {
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(super) fn is_other(&self) -> bool {
        *self == Self::Other
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Part {
    /// The index of a cited event.
    Event(u64),
    Text(String),
}

/// A text that cites events. It displays each as `index N`, and serializes as that text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sentence {
    pub(crate) kind: GapKind,
    /// The clause that stands for the sentence in a headline.
    pub(crate) summary: Option<String>,
    pub(super) parts: Vec<Part>,
}

impl Sentence {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { parts: vec![Part::Text(text.into())], ..Self::default() }
    }

    /// Returns `summary: detail`.
    pub(crate) fn summarized(summary: impl Into<String>, detail: impl Into<Self>) -> Self {
        let summary = summary.into();
        let sentence = Self::new(format!("{summary}: ")).then(detail);
        Self { summary: Some(summary), ..sentence }
    }

    /// Converts a text whose citations are listed beside it, such as an example's. `index N` is a
    /// citation only if `events` has N.
    pub fn citing(text: &str, events: &[u64]) -> Self {
        let mut pieces = text.split("index ");
        let first = Self::new(pieces.next().unwrap_or_default());
        pieces.fold(first, |sentence, piece| {
            let rest = piece.trim_start_matches(|c: char| c.is_ascii_digit());
            match piece[..piece.len() - rest.len()].parse::<u64>() {
                Ok(index) if events.contains(&index) => sentence.cite(index).then(rest),
                _ => sentence.then("index ").then(piece),
            }
        })
    }

    pub(crate) fn of_kind(self, kind: GapKind) -> Self {
        Self { kind, ..self }
    }

    /// Appends the text and the citations of `more`.
    pub(crate) fn then(mut self, more: impl Into<Self>) -> Self {
        for part in more.into().parts {
            self.push(part);
        }
        self
    }

    /// Appends `index N`.
    pub(crate) fn cite(mut self, index: impl Into<u64>) -> Self {
        self.push(Part::Event(index.into()));
        self
    }

    /// Appends ` (index N)`.
    pub(crate) fn at(self, index: impl Into<u64>) -> Self {
        self.then(" (").cite(index).then(")")
    }

    fn push(&mut self, part: Part) {
        match (self.parts.last_mut(), part) {
            (Some(Part::Text(last)), Part::Text(text)) => last.push_str(&text),
            (_, part) => self.parts.push(part),
        }
    }

    pub(crate) fn map(mut self, convert: impl Fn(Part) -> Part) -> Self {
        for part in std::mem::take(&mut self.parts) {
            self.push(convert(part));
        }
        self
    }

    /// Returns the text with `line N` for each citation.
    pub fn with_lines(&self) -> String {
        let to_line = |part| match part {
            Part::Event(index) => Part::Text(format!("line {}", index.saturating_add(1))),
            text @ Part::Text(_) => text,
        };
        self.clone().map(to_line).to_string()
    }

    /// Returns true if its text is all that it has.
    pub(super) fn is_plain(&self) -> bool {
        self.kind.is_other()
            && self.summary.is_none()
            && self.parts.iter().all(|part| matches!(part, Part::Text(_)))
    }
}

impl From<String> for Sentence {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

impl From<&str> for Sentence {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts.iter().try_for_each(|part| match part {
            Part::Event(index) => write!(f, "index {index}"),
            Part::Text(text) => f.write_str(text),
        })
    }
}

impl Serialize for Sentence {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Sentence {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        String::deserialize(input).map(Self::new)
    }
}

#[cfg(test)]
mod tests;
