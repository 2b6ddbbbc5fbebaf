//! Converts between JSON values and EDN as Clojure prints it.
//!
//! Clojure's output goes beyond the EDN specification (`##Inf`, ratios, `#object[…]`, `\f`), and
//! the available parsers neither accept all of it nor limit nesting.

use std::fmt::Write as _;

use history::source::printable;
use serde_json::{Map, Number, Value as Json};

use crate::error::{ParseError, Parsed, check_depth};

/// Parses EDN values. Keywords and symbols become strings, sets and lists become arrays, and tags
/// are dropped.
pub(super) struct Parser<'a> {
    pub(super) rest: &'a str,
}

impl<'a> Parser<'a> {
    /// Skips whitespace and comments, and returns the next character.
    pub(super) fn peek(&mut self) -> Option<char> {
        loop {
            self.rest = self.rest.trim_start_matches(is_blank);
            if !self.rest.starts_with(';') {
                return self.rest.chars().next();
            }
            self.rest = self.rest.trim_start_matches(|c| c != '\n');
        }
    }

    pub(super) fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    /// Skips blanks and the values that `#_` discards.
    pub(super) fn skip_ignored(&mut self, depth: usize) -> Parsed<()> {
        while self.peek().is_some() && self.eat("#_") {
            self.value(depth + 1)?;
        }
        Ok(())
    }

    pub(super) fn value(&mut self, depth: usize) -> Parsed<Json> {
        check_depth(depth)?;
        self.skip_ignored(depth)?;
        for (open, close) in [("[", "]"), ("(", ")"), ("#{", "}")] {
            if self.eat(open) {
                return self.items(close, depth).map(Json::Array);
            }
        }
        if self.eat("{") {
            let (mut items, mut map) = (self.items("}", depth)?.into_iter(), Map::new());
            while let Some(key) = items.next() {
                let value = items.next().ok_or_else(|| invalid("a map key has no value"))?;
                // Drop the quotes in a composite map key: escaping them would double the key's
                // length at each level of nesting.
                let key = match key {
                    Json::String(key) => key,
                    other => other.to_string().replace(['"', '\\'], ""),
                };
                map.insert(key, value);
            }
            Ok(map.into())
        } else if self.eat("\"") || self.eat("#\"") {
            self.string().map(Json::String)
        } else if self.eat("\\") {
            let first = self.next_char()?;
            Ok(format!("{first}{}", self.token()).into())
        } else if self.eat("##") || self.eat("#'") || self.eat(":") {
            Ok(self.token().into())
        } else if self.eat("#") {
            self.token();
            self.value(depth + 1)
        } else {
            match self.token() {
                "" => Err(invalid(&format!("unexpected `{}`", self.next_char()?))),
                token => Ok(scalar(token)),
            }
        }
    }

    fn items(&mut self, close: &str, depth: usize) -> Parsed<Vec<Json>> {
        let mut items = Vec::new();
        loop {
            self.skip_ignored(depth)?;
            if self.eat(close) {
                return Ok(items);
            }
            items.push(self.value(depth + 1)?);
        }
    }

    fn token(&mut self) -> &'a str {
        let ends = |c| is_blank(c) || matches!(c, '(' | ')' | '[' | ']' | '{' | '}' | '"' | ';');
        let (token, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        token
    }

    fn next_char(&mut self) -> Parsed<char> {
        let mut chars = self.rest.chars();
        let next = chars.next().ok_or_else(|| invalid("unexpected end of file"))?;
        self.rest = chars.as_str();
        Ok(next)
    }

    fn string(&mut self) -> Parsed<String> {
        let mut text = String::new();
        loop {
            text.push(match self.next_char()? {
                '"' => return Ok(text),
                '\\' => match self.next_char()? {
                    'n' => '\n',
                    't' => '\t',
                    'r' => '\r',
                    'b' => '\u{8}',
                    'f' => '\u{c}',
                    'u' => {
                        let code =
                            self.rest.get(..4).and_then(|hex| u32::from_str_radix(hex, 16).ok());
                        let code =
                            code.ok_or_else(|| invalid("expected 4 hex digits after \\u"))?;
                        self.rest = &self.rest[4..];
                        char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER)
                    }
                    other => other,
                },
                other => other,
            });
        }
    }
}

fn is_blank(c: char) -> bool {
    c.is_whitespace() || c == ','
}

fn invalid(reason: &str) -> ParseError {
    ParseError(format!("invalid EDN: {}", printable(reason)))
}

fn scalar(token: &str) -> Json {
    let digits = token.strip_suffix(['N', 'M']).unwrap_or(token);
    let float = || match digits.split_once('/') {
        Some((a, b)) => Some(a.parse::<f64>().ok()? / b.parse::<f64>().ok()?),
        None => digits.parse().ok(),
    };
    match token {
        "nil" => Json::Null,
        "true" => true.into(),
        "false" => false.into(),
        _ => (digits.parse().ok().and_then(Number::from_i128))
            .or_else(|| Number::from_f64(float()?))
            .map_or_else(|| token.into(), Json::Number),
    }
}

/// Converts a keyword, string or number to unquoted text.
pub(super) fn name_of(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Writes JSON as EDN that converts back to the same JSON.
pub(super) fn write(json: &Json, out: &mut String) {
    match json {
        Json::Null => out.push_str("nil"),
        Json::String(text) => string(text, out),
        Json::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index > 0 { " " } else { "" });
                write(item, out);
            }
            out.push(']');
        }
        Json::Object(fields) => {
            out.push('{');
            for (index, (name, value)) in fields.iter().enumerate() {
                out.push_str(if index > 0 { ", " } else { "" });
                string(name, out);
                out.push(' ');
                write(value, out);
            }
            out.push('}');
        }
        other => drop(write!(out, "{other}")),
    }
}

/// Writes a quoted and escaped EDN string.
pub(super) fn string(text: &str, out: &mut String) {
    out.push('"');
    for item in text.chars() {
        match item {
            '"' | '\\' => out.extend(['\\', item]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            item => out.push(item),
        }
    }
    out.push('"');
}
