//! The named cells of one row. JSON objects, including those inside strings, are flattened to
//! dotted names such as `result.topic`.

use std::borrow::Cow;
use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::error::{ParseError, Parsed, check_depth};

/// The limit for the flattened size of a row, which repeats the names of nested objects.
const MAX_BYTES: usize = 4 * history::MAX_LINE_BYTES;

/// A reusable buffer for the cells of a row.
#[derive(Debug, Default)]
pub(crate) struct Cells {
    /// The names, each followed by a NUL. Rows with the same names share a column mapping.
    pub(crate) names: String,
    text: String,
    ends: Vec<usize>,
    /// True if a cell starts like a JSON object but is not one.
    pub(crate) has_malformed_json: bool,
}

impl Cells {
    pub(crate) fn clear(&mut self) {
        self.names.clear();
        self.text.clear();
        self.ends.clear();
        self.has_malformed_json = false;
    }

    pub(crate) fn get(&self, index: usize) -> &str {
        let start = index.checked_sub(1).map_or(0, |previous| self.ends[previous]);
        &self.text[start..self.ends[index]]
    }

    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        (0..self.ends.len()).map(|index| self.get(index))
    }

    /// Adds a cell, and the members of a JSON object in it.
    pub(crate) fn push(&mut self, name: &str, text: &str) -> Parsed<()> {
        self.push_nested("", name, text, 0)
    }

    pub(crate) fn push_object(&mut self, object: &Object<'_>) -> Parsed<()> {
        self.push_members("", object, 0)
    }

    fn push_nested(&mut self, prefix: &str, name: &str, text: &str, depth: usize) -> Parsed<()> {
        if name.contains('\0') {
            return Err(ParseError("a column name contains a NUL character".into()));
        }
        if self.names.len() + self.text.len() > MAX_BYTES {
            return Err(ParseError(format!("a row exceeds the limit of {} MiB", MAX_BYTES >> 20)));
        }
        let text = text.trim();
        self.names.extend([prefix, name, "\0"]);
        self.text.push_str(text);
        self.ends.push(self.text.len());
        if let Some(json) = find_object(text) {
            match Object::parse(json) {
                Ok((object, _)) => {
                    self.push_members(&format!("{prefix}{name}."), &object, depth + 1)?;
                }
                Err(_) => self.has_malformed_json = true,
            }
        }
        Ok(())
    }

    fn push_members(&mut self, prefix: &str, object: &Object<'_>, depth: usize) -> Parsed<()> {
        check_depth(depth)?;
        for (Text(name), value) in &object.0 {
            // Unwrap single-element arrays, because Elasticsearch wraps each value under `fields`
            // in one.
            let mut json = value.get();
            if json.starts_with('[')
                && let Ok([only]) = serde_json::from_str::<[&RawValue; 1]>(json)
            {
                json = only.get();
            }
            // Keep numbers as written, because 7 and 7.0 are different ids.
            let string = json.starts_with('"').then(|| serde_json::from_str(json).ok()).flatten();
            let text = string.map_or(Cow::from(json), |Text(text)| text);
            self.push_nested(prefix, name, &text, depth)?;
        }
        Ok(())
    }
}

/// Returns the rest of `text` from the first thing that looks like a JSON object.
pub(crate) fn find_object(text: &str) -> Option<&str> {
    let mut starts = text.match_indices('{').map(|(start, _)| &text[start..]);
    starts.find(|rest| rest[1..].trim_start().starts_with('"'))
}

#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// The members of a JSON object, in order and unparsed.
pub(crate) struct Object<'a>(Vec<(Text<'a>, &'a RawValue)>);

impl<'a> Object<'a> {
    /// Parses the object at the start of `json`, and returns it with the remaining text.
    pub(crate) fn parse(json: &'a str) -> serde_json::Result<(Self, &'a str)> {
        let mut stream = serde_json::Deserializer::from_str(json).into_iter();
        let object = stream.next().unwrap_or_else(|| Ok(Self(Vec::new())))?;
        Ok((object, &json[stream.byte_offset()..]))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|(Text(known), _)| known == name).map(|(_, value)| value.get())
    }
}

impl<'de> Deserialize<'de> for Object<'de> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_map(Object(Vec::with_capacity(16)))
    }
}

impl<'de> Visitor<'de> for Object<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
