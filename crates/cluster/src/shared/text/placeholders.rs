//! Text with named placeholders, as in a `system.toml`, a hook file and the HTML report.
//!
//! Text is split once and values are inserted between the parts, so a value is never scanned for
//! placeholders.

/// The delimiters of a placeholder.
#[derive(Clone, Copy, Debug)]
pub struct Syntax {
    open: &'static str,
    close: &'static str,
    /// A prefix that makes an opening delimiter literal. Without one, doubling it does.
    escape: Option<char>,
}

/// A piece of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    Literal(&'a str),
    /// The text between the delimiters.
    Placeholder(&'a str),
    /// The rest of the line after an opening delimiter, if that line does not close it.
    Unclosed(&'a str),
}

impl Syntax {
    /// `{{name}}`. `{{{{` is a literal `{{`.
    pub const BRACES: Self = Self { open: "{{", close: "}}", escape: None };
    /// `${name}`. `$${` is a literal `${`.
    pub const DOLLAR: Self = Self { open: "${", close: "}", escape: Some('$') };

    /// Splits `text` into its parts, in order.
    pub fn split(self, text: &str) -> Vec<Part<'_>> {
        let mut pieces = text.split(self.open);
        let (mut parts, mut literal) = (Vec::new(), pieces.next().unwrap_or_default());
        while let Some(piece) = pieces.next() {
            if self.escape.is_none()
                && piece.is_empty()
                && let Some(rest) = pieces.next()
            {
                parts.extend([Part::Literal(literal), Part::Literal(self.open)]);
                literal = rest;
                continue;
            }
            if let Some(before) = self.escape.and_then(|escape| literal.strip_suffix(escape)) {
                parts.extend([Part::Literal(before), Part::Literal(self.open)]);
                literal = piece;
                continue;
            }
            let line = piece.lines().next().unwrap_or_default();
            let (part, length) = match line.split_once(self.close) {
                Some((name, _)) => (Part::Placeholder(name), name.len() + self.close.len()),
                None => (Part::Unclosed(line), line.len()),
            };
            parts.extend([Part::Literal(literal), part]);
            literal = &piece[length..];
        }
        parts.push(Part::Literal(literal));
        parts
    }

    /// Returns the names of the placeholders, without surrounding whitespace.
    pub fn names(self, text: &str) -> impl Iterator<Item = &str> {
        self.split(text).into_iter().filter_map(|part| match part {
            Part::Placeholder(name) => Some(name.trim()),
            Part::Literal(_) | Part::Unclosed(_) => None,
        })
    }

    /// Replaces each placeholder with its `value`, or keeps it if it has none.
    pub fn expand<'a, T: AsRef<str>>(
        self,
        text: &'a str,
        value: impl Fn(&'a str) -> Option<T>,
    ) -> String {
        let mut expanded = String::new();
        for part in self.split(text) {
            match part {
                Part::Literal(text) => expanded.push_str(text),
                Part::Unclosed(text) => expanded.extend([self.open, text]),
                Part::Placeholder(name) => match value(name.trim()) {
                    Some(value) => expanded.push_str(value.as_ref()),
                    None => expanded.extend([self.open, name, self.close]),
                },
            }
        }
        expanded
    }
}
