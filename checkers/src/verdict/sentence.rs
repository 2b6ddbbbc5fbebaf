//! The reasons and warnings of a verdict as values.
//!
//! A sentence may quote a broker, so its text is never searched for citations, and its wording
//! decides nothing. The released fields of a verdict hold only the text, by which
//! [`Sentences`] finds the rest.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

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
    fn is_other(&self) -> bool {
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

/// A text that cites events. It displays each as `index N`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sentence {
    #[serde(default, skip_serializing_if = "GapKind::is_other")]
    pub(crate) kind: GapKind,
    /// The clause that stands for the sentence in a headline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) summary: Option<String>,
    parts: Vec<Part>,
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
    pub(crate) fn citing(text: &str, events: &[u64]) -> Self {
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

    /// Converts a text that was stored without its values. Its citations cannot be told from
    /// quotations, so they remain indices.
    fn of_earlier_release(text: &str) -> Self {
        /// The wording of those releases.
        const PREFIXES: [(&str, GapKind); 3] = [
            ("the condition of step ", GapKind::UnmetStep),
            ("no requested fault took effect", GapKind::NoFault),
            ("the application processed no record", GapKind::NothingProcessed),
        ];
        let known = PREFIXES.iter().find(|(prefix, _)| text.starts_with(prefix));
        Self {
            kind: known.map_or(GapKind::Other, |(_, kind)| *kind),
            summary: text.split_once(": ").map(|(summary, _)| summary.to_owned()),
            ..Self::new(text)
        }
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
    pub(crate) fn with_lines(self) -> String {
        let to_line = |part| match part {
            Part::Event(index) => Part::Text(format!("line {}", index.saturating_add(1))),
            text @ Part::Text(_) => text,
        };
        self.map(to_line).to_string()
    }

    fn is_plain(&self) -> bool {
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

/// The sentences that have a kind, a summary or a citation, by their text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Sentence>", into = "Vec<Sentence>")]
pub struct Sentences(BTreeMap<String, Sentence>);

impl Sentences {
    /// Keeps the values of `sentence`, and returns its text.
    pub(crate) fn add(&mut self, sentence: Sentence) -> String {
        let text = sentence.to_string();
        if !sentence.is_plain() {
            self.0.insert(text.clone(), sentence);
        }
        text
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the sentence with `text`, also in a verdict of an earlier release.
    pub(crate) fn get(&self, text: &str) -> Cow<'_, Sentence> {
        self.0
            .get(text)
            .map_or_else(|| Cow::Owned(Sentence::of_earlier_release(text)), Cow::Borrowed)
    }

    /// Converts the parts of each of `texts`, and drops all other sentences.
    pub(crate) fn rewrite<'a>(
        &mut self,
        texts: impl Iterator<Item = &'a mut String>,
        convert: impl Fn(Part) -> Part,
    ) {
        let former = std::mem::take(&mut self.0);
        for text in texts {
            let sentence = former.get(text).cloned().unwrap_or_else(|| text.as_str().into());
            *text = self.add(sentence.map(&convert));
        }
    }
}

impl From<Vec<Sentence>> for Sentences {
    fn from(sentences: Vec<Sentence>) -> Self {
        Self(sentences.into_iter().map(|it| (it.to_string(), it)).collect())
    }
}

impl From<Sentences> for Vec<Sentence> {
    fn from(sentences: Sentences) -> Self {
        sentences.0.into_values().collect()
    }
}

#[cfg(test)]
mod tests;
